package assent.jta.internal;

import java.sql.SQLException;

/** Not part of the API. What becomes of a write that the rollback of some transaction would not undo. */
public interface WriteRule {
    default boolean refusesWrites() {
        return false;
    }

    /** If writes are not refused: whether the server is to say if a query has written, which costs round trips. */
    default boolean asksServer() {
        return false;
    }

    /** Returns the error for the application. {@code cause} is the server's, or null. */
    default SQLException refuseWrite(SQLException cause) {
        return cause;
    }

    void noteWrite() throws SQLException;

    /** A statement has run. {@code result} is its count of rows if it has one, and null after an error. */
    default void noteResult(String sql, Object result) {
    }
}
