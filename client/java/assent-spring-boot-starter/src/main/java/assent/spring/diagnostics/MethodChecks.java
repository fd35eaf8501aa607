package assent.spring.diagnostics;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.JtaChecks;
import assent.jta.internal.WriteRule;
import assent.jta.internal.engine.GlobalTransaction;
import assent.jta.internal.engine.Pool;
import assent.jta.internal.engine.Session;
import assent.spring.diagnostics.jpa.BoundSessions;
import assent.spring.diagnostics.jpa.ClearedEntities;
import assent.spring.diagnostics.jpa.Sessions;
import assent.spring.internal.BootClasses;
import assent.spring.internal.MethodObserver;
import assent.spring.internal.jpa.ChangedSessions;
import java.sql.SQLException;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Adds the checks of Spring's transactional methods, of threads and of the guard to those of the JTA manager. */
public final class MethodChecks extends JtaChecks implements MethodObserver, SmartInitializingSingleton {
    /** The resource of a transaction in which a method without {@code readOnly} has taken part. */
    private static final Object WRITING_METHOD = new Object();

    private final ListableBeanFactory beans;
    private final GuardChecks guards;
    private final WorkerWrites workers;
    private final MonitorCheck inLibrary;
    private final MonitorCheck inCallers;

    /** Of an outermost method, which would have begun a transaction without the library's. {@code method} may be null. */
    private record Deadline(TransactionStatus status, String method, long nanoTime) {
    }

    MethodChecks(AssentJta jta, ListableBeanFactory beans, GuardChecks guards, WorkerWrites workers) {
        super(jta, guards.doubts);
        this.beans = beans;
        this.guards = guards;
        this.workers = workers;
        this.inLibrary = new MonitorCheck(MonitorCheck.LIBRARY, beans);
        this.inCallers = new MonitorCheck(MonitorCheck.CALLERS, beans);
    }

    @Override
    public void afterSingletonsInstantiated() {
        hasUnseenCache = beans.getBean(CacheUses.class).startWatching(this, beans);
    }

    @Override
    public void noteBegin(GlobalTransaction transaction) {
        super.noteBegin(transaction);
        if (transaction.completion.nested) {
            WorkerWrites.noteArrival();
        }
        workers.noteTransaction();
    }

    @Override
    public WriteRule prepareStatement(Pool pool, Session session, boolean isInBranch, String sql) throws SQLException {
        super.prepareStatement(pool, session, isInBranch, sql);
        return guards.findRule();
    }

    @Override
    public void checkRequest(boolean isSafe, String service) {
        super.checkRequest(isSafe, service);
        if (!isSafe && workers.refusesWrites()) {
            throw new AssentException("UNSUPPORTED", workers.refuse("sends a request that may change data"), null);
        }
    }

    @Override
    public void noteRemoteWrite(GlobalTransaction caller, String service) {
        super.noteRemoteWrite(caller, service);
        inCallers.check(this);
    }

    @Override
    public void noteMethod(DefaultTransactionStatus status, TransactionDefinition definition) {
        if (!jta.isActive()) {
            return;
        }
        if (definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT && jta.isLibraryTransaction()
                && !jta.isJoined() && !facts().listBranches().isEmpty()) {
            checkIsolation(definition);
        }
        if (!status.isNewTransaction() && !definition.isReadOnly()) {
            jta.putResource(WRITING_METHOD, true);
            if (jta.isLibraryTransaction()) {
                inLibrary.check(this);
            }
        }
        if (BootClasses.HAS_JPA && TransactionSynchronizationManager.isSynchronizationActive()) {
            BoundSessions.watch(jta, status.isNewSynchronization());
        }
    }

    /** In a step or an effect, the guard row has already fixed the level. */
    private void checkIsolation(TransactionDefinition definition) {
        try {
            Integer own = jta.activeTransaction().isolation();
            doubts.checkIsolation(definition.getName(), definition.getIsolationLevel(),
                    own != null ? own : facts().listBranches().get(0).readIsolation());
        } catch (SQLException e) { // the transaction has failed, which its next statement reports
            DoubtPolicy.logFinding("the isolation level of a method is unknown: " + e.getSQLState());
        }
    }

    @Override
    public void noteOutermostMethod(DefaultTransactionStatus status, String name, int timeout, boolean marksAtFailure) {
        if (timeout > 0) {
            jta.putResource(Deadline.class, new Deadline(status, name, System.nanoTime() + TimeUnit.SECONDS.toNanos(timeout)));
        }
        if (status.isReadOnly()) {
            return;
        } else if (!marksAtFailure) {
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, "without globalRollbackOnParticipationFailure, the writes of a failed "
                    + "method commit with a joined request, step or effect that catches its exception. Let that exception pass");
        }
        facts().commitChecks.add(() -> {
            if (!status.isCompleted()) {
                doubts.doubtCommit(DoubtfulWork.REFUSED_COMMITS, "a joined request, step or effect has called getTransaction() "
                        + "and neither commit() nor rollback(), but that work commits with it. End that transaction on every "
                        + "path, or use a TransactionTemplate");
            }
        });
    }

    @Override
    public void prepareCommit(DefaultTransactionStatus status) {
        if (!jta.isActive() || jta.getRollbackOnly()) {
            return;
        } else if (!status.isNewTransaction()) {
            if (jta.getResource(Deadline.class) instanceof Deadline deadline && deadline.status == status) {
                checkDeadline(deadline);
            }
        } else if (BootClasses.HAS_HIBERNATE && status.isReadOnly() && hasOtherWork() && Sessions.hasUnflushedChanges()) {
            reportDroppedChanges(TransactionSynchronizationManager.getCurrentTransactionName(), "a transaction");
        } else if (RunningMethods.findFailed() != null
                && (jta.activeTransaction().hasCalledOthers || jta.hasChangedRows() || BootClasses.HAS_HIBERNATE
                        && !status.isReadOnly() && ChangedSessions.hasChanges())) {
            reportListedDoubt(DoubtfulWork.CHECKED_EXCEPTIONS, RunningMethods.findFailed() + " has thrown a checked exception, "
                    + "after which Spring commits its work so far. Add rollbackFor or noRollbackFor to its @Transactional");
        }
    }

    /** The callback of a step is not refused, because it would then never finish. */
    private void checkDeadline(Deadline deadline) {
        if (System.nanoTime() - deadline.nanoTime > 0) {
            String reason = Objects.requireNonNullElse(deadline.method, "a transactional method") + " has exceeded its timeout, "
                    + "which does not apply within a joined request or a step. Set the timeout in its caller";
            if (jta.isJoined() && !jta.isInStep()) {
                reportListedDoubt(DoubtfulWork.TIMEOUTS, reason);
            } else {
                doubts.doubtCommit(DoubtfulWork.TIMEOUTS, reason);
            }
        }
    }

    private boolean hasOtherWork() {
        return jta.activeTransaction().hasCalledOthers || jta.hasChangedRows() || jta.getResource(WRITING_METHOD) != null;
    }

    /** An entity may have been changed only for display. */
    private void reportDroppedChanges(String method, String otherwise) {
        reportDoubt(DoubtfulWork.READ_ONLY, Objects.requireNonNullElse(method, otherwise) + " is readOnly, so the changes of its "
                + "entities are dropped, while its SQL, steps and requests commit. Remove readOnly, or detach an entity before "
                + "changing it for display");
    }

    @Override
    public void leaveReadOnlyMethod(String name) {
        if (hasOtherWork() && Sessions.hasUnflushedChanges()) {
            reportDroppedChanges(name, "a joined request's method");
        } else if (facts().isChangingRequest && Sessions.hasUnflushedChanges()) {
            doubts.doubtCommit(DoubtfulWork.READ_ONLY, (name == null ? "a method" : name) + " is readOnly, so the changes of its "
                    + "entities are dropped, while the caller of its joined request commits. Remove readOnly, or detach an "
                    + "entity before changing it for display");
        }
    }

    @Override
    public void noteBoundary(boolean isInMethod) {
        jta.putResource(WRITING_METHOD, null);
        facts().noteBoundary(isInMethod);
    }

    @Override
    public void prepareClear(Object session) {
        ClearedEntities.forget(session);
    }
}
