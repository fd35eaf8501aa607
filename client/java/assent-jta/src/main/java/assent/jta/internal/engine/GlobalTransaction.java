package assent.jta.internal.engine;

import assent.client.AssentException;
import assent.client.internal.GuardBegin;
import assent.jta.internal.Jdbc;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.Nesting;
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
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import java.util.regex.Pattern;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.apache.geronimo.transaction.manager.NamedXAResource;
import org.apache.geronimo.transaction.manager.SetRollbackOnlyException;
import org.apache.geronimo.transaction.manager.TransactionImpl;

/**
 * A Geronimo transaction whose only resource is its {@link Completion}. Geronimo's own two-phase commit rolls
 * back when the log does not answer, which is wrong for a log that may have committed meanwhile.
 */
public final class GlobalTransaction implements Transaction {
    public static final String LEAK = "If code has begun a transaction and not ended it, the later work of that thread is "
            + "lost too, even that of methods which have returned";
    private static final Pattern LIBRARIES =
            Pattern.compile("assent\\.(?:jta|spring)\\.|org\\.(?:hibernate|springframework|messaginghub)\\.");
    public final TransactionImpl delegate;
    public final Completion completion;
    /** Null unless it is the transaction of a guard. */
    public final GuardedCall guarded;
    /** Also if it behaves as an ordinary transaction. */
    public final boolean isOfGuard = GuardBegin.isRunning();
    /** Whether a step, or a request with one, was called while it was the thread's transaction. */
    public volatile boolean hasCalledStep;
    /** The same for any step, and any request that may have changed data. */
    public volatile boolean hasCalledOthers;
    /** How many of those there have been. */
    public int callCount;
    /** The checksums of the tables in which its callers and other requests have uncommitted writes. */
    public final Set<String> hiddenWrites = new HashSet<>();
    /** Those with which its own requests have voted, and after its vote also its branches. */
    public final Set<String> votedWrites = new HashSet<>();
    /** By session, what repeats a flush that has run within the commit. */
    public final Map<Object, Runnable> flushes = new LinkedHashMap<>();
    public boolean isCompleting;
    /** Whether a {@link LocalDecision} decides it, here or in a calling service. */
    public boolean isDecidedByCaller;
    /** Why it was first marked for rollback, or null if no reason was given. */
    public volatile Throwable firstFailure;
    /** Set if a statement has waited for an earlier request of the same transaction. */
    public volatile AssentException deadlock;
    volatile boolean expired;
    volatile boolean rolledBack;
    private final TransactionEngine jta;
    private final long beginTime = System.nanoTime();
    private Future<?> timer;
    private Integer isolation;
    private boolean timerStopped;
    /** The first exception of a synchronization before the completion. */
    private RuntimeException failedFlush;
    /** Set if a rollback has not undone everything. */
    private volatile XAException incompleteRollback;
    private volatile boolean uncertain;
    /** It is nested and has voted, so this process does not learn its outcome. */
    private volatile boolean voted;
    private volatile Thread rollbackThread;

    public GlobalTransaction(TransactionEngine jta, TransactionImpl delegate, Duration timeout, Nesting nesting,
            GuardedCall guarded)
            throws SystemException {
        this.jta = jta;
        this.delegate = delegate;
        this.guarded = guarded;
        this.completion = new Completion(jta, this, timeout, nesting, guarded);
        try {
            delegate.enlistResource(Jdbc.createProxy(XAResource.class, (self, method, args) -> serveResource(method.getName())));
        } catch (RollbackException e) {
            throw TransactionEngine.systemError("cannot begin a transaction", e);
        }
        this.timer = guarded != null ? CompletableFuture.completedFuture(null) : jta.schedule(() -> expire(timeout), timeout);
        jta.statistics.active.increment();
    }

    /** In the transaction of a guard, only a transactional method has a timeout. */
    public void noteMethod(BooleanSupplier running, Duration timeout) {
        if (guarded != null && guarded.noteMethod(running)) {
            timer.cancel(false);
            timer = jta.schedule(() -> {
                if (running.getAsBoolean()) {
                    expire(timeout);
                }
            }, timeout);
        }
    }

    /** A timeout cancels the statements before it marks the transaction. */
    public boolean isDoomed() {
        return expired || delegate.getRollbackOnly();
    }

    /** It can only roll back. A caller may get the message, and the text of any exception but ours may contain business data. */
    public AssentException refuseWork(String consequence) {
        Throwable first = firstFailure;
        return new AssentException("CONFLICT", "transaction " + this + " can only roll back, so " + consequence + ": repeat the "
                + "entire transaction. The first failure: " + (expired && (first == null || first instanceof TimeoutException)
                ? "it has timed out" : first == null ? "a method has failed or asked for a rollback"
                : first instanceof AssentException ? first.getMessage() : first.getClass().getName()), null);
    }

    /** The JDBC isolation level of its branches, or null for each database's default. */
    public Integer isolation() {
        return isolation;
    }

    public void setIsolation(int level) {
        if (!completion.branches.isEmpty()) {
            throw new IllegalStateException("the isolation level must be set before the first resource joins " + this
                    + ". In a joined request, the first @Transactional method that uses a database sets it for all");
        }
        isolation = level;
    }

    public boolean isActive() {
        int status = delegate.getStatus();
        return status == Status.STATUS_ACTIVE || status == Status.STATUS_MARKED_ROLLBACK;
    }

    /** Does nothing once the transaction is ending. */
    public void markForRollback(Throwable cause) {
        if (isActive()) {
            recordFailure(cause);
        }
    }

    private void recordFailure(Throwable cause) {
        firstFailure = delegate.getRollbackOnly() ? firstFailure : cause;
        delegate.setRollbackOnly(cause);
    }

    /** A step or a request is called while it is the thread's transaction. */
    public void markCall(Savepoints.Crossing kind) {
        hasCalledOthers = true;
        callCount++;
        hasCalledStep |= kind == Savepoints.Crossing.STEP;
        for (Branch branch : completion.branches) {
            if (branch.lease != null) {
                branch.lease.markCall(kind);
            }
        }
    }

    /** Call it before a step or a request, whose statements may wait for the locks of its sessions. */
    public void prepareCall() {
        completion.branches.stream().filter(branch -> branch.lease != null).forEach(branch -> branch.lease.identifySession());
    }

    /** The transaction to which the work of this one belongs: itself, or the caller of its step, which may be null. */
    public GlobalTransaction findOwner() {
        return completion.step == null ? this : completion.step.caller();
    }

    /** Whether it may have written, or has run a step or called a service. */
    public boolean hasWork() {
        return !completion.children.isEmpty() || completion.branches.stream().anyMatch(branch -> branch.lease == null)
                || !listOwnWrites().isEmpty();
    }

    /** The checksums of the tables in which any other transaction of a database would miss a write. */
    public Set<String> listUncommittedWrites() {
        Set<String> checksums = new HashSet<>(hiddenWrites);
        checksums.addAll(listOwnWrites());
        return checksums;
    }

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
                    if (!flushes.isEmpty() && !LIBRARIES.matcher(synchronization.getClass().getName()).lookingAt()) {
                        List.copyOf(flushes.values()).forEach(Runnable::run); // it may have changed an entity
                    }
                } catch (RuntimeException | Error e) { // Geronimo would let an Error pass, and leave the transaction open
                    RuntimeException failure = e instanceof RuntimeException own ? own : new IllegalStateException(e);
                    boolean reachesCaller = failedFlush == null && firstFailure == null && isActive();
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
        Resource resource = xa instanceof NamedXAResource named ? jta.resources.get(named.getName()) : null;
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

    @Override
    public String toString() {
        return completion.xid;
    }

    /** Cancelling the statements and closing the connections releases their locks, and ends a deadlock that spans databases. */
    private synchronized void expire(Duration timeout) {
        if (timerStopped) {
            return;
        }
        expired = true;
        jta.statistics.timeouts.increment();
        JtaSupport.LOG.log(Level.WARNING, "Transaction {0} has timed out after {1}. It may have waited for a lock, as in a "
                + "deadlock across databases or services. {2}", this, timeout, LEAK);
        for (Branch branch : completion.branches) {
            if (branch.lease != null) {
                JtaSupport.daemons("abort").newThread(completion.step == null ? branch.lease::interrupt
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

    private boolean approveDecision() {
        jta.diagnostics.checkDecision(this);
        return stopTimer();
    }

    void recordEnd(Outcome outcome) {
        stopTimer();
        rolledBack = outcome != Outcome.COMMITTED && outcome != Outcome.VOTED && outcome != Outcome.UNKNOWN;
        jta.statistics.recordEnd(outcome, System.nanoTime() - beginTime);
    }

    private Outcome classify(XAException e) {
        return switch (e.errorCode) {
            case XAException.XAER_RMFAIL -> Outcome.UNKNOWN;
            case XAException.XA_HEURMIX, XAException.XA_HEURRB -> Outcome.HEURISTIC;
            default -> completion.children.outsideWrite != null ? Outcome.HEURISTIC : Outcome.ROLLED_BACK;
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
            completion.commit(this::approveDecision);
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
