package assent.client;

import assent.client.Connections.Request;
import assent.client.Connections.Response;
import assent.client.Membership.NotYet;
import assent.client.Membership.Target;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;

/** Sends a request to the leader, and repeats it unchanged at other nodes until it is answered. */
final class Transport {
    /** Longer than a node holds a request during an election, or waits for a transaction for this client. */
    private static final long ATTEMPT_NS = TimeUnit.SECONDS.toNanos(6);
    /** How long followers forward requests after the leader could not be reached directly. */
    private static final long FORWARD_NS = TimeUnit.SECONDS.toNanos(10);
    private static final long PAUSE_MS_MAX = 500;
    /** How long an endpoint that does not respond delays the first request. Every further attempt adds as much. */
    private static final long PROBE_MS = 1000;
    /** The moves of its namespace that one request follows. */
    private static final int MOVES_MAX = 8;

    final Location location;
    private final List<URI> nodes;
    private final Connections connections;
    private final Membership membership;
    private final Duration timeout;
    private final Supplier<Map<String, String>> headers;
    private volatile Transport successor;
    private volatile int current;
    private volatile long forwardUntil = System.nanoTime();

    Transport(List<URI> nodes, SSLContext tls, Duration timeout, String identity, Supplier<Map<String, String>> headers) {
        this.connections = new Connections(tls);
        this.membership = new Membership(nodes, connections, headers, identity, null);
        this.location = new Location(membership);
        this.nodes = nodes;
        this.timeout = timeout;
        this.headers = headers;
    }

    private Transport(Transport original, Membership membership, Duration timeout) {
        this.connections = original.connections;
        this.membership = membership;
        this.location = original.location;
        this.nodes = membership.nodes;
        this.timeout = timeout;
        this.headers = original.headers;
        this.current = membership == original.membership ? original.current : 0;
    }

    Transport withTimeout(Duration other) {
        Transport here = locate();
        return new Transport(here, here.membership, other);
    }

    /** The transport to the cluster that has the namespace. */
    private Transport locate() {
        Membership latest = location.membership;
        Transport found = latest == membership ? this : successor;
        if (found == null || found.membership != latest) {
            found = new Transport(this, latest, timeout);
            successor = found;
        }
        return found;
    }

    /** After a move, waits until the target's clock has passed the source's. */
    long fetchTimestamp() {
        long deadline = System.nanoTime() + timeout.toNanos();
        long floor = location.timestamp.get();
        do {
            long timestamp = send("POST", "/tso", Json.write(Map.of()), null, false, null).path("timestamp").asLong();
            if (timestamp > floor || location.moves == 0) {
                location.timestamp.accumulateAndGet(timestamp, Math::max);
                return timestamp;
            }
        } while (System.nanoTime() - deadline < 0 && pause(50));
        throw new AssentException("BUSY", "the clock of the namespace's new cluster is behind that of the old one", null);
    }

    String fetchIdentity() {
        if (location.membership != membership) {
            return locate().fetchIdentity();
        }
        long deadline = System.nanoTime() + timeout.toNanos();
        if (membership.binding != null && membership.claimVerification()) {
            int node = current;
            membership.binding.confirmed.remove(node);
            try {
                membership.selectNode(node, PROBE_MS);
            } catch (NotYet | AssentException e) { // the known identity stands
                passNode(node);
            }
        }
        for (int attempt = 0; membership.binding == null; attempt++) {
            try {
                membership.selectNode(current, limitProbe(attempt, deadline));
            } catch (NotYet e) {
                if (System.nanoTime() - deadline >= 0 || !pause(Math.min(PAUSE_MS_MAX, 20L * (attempt + 1)))) {
                    throw e.failure;
                }
            }
        }
        return membership.binding.cluster.identity();
    }

    /** Returns the response's {@code data}. {@code body}, {@code key} and {@code xid} may be null. */
    JsonNode send(String method, String path, byte[] body, String key, boolean isCallersKey, String xid) {
        return locate().send(new Work(method, path, body, key, isCallersKey, xid, System.nanoTime() + timeout.toNanos()), 0,
                false);
    }

    private record Work(String method, String path, byte[] body, String key, boolean isCallersKey, String xid, long deadline) {
    }

    /** A request leaves this cluster only if that refuses it. {@code mayHaveRun}: in one that the namespace has left. */
    private JsonNode send(Work work, int moves, boolean mayHaveRun) {
        String key = work.key;
        String xid = work.xid;
        long deadline = work.deadline;
        boolean writes = !work.method.equals("GET");
        Cluster ranIn = null; // where an attempt may have taken effect
        int rejections = 0;
        AssentException failure = null;
        for (int attempt = 0; attempt == 0 || System.nanoTime() - deadline < 0; attempt++) {
            int node = current;
            boolean uncertain;
            long pauseMs = attempt < nodes.size() ? 0 : 1 + ThreadLocalRandom.current()
                    .nextLong(Math.min(PAUSE_MS_MAX, 20L * (attempt + 1)));
            if (Thread.currentThread().isInterrupted()) {
                failure = new AssentException("CLOSED", "the thread was interrupted", failure);
                break;
            }
            Target target;
            try {
                target = membership.selectNode(node, limitProbe(attempt, deadline));
                checkRepetition(ranIn, target.binding().cluster);
                target.binding().checkWork(work.path, xid, work.isCallersKey ? key : null);
            } catch (NotYet e) {
                Throwable cause = e.failure.getCause();
                boolean isTimeout = cause instanceof TimeoutException || cause instanceof SocketTimeoutException;
                if (failure == null || !isTimeout) { // the last probes have almost no time, so keep the better reason
                    failure = e.failure;
                }
                passNode(node);
                pause(pauseMs);
                continue;
            } catch (AssentException e) {
                failure = e;
                break;
            }
            if (target.node() != node) {
                node = target.node();
                current = node;
            }
            Binding binding = target.binding();
            Request request;
            try {
                request = request(target, work.method, work.path, work.body, key, deadline);
            } catch (RuntimeException e) { // of the application's token or trace supplier
                failure = new AssentException("INVALID", "cannot make the request: " + e, e);
                break;
            }
            boolean again = true;
            try {
                Response response = connections.exchange(request);
                int status = response.status();
                if (membership.isForeign(target, response)) {
                    binding.confirmed.remove(node);
                    failure = new AssentException("FOREIGN", nodes.get(node) + " belongs to another cluster: "
                            + response.cluster() + ", not " + binding.cluster, null);
                    uncertain = !response.cluster().hasIdentity() || status < 300; // only a node checks the identity
                    again = !(uncertain && writes);
                } else if (status == 307) {
                    followRedirect(binding, response.location(), attempt);
                    continue;
                } else {
                    JsonNode answer = Json.read(response.body());
                    if (status / 100 == 2 && answer.has("data")) {
                        if (writes) {
                            binding.recordWork(xid != null ? xid : answer.get("data").path("xid").textValue(),
                                    work.isCallersKey ? key : null);
                        }
                        return answer.get("data");
                    }
                    boolean ours = !answer.path("success").asBoolean(true) && answer.path("error").path("code").isTextual();
                    failure = ours ? readFailure(target, status, answer.path("error"), xid)
                            : new AssentException("PROTOCOL", "status " + status + " from " + nodes.get(node), null,
                                    status >= 502 && status <= 504);
                    uncertain = !ours || status == 500 || status == 502 || status == 504; // a proxy may have forwarded it
                    boolean temporary = status == 408 || status == 429 || status == 500 || status >= 502 && status <= 504;
                    again = temporary || status == 401 && ++rejections <= 1; // a token may just have expired
                    pauseMs = status == 429 ? 1000 : pauseMs;
                }
            } catch (IOException e) { // TLS 1.3 reports a refused client certificate at the first read
                binding.confirmed.remove(node);
                uncertain = request.sent && !(e instanceof SSLHandshakeException);
                failure = new AssentException("UNREACHABLE", nodes.get(node) + ": " + e, e);
            }
            if (uncertain && writes) {
                binding.recordWork(xid, key);
                ranIn = binding.cluster;
            }
            if (failure.code().equals("NAMESPACE_MOVED") && moves < MOVES_MAX) {
                AssentException obstacle = null;
                try {
                    again = !followMove(target, limitProbe(attempt, deadline), deadline);
                } catch (NotYet e) {
                    obstacle = e.failure;
                    again = true;
                } catch (RuntimeException e) {
                    failure = explainStay(failure, e);
                    break;
                }
                if (!again) { // the target has the source's transactions and stored responses
                    return locate().send(work, moves + 1, mayHaveRun || ranIn != null);
                }
                failure = obstacle == null ? failure : explainStay(failure, obstacle);
            }
            if (!again) {
                break;
            }
            passNode(node);
            pause(pauseMs);
        }
        if (failure == null) {
            failure = new AssentException("UNREACHABLE", "no node leads the cluster", null);
        }
        if (ranIn != null || mayHaveRun) {
            throw new OutcomeUnknownException(failure.getMessage(), xid, key, failure, xid != null);
        }
        throw failure;
    }

    /**
     * Switches the client to the cluster that this one names. Returns false if the namespace has come back, and throws
     * an unchecked exception if waiting cannot help.
     */
    private boolean followMove(Target target, long probeMs, long deadline) throws NotYet {
        JsonNode move;
        try {
            move = send(new Work("GET", "/namespace/move", null, null, false, null, deadline), MOVES_MAX, false);
        } catch (AssentException e) {
            throw new NotYet(e.code(), "cannot ask for the new endpoints: " + e.getMessage(), e);
        }
        if (!move.path("status").asText().matches("MOVED|ARRIVING")) {
            return false;
        }
        if (!move.path("follow").asBoolean()) {
            throw new IllegalStateException("the move was made without --follow");
        }
        List<URI> endpoints = AssentClient.parseNodes(move.path("endpoints").asText(), false);
        location.checkTrust(nodes, endpoints);
        String identity = move.path("cluster").asText();
        if (!Cluster.isValidIdentity(identity)) {
            throw new IllegalStateException("the source names no cluster");
        }
        Membership next = new Membership(endpoints, connections, headers, identity, target.binding());
        next.selectNode(0, probeMs);
        location.move(membership, next);
        return true;
    }

    private static AssentException explainStay(AssentException refusal, RuntimeException obstacle) {
        String message = refusal.getMessage().substring(refusal.code().length() + 2);
        return new AssentException(refusal.code(), message + "; the client has not followed: " + obstacle.getMessage(), obstacle);
    }

    /** Throws a refusal from the log, which would have returned an earlier attempt's result. */
    private AssentException readFailure(Target target, int status, JsonNode error, String xid) {
        AssentException failure = new AssentException(error.get("code").asText(), error.path("message").asText(), null,
                error.path("retryable").asBoolean());
        if (failure.code().equals("UPGRADE_PENDING")) {
            failure = AssentException.refuseOldNodes(error.path("message").asText());
        } else if (failure.code().equals("TXN_NOT_FOUND")) {
            target.binding().checkAbsence(xid);
        }
        if ((status == 404 || status == 409) && !failure.code().equals("NO_ROUTE")) {
            throw failure;
        }
        return failure;
    }

    private static void checkRepetition(Cluster ranIn, Cluster next) {
        if (ranIn != null && !ranIn.equals(next)) {
            throw new AssentException("FOREIGN", next + " has replaced " + ranIn + ", where the request may have run", null);
        }
    }

    /** Half of the remaining time at most, so that the request itself still fits. */
    private static long limitProbe(int attempt, long deadline) {
        long limitNs = Math.min(ATTEMPT_NS, (deadline - System.nanoTime()) / 2);
        return Math.max(1, Math.min(PROBE_MS * (attempt + 1), TimeUnit.NANOSECONDS.toMillis(limitNs)));
    }

    private void passNode(int node) {
        forwardUntil = System.nanoTime() + FORWARD_NS;
        if (current == node) {
            current = (node + 1) % nodes.size();
        }
    }

    /** Returns false if the thread was interrupted. */
    static boolean pause(long ms) {
        try {
            Thread.sleep(ms);
            return true;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        }
    }

    private Request request(Target target, String method, String path, byte[] body, String key, long deadline) {
        URI node = nodes.get(target.node());
        Cluster cluster = target.binding().cluster;
        long now = System.nanoTime();
        Request request = new Request(node, method, URI.create(node.getRawPath() + "/api/v1" + path), body,
                Math.max(1, Math.min(ATTEMPT_NS, deadline - now) / 1_000_000));
        headers.get().forEach(request::putHeader);
        request.putHeader(Cluster.IDENTITY_HEADER, cluster.identity());
        request.putHeader(Cluster.GENERATION_HEADER, cluster.generation());
        if (key != null) {
            request.putHeader("Idempotency-Key", key);
        }
        if (nodes.size() > 1 && now - forwardUntil >= 0) {
            request.putHeader("X-Assent-Forward", "never");
        }
        return request;
    }

    /** Credentials go to configured nodes only; a leader under any other address is reached by forwarding. */
    private void followRedirect(Binding binding, String location, int attempt) {
        for (int i = 0; i < nodes.size() && attempt < nodes.size(); i++) {
            if (location.startsWith(nodes.get(i) + "/") && isMember(binding, i)) {
                current = i;
                return;
            }
        }
        forwardUntil = System.nanoTime() + FORWARD_NS;
        pause(attempt < nodes.size() ? 0 : 50);
    }

    private boolean isMember(Binding binding, int node) {
        try {
            return membership.confirmNode(binding, node, PROBE_MS);
        } catch (NotYet | AssentException e) {
            return false;
        }
    }
}
