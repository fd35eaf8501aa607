package assent.client;

import assent.client.internal.WaitingMessages;
import assent.client.internal.XaTransaction;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import java.util.regex.Pattern;

/**
 * Sends messages from inside the open transactions of a registered database, as rows of its outbox table. It is thread-safe.
 * With Spring, use {@code assent.spring.Outbox}, which makes these calls at the right times.
 */
public final class OutboxWriter {
    static final System.Logger LOG = System.getLogger("assent.client");
    /** How long the cluster may take before the database's own record of the table is used. */
    private static final Duration ASK_TIMEOUT = Duration.ofSeconds(2);
    /** After a refusal, the table is not asked for again for so long. */
    private static final long FALLBACK_NANOS = Duration.ofSeconds(60).toNanos();
    /** The leader polls often for longer than this after a notification. */
    private static final long NOTIFY_NANOS = Duration.ofMillis(200).toNanos();
    private static final Set<String> OLD_CLUSTER = Set.of("NO_ROUTE", "UNSUPPORTED", "UPGRADE_PENDING");
    /** While a namespace moves, its table passes to another cluster, and takes rows all the while. */
    private static final Set<String> UNAVAILABLE = Set.of("UNREACHABLE", "NO_LEADER", "NOT_LEADER", "BUSY", "SHUTDOWN", "STOPPED",
            "NO_SPACE", "PROTOCOL", "NAMESPACE_CLOSED", "NAMESPACE_MOVED");
    private static final Set<String> NO_TABLE_STATES = Set.of("42P01", "3F000");
    private static final Pattern TRACEPARENT = Pattern.compile("00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}");
    private static final Pattern TRACESTATE = Pattern.compile("[ -~]{1,512}");

    private final AssentClient client;
    private final String resource;
    private final Function<Object, String> json;
    private final OutboxPreparer preparer;
    private final Set<String> warnings = ConcurrentHashMap.newKeySet();
    private final AtomicLong notifyTime = new AtomicLong(System.nanoTime());
    private volatile long fallbackEnd = System.nanoTime();
    /** Since when no transaction has seen the table, or null. */
    private volatile Long firstMiss;
    private volatile OutboxTable table;
    /** The cluster is known to be at that feature level. */
    private volatile boolean isAtLevel16;

    public OutboxWriter(AssentClient client, String resource) {
        this(client, resource, Payload::writeJson);
    }

    /** {@code json} writes the payloads that are neither bytes nor a {@link Payload}. */
    public OutboxWriter(AssentClient client, String resource, Function<Object, String> json) {
        this.client = Objects.requireNonNull(client, "client");
        this.resource = Objects.requireNonNull(resource, "resource");
        this.json = Objects.requireNonNull(json, "json");
        this.preparer = new OutboxPreparer(client, resource);
    }

    /** The messages of one transaction; it starts empty and makes no request. */
    public Batch batch() {
        return new Batch();
    }

    /** The messages of one transaction, for one thread. */
    public final class Batch {
        private final Set<String> rowKeys = new HashSet<>();
        private final List<String> unstamped = new ArrayList<>();
        private final List<OutboxPreparer.Prepared> prepared = new ArrayList<>();
        private int requeued;
        private boolean ordered;
        /** Null until it has a row. */
        private OutboxTable used;
        private Connection lastConnection;

        private Batch() {
        }

        /**
         * Delivers the step if and only if the connection's open transaction commits, and returns the message's xid. In a guarded
         * try or action the message also waits for that call's transaction, unless the step has the option {@code independent}.
         *
         * @param key messages with the same key are delivered in order; null for none
         */
        public String send(Connection connection, String key, Step step) throws SQLException {
            return sendWithKey(connection, key, step);
        }

        /** The same with a key that is a {@code byte[]}, a {@code ByteBuffer}, or an object whose text is the key. */
        public String sendWithKey(Connection connection, Object key, Step step) throws SQLException {
            if (connection.getAutoCommit()) {
                throw new IllegalStateException("a message needs an open transaction, but the connection is in auto-commit");
            }
            OutboxMessage message = new OutboxMessage(key, step, json);
            Call call = message.isIndependent ? null : findCall(connection);
            XaTransaction xa = message.isIndependent || !connection.isWrapperFor(XaTransaction.class) ? null
                    : connection.unwrap(XaTransaction.class);
            String parent = call != null ? call.xid() : xa != null && xa.stepOwner() != null ? xa.stepOwner()
                    : message.isIndependent ? null : message.parent;
            lastConnection = connection;
            ordered |= key != null;
            String branch = call != null ? call.branch() : xa != null && parent == null ? xa.xid() : null;
            String xid = sendRow(connection, message, parent, branch);
            if (xid != null) {
                return xid;
            }
            Map<String, Object> fields = Json.object("orderingKey", message.orderingKey, "steps",
                    List.of(message.buildStep(isAtLevel16)));
            if (isAtLevel16) {
                fields.putAll(Json.object("waitFor", parent, "waitForBranch", branch));
            } else if (parent != null) {
                warnOnce("Until the cluster is at feature level 16, a global rollback does not stop a message");
            }
            if (message.isTombstone() && !isAtLevel16 && message.url.startsWith("kafka:")) {
                warnOnce("This cluster cannot send a tombstone, so the payload null becomes an empty value");
            }
            return preparer.send(connection, fields, prepared);
        }

        /** Null: the message has to be prepared. That must not happen after a row of its key, which it would pass. */
        private String sendRow(Connection connection, OutboxMessage message, String parent, String branch) throws SQLException {
            OutboxTable known = used != null ? used : table;
            OutboxTable target = known;
            String xid = known == null ? null : insert(connection, known, message, parent, branch);
            if (xid == null) {
                target = findTable(connection, known);
                xid = target == null || target.equals(known) ? null : insert(connection, target, message, parent, branch);
            }
            if (xid == null && rowKeys.contains(message.orderingKey)) {
                throw new AssentException("CONFLICT",
                        "the outbox table of " + resource + " has changed during the transaction", null);
            }
            if (xid != null) {
                used = target;
                firstMiss = null;
            } else if (System.nanoTime() - fallbackEnd >= 0) {
                noteMiss();
            }
            if (xid != null && message.orderingKey != null) {
                rowKeys.add(message.orderingKey);
                if (!GuardRows.isPostgresql(connection)) {
                    unstamped.add(xid);
                }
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

        /** Whether {@link #requeueMessages} has work, which it has only without a usable table. */
        public boolean needsRequeue() {
            return prepared.subList(requeued, prepared.size()).stream().anyMatch(OutboxPreparer.Prepared::hasKey);
        }

        /** The part of {@link #beforeCommit} that uses the transaction's connection. */
        public void stampRows(Connection connection) throws SQLException {
            if (needsStamp()) {
                used.stamp(connection, unstamped);
                unstamped.clear();
            }
        }

        /** The part of {@link #beforeCommit} that uses the cluster. */
        public void requeueMessages() {
            preparer.requeue(prepared.subList(requeued, prepared.size()));
            requeued = prepared.size();
        }

        /** Call this last before the commit, which makes the order of each key the commit order. If it throws, roll back. */
        public void beforeCommit() {
            try {
                stampRows(lastConnection);
            } catch (SQLException e) {
                throw new AssentException("CONFLICT", "the messages could not be ordered: " + e.getMessage(), e);
            }
            requeueMessages();
        }

        /** Call this after any end of the transaction. Without it, the cluster finds the messages a little later. */
        public void afterCompletion() {
            if (used != null) {
                notifyLeader(used);
            }
            preparer.submit(prepared);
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
        Map<String, String> trace = client.getTraceContext();
        String state = trace.getOrDefault("tracestate", "");
        Map<String, String> options = !TRACEPARENT.matcher(trace.getOrDefault("traceparent", "")).matches() ? Map.of()
                : TRACESTATE.matcher(state).matches() ? Map.of("traceparent", trace.get("traceparent"), "tracestate", state)
                : Map.of("traceparent", trace.get("traceparent"));
        try {
            return target.insert(connection, message, options, parent, branch);
        } catch (SQLException e) {
            table = null; // it may have been dropped
            if (NO_TABLE_STATES.contains(String.valueOf(e.getSQLState()))) {
                throw OutboxPreparer.refuseConnection(resource, e);
            }
            throw e;
        }
    }

    /** Null: this transaction cannot use one. {@code known} has refused a row, or is null. */
    private OutboxTable findTable(Connection connection, OutboxTable known) throws SQLException {
        if (System.nanoTime() - fallbackEnd < 0) {
            return null;
        }
        try {
            OutboxTable found = known == null ? null : known.findNewOwner(connection);
            found = found != null ? found : createTable(connection);
            if (found != null) {
                table = found;
            }
            return found;
        } catch (OutboxTable.Denied denied) {
            isAtLevel16 = true;
            fallBack("grant its account " + denied.getMessage());
        } catch (AssentException e) {
            if (!OLD_CLUSTER.contains(e.code()) && !e.code().equals("CONFLICT") && !e.code().equals("LIMIT")) {
                throw e;
            }
            isAtLevel16 = !OLD_CLUSTER.contains(e.code());
            fallBack(isAtLevel16 ? e.getMessage() : "the cluster is not at feature level 16");
        }
        return null;
    }

    /** The cluster is asked first, since a table's record may be that of a cluster that no longer exists. */
    private OutboxTable createTable(Connection connection) throws SQLException, OutboxTable.Denied {
        JsonNode created;
        try {
            created = post(client.withTimeout(ASK_TIMEOUT), resource, "create");
        } catch (AssentException e) {
            if (!UNAVAILABLE.contains(e.code())) {
                throw e;
            }
            OutboxTable recorded = OutboxTable.read(connection, client.namespace(), null);
            if (recorded != null && recorded.resource().equals(resource)) {
                return recorded;
            }
            created = post(client, resource, "create");
        }
        isAtLevel16 = true;
        OutboxTable found = OutboxTable.read(connection, client.namespace(), created.required("table").asText());
        return found != null && found.xidPrefix().equals(created.required("xidPrefix").asText()) ? found : null;
    }

    private static JsonNode post(AssentClient client, String resource, String verb) {
        return OutboxPreparer.post(client, "/resource/" + AssentClient.encode(resource) + "/outbox/" + verb, Map.of());
    }

    private void fallBack(String reason) {
        table = null;
        fallbackEnd = System.nanoTime() + FALLBACK_NANOS;
        warnOfPreparing(reason);
    }

    /** The first send creates the table, so the transactions that are open at that time may not see it. */
    private void noteMiss() {
        Long first = firstMiss;
        if (first == null) {
            firstMiss = System.nanoTime();
            LOG.log(Level.INFO, "A transaction cannot see the outbox table of {0}, which may be newer than its snapshot, so its "
                    + "message is prepared at the cluster", resource);
        } else if (System.nanoTime() - first >= FALLBACK_NANOS) {
            warnOfPreparing("for a minute, no transaction has seen its table");
        }
    }

    private void warnOfPreparing(String reason) {
        warnOnce("The outbox of " + resource + " needs the cluster for each commit, and a restore of the cluster loses the "
                + "undelivered messages that are newer than its backup: " + reason);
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
                post(client.withTimeout(ASK_TIMEOUT), target.resource(), "notify");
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
