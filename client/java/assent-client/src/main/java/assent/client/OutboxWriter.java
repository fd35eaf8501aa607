package assent.client;

import assent.client.internal.OwnSql;
import assent.client.internal.WaitingMessages;
import assent.client.internal.XaTransaction;
import assent.client.internal.global.Simulation;
import assent.client.internal.global.Xids;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;

/**
 * Sends messages from inside the open transactions of a registered database, as rows of its outbox table. It is thread-safe.
 * With Spring, use {@code assent.spring.Outbox}, which makes these calls at the right times.
 *
 * <p>Create one writer, and take a {@link #batch} from it for each transaction. Call the batch's {@code send()} for each message,
 * its {@code beforeCommit()} just before the commit, and its {@code afterCompletion()} after any end.
 */
public final class OutboxWriter {
    static final System.Logger LOG = System.getLogger("assent.client");
    /** How long the cluster may take before the database's own record of the table is used. */
    private static final Duration ASK_TIMEOUT = Duration.ofSeconds(2);
    /** The leader polls often for longer than this after a notification. */
    private static final long NOTIFY_NANOS = Duration.ofMillis(200).toNanos();
    /** While a namespace moves, its table passes to another cluster, and takes rows all the while. */
    private static final Set<String> UNAVAILABLE = Set.of("UNREACHABLE", "NO_LEADER", "NOT_LEADER", "BUSY", "SHUTDOWN", "STOPPED",
            "NO_SPACE", "PROTOCOL", "NAMESPACE_CLOSED", "NAMESPACE_MOVED");
    private static final String DISCARDED = "";
    private static final Set<String> NO_TABLE_STATES = Set.of("42P01", "3F000", "42S02");

    private final AssentClient client;
    private final String resource;
    private final Function<Object, String> json;
    private final Set<String> warnings = ConcurrentHashMap.newKeySet();
    private final AtomicLong notifyTime = new AtomicLong(System.nanoTime());
    private volatile OutboxTable table;

    public OutboxWriter(AssentClient client, String resource) {
        this(client, resource, Payload::writeJson);
    }

    /** {@code json} writes the payloads that are neither bytes nor a {@link Payload}. */
    public OutboxWriter(AssentClient client, String resource, Function<Object, String> json) {
        this.client = Objects.requireNonNull(client, "client");
        this.resource = Objects.requireNonNull(resource, "resource");
        this.json = Objects.requireNonNull(json, "json");
    }

    /** The messages of one transaction; it starts empty and makes no request. */
    public Batch batch() {
        return new Batch();
    }

    /** The messages of one transaction, for one thread. */
    public final class Batch {
        private final List<String> unstamped = new ArrayList<>();
        private boolean ordered;
        /** Null until it has a row. */
        private OutboxTable used;
        private Connection lastConnection;
        private String lastProcessRow;

        private Batch() {
        }

        /**
         * Delivers the step if and only if the connection's open transaction commits, and returns the message's xid. In a guarded
         * try or action the message also waits for that call's transaction, unless the step has the option {@code independent}.
         * If a try has sent such a message, those of its cancel with the same URL, or with the option {@code revocation}, are
         * discarded too, unless a later message of their key has left. Without a key their xid is empty. The cancel's other
         * messages are then parked for an operator.
         *
         * @param key messages with the same key are delivered in order; null for none
         */
        public String send(Connection connection, String key, Step step) throws SQLException {
            return sendWithKey(connection, key, step);
        }

        /** The same with a key that is a {@code byte[]}, a {@code ByteBuffer}, or an object whose text is the key. */
        public String sendWithKey(Connection connection, Object key, Step step) throws SQLException {
            return write(connection, new OutboxMessage(key, step, json));
        }

        /** Runs the saga if and only if the connection's open transaction commits. Its row waits as a message does. */
        public void startSaga(Connection connection, Saga saga) throws SQLException {
            write(connection, new OutboxMessage(saga, client.senderKeys));
        }

        /** Not part of the API. Has {@code POST /process/VERB} applied if and only if the open transaction commits. */
        public void writeProcessRow(Connection connection, String verb, String id, String request) throws SQLException {
            requireTransaction(connection);
            Call call = WaitingMessages.findUndecidedCall(connection);
            if (call != null && call.mayBeRefused()) {
                throw new AssentException("UNSUPPORTED", "a step cannot " + verb + " a process, because its compensation could "
                        + "not undo that. Do it in the transaction that calls the step", null);
            }
            lastConnection = connection;
            ordered = true;
            lastProcessRow = sendRow(connection, new OutboxMessage(verb, id, request), null, null);
        }

        /** Not part of the API. Returns the query whether the last of those rows has outlasted all rollbacks to a savepoint. */
        public OwnSql.Work<Boolean> watchLastRow() throws SQLException {
            Connection connection = lastConnection;
            String xid = lastProcessRow;
            if (used == null) { // a test has recorded it
                return () -> true;
            } else if (!GuardRows.isPostgresql(connection)) {
                return () -> used.hasRow(connection, xid);
            }
            // A sender need not be allowed to read the table, and a local setting has the same fate as the row.
            OutboxTable.query(connection, "select pg_catalog.set_config('assent.row', ?, true)", xid);
            return () -> OutboxTable.query(connection, "select 1 where pg_catalog.current_setting('assent.row') = ?", xid)
                    != null;
        }

        private static void requireTransaction(Connection connection) throws SQLException {
            if (connection.getAutoCommit()) {
                throw new IllegalStateException("a message needs an open transaction, but the connection is in auto-commit");
            }
        }

        private String write(Connection connection, OutboxMessage message) throws SQLException {
            requireTransaction(connection);
            WaitingMessages.Undo undo = message.isIndependent ? null
                    : WaitingMessages.findUndo(connection, message.url, message.isRevocation, GuardRows.isPostgresql(connection));
            if (undo != null && undo.needsKey() && message.orderingKey == null) {
                return DISCARDED;
            }
            lastConnection = connection;
            ordered |= message.orderingKey != null;
            if (undo != null) {
                return sendRow(connection, message, undo.parent(), undo.branch());
            }
            Call call = message.isIndependent ? null : findCall(connection);
            if (call != null && call.op().equals("try")) { // an action's message may leave at once, which its call does not say
                return sendRow(connection, message, call.xid(),
                        WaitingMessages.recordMessage(connection, call, message.url, GuardRows.isPostgresql(connection)));
            }
            XaTransaction xa = message.isIndependent || !connection.isWrapperFor(XaTransaction.class) ? null
                    : connection.unwrap(XaTransaction.class);
            String parent = call != null ? call.xid() : xa != null && xa.stepOwner() != null ? xa.stepOwner()
                    : message.isIndependent ? null : message.parent;
            String branch = call != null ? call.branch() : xa != null && parent == null ? xa.xid() : null;
            return sendRow(connection, message, parent, branch);
        }

        private String sendRow(Connection connection, OutboxMessage message, String parent, String branch) throws SQLException {
            if (Simulation.CURRENT.isBound()) {
                SentMessage sent = message.describe(Objects.requireNonNullElseGet(message.sagaXid, Xids::makeXid));
                Simulation.CURRENT.get().recordRow(sent, parent);
                return sent.xid();
            }
            OutboxTable known = used != null ? used : table;
            String xid = known == null ? null : insert(connection, known, message, parent, branch);
            if (xid == null) {
                known = findTable(connection, known);
                xid = insert(connection, known, message, parent, branch);
            }
            if (xid == null) {
                throw refuseConnection(null);
            }
            used = known;
            if (message.orderingKey != null && !GuardRows.isPostgresql(connection)) {
                unstamped.add(xid);
            }
            return xid;
        }

        /** Whether a message has a key. */
        public boolean isOrdered() {
            return ordered;
        }

        /** Whether {@link #stampRows} has work, which it has only on MariaDB and MySQL. */
        public boolean needsStamp() {
            return !unstamped.isEmpty();
        }

        /** Like {@link #beforeCommit}, for a caller that has the transaction's connection. */
        public void stampRows(Connection connection) throws SQLException {
            if (needsStamp()) {
                used.stamp(connection, unstamped);
                unstamped.clear();
            }
        }

        /** Call this last before the commit, which makes the order of each key the commit order. If it throws, roll back. */
        public void beforeCommit() {
            try {
                stampRows(lastConnection);
            } catch (SQLException e) {
                throw new AssentException("CONFLICT", "the messages could not be ordered: " + e.getMessage(), e);
            }
        }

        /** Call this after any end of the transaction. Without it, the cluster finds the messages a little later. */
        public void afterCompletion() {
            if (used != null) {
                notifyLeader(used);
            }
        }
    }

    private Call findCall(Connection connection) {
        Call call = WaitingMessages.findUndecidedCall(connection);
        if (call != null && !call.namespace().equals(client.namespace())) {
            warnOnce("A message cannot wait for a transaction of another namespace than that of the outbox's client");
            return null;
        }
        return call;
    }

    private String insert(Connection connection, OutboxTable target, OutboxMessage message, String parent, String branch)
            throws SQLException {
        try {
            return target.insert(connection, message, client.getTraceContext(), client.senderKeys, parent, branch);
        } catch (SQLException e) {
            table = null; // it may have been dropped
            if (NO_TABLE_STATES.contains(String.valueOf(e.getSQLState()))) {
                throw refuseConnection(e);
            }
            throw e;
        }
    }

    private AssentException refuseConnection(SQLException cause) {
        return new AssentException("INVALID", "the connection does not lead to the outbox table of " + resource + ". Use the "
                + "database that is registered under that name. If the table has been dropped or claimed during the "
                + "transaction, repeat the transaction", cause);
    }

    /** {@code known} has refused a row, or is null. Throws with the remedy if this transaction can use no table. */
    private OutboxTable findTable(Connection connection, OutboxTable known) throws SQLException {
        try {
            OutboxTable found = known == null ? null : known.findNewOwner(connection);
            found = found != null ? found : createTable(connection);
            if (found.owners() != null) {
                table = found;
            }
            return found;
        } catch (OutboxTable.Denied denied) {
            throw new AssentException("FORBIDDEN", "the outbox of " + resource + " cannot write its row: grant the connection's "
                    + "account " + denied.getMessage(), null);
        }
    }

    /** The cluster is asked first, since a table's record may be that of a cluster that no longer exists. */
    private OutboxTable createTable(Connection connection) throws SQLException, OutboxTable.Denied {
        JsonNode created;
        try {
            created = post(client.withTimeout(ASK_TIMEOUT), resource, "create");
        } catch (AssentException e) {
            if (e.code().equals("CONFLICT") || e.code().equals("LIMIT")) {
                throw new AssentException(e.code(), "the outbox of " + resource + " has no usable table. Remove the cause, and "
                        + "run `assentctl outbox create " + resource + "`: " + e.getMessage(), e);
            } else if (!UNAVAILABLE.contains(e.code())) {
                throw e;
            }
            OutboxTable recorded = OutboxTable.read(connection, client.namespace(), null);
            if (recorded != null && recorded.resource().equals(resource)) {
                return recorded;
            }
            created = post(client.failFast(Long.MAX_VALUE), resource, "create");
        }
        String name = created.required("table").asText();
        String prefix = created.required("xidPrefix").asText();
        String location = created.path("location").asText();
        OutboxTable found = location.isEmpty() || GuardRows.isPostgresql(connection) ? readCreatedTable(connection, name, prefix)
                : OutboxTable.locate(connection, client.namespace(), name, created.required("resource").asText(), prefix,
                        location);
        if (found == null || !found.xidPrefix().equals(prefix)) {
            throw refuseConnection(null);
        }
        return found;
    }

    private OutboxTable readCreatedTable(Connection connection, String name, String prefix)
            throws SQLException, OutboxTable.Denied {
        OutboxTable found = OutboxTable.read(connection, client.namespace(), name);
        if (found != null) {
            return found;
        }
        // The first send creates the table, and the transaction's snapshot may be older.
        String location = client.get("/resource/" + AssentClient.encode(resource) + "/kind").path("location").asText();
        return OutboxTable.assume(connection, name, resource, prefix, location);
    }

    /** None of an outbox's requests can cause a delivery, so their outcome is never in question. */
    private static JsonNode post(AssentClient client, String resource, String verb) {
        try {
            return client.post("/resource/" + AssentClient.encode(resource) + "/outbox/" + verb, Map.of());
        } catch (OutcomeUnknownException e) {
            throw new AssentException("UNREACHABLE", "the cluster did not respond to the outbox of " + resource, e);
        }
    }

    private void warnOnce(String warning) {
        if (warnings.size() < 100 && warnings.add(warning)) {
            LOG.log(Level.WARNING, "{0}", warning);
        }
    }

    private void notifyLeader(OutboxTable target) {
        long now = System.nanoTime();
        long due = notifyTime.get();
        if (now - due < 0 || !notifyTime.compareAndSet(due, now + 2 * ASK_TIMEOUT.toNanos())) {
            return;
        }
        Thread thread = new Thread(() -> {
            try {
                sendNotification(target);
            } finally {
                notifyTime.set(now + NOTIFY_NANOS);
            }
        }, "assent-outbox");
        thread.setDaemon(true);
        thread.start();
    }

    private void sendNotification(OutboxTable target) {
        try {
            try {
                JsonNode notified = post(client.withTimeout(ASK_TIMEOUT), target.resource(), "notify");
                if (!notified.path("xidPrefix").asText().equals(target.xidPrefix())) {
                    table = null; // it has a new owner
                }
            } catch (AssentException e) {
                if (!e.code().equals("NOT_FOUND")) {
                    throw e;
                }
                post(client, resource, "create"); // a restore has lost the table's registration
            }
        } catch (RuntimeException e) {
            if (e instanceof AssentException refusal && refusal.code().equals("NAMESPACE_MOVED")) {
                warnOnce("The rows of " + target.name() + " are delivered later until this client uses their cluster: "
                        + e.getMessage());
            } else if (!(e instanceof AssentException refusal) || !UNAVAILABLE.contains(refusal.code())) {
                table = null;
                LOG.log(Level.ERROR, "The rows of {0} may not be delivered: {1}", target.name(), e.getMessage());
            }
        }
    }
}
