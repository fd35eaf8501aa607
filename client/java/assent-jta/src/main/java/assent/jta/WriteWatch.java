package assent.jta;

import assent.jta.internal.Jdbc;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;

/**
 * Tells whether a branch at MariaDB or MySQL has only read. That matters for one that cannot be prepared, because it may then
 * take part beside steps. Counting costs a round trip, so it starts only when the transaction has other participants.
 */
final class WriteWatch {
    /** These counters include the statements of routines and triggers. */
    private static final String COUNT = "show session status where variable_name in ('Com_insert', 'Com_insert_select', "
            + "'Com_replace', 'Com_replace_select', 'Com_load', 'Com_update', 'Com_update_multi', 'Com_delete', "
            + "'Com_delete_multi')";

    private final Session session;
    private long baseline = -1;
    private boolean wrote;

    WriteWatch(Session session) {
        this.session = session;
    }

    /** Call it before a statement. */
    void startCounting() throws SQLException {
        if (baseline < 0 && !wrote) {
            baseline = countWrites();
        }
    }

    /** Call it after a statement. */
    void noteResult(String sql, Object result) {
        wrote |= baseline < 0 && Jdbc.seemsToWrite(sql, result);
    }

    /** The writes of {@code work} are not the application's. */
    void runUncounted(Runnable work) throws SQLException {
        long before = baseline < 0 ? 0 : countWrites();
        work.run();
        baseline += baseline < 0 ? 0 : countWrites() - before;
    }

    boolean hasOnlyRead() throws SQLException {
        return !wrote && !session.isOpaque() && (baseline < 0 || countWrites() == baseline);
    }

    /** The session's total. PostgreSQL only says whether the transaction has written, by 1 or 0. */
    long countWrites() throws SQLException {
        String sql = session.isPostgresql() ? "select 0, (pg_current_xact_id_if_assigned() is not null)::int" : COUNT;
        long sum = 0;
        try (Statement statement = session.driver.createStatement()) {
            for (ResultSet rows = session.run(statement, () -> statement.executeQuery(sql)); rows.next();) {
                sum += rows.getLong(2);
            }
        }
        return sum;
    }
}
