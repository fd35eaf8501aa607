package assent.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * Sends messages from inside the open transactions of a registered database. It is thread-safe. With Spring, use
 * {@code assent.spring.Outbox}, which makes these calls at the right times.
 */
public final class OutboxWriter {
    private static final System.Logger LOG = System.getLogger("assent.client");
    private static final Duration SUBMIT_TIMEOUT = Duration.ofSeconds(5);
    /** As in node/databases/identify.c. */
    private static final String POSTGRESQL_LOCATION = "(select system_identifier || ':' || oid "
            + "from pg_catalog.pg_control_system(), pg_catalog.pg_database where datname = current_database())";
    private static final String MYSQL_LOCATION =
            "sha2(concat_ws(' ', hex(@@hostname), @@port, hex(@@datadir), hex(database())), 256)";

    private final AssentClient client;
    private final String resource;
    /** The cluster's names for the database's tables; null until the first message. */
    private volatile JsonNode tables;

    public OutboxWriter(AssentClient client, String resource) {
        this.client = Objects.requireNonNull(client, "client");
        this.resource = Objects.requireNonNull(resource, "resource");
    }

    /** The messages of one transaction; it starts empty and makes no request. */
    public Batch batch() {
        return new Batch();
    }

    /** The messages of one transaction, for one thread. */
    public final class Batch {
        private final List<String> xids = new ArrayList<>();
        private final List<String> ordered = new ArrayList<>();

        private Batch() {
        }

        /**
         * Delivers the step if and only if the connection's open transaction commits, and returns the message's xid.
         *
         * @param key messages with the same key are delivered in order; null for none
         */
        public String send(Connection connection, String key, Step step) throws SQLException {
            if (connection.getAutoCommit()) {
                throw new IllegalStateException("a message needs an open transaction, but the connection is in auto-commit");
            }
            if (!(step.fields().get("actionUrl") instanceof String url) || url.isEmpty()) {
                throw new IllegalArgumentException("url: the message would have no recipient");
            }
            Map<String, Object> fields = Json.object("steps", List.of(step.fields()), "orderingKey", key, "resource", resource);
            JsonNode known = tables;
            JsonNode prepared;
            try {
                known = known != null ? known : setUp();
                prepared = prepare(connection, known, fields);
            } catch (AssentException e) {
                if (!e.code().equals("CONFLICT") || known == null) {
                    throw e;
                }
                known = setUp(); // the database may have moved since the cluster last identified it
                prepared = prepare(connection, known, fields);
            }
            String xid = prepared.required("xid").asText();
            xids.add(xid);
            if (key != null) {
                ordered.add(xid);
            }
            try (PreparedStatement insert = connection.prepareStatement("insert into " + known.required("guardTable").asText()
                    + " (xid, branch, state, token) values (?, '00', 1, 0)")) {
                insert.setString(1, prepared.required("guardKey").asText());
                insert.executeUpdate();
            }
            return xid;
        }

        /** Whether a message has a key. */
        public boolean isOrdered() {
            return !ordered.isEmpty();
        }

        /** Call this last before the commit, which makes the order of each key the commit order. If it throws, roll back. */
        public void beforeCommit() {
            for (String xid : ordered) {
                post("/transaction/message/requeue", Map.of("xid", xid));
            }
        }

        /** Call this after any end of the transaction. Without it, the cluster finds the outcome seconds later. */
        public void afterCompletion() {
            for (String xid : xids) {
                try {
                    client.withTimeout(SUBMIT_TIMEOUT).post("/transaction/message", Map.of("xid", xid));
                } catch (AssentException e) {
                    if (!e.code().equals("TXN_DECIDED")) {
                        LOG.log(Level.WARNING, "The cluster will decide {0} and the messages after it at their timeout: {1}",
                                xid, e.getMessage());
                        return;
                    }
                }
            }
        }
    }

    private JsonNode setUp() {
        JsonNode names = post("/resource/" + AssentClient.encode(resource) + "/outbox", Map.of());
        tables = names;
        return names;
    }

    private JsonNode prepare(Connection connection, JsonNode names, Map<String, Object> fields) throws SQLException {
        String location = GuardRows.isPostgresql(connection) ? POSTGRESQL_LOCATION : MYSQL_LOCATION;
        try (PreparedStatement select = connection.prepareStatement("select identity, "
                + (names.path("location").asText().isEmpty() ? "null" : location)
                + " from " + names.required("identityTable").asText() + " where id = 1");
                ResultSet row = select.executeQuery()) {
            if (!row.next()) {
                throw new SQLException("the table of its identity has no row");
            }
            fields.putAll(Json.object("databaseIdentity", row.getString(1), "databaseLocation", row.getString(2)));
        } catch (SQLException e) {
            tables = null;
            throw new AssentException("INVALID",
                    "cannot verify that the connection is to " + resource + ": " + e.getMessage(), e);
        }
        return post("/transaction/message/prepare", fields);
    }

    /** None of these requests can cause a delivery, so their outcome is never in question. */
    private JsonNode post(String path, Map<String, ?> fields) {
        try {
            return client.post(path, fields);
        } catch (OutcomeUnknownException e) {
            throw new AssentException("UNREACHABLE", "the cluster did not respond to " + path, e);
        }
    }
}
