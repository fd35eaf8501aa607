package assent.client;

import assent.client.Connections.Request;
import assent.client.Connections.Response;
import assent.client.Membership.NotYet;
import assent.client.Membership.Target;
import assent.client.RequestQueue.Attempt;
import assent.client.internal.RequestObserver;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.ConnectException;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.net.UnknownHostException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;

/** Sends a request to the leader, and repeats it unchanged at other nodes until it is answered. */
final class Transport {
    private static final System.Logger LOG = System.getLogger("assent.client");
    /** Longer than a node holds a request during an election, or waits for a transaction for this client. */
    private static final long ATTEMPT_NS = TimeUnit.SECONDS.toNanos(6);
    private static final long OUTAGE_ATTEMPT_NS = TimeUnit.SECONDS.toNanos(1);
    /** How long followers forward requests after the leader could not be reached directly. */
    private static final long FORWARD_NS = TimeUnit.SECONDS.toNanos(10);
    private static final long PAUSE_MS_MAX = 500;
    /** How long an endpoint that does not respond delays the first request. Every further attempt adds as much. */
    private static final long PROBE_MS = 1000;
    /** The moves of its namespace that one request follows. */
    private static final int MOVES_MAX = 8;
    /** The fixed beginning of a path, and the slash before a part that may be an xid or a name. */
    private static final Pattern ROUTE = Pattern.compile("(/[a-z]+(?:/(?:step|delegate|conclude|begin|branch|commit|rollback"
            + "|finished|status|acknowledge|saga|message|start|signal|cancel|advance|probe|prune-age)(?=[/?]|$))?)(/)?");

    final Location location;
    private final List<URI> nodes;
    private final Connections connections;
    private final Membership membership;
    private final Duration timeout;
    /** Whether its requests give up while the cluster is down. */
    private final boolean failsFast;
    private final Supplier<Map<String, String>> headers;
    private volatile Transport successor;

    Transport(List<URI> nodes, SSLContext tls, Duration timeout, String identity, Supplier<Map<String, String>> headers) {
        this.connections = new Connections(tls);
        this.membership = new Membership(nodes, connections, headers, identity, null);
        this.location = new Location(membership);
        this.nodes = nodes;
        this.timeout = timeout;
        this.failsFast = false;
        this.headers = headers;
    }

    private Transport(Transport original, Membership membership, Duration timeout, boolean failsFast) {
        this.connections = original.connections;
        this.membership = membership;
        this.location = original.location;
        this.nodes = membership.nodes;
        this.timeout = timeout;
        this.headers = original.headers;
        this.failsFast = failsFast;
    }

    Transport withTimeout(Duration other) {
        return new Transport(this, location.membership, other, false);
    }

    Transport failFast(long limitNanos) {
        Duration limited = Duration.ofNanos(Math.clamp(limitNanos, 1, timeout.toNanos()));
        return new Transport(this, location.membership, limited, true);
    }

    /** The transport to the cluster that has the namespace. */
    private Transport locate() {
        Membership latest = location.membership;
        Transport found = latest == membership ? this : successor;
        if (found == null || found.membership != latest) {
            found = new Transport(this, latest, timeout, failsFast);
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
            int node = membership.current;
            membership.binding.confirmed.remove(node);
            try {
                membership.selectNode(node, PROBE_MS);
            } catch (NotYet | AssentException e) { // the known identity stands
                passNode(node);
            }
        }
        for (int attempt = 0; membership.binding == null; attempt++) {
            try {
                membership.selectNode(membership.current, limitProbe(attempt, deadline));
            } catch (NotYet e) {
                refuseAbsence(e.failure);
                IntStream.range(0, nodes.size()).forEach(membership.outage::recordFailure); // it has asked them all
                if (System.nanoTime() - deadline >= 0 || isGivingUp() || !pause(Math.min(PAUSE_MS_MAX, 20L * (attempt + 1)))) {
                    throw e.failure;
                }
            }
        }
        return membership.binding.cluster.identity();
    }

    /** Returns the response's {@code data}. {@code body}, {@code key} and {@code xid} may be null. */
    JsonNode send(String method, String path, byte[] body, String key, boolean isCallersKey, String xid) {
        Work work = describeWork(method, path, body, key, isCallersKey, xid);
        return measure(work, () -> locate().send(work, 0, false, null));
    }

    /** Runs {@code rest}, which ends the request, and reports that to the observer. */
    JsonNode measure(Work work, Supplier<JsonNode> rest) {
        RequestObserver observer = location.observer;
        String outcome = "OK";
        try {
            return rest.get();
        } catch (RuntimeException e) {
            outcome = e instanceof AssentException failure ? failure.code() : "INVALID";
            throw e;
        } finally {
            if (observer != null) {
                observer.recordRequest(nameRoute(work.path), outcome, System.nanoTime() - work.deadline + timeout.toNanos());
            }
        }
    }

    private static String nameRoute(String path) {
        Matcher route = ROUTE.matcher(path);
        return !route.lookingAt() ? "/*" : route.group(1) + (route.group(2) != null ? "/*" : "");
    }

    record Work(String method, String path, byte[] body, String key, boolean isCallersKey, String xid, long deadline) {
        /** A restored cluster must learn of a caller's commit, whatever the lost one has made of it. */
        boolean survivesRestore() {
            return path.startsWith("/transaction/conclude");
        }
    }

    Work describeWork(String method, String path, byte[] body, String key, boolean isCallersKey, String xid) {
        return new Work(method, path, body, key, isCallersKey, xid, System.nanoTime() + timeout.toNanos());
    }

    /** One attempt of {@code count} requests. It leaves all that is unusual to their repetitions. */
    Attempt attemptBatch(byte[] body, int count, long deadline) {
        if (location.membership != membership) {
            return locate().attemptBatch(body, count, deadline);
        }
        Target target = new Target(membership.binding, membership.current);
        Binding binding = target.binding();
        if (binding == null || binding.hasEarlier() || !binding.confirmed.contains(target.node())) {
            return Attempt.NONE;
        }
        Request request = null;
        try {
            request = request(target, "POST", "/batch", body, null, deadline);
            request.removeHeaders("traceparent");
            request.removeHeaders("tracestate");
            Response response = connections.exchange(request);
            JsonNode answer = Json.read(response.body());
            JsonNode responses = answer.path("data").path("responses");
            if (!membership.isForeign(target, response) && responses.isArray() && responses.size() == count) {
                return new Attempt(responses, binding);
            } else if (response.status() == 307 || isOwnError(answer) && !mayHaveRun(response.status())) {
                return Attempt.NONE;
            }
        } catch (IOException e) {
            binding.confirmed.remove(target.node());
            membership.outage.recordFailure(target.node());
            passNode(target.node());
        } catch (RuntimeException e) { // of the application's token or trace supplier, which the repetitions report
            LOG.log(Level.DEBUG, "Cannot send a batch", e);
        }
        return new Attempt(null, request != null && request.sent ? binding : null);
    }

    /** Returns the {@code data} that a request has got in a batch, or sends it alone if that attempt calls for it. */
    JsonNode resume(Work work, Attempt attempt) {
        Binding ranIn = attempt.ranIn();
        JsonNode response = attempt.response();
        if (ranIn != null) {
            ranIn.recordWork(work.xid, null);
        }
        if (response != null && response.has("data")) {
            membership.outage.recordResponse();
            return response.get("data");
        } else if (response != null && isOwnError(response) && !mayHaveRun(response.path("status").asInt())) {
            readFailure(ranIn, response.path("status").asInt(), response.path("error"), work.xid);
            ranIn = null;
        }
        Transport here = locate();
        boolean hasMoved = ranIn != null && here.membership != membership;
        return here.send(work, 0, hasMoved, ranIn == null || hasMoved ? null : ranIn.cluster);
    }

    private static boolean isOwnError(JsonNode answer) {
        return !answer.path("success").asBoolean(true) && answer.path("error").path("code").isTextual();
    }

    /** For an error of a node. */
    private static boolean mayHaveRun(int status) {
        return status == 500 || status == 502 || status == 504;
    }

    /** Without a binding, no request has been sent to this cluster. */
    private void refuseAbsence(AssentException failure) {
        if (location.absenceAdvice != null && membership.binding == null
                && (failure.getCause() instanceof ConnectException || failure.getCause() instanceof UnknownHostException)) {
            throw new AssentException("UNREACHABLE", "no node is listening at " + nodes + ". " + location.absenceAdvice, failure);
        }
    }

    private boolean isGivingUp() {
        return failsFast && membership.outage.isDown();
    }

    /**
     * A request leaves this cluster only if that refuses it.
     *
     * @param mayHaveRun in a cluster that the namespace has left
     * @param batchedIn where an attempt within a batch may have taken effect, or null
     */
    private JsonNode send(Work work, int moves, boolean mayHaveRun, Cluster batchedIn) {
        String key = work.key;
        String xid = work.xid;
        long deadline = work.deadline;
        boolean writes = !work.method.equals("GET");
        Cluster ranIn = batchedIn; // where an attempt may have taken effect
        int rejections = 0;
        int failures = 0;
        int lastNode = 0;
        AssentException failure = null;
        for (int attempt = 0; attempt == 0 || System.nanoTime() - deadline < 0; attempt++) {
            boolean isGivingUp = isGivingUp();
            if (isGivingUp && failures >= nodes.size()) {
                break;
            }
            // Concurrent requests move the current endpoint too, so one that has only a try at each keeps its own order.
            int node = isGivingUp && failures > 0 ? (lastNode + 1) % nodes.size() : membership.current;
            lastNode = node;
            boolean uncertain;
            long pauseMs = attempt < nodes.size() || isGivingUp ? 0 : 1 + ThreadLocalRandom.current()
                    .nextLong(Math.min(PAUSE_MS_MAX, 20L * (attempt + 1)));
            if (Thread.currentThread().isInterrupted()) {
                failure = new AssentException("CLOSED", "the thread was interrupted", failure);
                break;
            }
            Target target;
            try {
                target = membership.selectNode(node, limitProbe(attempt, deadline));
                checkRepetition(work, ranIn, target.binding().cluster);
                target.binding().checkWork(work.path, xid, work.isCallersKey ? key : null);
            } catch (NotYet e) {
                refuseAbsence(e.failure);
                Throwable cause = e.failure.getCause();
                boolean isTimeout = cause instanceof TimeoutException || cause instanceof SocketTimeoutException;
                if (failure == null || !isTimeout) { // the last probes have almost no time, so keep the better reason
                    failure = e.failure;
                }
                membership.outage.recordFailure(node);
                failures++;
                passNode(node);
                pause(pauseMs);
                continue;
            } catch (AssentException e) {
                failure = e;
                break;
            }
            if (target.node() != node) {
                node = target.node();
                membership.current = node;
            }
            Binding binding = target.binding();
            Request request;
            try {
                request = request(target, work.method, work.path, work.body, key, deadline);
                if (work.survivesRestore()) {
                    request.removeHeaders(Cluster.GENERATION_HEADER);
                }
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
                    again = !(uncertain && writes) || work.survivesRestore();
                } else if (status == 307) {
                    followRedirect(binding, response.location(), attempt);
                    continue;
                } else {
                    JsonNode answer = Json.read(response.body());
                    boolean ours = isOwnError(answer);
                    if (ours ? answer.path("error").path("code").asText().equals("NO_LEADER") : status >= 502) {
                        membership.outage.recordFailure(node);
                    } else {
                        membership.outage.recordResponse();
                    }
                    if (status / 100 == 2 && answer.has("data")) {
                        if (writes) {
                            binding.recordWork(xid != null ? xid : answer.get("data").path("xid").textValue(),
                                    work.isCallersKey ? key : null);
                        }
                        return answer.get("data");
                    }
                    failure = ours ? readFailure(binding, status, answer.path("error"), xid)
                            : new AssentException("PROTOCOL", "status " + status + " from " + nodes.get(node), null,
                                    status >= 502 && status <= 504);
                    uncertain = !ours || mayHaveRun(status); // a proxy may have forwarded it
                    boolean temporary = status == 408 || status == 429 || status == 500 || status >= 502 && status <= 504;
                    again = temporary || status == 401 && ++rejections <= 1; // a token may just have expired
                    pauseMs = status == 429 ? 1000 : pauseMs;
                }
            } catch (IOException e) { // TLS 1.3 reports a refused client certificate at the first read
                binding.confirmed.remove(node);
                membership.outage.recordFailure(node);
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
                    return locate().send(work, moves + 1, mayHaveRun || ranIn != null, null);
                }
                failure = obstacle == null ? failure : explainStay(failure, obstacle);
            }
            if (!again) {
                break;
            }
            failures++;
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
            move = send(new Work("GET", "/namespace/move", null, null, false, null, deadline), MOVES_MAX, false, null);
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
    private AssentException readFailure(Binding binding, int status, JsonNode error, String xid) {
        AssentException failure = new AssentException(error.get("code").asText(), error.path("message").asText(), null,
                error.path("retryable").asBoolean());
        if (failure.code().equals("UPGRADE_PENDING")) {
            failure = AssentException.refuseOldNodes(error.path("message").asText());
        } else if (failure.code().equals("TXN_NOT_FOUND")) {
            binding.checkAbsence(xid);
        }
        if ((status == 404 || status == 409) && !failure.code().equals("NO_ROUTE")) {
            throw failure;
        }
        return failure;
    }

    private static void checkRepetition(Work work, Cluster ranIn, Cluster next) {
        if (ranIn != null && !(work.survivesRestore() ? ranIn.identity().equals(next.identity()) : ranIn.equals(next))) {
            throw new AssentException("FOREIGN", next + " has replaced " + ranIn + ", where the request may have run", null);
        }
    }

    /** Half of the remaining time at most, so that the request itself still fits. */
    private long limitProbe(int attempt, long deadline) {
        long limitNs = Math.min(limitAttempt(), (deadline - System.nanoTime()) / 2);
        return Math.max(1, Math.min(PROBE_MS * (attempt + 1), TimeUnit.NANOSECONDS.toMillis(limitNs)));
    }

    private long limitAttempt() {
        return isGivingUp() ? OUTAGE_ATTEMPT_NS : ATTEMPT_NS;
    }

    private void passNode(int node) {
        membership.forwardUntil = System.nanoTime() + FORWARD_NS;
        if (membership.current == node) {
            membership.current = (node + 1) % nodes.size();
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
                Math.max(1, Math.min(limitAttempt(), deadline - now) / 1_000_000));
        headers.get().forEach(request::putHeader);
        request.putHeader(Cluster.IDENTITY_HEADER, cluster.identity());
        request.putHeader(Cluster.GENERATION_HEADER, cluster.generation());
        if (key != null) {
            request.putHeader("Idempotency-Key", key);
        }
        if (nodes.size() > 1 && now - membership.forwardUntil >= 0) {
            request.putHeader("X-Assent-Forward", "never");
        }
        return request;
    }

    /** Credentials go to configured nodes only; a leader under any other address is reached by forwarding. */
    private void followRedirect(Binding binding, String location, int attempt) {
        for (int i = 0; i < nodes.size() && attempt < nodes.size(); i++) {
            if (location.startsWith(nodes.get(i) + "/") && isMember(binding, i)) {
                membership.current = i;
                return;
            }
        }
        membership.forwardUntil = System.nanoTime() + FORWARD_NS;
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
