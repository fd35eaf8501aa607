package assent.client;

import assent.client.internal.HandlerWatch;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;

/** The row in which a call leaves facts for a later call of its branch, as docs/reference/branch-identity.md specifies. */
record CallNote(GuardRows rows, Call call) implements HandlerWatch.Note {
    private static final int DELIVERIES_MAX = 1000;
    /** By the checksum of a consumer. Only its first deliveries leave a note, because that costs a round trip. */
    private static final Map<Long, Integer> DELIVERIES = new ConcurrentHashMap<>();
    private static final String SELECT = "select token from assent_branch where xid = ? and branch = ?";

    /** Call it before the work. */
    void recordConsumer(long checksum) throws SQLException {
        if (DELIVERIES.merge(checksum, 1, (count, one) -> Math.min(count, DELIVERIES_MAX) + one) <= DELIVERIES_MAX) {
            execute(composeInsert(checksum));
        }
    }

    boolean hasOtherConsumer(long checksum) throws SQLException {
        long recorded = execute(SELECT);
        return recorded != 0 && recorded != checksum;
    }

    @Override
    public long read() throws SQLException {
        return executeAfterWork(SELECT);
    }

    @Override
    public void write(long facts) throws SQLException {
        executeAfterWork(composeInsert(facts));
    }

    private String composeInsert(long facts) {
        return "insert into assent_branch (xid, branch, state, token) values (?, ?, 2, " + facts + ") "
                + (rows.isPostgresql() ? "on conflict do nothing" : "on duplicate key update calls = calls");
    }

    /** A note only serves a warning, so the work may have left its transaction aborted, or the table out of reach. */
    private long executeAfterWork(String sql) throws SQLException {
        try {
            if (rows.isPostgresql()) {
                rows.readNumber("savepoint assent_note");
            }
            return execute(sql);
        } catch (SQLException e) {
            if (!String.valueOf(e.getSQLState()).matches("42...|25...")) {
                throw e;
            } else if (rows.isPostgresql() && !e.getSQLState().equals("25P02")) {
                rows.readNumber("rollback to savepoint assent_note");
            }
            return 0;
        }
    }

    private long execute(String sql) throws SQLException {
        return rows.readNumber(sql, Objects.requireNonNullElse(call.scopedKey(), call.xid()),
                "!note-" + OutboxMessage.computeSha256(call.branch().getBytes(StandardCharsets.UTF_8)).substring(0, 16));
    }
}
