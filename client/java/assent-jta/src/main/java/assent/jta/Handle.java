package assent.jta;

import assent.jta.internal.Framework;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import javax.sql.DataSource;

/** The application's connection in a branch. It sees the calls that Agroal refuses before they reach the {@link Session}. */
final class Handle implements InvocationHandler {
    private final Pool.Lease lease;
    private final Connection target;
    private final Framework framework;
    private final DataSource pool;

    private Handle(Pool.Lease lease, Connection target, Framework framework, DataSource pool) {
        this.lease = lease;
        this.target = target;
        this.framework = framework;
        this.pool = pool;
    }

    static Connection open(Pool.Lease lease, Framework framework, DataSource pool) throws SQLException {
        return Session.createProxy(Framework.Enlisted.class, new Handle(lease, lease.open(), framework, pool));
    }

    @Override
    public Object invoke(Object self, Method method, Object[] args) throws Throwable {
        String name = method.getName();
        if (name.equals("equals")) {
            return self == args[0];
        } else if (name.equals("unwrap") && args[0] == Framework.Enlisted.class) {
            return self;
        } else if (name.equals("isWrapperFor") && args[0] == Framework.Enlisted.class) {
            return true;
        } else if (name.equals("rollback")) {
            throw lease.refuseRollback();
        } else if (name.equals("abort")) { // Agroal would keep the branch, and its work would commit
            lease.fail(new SQLException("the application has aborted a connection of the transaction", "08003"));
        }
        String wrongRoute = !Statement.class.isAssignableFrom(method.getReturnType()) ? null
                : framework.explainWrongRoute((Framework.Enlisted) self, pool);
        if (wrongRoute != null) {
            throw lease.fail(new SQLException(wrongRoute, "25000"));
        }
        return wrap(Session.forward(target, method, args), method.getReturnType(), self, self);
    }

    /** Wraps the objects from which the application could reach Agroal's connection. {@code parent} has returned this one. */
    private static Object wrap(Object result, Class<?> type, Object parent, Object connection) {
        if (result == null
                || type != ResultSet.class && type != DatabaseMetaData.class && !Statement.class.isAssignableFrom(type)) {
            return result;
        }
        return Session.createProxy(type, (self, method, args) -> {
            Class<?> returned = method.getReturnType();
            if (returned == Connection.class) {
                return connection;
            } else if (returned == Statement.class && parent instanceof Statement) {
                return parent;
            }
            return method.getName().equals("equals") ? self == args[0]
                    : wrap(Session.forward(result, method, args), returned, self, connection);
        });
    }
}
