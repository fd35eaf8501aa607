package assent.spring.internal.jpa;

import assent.client.internal.Warnings;
import jakarta.persistence.PersistenceException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.hibernate.Hibernate;
import org.hibernate.Session;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.vendor.HibernateJpaDialect;
import org.springframework.transaction.support.TransactionSynchronization;

/**
 * The sessions of open-in-view whose entities were changed before a transaction began. Such changes may be meant only for
 * display, so a session joins that transaction only when it is used, or when the transaction changes an entity further. This
 * class is loaded only if Hibernate is present.
 *
 * @param states the attributes of the sessions' entities at the begin
 */
public record ChangedSessions(List<EntityManagerHolder> holders, Map<Object, Object[]> states)
        implements TransactionSynchronization {
    /** Call it before the transaction begins, because the question would make a session join. Null if there are none. */
    public static ChangedSessions find() {
        List<EntityManagerHolder> holders = EntityManagers.findJtaHolders().values().stream()
                .filter(holder -> !holder.isSynchronizedWithTransaction() && isChanged(holder, Session::isDirty)).toList();
        return holders.isEmpty() ? null : new ChangedSessions(holders, readStates(holders));
    }

    /** Whether a session of the thread has changes that are not written yet. */
    public static boolean hasChanges() {
        return EntityManagers.streamOpenHolders().anyMatch(holder -> isChanged(holder, DirtyValues::hasChanges));
    }

    /** Spring's exception for one of JPA or Hibernate, and otherwise null. */
    public static RuntimeException translateFailure(Throwable failure) {
        return failure instanceof PersistenceException e ? new HibernateJpaDialect().translateExceptionIfPossible(e) : null;
    }

    private boolean hasChangedStates() {
        Map<Object, Object[]> current = readStates(holders);
        return states.entrySet().stream().anyMatch(state -> current.containsKey(state.getKey())
                && !Arrays.equals(state.getValue(), current.get(state.getKey())));
    }

    private static Map<Object, Object[]> readStates(List<EntityManagerHolder> holders) {
        Map<Object, Object[]> states = new IdentityHashMap<>();
        for (EntityManagerHolder holder : holders) {
            if (holder.getEntityManager().getDelegate() instanceof SessionImplementor session) {
                for (Map.Entry<Object, EntityEntry> each : session.getPersistenceContext().reentrantSafeEntityEntries()) {
                    states.put(each.getKey(), Stream.of(each.getValue().getPersister().getValues(each.getKey()))
                            .map(ChangedSessions::copyValue).toArray());
                }
            }
        }
        return states;
    }

    /** Comparing a lazy value would load it. */
    private static Object copyValue(Object value) {
        return !Hibernate.isInitialized(value) ? (Object) System.identityHashCode(value)
                : value instanceof Collection<?> elements ? new ArrayList<>(elements)
                : value instanceof Map<?, ?> entries ? new HashMap<>(entries) : value;
    }

    public static boolean isChanged(EntityManagerHolder holder, Predicate<Session> isDirty) {
        try {
            return holder.getEntityManager().getDelegate() instanceof Session session && isDirty.test(session);
        } catch (RuntimeException e) { // a change that could not be written, such as a reference to a new entity
            return true;
        }
    }

    @Override
    public void beforeCommit(boolean readOnly) {
        if (holders.stream().allMatch(EntityManagerHolder::isSynchronizedWithTransaction)) {
            return;
        }
        if (hasChangedStates()) {
            EntityManagers.joinBound(null);
        } else {
            Warnings.SPRING.logOnce("An entity was changed before a transaction that has not used JPA, so that transaction "
                    + "writes no entity (spring.jpa.open-in-view). Set assent.strict=true to write them as JpaTransactionManager "
                    + "does, and detach an entity before changing it for display");
        }
    }
}
