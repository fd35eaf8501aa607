package assent.jta;

import assent.jta.internal.Framework;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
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
        Class<?> type = method.getReturnType();
        if (name.equals("equals")) {
            return self == args[0];
        } else if (name.equals("unwrap") && args[0] == Framework.Enlisted.class) {
            return self;
        } else if (name.equals("isWrapperFor") && args[0] == Framework.Enlisted.class) {
            return true;
        } else if (name.equals("rollback")) {
            throw lease.refuseRollback();
        }
        boolean createsStatement = Statement.class.isAssignableFrom(type);
        String wrongRoute = createsStatement ? framework.explainWrongRoute((Framework.Enlisted) self, pool) : null;
        if (wrongRoute != null) {
            throw lease.fail(new SQLException(wrongRoute, "25000"));
        }
        Object result = Session.forward(target, method, args);
        if (!createsStatement && type != DatabaseMetaData.class) {
            return result;
        }
        return Session.createProxy(type, (proxy, call, values) -> switch (call.getName()) {
            case "equals" -> proxy == values[0];
            case "getConnection" -> self;
            default -> Session.forward(result, call, values);
        });
    }
}
