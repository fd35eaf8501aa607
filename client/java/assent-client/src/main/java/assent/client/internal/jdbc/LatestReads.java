package assent.client.internal.jdbc;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.function.Supplier;

/** Not part of the API. Lets a query that Hibernate prepares for the library see the latest rows, on any pool. */
public final class LatestReads {
    /** Whether the query locks at PostgreSQL too. Unbound outside {@link #run}. */
    private static final ScopedValue<Boolean> LOCKS = ScopedValue.newInstance();

    private LatestReads() {
    }

    /** MariaDB and MySQL bypass their snapshot only for a lock. With {@code locks}, PostgreSQL waits for a running change. */
    public static <T> T run(boolean locks, Supplier<T> query) {
        return ScopedValue.where(LOCKS, locks).call(query::get);
    }

    /** Returns the statement to prepare instead of {@code sql}. PostgreSQL cannot lock every join. */
    public static String addLock(Connection connection, String sql) throws SQLException {
        boolean isQuery = LOCKS.isBound() && sql.matches(Jdbc.LEADING + "select\\b.*");
        ServerWrites server = isQuery ? ServerWrites.find(connection) : null;
        if (server == null) {
            return sql;
        } else if (!server.isPostgresql()) {
            return sql + " for update";
        }
        return LOCKS.get() && sql.matches(Jdbc.LEADING + "select\\b(?!.*\\b(?:join|select)\\b).*")
                ? sql + " for no key update" : sql;
    }
}
