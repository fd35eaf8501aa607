package assent.spring.internal.steps;

import assent.client.internal.GuardScope;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.jdbc.Jdbc;
import assent.spring.internal.LocalManagers;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.ConnectionProxy;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/**
 * Keeps the application from committing a caller's connection, which would commit its work without the row that decides. The
 * manager's commit passes it too, and may take that row along.
 */
record CommitBarrier(Connection target, BaseTransaction transaction, CallerLink link) implements InvocationHandler {
    /** The application may cast the connection to an interface of its driver. */
    private static final ClassValue<Class<?>[]> INTERFACES = new ClassValue<>() {
        @Override
        protected Class<?>[] computeValue(Class<?> type) {
            return Stream.concat(Stream.of(ConnectionProxy.class),
                    ClassUtils.getAllInterfacesForClassAsSet(type, CommitBarrier.class.getClassLoader()).stream()
                            .filter(each -> Modifier.isPublic(each.getModifiers()))).distinct().toArray(Class<?>[]::new);
        }
    };

    /** Returns false for an ORM, which lends its own connection, and for an effect, whose guard knows it by its identity. */
    boolean install(DataSource source) {
        if (TransactionSynchronizationManager.getResource(source) instanceof ConnectionHolder holder
                && !LocalManagers.isLentByOrm(holder) && !GuardScope.isOpen() && holder.getConnection() == target) {
            LocalManagers.replaceConnection(holder, (Connection) Proxy.newProxyInstance(CommitBarrier.class.getClassLoader(),
                    INTERFACES.get(target.getClass()), this));
            return true;
        }
        return false;
    }

    @Override
    public Object invoke(Object self, Method method, Object[] arguments) throws Throwable {
        String name = method.getName();
        if (name.equals("getTargetConnection")) {
            return target;
        } else if (name.equals("equals")) {
            return self == arguments[0] || target.equals(arguments[0]);
        } else if ((name.equals("commit") || name.equals("setAutoCommit") && (Boolean) arguments[0]) && link.isOpen()) {
            SQLException refusal = new SQLException("transaction " + transaction + " has called a step, so only its transaction "
                    + "manager may commit the connection", "2D000");
            transaction.markForRollback(refusal);
            throw refusal;
        } else if (name.equals("commit")) {
            link.commitPendingRow();
        }
        return Jdbc.forward(target, method, arguments);
    }
}
