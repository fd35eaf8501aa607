package assent.client.internal;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** Not part of the API. Runs the library's own statements. A row has the texts of its columns. */
public final class Queries {
    /** With an asynchronous commit, a crash of PostgreSQL would lose work that has been reported as done. It is never null. */
    public static final String DURABLE = "case pg_catalog.current_setting('synchronous_commit') when 'off' "
            + "then pg_catalog.set_config('synchronous_commit', 'on', true) else '' end";

    private Queries() {
    }

    /** The first row, or null. */
    public static List<String> findRow(Connection connection, String sql, Object... values) throws SQLException {
        List<List<String>> rows = listRows(connection, sql, values);
        return rows.isEmpty() ? null : rows.getFirst();
    }

    public static List<List<String>> listRows(Connection connection, String sql, Object... values) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(sql)) {
            return listRows(statement, values);
        }
    }

    public static List<List<String>> listRows(PreparedStatement statement, Object... values) throws SQLException {
        List<List<String>> rows = new ArrayList<>();
        bind(statement, values).execute();
        for (ResultSet result = statement.getResultSet(); result.next();) {
            String[] row = new String[result.getMetaData().getColumnCount()];
            for (int i = 0; i < row.length; i++) {
                row[i] = result.getString(i + 1);
            }
            rows.add(Arrays.asList(row));
        }
        return rows;
    }

    /** Returns the number of rows. */
    public static int change(Connection connection, String sql, Object... values) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(sql)) {
            return bind(statement, values).executeUpdate();
        }
    }

    public static PreparedStatement bind(PreparedStatement statement, Object... values) throws SQLException {
        for (int i = 0; i < values.length; i++) {
            statement.setObject(i + 1, values[i]);
        }
        return statement;
    }

    /** Ends the session, as after a statement that the driver may have stopped in the middle of a message. */
    public static void discard(Connection connection, Throwable cause) {
        try {
            connection.abort(Runnable::run);
        } catch (SQLException | RuntimeException e) {
            if (e != cause) {
                cause.addSuppressed(e);
            }
        }
    }
}
