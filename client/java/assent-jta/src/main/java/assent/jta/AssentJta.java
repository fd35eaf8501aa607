package assent.jta;

import assent.client.AssentClient;
import assent.jta.internal.engine.TransactionEngine;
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
 */
public final class AssentJta extends TransactionEngine {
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
    public void close() {
        OpenManagers.remove(this);
        super.close();
    }
}
