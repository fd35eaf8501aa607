package assent.spring.internal;

import java.lang.reflect.Method;
import javax.sql.DataSource;
import org.springframework.transaction.TransactionManager;
import org.springframework.util.ReflectionUtils;

/** Not part of the API. What the local transaction managers of Spring have in common. */
public final class TransactionManagers {
    private TransactionManagers() {
    }

    /** Null if it has none. The managers of JDBC, JPA and Hibernate have this getter, but no common interface. */
    public static DataSource findDataSource(TransactionManager manager) {
        Method getter = ReflectionUtils.findMethod(manager.getClass(), "getDataSource");
        return getter != null && getter.trySetAccessible()
                && ReflectionUtils.invokeMethod(getter, manager) instanceof DataSource source ? source : null;
    }
}
