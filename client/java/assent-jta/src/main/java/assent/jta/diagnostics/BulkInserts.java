package assent.jta.diagnostics;

import assent.client.internal.Queries;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Set;

/**
 * Not part of the API. MariaDB loads an empty table without an undo record for each row if its checks are off. After an error it
 * therefore undoes all writes of the transaction, which stays open and keeps its savepoints.
 */
public final class BulkInserts {
    public static final String WARNING = "an insert has failed while unique_checks and foreign_key_checks are off. If its table "
            + "was empty, MariaDB has undone all earlier writes, but the transaction can still commit. Let that exception pass";
    /** A duplicate key, of one row and of several. */
    private static final Set<Integer> ERRORS = Set.of(1062, 1180);

    private BulkInserts() {
    }

    /** Call it right after the error. */
    public static boolean mayHaveUndoneWrites(Connection connection, SQLException error) {
        if (!ERRORS.contains(error.getErrorCode())) {
            return false;
        }
        try {
            return Queries.findRow(connection, "select 1 from dual where not (@@unique_checks or @@foreign_key_checks) "
                    + "and version() like '%MariaDB%'") != null;
        } catch (SQLException e) {
            error.addSuppressed(e);
            return false;
        }
    }
}
