package assent.jta.internal.engine;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.internal.GuardBegin;
import assent.client.internal.OwnSql;
import assent.jta.internal.Framework;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.EscapeLog;
import assent.jta.internal.cluster.Nesting;
import assent.jta.internal.cluster.Reporter;
import assent.jta.internal.cluster.Resource;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.HeuristicRollbackException;
import jakarta.transaction.InvalidTransactionException;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.TransactionSynchronizationRegistry;
import jakarta.transaction.UserTransaction;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.sql.DataSource;
import javax.sql.XAConnection;
import javax.sql.XADataSource;
import javax.transaction.xa.XAException;
import org.apache.geronimo.transaction.manager.TransactionImpl;
import org.apache.geronimo.transaction.manager.TransactionManagerImpl;

/** Not part of the API. The implementation of {@code AssentJta}: the threads' transactions, the resources and the timers. */
public abstract class TransactionEngine
        implements TransactionManager, UserTransaction, TransactionSynchronizationRegistry, AutoCloseable {
    /** Geronimo's clock advances once a second, so its own timeout must come well after ours. */
    private static final long GERONIMO_SLACK_MS = 60_000;
    /** The policy for work that misses a write of its transaction. */
    public volatile boolean allowsUnseenWrites;
    public volatile boolean refusesUnseenWrites;

    private final AssentClient client;
    private final Duration defaultTimeout;
    private final TransactionManagerImpl geronimo;
    private final Recovery recovery;
    private final EscapeLog escapeLog = new EscapeLog();
    private final ThreadLocal<Duration> threadTimeout = new ThreadLocal<>();
    private final Map<String, Resource> resources = new ConcurrentHashMap<>();
    private final List<Runnable> closers = new CopyOnWriteArrayList<>();
    private final ScheduledThreadPoolExecutor timers = new ScheduledThreadPoolExecutor(1, JtaSupport.daemons("timeout"));
    private final ScheduledThreadPoolExecutor recoverer = new ScheduledThreadPoolExecutor(1, JtaSupport.daemons("recovery"),
            new ThreadPoolExecutor.DiscardPolicy());
    private final Reporter reporter = new Reporter();
    /** The joined request that this thread serves, even while its transaction is suspended. */
    private final ThreadLocal<GlobalTransaction> requests = new ThreadLocal<>();
    private final List<BooleanSupplier> caches = new CopyOnWriteArrayList<>();
    private final Statistics statistics = new Statistics();
    private final List<PoolDataSource> pools = new ArrayList<>();
    private final List<Consumer<PoolDataSource>> poolObservers = new ArrayList<>();
    private final Set<Consumer<TransactionEngine>> beginListeners = new CopyOnWriteArraySet<>();
    private volatile Framework framework = Framework.NONE;
    private volatile Diagnostics diagnostics = Diagnostics.NONE;
    private volatile Supplier<String> callerCheck = () -> null;
    private volatile boolean hasSteps;
    private volatile boolean isLocal;

    protected TransactionEngine(AssentClient client, Duration defaultTimeout, Duration recoveryInterval) {
        if (defaultTimeout.toMillis() <= 0 || recoveryInterval.toMillis() <= 0) {
            throw new IllegalArgumentException("the timeout and the recovery interval must be positive");
        }
        this.client = Objects.requireNonNull(client, "client");
        this.defaultTimeout = defaultTimeout;
        this.recovery = new Recovery(client, recoverer);
        try {
            this.geronimo = new TransactionManagerImpl();
        } catch (XAException e) {
            throw new IllegalStateException(e);
        }
        timers.setRemoveOnCancelPolicy(true);
        recoverer.scheduleWithFixedDelay(() -> resources.values().forEach(recovery::recover),
                recoveryInterval.toMillis(), recoveryInterval.toMillis(), TimeUnit.MILLISECONDS);
    }

    public void setTransactionIsolation(int level) {
        if (!Pool.isIsolationLevel(level)) {
            throw new IllegalArgumentException("there is no isolation level " + level);
        }
        requireTransaction().setIsolation(level);
    }

    public void setJoinedIsolation(int level) {
        GlobalTransaction transaction = activeTransaction();
        if (transaction != null && transaction.completion.isNested() && !Objects.equals(transaction.isolation(), level)) {
            try {
                setTransactionIsolation(level);
            } catch (IllegalStateException e) {
                transaction.markForRollback(e);
                throw e;
            }
        }
    }

    public boolean isJoined() {
        GlobalTransaction transaction = activeTransaction();
        return transaction != null && transaction.completion.isNested();
    }

    public void setFramework(Framework framework) {
        this.framework = framework;
    }

    public Framework framework() {
        return framework;
    }

    public EscapeLog escapeLog() {
        return escapeLog;
    }

    public boolean isStrict() {
        return framework.isStrict();
    }

    /** Whether work can still join the thread's transaction. */
    public boolean isActive() {
        return activeTransaction() != null;
    }

    /** Whether {@code begun} has ended or been suspended without a rollback or a successor. */
    public boolean hasLeft(Transaction begun) {
        return getStatus() == Status.STATUS_NO_TRANSACTION && begun instanceof GlobalTransaction ours && !ours.isRolledBack();
    }

    /**
     * If the application has left another transaction open in the place of {@code begun}, this rolls that
     * back and resumes {@code begun}, which then cannot commit.
     */
    public void reclaim(Transaction begun) throws SystemException {
        if (begun instanceof GlobalTransaction ours && ours.isActive() && isActive() && currentTransaction() != ours) {
            rollback();
            try {
                resume(ours);
            } catch (InvalidTransactionException e) {
                throw (SystemException) new SystemException("cannot resume " + ours).initCause(e);
            }
            ours.markForRollback(new AssentException("CONFLICT", "a transaction that has begun within this one has not ended, as "
                    + "after getTransaction() without commit() or rollback()", null));
        }
    }

    /** Like {@link #setRollbackOnly}, but the commit's exception has this cause. It needs no transaction. */
    public void markForRollback(Throwable cause) {
        if (isActive()) {
            currentTransaction().markForRollback(cause);
        }
    }

    /** Why the thread's transaction can only roll back; null if it can commit, or if there is none. */
    public String explainRollbackOnly(String consequence) {
        GlobalTransaction transaction = activeTransaction();
        return transaction != null && transaction.isDoomed() ? transaction.refuseWork(consequence).getMessage() : null;
    }

    /** This exception is why the thread's transaction has been marked for rollback without a cause. */
    public void noteFirstFailure(Throwable cause) {
        requireTransaction().firstFailure = cause;
    }

    /** Whether the thread's transaction forbids a write that it does not cover. */
    public boolean refusesOutsideWrites() {
        Completion completion = requireTransaction().completion;
        return isStrict() || completion.step() != null || completion.isNested() && completion.nesting().defers;
    }

    /** It is called once in each new transaction, and must not throw. */
    public void addBeginListener(Consumer<TransactionEngine> listener) {
        beginListeners.add(listener);
    }

    /** Whether the thread's transaction is that of a joined request, a step or the guard. */
    public boolean isLibraryTransaction() {
        return isJoined() || isInStep() || isActive() && activeTransaction().isOfGuard;
    }

    /** An estimate for the thread's transaction. */
    public boolean hasChangedRows() {
        return requireTransaction().listTableWatches().stream().anyMatch(TableWatch::hasChangedRows);
    }

    /** Like {@link #hasChangedRows}, but a step, or a request that may change data, also counts. */
    public boolean hasEffects() {
        return requireTransaction().hasCalledOthers || hasChangedRows();
    }

    /** Each says whether a cache keeps rows that it evicts only when it learns of a commit. */
    public List<BooleanSupplier> caches() {
        return caches;
    }

    public Diagnostics diagnostics() {
        return diagnostics;
    }

    public void setDiagnostics(Diagnostics chosen) {
        diagnostics = chosen;
    }

    /** Null when the thread's joined request has ended. */
    public void setRequest(GlobalTransaction request) {
        requests.set(request);
    }

    public GlobalTransaction findRequest() {
        return requests.get();
    }

    /** The thread's joined request, if {@code transaction}, which may be null, is neither that nor one of its steps. */
    public GlobalTransaction findSuspendedRequest(GlobalTransaction transaction) {
        GlobalTransaction request = requests.get();
        return request != null && request.isActive() && (transaction == null || request != transaction.findOwner()) ? request
                : null;
    }

    /** Whether the thread's transaction is the local one of a step or of its callback. */
    public boolean isInStep() {
        GlobalTransaction transaction = activeTransaction();
        return transaction != null && transaction.completion.step() != null;
    }

    /** Throws if the method of a step is running, but not as a step. */
    public void checkCaller() {
        LocalStep step = isActive() ? activeTransaction().completion.step() : null;
        String reason = step != null && step.caller() == null ? null : callerCheck.get(); // nothing compensates a callback
        if (reason != null) {
            AssentException refusal = new AssentException("UNSUPPORTED", reason, null);
            markForRollback(refusal);
            throw refusal;
        }
    }

    /** A write has been committed outside the thread's transaction, so a rollback is flagged. */
    public void noteOutsideWrite(String reason) {
        requireTransaction().completion.children().recordOutsideWrite(reason);
    }

    /**
     * The starter calls it when a transactional method takes part in the thread's transaction, and, with a
     * {@code running} that is false, when a transaction begins. A timeout that is not positive stands for the default.
     */
    public void noteMethod(BooleanSupplier running, int timeoutSeconds) {
        GlobalTransaction transaction = activeTransaction();
        if (transaction != null) {
            transaction.noteMethod(running, timeoutSeconds > 0 ? Duration.ofSeconds(timeoutSeconds) : defaultTimeout);
        }
    }

    /** Sends the remaining reports for up to five seconds, then closes all pools. */
    @Override
    public void close() {
        if (!timers.isShutdown() && statistics().active.sum() > 0) {
            JtaSupport.LOG.log(System.Logger.Level.WARNING, "The transaction manager closes with {0} open transactions. {1}",
                    statistics().active.sum(), GlobalTransaction.LEAK);
        }
        resources.values().forEach(Resource::close);
        recoverer.shutdown();
        timers.shutdownNow();
        reporter.close();
        closers.forEach(Runnable::run);
        closers.clear();
    }

    @Override
    public void begin() throws NotSupportedException, SystemException {
        begin(Objects.requireNonNullElse(threadTimeout.get(), defaultTimeout), null);
    }

    /** {@code nesting} is null unless it is the transaction of a joined request. */
    public void begin(Duration timeout, Nesting nesting) throws NotSupportedException, SystemException {
        if (timers.isShutdown()) {
            throw new SystemException("the transaction manager is closed");
        }
        GuardedCall guarded = GuardBegin.isRunning() && !isStrict() ? new GuardedCall() : null;
        TransactionImpl delegate = (TransactionImpl) geronimo.begin(
                guarded != null ? Long.MAX_VALUE / 2 : timeout.toMillis() + GERONIMO_SLACK_MS);
        delegate.putResource(GlobalTransaction.class, new GlobalTransaction(this, delegate, timeout, nesting, guarded));
        diagnostics.noteBegin(currentTransaction());
        beginListeners.forEach(listener -> listener.accept(this));
    }

    @Override
    public void commit()
            throws RollbackException, HeuristicMixedException, HeuristicRollbackException, SystemException {
        try {
            requireTransaction().commit();
        } finally {
            geronimo.suspend();
        }
    }

    @Override
    public void rollback() throws SystemException {
        try {
            requireTransaction().rollback();
        } finally {
            geronimo.suspend();
        }
    }

    @Override
    public void setRollbackOnly() {
        geronimo.setRollbackOnly();
    }

    @Override
    public boolean getRollbackOnly() {
        return requireTransaction().delegate.getRollbackOnly();
    }

    @Override
    public int getStatus() {
        GlobalTransaction transaction = currentTransaction();
        return transaction == null ? Status.STATUS_NO_TRANSACTION : transaction.getStatus();
    }

    @Override
    public int getTransactionStatus() {
        return getStatus();
    }

    @Override
    public Transaction getTransaction() {
        return currentTransaction();
    }

    @Override
    public String getTransactionKey() {
        GlobalTransaction transaction = currentTransaction();
        return transaction == null ? null : transaction.completion.xid();
    }

    @Override
    public void setTransactionTimeout(int seconds) throws SystemException {
        if (seconds < 0) {
            throw new SystemException("the timeout must not be negative");
        }
        threadTimeout.set(seconds == 0 ? null : Duration.ofSeconds(seconds));
    }

    @Override
    public Transaction suspend() throws SystemException {
        GlobalTransaction transaction = currentTransaction();
        geronimo.suspend();
        diagnostics.noteSuspension(transaction);
        return transaction;
    }

    @Override
    public void resume(Transaction transaction) throws InvalidTransactionException, SystemException {
        geronimo.resume(transaction instanceof GlobalTransaction ours ? ours.delegate : transaction);
        diagnostics.noteResumption(transaction);
    }

    /** Runs the work outside the thread's transaction. */
    public <T> T runSuspended(OwnSql.Work<T> work) throws SQLException {
        try {
            Transaction suspended = suspend();
            try {
                return work.run();
            } finally {
                if (suspended != null) {
                    resume(suspended);
                }
            }
        } catch (SystemException | InvalidTransactionException e) {
            throw new IllegalStateException(e);
        }
    }

    @Override
    public void putResource(Object key, Object value) {
        requireTransaction().delegate.putResource(key, value);
    }

    @Override
    public Object getResource(Object key) {
        return requireTransaction().delegate.getResource(Objects.requireNonNull(key, "key"));
    }

    @Override
    public void registerInterposedSynchronization(Synchronization synchronization) {
        geronimo.registerInterposedSynchronization(requireTransaction().withTrueStatus(synchronization));
    }

    /** A flush within the commit is repeated after each later synchronization of the application. */
    public void noteFlush(Object session, Runnable repetition) {
        if (isActive() && activeTransaction().isCompleting) {
            activeTransaction().flushes.put(session, repetition);
        }
    }

    /** Runs the check within the commit of the thread's transaction, after its listeners and Hibernate's last flush. */
    public void runAfterFlush(Runnable check) {
        registerInterposedSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
                if (!getRollbackOnly()) {
                    check.run();
                }
            }

            @Override
            public void afterCompletion(int status) {
            }
        });
    }

    public GlobalTransaction currentTransaction() {
        TransactionImpl delegate = (TransactionImpl) geronimo.getTransaction();
        return delegate == null ? null : (GlobalTransaction) delegate.getResource(GlobalTransaction.class);
    }

    /** Its {@code close()} gives the thread its earlier transaction back. */
    public interface Association extends AutoCloseable {
        @Override
        void close() throws SystemException;
    }

    /** For the commit of a suspended transaction, whose {@code beforeCompletion()} callbacks must run within it. */
    public Association associate(GlobalTransaction transaction) throws SystemException {
        if (currentTransaction() == transaction || !transaction.isActive()) {
            return () -> { };
        }
        Transaction earlier = activeTransaction();
        suspend();
        resumeIfFree(transaction);
        return () -> {
            geronimo.suspend();
            resumeIfFree(earlier);
        };
    }

    private void resumeIfFree(Transaction transaction) throws SystemException {
        try {
            if (transaction != null) {
                resume(transaction);
            }
        } catch (InvalidTransactionException e) {
            JtaSupport.LOG.log(System.Logger.Level.DEBUG, "Another thread has " + transaction, e);
        }
    }

    /** The thread's transaction if work can still join it, or null. */
    public GlobalTransaction activeTransaction() {
        GlobalTransaction transaction = currentTransaction();
        return transaction != null && transaction.isActive() ? transaction : null;
    }

    /** The transaction in which a step or a request of this thread takes part, or null. */
    public GlobalTransaction callingTransaction() {
        GlobalTransaction transaction = activeTransaction();
        if (transaction != null && transaction.completion.step() != null) {
            return transaction.completion.step().caller();
        }
        return transaction != null && (transaction.guarded == null || transaction.guarded.mayBeInMethod()) ? transaction : null;
    }

    public void setCallerCheck(Supplier<String> check) {
        callerCheck = check;
    }

    public void noteSteps() {
        hasSteps = true;
    }

    /** Leaves the databases to the application's own transaction managers; see {@link LocalDecision}. */
    public void setLocal() {
        isLocal = true;
    }

    public boolean isLocal() {
        return isLocal;
    }

    /** Whether the application has steps, and no resource that could be prepared. */
    public boolean hasOnlySteps() {
        return hasSteps && resources.values().stream().allMatch(Resource::seemsUnregistered);
    }

    public AssentClient client() {
        return client;
    }

    public Duration defaultTimeout() {
        return defaultTimeout;
    }

    public Recovery recovery() {
        return recovery;
    }

    public Statistics statistics() {
        return statistics;
    }

    /** Calls {@code observer} for each pool that exists or is created later. */
    public synchronized void observePools(Consumer<PoolDataSource> observer) {
        poolObservers.add(observer);
        pools.forEach(observer);
    }

    public Resource addResource(String name, boolean optional, Resource.Connector connector) {
        if (isLocal) {
            throw new IllegalStateException("assent.jta=false excludes XA and AT branches, such as those of " + name);
        }
        Resource resource = new Resource(client, name, connector, optional);
        if (resources.putIfAbsent(name, resource) != null) {
            throw new IllegalArgumentException("the resource " + name + " has a pool already");
        }
        resource.startLookup();
        return resource;
    }

    public Resource findResource(String name) {
        return resources.get(name);
    }

    public void onClose(Runnable closer) {
        closers.add(closer);
    }

    public Future<?> schedule(Runnable task, Duration delay) {
        return timers.schedule(task, delay.toMillis(), TimeUnit.MILLISECONDS);
    }

    public void sendLater(Runnable report) {
        reporter.add(report);
    }

    public static SystemException systemError(String message, Exception cause) {
        return (SystemException) new SystemException(message).initCause(cause);
    }

    protected synchronized DataSource addPool(String resource, boolean optional, XADataSource target, int maxConnections) {
        PoolDataSource pool = new PoolDataSource(this, addResource(resource, optional, task -> {
            XAConnection connection = target.getXAConnection();
            try {
                task.run(connection.getXAResource());
            } finally {
                connection.close();
            }
        }), target, maxConnections);
        onClose(pool::close);
        pools.add(pool);
        poolObservers.forEach(observer -> observer.accept(pool));
        return pool;
    }

    public GlobalTransaction requireTransaction() {
        GlobalTransaction transaction = currentTransaction();
        if (transaction == null) {
            throw new IllegalStateException("the thread has no transaction");
        }
        return transaction;
    }
}
