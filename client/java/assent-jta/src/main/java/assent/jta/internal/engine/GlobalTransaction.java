package assent.jta.internal.engine;

import assent.client.AssentException;
import assent.client.internal.CallThreads;
import assent.client.internal.GuardBegin;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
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
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.geronimo.transaction.manager.NamedXAResource;
import org.apache.geronimo.transaction.manager.SetRollbackOnlyException;
import org.apache.geronimo.transaction.manager.TransactionImpl;

/**
 * A Geronimo transaction whose only resource is its {@link Completion}. Geronimo's own two-phase commit rolls
 * back when the log does not answer, which is wrong for a log that may have committed meanwhile.
 */
public final class GlobalTransaction implements Transaction {
    public static final String LEAK = "If code has begun a transaction and not ended it, the later work of that thread is lost too, "
            + "even that of methods which have returned";
    private static final Pattern LIBRARIES =
            Pattern.compile("assent\\.(?:jta|spring)\\.|org\\.(?:hibernate|springframework|messaginghub)\\.");
    public final TransactionImpl delegate;
    public final Completion completion;
    /** Null unless it is the transaction of a guard. */
    public final GuardedCall guarded;
    /** The checksums of the tables that its steps have written, also those of other services. */
    public final Set<String> stepWrites = ConcurrentHashMap.newKeySet();
    /** Also if it behaves as an ordinary transaction. */
    public final boolean isOfGuard = GuardBegin.isRunning();
    /** Whether a step, or a request with one, was called while it was the thread's transaction. */
    volatile boolean hasCalledStep;
    /** The same for any step, and any request that may have changed data. */
    public volatile boolean hasCalledOthers;
    /** Whether it had entities when it called a step. Their changes may reach any database later. */
    volatile boolean holdsEntities;
    /** What its steps have done in the databases that it may use itself. */
    final List<StepChecks.Use> stepUses = new ArrayList<>();
    /** The tables in which one of its steps has locked rows, but has written none. */
    final Set<StepChecks.Table> releasedLocks = new HashSet<>();
    /** The checksums of the tables in which its callers and other requests have uncommitted writes. */
    public final Set<String> hiddenWrites = new HashSet<>();
    /** Those with which its own requests have voted, and after its vote also its branches. */
    public final Set<String> votedWrites = new HashSet<>();
    /** The authorities of the services whose votes had such tables. */
    final Set<String> writtenServices = new HashSet<>();
    /** Null unless it is a joined request whose framework reports its route and its transactional methods. */
    public Supplier<String> route;
    /** Whether that request has used a cache that knows nothing of transactions. */
    boolean usesCache;
    /** They do not throw. */
    public final List<Runnable> commitChecks = new ArrayList<>();
    /** Refuses doubtful work, or is null. */
    public volatile Runnable lastCheck;
    /** By session, what repeats a flush that has run within the commit. */
    public final Map<Object, Runnable> flushes = new LinkedHashMap<>();
    /** The resources at which a step has run since its own last statement that may have generated an id. */
    final Set<Resource> stepResources = new HashSet<>();
    /** The requests of clients that the interceptor has not got yet, each with its listed service. */
    public final Map<Object, String> unclaimedRequests = new ConcurrentHashMap<>();
    /** The listed services to which a client without the interceptor has sent a request, which may have been a lookup. */
    public final Set<String> plainRequests = ConcurrentHashMap.newKeySet();
    /** How often an outermost one of those methods has begun or ended, and whether one is running. */
    public int boundaries;
    public boolean isInMethod;
    /** How many transactions would have run its statements if it had not joined, and how many precede its final queries. */
    private int localTransactions;
    private int transactionsBeforeQueries;
    private int countedBoundary;
    private boolean hasLeftHandler;
    /** The count of boundaries at the last statement within a method, or 0. */
    private int lastMethod;
    public boolean isCompleting;
    /** Why it was first marked for rollback, or null if no reason was given. */
    public volatile Throwable firstFailure;
    private final AssentJta jta;
    private final CallThreads.Opened call = new CallThreads.Opened();
    private final long beginTime = System.nanoTime();
    private Future<?> timer;
    private Integer isolation;
    private boolean timerStopped;
    /** The first exception of a synchronization before the completion. */
    private RuntimeException failedFlush;
    /** Set if a rollback has not undone everything. */
    private volatile XAException incompleteRollback;
    private volatile AssentException deadlock;
    private volatile boolean expired;
    /** It is that of a joined request whose method may change data. */
    public boolean isChangingRequest;
    private volatile boolean uncertain;
    /** It is nested and has voted, so this process does not learn its outcome. */
    private volatile boolean voted;
    private volatile boolean rolledBack;
    private volatile Thread rollbackThread;

    public GlobalTransaction(AssentJta jta, TransactionImpl delegate, Duration timeout, Nesting nesting, GuardedCall guarded)
            throws SystemException {
        this.jta = jta;
        this.delegate = delegate;
        this.guarded = guarded;
        this.completion = new Completion(jta, timeout, nesting, guarded);
        try {
            delegate.enlistResource(new OnlyResource());
        } catch (RollbackException e) {
            throw AssentJta.systemError("cannot begin a transaction", e);
        }
        this.timer = guarded != null ? CompletableFuture.completedFuture(null) : jta.schedule(() -> expire(timeout), timeout);
        jta.statistics().active.increment();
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

    /** That count for the running statement. Hibernate checks the optimistic locks of a method only within the commit. */
    int findBoundary() {
        return isCompleting && lastMethod > 0 ? lastMethod : boundaries;
    }

    /** Outside a method, each statement would have committed by itself. */
    void countStatement(boolean onlyReads) {
        if (hasLeftHandler || isCompleting && lastMethod > 0) {
            return;
        }
        localTransactions += isInMethod && countedBoundary == boundaries ? 0 : 1;
        transactionsBeforeQueries = onlyReads ? transactionsBeforeQueries : localTransactions;
        countedBoundary = boundaries;
        lastMethod = isInMethod ? boundaries : lastMethod;
    }

    /** The handler begins or ends. The statements of the filters around it cannot be part of its method, and do not count. */
    public void noteHandler(boolean begins) {
        hasLeftHandler = !begins;
        if (begins) {
            localTransactions = 0;
            transactionsBeforeQueries = 0;
        }
    }

    /** The queries after the last write do not count. If no statement has evidently written, any of them may have. */
    int countLocalTransactions() {
        return listTableWatches().stream().anyMatch(TableWatch::hasChangedRows) ? transactionsBeforeQueries : localTransactions;
    }

    boolean hasExpired() {
        return expired;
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

    public String describeRequest() {
        return route == null ? "a joined request" : "the joined request " + route.get();
    }

    /** The JDBC isolation level of its branches, or null for each database's default. */
    public Integer isolation() {
        return isolation;
    }

    public void setIsolation(int level) {
        if (!completion.branches().isEmpty()) {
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
        hasCalledStep |= kind == Savepoints.Crossing.STEP;
        for (Branch branch : completion.branches()) {
            if (branch.lease != null) {
                branch.lease.markCall(kind);
            }
        }
    }

    private void reportRequests(Outcome outcome) {
        for (String service : unclaimedRequests.values()) {
            jta.doubtPolicy().warn(DoubtfulWork.SENT_REQUESTS, "a request to " + service + " was never sent, or "
                    + "lacks its transaction, so that its work commits by itself. Keep AssentHttpInterceptor among the "
                    + "client's interceptors, and use no asynchronous client");
        }
        boolean mayRollBack = outcome == Outcome.ROLLED_BACK || outcome == Outcome.VOTED;
        for (String service : mayRollBack && unclaimedRequests.isEmpty() ? plainRequests : Set.<String>of()) {
            jta.doubtPolicy().warn(DoubtfulWork.SENT_REQUESTS, "a transaction " + (outcome == Outcome.VOTED ? "may roll back "
                    + "with its caller" : "has rolled back") + " after a request to " + service + " by a client that is not "
                    + "intercepted. If that has changed data, its work stays. Use a client of Spring Boot's builders, and list "
                    + "the path in that service's assent.propagation.required");
        }
        if (completion.children().hasFailedBody() && (outcome == Outcome.COMMITTED || outcome == Outcome.VOTED)) {
            jta.doubtPolicy().warn(DoubtfulWork.FAILED_REQUESTS, "the body of a response has failed after its "
                    + "request had done its work, and that work commits. Let the exception end the transaction");
        }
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
        return completion.branches().stream().filter(branch -> branch.lease != null && !branch.lease.isReleased())
                .map(branch -> branch.lease.tables()).toList();
    }

    void recordDeadlock(AssentException cause) {
        deadlock = cause;
        markForRollback(cause);
    }

    /** Set if a statement has waited for an earlier request of the same transaction. */
    public AssentException deadlock() {
        return deadlock;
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
            throw AssentJta.systemError("cannot enlist " + resource.name() + " in " + this + ": " + e, e);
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
                    AssentJta.LOG.log(Level.DEBUG, "A synchronization has failed before the commit", failure);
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
        AssentJta.Association association = jta.associate(this);
        try (association) {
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
            throw AssentJta.systemError(incompleteRollback.getMessage(), incompleteRollback);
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

    @Override
    public String toString() {
        return completion.xid();
    }

    /** Cancelling the statements and closing the connections releases their locks, and ends a deadlock that spans databases. */
    private synchronized void expire(Duration timeout) {
        if (timerStopped) {
            return;
        }
        expired = true;
        jta.statistics().timeouts.increment();
        AssentJta.LOG.log(Level.WARNING, "Transaction {0} has timed out after {1}. It may have waited for a lock, as in a "
                + "deadlock across databases or services. {2}", this, timeout, LEAK);
        for (Branch branch : completion.branches()) {
            if (branch.lease != null) {
                AssentJta.daemons("abort").newThread(completion.step() == null ? branch.lease::interrupt
                        : branch.lease::stopStatements).start();
            }
        }
        try {
            recordFailure(new TimeoutException("the transaction has timed out after " + timeout));
        } catch (IllegalStateException e) { // the commit is about to see `expired`
            AssentJta.LOG.log(Level.DEBUG, "Transaction {0} timed out as it ended", this);
        }
    }

    /** Returns false if the timeout came first. */
    private synchronized boolean stopTimer() {
        timerStopped = true;
        timer.cancel(false);
        return !expired;
    }

    boolean wasRolledBackElsewhere() {
        return rollbackThread != null && rollbackThread != Thread.currentThread();
    }

    public boolean isRolledBack() {
        return rolledBack;
    }

    /** After a write that no rollback undoes, a refusal would cause the loss that it is meant to prevent. */
    private boolean approveDecision() {
        if (lastCheck != null && completion.children().outsideWrite() == null && plainRequests.isEmpty()) {
            lastCheck.run();
        }
        return stopTimer();
    }

    private void recordEnd(Outcome outcome) {
        stopTimer();
        reportRequests(outcome);
        rolledBack = outcome != Outcome.COMMITTED && outcome != Outcome.VOTED && outcome != Outcome.UNKNOWN;
        call.end(outcome == Outcome.COMMITTED);
        jta.statistics().recordEnd(outcome, System.nanoTime() - beginTime);
    }

    private Outcome classify(XAException e) {
        return switch (e.errorCode) {
            case XAException.XAER_RMFAIL -> Outcome.UNKNOWN;
            case XAException.XA_HEURMIX, XAException.XA_HEURRB -> Outcome.HEURISTIC;
            default -> completion.children().outsideWrite() != null ? Outcome.HEURISTIC : Outcome.ROLLED_BACK;
        };
    }

    private final class OnlyResource implements XAResource {
        @Override
        public void commit(Xid xid, boolean onePhase) throws XAException {
            Outcome outcome = Outcome.UNKNOWN;
            try {
                if (isDoomed()) {
                    throw completion.rollBack(expired ? new TimeoutException("the transaction has timed out") : null);
                }
                commitChecks.forEach(Runnable::run);
                completion.commit(GlobalTransaction.this::approveDecision);
                voted = completion.isNested();
                outcome = voted ? Outcome.VOTED : Outcome.COMMITTED;
            } catch (XAException e) {
                uncertain = e.errorCode == XAException.XAER_RMFAIL || e.errorCode == XAException.XA_HEURMIX;
                outcome = classify(e);
                throw e;
            } catch (RuntimeException | Error e) {
                uncertain = true;
                completion.abandon();
                throw e;
            } finally {
                recordEnd(outcome);
            }
        }

        @Override
        public void rollback(Xid xid) {
            Outcome outcome = Outcome.UNKNOWN;
            try {
                XAException result = completion.rollBack(null);
                uncertain = result.errorCode == XAException.XA_HEURMIX;
                incompleteRollback = uncertain ? result : null;
                outcome = classify(result);
            } catch (RuntimeException | Error e) {
                uncertain = true;
                completion.abandon();
                throw e;
            } finally {
                recordEnd(outcome);
            }
        }

        @Override
        public int prepare(Xid xid) throws XAException {
            throw new XAException(XAException.XAER_PROTO);
        }

        @Override
        public void start(Xid xid, int flags) {
        }

        @Override
        public void end(Xid xid, int flags) {
        }

        @Override
        public void forget(Xid xid) {
        }

        @Override
        public Xid[] recover(int flag) {
            return new Xid[0];
        }

        @Override
        public boolean isSameRM(XAResource other) {
            return other == this;
        }

        @Override
        public int getTransactionTimeout() {
            return 0;
        }

        @Override
        public boolean setTransactionTimeout(int seconds) {
            return false;
        }
    }
}
