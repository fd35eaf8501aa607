package assent.jta.internal.sql;

import assent.client.internal.Queries;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.Resource;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;

/** MariaDB and MySQL: the cluster can finish only the branches of the server that has its registered database. */
final class IdentityCheck {
    private static final String TABLE = "assent_database";
    private static final int ACCESS_DENIED = 1142;
    private static final int NO_SUCH_TABLE = 1146;

    private enum Finding { SAME, DIFFERENT, UNKNOWN }

    private final Resource resource;
    private final AtomicBoolean warned = new AtomicBoolean();
    /** The last success. A registration is a new object whenever it has been fetched again. */
    private volatile JsonNode passed;

    IdentityCheck(Resource resource) {
        this.resource = resource;
    }

    /** The identity is empty until the cluster has stored one. {@code catalog} is the database after the login, or null. */
    void verify(JsonNode registration, Connection connection, String catalog) throws SQLException {
        String identity = registration.path("identity").asText();
        if (registration == passed || identity.isEmpty() || catalog == null) {
            return;
        }
        Finding finding = compare(connection, catalog, identity);
        if (finding == Finding.UNKNOWN && !warned.getAndSet(true)) {
            JtaSupport.LOG.log(Level.WARNING, "Cannot verify that the pool {0} leads to the registered database. Grant its user "
                    + "SELECT on {1}.{2}", resource.name, ServerSession.quoteMysql(catalog), TABLE);
        }
        if (finding == Finding.DIFFERENT && !isOnServer(connection, identity)) {
            resource.forgetRegistration(); // an operator may correct it
            throw new SQLException("this connection is to another database than the one that is registered as " + resource.name
                    + ", so the cluster could not finish a branch: " + ServerSession.quoteMysql(catalog) + "." + TABLE
                    + " does not have the identity " + identity + ". Correct the URL or the registration", "42000");
        }
        passed = registration;
    }

    /** An XA branch belongs to the server, so the connection may have begun in another of its databases. */
    private static boolean isOnServer(Connection connection, String identity) throws SQLException {
        for (List<String> row : Queries.listRows(connection,
                "select table_schema from information_schema.tables where table_name = ?", TABLE)) {
            if (compare(connection, row.get(0), identity) == Finding.SAME) {
                return true;
            }
        }
        return false;
    }

    private static Finding compare(Connection connection, String catalog, String identity) throws SQLException {
        try {
            String sql = "select identity from " + ServerSession.quoteMysql(catalog) + "." + TABLE + " where id = 1";
            return List.of(identity).equals(Queries.findRow(connection, sql)) ? Finding.SAME : Finding.DIFFERENT;
        } catch (SQLException e) {
            return switch (e.getErrorCode()) {
                case NO_SUCH_TABLE -> Finding.DIFFERENT;
                case ACCESS_DENIED -> Finding.UNKNOWN;
                default -> throw e;
            };
        }
    }
}
