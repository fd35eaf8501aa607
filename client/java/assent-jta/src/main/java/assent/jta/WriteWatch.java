package assent.jta;

import assent.jta.internal.Jdbc;
import assent.jta.internal.ServerWrites;
import java.sql.SQLException;

/**
 * Tells whether a branch at MariaDB or MySQL has only read. One that cannot be prepared may then take part beside steps, and no
 * other request can miss its writes. Counting costs a round trip, so it starts only when either matters.
 */
final class WriteWatch {
    private final Session session;
    private long baseline = -1;
    private boolean wrote;
    private boolean hasUncountedStatement;

    WriteWatch(Session session) {
        this.session = session;
    }

    /** Call it before a statement. */
    void startCounting() throws SQLException {
        if (baseline < 0 && !wrote) {
            baseline = countWrites();
        }
    }

    /** Like {@link #startCounting}, for a branch that may count as a writer although its statement changes no row. */
    void noteStatement(String sql) throws SQLException {
        wrote |= Jdbc.startsWithWrite(sql);
        startCounting();
    }

    /** Call it after a statement. */
    void noteResult(String sql, Object result) {
        wrote |= baseline < 0 && Jdbc.seemsToWrite(sql, result);
        hasUncountedStatement |= baseline < 0;
    }

    /** Only its text has said that such a statement was a read, although it may have called a function. */
    boolean hasUncountedStatement() {
        return hasUncountedStatement;
    }

    /** The writes of {@code work} are not the application's. */
    void runUncounted(Runnable work) throws SQLException {
        long before = baseline < 0 ? 0 : countWrites();
        work.run();
        baseline += baseline < 0 ? 0 : countWrites() - before;
    }

    boolean hasOnlyRead() throws SQLException {
        return !session.isOpaque() && !hasWritten();
    }

    boolean hasWritten() throws SQLException {
        wrote = wrote || hasCountedWrite();
        return wrote;
    }

    /** Unlike the estimate from a statement's result, this is false after a mere setting. */
    boolean hasCountedWrite() throws SQLException {
        return baseline >= 0 && countWrites() != baseline;
    }

    private long countWrites() throws SQLException {
        return session.run(null, () -> ServerWrites.find(session.driver).count());
    }
}
