package assent.jta;

import assent.client.internal.jdbc.Jdbc;
import assent.jta.internal.JtaSupport;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Session;
import jakarta.jms.TransactionInProgressException;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import java.lang.System.Logger.Level;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory;
import org.messaginghub.pooled.jms.pool.PooledXAConnection;

/** JMS in the transactions of an {@link AssentJta}. Needs {@code org.messaginghub:pooled-jms}. */
public final class AssentJms {
    private AssentJms() {
    }

    /**
     * Returns a pool whose sessions join the transaction in which they are created. Without one, they have the requested mode.
     *
     * <p>Within a JTA transaction, a session's {@code rollback()} marks that transaction as rollback-only.
     *
     * <p>Outside a JTA transaction, a transacted session sends and acknowledges at its own {@code commit()}. Such sessions
     * are not pooled, so keep one for many messages. The XA connections of ActiveMQ Classic have no local transactions, so
     * they refuse a session that is transacted or acknowledges by itself. The starter sets ActiveMQ's {@code xaAckMode} to 1
     * unless it is set, so that sessions also work outside transactions.
     *
     * @param resource the broker's name in the cluster, registered with the kind {@code application}
     */
    public static ConnectionFactory connectionFactory(AssentJta jta, String resource, XAConnectionFactory target) {
        allowLocalSessions(target);
        JmsPoolXAConnectionFactory pool = new JmsPoolXAConnectionFactory() {
            @Override
            public Connection createConnection(String user, String password) throws JMSException {
                Connection connection = super.createConnection(user, password);
                return intercept(connection, connection.getClass().getInterfaces(), (self, method, args) -> {
                    Object result = Jdbc.forward(connection, method, args);
                    return result instanceof Session session && jta.isActive() ? leaveEndToManager(session) : result;
                });
            }

            @Override
            protected PooledXAConnection createPooledConnection(Connection connection) {
                return new JmsSessions(jta, resource, connection);
            }
        };
        pool.setConnectionFactory(target);
        pool.setTransactionManager(jta);
        jta.addResource(resource, false, task -> {
            try (XAConnection connection = target.createXAConnection()) {
                task.run(connection.createXASession().getXAResource());
            }
        });
        jta.onClose(pool::stop);
        return pool;
    }

    /** By default, a session of ActiveMQ Classic's XA connection refuses all work outside a transaction. */
    private static void allowLocalSessions(XAConnectionFactory target) {
        try {
            if ((Integer) target.getClass().getMethod("getXaAckMode").invoke(target) <= 0) {
                target.getClass().getMethod("setXaAckMode", int.class).invoke(target, Session.AUTO_ACKNOWLEDGE);
            }
        } catch (ReflectiveOperationException e) {
            JtaSupport.LOG.log(Level.DEBUG, "The broker has no xaAckMode", e);
        }
    }

    /**
     * A transacted JmsTemplate commits its session after the transaction, and expects the error of JMS for an XA session. The
     * pool has closed it by then, and its own error would make the caller repeat committed work.
     */
    private static Session leaveEndToManager(Session session) {
        return intercept(session, session.getClass().getInterfaces(), (self, method, args) -> {
            if (method.getName().equals("commit")) {
                throw new TransactionInProgressException("only the transaction manager commits this session's work");
            }
            return Jdbc.forward(session, method, args);
        });
    }

    @SuppressWarnings("unchecked")
    static <T> T intercept(T target, Class<?>[] types, InvocationHandler handler) {
        return (T) Proxy.newProxyInstance(target.getClass().getClassLoader(), types,
                (self, method, args) -> method.getName().equals("equals") ? self == args[0] : handler.invoke(self, method, args));
    }
}
