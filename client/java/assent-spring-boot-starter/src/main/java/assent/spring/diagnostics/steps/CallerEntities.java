package assent.spring.diagnostics.steps;

import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.Changes;
import assent.jta.diagnostics.Doubt;
import assent.jta.diagnostics.JtaChecks;
import assent.jta.diagnostics.TransactionFacts;
import assent.spring.diagnostics.jpa.BoundSessions;
import assent.spring.diagnostics.jpa.Sessions;
import assent.spring.internal.jpa.EntityManagers;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.springframework.core.Ordered;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Finds the entities and collections of a caller that keep their old values after a step or its confirm. It needs Hibernate. */
final class CallerEntities implements TransactionSynchronization {
    final List<Object> sessions;
    final Doubt doubt;
    /** The kinds of entities that the step has changed through Hibernate. {@link EntityChecks} compares their ids. */
    final Set<String> changedEntities = new HashSet<>();
    private final TransactionFacts caller;
    private final Map<Object, Set<String>> filters = Sessions.listFilters();
    private long modifiedTables;
    private long writtenTables;

    /** Call it in the caller's transaction. A confirm probably changes the step's tables again. */
    CallerEntities(JtaChecks checks, Doubt doubt, boolean confirms) {
        this.sessions = EntityManagers.listSessions().stream().filter(each -> !Sessions.isEmpty(each)).toList();
        this.doubt = doubt;
        this.caller = checks.facts();
        caller.holdsEntities |= !sessions.isEmpty();
        if (confirms && !checks.jta.isJoined() && TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronizationManager.registerSynchronization(this);
        }
    }

    /** Call it in the step's transaction, after its method. Copying the caller's filters would not help the callbacks. */
    void checkStep(JtaChecks checks) {
        checks.inspectChanges(changes -> {
            modifiedTables = changes.modified();
            writtenTables = changes.written() == Changes.ALL ? changes.modified() : changes.written();
        });
        Sessions.listFilters().forEach((factory, own) -> filters.getOrDefault(factory, Set.of()).stream()
                .filter(name -> !own.contains(name)).forEach(name -> doubt.warnUnlessRefused(DoubtfulWork.SCHEMAS,
                        "its entity manager lacks the filter " + name + ", which its caller has enabled. Enable it in the step "
                        + "and its callbacks too")));
    }

    /** Call it after the step's commit. */
    void reportStaleEntities() {
        Set<String> tables = new HashSet<>(caller.listWrittenTables(doubt));
        for (String role : Sessions.listLoadedCollections(sessions, tables)) {
            doubt.warnUnlessRefused(DoubtfulWork.CACHES, "it writes to the table of " + role + ", which its caller has loaded "
                    + "and still sees unchanged. Return what the caller needs, or refresh the owner");
        }
        tables.removeIf(table -> (modifiedTables & Changes.hashTable(table)) == 0);
        for (String name : Sessions.listLoadedEntities(tables.isEmpty() ? List.of() : sessions, tables::contains)) {
            if (!changedEntities.contains(name)) {
                doubt.warnUnlessRefused(DoubtfulWork.CACHES, "it changes rows of " + name + " with a query, and its caller has "
                        + "loaded such an entity, which keeps its old values. Return what the caller needs, or refresh it");
            }
        }
    }

    @Override
    public int getOrder() {
        return Ordered.HIGHEST_PRECEDENCE;
    }

    /** Only the sessions of open-in-view are still bound. */
    @Override
    public void afterCompletion(int status) {
        for (Object session : status == STATUS_COMMITTED ? EntityManagers.listSessions() : List.of()) {
            if (!listEntities(session).isEmpty()) {
                BoundSessions.checkAtNextTransaction(session, this::reportEntities);
            }
        }
    }

    private List<String> listEntities(Object session) {
        return Sessions.listLoadedEntities(List.of(session), table -> (writtenTables & Changes.hashTable(table)) != 0);
    }

    private void reportEntities(Object session) {
        for (String name : listEntities(session)) {
            doubt.doubtCommit("its caller has loaded a " + name + " before the confirm, and with open-in-view a later "
                    + "transaction still sees those values. Call EntityManager.clear() between the transactions");
        }
    }
}
