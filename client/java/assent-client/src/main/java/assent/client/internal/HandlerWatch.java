package assent.client.internal;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.function.BooleanSupplier;
import java.util.function.UnaryOperator;
import javax.sql.DataSource;

/** Not part of the API. Learns when the handler of a participant's call is within a Spring transaction of the guard. */
public interface HandlerWatch {
    HandlerWatch NONE = new HandlerWatch() {
        @Override
        public void noteResult(UnaryOperator<String> headers, int status) {
            WorkerResults.putStatus(headers, status);
        }
    };
    ThreadLocal<HandlerWatch> CURRENT = ThreadLocal.withInitial(() -> NONE);

    /** The starter provides it as a bean. */
    interface Factory {
        /** {@code route} is null if it is unknown, and {@code op} is the call's {@code Assent-Op}. */
        HandlerWatch createWatch(String route, String op);

        /** Also outside a handler, and in a transaction that the application manages. Throws to refuse the call. */
        default void noteEntry(GuardEntry entry) {
        }

        /** The guard has begun a transaction of the JDBC manager of {@code managed}. Returns what must follow its end. */
        default Runnable openScope(DataSource managed, DataSource source) {
            return () -> { };
        }

        /** The guard has begun a transaction of a JDBC manager. Returns the last step before its commit. */
        default Runnable enlistUnits(DataSource source, Connection connection) {
            return () -> { };
        }

        /** False if the thread's dirty sessions of Hibernate only have values without {@code equals}. */
        default boolean hasChangedEntities() {
            return true;
        }
    }

    /** Those of its request, before the handler runs. */
    default void noteHeaders(UnaryOperator<String> headers) {
    }

    /** {@code callsGuard} says whether the handler's code has a call of the guard. */
    default void noteCode(BooleanSupplier callsGuard) {
    }

    /** The effects of an action outside the database, which its compensation can read in any process. */
    interface Note {
        long SENT_REQUEST = 1L << 32;
        long HAD_LISTENER = 1L << 62;

        long read() throws SQLException;

        void write(long facts) throws SQLException;
    }

    /** The effect has returned. */
    default void compareEffects(Note note) throws SQLException {
    }

    /** Throws to refuse the call. Otherwise {@link #leaveGuard} follows. */
    default void enterGuard() {
    }

    /** The effect has returned. {@code flush} writes its pending changes. */
    default void prepareCommit(Runnable flush) {
    }

    default void leaveGuard() {
    }

    /** Whether a static method of the guard has permitted work in the open transaction, and nothing has been written. */
    default boolean hasOnlyGuardRows() {
        return false;
    }

    /** {@code Guard.handle} returns the status for a call with these headers, or throws if it is 500. */
    default void noteResult(UnaryOperator<String> headers, int status) {
        noteStatus(status);
    }

    /** The response is to agree with it. */
    default void noteStatus(int status) {
    }

    /** What {@link #noteStatus} has got. */
    default int getStatus() {
        return 200;
    }

    /** An exception has left the handler, or has prevented its call. */
    default void noteException() {
    }

    /**
     * The handler has returned with this status. Returns the one to respond with, which differs only if {@code canChange}.
     *
     * @param isBodyKnown whether the body is known to lack the word {@code FAILURE}, which would refuse the call
     */
    default int checkStatus(int status, boolean canChange, boolean isBodyKnown) {
        return status;
    }
}
