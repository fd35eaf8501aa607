package assent.jta;

import assent.client.AssentClient;
import assent.jta.internal.engine.GlobalTransaction;
import assent.jta.internal.engine.Pool;
import assent.jta.internal.engine.TransactionEngine;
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
import java.time.Duration;
import java.util.Objects;
import javax.sql.DataSource;
import javax.sql.XADataSource;

/**
 * A Jakarta Transactions manager whose log is an assent cluster. It needs no disk and no stable name.
 *
 * <p>If the outcome of a commit is unknown, the {@link SystemException} has an
 * {@link assent.client.OutcomeUnknownException} among its causes.
 *
 * <p>Only the methods that this class declares are part of the API.
 *
 * <p>The manager is built on Apache Geronimo, with Agroal pools, and is not certified. It is tested with plain JTA,
 * {@code JdbcTemplate} and Hibernate, and with the broker Artemis.
 *
 * <h2>Commits and rollbacks</h2>
 *
 * <p>A single writer commits in one phase, without the cluster. A branch that writes through {@code postgres_fdw} cannot
 * prepare, and must be the only writer.
 *
 * <p>If the cluster is unreachable at the start, transactions wait during the first 10 seconds. After that time, only
 * transactions with one writer commit until the cluster responds.
 *
 * <p>Before the first prepare, the library verifies that the connection leads to the registered database. If it does not,
 * the transaction rolls back, and the error names the remedy. On PostgreSQL the library compares server and database, and
 * checks that the registered user can finish the branch. On MariaDB and MySQL it compares the database's identity, or warns
 * if it may not read {@code assent_database}.
 *
 * <p>A commit or rollback completes even if the thread was interrupted before it. An interrupt during a commit may turn it
 * into a rollback.
 *
 * <p>A rollback waits up to about 10 seconds for steps, and for nested transactions in another mode than XA. If the
 * cluster then reports an outcome or a failing compensation, or has not undone those transactions, the log says
 * {@code Transaction XID was rolled back, but ...} with the last error.
 *
 * <p>If the commit of an application resource fails, and its repetition on that connection finds no branch, the outcome is
 * {@code UNVERIFIED}. The process keeps such an outcome until the cluster has it. If the process dies first, or another
 * instance is faster, the missing branch counts as finished.
 *
 * <h2>Long namespaces</h2>
 *
 * <p>The library cannot compose the prepared ids of a namespace that has more than 31 bytes in percent-encoding. From its
 * first contact with the cluster, it therefore begins every transaction there. A single writer then commits as follows:
 * <ul>
 * <li>PostgreSQL, which cannot prepare all work, commits in one phase. If the process dies just after that commit, the
 *     cluster reports {@code ROLLED_BACK} with the outcome {@code HEURISTIC}.
 * <li>MariaDB and MySQL commit in two phases, so the cluster has the decision. A transaction with only queries costs two
 *     more round trips, which show whether it has written.
 * <li>An application resource commits in two phases, so the cluster has the decision.
 * <li>A database that is not registered cannot commit beside a registered one. The error says how to register it.
 * </ul>
 */
public final class AssentJta extends TransactionEngine
        implements TransactionManager, UserTransaction, TransactionSynchronizationRegistry, AutoCloseable {
    private final ThreadLocal<Duration> threadTimeout = new ThreadLocal<>();

    /** Transactions time out after 60 seconds, and recovery runs every 10. */
    public AssentJta(AssentClient client) {
        this(client, Duration.ofSeconds(60), Duration.ofSeconds(10));
    }

    public AssentJta(AssentClient client, Duration defaultTimeout, Duration recoveryInterval) {
        super(client, defaultTimeout, recoveryInterval);
        OpenManagers.add(this);
    }

    /**
     * Returns a pool whose connections join the transaction in which they are obtained.
     *
     * <p>Within a transaction, {@code Connection.setTransactionIsolation()} throws after the branch's first statement.
     * {@code commit()}, {@code rollback()} and their SQL throw too. After a refused rollback, or a script that contains a
     * commit or a rollback, the transaction can only roll back. Savepoints work on PostgreSQL, MariaDB and MySQL, and
     * each covers one database.
     *
     * <p>A returned connection is reset. Unfinished work is rolled back, and auto-commit, the isolation level, the
     * read-only flag, the schema, the catalog, the holdability, the network timeout, the search path and the PostgreSQL
     * role are restored. Other session variables stay, as does an isolation level that SQL has set.
     *
     * <p>The table {@code assent_branch} is found in the search path or database of the login, and not in that of a
     * tenant.
     *
     * @param resource the name under which this same database is registered in the cluster
     */
    public DataSource dataSource(String resource, XADataSource target, int maxConnections) {
        return addPool(resource, false, target, maxConnections);
    }

    /**
     * Like {@link #dataSource}, for a database that need not be registered. Until it is, a transaction that writes to it
     * and to another resource is rolled back.
     */
    public DataSource optionalDataSource(String resource, XADataSource target, int maxConnections) {
        return addPool(resource, true, target, maxConnections);
    }

    @Override
    public void begin() throws NotSupportedException, SystemException {
        begin(Objects.requireNonNullElse(threadTimeout.get(), defaultTimeout()), null);
    }

    @Override
    public void commit()
            throws RollbackException, HeuristicMixedException, HeuristicRollbackException, SystemException {
        try {
            requireTransaction().commit();
        } finally {
            geronimo().suspend();
        }
    }

    @Override
    public void rollback() throws SystemException {
        try {
            requireTransaction().rollback();
        } finally {
            geronimo().suspend();
        }
    }

    @Override
    public void setRollbackOnly() {
        geronimo().setRollbackOnly();
    }

    @Override
    public boolean getRollbackOnly() {
        return requireTransaction().delegate().getRollbackOnly();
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

    /** The xid of the thread's transaction, or null. */
    @Override
    public String getTransactionKey() {
        GlobalTransaction transaction = currentTransaction();
        return transaction == null ? null : transaction.completion.xid;
    }

    @Override
    public void setTransactionTimeout(int seconds) throws SystemException {
        if (seconds < 0) {
            throw new SystemException("the timeout must not be negative");
        }
        threadTimeout.set(seconds == 0 ? null : Duration.ofSeconds(seconds));
    }

    /**
     * Sets the isolation level of the thread's transaction in all its databases, before the first one joins it.
     *
     * @param level one of the {@code TRANSACTION_} constants of {@link java.sql.Connection}
     */
    public void setTransactionIsolation(int level) {
        if (!Pool.isIsolationLevel(level)) {
            throw new IllegalArgumentException("there is no isolation level " + level);
        }
        requireTransaction().setIsolation(level);
    }

    /**
     * Like {@link #setTransactionIsolation} in the transaction of a request from another service, whose handler could not
     * choose the level at the begin. It does nothing in any other transaction.
     */
    public void setJoinedIsolation(int level) {
        GlobalTransaction transaction = activeTransaction();
        if (transaction != null && transaction.completion.nested && !Objects.equals(transaction.isolation(), level)) {
            try {
                setTransactionIsolation(level);
            } catch (IllegalStateException e) {
                transaction.markForRollback(e);
                throw e;
            }
        }
    }

    /** Whether the thread's transaction is that of a request from another service. */
    public boolean isJoined() {
        GlobalTransaction transaction = activeTransaction();
        return transaction != null && transaction.completion.nested;
    }

    @Override
    public Transaction suspend() throws SystemException {
        GlobalTransaction transaction = currentTransaction();
        geronimo().suspend();
        return transaction;
    }

    @Override
    public void resume(Transaction transaction) throws InvalidTransactionException, SystemException {
        geronimo().resume(transaction instanceof GlobalTransaction ours ? ours.delegate() : transaction);
    }

    @Override
    public void putResource(Object key, Object value) {
        requireTransaction().delegate().putResource(key, value);
    }

    @Override
    public Object getResource(Object key) {
        return requireTransaction().delegate().getResource(Objects.requireNonNull(key, "key"));
    }

    @Override
    public void registerInterposedSynchronization(Synchronization synchronization) {
        geronimo().registerInterposedSynchronization(requireTransaction().withTrueStatus(synchronization));
    }

    @Override
    public void close() {
        OpenManagers.remove(this);
        super.close();
    }
}
