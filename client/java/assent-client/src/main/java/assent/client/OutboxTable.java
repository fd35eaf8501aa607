package assent.client;

import assent.client.internal.OwnSql;
import assent.client.internal.Queries;
import java.nio.charset.StandardCharsets;
import java.security.SecureRandom;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;

/**
 * An outbox table, as the database's row in {@code assent_outboxes} describes it (spec/outbox-table.md). On PostgreSQL,
 * {@code location} is the {@link #POSTGRESQL_SERVER} at which the recorded location was verified. {@code owners} is null for a
 * table that is newer than the transaction's snapshot, which hides that row. On MariaDB and MySQL a send checks only the
 * location, because a read of that row would take the snapshot, and MariaDB refuses to update a row that has changed since.
 */
record OutboxTable(String owners, String namespace, String name, String resource, String xidPrefix, String location) {
    /** As in node/databases/identify.c. */
    static final String POSTGRESQL_LOCATION = "(select system_identifier || ':' || oid "
            + "from pg_catalog.pg_control_system(), pg_catalog.pg_database where datname = current_database())";
    static final String MYSQL_LOCATION = "sha2(concat_ws(' ', hex(@@hostname), @@port, hex(@@datadir), hex(database())), 256)";

    /** A database of a running server. The location itself would cost each insert a read of the control file. */
    private static final String POSTGRESQL_SERVER = "pg_catalog.encode(pg_catalog.timestamptz_send("
            + "pg_catalog.pg_postmaster_start_time()), 'hex') || pg_catalog.current_database()";
    private static final String OWNERS = "assent_outboxes";
    private static final String SELECT = "select table_name, resource, xid_prefix, ";
    /** Earlier versions of MySQL grant no such lock with SELECT alone. */
    private static final String NO_SNAPSHOT = " /*M! lock in share mode */ /*!80022 for share */";
    private static final List<String> COLUMNS = List.of("xid", "url", "ordering_key", "payload", "headers", "options",
            "step_options", "parent", "parent_branch", "payload_bytes");
    /** Each row gets the next value of AUTO_INCREMENT. One that a savepoint has rolled back leaves a row without a message. */
    private static final String STAMP = "insert into %s (xid, url) %s on duplicate key update position = values(position)";
    private static final int STAMP_ROWS_MAX = 1000;
    private static final Set<Integer> ER_DENIED = Set.of(1142, 1143);
    private static final int ER_NO_TABLE = 1146;
    private static final int ER_NEWER_THAN_SNAPSHOT = 1412;
    /** A strict session gets InnoDB's own number for the same cause. */
    private static final Set<Integer> ER_UNSTAMPABLE = Set.of(ER_NEWER_THAN_SNAPSHOT, 159);
    private static final Set<Integer> ER_UNUSABLE = Set.of(ER_NO_TABLE, ER_NEWER_THAN_SNAPSHOT);
    private static final SecureRandom RANDOM = new SecureRandom();

    /** The sender's account may not use the table. The message names what it needs. */
    static final class Denied extends Exception {
        Denied(String privileges) {
            super(privileges);
        }
    }

    /** The namespace's table in the connection's database, or null. {@code created} is its name if the cluster has given it. */
    static OutboxTable read(Connection connection, String namespace, String created) throws SQLException, Denied {
        if (GuardRows.isPostgresql(connection)) {
            return readInPostgresql(connection, namespace, created);
        }
        try {
            List<String> row = query(connection, SELECT + "coalesce(nullif(location, ''), " + MYSQL_LOCATION + ") from " + OWNERS
                    + " where namespace = ?" + NO_SNAPSHOT, namespace);
            if (row == null) {
                return null;
            }
            checkPrivileges(connection, row.get(0));
            return new OutboxTable(OWNERS, namespace, row.get(0), row.get(1), row.get(2), row.get(3));
        } catch (SQLException e) {
            if (ER_DENIED.contains(e.getErrorCode())) {
                throw describeDenial(created != null ? created : "its table");
            }
            if (ER_UNUSABLE.contains(e.getErrorCode())) {
                return null;
            }
            throw e;
        }
    }

    /** On MariaDB and MySQL, those that the commit needs, and a start during an outage. It touches no row. */
    private static void checkPrivileges(Connection connection, String table) throws SQLException, Denied {
        try {
            query(connection, "select 1 from " + OWNERS + " where false");
            change(connection, STAMP.formatted(table, "select '', '' from dual where false"), List.of());
        } catch (SQLException e) {
            if (ER_DENIED.contains(e.getErrorCode())) {
                throw describeDenial(table);
            }
            throw e;
        }
    }

    private static Denied describeDenial(String table) {
        return new Denied("SELECT on " + OWNERS + ", and SELECT, INSERT and UPDATE on " + table);
    }

    /** The table that the cluster has just named, if the connection leads to that database of MariaDB or MySQL; or null. */
    static OutboxTable locate(Connection connection, String namespace, String name, String resource, String xidPrefix,
            String location) throws SQLException, Denied {
        if (!location.equals(query(connection, "select " + MYSQL_LOCATION).get(0))) {
            return null;
        }
        checkPrivileges(connection, name);
        return new OutboxTable(OWNERS, namespace, name, resource, xidPrefix, location);
    }

    /** Without an error, which would end the transaction. */
    private static OutboxTable readInPostgresql(Connection connection, String namespace, String created)
            throws SQLException, Denied {
        List<String> owners = query(connection, "select pg_catalog.concat(relnamespace::regnamespace, '.', relname), "
                + "pg_catalog.has_table_privilege(oid, 'select')::text from pg_catalog.pg_class "
                + "where oid = pg_catalog.to_regclass(?)",
                created == null ? OWNERS : created.substring(0, created.lastIndexOf('.') + 1) + OWNERS);
        if (owners == null) {
            return null;
        }
        if (!owners.get(1).equals("true")) {
            throw new Denied("SELECT on " + owners.get(0));
        }
        List<String> row = query(connection, SELECT + "location, pg_catalog.has_table_privilege("
                + "pg_catalog.to_regclass(table_name), 'insert')::text from " + owners.get(0) + " where namespace = ?",
                namespace);
        if (row == null || row.get(4) == null) {
            return null;
        }
        if (!row.get(4).equals("true")) {
            throw new Denied("INSERT on " + row.get(0));
        }
        List<String> server = row.get(3).isEmpty() ? List.of("")
                : query(connection, "select " + POSTGRESQL_SERVER + " where " + POSTGRESQL_LOCATION + " = ?", row.get(3));
        return server == null ? null
                : new OutboxTable(owners.get(0), namespace, row.get(0), row.get(1), row.get(2), server.get(0));
    }

    /** The table that the cluster has just named, if the connection leads to the database at {@code location}; or null. */
    static OutboxTable assume(Connection connection, String name, String resource, String xidPrefix, String location)
            throws SQLException {
        String sql = "select " + (GuardRows.isPostgresql(connection) ? POSTGRESQL_LOCATION : MYSQL_LOCATION);
        boolean isSameDatabase = location.isEmpty() || location.equals(query(connection, sql).get(0));
        return isSameDatabase ? new OutboxTable(null, "", name, resource, xidPrefix, "") : null;
    }

    /** This table under a new owner, which has claimed it and so drains it; null if it has none. */
    OutboxTable findNewOwner(Connection connection) throws SQLException, Denied {
        OutboxTable found = location.isEmpty() || !GuardRows.isPostgresql(connection) ? null : read(connection, namespace, name);
        return found != null && !found.equals(this) && found.name.equals(name) && found.location.equals(location) ? found : null;
    }

    /**
     * Returns the row's xid, or null if the connection does not lead to this table. A copy of the database has another
     * location. On PostgreSQL, a table that another cluster has taken refuses the row too.
     */
    String insert(Connection connection, OutboxMessage message, Map<String, String> trace, SenderKeys keys, String parent,
            String branch) throws SQLException {
        boolean postgresql = GuardRows.isPostgresql(connection);
        boolean isSaga = message.sagaXid != null; // its row has no options, so the trace is in its headers
        String xid = isSaga ? message.sagaXid : drawXid();
        Map<String, String> options = new HashMap<>(trace);
        options.compute(SenderKeys.FIELD, (field, none) -> keys.findKey(xid, message.url));
        Object[] cells = {xid, message.url, message.orderingKey, message.json,
            isSaga ? writeObject(options) : message.headersJson, isSaga ? null : writeObject(options),
            writeObject(message.fields), parent, branch, message.bytes};
        List<Object> values = new ArrayList<>();
        StringJoiner insert = new StringJoiner(", ", "insert into " + name + " (", ") ");
        StringJoiner marks = new StringJoiner(", ");
        for (int i = 0; i < cells.length; i++) {
            if (cells[i] != null) { // each parameter costs the database time, even if it is null
                boolean isEncoded = !postgresql && GuardRows.mayBeMangled(cells[i]);
                insert.add(COLUMNS.get(i));
                marks.add(isEncoded ? "convert(from_base64(?) using utf8mb4)" : "?");
                values.add(isEncoded ? Base64.getEncoder().encodeToString(cells[i].toString().getBytes(StandardCharsets.UTF_8))
                        : cells[i]);
            }
        }
        if (postgresql && owners == null) {
            change(connection, insert + "values (" + marks + ")", values);
            return xid;
        } else if (postgresql) {
            values.addAll(List.of(namespace, xidPrefix, location));
            return change(connection, insert + "select " + marks + " from " + owners
                    + " where namespace = ? and xid_prefix = ? and ? = "
                    + (location.isEmpty() ? "''" : POSTGRESQL_SERVER), values) > 0 ? xid : null;
        }
        List<String> lastId = location.isEmpty() ? query(connection, "select last_insert_id()")
                : query(connection, "select last_insert_id() from dual where " + MYSQL_LOCATION + " = ?", location);
        if (lastId == null) {
            return null;
        }
        change(connection, insert + "values (" + marks + ")", values);
        if (!lastId.get(0).equals("0")) { // the application may still read it
            query(connection, "select last_insert_id(cast(? as unsigned))", lastId.get(0));
        }
        return xid;
    }

    /** On MariaDB and MySQL, gives the rows their final positions. PostgreSQL has a deferred trigger for that. */
    void stamp(Connection connection, List<String> xids) throws SQLException {
        for (int start = 0; start < xids.size(); start += STAMP_ROWS_MAX) {
            List<String> part = xids.subList(start, Math.min(xids.size(), start + STAMP_ROWS_MAX));
            String rows = String.join(", ", Collections.nCopies(part.size(), "(?, 'void:')"));
            try {
                change(connection, STAMP.formatted(name, "values " + rows), part);
            } catch (SQLException e) {
                if (!ER_UNSTAMPABLE.contains(e.getErrorCode())) {
                    throw e;
                }
                // Such a transaction can insert, but not find its rows again. The leader gives them the positions of these.
                change(connection, "insert into " + name + " (ordering_key, url) values " + rows, part);
            }
        }
    }

    /** On MariaDB and MySQL, whether the transaction still has a row that it has inserted. */
    boolean hasRow(Connection connection, String xid) throws SQLException {
        try {
            return query(connection, "select 1 from " + name + " where xid = ? and url <> 'void:'", xid) != null;
        } catch (SQLException e) {
            if (!ER_UNSTAMPABLE.contains(e.getErrorCode())) {
                throw e;
            }
        }
        // The transaction cannot read the table, but an insert still meets the row.
        change(connection, "savepoint assent_probe", List.of());
        boolean exists = change(connection, "insert ignore into " + name + " (xid, url) values (?, 'void:')", List.of(xid)) == 0;
        change(connection, "rollback to savepoint assent_probe", List.of());
        return exists;
    }

    private String drawXid() {
        byte[] random = new byte[9];
        RANDOM.nextBytes(random);
        return xidPrefix + HexFormat.of().toHexDigits((int) Instant.now().getEpochSecond())
                + Base64.getEncoder().encodeToString(random).replace('+', '0').replace('/', '1');
    }

    private static String writeObject(Map<String, ?> members) {
        return members.isEmpty() ? null : Payload.writeJson(members);
    }

    static int change(Connection connection, String sql, List<?> values) throws SQLException {
        return OwnSql.OTHER.run(() -> Queries.change(connection, sql, values.toArray()));
    }

    /** The first row, or null. */
    static List<String> query(Connection connection, String sql, Object... values) throws SQLException {
        return OwnSql.OTHER.run(() -> Queries.findRow(connection, sql, values));
    }
}
