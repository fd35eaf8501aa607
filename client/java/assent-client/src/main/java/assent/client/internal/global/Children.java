package assent.client.internal.global;

import assent.client.AssentClient;
import assent.client.AssentException;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Predicate;

/**
 * The steps of a transaction, and the requests that it has sent to other services. The cluster lets a parent commit with a
 * step that has failed, and without a child that has rolled back or never began, so this class must prevent that.
 */
public final class Children {
    /** The response to a decision waits this long for the end of the transaction, which is less than an attempt may take. */
    static final long WAIT_MS = 2500;
    public static final String WAIT = "?waitMs=" + WAIT_MS;
    private static final Set<String> PENDING = Set.of("COMMITTING", "ROLLING_BACK");
    static final long AWAIT_NS = TimeUnit.SECONDS.toNanos(10);
    private static final long FIRST_PAUSE_NS = TimeUnit.MILLISECONDS.toNanos(5);
    private static final long PAUSE_NS_MAX = TimeUnit.MILLISECONDS.toNanos(500);

    private final AssentClient client;
    private final String xid;
    /** The headers of the requests that have not returned a vote for the commit, and the branches of unfinished steps. */
    private final Set<String> unvoted = ConcurrentHashMap.newKeySet();
    /** The requests that a redirect or a 401 has asked for, each with a description of that response. */
    private final List<Map.Entry<Request, String>> repetitions = new CopyOnWriteArrayList<>();
    /** Those whose responses have failed after a vote with work. */
    private final Set<Request> failedBodies = ConcurrentHashMap.newKeySet();
    private volatile String escape;
    private volatile String outsideWrite;
    private volatile FailedStep failedStep;
    private volatile boolean hasCalls;
    private volatile boolean hasSteps;
    private volatile boolean hasRemoteSteps;
    private volatile boolean hasWrites;
    private volatile boolean isUnderExplicitLock;
    private volatile boolean isUnderWriteLock;
    /** The leader has committed all descendants. */
    private boolean hasCommitted;

    /** {@code body} is null if it is unknown. */
    public record Request(String method, URI uri, ByteBuffer body) {
    }

    public Children(AssentClient client, String xid) {
        this.client = client;
        this.xid = xid;
    }

    /** Why a rollback may not undo all work, or null. */
    public String escape() {
        return escape;
    }

    public void recordEscape(String reason) {
        escape = reason;
    }

    /** Why a write that may be deliberate has been committed outside the transaction, or null. */
    public String outsideWrite() {
        return outsideWrite;
    }

    public void recordOutsideWrite(String reason) {
        outsideWrite = reason;
    }

    /** Null unless a registered step has failed, here or in a called service. */
    public FailedStep failedStep() {
        return failedStep;
    }

    /** Only the first one counts. {@code step} may be null. */
    public void recordFailedStep(FailedStep step) {
        failedStep = failedStep == null ? step : failedStep;
    }

    public boolean isEmpty() {
        return !hasCalls && !hasSteps;
    }

    public boolean hasCalls() {
        return hasCalls;
    }

    public void addStep(String branch) {
        hasSteps = true;
        unvoted.add(branch);
    }

    /** A request has voted with writes, which the transaction's present locks, explicit or of its writes, may protect. */
    public void recordWrite(boolean hasLocked, boolean hasChangedRows) {
        hasWrites = true;
        isUnderExplicitLock |= hasLocked;
        isUnderWriteLock |= hasChangedRows;
    }

    /** The transaction reads without a lock, and so may rely on the locks of its requests in turn. */
    public void recordRead() {
        isUnderWriteLock = false;
    }

    /** Whether the transaction's own locks must outlast the commit of its requests. */
    public boolean mustCommitFirst() {
        return isUnderExplicitLock || isUnderWriteLock;
    }

    /** Whether a request has voted with writes. */
    public boolean hasWrites() {
        return hasWrites;
    }

    public void recordRemoteStep() {
        hasRemoteSteps = true;
    }

    /** Whether a step has run here or in a called service. */
    public boolean hasAnyStep() {
        return hasSteps || hasRemoteSteps;
    }

    public void add(String header) {
        hasCalls = true;
        unvoted.add(header);
    }

    public boolean awaitsVote(String header) {
        return unvoted.contains(header);
    }

    public void recordVote(String header) {
        unvoted.remove(header);
    }

    /** The request with this header has had no effect, and {@code request} must follow. Otherwise the commit fails. */
    public void expectRepetition(String header, Request request, String failure) {
        unvoted.remove(header);
        repetitions.add(Map.entry(request, failure));
    }

    /** That request is about to be sent, and will need a vote itself. */
    public void noteRequest(Request request) {
        repetitions.stream().filter(each -> each.getKey().equals(request)).findFirst().ifPresent(repetitions::remove);
    }

    public void noteFailedBody(Request request) {
        failedBodies.add(request);
    }

    public void refuseRepetition(Request request) {
        if (request.body() != null && failedBodies.contains(request)) {
            throw new AssentException("CONFLICT", "a " + request.method() + " has done its work before its response failed: "
                    + "repeat the entire transaction", null);
        }
    }

    public void requireVotes() {
        if (!repetitions.isEmpty()) {
            throw new AssentException("CONFLICT", repetitions.get(0).getValue() + ", and has not been repeated. If that "
                    + "service does not join, its work may have been committed", null);
        }
        if (!unvoted.isEmpty()) {
            throw new IllegalStateException("a request to another service has not returned a vote, or a step has not ended");
        }
    }

    /**
     * Repeats the decision at {@code path} to wait, for a limited time, until the transaction has ended.
     *
     * @param state the cluster's latest response
     * @return the one after the wait
     */
    public JsonNode awaitEnd(String path, JsonNode state, long startNanos) {
        JsonNode latest = state;
        try {
            while (PENDING.contains(latest.path("status").asText()) && System.nanoTime() - startNanos < AWAIT_NS) {
                latest = client.post(path + WAIT, Map.of("xid", xid), null);
            }
        } catch (AssentException e) { // the decision stands
            ClusterTransaction.LOG.log(Level.DEBUG, "Cannot wait for the end of " + xid, e);
        }
        return latest;
    }

    /**
     * Waits for a rollback that undoes committed work: that of steps, or of nested transactions in another mode than XA.
     *
     * @param state the cluster's response to the rollback
     * @return why the cluster has not undone all work, or null
     */
    public String awaitRollback(JsonNode state, boolean ownsSteps) {
        JsonNode latest = state;
        try {
            boolean undoesNested = state.path("nestedCount").asInt() > 0 && PENDING.contains(state.path("status").asText())
                    && hasDescendant(node -> !node.path("mode").asText().equals("XA"));
            if (ownsSteps || undoesNested) {
                latest = awaitEnd("/transaction/rollback", state, System.nanoTime());
            }
            if ((ownsSteps || undoesNested) && PENDING.contains(latest.path("status").asText())) {
                String error = findLastError();
                if (undoesNested || !error.isEmpty()) {
                    return "the cluster has not undone its " + (undoesNested ? "nested transactions" : "steps") + " yet" + error;
                }
            }
        } catch (AssentException e) { // the decision stands
            ClusterTransaction.LOG.log(Level.DEBUG, "Cannot read the transactions within " + xid, e);
        }
        String outcome = latest.path("outcome").asText();
        return outcome.isEmpty() ? null : "it has the outcome " + outcome + ", so a part of its work may have stayed";
    }

    /** Of this transaction or a descendant, as the end of a sentence; or empty. */
    private String findLastError() {
        for (JsonNode node : client.get("/transaction/" + xid + "/tree").path("nodes")) {
            String error = !PENDING.contains(node.path("status").asText()) ? ""
                    : client.get("/transaction/" + Xids.encode(node.path("xid").asText())).path("lastError").asText();
            if (!error.isEmpty()) {
                return ". The last error: " + error;
            }
        }
        return "";
    }

    /** Waits for a limited time until the leader has committed all descendants, and returns the root's {@code outcome}. */
    public String awaitCommit(long startNanos) {
        try {
            return awaitDescendants(startNanos) ? client.status(xid).outcome() : "";
        } catch (AssentException e) { // the decision stands
            ClusterTransaction.LOG.log(Level.DEBUG, "Cannot read the outcome of " + xid, e);
            return "";
        }
    }

    /** The wait of {@link #awaitCommit}. Returns false if the cluster has not responded. */
    public boolean awaitDescendants(long startNanos) {
        long deadline = startNanos + AWAIT_NS;
        try {
            for (long pause = FIRST_PAUSE_NS; !hasCommitted && System.nanoTime() - deadline < 0;
                    pause = Math.min(2 * pause, PAUSE_NS_MAX)) {
                LockSupport.parkNanos(pause);
                hasCommitted = !hasDescendant(node -> node.path("status").asText().equals("COMMITTING"));
            }
            return true;
        } catch (AssentException e) { // the decision stands
            ClusterTransaction.LOG.log(Level.DEBUG, "Cannot wait for the transactions within " + xid, e);
            return false;
        }
    }

    private boolean hasDescendant(Predicate<JsonNode> condition) {
        for (JsonNode node : client.get("/transaction/" + xid + "/tree").path("nodes")) {
            if (node.path("depth").asInt() > 0 && condition.test(node)) {
                return true;
            }
        }
        return false;
    }
}
