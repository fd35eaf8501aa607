package assent.spring.internal;

import assent.spring.web.SpringInternals;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.SimpleConnectionHandle;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.transaction.TransactionManager;
import org.springframework.util.ReflectionUtils;

/** Not part of the API. What Spring's managers for JDBC, JPA and Hibernate have in common, although no interface says so. */
public final class LocalManagers {
    private static final Field IS_ACTIVE =
            SpringInternals.findField(ConnectionHolder.class.getName(), "transactionActive", boolean.class);
    private static final Method SET_CONNECTION =
            ReflectionUtils.findMethod(ConnectionHolder.class, "setConnection", Connection.class);

    private LocalManagers() {
    }

    /** Null if it has none. */
    public static DataSource findDataSource(TransactionManager manager) {
        Method getter = ReflectionUtils.findMethod(manager.getClass(), "getDataSource");
        return getter != null && getter.trySetAccessible()
                && ReflectionUtils.invokeMethod(getter, manager) instanceof DataSource source ? source : null;
    }

    /** Whether a manager commits this connection. Spring also binds one that is merely used within another transaction. */
    public static boolean isManaged(ConnectionHolder holder) {
        return isLentByOrm(holder) || (Boolean) ReflectionUtils.getField(IS_ACTIVE, holder);
    }

    public static boolean isLentByOrm(ConnectionHolder holder) {
        return holder.getConnectionHandle() != null && !(holder.getConnectionHandle() instanceof SimpleConnectionHandle);
    }

    /** Spring's JDBC manager, and all who ask for the transaction's connection, use this one from now on. */
    public static void replaceConnection(ConnectionHolder holder, Connection connection) {
        ReflectionUtils.makeAccessible(SET_CONNECTION);
        ReflectionUtils.invokeMethod(SET_CONNECTION, holder, connection);
    }

    /** A router without a current target may be unable to say what it wraps. */
    public static boolean isRouter(DataSource source) {
        try {
            return source.isWrapperFor(AbstractRoutingDataSource.class);
        } catch (SQLException | RuntimeException e) {
            return true;
        }
    }
}
