package assent.jta;

import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import javax.transaction.xa.XAResource;
import org.apache.geronimo.transaction.manager.WrapperNamedXAResource;
import org.messaginghub.pooled.jms.JmsPoolSession;
import org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory;
import org.messaginghub.pooled.jms.pool.PooledXAConnection;

/** JMS in the transactions of an {@link AssentJta}. Needs {@code org.messaginghub:pooled-jms}. */
public final class AssentJms {
    private AssentJms() {
    }

    /**
     * Returns a pool whose sessions join the transaction in which they are created.
     *
     * @param resource the broker's name in the cluster, registered with the kind {@code application}
     */
    public static ConnectionFactory connectionFactory(AssentJta jta, String resource, XAConnectionFactory target) {
        JmsPoolXAConnectionFactory pool = new JmsPoolXAConnectionFactory() {
            @Override
            protected PooledXAConnection createPooledConnection(Connection connection) {
                return new PooledXAConnection(connection, jta) {
                    @Override
                    protected XAResource createXaResource(JmsPoolSession session) throws JMSException {
                        return new WrapperNamedXAResource(session.getXAResource(), resource);
                    }
                };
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
}
