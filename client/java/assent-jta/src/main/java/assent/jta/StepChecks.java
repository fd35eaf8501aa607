package assent.jta;

import assent.jta.internal.Jdbc;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * Finds, at the vote of one branch, the work of steps whose result may be wrong although nothing has failed. A step commits in a
 * transaction of its own, so it misses what its caller has written, and the caller may miss or overwrite what it has committed.
 * The server's locks say which tables each of them has used. A step may also have caught the error of a statement.
 */
final class StepChecks {
    private static final String TABLES = "select relnamespace::regnamespace || '.' || relname, "
            + "bool_or(mode not in ('AccessShareLock', 'RowShareLock')) from pg_catalog.pg_locks "
            + "join pg_catalog.pg_class c on c.oid = relation where pid = pg_backend_pid() and relkind in ('r', 'p', 'f') "
            + "and relnamespace <> 'pg_catalog'::regnamespace and not starts_with(relname, 'assent_') group by 1";
    /** Stands for all tables of a database that does not list its locks. */
    private static final String ANY_TABLE = "";
    private static final Pattern UNDOES = Pattern.compile(Jdbc.LEADING + "rollback\\b");

    private final Session session;
    private final GlobalTransaction transaction;
    private final Resource resource;
    private long statements;
    private SQLException caught;

    /**
     * The work of a step, as one of the transactions that it has suspended keeps it.
     *
     * @param tables for each table that it has used, whether it has written
     * @param statements how many that transaction had run at this resource before the step
     */
    record Use(Resource resource, Map<String, Boolean> tables, long statements, Consumer<String> doubt) {
    }

    StepChecks(Session session, GlobalTransaction transaction, Resource resource) {
        this.session = session;
        this.transaction = transaction;
        this.resource = resource;
    }

    /** Call it after each statement of the application, with its error or null. The outbox expects some errors of its own. */
    void noteStatement(String sql, SQLException error) {
        statements++;
        if (error != null && (sql == null || !sql.contains("assent_"))) {
            caught = error;
        } else if (caught != null && sql != null && UNDOES.matcher(sql).lookingAt()) {
            caught = null;
        }
    }

    /** Call it after the application's last statement. It throws if a doubt is to be refused. */
    void verify(boolean wrote) throws SQLException {
        LocalStep step = transaction.completion.step();
        Map<String, Boolean> tables = null;
        for (Use use : transaction.stepUses) {
            if (use.resource == resource && statements > 0) {
                tables = tables != null ? tables : listTables(wrote);
                compare(use, tables);
            }
        }
        if (step == null) {
            return;
        }
        if (caught != null) {
            step.doubt().accept("it or its callback has caught an SQL error with the state " + caught.getSQLState() + ", and "
                    + "then counts as done. Let the exception pass, or roll back to a savepoint");
        }
        for (GlobalTransaction caller : step.listSuspended()) {
            Pool.Lease lease = caller.completion.findLease(resource);
            long earlier = lease == null ? 0 : lease.stepChecks().statements;
            if (lease != null || caller.holdsEntities) {
                tables = tables != null ? tables : listTables(wrote);
                caller.stepUses.add(new Use(resource, tables, earlier, step.doubt()));
            }
        }
    }

    private void compare(Use use, Map<String, Boolean> own) throws SQLException {
        for (Map.Entry<String, Boolean> table : use.tables.entrySet()) {
            Boolean written = own.get(table.getKey());
            String name = table.getKey().equals(ANY_TABLE) ? resource.name() : "the table " + table.getKey();
            if (Boolean.TRUE.equals(written)) {
                use.doubt.accept("it uses " + name + ", to which its caller may write in a transaction of its own. The step "
                        + "misses the caller's rows, and the caller may overwrite the step's. Move that write into a step");
            } else if (written != null && table.getValue() && use.statements > 0 && statements > use.statements
                    && session.driver.getTransactionIsolation() >= Connection.TRANSACTION_REPEATABLE_READ) {
                use.doubt.accept("it writes to " + name + ", which its caller then reads from an older snapshot. Return what "
                        + "the caller needs, or give the caller the isolation level READ_COMMITTED");
            }
        }
    }

    private Map<String, Boolean> listTables(boolean wrote) throws SQLException {
        if (!session.isPostgresql()) {
            return Map.of(ANY_TABLE, wrote);
        }
        Map<String, Boolean> tables = new HashMap<>();
        try (PreparedStatement statement = session.driver.prepareStatement(TABLES)) {
            for (ResultSet rows = session.run(statement, statement::executeQuery); rows.next();) {
                tables.put(rows.getString(1), rows.getBoolean(2));
            }
        }
        return tables;
    }
}
