package assent.jta.internal.cluster;

import assent.client.AssentClient;
import assent.client.AssentException;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/**
 * Not part of the API. Flags the rollbacks that have left a write committed. Such a write may be deliberate, so the
 * application keeps its own exception, and the cluster, which retains each report for an operator, gets one a minute at most.
 */
public final class EscapeLog {
    private static final System.Logger LOG = System.getLogger("assent.jta");
    private static final long PAUSE_NS = TimeUnit.MINUTES.toNanos(1);
    private static final int REASON_BYTES_MAX = 1024;

    private final AssentClient client;
    private long due = System.nanoTime();

    public EscapeLog(AssentClient client) {
        this.client = client;
    }

    /** Logs the rollback. Returns whether the caller is to report it to the cluster. */
    public synchronized boolean log(String xid, String reason) {
        LOG.log(Level.WARNING, "Transaction {0} was rolled back, but {1}", xid, reason);
        if (System.nanoTime() - due < 0) {
            return false;
        }
        due = System.nanoTime() + PAUSE_NS;
        return true;
    }

    /** Logs and reports a transaction that the cluster does not know. {@code knownXid} is null if it has none. */
    public void report(String knownXid, String reason) {
        String xid = knownXid != null ? knownXid : "local-" + UUID.randomUUID();
        if (log(xid, reason)) {
            Thread sender = new Thread(() -> send(xid, reason), "assent-escape");
            sender.setDaemon(false);
            sender.start();
        }
    }

    private void send(String xid, String reason) {
        try {
            AssentClient brief = client.withTimeout(Duration.ofSeconds(5));
            brief.post("/transaction/begin", Map.of("xid", xid, "mode", "XA"), null);
            postHeuristicRollback(brief, xid, reason);
        } catch (AssentException e) {
            LOG.log(Level.WARNING, "Cannot report the heuristic outcome of {0}: {1}", xid, e.getMessage());
        }
    }

    public static JsonNode postHeuristicRollback(AssentClient client, String xid, String cause) {
        String text = cause.replaceAll("[^ -~]", "?");
        String reason = text.substring(0, Math.min(text.length(), REASON_BYTES_MAX));
        try {
            return client.post("/transaction/rollback", Map.of("xid", xid, "reason", reason, "outcome", "HEURISTIC"), null);
        } catch (AssentException e) { // a cluster below feature level 15 cannot record the outcome
            if (!e.code().equals("INVALID") && !e.code().equals("UPGRADE_PENDING")) {
                throw e;
            }
            return client.post("/transaction/rollback", Map.of("xid", xid, "reason", reason), null);
        }
    }
}
