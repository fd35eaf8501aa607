package assent.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;

/** The fallback of an outbox that has no usable table: each message is prepared at the cluster, and has a guard row. */
final class OutboxPreparer {
    private static final Duration SUBMIT_TIMEOUT = Duration.ofSeconds(5);
    private static final int ER_NEWER_THAN_SNAPSHOT = 1412;

    private final AssentClient client;
    private final String resource;
    /** The cluster's names for the database's tables; null until the first message. */
    private volatile JsonNode tables;

    record Prepared(String xid, boolean hasKey) {
    }

    OutboxPreparer(AssentClient client, String resource) {
        this.client = client;
        this.resource = resource;
    }

    /** Adds the message to {@code pending} as soon as the cluster has it, and returns its xid. */
    String send(Connection connection, Map<String, Object> fields, List<Prepared> pending) throws SQLException {
        fields.put("resource", resource);
        JsonNode known = tables;
        JsonNode prepared;
        try {
            known = known != null ? known : setUp();
            prepared = prepare(connection, known, fields);
        } catch (AssentException e) {
            if (e.code().equals("INVALID") && fields.get("waitFor") == null && fields.remove("waitForBranch") != null) {
                return send(connection, fields, pending); // below feature level 22
            }
            if (!e.code().equals("CONFLICT") || known == null) {
                throw e;
            }
            known = setUp(); // the database may have moved since the cluster last identified it
            prepared = prepare(connection, known, fields);
        }
        String xid = prepared.required("xid").asText();
        pending.add(new Prepared(xid, fields.get("orderingKey") != null));
        OutboxTable.change(connection, "insert into " + known.required("guardTable").asText()
                + " (xid, branch, state, token) values (?, '00', 1, 0)", List.of(prepared.required("guardKey").asText()));
        return xid;
    }

    void requeue(List<Prepared> messages) {
        for (Prepared message : messages) {
            if (message.hasKey()) {
                post(client, "/transaction/message/requeue", Map.of("xid", message.xid()));
            }
        }
    }

    /** After any end of the transaction; the leader then looks for the guard rows. */
    void submit(List<Prepared> messages) {
        for (Prepared message : messages) {
            try {
                client.withTimeout(SUBMIT_TIMEOUT).post("/transaction/message", Map.of("xid", message.xid()));
            } catch (AssentException e) {
                if (e.code().equals("TXN_NOT_FOUND")) {
                    OutboxWriter.LOG.log(Level.ERROR,
                            "The cluster has lost the message {0}, as in a restore, so it is not delivered", message.xid());
                } else if (!e.code().equals("TXN_DECIDED")) {
                    OutboxWriter.LOG.log(Level.WARNING,
                            "The cluster will decide {0} and the messages after it at their timeout: {1}",
                            message.xid(), e.getMessage());
                    return;
                }
            }
        }
    }

    private JsonNode setUp() {
        JsonNode names = post(client, "/resource/" + AssentClient.encode(resource) + "/outbox", Map.of());
        tables = names;
        return names;
    }

    /** The identity and the location. A snapshot that is older than the identity has only the location as its proof. */
    private static List<String> identify(Connection connection, JsonNode names) throws SQLException {
        String expected = names.path("location").asText();
        String location = expected.isEmpty() ? "null"
                : GuardRows.isPostgresql(connection) ? OutboxTable.POSTGRESQL_LOCATION : OutboxTable.MYSQL_LOCATION;
        try {
            List<String> row = OutboxTable.query(connection,
                    "select identity, " + location + " from " + names.required("identityTable").asText() + " where id = 1");
            if (row != null) {
                return row;
            }
        } catch (SQLException e) {
            if (e.getErrorCode() != ER_NEWER_THAN_SNAPSHOT) {
                throw e;
            }
        }
        if (names.has("identity") && expected.equals(OutboxTable.query(connection, "select " + location).get(0))) {
            return List.of(names.get("identity").asText(), expected);
        }
        throw new SQLException("this transaction cannot read the identity of its database");
    }

    private JsonNode prepare(Connection connection, JsonNode names, Map<String, Object> fields) throws SQLException {
        try {
            List<String> row = identify(connection, names);
            fields.putAll(Json.object("databaseIdentity", row.get(0), "databaseLocation", row.get(1)));
        } catch (SQLException e) {
            tables = null;
            throw refuseConnection(resource, e);
        }
        return post(client, "/transaction/message/prepare", fields);
    }

    static AssentException refuseConnection(String resource, SQLException cause) {
        return new AssentException("INVALID",
                "cannot verify that the connection is to " + resource + ": " + cause.getMessage(), cause);
    }

    /** None of an outbox's requests can cause a delivery, so their outcome is never in question. */
    static JsonNode post(AssentClient client, String path, Map<String, ?> fields) {
        try {
            return client.post(path, fields);
        } catch (OutcomeUnknownException e) {
            throw new AssentException("UNREACHABLE", "the cluster did not respond to " + path, e);
        }
    }
}
