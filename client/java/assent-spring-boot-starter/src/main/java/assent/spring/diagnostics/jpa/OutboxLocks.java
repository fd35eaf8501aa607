package assent.spring.diagnostics.jpa;

import assent.spring.internal.jpa.EntityManagers;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.hibernate.LockMode;
import org.hibernate.annotations.DynamicUpdate;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.PersistenceContext;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.engine.spi.Status;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Checks that a transaction which sends a message with a key has written or locked the entity that the key names, or any entity
 * if it names none. Hibernate sends no UPDATE for an entity that equals what it has loaded. Another transaction may have changed
 * the row since, and then the later message describes a state that the row does not have.
 *
 * <p>This class is loaded only if Hibernate is present.
 */
public final class OutboxLocks {
    private final String method = TransactionSynchronizationManager.getCurrentTransactionName();
    private final Set<PersistenceContext> contexts = Collections.newSetFromMap(new IdentityHashMap<>());
    /** An entity that is deleted or detached leaves its context, so entries are also collected at the first send. */
    private final Map<Object, EntityEntry> entries = new IdentityHashMap<>();
    private final Set<Object> locked = Collections.newSetFromMap(new IdentityHashMap<>());
    /** The keys, and their words, since a key such as {@code order-7} names an entity too. */
    private final Set<String> names = new HashSet<>();
    /** Whether a statement of the transaction has updated this table. */
    private final Predicate<String> isUpdated;

    public OutboxLocks(Predicate<String> isUpdated) {
        this.isUpdated = isUpdated;
    }

    public void addKey(Object key) {
        if (names.isEmpty()) {
            collectEntries();
        }
        names.add(key.toString());
        names.addAll(Arrays.asList(key.toString().split("[:/]")));
        names.addAll(Arrays.asList(key.toString().split("[^\\p{Alnum}]")));
    }

    /** Call it while Spring's entity managers are open. */
    public void collectEntries() {
        for (Object each : EntityManagers.listSessions()) {
            if (each instanceof SessionImplementor session) {
                contexts.add(session.getPersistenceContextInternal());
            }
        }
        readContexts();
    }

    private void readContexts() {
        for (PersistenceContext context : contexts) {
            for (Map.Entry<Object, EntityEntry> each : context.reentrantSafeEntityEntries()) {
                entries.put(each.getKey(), each.getValue());
            }
        }
        entries.forEach((entity, entry) -> {
            if (isLocked(entity, entry)) {
                locked.add(entity);
            }
        });
    }

    /** A dynamic update without a version leaves out the unchanged columns, so it proves nothing about them. */
    private static boolean isLocked(Object entity, EntityEntry entry) {
        if (entry.getStatus() == Status.DELETED || entry.getStatus() == Status.GONE || !entry.isExistsInDatabase()) {
            return true;
        }
        if (entry.getLockMode() == LockMode.WRITE) {
            return entry.getPersister().isVersioned() || !entity.getClass().isAnnotationPresent(DynamicUpdate.class);
        }
        return entry.getLockMode() != LockMode.NONE && entry.getLockMode() != LockMode.READ;
    }

    private boolean isNamed(EntityEntry entry) {
        return names.contains(String.valueOf(entry.getId())) || entry.getLoadedState() != null
                && Stream.of(entry.getLoadedState()).anyMatch(
                        value -> (value instanceof String || value instanceof UUID) && names.contains(value.toString()));
    }

    /** Whether a statement has updated its table, and no entity explains that. It is then a query, such as a compare-and-set. */
    private boolean isUpdatedByQuery(Object entity) {
        String table = findTable(entries.get(entity));
        return isUpdated.test(table)
                && entries.get(entity).getLockMode() != LockMode.WRITE
                && entries.values().stream().filter(entry -> findTable(entry).equals(table)).limit(2).count() == 1;
    }

    private static String findTable(EntityEntry entry) {
        return entry.getPersister().getQuerySpaces()[0].toString().replaceAll(".*\\.|[\"`]", "");
    }

    /** Call it after the last flush. */
    public void check() {
        readContexts();
        List<Object> candidates = new ArrayList<>(entries.keySet());
        candidates.removeIf(entity -> entries.get(entity).getStatus() == Status.READ_ONLY && !locked.contains(entity));
        if (candidates.stream().map(entries::get).anyMatch(this::isNamed)) {
            candidates.removeIf(entity -> !isNamed(entries.get(entity)));
        }
        if (candidates.isEmpty() || candidates.stream().anyMatch(locked::contains) || isUpdatedByQuery(candidates.get(0))) {
            return;
        }
        String entity = entries.get(candidates.get(0)).getEntityName();
        String message = "The last message of a key may be out of date: " + (method == null ? "its transaction" : method)
                + " has loaded a " + entity + " without a lock, and Hibernate has not written it in full, although another "
                + "transaction may have changed it. Load it with PESSIMISTIC_WRITE or OPTIMISTIC_FORCE_INCREMENT. If the message "
                + "does not describe it, load it with the hint org.hibernate.readOnly, or set assent.outbox-unlocked=allow";
        throw new IllegalTransactionStateException(message);
    }
}
