package assent.jta.internal.sql;

import assent.client.internal.Queries;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

/** Finds the table in which the branches of one pool write their guard rows. */
final class GuardTables {
    private static final String GUARD_TABLE = "assent_branch";
    private static final String FIND_GUARD_SCHEMA = "select nspname, (has_schema_privilege(who, n.oid, 'usage') "
            + "and has_table_privilege(who, c.oid, 'insert'))::text from coalesce(nullif(?, 'none')::name, session_user) who, "
            + "unnest(?::text[]) with ordinality path (name, position) "
            + "join pg_catalog.pg_namespace n on nspname = name join pg_catalog.pg_class c on relnamespace = n.oid "
            + "and relname = '" + GUARD_TABLE + "' order by position limit 1";
    private static final long CHECK_NS = TimeUnit.MINUTES.toNanos(1);

    /** By role, if it may write one. Qualified, because the application may change its search path or database. */
    private final Map<String, Optional<String>> tables = new ConcurrentHashMap<>();
    private volatile long checkDue = System.nanoTime();

    /** The leader finds the table of a MariaDB database or of the schema {@code public} by its plain name. */
    static String nameForLeader(ServerSession session, String table) {
        return !session.isPostgresql() || table.startsWith("\"public\".") ? GUARD_TABLE : table.replace("\"", "");
    }

    /** For the role that has voted, or with null for that of the login. Null if there is none to write. */
    String find(ServerSession session, Connection connection, String role) throws SQLException {
        if (System.nanoTime() - checkDue >= 0) {
            tables.clear();
            checkDue = System.nanoTime() + CHECK_NS;
        }
        String writer = !session.isPostgresql() ? "" : role != null ? role : session.initialRole();
        Optional<String> table = tables.get(writer);
        if (table == null) {
            String catalog = session.initialCatalog();
            table = Optional.ofNullable(session.isPostgresql() ? findOnPostgresql(session, connection, writer)
                    : catalog == null ? null : ServerSession.quoteMysql(catalog) + "." + GUARD_TABLE);
            tables.put(writer, table);
        }
        return table.orElse(null);
    }

    /** A write has failed, so the next branch searches again. */
    void expire() {
        checkDue = System.nanoTime();
    }

    /** MariaDB or MySQL has no such table, or does not allow the write. */
    void recordAbsence() {
        tables.put("", Optional.empty());
    }

    /** A refused insert would abort the branch. The leader accepts only names that need no quotes. */
    private static String findOnPostgresql(ServerSession session, Connection connection, String writer) throws SQLException {
        List<String> row = Queries.findRow(connection, FIND_GUARD_SCHEMA, writer, session.initialSchemas());
        return row != null && Boolean.parseBoolean(row.get(1)) && row.get(0).matches("[a-z_][a-z0-9_]{0,48}")
                ? RoleCheck.quote(row.get(0)) + "." + GUARD_TABLE : null;
    }
}
