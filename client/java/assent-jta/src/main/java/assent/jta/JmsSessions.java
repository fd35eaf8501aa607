package assent.jta;

import assent.client.AssentException;
import assent.jta.internal.Jdbc;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.QueueReceiver;
import jakarta.jms.QueueSender;
import jakarta.jms.QueueSession;
import jakarta.jms.Session;
import jakarta.jms.TopicPublisher;
import jakarta.jms.TopicSession;
import jakarta.jms.TopicSubscriber;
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
    private static final List<Class<?>> INTERFACES = List.of(Session.class, QueueSession.class, TopicSession.class,
            XASession.class, MessageProducer.class, QueueSender.class, TopicPublisher.class, MessageConsumer.class,
            QueueReceiver.class, TopicSubscriber.class);

    private final AssentJta jta;
    private final String resource;
    /** Local sessions on the same connection. */
    private final PooledConnection local;
    private volatile Boolean hasLocalSessions;

    JmsSessions(AssentJta jta, String resource, Connection provider) {
        super(provider, jta);
        this.jta = jta;
        this.resource = resource;
        local = new PooledConnection(provider) {
            @Override
            protected Session makeSession(PooledSessionKey key) throws JMSException {
                return new Watch(key.isTransacted() ? Kind.TRANSACTED : Kind.IMMEDIATE).wrap(super.makeSession(key));
            }
        };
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
        warn("the XA connections of " + resource + " have no local transactions, so a session outside JTA acknowledges and "
                + "sends at once. Give the listener the JTA transaction manager, or a connection factory without XA");
        return super.createSession(false, Session.AUTO_ACKNOWLEDGE);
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

    /** The pool gives this mode to the sessions that it enlists, and to no others. */
    @Override
    protected Session makeSession(PooledSessionKey key) throws JMSException {
        return new Watch(key.getAckMode() == Session.CLIENT_ACKNOWLEDGE ? Kind.ENLISTED : Kind.IMMEDIATE)
                .wrap(super.makeSession(key));
    }

    @Override
    protected XAResource createXaResource(JmsPoolSession session) throws JMSException {
        return new WrapperNamedXAResource(session.getXAResource(), resource);
    }

    private void warn(String reason) {
        jta.doubtPolicy().warn(DoubtfulWork.SEPARATE_WRITES, reason);
    }

    /** When the sends of a session take effect: with a JTA transaction, with its own, or at once. */
    private enum Kind { ENLISTED, TRANSACTED, IMMEDIATE }

    /** Observes a session, with its producers and consumers. */
    private final class Watch {
        private final Kind kind;
        /** The transaction in which it has created a temporary queue, or null. */
        private Object requester;
        private boolean hasSent;
        /** Whether the latest rollback has dropped messages. The pool runs one before it closes the session. */
        private boolean hasDropped;

        Watch(Kind kind) {
            this.kind = kind;
        }

        <T> T wrap(T target) {
            Class<?>[] types = INTERFACES.stream().filter(type -> type.isInstance(target)).toArray(Class<?>[]::new);
            return AssentJms.intercept(target, types, (self, method, args) -> {
                if (kind != Kind.ENLISTED) {
                    noteCall(target instanceof Session, method.getName());
                } else if (jta.isActive()) {
                    noteEnlistedCall(method.getName());
                }
                Object result = Jdbc.forward(target, method, args);
                return result instanceof MessageProducer || result instanceof MessageConsumer ? wrap(result) : result;
            });
        }

        /** Spring's {@code JmsUtils} hides the broker's refusal of a rollback. */
        private void noteEnlistedCall(String name) {
            if (name.equals("rollback")) {
                jta.markForRollback(new AssentException("CONFLICT", "rollback() was called on a JMS session, whose messages "
                        + "only the entire transaction can withdraw", null));
            } else if (name.equals("createTemporaryQueue")) {
                requester = jta.getTransactionKey();
            } else if (name.startsWith("receive") && jta.getTransactionKey().equals(requester)) {
                warn("a transaction waits for a JMS reply, but its request is sent only when it commits. Call sendAndReceive() "
                        + "outside the transaction");
            }
        }

        private void noteCall(boolean isOfSession, String name) {
            boolean sends = name.equals("send") || name.equals("publish");
            if ((sends || name.startsWith("receive")) && jta.isActive()) {
                warn("a JMS session that precedes its transaction takes no part in it, so no rollback undoes what it sends or "
                        + "receives. Create the session in the transaction, and do not cache it");
            } else if (name.equals("commit") || name.equals("rollback")) {
                hasDropped = hasSent && name.equals("rollback");
                hasSent = false;
            } else if (isOfSession && name.equals("close") && hasDropped) {
                warn("a transacted JMS session outside JTA is closed without commit() or rollback(), which drops its messages");
            }
            hasSent |= sends && kind == Kind.TRANSACTED;
        }
    }
}
