package assent.client.internal;

import assent.client.Call;
import assent.client.Guard;
import java.sql.Connection;
import java.util.function.UnaryOperator;
import javax.sql.DataSource;

/** Not part of the API. A bean through which the starter takes part in the guard's calls. */
public interface GuardObserver {
    Runnable NOTHING = () -> { };

    /** The guard is about to begin a transaction. Throws to refuse the call. Returns what must follow the transaction's end. */
    default Runnable enterGuard() {
        return NOTHING;
    }

    /** The guard has begun a transaction of the JDBC manager of {@code managed}. Returns what must follow its end. */
    default Runnable openScope(DataSource managed, DataSource source) {
        return NOTHING;
    }

    /** The guard has begun a transaction of a JDBC manager. Returns the last step before its commit. */
    default Runnable enlistUnits(DataSource source, Connection connection) {
        return NOTHING;
    }

    /**
     * The guard rows are written. Throws to refuse the call.
     *
     * @param effect null in a transaction of the application
     * @param requestHash that of an HTTP request's target and body, or 0
     */
    default void noteEntry(Call call, Guard.Verdict verdict, Guard.Effect effect, int requestHash) {
    }

    /** The effect has returned. {@code flush} writes its pending changes. */
    default void prepareCommit(Runnable flush) {
    }

    /** {@code Guard.handle} returns this status for the call with these headers, or throws if it is 500. */
    default void noteResult(UnaryOperator<String> headers, int status) {
    }

    /** False if the thread's dirty sessions of Hibernate only have values without {@code equals}. */
    default boolean hasChangedEntities() {
        return true;
    }
}
