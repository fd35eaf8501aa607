package assent.spring;

import assent.jta.AssentJta;
import java.util.List;
import org.springframework.core.Ordered;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.EntityManagerProxy;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Records the sessions that Spring has bound to a transaction, just before it closes them. Their flush at the commit is intended.
 * This class is loaded only if JPA is present.
 */
public record BoundSessions(AssentJta jta) implements TransactionSynchronization {
    @Override
    public int getOrder() {
        return Ordered.HIGHEST_PRECEDENCE;
    }

    /** It calls no session, because that could make one join. */
    @Override
    public void beforeCompletion() {
        if (jta.isActive()) {
            jta.putResource(BoundSessions.class, TransactionSynchronizationManager.getResourceMap().values().stream()
                    .filter(EntityManagerHolder.class::isInstance).map(each -> ((EntityManagerHolder) each).getEntityManager())
                    .map(each -> each instanceof EntityManagerProxy proxy ? proxy.getTargetEntityManager() : each).toList());
        }
    }

    /** False if Spring does not end the thread's transaction. */
    public static boolean lacks(AssentJta jta, Object session) {
        return TransactionSynchronizationManager.isSynchronizationActive()
                && jta.getResource(BoundSessions.class) instanceof List<?> bound && !bound.contains(session);
    }
}
