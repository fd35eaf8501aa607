package assent.client.internal;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;

/** Not part of the API. Reads what MariaDB or MySQL says about the rollback that a connection has just run. */
public final class RollbackWarnings {
    private static final int INCOMPLETE_ROLLBACK = 1196;

    private RollbackWarnings() {
    }

    /** Whether it has left changes in a table of an engine such as MyISAM. */
    public static boolean hasKeptChanges(Connection connection) {
        boolean isFound = false;
        try (Statement statement = connection.createStatement(); ResultSet warnings = statement.executeQuery("show warnings")) {
            while (warnings.next()) {
                isFound |= warnings.getInt(2) == INCOMPLETE_ROLLBACK;
            }
            if (isFound) { // MariaDB keeps its warnings until a statement uses a table
                statement.execute("do (select 1 from (select 1) as one)");
            }
        } catch (SQLException e) {
            System.getLogger("assent.client").log(System.Logger.Level.DEBUG, "Cannot read the warnings of a rollback", e);
        }
        return isFound;
    }
}
