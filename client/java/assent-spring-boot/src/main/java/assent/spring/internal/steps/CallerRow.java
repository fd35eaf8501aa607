package assent.spring.internal.steps;

import assent.client.AssentException;
import assent.client.internal.OwnSql;
import assent.client.internal.Queries;
import assent.spring.internal.steps.LocalDecision.Proof;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * The guard row by which a caller's local commit decides its transaction.
 *
 * <p>It must not commit in another transaction than the first step's, as after a deadlock in MariaDB or the application's own
 * rollback. PostgreSQL compares their ids. Elsewhere that step inserts a marker, which gets the row's key before the commit, so
 * that the cluster's query does not wait for it. A savepoint would not do, because the release of an earlier one removes it.
 *
 * <p>The transaction also holds the number of its steps and requests with work, which a rollback to a savepoint lowers. That
 * number is a local setting in PostgreSQL, and elsewhere the marker's token.
 *
 * @param table where the cluster's query looks for it, whatever schema the application has chosen since. It is
 *     unqualified only behind a router
 * @param localId PostgreSQL's id of the transaction, which is empty after {@link #insert}; null in other databases
 */
record CallerRow(Connection connection, String table, String xid, String branch, String localId) {
    private static final String KEY = " where xid = ? and branch = ?";
    private static final String COLUMNS = " (xid, branch, state, token) ";
    private static final String RESULT_COLUMNS = " (xid, branch, state, token, result) ";
    private static final String LOCAL_ID = "pg_catalog.txid_current()::text";
    private static final String SET_CALLS = "pg_catalog.set_config('assent.calls', ?, true)";
    private static final String HAS_CALLS = "coalesce(pg_catalog.current_setting('assent.calls', true), '') = ?";
    private static final String MARKER = "!open";
    private static final List<String> COMMITTED = List.of("1");
    private static final List<String> BARRED = List.of("4");
    private static final String DIVISION_BY_ZERO = "22012";
    private static final String INTEGRITY_VIOLATION = "23";
    private static final String INVALID_TRANSACTION_STATE = "25";

    static CallerRow open(Connection connection, String table, String xid, String branch, int calls) throws SQLException {
        if (connection.getMetaData().getDatabaseProductName().equals("PostgreSQL")) {
            List<String> id = OwnSql.OTHER.run(() ->
                    Queries.findRow(connection, "select " + LOCAL_ID + ", " + SET_CALLS, formatCalls(calls)));
            return new CallerRow(connection, table, xid, branch, id.get(0));
        }
        String insert = "insert into " + table + COLUMNS + "values (?, ?, -1, ?)";
        OwnSql.OTHER.run(() -> Queries.change(connection, insert, xid, branch + MARKER, calls));
        return new CallerRow(connection, table, xid, branch, null);
    }

    /** Writes the finished row of a transaction that has needed none before its commit. */
    static CallerRow insert(Connection connection, String table, String xid, String branch, String result) {
        boolean isPostgresql = StepScope.translate(() -> connection.getMetaData().getDatabaseProductName()).equals("PostgreSQL");
        CallerRow row = new CallerRow(connection, table, xid, branch, isPostgresql ? "" : null);
        String insert = "insert into " + table + RESULT_COLUMNS + "values (?, ?, 1, 0, ?)";
        row.requireIntact(() -> isPostgresql
                ? Queries.findRow(connection, insert + " returning " + Queries.DURABLE, xid, branch, result) != null
                : Queries.change(connection, insert, xid, branch, result) == 1);
        return row;
    }

    /** A setting that was never set, or has been rolled back, is empty. */
    private static String formatCalls(int calls) {
        return calls == 0 ? "" : String.valueOf(calls);
    }

    boolean isInPostgresql() {
        return localId != null;
    }

    /** Adds one to the number of calls, which must still be {@code earlier}. */
    void addCall(int earlier) {
        requireIntact(() -> !isInPostgresql()
                ? Queries.change(connection, "update " + table + " set token = token + 1" + KEY + " and token = ?", xid,
                        branch + MARKER, earlier) == 1
                : Queries.findRow(connection, "select " + SET_CALLS + " where " + HAS_CALLS, formatCalls(earlier + 1),
                        formatCalls(earlier)) != null);
    }

    /** The last statement before the commit. Without a {@code result}, the table needs no such column. */
    void finish(int calls, String result) {
        requireIntact(() -> writeState(calls, result));
    }

    /**
     * In PostgreSQL, the same in one round trip with the commit. Only an error keeps the server from that commit.
     *
     * @throws SQLException if the error may be that of the commit, as for a deferred constraint
     */
    void finishAndCommit(int calls) throws SQLException {
        String sql = "with finished (durable) as (" + formatInsert(false) + ") select 1 / count(durable) from finished; commit";
        try {
            OwnSql.OTHER.run(() -> Queries.findRow(connection, sql, xid, branch, localId, formatCalls(calls)));
        } catch (SQLException e) {
            String state = String.valueOf(e.getSQLState());
            if (state.equals(DIVISION_BY_ZERO)) {
                throw describeLoss(e);
            } else if (state.startsWith(INVALID_TRANSACTION_STATE)
                    || String.valueOf(e.getMessage()).contains(StepDatabases.TABLE)) {
                throw translate(e);
            }
            throw e;
        }
    }

    private void requireIntact(OwnSql.Work<Boolean> statement) {
        try {
            if (!OwnSql.OTHER.run(statement)) {
                throw describeLoss(null);
            }
        } catch (SQLException e) {
            throw translate(e);
        }
    }

    private AssentException describeLoss(SQLException cause) {
        return new AssentException("CONFLICT", "transaction " + xid + " rolls back, because the database has undone the local "
                + "work that called a step, as after a deadlock or a rollback to a savepoint. Let the exception that led to it "
                + "pass", cause);
    }

    private RuntimeException translate(SQLException e) {
        return !String.valueOf(e.getSQLState()).startsWith(INTEGRITY_VIOLATION) ? StepScope.translate(e)
                : new AssentException("TXN_DECIDED", "transaction " + xid + " rolls back, because the cluster has ended it, at "
                        + "its timeout or on request", e);
    }

    private boolean writeState(int calls, String result) throws SQLException {
        if (!isInPostgresql()) {
            return Queries.change(connection, "update " + table + " set " + (result == null ? "" : "result = ?, ")
                    + "branch = ?, state = 1, token = 0, update_time = now(6)" + KEY + " and token = ?",
                    omitNull(result, branch, xid, branch + MARKER, calls)) == 1;
        }
        return Queries.findRow(connection, formatInsert(result != null),
                omitNull(xid, branch, result, localId, formatCalls(calls))) != null;
    }

    /** PostgreSQL's statement, which inserts nothing unless the transaction is intact. */
    private String formatInsert(boolean hasResult) {
        return "insert into " + table + (hasResult ? RESULT_COLUMNS + "select ?, ?, 1, 0, ?" : COLUMNS + "select ?, ?, 1, 0")
                + " where " + LOCAL_ID + " = ? and " + HAS_CALLS + " returning " + Queries.DURABLE;
    }

    private static Object[] omitNull(Object... values) {
        return Stream.of(values).filter(Objects::nonNull).toArray();
    }

    /** After a rollback: whether the application had committed the local transaction of the first step by itself. */
    boolean findEarlyCommit() {
        try {
            boolean wasAutomatic = connection.getAutoCommit();
            connection.setAutoCommit(true);
            try {
                return OwnSql.OTHER.run(() -> !isInPostgresql()
                        ? Queries.findRow(connection, "select 1 from " + table + KEY, xid, branch + MARKER)
                        : Queries.findRow(connection, "select 1 where pg_catalog.txid_status(cast(? as bigint)) = 'committed'",
                                localId)) != null;
            } finally {
                connection.setAutoCommit(wasAutomatic);
            }
        } catch (SQLException e) {
            StepRunner.LOG.log(Level.DEBUG, "Cannot examine the local transaction of " + xid, e);
            return false;
        }
    }

    /** After the end of its transaction. MariaDB's driver may have replaced the session, so it waits for the row's lock. */
    Proof findProof() {
        try {
            List<String> found = OwnSql.OTHER.run(() -> Queries.findRow(connection,
                    "select state from " + table + KEY + (isInPostgresql() ? "" : " for update"), xid, branch));
            if (!connection.getAutoCommit()) {
                connection.commit();
            }
            boolean isSameTable = !table.equals(StepDatabases.TABLE); // the transaction may have chosen another schema
            boolean isAbsent = found == null || found.equals(BARRED);
            return COMMITTED.equals(found) ? Proof.COMMITTED : isAbsent && isSameTable ? Proof.ROLLED_BACK : Proof.NONE;
        } catch (SQLException e) {
            return Proof.NONE;
        }
    }
}
