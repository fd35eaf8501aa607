package assent.client;

import assent.client.internal.ClassPattern;
import assent.client.internal.DataSourceAlias;
import assent.client.internal.GuardObserver;
import assent.client.internal.GuardScope;
import assent.client.internal.OwnSql;
import assent.client.internal.Synchronizations;
import assent.client.internal.Warnings;
import assent.client.internal.global.Engine;
import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.Ordered;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.HeuristicCompletionException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.ResourceTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/** A {@link LocalTransaction} of the application's transaction manager. This class is loaded only if Spring is present. */
final class SpringTransaction {
    private static final System.Logger LOG = System.getLogger("assent.client");
    private static final ClassPattern LIBRARIES =
            new ClassPattern("(?:assent\\.(?:client|spring)|org\\.springframework\\.(?:jdbc|orm)|org\\.mybatis)\\.");
    private static final String ROLLBACK_ONLY = "the guard's transaction is marked as rollback-only, as after a caught "
            + "exception of a @Transactional method or of the ORM. Such a call is repeated; to decline it, throw Guard.Refusal";
    /** The guard's result is a statement about what has been committed, so it cannot wait for an enclosing transaction. */
    private static final TransactionDefinition DEFINITION =
            new DefaultTransactionDefinition(TransactionDefinition.PROPAGATION_REQUIRES_NEW);

    private SpringTransaction() {
    }

    static <T> T run(DataSource given, LocalTransaction.Work<T> work) throws SQLException {
        List<GuardObserver> observers = GuardContext.listStarters();
        List<Runnable> cleanups = new ArrayList<>();
        try {
            observers.forEach(observer -> cleanups.add(0, observer.enterGuard()));
            return runWatched(given, work);
        } finally {
            cleanups.forEach(Runnable::run);
        }
    }

    private static <T> T runWatched(DataSource given, LocalTransaction.Work<T> work) throws SQLException {
        DataSource source = given instanceof TransactionAwareDataSourceProxy proxy ? proxy.getTargetDataSource() : given;
        PlatformTransactionManager manager = findManager(source);
        boolean enclosed = TransactionSynchronizationManager.isActualTransactionActive();
        if (enclosed && given != source && manager instanceof DataSourceTransactionManager
                && TransactionSynchronizationManager.hasResource(source)) {
            return runInEnclosing(given, (ConnectionHolder) TransactionSynchronizationManager.getResource(source), work);
        }
        boolean jta = manager instanceof JtaTransactionManager;
        TransactionStatus status = begin(manager);
        if (!jta && invoke(manager, "getDataSource") instanceof DataSource managed) {
            DataSourceAlias.bind(source, managed);
        }
        if (!jta && !TransactionSynchronizationManager.hasResource(source)) {
            Warnings.CLIENT.logOnce("{0} does not share its connection, so changes through JPA do not commit with the guard "
                    + "rows: give it a JpaDialect that does", manager.getClass().getSimpleName());
            manager.rollback(status);
            manager = new DataSourceTransactionManager(source);
            status = begin(manager);
        }
        if (jta) {
            Engine.findEngine(source).activeTransaction().markGuard();
        }
        T result;
        try {
            result = runOnBoundConnection(source, jta, work);
        } catch (Throwable e) {
            try {
                manager.rollback(status);
            } catch (RuntimeException second) {
                if (jta) { // part of the work may have been committed, so this must not count as a refusal
                    second.addSuppressed(e);
                    throw convert(second);
                }
                LocalTransaction.addSuppressed(e, second);
            }
            throw e;
        }
        if (result instanceof Guard.Verdict verdict && verdict != Guard.Verdict.RUN) {
            TransactionSynchronizationManager.getResourceMap().values().forEach(SpringTransaction::discardChanges);
        }
        commit(manager, status, source);
        return result;
    }

    /** The proxy lends the connection that JdbcTemplate uses, so the commit passes neither the manager nor its callbacks. */
    private static <T> T runInEnclosing(DataSource proxy, ConnectionHolder holder, LocalTransaction.Work<T> work)
            throws SQLException {
        return LocalTransaction.runOnConnection(proxy, (connection, fenced) -> {
            T result = work.run(connection, fenced);
            if (holder.isRollbackOnly()) {
                throw new SQLException(ROLLBACK_ONLY);
            }
            return result;
        });
    }

    /** Those that run code of the application. */
    private static long countCallbacks() {
        return !TransactionSynchronizationManager.isSynchronizationActive() ? 0 : TransactionSynchronizationManager
                .getSynchronizations().stream().filter(each -> !LIBRARIES.hasInstance(each)).count();
    }

    /** Returns false if no callback would precede the step, or no manager commits the connection. */
    static boolean deferStep(Connection connection, LocalTransaction.LastStep step) {
        if (countCallbacks() == 0 || !GuardScope.isOf(connection)) {
            return false;
        }
        Synchronizations.runBeforeCommit(readOnly -> {
            try {
                step.run();
            } catch (SQLException e) {
                throw new IllegalStateException(e); // which convert() unwraps
            }
        });
        return true;
    }

    /**
     * The effect was skipped, but the commit would write what the handler has changed in the entities of open-in-view. Neither
     * JPA nor Hibernate is a dependency. Clearing an unchanged session would needlessly break the handler's lazy loading.
     */
    private static void discardChanges(Object holder) {
        Object manager = invoke(holder, "getEntityManager");
        if (!isTrue(manager, "isOpen")) {
            return;
        }
        try {
            Object isDirty = invoke(invoke(manager, "getDelegate"), "isDirty");
            if (Boolean.FALSE.equals(isDirty) || isDirty != null
                    && GuardContext.listStarters().stream().anyMatch(starter -> !starter.hasChangedEntities())) {
                return;
            }
        } catch (RuntimeException e) {
            LOG.log(Level.DEBUG, "A session has changes that could not be written", e);
        }
        Warnings.CLIENT.logOnce("The guard has skipped an effect, and has detached the entities of open-in-view so that no "
                + "earlier change is written. Later changes to them are lost too: load and change them within the effect");
        invoke(manager, "clear");
    }

    /** The {@code EntityTransaction} of a JPA or Hibernate manager, or null. */
    private static Object findOrmTransaction(PlatformTransactionManager manager) {
        Object holder = manager instanceof ResourceTransactionManager local && !(manager instanceof DataSourceTransactionManager)
                ? TransactionSynchronizationManager.getResource(local.getResourceFactory()) : null;
        return invoke(invoke(holder, "getEntityManager"), "getTransaction");
    }

    private static boolean isTrue(Object target, String getter) {
        return Boolean.TRUE.equals(invoke(target, getter));
    }

    /** Null if it is null or has no such method. */
    private static Object invoke(Object target, String name) {
        Method method = target == null ? null : ReflectionUtils.findMethod(target.getClass(), name);
        return method != null && method.trySetAccessible() ? ReflectionUtils.invokeMethod(method, target) : null;
    }

    private static void commit(PlatformTransactionManager manager, TransactionStatus status, DataSource source)
            throws SQLException {
        AtomicBoolean committed = new AtomicBoolean();
        Object orm = findOrmTransaction(manager);
        // Spring asks only before the callbacks. Its JDBC and Hibernate managers would commit, and then report a rollback. The
        // latter also reports a commit if Hibernate rolls back instead, and Hibernate asks only before its flush.
        Runnable checkMark = () -> {
            if (!(manager instanceof JtaTransactionManager) && status.isRollbackOnly()
                    || isTrue(orm, "isActive") && isTrue(orm, "getRollbackOnly")) {
                throw new IllegalStateException(ROLLBACK_ONLY);
            }
        };
        boolean isMarked = status.isRollbackOnly();
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            Synchronizations.runBeforeCommit(readOnly -> {
                checkMark.run();
                if (isTrue(orm, "isActive")) {
                    Synchronizations.runAfterFlush(orm, checkMark);
                }
            });
            // After a callback's TransactionException, the JDBC manager would commit, and that of JPA never end.
            Synchronizations.runAfterCompletion(Ordered.HIGHEST_PRECEDENCE, outcome -> {
                committed.set(outcome == TransactionSynchronization.STATUS_COMMITTED);
                if (!committed.get() && manager instanceof DataSourceTransactionManager
                        && TransactionSynchronizationManager.getResource(source) instanceof ConnectionHolder holder) {
                    LocalTransaction.rollBack(holder.getConnection(), new SQLException("the commit has failed"));
                } else if (!committed.get() && isTrue(orm, "isActive")) {
                    invoke(orm, "rollback");
                }
            });
        }
        try {
            manager.commit(status);
        } catch (RuntimeException e) { // also a refusal by an after-commit callback, which comes too late
            SQLException error = convert(e);
            if (committed.get()) {
                error.addSuppressed(new LocalTransaction.AlreadyCommitted());
                LOG.log(Level.ERROR, "An afterCommit callback has failed, but its effect and the guard rows have committed. A "
                        + "repetition of the call skips the effect, so the work of this and later callbacks is lost. Do it by "
                        + "hand, and send such work through the outbox", e);
            } else if (NestedExceptionUtils.getMostSpecificCause(e) instanceof Guard.Refusal refusal
                    && !(e instanceof HeuristicCompletionException)) {
                throw new SQLException("a Guard.Refusal has prevented the commit", refusal);
            } else if (isMarked && e instanceof UnexpectedRollbackException) {
                throw new SQLException(ROLLBACK_ONLY + ": " + e.getMessage(), e);
            }
            throw error;
        }
    }

    private static TransactionStatus begin(PlatformTransactionManager manager) throws SQLException {
        try {
            return manager.getTransaction(DEFINITION);
        } catch (RuntimeException e) {
            throw convert(e);
        }
    }

    private static <T> T runOnBoundConnection(DataSource source, boolean jta, LocalTransaction.Work<T> work)
            throws SQLException {
        Connection connection = jta ? DataSourceUtils.doGetConnection(source) // without auto-commit, Hibernate connects only now
                : OwnSql.GUARD.run(() -> DataSourceUtils.doGetConnection(source));
        try {
            if (!jta) {
                OwnSql.GUARD.run(connection::getMetaData); // a lazy proxy's later connection would seem to be a second one
                GuardScope.open(connection);
            }
            return work.run(connection, jta);
        } catch (Throwable e) {
            if (!jta) { // after a failed rollback, Spring would restore auto-commit and so commit
                LocalTransaction.rollBack(connection, e);
            }
            throw e;
        } finally {
            DataSourceUtils.releaseConnection(connection, source);
        }
    }

    /** Prefers the manager that covers most: assent's, then that of JPA or Hibernate, which covers JDBC too. */
    private static PlatformTransactionManager findManager(DataSource source) {
        PlatformTransactionManager found = null;
        Object engine = Engine.findEngine(source);
        int best = 0;
        for (ListableBeanFactory beans : GuardContext.FACTORIES) {
            for (PlatformTransactionManager manager : beans.getBeansOfType(PlatformTransactionManager.class).values()) {
                if (manager instanceof JtaTransactionManager) {
                    if (engine != null && invoke(manager, "getTransactionManager") == engine) {
                        return manager;
                    }
                } else {
                    int rank = rankManager(manager, source);
                    found = rank > best || rank == best && found instanceof DataSourceTransactionManager ? manager : found;
                    best = Math.max(best, rank);
                }
            }
        }
        return found != null ? found : new DataSourceTransactionManager(source);
    }

    /** The data source for which Spring has bound this connection to the thread, or null. */
    static DataSource findSource(Connection connection) {
        Connection target = DataSourceUtils.getTargetConnection(connection);
        for (Map.Entry<Object, Object> bound : TransactionSynchronizationManager.getResourceMap().entrySet()) {
            if (bound.getKey() instanceof DataSource source && bound.getValue() instanceof ConnectionHolder holder
                    && holder.getConnectionHandle() != null
                    && DataSourceUtils.getTargetConnection(holder.getConnection()) == target) {
                return source;
            }
        }
        return null;
    }

    /** 0 if it has another pool. The managers of JDBC, JPA and Hibernate have this getter, but no common interface. */
    private static int rankManager(PlatformTransactionManager manager, DataSource source) {
        Object managed = invoke(manager, "getDataSource");
        int coverage = manager instanceof DataSourceTransactionManager ? 1 : 2;
        return managed == source ? 2 + coverage
                : DataSourceAlias.findPool(managed) == DataSourceAlias.findPool(source) ? coverage : 0;
    }

    /** The guard's callers expect the failures of a connection and of a commit as an {@link SQLException}. */
    private static SQLException convert(RuntimeException e) {
        return e.getCause() instanceof SQLException sql ? sql : new SQLException(e.getMessage(), e);
    }
}
