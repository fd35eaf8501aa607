package assent.spring.internal.steps;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.StepRow;
import assent.client.internal.Synchronizations;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.Engine;
import assent.spring.internal.BootClasses;
import assent.spring.internal.jpa.EntityManagers;
import assent.spring.internal.outbox.OutboxEntityManagers;
import assent.spring.internal.steps.LocalDecision.Proof;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Ties one transaction of the application's manager to a global one. It does nothing before its first step or request. */
final class CallerLink implements TransactionSynchronization {
    private final LocalEngine engine;
    private final LocalEngine.Listener listener;
    private final TransactionExecution status;
    /** What its manager keeps bound to the thread, unless it has suspended this transaction. */
    private final Object resource;
    private Phase phase = Phase.OPEN;
    /** Its own, or that of a joined request. */
    private BaseTransaction global;
    /** Null unless it has its own, which has not ended. */
    private LocalDecision decision;
    /** That of the query. Null unless it is a caller. */
    private ObjectNode payload;
    /** Null unless it is a caller that has needed one. */
    private CallerRow row;
    /** The table of that row. Null unless it is the call of a process. */
    private String callTable;
    /** Null unless it is the transaction of a step or callback. */
    private StepRow stepRow;
    private Connection connection;
    private List<Runnable> checks;
    /** The number of calls at each savepoint, and with the key {@code this} before the first call. */
    private Map<Object, Integer> callCounts;
    /** Whether the manager commits through a {@link CommitBarrier}. */
    private boolean hasBarrier;
    /** Whether it has written its row or left it to the commit, and nothing keeps that from committing. */
    private boolean mayCommit;
    /** Whether the row is still to travel with the manager's commit. */
    private boolean isRowPending;
    /** Whether a synchronization follows the application's, which is to run {@link #pendingEnd}. */
    private boolean hasLastHook;
    private Runnable pendingEnd;
    /** What its manager reports instead of its own result. Spring would only log it in a synchronization. */
    private RuntimeException report;

    private enum Phase { OPEN, COMMITTING, ENDED }

    CallerLink(LocalEngine engine, LocalEngine.Listener listener, TransactionExecution status) {
        this.engine = engine;
        this.listener = listener;
        this.status = status;
        this.resource = listener.findResource();
    }

    TransactionExecution status() {
        return status;
    }

    boolean isOpen() {
        return phase == Phase.OPEN;
    }

    boolean isSuspended() {
        return listener.findResource() != resource;
    }

    /** Null unless it has a global transaction of its own. */
    CallerTransaction findOwn() {
        return decision == null ? null : decision.transaction;
    }

    LocalDecision findOrdinaryCaller() {
        return payload != null && callTable == null ? decision : null;
    }

    /** Null unless its end has failed. */
    RuntimeException report() {
        return report;
    }

    /** Prepares for a step or a request. Returns false if a lookup is to do without the transaction. */
    boolean admitCall(boolean isLookup) {
        boolean isJoined = decision == null && engine.isActive();
        boolean isLate = phase == Phase.COMMITTING; // it may have to do without a row
        if (isLate && !isJoined && !reopen()) {
            if (!isLookup) {
                throw new AssentException("UNSUPPORTED", "a step or request cannot join a transaction during its commit", null);
            }
            return false;
        }
        if (phase != Phase.ENDED && global == null && isJoined) {
            follow(engine.activeTransaction());
        } else if (phase == Phase.OPEN && global == null) {
            payload = engine.rows().describeCaller();
            begin(null);
            decision.transaction.setCallListener(this::noteWork);
            if (!isLate && !status.isReadOnly()) {
                engine.rows().announce(decision, listener.source(), connection, payload);
            }
        }
        return true;
    }

    /** The first call comes from the flush within Hibernate's commit, so the decision can follow that flush. */
    private boolean reopen() {
        if (global == null && BootClasses.HAS_JPA && OutboxEntityManagers.runBeforeCommit(listener.source(), this::decide)) {
            phase = Phase.OPEN;
        }
        return isOpen();
    }

    private void follow(BaseTransaction transaction) {
        global = transaction;
        callCounts = new IdentityHashMap<>(Map.of(this, transaction.countCalls()));
    }

    /** Whether it is the local transaction of a step or callback, and so may hold a connection of the spare pools. */
    boolean isStep() {
        return connection != null && payload == null;
    }

    void beginStep() {
        begin(null);
        try {
            connection.getMetaData(); // a lazy proxy takes its connection only now
        } catch (SQLException e) {
            throw StepScope.translate(e);
        }
    }

    /** The cluster has begun that transaction, and knows its query. */
    void beginCall(LocalDecision call, ObjectNode queryPayload, StepDatabases.Database database) {
        payload = queryPayload;
        callTable = database.table();
        begin(call);
        decision.transaction.setCallListener(this::noteWork);
        engine.rows().requireDatabase(database, listener.source(), connection);
        installBarrier();
    }

    private void installBarrier() {
        hasBarrier |= new CommitBarrier(connection, global, this).install(listener.source());
    }

    private void noteWork() {
        if (row != null) {
            row.addCall(global.countCalls() - 1);
        }
        openRow();
        if (row != null && global.countCalls() == 1) {
            installBarrier();
        }
    }

    /** Precedes the application's first statement after a step, so that the row is lost with the work that has called it. */
    private void openRow() {
        if (row == null && !status.isReadOnly()) {
            row = engine.rows().openRow(decision, listener.source(), connection, payload);
        }
    }

    /** Gives it a global transaction of its own, without a request. That is a new one unless {@code call} is given. */
    private void begin(LocalDecision call) {
        if (!(TransactionSynchronizationManager.getResource(listener.source()) instanceof ConnectionHolder holder)) {
            throw new IllegalStateException("the transaction manager does not share its connection: give it a JpaDialect");
        }
        connection = holder.getConnection();
        checks = new ArrayList<>();
        decision = call != null ? call : new LocalDecision(engine.client(),
                engine.createTransaction(holder.hasTimeout() ? Duration.ofMillis(holder.getTimeToLiveInMillis()) : null));
        follow(decision.transaction);
        Optional.ofNullable(TransactionSynchronizationManager.getCurrentTransactionIsolationLevel())
                .ifPresent(global::setIsolation);
    }

    void addCheck(Runnable check) {
        checks.add(check);
    }

    void setStepRow(StepRow given) {
        stepRow = given;
    }

    /** Follows the synchronizations, and precedes the manager's commit. */
    void prepareCommit() {
        if (decision != null && !global.isDoomed()) {
            flushEntities();
            checks.forEach(Runnable::run);
        }
        decide();
        if (stepRow != null) {
            try {
                stepRow.finish(listener.isLast());
            } catch (SQLException e) {
                throw StepScope.translate(e);
            }
        }
    }

    private void decide() {
        phase = Phase.COMMITTING;
        if (decision == null) {
            return;
        } else if (status.isRollbackOnly()) { // Spring would commit, and then report a rollback
            global.markForRollback(new AssentException("CONFLICT", "a method has failed during the commit", null));
        }
        if (engine.rows().runner().reachability.lacksCluster() && !global.cluster().isKnown()) {
            global.cluster().waiveClaims();
        }
        decision.transaction.approve();
        if (!decision.needsRow()) {
            return;
        } else if (status.isReadOnly()) { // it cannot write a row, and has nothing else to commit
            commitAtCluster();
            return;
        }
        boolean delegates = decision.needsDelegation();
        if (row == null && callTable != null) { // without a step or request, there is nothing to prove
            row = CallerRow.insert(connection, callTable, global.toString(), decision.branch(), decision.encodeResult());
        } else if (!delegates && callTable == null && hasBarrier && row.isInPostgresql() && listener.isLast()) {
            isRowPending = true;
        } else {
            openRow();
            row.finish(global.countCalls(), decision.encodeResult()); // before the delegation, so a query waits for its lock
        }
        if (delegates) {
            decision.delegate(engine.rows().describeQuery(decision, payload));
            engine.rows().runner().reachability.noteResponse();
        }
        mayCommit = true;
    }

    /** Runs within the manager's commit, which therefore reports the errors of {@code COMMIT} as it does without steps. */
    void commitPendingRow() throws SQLException {
        if (isRowPending) {
            isRowPending = false;
            row.finishAndCommit(global.countCalls());
        }
    }

    private void commitAtCluster() {
        CallerTransaction own = decision.transaction;
        decision = null;
        try {
            own.commit();
        } catch (Engine.EndFailure e) { // after a TransactionException, Spring would not roll back
            throw e.getCause() instanceof OutcomeUnknownException unknown ? unknown
                    : new AssentException("CONFLICT", e.getCause().getMessage(), e.getCause());
        }
    }

    /** A step flushes before it checks and stores its result. */
    @Override
    public void flush() {
        if (decision != null && payload == null) {
            flushEntities();
        }
    }

    private static void flushEntities() {
        if (BootClasses.HAS_JPA) {
            EntityManagers.flushJoined();
        }
    }

    /** The application's listeners find a commit complete. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void savepoint(Object savepoint) {
        if (global != null) {
            callCounts.put(savepoint, global.countCalls());
        }
    }

    @Override
    public void savepointRollback(Object savepoint) {
        if (global != null && global.countCalls() != callCounts.getOrDefault(savepoint, callCounts.get(this))) {
            global.markForRollback(new AssentException("CONFLICT", "a local transaction was rolled back to a point before a "
                    + "step or request, which that does not undo", null));
        }
    }

    /** The database or the ORM may have turned the commit into a rollback. */
    @Override
    public void afterCommit() {
        boolean wasUndecided = phase == Phase.OPEN; // the call came from Hibernate's last callback
        phase = Phase.ENDED;
        if (decision != null && wasUndecided) {
            commitAtCluster();
        } else if (decision != null) {
            LocalDecision ending = takeDecision();
            if (!end(ending, !mayCommit || listener.isLast() ? Proof.COMMITTED : row.findProof())) {
                throw new UnexpectedRollbackException("transaction " + global + " was rolled back instead of committed");
            }
        }
    }

    /** The application's synchronizations may need the connection's session, so the report of a rollback follows them. */
    @Override
    public void beforeCompletion() {
        if (decision != null && payload != null && global.cluster().mayHaveBegun()) {
            hasLastHook = true;
            Synchronizations.runAfterCompletion(LOWEST_PRECEDENCE, outcome -> runPendingEnd());
        }
    }

    @Override
    public void afterCompletion(int outcome) {
        if (phase == Phase.ENDED) {
            return;
        }
        phase = Phase.ENDED;
        if (decision == null) {
            savepointRollback(this);
            return;
        }
        LocalDecision ending = takeDecision();
        boolean isConnected = rollBackConnection();
        Proof proof = !mayCommit ? Proof.ROLLED_BACK : isConnected ? row.findProof() : Proof.NONE;
        boolean hasEscaped = proof == Proof.ROLLED_BACK && isConnected && row != null && global.cluster().mayHaveBegun()
                && row.findEarlyCommit();
        pendingEnd = () -> endAfterFailure(ending, proof, hasEscaped);
        if (!hasLastHook) {
            runPendingEnd();
        }
    }

    private void runPendingEnd() {
        try {
            if (pendingEnd != null) {
                pendingEnd.run();
            }
        } catch (RuntimeException e) {
            report = e;
        }
    }

    private void endAfterFailure(LocalDecision ending, Proof proof, boolean hasEscaped) {
        if (payload != null && (global.cluster().mayHaveBegun() || proof == Proof.NONE)) {
            ConnectionRelease.release(status, listener.source(), connection);
        }
        if (hasEscaped) {
            global.children().recordEscape("the application has committed its local transaction by itself");
        }
        try {
            if (end(ending, proof)) {
                throw new OutcomeUnknownException("the local commit has reported an error, but a query has found it "
                        + "committed, and so the steps stand", global.toString(), null, null);
            }
        } catch (TransactionSystemException e) {
            throw hasEscaped ? new OutcomeUnknownException(e.getMessage(), global.toString(), null, e) : e;
        }
    }

    /** After a synchronization's {@code TransactionException}, Spring has not done so, and restoring auto-commit commits. */
    private boolean rollBackConnection() {
        try {
            if (!connection.getAutoCommit()) {
                connection.rollback();
            }
            return true;
        } catch (SQLException e) {
            StepRunner.LOG.log(Level.DEBUG, "The connection of " + global + " is lost", e);
            return false;
        }
    }

    private LocalDecision takeDecision() {
        LocalDecision taken = decision;
        decision = null;
        return taken;
    }

    /** Returns whether the local transaction has committed, and throws if nothing shows that. */
    private boolean end(LocalDecision ending, Proof given) {
        Proof proof = given == Proof.NONE ? engine.rows().runQuery(ending, payload) : given;
        try {
            switch (proof) {
                case COMMITTED -> report = ending.reportCommit();
                case ROLLED_BACK -> ending.reportRollback();
                default -> throw ending.reportDoubt();
            }
            return proof == Proof.COMMITTED;
        } catch (Engine.EndFailure e) {
            throw new TransactionSystemException(e.getCause().getMessage(), e.getCause());
        }
    }
}
