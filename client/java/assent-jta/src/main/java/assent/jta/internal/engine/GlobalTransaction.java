package assent.jta.internal.engine;

import assent.client.AssentException;
import assent.client.internal.ClassPattern;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.ClusterTransaction;
import assent.client.internal.jdbc.Jdbc;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.engine.Statistics.Outcome;
import assent.jta.internal.sql.Savepoints;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.HeuristicRollbackException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.apache.geronimo.transaction.manager.NamedXAResource;
import org.apache.geronimo.transaction.manager.SetRollbackOnlyException;
import org.apache.geronimo.transaction.manager.TransactionImpl;

/**
 * A Geronimo transaction whose only resource is its {@link Completion}. Geronimo's own two-phase commit rolls
 * back when the log does not answer, which is wrong for a log that may have committed meanwhile.
 */
public final class GlobalTransaction extends BaseTransaction implements Transaction {
    public static final String LEAK = "If code has begun a transaction and not ended it, the later work of that thread is "
            + "lost too, even that of methods which have returned";
    private static final ClassPattern LIBRARIES =
            new ClassPattern("assent\\.(?:jta|spring)\\.|org\\.(?:hibernate|springframework|messaginghub)\\.");
    public final Completion completion;
    private final TransactionImpl delegate;
    /** By session, what repeats a flush that has run within the commit. */
    private final Map<Object, Runnable> flushes = new LinkedHashMap<>();
    private boolean isCompleting;
    private boolean isSeparate;
    private volatile AssentException deadlock;
    private volatile boolean expired;
    private volatile boolean rolledBack;
    private final TransactionEngine jta;
    private final long beginTime = System.nanoTime();
    private final Future<?> timer;
    private boolean timerStopped;
    /** The first exception of a synchronization before the completion. */
    private RuntimeException failedFlush;
    /** Set if a rollback has not undone everything. */
    private volatile XAException incompleteRollback;
    private volatile boolean uncertain;
    /** It is nested and has voted, so this process does not learn its outcome. */
    private volatile boolean voted;
    private volatile Thread rollbackThread;

    GlobalTransaction(TransactionEngine jta, TransactionImpl delegate, ClusterTransaction cluster) throws SystemException {
        super(cluster);
        this.jta = jta;
        this.delegate = delegate;
        this.completion = new Completion(jta, this);
        try {
            delegate.enlistResource(Jdbc.createProxy(XAResource.class, (self, method, args) -> serveResource(method.getName())));
        } catch (RollbackException e) {
            throw TransactionEngine.systemError("cannot begin a transaction", e);
        }
        this.timer = jta.schedule(() -> expire(cluster.timeout()), cluster.timeout());
        jta.statistics().active.increment();
    }

    public TransactionImpl delegate() {
        return delegate;
    }

    @Override
    public boolean isRollbackOnly() {
        return delegate.getRollbackOnly();
    }

    @Override
    protected boolean isExpired() {
        return expired;
    }

    @Override
    public boolean mayHaveCommitted() {
        return !isActive() && !rolledBack;
    }

    boolean isRolledBack() {
        return rolledBack;
    }

    @Override
    protected void applyRollbackMark(Throwable cause) {
        delegate.setRollbackOnly(cause);
    }

    @Override
    public boolean isBareMark(Throwable error) {
        return error instanceof SetRollbackOnlyException;
    }

    /** The application has asked for a transaction of its own, as with {@code REQUIRES_NEW}. */
    public void markSeparate() {
        isSeparate = true;
    }

    /** A separate transaction without writes of its own stands for one of the other pool. */
    @Override
    public boolean permitsOtherPool() {
        return isSeparate && step() == null && !isOfGuard() && children().isEmpty()
                && listTableWatches().stream().noneMatch(TableWatch::hasChangedRows);
    }

    /** A flush within the commit is repeated after each later synchronization of the application. */
    void noteFlush(Object session, Runnable repetition) {
        if (isCompleting) {
            flushes.put(session, repetition);
        }
    }

    @Override
    public void setIsolation(int level) {
        if (!completion.branches.isEmpty()) {
            throw new IllegalStateException("the isolation level must be set before the first resource joins " + this
                    + ". In a joined request, the first @Transactional method that uses a database sets it for all");
        }
        super.setIsolation(level);
    }

    @Override
    public boolean isActive() {
        int status = delegate.getStatus();
        return status == Status.STATUS_ACTIVE || status == Status.STATUS_MARKED_ROLLBACK;
    }

    @Override
    public void markCall(boolean hasStep) {
        super.markCall(hasStep);
        for (Branch branch : completion.branches) {
            if (branch.lease != null) {
                branch.lease.markCall(hasStep ? Savepoints.Crossing.STEP : Savepoints.Crossing.REQUEST);
            }
        }
    }

    @Override
    public void prepareCall() {
        completion.branches.stream().filter(branch -> branch.lease != null).forEach(branch -> branch.lease.identifySession());
    }

    @Override
    public boolean hasWork() {
        return super.hasWork() || hasOtherResource() || !listOwnWrites().isEmpty();
    }

    @Override
    public boolean hasOtherResource() {
        return completion.branches.stream().anyMatch(branch -> branch.lease == null);
    }

    @Override
    public void recordRemoteWrites(Set<String> checksums) {
        super.recordRemoteWrites(checksums);
        if (!checksums.isEmpty()) {
            List<TableWatch> own = listTableWatches();
            children().recordWrite(own.stream().anyMatch(TableWatch::hasLocked),
                    own.stream().anyMatch(TableWatch::hasChangedRows));
        }
    }

    @Override
    public boolean mayHaveMissedWrite() {
        return listTableWatches().stream().anyMatch(TableWatch::mayHaveMissedWrite);
    }

    /** The connections to this resource of the transactions that wait for its step. */
    List<Pool.Lease> listSuspendedLeases(Resource resource) {
        return step() == null ? List.of() : step().listSuspended().stream()
                .map(each -> ((GlobalTransaction) each).completion.findLease(resource)).filter(Objects::nonNull).toList();
    }

    @Override
    public AssentException deadlock() {
        return deadlock;
    }

    @Override
    public List<String> listOwnWrites() {
        return listTableWatches().stream().flatMap(tables -> tables.listWrites().stream()).toList();
    }

    public List<TableWatch> listTableWatches() {
        return completion.branches.stream().filter(branch -> branch.lease != null && !branch.lease.isReleased())
                .map(branch -> branch.lease.tables).toList();
    }

    void recordDeadlock(AssentException cause) {
        deadlock = cause;
        markForRollback(cause);
    }

    /** A failure leaves the transaction rollback-only, because the work at this resource will be missing. */
    Branch enlist(Resource resource, XAResource xa, Pool.Lease lease) throws SystemException {
        try {
            requireOpen();
            Branch branch = completion.enlist(resource, xa, lease);
            requireOpen(); // a timeout in the meantime has not closed this connection
            return branch;
        } catch (XAException | RuntimeException e) {
            markForRollback(e);
            throw TransactionEngine.systemError("cannot enlist " + resource.name + " in " + this + ": " + e, e);
        }
    }

    private void requireOpen() {
        if (expired || !isActive()) {
            throw new IllegalStateException(expired ? "it has timed out" : "it has ended");
        }
    }

    /** Geronimo knows no unknown outcome of a single resource, and calls it a rollback. */
    public Synchronization withTrueStatus(Synchronization synchronization) {
        return new Synchronization() {
            @Override
            public void beforeCompletion() {
                isCompleting = true;
                try {
                    synchronization.beforeCompletion();
                    if (!flushes.isEmpty() && !LIBRARIES.hasInstance(synchronization)) {
                        List.copyOf(flushes.values()).forEach(Runnable::run); // it may have changed an entity
                    }
                } catch (RuntimeException | Error e) { // Geronimo would let an Error pass, and leave the transaction open
                    RuntimeException failure = e instanceof RuntimeException own ? own : new IllegalStateException(e);
                    boolean reachesCaller = failedFlush == null && firstFailure() == null && isActive();
                    failedFlush = failedFlush == null ? failure : failedFlush;
                    if (!reachesCaller) {
                        throw failure; // Geronimo logs it as a warning
                    }
                    JtaSupport.LOG.log(Level.DEBUG, "A synchronization has failed before the commit", failure);
                    delegate.setRollbackOnly(failure);
                }
            }

            @Override
            public void afterCompletion(int status) {
                synchronization.afterCompletion(voted ? Status.STATUS_UNKNOWN : getStatus());
            }
        };
    }

    /** After a vote it is not {@code STATUS_UNKNOWN}, at which Hibernate would throw instead of cleaning up. */
    @Override
    public int getStatus() {
        int status = delegate.getStatus();
        return voted ? Status.STATUS_COMMITTING
                : uncertain && status == Status.STATUS_ROLLEDBACK ? Status.STATUS_UNKNOWN : status;
    }

    @Override
    public void commit()
            throws RollbackException, HeuristicMixedException, HeuristicRollbackException, SystemException {
        boolean interrupted = Thread.interrupted();
        Runnable restoreThread = jta.associate(this);
        try {
            delegate.commit();
        } catch (RollbackException e) {
            // Hibernate marks the transaction before it throws, which hides the cause.
            RollbackException rollback = failedFlush != null && e.getCause() instanceof SetRollbackOnlyException
                    ? (RollbackException) new RollbackException(e.getMessage()).initCause(failedFlush) : e;
            if (incompleteRollback == null) {
                throw rollback;
            }
            throw (HeuristicMixedException) new HeuristicMixedException(incompleteRollback.getMessage()).initCause(rollback);
        } finally {
            restoreThread.run();
            restoreInterrupt(interrupted);
        }
    }

    /** The client sends nothing from an interrupted thread, but the cluster must learn the end of a transaction. */
    private static void restoreInterrupt(boolean interrupted) {
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    @Override
    public void rollback() throws SystemException {
        boolean interrupted = Thread.interrupted();
        rollbackThread = rollbackThread == null && isActive() ? Thread.currentThread() : rollbackThread;
        try {
            delegate.rollback();
        } finally {
            restoreInterrupt(interrupted);
        }
        if (incompleteRollback != null) {
            throw TransactionEngine.systemError(incompleteRollback.getMessage(), incompleteRollback);
        }
    }

    @Override
    public void setRollbackOnly() {
        delegate.setRollbackOnly();
    }

    @Override
    public void registerSynchronization(Synchronization synchronization) throws RollbackException, SystemException {
        delegate.registerSynchronization(withTrueStatus(synchronization));
    }

    @Override
    public boolean enlistResource(XAResource xa) throws SystemException {
        Resource resource = xa instanceof NamedXAResource named ? jta.findResource(named.getName()) : null;
        if (resource == null) {
            throw new SystemException("nothing could recover " + xa + ": use AssentJta.dataSource() or AssentJms");
        }
        enlist(resource, xa, null);
        return true;
    }

    /** A resource stays associated until the transaction ends; few drivers can suspend a branch. */
    @Override
    public boolean delistResource(XAResource xa, int flag) {
        if (flag == XAResource.TMFAIL) {
            setRollbackOnly();
        }
        return flag != XAResource.TMSUSPEND;
    }

    /** Cancelling the statements and closing the connections releases their locks, and ends a deadlock that spans databases. */
    private synchronized void expire(Duration timeout) {
        if (timerStopped) {
            return;
        }
        expired = true;
        jta.statistics().timeouts.increment();
        JtaSupport.LOG.log(Level.WARNING, "Transaction {0} has timed out after {1}. It may have waited for a lock, as in a "
                + "deadlock across databases or services. {2}", this, timeout, LEAK);
        for (Branch branch : completion.branches) {
            if (branch.lease != null) {
                JtaSupport.daemons("abort").newThread(step() == null ? branch.lease::interrupt
                        : branch.lease::stopStatements).start();
            }
        }
        try {
            recordFailure(new TimeoutException("the transaction has timed out after " + timeout));
        } catch (IllegalStateException e) { // the commit is about to see `expired`
            JtaSupport.LOG.log(Level.DEBUG, "Transaction {0} timed out as it ended", this);
        }
    }

    /** Returns false if the timeout came first. */
    synchronized boolean stopTimer() {
        timerStopped = true;
        timer.cancel(false);
        return !expired;
    }

    boolean wasRolledBackElsewhere() {
        return rollbackThread != null && rollbackThread != Thread.currentThread();
    }

    void recordEnd(Outcome outcome) {
        stopTimer();
        rolledBack = outcome != Outcome.COMMITTED && outcome != Outcome.VOTED && outcome != Outcome.UNKNOWN;
        jta.statistics().recordEnd(outcome, System.nanoTime() - beginTime);
    }

    private Outcome classify(XAException e) {
        return switch (e.errorCode) {
            case XAException.XAER_RMFAIL -> Outcome.UNKNOWN;
            case XAException.XA_HEURMIX, XAException.XA_HEURRB -> Outcome.HEURISTIC;
            default -> children().outsideWrite() != null ? Outcome.HEURISTIC : Outcome.ROLLED_BACK;
        };
    }

    /** Geronimo ends its only resource in one phase, and so neither prepares nor recovers it. */
    private Object serveResource(String call) throws XAException {
        if (call.equals("commit") || call.equals("rollback")) {
            endBranches(call.equals("commit"));
        } else if (call.equals("prepare")) {
            throw new XAException(XAException.XAER_PROTO);
        }
        return call.equals("setTransactionTimeout") ? false : null;
    }

    private void endBranches(boolean commits) throws XAException {
        Outcome outcome = Outcome.UNKNOWN;
        try {
            if (!commits || isDoomed()) {
                throw completion.rollBack(commits && expired ? new TimeoutException("the transaction has timed out") : null);
            }
            completion.commit(this::stopTimer);
            voted = completion.nested;
            outcome = voted ? Outcome.VOTED : Outcome.COMMITTED;
        } catch (XAException e) {
            uncertain = e.errorCode == XAException.XAER_RMFAIL || e.errorCode == XAException.XA_HEURMIX;
            outcome = classify(e);
            if (commits) {
                throw e;
            }
            incompleteRollback = uncertain ? e : null;
        } catch (RuntimeException | Error e) {
            uncertain = true;
            completion.abandon();
            throw e;
        } finally {
            recordEnd(outcome);
        }
    }
}
