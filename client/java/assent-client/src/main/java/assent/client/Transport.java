package assent.client;

import assent.client.Connections.Request;
import assent.client.Connections.Response;
import assent.client.Membership.NotYet;
import assent.client.Membership.Target;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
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

    private final List<URI> nodes;
    private final Connections connections;
    private final Membership membership;
    private final Duration timeout;
    private final Supplier<Map<String, String>> headers;
    private volatile int current;
    private volatile long forwardUntil = System.nanoTime();

    Transport(List<URI> nodes, SSLContext tls, Duration timeout, String identity, Supplier<Map<String, String>> headers) {
        this.connections = new Connections(tls);
        this.membership = new Membership(nodes, connections, headers, identity);
        this.nodes = nodes;
        this.timeout = timeout;
        this.headers = headers;
    }

    private Transport(Transport original, Duration timeout) {
        this.connections = original.connections;
        this.membership = original.membership;
        this.nodes = original.nodes;
        this.timeout = timeout;
        this.headers = original.headers;
        this.current = original.current;
    }

    Transport withTimeout(Duration other) {
        return new Transport(this, other);
    }

    /** The identity of the client's cluster, or null if that has none. */
    String fetchIdentity() {
        long deadline = System.nanoTime() + timeout.toNanos();
        if (membership.getBinding() != null && membership.claimVerification()) {
            int node = current;
            membership.getBinding().confirmed.remove(node);
            try {
                membership.selectNode(node, PROBE_MS);
            } catch (NotYet | AssentException e) { // the known identity stands
                passNode(node);
            }
        }
        for (int attempt = 0; membership.getBinding() == null; attempt++) {
            try {
                membership.selectNode(current, limitProbe(attempt, deadline));
            } catch (NotYet e) {
                if (System.nanoTime() - deadline >= 0 || !pause(Math.min(PAUSE_MS_MAX, 20L * (attempt + 1)))) {
                    throw e.failure;
                }
            }
        }
        Cluster cluster = membership.getBinding().cluster;
        return cluster.hasIdentity() ? cluster.identity() : null;
    }

    /** Returns the response's {@code data}. {@code body}, {@code key} and {@code xid} may be null. */
    JsonNode send(String method, String path, byte[] body, String key, boolean isCallersKey, String xid) {
        long deadline = System.nanoTime() + timeout.toNanos();
        boolean writes = !method.equals("GET");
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
                target.binding().checkWork(path, xid, isCallersKey ? key : null);
            } catch (NotYet e) {
                if (failure == null || !(e.failure.getCause() instanceof TimeoutException)) { // keep the better reason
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
                request = request(target, method, path, body, key, deadline);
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
                    uncertain = !response.cluster().hasIdentity() || status < 300; // an old node ignores the identity
                    again = !(uncertain && writes);
                } else if (status == 307) {
                    followRedirect(binding, response.location(), attempt);
                    continue;
                } else {
                    JsonNode answer = Json.read(response.body());
                    if (status / 100 == 2 && answer.has("data")) {
                        if (writes) {
                            binding.recordWork(xid != null ? xid : answer.get("data").path("xid").textValue(),
                                    isCallersKey ? key : null);
                        }
                        return answer.get("data");
                    }
                    failure = readFailure(target, status, answer.path("error"), xid);
                    boolean ours = answer.path("error").path("code").isTextual();
                    uncertain = ours ? status == 500 || status == 502 || status == 504 : status / 100 != 4;
                    boolean temporary = status == 429 || status == 500 || status >= 502 && status <= 504;
                    again = temporary || status == 401 && ++rejections <= 1; // a token may just have expired
                    pauseMs = status == 429 ? 1000 : pauseMs;
                }
            } catch (IOException e) { // TLS 1.3 reports a refused client certificate at the first read
                binding.confirmed.remove(node);
                uncertain = request.wasSent() && !(e instanceof SSLHandshakeException);
                failure = new AssentException("UNREACHABLE", nodes.get(node) + ": " + e, e);
            }
            if (uncertain && writes) {
                binding.recordWork(xid, key);
                ranIn = binding.cluster;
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
        if (ranIn != null) {
            throw new OutcomeUnknownException(failure.getMessage(), xid, key, failure);
        }
        throw failure;
    }

    /** Throws a refusal from the log, which would have returned an earlier attempt's result. */
    private AssentException readFailure(Target target, int status, JsonNode error, String xid) {
        if (!error.path("code").isTextual()) {
            return new AssentException("PROTOCOL", "status " + status + " from " + nodes.get(target.node()), null);
        }
        AssentException failure = new AssentException(error.get("code").asText(), error.path("message").asText(), null);
        if (failure.code().equals("TXN_NOT_FOUND")) {
            target.binding().checkAbsence(xid);
        }
        if ((status == 404 || status == 409) && !failure.code().equals("NO_ROUTE")) {
            throw failure;
        }
        return failure;
    }

    private static void checkRepetition(Cluster ranIn, Cluster next) {
        if (ranIn != null && ranIn.hasIdentity() && !ranIn.equals(next)) {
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
        if (cluster.hasIdentity()) {
            request.putHeader(Cluster.IDENTITY_HEADER, cluster.identity());
            request.putHeader(Cluster.GENERATION_HEADER, cluster.generation());
        }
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
