package assent.spring.internal.steps;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.StepRow;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.ClusterTransaction;
import assent.client.internal.global.Engine;
import assent.client.internal.global.EscapeLog;
import assent.client.internal.global.Nesting;
import assent.client.internal.jdbc.ServerWrites;
import assent.spring.internal.LocalManagers;
import assent.spring.internal.pools.SparePools;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadFactory;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.scheduling.concurrent.CustomizableThreadFactory;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.ResourceTransactionManager;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;

/** Not part of the API. Without JTA, ties steps and requests to the transactions of the application's own managers. */
public final class LocalEngine extends Engine implements AutoCloseable {
    private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(5);
    private static final List<Class<?>> JDBC_MANAGERS = List.of(JdbcTransactionManager.class, DataSourceTransactionManager.class);

    private final Map<DataSource, PlatformTransactionManager> managers = new ConcurrentHashMap<>();
    private final EscapeLog escapeLog = new EscapeLog();
    /**
     * The thread's transactions, the innermost first. Spring's synchronizations would not do: it hides them within the
     * transaction of a broker's manager, although the database's transaction goes on.
     */
    private final ThreadLocal<Deque<CallerLink>> links = ThreadLocal.withInitial(ArrayDeque::new);
    private final ThreadLocal<CallerTransaction> request = new ThreadLocal<>();
    private volatile CallerRows rows;

    public LocalEngine(AssentClient client, Duration defaultTimeout) {
        super(client, defaultTimeout);
    }

    public static ThreadFactory createThreads(String prefix) {
        CustomizableThreadFactory threads = new CustomizableThreadFactory(prefix);
        threads.setDaemon(true);
        return threads;
    }

    /** A program that ends may be the only one that could answer the cluster's query. */
    @Override
    public void close() {
        client().awaitBackground(CLOSE_TIMEOUT);
    }

    /** Begins to follow the transactions of the application's managers. */
    void watchManagers(ListableBeanFactory beans, CallerRows callerRows) {
        rows = callerRows;
        PlatformTransactionManager primary = beans.getBeanProvider(PlatformTransactionManager.class).getIfUnique();
        beans.getBeansOfType(PlatformTransactionManager.class).forEach((name, manager) -> {
            Assert.state(!(manager instanceof JtaTransactionManager), "steps cannot follow the JTA manager '" + name
                    + "'. Remove that bean; for assent's own JTA manager, set assent.jta=true");
            DataSource source = LocalManagers.findDataSource(manager);
            if (source != null && manager instanceof AbstractPlatformTransactionManager configurable) {
                configurable.addListener(new Listener(configurable, source));
                managers.merge(source, manager, (first, second) -> second == primary ? second : first);
            }
        });
    }

    CallerRows rows() {
        return rows;
    }

    /** A step's data source need not have a manager of its own. */
    public PlatformTransactionManager findManager(DataSource source) {
        return managers.computeIfAbsent(source, same -> {
            JdbcTransactionManager manager = new JdbcTransactionManager(source);
            manager.addListener(new Listener(manager, source));
            return manager;
        });
    }

    /** {@code timeout} is null unless the application has set one. */
    public CallerTransaction createTransaction(Duration timeout) {
        ClusterTransaction cluster =
                ClusterTransaction.createOnDemand(client(), timeout == null ? defaultTimeout() : timeout, timeout != null);
        return new CallerTransaction(cluster, escapeLog);
    }

    /**
     * That of a process's call of one step, which the cluster has begun. The step may still commit after the attempt's timeout,
     * for the next attempt to find it.
     *
     * @param timeout null for the default
     */
    public CallerTransaction createForCall(String xid, String incarnation, Duration timeout) {
        Duration limit = defaultTimeout().plus(timeout == null ? defaultTimeout() : timeout);
        CallerTransaction call =
                new CallerTransaction(ClusterTransaction.createForCall(client(), xid, incarnation, limit), escapeLog);
        call.markDecidedByCaller();
        return call;
    }

    /** The level of the {@link SparePools} of which this thread holds no connection. */
    int findSpareLevel() {
        int level = 1;
        for (CallerLink link : links.get()) {
            level += link.isStep() ? 1 : 0;
        }
        return level;
    }

    @Override
    public boolean isXa() {
        return false;
    }

    @Override
    public boolean mayHaveTransaction() {
        return request.get() != null || findLink() != null || TransactionSynchronizationManager.isActualTransactionActive();
    }

    /** A global transaction is suspended with its local one. That of a joined request has none. */
    @Override
    public CallerTransaction activeTransaction() {
        CallerLink innermost = findLink();
        for (CallerLink link : links.get()) {
            if (link.findOwn() != null) {
                return link == innermost ? link.findOwn() : null;
            }
        }
        return request.get();
    }

    @Override
    public BaseTransaction prepareCall(boolean isLookup) {
        CallerLink link = findLink();
        if (link == null && !isLookup && !isActive() && TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            throw new AssentException("UNSUPPORTED", "this transaction cannot decide steps or requests: its manager must be a "
                    + "bean that has a DataSource, and the application must have started", null);
        }
        return link == null || link.admitCall(isLookup) ? callingTransaction() : null;
    }

    @Override
    public BaseTransaction beginRequest(Duration timeout, Nesting nesting) {
        request.set(new CallerTransaction(ClusterTransaction.createForSteps(client(), nesting, timeout), escapeLog));
        return request.get();
    }

    /** Runs the work like a joined request, whose steps and requests belong to the call that a process has begun. */
    public Object runInCall(CallerTransaction call, ServerWrites.Execution work) throws Throwable {
        request.set(call);
        try {
            return work.run();
        } finally {
            request.remove();
        }
    }

    @Override
    public boolean reclaimRequest(BaseTransaction joined) {
        return request.get() == joined;
    }

    @Override
    public void endRequest(boolean commits) throws EndFailure {
        CallerTransaction joined = request.get();
        request.remove();
        if (commits) {
            joined.commit();
        } else {
            joined.rollBack(null);
        }
    }

    /** Makes the thread's new transaction that of a step or callback. */
    void beginStep() {
        CallerLink link = findLink();
        Assert.state(link != null && link.findOwn() == null, "a step needs a transaction manager with synchronization");
        link.beginStep();
    }

    /** Makes the thread's new transaction the call of a process. */
    public void beginCall(LocalDecision call, ObjectNode payload, StepDatabases.Database database) {
        CallerLink link = findLink();
        Assert.state(link != null && link.findOwn() == null, "a process needs a transaction manager with synchronization");
        link.beginCall(call, payload, database);
    }

    /** Null unless the thread's transaction decides its own steps, and is neither a step nor the call of a process. */
    public LocalDecision findOrdinaryCaller() {
        prepareCall(false);
        return findLink() == null ? null : findLink().findOrdinaryCaller();
    }

    /** The row's last statement is that of the thread's transaction. */
    void finishWith(StepRow row) {
        findLink().setStepRow(row);
    }

    /** Only within a step or callback. */
    @Override
    public void runAfterFlush(Runnable check) {
        findLink().addCheck(check);
    }

    @Override
    public void putResource(Object key, Object value) {
        activeTransaction().resources().put(key, value);
    }

    @Override
    public Object getResource(Object key) {
        return activeTransaction().resources().get(key);
    }

    /** That of the thread's innermost transaction; null if there is none, or if its manager has suspended it. */
    private CallerLink findLink() {
        Deque<CallerLink> open = links.get();
        open.removeIf(link -> link.status().isCompleted()); // an earlier listener's exception has kept ours from running
        return open.isEmpty() || open.peek().isSuspended() ? null : open.peek();
    }

    /** Unlike a synchronization, it follows all synchronizations, and can still prevent the commit. */
    final class Listener implements TransactionExecutionListener {
        private final AbstractPlatformTransactionManager manager;
        private final DataSource source;

        private Listener(AbstractPlatformTransactionManager manager, DataSource source) {
            this.manager = manager;
            this.source = source;
        }

        DataSource source() {
            return source;
        }

        /** What the manager has bound to the thread, or null. */
        Object findResource() {
            return TransactionSynchronizationManager.getResource(
                    manager instanceof ResourceTransactionManager local ? local.getResourceFactory() : source);
        }

        @Override
        public void afterBegin(TransactionExecution status, Throwable failure) {
            if (failure == null && status.isNewTransaction() && ((DefaultTransactionStatus) status).isNewSynchronization()) {
                CallerLink link = new CallerLink(LocalEngine.this, this, status);
                TransactionSynchronizationManager.registerSynchronization(link);
                links.get().push(link);
            }
        }

        @Override
        public void beforeCommit(TransactionExecution status) {
            CallerLink link = findLinkOf(status);
            if (link != null) {
                try {
                    link.prepareCommit();
                } catch (TransactionException e) { // after which Spring would not roll back
                    throw new AssentException("CONFLICT", e.getMessage(), e);
                }
            }
        }

        @Override
        public void afterCommit(TransactionExecution status, Throwable failure) {
            afterRollback(status, failure);
        }

        @Override
        public void afterRollback(TransactionExecution status, Throwable failure) {
            CallerLink link = findLinkOf(status);
            if (link != null && links.get().remove(link) && link.report() != null) {
                Optional.ofNullable(failure).ifPresent(link.report()::addSuppressed);
                throw link.report();
            }
        }

        private CallerLink findLinkOf(TransactionExecution status) {
            for (CallerLink link : links.get()) {
                if (link.status() == status) {
                    return link;
                }
            }
            return null;
        }

        /** Whether no statement can run between this listener and the commit. An ORM has its own hooks there. */
        boolean isLast() {
            return JDBC_MANAGERS.contains(manager.getClass())
                    && List.copyOf(manager.getTransactionExecutionListeners()).getLast() == this;
        }
    }
}
