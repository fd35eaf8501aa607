package assent.spring.internal.pools;

import assent.client.internal.DataSourceAlias;
import assent.client.internal.GuardScope;
import assent.jta.AssentJta;
import assent.jta.internal.Framework;
import assent.spring.internal.jpa.ForeignUnit;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.util.List;
import javax.sql.DataSource;
import org.springframework.jdbc.CannotGetJdbcConnectionException;
import org.springframework.jdbc.datasource.ConnectionHandle;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.support.JdbcUtils;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Applies the propagation of JTA methods to the pool of an enclosing guard, if that pool is not assent's. Spring's JTA support
 * would leave the guard's connection bound, so that every method's writes would commit with the guard rows.
 */
public class ForeignScope implements TransactionSynchronization {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final ThreadLocal<ForeignScope> INNERMOST = new ThreadLocal<>();

    final ForeignScope outer = INNERMOST.get();
    final Pool pool;
    ConnectionHolder holder;

    /** The guard's manager has {@code source}, and the guard itself has {@code alias}. */
    public record Pool(DataSource source, DataSource alias, List<ForeignUnit> units) {
    }

    private ForeignScope(Pool pool) {
        this.pool = pool;
        this.holder = (ConnectionHolder) TransactionSynchronizationManager.getResource(pool.source);
        INNERMOST.set(this);
    }

    /** The guard has begun its transaction. Run the result after its listeners, which still have its connection. */
    public static Runnable openGuard(Pool pool) {
        boolean isKnown = hasTransaction() && INNERMOST.get().pool.source == pool.source; // each application context calls this
        return isKnown && pool.units.isEmpty() ? () -> { } : new ForeignScope(pool)::close;
    }

    /** Whether the thread has a local transaction on the pool, which JTA does not know. */
    public static boolean hasTransaction() {
        ForeignScope scope = INNERMOST.get();
        return scope != null && TransactionSynchronizationManager.getResource(scope.pool.source) == scope.holder
                && !(scope instanceof Separate separate && !separate.isTransactional);
    }

    /** Whether the running method takes part in the guard's transaction, although Spring has suspended its synchronizations. */
    public static boolean isParticipating() {
        return INNERMOST.get() instanceof Participation;
    }

    static boolean isConnecting() {
        return INNERMOST.get() instanceof Separate separate && separate.isConnecting;
    }

    /** A method has failed within a JTA transaction, which may have begun before the guard's. */
    public static void noteFailure() {
        if (hasTransaction() && INNERMOST.get().getClass() == ForeignScope.class && GuardScope.isOpen()) {
            INNERMOST.get().holder.setRollbackOnly();
        }
    }

    /** A method has got new synchronizations. Returns null outside a guard. A scope without a transaction closes itself. */
    public static ForeignScope openMethod(AssentJta jta, TransactionDefinition definition, boolean isTransactional) {
        ForeignScope outer = INNERMOST.get();
        if (outer == null) {
            return null;
        }
        Pool pool = outer.pool;
        boolean takesPart = isTransactional && TransactionSynchronizationManager.hasResource(pool.source)
                && definition.getPropagationBehavior() != TransactionDefinition.PROPAGATION_REQUIRES_NEW;
        ForeignScope scope = takesPart ? new Participation(pool) : new Separate(pool, jta, definition, isTransactional);
        TransactionSynchronizationManager.registerSynchronization(scope);
        DataSourceAlias.bind(pool.alias, pool.source);
        if (!isTransactional) { // a local manager unbinds the holder of a transaction itself
            TransactionSynchronizationManager.registerSynchronization(new Suspension(pool.source, scope.holder));
        } else if (!takesPart) {
            ForeignUnit.lend(pool.units, pool.alias, scope.holder::getConnection);
        }
        return scope;
    }

    /** The method's JTA transaction has committed. */
    public void commit() {
    }

    public void close() {
        INNERMOST.set(outer);
    }

    /** It follows the aliases, and precedes the application's listeners. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE + 1;
    }

    /** A method that begins a JTA transaction because the effect has none. It may be meant only for assent's pools. */
    private static final class Participation extends ForeignScope {
        private Savepoint savepoint;

        Participation(Pool pool) {
            super(pool);
            try {
                savepoint = holder.getConnection().setSavepoint();
            } catch (SQLException | RuntimeException e) {
                LOG.log(Level.DEBUG, "Without a savepoint, a failure of the method rolls back its effect", e);
            }
        }

        @Override
        public void afterCompletion(int status) {
            boolean hasFailedWork = status != STATUS_COMMITTED;
            try {
                if (savepoint != null) {
                    if (hasFailedWork) {
                        holder.getConnection().rollback(savepoint);
                        hasFailedWork = false;
                    }
                    holder.getConnection().releaseSavepoint(savepoint);
                }
            } catch (SQLException e) {
                LOG.log(Level.DEBUG, "Cannot end the savepoint of a method", e);
            } finally {
                if (hasFailedWork) {
                    holder.setRollbackOnly();
                }
            }
        }
    }

    /** It runs last: a transaction-aware proxy releases its connection at a suspension, and closes one that is not bound. */
    private record Suspension(DataSource source, ConnectionHolder holder) implements TransactionSynchronization {
        @Override
        public void suspend() {
            TransactionSynchronizationManager.unbindResource(source);
        }

        @Override
        public void resume() {
            TransactionSynchronizationManager.bindResource(source, holder);
        }
    }

    /** A method with a connection of its own, which it takes at its first use of the pool. */
    private static final class Separate extends ForeignScope implements ConnectionHandle {
        private final AssentJta jta;
        private final TransactionDefinition definition;
        private final boolean isTransactional;
        private final Object suspended;
        private Connection connection;
        private boolean isConnecting;
        /** False if a router has led to a pool of assent, whose connection JTA ends. */
        private boolean isLocal;
        private boolean hadAutoCommit;
        private Integer oldIsolation;

        Separate(Pool pool, AssentJta jta, TransactionDefinition definition, boolean isTransactional) {
            super(pool);
            this.jta = jta;
            this.definition = definition;
            this.isTransactional = isTransactional;
            suspended = TransactionSynchronizationManager.unbindResourceIfPossible(pool.source);
            holder = new ConnectionHolder(this) {
                {
                    setTransactionActive(isTransactional);
                    setSynchronizedWithTransaction(true);
                }
            };
            TransactionSynchronizationManager.bindResource(pool.source, holder);
        }

        @Override
        public Connection getConnection() {
            if (connection == null) {
                Connection taken = null;
                isConnecting = true;
                try {
                    taken = pool.source.getConnection();
                    prepareConnection(taken);
                    connection = taken;
                } catch (SQLException e) {
                    throw new CannotGetJdbcConnectionException("a method that leaves its effect needs a second connection", e);
                } finally {
                    isConnecting = false;
                    JdbcUtils.closeConnection(connection == null ? taken : null);
                }
            }
            return connection;
        }

        private void prepareConnection(Connection taken) throws SQLException {
            Object tracked = taken.isWrapperFor(Framework.Tracked.class) ? taken.unwrap(Framework.Tracked.class) : null;
            if (tracked == null || ForeignConnection.findTarget(tracked) != tracked) {
                if (isTransactional && definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
                    oldIsolation = taken.getTransactionIsolation();
                    taken.setTransactionIsolation(definition.getIsolationLevel());
                }
                hadAutoCommit = taken.getAutoCommit();
                taken.setAutoCommit(!isTransactional);
                isLocal = true;
            }
        }

        @Override
        public void beforeCompletion() {
            if (holder.isRollbackOnly() && jta.isActive()) {
                jta.setRollbackOnly();
            }
        }

        @Override
        public void commit() {
            try {
                if (isLocal) {
                    connection.commit();
                }
            } catch (SQLException e) {
                throw new TransactionSystemException("a method's JTA transaction has committed, but its commit on the pool of "
                        + "the guard has failed", e);
            }
        }

        @Override
        public void afterCompletion(int status) {
            if (!isTransactional) {
                close();
            } else if (isLocal && status != STATUS_COMMITTED) {
                try {
                    connection.rollback();
                } catch (SQLException e) {
                    isLocal = false; // restoring auto-commit could commit
                    LOG.log(Level.WARNING, "Cannot roll back a method on the pool of its guard", e);
                }
            }
        }

        /** Switching auto-commit on commits the writes of its listeners, as under a local manager. */
        @Override
        public void close() {
            super.close();
            TransactionSynchronizationManager.unbindResourceIfPossible(pool.source);
            if (suspended != null) {
                TransactionSynchronizationManager.bindResource(pool.source, suspended);
            }
            try (Connection used = connection) {
                if (isLocal) {
                    used.setAutoCommit(true);
                    if (oldIsolation != null) {
                        used.setTransactionIsolation(oldIsolation);
                    }
                    used.setAutoCommit(hadAutoCommit);
                }
            } catch (SQLException e) {
                LOG.log(Level.WARNING, "Cannot reset the connection of a method on the pool of its guard", e);
            }
        }
    }
}
