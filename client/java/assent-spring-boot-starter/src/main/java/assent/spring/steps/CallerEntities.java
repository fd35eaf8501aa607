package assent.spring.steps;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.hibernate.HibernateSupport;
import assent.jta.internal.engine.StepTransactions;
import assent.spring.internal.BootClasses;
import assent.spring.internal.jpa.EntityManagers;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.WeakHashMap;

/** Reports the entities and collections of a caller that keep their old values after a step. It needs JPA. */
final class CallerEntities {
    /** The sessions that were open when a step ran. That of open-in-view outlives the transaction. */
    static final Set<Object> SESSIONS = Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));

    final List<Object> sessions;
    final Doubts.Call doubt;
    /** The kinds of entities that the step has changed through Hibernate. {@link StaleEntities} compares their ids. */
    final Set<String> changedEntities = new HashSet<>();
    private final StepTransactions.Attempt attempt;
    private long modifiedTables;

    private CallerEntities(List<Object> sessions, StepTransactions.Attempt attempt, Doubts.Call doubt) {
        this.sessions = sessions;
        this.attempt = attempt;
        this.doubt = doubt;
    }

    /** Call it before the step's transaction begins. Returns null if the caller has no entities. */
    static CallerEntities find(StepTransactions.Attempt attempt, Doubts.Call doubt) {
        List<Object> open = EntityManagers.listSessions();
        SESSIONS.addAll(open);
        List<Object> sessions = open.stream().filter(each -> !(BootClasses.HAS_HIBERNATE && HibernateSupport.isEmpty(each)))
                .toList();
        if (sessions.isEmpty()) {
            return null;
        }
        attempt.noteEntities();
        return new CallerEntities(sessions, attempt, doubt);
    }

    /** Call it in the step's transaction. */
    void watchStep(AssentJta jta, StepTransactions transactions) {
        jta.putResource(CallerEntities.class, this);
        transactions.inspectChanges(changes -> modifiedTables = changes.modified());
    }

    /** Call it after the step's commit. It needs Hibernate. */
    void reportStaleEntities() {
        Set<String> tables = new HashSet<>(attempt.listWrittenTables(doubt));
        for (String role : HibernateSupport.listLoadedCollections(sessions, tables)) {
            doubt.warnUnlessRefused(DoubtfulWork.CACHES, "it writes to the table of " + role + ", which its caller has loaded "
                    + "and still sees unchanged. Return what the caller needs, or refresh the owner");
        }
        tables.removeIf(table -> (modifiedTables & StepTransactions.Changes.hashTable(table)) == 0);
        for (String name : HibernateSupport.listLoadedEntities(tables.isEmpty() ? List.of() : sessions, tables::contains)) {
            if (!changedEntities.contains(name)) {
                doubt.warnUnlessRefused(DoubtfulWork.CACHES, "it changes rows of " + name + " with a query, and its caller has "
                        + "loaded such an entity, which keeps its old values. Return what the caller needs, or refresh it");
            }
        }
    }
}
