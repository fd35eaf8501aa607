package assent.spring;

import assent.jta.AssentJta;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.Ordered;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The outermost {@code @Transactional} methods of a joined request. Each would have had a transaction of its own, and keeps the
 * meaning of that: its changes to entities are written when it ends, unless it is read-only.
 *
 * <p>Spring's read-only flag stays off, because a router would choose a replica by it and keep that for the entire request.
 */
final class JoinedMethods implements TransactionSynchronization {
    private static final boolean HAS_HIBERNATE = BootClasses.HAS_JPA && BootClasses.findClass("org.hibernate.Session") != null;

    private final AssentJta jta;
    /** Null without Hibernate. */
    private final JoinedSessions sessions;
    private TransactionStatus outermost;
    private boolean readOnly;
    /** The outermost method would have had no transaction, so that a method within it would have begun one. */
    private boolean optional;

    private JoinedMethods(AssentJta jta, ListableBeanFactory beans) {
        this.jta = jta;
        this.sessions = HAS_HIBERNATE ? new JoinedSessions(beans) : null;
    }

    /** Those of the thread's joined request. {@code beans} has the persistence units, or is null. */
    static JoinedMethods find(AssentJta jta, ListableBeanFactory beans) {
        if (jta.getResource(JoinedMethods.class) instanceof JoinedMethods methods) {
            return methods;
        }
        JoinedMethods methods = new JoinedMethods(jta, beans);
        jta.putResource(JoinedMethods.class, methods);
        TransactionSynchronizationManager.registerSynchronization(methods);
        return methods;
    }

    void enter(TransactionStatus status, TransactionDefinition definition) {
        boolean supports = definition.getPropagationBehavior() == TransactionDefinition.PROPAGATION_SUPPORTS;
        if (outermost != null && (outermost.isCompleted() || optional && !supports)) {
            leave(outermost);
        }
        if (outermost != null || supports && !definition.isReadOnly()) {
            return;
        }
        if (usesSessions()) {
            sessions.enterMethod(definition.isReadOnly());
        }
        outermost = status;
        readOnly = definition.isReadOnly();
        optional = supports;
    }

    /** Spring does not report the end of a method that fails, so the next call to this class makes up for that. */
    void leave(TransactionStatus status) {
        if (status != null && status == outermost) {
            outermost = null;
            if (usesSessions()) {
                sessions.leaveMethod(readOnly);
            }
        }
    }

    @Override
    public int getOrder() {
        return Ordered.HIGHEST_PRECEDENCE;
    }

    /** The handler has ended. */
    @Override
    public void beforeCommit(boolean ignored) {
        leave(outermost);
        if (usesSessions()) {
            sessions.leaveHandler();
        }
    }

    private boolean usesSessions() {
        return sessions != null && !jta.getRollbackOnly();
    }
}
