package assent.jta.internal;

import java.sql.SQLException;

/** Not part of the API. What becomes of a write that the rollback of some transaction would not undo. */
public interface WriteRule {
    boolean refusesWrites();

    /** If writes are not refused: whether the server is to say if a query has written, which costs round trips. */
    default boolean asksServer() {
        return false;
    }

    /** Returns the error for the application. {@code cause} is the server's, or null. */
    SQLException refuseWrite(SQLException cause);

    void noteWrite() throws SQLException;

    /** A query has run that may have written through a function. */
    void noteUncheckedQuery();
}
