package assent.jta.internal.cluster;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.jta.internal.JtaSupport;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;

/** A resource manager under the name by which the cluster knows it. */
public final class Resource {
    /** How long transactions wait for a cluster that does not respond before they start without it. */
    private static final long LOOKUP_WAIT_S = 10;
    private static final long LOOKUP_PAUSE_NS = TimeUnit.MILLISECONDS.toNanos(500);
    private static final Set<String> REFUSALS = Set.of("NOT_FOUND", "FORBIDDEN", "UNAUTHENTICATED", "INVALID", "NO_ROUTE");

    public final String name;
    public final Connector connector;
    private final AssentClient client;
    private final boolean optional;
    private volatile JsonNode registration;
    /** The moves of the namespace that preceded the registration. */
    private volatile int moves;
    private volatile boolean closed;
    /** The result of the lookup that is running, or null. It is a missing node once the cluster counts as unreachable. */
    private CompletableFuture<JsonNode> lookup;

    /** Lends a new connection's XA resource to recovery. */
    @FunctionalInterface
    public interface Connector {
        public void connect(Task task) throws Exception;
    }

    /** Work on one connection to the resource. */
    @FunctionalInterface
    public interface Task {
        void run(XAResource xa) throws XAException;
    }

    /** An {@code optional} resource need not be registered as long as it is the only writer of its transactions. */
    public Resource(AssentClient client, String name, Connector connector, boolean optional) {
        if (!name.matches("[A-Za-z0-9._-]{1,64}")) {
            throw new IllegalArgumentException("resource '" + name + "': expected up to 64 letters, digits and ._-");
        }
        this.client = client;
        this.name = name;
        this.connector = connector;
        this.optional = optional;
    }

    /** Its {@code kind} and the cluster's {@code tag}; the first call asks the cluster. */
    public JsonNode registration() {
        JsonNode known = getCurrentRegistration();
        return known != null ? known : fetchRegistration();
    }

    /** Null also if it is that of a cluster that the namespace has left. */
    private JsonNode getCurrentRegistration() {
        return moves == client.movesFollowed() ? registration : null;
    }

    /** Asks the cluster. Returns a missing node for an optional resource that is not registered. */
    public JsonNode fetchRegistration() {
        int before = client.movesFollowed();
        JsonNode fetched;
        try {
            fetched = client.get("/resource/" + name + "/kind");
        } catch (AssentException e) {
            if (!optional || !e.code().equals("NOT_FOUND")) {
                throw e;
            }
            fetched = MissingNode.getInstance();
        }
        registration = fetched;
        moves = before;
        return fetched;
    }

    /** Like {@link #registration}, but returns a missing node while the cluster is unreachable. */
    public JsonNode awaitRegistration() {
        JsonNode known = getCurrentRegistration();
        try {
            return known != null ? known : startLookup().join();
        } catch (CompletionException e) {
            throw e.getCause() instanceof RuntimeException cause ? cause : e;
        }
    }

    /** Like {@link #registration}, but returns a missing node instead of asking. */
    public JsonNode peekRegistration() {
        return Objects.requireNonNullElse(registration, MissingNode.getInstance());
    }

    public boolean seemsUnregistered() {
        return optional && peekRegistration().isMissingNode();
    }

    /** Asks in the background until the cluster responds, unless that is happening already. */
    public synchronized CompletableFuture<JsonNode> startLookup() {
        if (lookup == null) {
            CompletableFuture<JsonNode> result = new CompletableFuture<>();
            lookup = result.completeOnTimeout(MissingNode.getInstance(), LOOKUP_WAIT_S, TimeUnit.SECONDS);
            JtaSupport.daemons("lookup").newThread(() -> runLookup(result)).start();
        }
        return lookup;
    }

    /** Why a branch that started without the registration cannot be prepared. */
    public String explainMissingRegistration() {
        JsonNode known = registration;
        if (known == null || !known.isMissingNode()) {
            return "the cluster was unreachable when " + name + " joined the transaction";
        }
        forgetRegistration();
        return "its database is not registered in the cluster. Run: assentctl resource add " + name + " ...";
    }

    public void close() {
        closed = true;
    }

    private void runLookup(CompletableFuture<JsonNode> result) {
        while (!closed) {
            try {
                JsonNode fetched = fetchRegistration();
                endLookup();
                result.complete(fetched);
                return;
            } catch (RuntimeException e) {
                if (!(e instanceof AssentException failure) || REFUSALS.contains(failure.code())) {
                    endLookup();
                    result.completeExceptionally(e);
                    return;
                }
            }
            result.complete(MissingNode.getInstance());
            LockSupport.parkNanos(LOOKUP_PAUSE_NS);
        }
    }

    private synchronized void endLookup() {
        lookup = null;
    }

    public void forgetRegistration() {
        registration = null;
    }

    /** Whether applications must finish its branches, because no node can. */
    public static boolean isApplication(JsonNode registration) {
        return registration.path("kind").asText().equals("application");
    }
}
