package assent.spring.steps;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.internal.Synchronizations;
import assent.jta.AssentJta;
import assent.jta.internal.Framework;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.engine.GlobalTransaction;
import assent.jta.internal.engine.LocalDecision;
import assent.spring.internal.BootClasses;
import assent.spring.internal.Routes;
import assent.spring.internal.jpa.EntityManagers;
import assent.spring.internal.pools.SpringFramework;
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
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;

/**
 * With {@code assent.jta=false}, ties steps and requests to the transactions of the application's own managers. The engine has
 * no pools then, and Spring does not use it.
 */
final class LocalTransactions implements Framework {
    private final AssentJta jta;
    private final Map<DataSource, PlatformTransactionManager> managers = new ConcurrentHashMap<>();
    private final CallerRows rows;
    /** What the thread's latest transaction reports instead of its own result. Spring only logs it in a synchronization. */
    private final ThreadLocal<Map.Entry<TransactionExecution, RuntimeException>> report = new ThreadLocal<>();

    LocalTransactions(AssentJta jta, ListableBeanFactory beans, CallerRows rows) {
        this.jta = jta;
        this.rows = rows;
        jta.framework = this;
        PlatformTransactionManager primary = beans.getBeanProvider(PlatformTransactionManager.class).getIfUnique();
        beans.getBeansOfType(PlatformTransactionManager.class).forEach((name, manager) -> {
            Assert.state(!(manager instanceof JtaTransactionManager), "assent.jta=false excludes the JTA bean '" + name + "'");
            DataSource source = Routes.findDataSource(manager);
            if (source != null && manager instanceof AbstractPlatformTransactionManager configurable) {
                configurable.addListener(new Listener(configurable, source));
                managers.merge(source, manager, (first, second) -> second == primary ? second : first);
            }
        });
    }

    /** A step's data source need not have a manager of its own. */
    PlatformTransactionManager findManager(DataSource source) {
        return managers.computeIfAbsent(source, same -> {
            JdbcTransactionManager manager = new JdbcTransactionManager(source);
            manager.addListener(new Listener(manager, source));
            return manager;
        });
    }

    @Override
    public void prepareCall() {
        Link link = findLink();
        if (link != null && link.phase == Phase.COMMITTING) {
            throw new AssentException("UNSUPPORTED", "a step or request cannot join a transaction during its commit", null);
        } else if (link != null && link.phase == Phase.OPEN && link.global == null && jta.isActive()) {
            link.follow(jta.activeTransaction());
        } else if (link != null && link.phase == Phase.OPEN && link.global == null) {
            link.payload = rows.describeCaller();
            link.begin();
        } else if (link == null && !jta.isActive() && SpringFramework.hasSpringTransaction()) {
            throw new AssentException("UNSUPPORTED", "this transaction cannot decide steps or requests: with assent.jta=false, "
                    + "its manager must be a bean that has a DataSource, and the application must have started", null);
        }
    }

    /** Makes the thread's new transaction that of a step or callback. */
    void beginStep() {
        Link link = findLink();
        Assert.state(link != null, "a step needs a transaction manager with synchronization");
        link.begin();
    }

    /** Runs the check within the commit of the thread's step, after its listeners and the last flush. */
    void runAfterFlush(Runnable check) {
        findLink().checks.add(check);
    }

    private static Link findLink() {
        return Synchronizations.find(Link.class, any -> true);
    }

    private enum Phase { OPEN, COMMITTING, ENDED }

    /** Unlike a synchronization, it follows all synchronizations, and can still prevent the commit. */
    private final class Listener implements TransactionExecutionListener {
        private final AbstractPlatformTransactionManager manager;
        private final DataSource source;

        Listener(AbstractPlatformTransactionManager manager, DataSource source) {
            this.manager = manager;
            this.source = source;
        }

        @Override
        public void afterBegin(TransactionExecution status, Throwable failure) {
            if (failure == null && status.isNewTransaction() && ((DefaultTransactionStatus) status).isNewSynchronization()) {
                TransactionSynchronizationManager.registerSynchronization(new Link(this, status));
            }
        }

        @Override
        public void beforeCommit(TransactionExecution status) {
            Link link = findLink();
            if (link != null && link.status == status) {
                try {
                    link.prepareCommit();
                } catch (TransactionException e) { // after which Spring would not roll back
                    throw NestedExceptionUtils.getMostSpecificCause(e) instanceof OutcomeUnknownException unknown ? unknown
                            : new AssentException("CONFLICT", e.getMessage(), e);
                }
            }
        }

        @Override
        public void afterCommit(TransactionExecution status, Throwable failure) {
            afterRollback(status, failure);
        }

        @Override
        public void afterRollback(TransactionExecution status, Throwable failure) {
            Map.Entry<TransactionExecution, RuntimeException> own = report.get();
            if (own != null && own.getKey() == status) {
                report.remove();
                Optional.ofNullable(failure).ifPresent(own.getValue()::addSuppressed);
                throw own.getValue();
            }
        }

        /** Whether no statement can run between this listener and the commit. An ORM has its own hooks there. */
        boolean isLast() {
            return List.of(JdbcTransactionManager.class, DataSourceTransactionManager.class).contains(manager.getClass())
                    && manager.getTransactionExecutionListeners().stream().reduce((first, second) -> second).get() == this;
        }
    }

    /** One local transaction. It does nothing before its first step or request. */
    private final class Link implements TransactionSynchronization {
        private final Listener listener;
        private final TransactionExecution status;
        private Phase phase = Phase.OPEN;
        /** Its own, or that of a joined request. */
        private GlobalTransaction global;
        /** Null unless it has its own. */
        private LocalDecision decision;
        /** That of the query. Null unless it is a caller. */
        private ObjectNode payload;
        private Connection connection;
        private List<Runnable> checks;
        /** The number of calls at each savepoint, and with the key {@code this} before the first call. */
        private Map<Object, Integer> callCounts;
        private boolean isDelegated;

        Link(Listener listener, TransactionExecution status) {
            this.listener = listener;
            this.status = status;
        }

        void follow(GlobalTransaction transaction) {
            global = transaction;
            callCounts = new IdentityHashMap<>(Map.of(this, transaction.callCount));
        }

        void begin() {
            if (!(TransactionSynchronizationManager.getResource(listener.source) instanceof ConnectionHolder holder)) {
                throw new IllegalStateException("the transaction manager does not share its connection: give it a JpaDialect");
            }
            connection = holder.getConnection();
            checks = new ArrayList<>();
            Duration timeout = holder.hasTimeout() ? Duration.ofMillis(holder.getTimeToLiveInMillis()) : jta.defaultTimeout;
            decision = callEngine(() -> new LocalDecision(jta, timeout));
            follow(decision.transaction);
            Optional.ofNullable(TransactionSynchronizationManager.getCurrentTransactionIsolationLevel())
                    .ifPresent(global::setIsolation);
        }

        void prepareCommit() {
            if (decision != null && !global.isDoomed()) {
                flushEntities();
                checks.forEach(Runnable::run);
            }
            phase = Phase.COMMITTING;
            if (decision == null) {
                return;
            } else if (status.isRollbackOnly()) { // Spring would commit, and then report a rollback
                global.markForRollback(new AssentException("CONFLICT", "a method has failed during the commit", null));
            }
            decision.approve();
            if (global.completion.isKnown() && status.isReadOnly()) { // it cannot write a row, and has nothing else to commit
                decision = null;
                callEngine(() -> {
                    jta.commit();
                    return null;
                });
            } else if (global.completion.isKnown()) {
                rows.delegate(decision, listener.source, connection, payload);
                isDelegated = true;
            }
        }

        /** A step flushes before it checks and stores its result. */
        @Override
        public void flush() {
            if (decision != null && payload == null) {
                flushEntities();
            }
        }

        private void flushEntities() {
            if (BootClasses.HAS_JPA) {
                EntityManagers.flushJoined();
            }
        }

        /** The application's listeners find the outcome complete. */
        @Override
        public int getOrder() {
            return HIGHEST_PRECEDENCE;
        }

        @Override
        public void suspend() {
            if (decision != null) {
                jta.swap(null);
            }
        }

        @Override
        public void resume() {
            if (decision != null) {
                jta.swap(global);
            }
        }

        @Override
        public void savepoint(Object savepoint) {
            if (global != null) {
                callCounts.put(savepoint, global.callCount);
            }
        }

        @Override
        public void savepointRollback(Object savepoint) {
            if (global != null && global.callCount != callCounts.getOrDefault(savepoint, callCounts.get(this))) {
                global.markForRollback(new AssentException("CONFLICT", "a local transaction was rolled back to a point before a "
                        + "step or request, which that does not undo", null));
            }
        }

        /** The database or the ORM may have turned the commit into a rollback. */
        @Override
        public void afterCommit() {
            phase = Phase.ENDED;
            if (decision != null && !end(!isDelegated || listener.isLast() || rows.hasCommitted(decision, connection))) {
                throw new UnexpectedRollbackException("transaction " + global + " was rolled back instead of committed");
            }
        }

        @Override
        public void afterCompletion(int outcome) {
            if (phase != Phase.ENDED && decision == null) {
                savepointRollback(this);
            } else if (phase != Phase.ENDED) {
                try {
                    rollBackConnection();
                    if (end(false)) {
                        throw new OutcomeUnknownException("the local commit has reported an error, but the cluster has found "
                                + "it committed, and so keeps the steps", global.toString(), null, null);
                    }
                } catch (RuntimeException e) {
                    report.set(Map.entry(status, e));
                }
            }
        }

        /** After a synchronization's {@code TransactionException}, Spring has not done so, and restoring auto-commit commits. */
        private void rollBackConnection() {
            try {
                if (!connection.getAutoCommit()) {
                    connection.rollback();
                }
            } catch (SQLException e) {
                JtaSupport.LOG.log(Level.DEBUG, "The connection of " + global + " is lost", e);
            }
        }

        private boolean end(boolean committed) {
            LocalDecision ending = decision;
            decision = null;
            return callEngine(() -> ending.end(committed));
        }
    }

    private static <T> T callEngine(Callable<T> work) {
        try {
            return work.call();
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            throw new TransactionSystemException(e.getMessage(), e);
        }
    }
}
