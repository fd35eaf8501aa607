package assent.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** A TCC transaction whose tries the application makes. Closing it before a commit rolls it back. */
public final class Tcc implements AutoCloseable {
    private final Set<String> registered = ConcurrentHashMap.newKeySet();
    /** The cluster may have these branches, although the caller has got no headers for their tries. */
    private final Set<String> untried = ConcurrentHashMap.newKeySet();
    private final AssentClient client;
    private final String xid;
    private final String incarnation;
    private boolean decided;

    Tcc(AssentClient client, JsonNode begun) {
        this.client = client;
        this.xid = begun.path("xid").asText();
        this.incarnation = begun.path("incarnation").asText();
    }

    public String xid() {
        return xid;
    }

    /**
     * Registers a branch and returns the headers to send with its try, which the caller makes next.
     *
     * <p>After an {@link OutcomeUnknownException}, repeat the call or roll back. Until then {@link #commit} fails, because the
     * branch would be confirmed without its try.
     */
    public Map<String, String> branch(String name, String confirmUrl, String cancelUrl, Object payload) {
        Step.requireUrl("confirmUrl", confirmUrl);
        Step.requireUrl("cancelUrl", cancelUrl);
        try {
            client.post("/transaction/branch", Json.object(
                    "xid", xid, "branch", name, "confirmUrl", confirmUrl, "cancelUrl", cancelUrl, "payload", payload));
            untried.remove(name);
        } catch (OutcomeUnknownException e) {
            if (!registered.contains(name)) {
                untried.add(name);
            }
            throw e;
        }
        Map<String, String> headers = new LinkedHashMap<>();
        headers.put("Assent-Encoding", "percent");
        headers.put("Assent-Xid", AssentClient.encode(xid));
        headers.put("Assent-Branch", AssentClient.encode(name));
        headers.put("Assent-Namespace", AssentClient.encode(client.namespace()));
        headers.put("Assent-Incarnation", incarnation);
        headers.put("Assent-Op", "try");
        headers.values().removeIf(String::isEmpty);
        registered.add(name);
        return headers;
    }

    /**
     * Takes an exclusive lock until the transaction ends, and returns its fencing token.
     *
     * @throws AssentException with the code {@code FROZEN} if it is not granted within {@code wait}
     */
    public long lock(String resource, Duration wait) {
        return lock(resource, "exclusive", wait);
    }

    /** Like {@link #lock(String, Duration)}, but other transactions may share the lock. */
    public long lockShared(String resource, Duration wait) {
        return lock(resource, "shared", wait);
    }

    /**
     * Decides to commit and waits up to {@code wait} for the confirms.
     *
     * <p>If the wait ends first, {@link TransactionState#hasEnded} is false, and the transaction goes on.
     */
    public TransactionState commit(Duration wait) {
        if (!untried.isEmpty()) {
            throw new AssentException("CONFLICT", "the branches " + untried + " may be registered, and would be confirmed "
                    + "without a try: repeat branch() and make the try, or roll back", null);
        }
        boolean wasDecided = decided;
        decided = true;
        try {
            return client.postAndWait("/transaction/commit", Map.of("xid", xid), wait);
        } catch (AssentException e) {
            decided = wasDecided || e instanceof OutcomeUnknownException || e.code().startsWith("TXN_");
            throw e;
        }
    }

    /**
     * Decides to roll back and waits up to {@code wait} for the cancels.
     *
     * <p>The request is sent despite an earlier interrupt of the thread.
     */
    public TransactionState rollback(Duration wait) {
        decided = true;
        boolean interrupted = Thread.interrupted(); // or the client would send nothing, and the locks would stay
        try {
            return client.postAndWait("/transaction/rollback", Map.of("xid", xid), interrupted ? Duration.ZERO : wait);
        } finally {
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    @Override
    public void close() {
        if (!decided) {
            rollback(Duration.ZERO);
        }
    }

    private long lock(String resource, String mode, Duration wait) {
        JsonNode lock = client.post("/freeze",
                Map.of("xid", xid, "resource", resource, "mode", mode, "waitMs", wait.toMillis()));
        while (lock.path("status").asText().equals("WAITING") || !lock.path("waitingFor").asText("").isEmpty()) {
            try { // the node responds at the grant; the limit is short because the client's timeout may be
                lock = client.get("/freeze/" + AssentClient.encode(xid) + "/" + AssentClient.encode(resource) + "?waitMs=500");
            } catch (AssentException e) {
                if (Thread.currentThread().isInterrupted()) {
                    throw new OutcomeUnknownException("interrupted while waiting for a lock", xid, null, null);
                }
                throw e;
            }
        }
        boolean strongEnough = mode.equals("shared") || lock.path("mode").asText().equals(mode);
        if (!lock.path("status").asText().equals("GRANTED") || !strongEnough) {
            throw new AssentException("FROZEN", "the lock on " + resource + " was not granted", null);
        }
        return lock.path("token").longValue();
    }
}
