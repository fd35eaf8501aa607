package assent.spring.internal.jpa;

import assent.client.AssentException;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * The lost updates of one call of a callback. Callbacks run concurrently, and outside the locks of their callers, so one that
 * would lose an update is repeated with the rows locked from the start.
 */
public final class Overwrites {
    /** Whether the last attempt has failed in {@link #requireFresh}, or would have. */
    public boolean isStale;
    /** For each row by its entity name and id, what locks it in the thread's transaction. */
    private final Map<List<Object>, Runnable> locks = new HashMap<>();
    /** The entities that were loaded without a lock. A later lock does not refresh them. */
    final Set<Object> unlockedLoads = Collections.newSetFromMap(new IdentityHashMap<>(2));

    /** Call it before an attempt's first query, whose snapshot would be older than the locks. */
    public void lockRows() {
        isStale = false;
        locks.keySet().stream().sorted(Comparator.comparing(Object::toString)).forEach(row -> locks.get(row).run());
    }

    boolean holds(String entity, Object id) {
        return locks.containsKey(List.of(entity, id));
    }

    /** An update is about to overwrite a change that has been made since the entity was loaded. */
    void recordLoss(String entity, Object id, Runnable lock) {
        isStale = true;
        locks.put(List.of(entity, id), lock);
    }

    /** Call it after each flush. */
    public void requireFresh() {
        if (isStale) {
            throw new AssentException("CONFLICT", "an entity has changed since a callback loaded it without a lock", null);
        }
    }
}
