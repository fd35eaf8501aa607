package assent.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;

/** A reliable message: calls that are retried until they succeed. */
public final class Message {
    private static final System.Logger LOG = System.getLogger("assent.client");

    private final AssentClient client;
    private final String xid;
    private final List<Map<String, Object>> steps = new ArrayList<>();
    private final Map<String, Object> fields;

    Message(AssentClient client, String xid) {
        this.client = client;
        this.xid = xid;
        this.fields = Json.object("xid", xid, "steps", steps);
    }

    public Message step(Step step) {
        steps.add(step.buildFields());
        return this;
    }

    /** Sets any field of a message in the HTTP API, such as {@code delayMs}. */
    public Message option(String field, Object value) {
        fields.put(field, Json.copy(value));
        return this;
    }

    /** Sends the message unconditionally and waits up to {@code wait} for its delivery. */
    public TransactionState submit(Duration wait) {
        return client.postAndWait("/transaction/message", client.senderKeys.addKey(fields), wait);
    }

    /**
     * Runs {@code work} in a local transaction of the guard's database, and sends the message if and only if
     * that commits. {@code queryUrl} must lead to {@link Guard#handle} on the same database: the cluster asks
     * there if this process fails in between. A repetition with the same xid skips work that has committed.
     *
     * <p>If the commit fails, the guard row decides: the method returns if the work has committed after all, and throws the
     * {@code SQLException} if it has not. After an {@link OutcomeUnknownException}, repeat the call only with the same xid. On a
     * pool of assent, the method throws the error of the JTA commit instead.
     *
     * @throws OutcomeUnknownException if the commit has failed and its outcome cannot be read, or if that query has decided
     *     otherwise than the local transaction
     */
    public void submitWith(Guard guard, String queryUrl, Guard.Effect work) throws SQLException {
        if ((queryUrl == null || queryUrl.isEmpty()) && fields.get("resource") == null) {
            throw new IllegalArgumentException("queryUrl is empty, so the cluster could not ask whether the work has committed");
        }
        Map<String, Object> prepare = client.senderKeys.addKey(fields);
        prepare.put("queryUrl", queryUrl);
        JsonNode prepared = client.post("/transaction/message/prepare", prepare);
        Call call = new Call(client.namespace(), xid, prepared.path("incarnation").asText(), "00", "action", 0);
        if (prepared.path("status").asText().equals("ROLLED_BACK")) {
            throw new AssentException("TXN_DECIDED", "the message " + xid + " has been rolled back", null);
        }
        AtomicBoolean isCommitting = new AtomicBoolean();
        try {
            if (!guard.run(call, work, Guard.RowsReader.NONE, () -> isCommitting.set(true)).isSuccess()) {
                throw new AssentException("TXN_DECIDED", "the message " + xid + " has been given up", null);
            }
        } catch (SQLException | RuntimeException e) {
            try { // the commit may have succeeded, here or in a concurrent repetition
                boolean hasCommitted = guard.hasCommitted(call);
                decide(hasCommitted);
                if (hasCommitted && isCommitting.get() && !LocalTransaction.isOfCallback(e)) {
                    LOG.log(Level.WARNING, "The work of the message " + xid + " has committed despite an error", e);
                    return;
                }
            } catch (SQLException unknown) {
                e.addSuppressed(unknown);
                if (isCommitting.get()) {
                    throw new OutcomeUnknownException("the work of the message " + xid + " may have committed, and the query to "
                            + "the sender decides. Repeat it only with the same xid", xid, null, e);
                }
            } catch (OutcomeUnknownException contradiction) {
                contradiction.addSuppressed(e);
                throw contradiction;
            }
            throw e;
        }
        decide(true);
    }

    private void decide(boolean hasCommitted) {
        try {
            client.post(hasCommitted ? "/transaction/message" : "/transaction/rollback", Map.of("xid", xid));
        } catch (AssentException e) {
            if (!"TXN_DECIDED".equals(e.code())) {
                LOG.log(Level.WARNING, "The status query will decide the message {0}: {1}", xid, e.getMessage());
                return;
            }
            throw new OutcomeUnknownException("the message " + (hasCommitted
                    ? "is not sent although its local transaction has committed"
                    : "is sent although its local transaction has rolled back")
                    + ". Repair the data, and let the URL of its query lead to Guard.handle on the same database", xid, null, e);
        }
    }
}
