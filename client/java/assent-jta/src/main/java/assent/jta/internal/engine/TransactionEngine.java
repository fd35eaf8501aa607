package assent.jta.internal.engine;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.internal.OwnSql;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.ClusterTransaction;
import assent.client.internal.global.Engine;
import assent.client.internal.global.EscapeLog;
import assent.client.internal.global.Nesting;
import assent.client.internal.global.Xids;
import assent.client.internal.jdbc.Framework;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.BranchId;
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
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import javax.sql.DataSource;
import javax.sql.XAConnection;
import javax.sql.XADataSource;
import javax.transaction.xa.XAException;
import org.apache.geronimo.transaction.manager.TransactionImpl;
import org.apache.geronimo.transaction.manager.TransactionManagerImpl;

/** Not part of the API. The state of {@code AssentJta}: the threads' transactions, the resources and the timers. */
public abstract class TransactionEngine extends Engine
        implements TransactionManager, UserTransaction, TransactionSynchronizationRegistry, AutoCloseable {
    /** Geronimo's clock advances once a second, so its own timeout must come well after ours. */
    private static final long GERONIMO_SLACK_MS = 60_000;
    /** Reports sent together share the cluster's log writes. The leader waits ten times as long for one. */
    private static final long GATHER_NS = TimeUnit.MILLISECONDS.toNanos(50);
    private static final int REPORT_THREADS = 16;
    private static final int REPORTS_MAX = 10_000;
    private final EscapeLog escapeLog = new EscapeLog();
    /** The joined request that this thread serves, even while its transaction is suspended. */
    private final ThreadLocal<GlobalTransaction> requests = new ThreadLocal<>();
    private final Set<Consumer<TransactionEngine>> beginListeners = new CopyOnWriteArraySet<>();
    private final TransactionManagerImpl geronimo;
    private final Map<String, Resource> resources = new ConcurrentHashMap<>();
    private final Recovery recovery;
    private final Statistics statistics = new Statistics();
    private volatile Framework framework = Framework.NONE;
    private final List<Runnable> closers = new CopyOnWriteArrayList<>();
    private final ScheduledThreadPoolExecutor timers = new ScheduledThreadPoolExecutor(1, JtaSupport.daemons("timeout"));
    private final ScheduledThreadPoolExecutor recoverer = new ScheduledThreadPoolExecutor(1, JtaSupport.daemons("recovery"),
            new ThreadPoolExecutor.DiscardPolicy());
    private final ScheduledThreadPoolExecutor reporter =
            new ScheduledThreadPoolExecutor(REPORT_THREADS, JtaSupport.daemons("report"), new ThreadPoolExecutor.DiscardPolicy());
    private final List<PoolDataSource> pools = new ArrayList<>();
    private final List<Consumer<PoolDataSource>> poolObservers = new ArrayList<>();

    protected TransactionEngine(AssentClient client, Duration defaultTimeout, Duration recoveryInterval) {
        super(client, defaultTimeout);
        if (recoveryInterval.toMillis() <= 0) {
            throw new IllegalArgumentException("the recovery interval must be positive");
        }
        this.recovery = new Recovery(client, recoverer);
        try {
            this.geronimo = new TransactionManagerImpl();
        } catch (XAException e) {
            throw new IllegalStateException(e);
        }
        timers.setRemoveOnCancelPolicy(true);
        // A timer that becomes the earliest wakes the timers' thread. Without this one, that of each transaction would.
        timers.scheduleWithFixedDelay(() -> { }, 1, 1, TimeUnit.SECONDS);
        reporter.setKeepAliveTime(1, TimeUnit.MINUTES);
        reporter.allowCoreThreadTimeOut(true);
        recoverer.scheduleWithFixedDelay(() -> resources.values().forEach(recovery::recover),
                recoveryInterval.toMillis(), recoveryInterval.toMillis(), TimeUnit.MILLISECONDS);
    }

    protected TransactionManagerImpl geronimo() {
        return geronimo;
    }

    public Statistics statistics() {
        return statistics;
    }

    EscapeLog escapeLog() {
        return escapeLog;
    }

    Recovery recovery() {
        return recovery;
    }

    /** Null if there is none. */
    Resource findResource(String name) {
        return resources.get(name);
    }

    @Override
    public Framework framework() {
        return framework;
    }

    public void setFramework(Framework framework) {
        this.framework = framework;
    }

    /** The listener is called once in each new transaction, and must not throw. */
    public void addBeginListener(Consumer<TransactionEngine> listener) {
        beginListeners.add(listener);
    }

    @Override
    public boolean isXa() {
        return true;
    }

    @Override
    public GlobalTransaction beginRequest(Duration timeout, Nesting nesting) {
        try {
            begin(timeout, nesting);
        } catch (NotSupportedException | SystemException e) {
            throw new IllegalStateException(e.getMessage(), e);
        }
        requests.set(requireTransaction());
        return requireTransaction();
    }

    @Override
    public boolean reclaimRequest(BaseTransaction request) throws EndFailure {
        try {
            reclaim((GlobalTransaction) request);
            return currentTransaction() == request;
        } catch (SystemException e) {
            throw new EndFailure(e, false);
        } finally {
            requests.remove();
        }
    }

    @Override
    public void endRequest(boolean commits) throws EndFailure {
        requests.set(currentTransaction()); // its synchronizations may begin further transactions
        try {
            if (commits) {
                commit();
            } else {
                rollback();
            }
        } catch (HeuristicMixedException | HeuristicRollbackException | RollbackException | SystemException e) {
            throw new EndFailure(e, e instanceof HeuristicMixedException);
        } finally {
            requests.remove();
        }
    }

    /** Whether {@code begun} has ended or been suspended without a rollback or a successor. */
    public boolean hasLeft(Transaction begun) {
        return (currentTransaction() == null || currentTransaction().getStatus() == Status.STATUS_NO_TRANSACTION)
                && begun instanceof GlobalTransaction ours && !ours.isRolledBack();
    }

    /**
     * If the application has left another transaction open in the place of {@code begun}, this rolls that
     * back and resumes {@code begun}, which then cannot commit.
     */
    public void reclaim(Transaction begun) throws SystemException {
        if (begun instanceof GlobalTransaction ours && ours.isActive() && isActive() && currentTransaction() != ours) {
            rollback();
            swap(ours);
            ours.markForRollback(new AssentException("CONFLICT", "a transaction that has begun within this one has not ended, as "
                    + "after getTransaction() without commit() or rollback()", null));
        }
    }

    /** Why the thread's transaction can only roll back; null if it can commit, or if there is none. */
    public String explainRollbackOnly(String consequence) {
        GlobalTransaction transaction = activeTransaction();
        return transaction != null && transaction.isDoomed() ? transaction.refuseWork(consequence).getMessage() : null;
    }

    /** Whether the thread's transaction is that of a joined request, a step or the guard. */
    public boolean isLibraryTransaction() {
        return isInStep() || isActive() && (activeTransaction().completion.nested || activeTransaction().isOfGuard());
    }

    /** The thread's joined request, if {@code transaction}, which may be null, is neither that nor one of its steps. */
    public GlobalTransaction findSuspendedRequest(GlobalTransaction transaction) {
        GlobalTransaction request = requests.get();
        return request != null && request.isActive() && (transaction == null || request != transaction.findOwner()) ? request
                : null;
    }

    /** Sends the remaining reports for up to five seconds, then closes all pools. */
    @Override
    public void close() {
        if (!timers.isShutdown() && statistics.active.sum() > 0) {
            JtaSupport.LOG.log(System.Logger.Level.WARNING, "The transaction manager closes with {0} open transactions. {1}",
                    statistics.active.sum(), GlobalTransaction.LEAK);
        }
        resources.values().forEach(Resource::close);
        recoverer.shutdown();
        timers.shutdownNow();
        reporter.shutdown();
        try {
            reporter.awaitTermination(5, TimeUnit.SECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        reporter.shutdownNow();
        closers.forEach(Runnable::run);
        closers.clear();
    }

    /** {@code nesting} is null unless it is the transaction of a joined request. */
    protected void begin(Duration timeout, Nesting nesting) throws NotSupportedException, SystemException {
        if (timers.isShutdown()) {
            throw new SystemException("the transaction manager is closed");
        }
        ClusterTransaction cluster = nesting != null ? new ClusterTransaction(client(), nesting, timeout)
                : new ClusterTransaction(client(), client().markXid(BranchId.fitXid(client().namespace(), Xids.makeXid())),
                        "XA", timeout);
        TransactionImpl delegate = (TransactionImpl) geronimo.begin(timeout.toMillis() + GERONIMO_SLACK_MS);
        delegate.putResource(GlobalTransaction.class, new GlobalTransaction(this, delegate, cluster));
        beginListeners.forEach(listener -> listener.accept(this));
    }

    /** Gives the thread this transaction, or none. Returns the one that it had, or null. */
    private Transaction swap(Transaction next) {
        try {
            Transaction earlier = suspend();
            if (next != null) {
                resume(next);
            }
            return earlier;
        } catch (SystemException | InvalidTransactionException e) {
            throw new IllegalStateException(e.getMessage(), e);
        }
    }

    @Override
    public <T> T runSuspended(OwnSql.Work<T> work) throws SQLException {
        Transaction suspended = swap(null);
        try {
            return work.run();
        } finally {
            swap(suspended);
        }
    }

    /** A flush within the commit is repeated after each later synchronization of the application. */
    public void noteFlush(Object session, Runnable repetition) {
        if (isActive()) {
            activeTransaction().noteFlush(session, repetition);
        }
    }

    @Override
    public void runAfterFlush(Runnable check) {
        registerInterposedSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
                if (!getRollbackOnly()) { // JTA goes on after a failed flush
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

    /**
     * For the commit of a suspended transaction, whose {@code beforeCompletion()} callbacks must run within it. The result gives
     * the thread its earlier transaction back.
     */
    Runnable associate(GlobalTransaction transaction) {
        if (currentTransaction() == transaction || !transaction.isActive()) {
            return () -> { };
        }
        Transaction earlier = activeTransaction();
        swapIfFree(transaction);
        return () -> swapIfFree(earlier);
    }

    private void swapIfFree(Transaction transaction) {
        try {
            swap(transaction);
        } catch (IllegalStateException e) {
            JtaSupport.LOG.log(System.Logger.Level.DEBUG, "Another thread has " + transaction, e);
        }
    }

    @Override
    public GlobalTransaction activeTransaction() {
        GlobalTransaction transaction = currentTransaction();
        return transaction != null && transaction.isActive() ? transaction : null;
    }

    @Override
    public boolean hasOnlySteps() {
        return super.hasOnlySteps() && resources.values().stream().allMatch(Resource::seemsUnregistered);
    }

    /** Calls {@code observer} for each pool that exists or is created later. */
    public synchronized void observePools(Consumer<PoolDataSource> observer) {
        poolObservers.add(observer);
        pools.forEach(observer);
    }

    public Resource addResource(String name, boolean optional, Resource.Connector connector) {
        Resource resource = new Resource(client(), name, connector, optional);
        if (resources.putIfAbsent(name, resource) != null) {
            throw new IllegalArgumentException("the resource " + name + " has a pool already");
        }
        resource.startLookup();
        return resource;
    }

    public void onClose(Runnable closer) {
        closers.add(closer);
    }

    public Future<?> schedule(Runnable task, Duration delay) {
        return timers.schedule(task, delay.toMillis(), TimeUnit.MILLISECONDS);
    }

    /** For a request that no thread waits for. It may fail or be dropped: the cluster and recovery do without it. */
    public void sendLater(Runnable report) {
        if (reporter.getQueue().size() < REPORTS_MAX) {
            reporter.schedule(report, GATHER_NS - Math.floorMod(System.nanoTime(), GATHER_NS), TimeUnit.NANOSECONDS);
        }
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
