package assent.client.internal.global;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.internal.OwnSql;
import assent.client.internal.jdbc.Framework;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Objects;
import java.util.function.Supplier;
import javax.sql.DataSource;

/**
 * Associates global transactions with threads. Steps, requests and the outbox need no more than this, so they work alike with
 * JTA and with the application's own transaction managers.
 */
public abstract class Engine {
    private final AssentClient client;
    private final Duration defaultTimeout;
    private volatile Supplier<String> callerCheck = () -> null;
    private volatile boolean hasSteps;

    /** A joined request has not ended as it was asked to. The cause has the reason. */
    public static final class EndFailure extends Exception {
        private final boolean isHeuristic;

        public EndFailure(Exception cause, boolean isHeuristic) {
            super(cause);
            this.isHeuristic = isHeuristic;
        }

        /** Whether a part of the work may have been committed. */
        public boolean isHeuristic() {
            return isHeuristic;
        }
    }

    protected Engine(AssentClient client, Duration defaultTimeout) {
        if (defaultTimeout.toMillis() <= 0) {
            throw new IllegalArgumentException("the timeout of transactions must be positive");
        }
        this.client = Objects.requireNonNull(client, "client");
        this.defaultTimeout = defaultTimeout;
    }

    /** From now on, a nested transaction that the application begins with the client counts for the thread's transaction. */
    public void watchNesting() {
        client.observeNesting(parent -> {
            BaseTransaction transaction = callingTransaction();
            try {
                if (transaction != null && transaction.simulation() == null && transaction.cluster().recordNested(parent)) {
                    activeTransaction().markCall(true);
                }
            } catch (AssentException e) {
                transaction.markForRollback(e);
                throw StepTransactions.explain(e, "cannot begin a transaction within " + parent);
            }
        });
    }

    /** The engine of the pool behind a data source, or null. A routing data source may be unable to say. */
    public static Engine findEngine(DataSource source) {
        try {
            return source.isWrapperFor(EnginePool.class) ? source.unwrap(EnginePool.class).engine() : null;
        } catch (SQLException | RuntimeException e) {
            return null;
        }
    }

    public AssentClient client() {
        return client;
    }

    public Duration defaultTimeout() {
        return defaultTimeout;
    }

    /** Whether its transactions cover the work on {@link EnginePool}s. Otherwise they have only steps and requests. */
    public abstract boolean isXa();

    /** The thread's transaction if work can still join it, or null. */
    public abstract BaseTransaction activeTransaction();

    /** Gives the thread the transaction of a joined request. */
    public abstract BaseTransaction beginRequest(Duration timeout, Nesting nesting);

    /** Returns whether the thread still has the request's transaction, after rolling back any that was left in its place. */
    public abstract boolean reclaimRequest(BaseTransaction request) throws EndFailure;

    /** Votes for the commit of the thread's joined request, or rolls it back. */
    public abstract void endRequest(boolean commits) throws EndFailure;

    /** Runs the check within the commit of the thread's transaction, after its listeners and Hibernate's last flush. */
    public abstract void runAfterFlush(Runnable check);

    /** Stores a value in the thread's transaction. */
    public abstract void putResource(Object key, Object value);

    public abstract Object getResource(Object key);

    /** Runs the work so that the connections which it takes are outside the thread's transaction. */
    public <T> T runSuspended(OwnSql.Work<T> work) throws SQLException {
        return work.run();
    }

    /** What the pools must know about the application's framework. */
    public Framework framework() {
        return Framework.NONE;
    }

    /**
     * The thread is about to call a step or a listed service. Returns the transaction in which that takes part, or null.
     *
     * @param isLookup whether the call is a request that changes no data
     */
    public BaseTransaction prepareCall(boolean isLookup) {
        return callingTransaction();
    }

    /** The transaction to which a step or a request of this thread belongs, or null. */
    public BaseTransaction callingTransaction() {
        BaseTransaction transaction = activeTransaction();
        BaseTransaction owner = transaction == null ? null : transaction.findOwner();
        if (owner != null && owner.simulation() == null && Simulation.CURRENT.isBound()) {
            owner.simulate(Simulation.CURRENT.get().adoptTransaction());
        }
        return owner;
    }

    /** False if {@link #prepareCall} would find none, and refuse nothing. */
    public boolean mayHaveTransaction() {
        return isActive();
    }

    /** Whether work can still join the thread's transaction. */
    public boolean isActive() {
        return activeTransaction() != null;
    }

    /** Whether the thread's transaction is the local one of a step or of its callback. */
    public boolean isInStep() {
        BaseTransaction transaction = activeTransaction();
        return transaction != null && transaction.step() != null;
    }

    /** The commit's exception will have this cause. It needs no transaction. */
    public void markForRollback(Throwable cause) {
        BaseTransaction transaction = activeTransaction();
        if (transaction != null) {
            transaction.markForRollback(cause);
        }
    }

    /** Whether a joined request begins a nested transaction only when it needs one. */
    public boolean defersRequests() {
        return !isXa() || hasOnlySteps();
    }

    /** The application has a step, so joined requests may do without a nested transaction. */
    public void noteStep() {
        hasSteps = true;
    }

    /** Whether the application has steps, and no resource that could be prepared. */
    public boolean hasOnlySteps() {
        return hasSteps;
    }

    /** {@code check} explains why the code that is running must not use assent, or returns null. */
    public void setCallerCheck(Supplier<String> check) {
        callerCheck = check;
    }

    /** Throws if the method of a step is running, but not as a step. */
    public void checkCaller() {
        boolean isCallback = isInStep() && callingTransaction() == null; // nothing compensates it
        String reason = isCallback ? null : callerCheck.get();
        if (reason != null) {
            AssentException refusal = new AssentException("UNSUPPORTED", reason, null);
            markForRollback(refusal);
            throw refusal;
        }
    }
}
