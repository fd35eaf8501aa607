package assent.spring.steps;

import assent.jta.hibernate.HibernateSupport;
import assent.jta.internal.engine.StepTransactions;
import assent.jta.internal.engine.StepTransactions.Changes;
import assent.spring.internal.jpa.EntityManagers;
import java.util.List;
import org.springframework.core.Ordered;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Reports the entities of open-in-view that a later transaction sees as they were before the confirm of a TCC step, which
 * probably changes the step's tables again. This class is loaded only if Hibernate is present.
 */
final class ConfirmedEntities implements TransactionSynchronization {
    private final Doubts.Call doubt;
    private long writtenTables;

    private ConfirmedEntities(Doubts.Call doubt) {
        this.doubt = doubt;
    }

    /** Call it in the caller's transaction. Returns the work to run as the step. */
    static <T> StepScope.Work<T> watch(StepTransactions transactions, Doubts.Call doubt, StepScope.Work<T> work) {
        if (!TransactionSynchronizationManager.isSynchronizationActive() || EntityManagers.listSessions().isEmpty()) {
            return work;
        }
        ConfirmedEntities watch = new ConfirmedEntities(doubt);
        TransactionSynchronizationManager.registerSynchronization(watch);
        return () -> {
            T result = work.run();
            transactions.inspectChanges(
                    changes -> watch.writtenTables = changes.written() == Changes.ALL ? changes.modified() : changes.written());
            return result;
        };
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
                EntityManagers.checkAtNextTransaction(session, this::reportEntities);
            }
        }
    }

    private List<String> listEntities(Object session) {
        return HibernateSupport.listLoadedEntities(List.of(session), table -> (writtenTables & Changes.hashTable(table)) != 0);
    }

    private void reportEntities(Object session) {
        for (String name : listEntities(session)) {
            doubt.doubtCommit("its caller has loaded a " + name + " before the confirm, and with open-in-view a later "
                    + "transaction still sees those values. Call EntityManager.clear() between the transactions");
        }
    }
}
