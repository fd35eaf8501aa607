package assent.jta;

import assent.client.AssentException;
import assent.client.internal.jdbc.Jdbc;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.QueueSession;
import jakarta.jms.Session;
import jakarta.jms.TopicSession;
import jakarta.jms.XASession;
import jakarta.transaction.Status;
import java.util.List;
import javax.transaction.xa.XAResource;
import org.apache.geronimo.transaction.manager.WrapperNamedXAResource;
import org.messaginghub.pooled.jms.JmsPoolSession;
import org.messaginghub.pooled.jms.pool.PooledConnection;
import org.messaginghub.pooled.jms.pool.PooledSessionKey;
import org.messaginghub.pooled.jms.pool.PooledXAConnection;

/**
 * The sessions of one connection to a broker. Outside a transaction, the pool would acknowledge and send each message at once,
 * whatever the requested mode, so that a listener that fails would lose its message.
 */
final class JmsSessions extends PooledXAConnection {
    private static final List<Class<?>> INTERFACES =
            List.of(Session.class, QueueSession.class, TopicSession.class, XASession.class);

    private final AssentJta jta;
    private final String resource;
    /** Local sessions on the same connection. */
    private final PooledConnection local;
    private volatile Boolean hasLocalSessions;

    JmsSessions(AssentJta jta, String resource, Connection provider) {
        super(provider, jta);
        this.jta = jta;
        this.resource = resource;
        local = new PooledConnection(provider);
        local.setMaxSessionsPerConnection(-1);
        local.setMaxIdleSessionsPerConnection(0); // only closing one gives its unacknowledged messages back
    }

    @Override
    public Session createSession(boolean transacted, int mode) throws JMSException {
        boolean defers = transacted || mode == Session.CLIENT_ACKNOWLEDGE || mode > Session.DUPS_OK_ACKNOWLEDGE;
        if (!defers || jta.getStatus() != Status.STATUS_NO_TRANSACTION) {
            return super.createSession(transacted, mode);
        } else if (probeLocalSessions()) {
            return local.createSession(transacted, mode);
        }
        throw new JMSException("the XA connections of " + resource + " have no local transactions, so this session would "
                + "acknowledge at once, and a listener that fails would lose its message. Give the listener the JTA transaction "
                + "manager, or a connection factory without XA");
    }

    /** ActiveMQ Classic has none. */
    private boolean probeLocalSessions() throws JMSException {
        if (hasLocalSessions == null) {
            try (Session probe = getConnection().createSession(true, Session.SESSION_TRANSACTED)) {
                hasLocalSessions = probe.getTransacted();
            }
        }
        return hasLocalSessions;
    }

    /**
     * The pool gives this mode to the sessions that it enlists, and to no others. Spring's {@code JmsUtils} would hide the
     * broker's refusal of their rollback.
     */
    @Override
    protected Session makeSession(PooledSessionKey key) throws JMSException {
        Session session = super.makeSession(key);
        Class<?>[] types = INTERFACES.stream().filter(type -> type.isInstance(session)).toArray(Class<?>[]::new);
        return key.getAckMode() != Session.CLIENT_ACKNOWLEDGE ? session
                : AssentJms.intercept(session, types, (self, method, args) -> {
                    if (method.getName().equals("rollback")) {
                        jta.markForRollback(new AssentException("CONFLICT", "rollback() was called on a JMS session, whose "
                                + "messages only the entire transaction can withdraw", null));
                    }
                    return Jdbc.forward(session, method, args);
                });
    }

    @Override
    protected XAResource createXaResource(JmsPoolSession session) throws JMSException {
        return new WrapperNamedXAResource(session.getXAResource(), resource);
    }
}
