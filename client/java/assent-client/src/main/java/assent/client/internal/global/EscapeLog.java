package assent.client.internal.global;

import assent.client.AssentClient;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/**
 * Not part of the API. Flags the rollbacks that have left a write committed. Such a write may be deliberate, so the
 * application keeps its own exception, and the cluster, which retains each report for an operator, gets one a minute at most.
 */
public final class EscapeLog {
    private static final long PAUSE_NS = TimeUnit.MINUTES.toNanos(1);
    private static final int REASON_BYTES_MAX = 1024;

    private long due = System.nanoTime();

    /** Logs the rollback. Returns whether the caller is to report it to the cluster. */
    public synchronized boolean log(String xid, String reason) {
        logLocally(xid, reason);
        if (System.nanoTime() - due < 0) {
            return false;
        }
        due = System.nanoTime() + PAUSE_NS;
        return true;
    }

    /** For a transaction that gets no outcome at the cluster. */
    public static void logLocally(String xid, String reason) {
        ClusterTransaction.LOG.log(Level.WARNING, "Transaction {0} was rolled back, but {1}", xid, reason);
    }

    public static JsonNode postHeuristicRollback(AssentClient client, String xid, String cause) {
        return client.post("/transaction/rollback", describeHeuristicRollback(xid, cause), null);
    }

    static Map<String, Object> describeHeuristicRollback(String xid, String cause) {
        String text = cause.replaceAll("[^ -~]", "?");
        return Map.of("xid", xid, "reason", text.substring(0, Math.min(text.length(), REASON_BYTES_MAX)), "outcome", "HEURISTIC");
    }
}
