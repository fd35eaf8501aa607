package assent.jta;

import assent.client.AssentClient;
import assent.client.AssentException;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * The requests that a transaction has sent to other services, each of which begins a nested transaction. The cluster lets
 * a parent commit without a child that has rolled back or never began, so this class must prevent that.
 */
final class Children {
    private static final long AWAIT_NS = TimeUnit.SECONDS.toNanos(10);
    private static final long FIRST_PAUSE_NS = TimeUnit.MILLISECONDS.toNanos(5);
    private static final long PAUSE_NS_MAX = TimeUnit.MILLISECONDS.toNanos(500);

    private final AssentClient client;
    private final String xid;
    /** The headers of the requests that have not returned a vote for the commit. */
    private final Set<String> unvoted = ConcurrentHashMap.newKeySet();
    private volatile boolean empty = true;
    private volatile String escape;
    private volatile String outsideWrite;

    Children(AssentClient client, String xid) {
        this.client = client;
        this.xid = xid;
    }

    boolean isEmpty() {
        return empty;
    }

    void add(String header) {
        empty = false;
        unvoted.add(header);
    }

    boolean awaitsVote(String header) {
        return unvoted.contains(header);
    }

    void recordVote(String header) {
        unvoted.remove(header);
    }

    void requireVotes() {
        if (!unvoted.isEmpty()) {
            throw new IllegalStateException("a request to another service has not returned a vote");
        }
    }

    /** Why a rollback may not undo all work, or null. */
    String escape() {
        return escape;
    }

    void recordEscape(String reason) {
        escape = reason;
    }

    /** Why a write that may be deliberate has been committed outside the transaction, or null. */
    String outsideWrite() {
        return outsideWrite;
    }

    void recordOutsideWrite(String reason) {
        outsideWrite = reason;
    }

    /** Waits for a limited time until the leader has committed all descendants, and returns the root's {@code outcome}. */
    String awaitCommit() {
        long deadline = System.nanoTime() + AWAIT_NS;
        try {
            for (long pause = FIRST_PAUSE_NS; System.nanoTime() - deadline < 0; pause = Math.min(2 * pause, PAUSE_NS_MAX)) {
                LockSupport.parkNanos(pause);
                if (!hasCommittingDescendant()) {
                    break;
                }
            }
            return client.status(xid).outcome();
        } catch (AssentException e) { // the decision stands
            AssentJta.LOG.log(Level.DEBUG, "Cannot wait for the transactions within " + xid, e);
            return "";
        }
    }

    private boolean hasCommittingDescendant() {
        for (JsonNode node : client.get("/transaction/" + xid + "/tree").path("nodes")) {
            if (node.path("depth").asInt() > 0 && node.path("status").asText().equals("COMMITTING")) {
                return true;
            }
        }
        return false;
    }
}
