package assent.spring.diagnostics.jpa;

import assent.jta.AssentJta;
import assent.spring.internal.jpa.EntityManagers;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.WeakHashMap;
import java.util.function.Consumer;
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

    /** By session, the checks of {@link #checkAtNextTransaction}. */
    private static final ThreadLocal<Map<Object, Consumer<Object>>> CHECKS = ThreadLocal.withInitial(WeakHashMap::new);

    /** A method has the thread's transaction. Spring's set of synchronizations ignores an equal one. */
    public static void watch(AssentJta jta, boolean isNew) {
        TransactionSynchronizationManager.registerSynchronization(new BoundSessions(jta));
        for (Object session : isNew && !CHECKS.get().isEmpty() ? EntityManagers.listSessions() : List.of()) {
            Optional.ofNullable(CHECKS.get().remove(session)).ifPresent(check -> check.accept(session));
        }
    }

    /** Passes the session to {@code check} if it joins another transaction of this thread. */
    public static void checkAtNextTransaction(Object session, Consumer<Object> check) {
        CHECKS.get().merge(session, check, Consumer::andThen);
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
