package assent.jta;

import assent.client.AssentClient;
import assent.jta.internal.engine.TransactionEngine;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.HeuristicRollbackException;
import jakarta.transaction.InvalidTransactionException;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Synchronization;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.TransactionSynchronizationRegistry;
import jakarta.transaction.UserTransaction;
import java.time.Duration;
import java.util.Collection;
import java.util.Set;
import javax.sql.DataSource;
import javax.sql.XADataSource;

/**
 * A Jakarta Transactions manager whose log is an assent cluster. It needs no disk and no stable name.
 *
 * <p>If the outcome of a commit is unknown, the {@link SystemException} has an
 * {@link assent.client.OutcomeUnknownException} among its causes.
 *
 * <p>Only the methods that this class declares are part of the API.
 */
public final class AssentJta extends TransactionEngine
        implements TransactionManager, UserTransaction, TransactionSynchronizationRegistry, AutoCloseable {
    private volatile Set<DoubtfulWork> intended = Set.of();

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

    /** Declares these kinds of work correct, and no others. The diagnostics do not refuse them. */
    public void setIntendedWork(Collection<DoubtfulWork> kinds) {
        intended = Set.copyOf(kinds);
    }

    /** Not part of the API. */
    public Set<DoubtfulWork> intendedWork() {
        return intended;
    }

    @Override
    public void begin() throws NotSupportedException, SystemException {
        super.begin();
    }

    @Override
    public void commit() throws RollbackException, HeuristicMixedException, HeuristicRollbackException, SystemException {
        super.commit();
    }

    @Override
    public void rollback() throws SystemException {
        super.rollback();
    }

    @Override
    public void setRollbackOnly() {
        super.setRollbackOnly();
    }

    @Override
    public boolean getRollbackOnly() {
        return super.getRollbackOnly();
    }

    @Override
    public int getStatus() {
        return super.getStatus();
    }

    @Override
    public int getTransactionStatus() {
        return super.getTransactionStatus();
    }

    @Override
    public Transaction getTransaction() {
        return super.getTransaction();
    }

    /** The xid of the thread's transaction, or null. */
    @Override
    public String getTransactionKey() {
        return super.getTransactionKey();
    }

    @Override
    public void setTransactionTimeout(int seconds) throws SystemException {
        super.setTransactionTimeout(seconds);
    }

    /**
     * Sets the isolation level of the thread's transaction in all its databases, before the first one joins it.
     *
     * @param level one of the {@code TRANSACTION_} constants of {@link java.sql.Connection}
     */
    @Override
    public void setTransactionIsolation(int level) {
        super.setTransactionIsolation(level);
    }

    /**
     * Like {@link #setTransactionIsolation} in the transaction of a request from another service, whose handler could not
     * choose the level at the begin. It does nothing in any other transaction.
     */
    @Override
    public void setJoinedIsolation(int level) {
        super.setJoinedIsolation(level);
    }

    /** Whether the thread's transaction is that of a request from another service. */
    @Override
    public boolean isJoined() {
        return super.isJoined();
    }

    @Override
    public Transaction suspend() throws SystemException {
        return super.suspend();
    }

    @Override
    public void resume(Transaction transaction) throws InvalidTransactionException, SystemException {
        super.resume(transaction);
    }

    @Override
    public void putResource(Object key, Object value) {
        super.putResource(key, value);
    }

    @Override
    public Object getResource(Object key) {
        return super.getResource(key);
    }

    @Override
    public void registerInterposedSynchronization(Synchronization synchronization) {
        super.registerInterposedSynchronization(synchronization);
    }

    @Override
    public void close() {
        OpenManagers.remove(this);
        super.close();
    }
}
