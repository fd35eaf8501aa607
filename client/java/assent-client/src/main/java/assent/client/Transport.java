package assent.client;

import assent.client.Connections.Request;
import assent.client.Connections.Response;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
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

    private final List<URI> nodes;
    private final Connections connections;
    private final Duration timeout;
    private final Supplier<Map<String, String>> headers;
    private volatile int current;
    private volatile long forwardUntil = System.nanoTime();

    Transport(List<URI> nodes, SSLContext tls, Duration timeout, Supplier<Map<String, String>> headers) {
        this(nodes, new Connections(tls), timeout, headers);
    }

    private Transport(List<URI> nodes, Connections connections, Duration timeout, Supplier<Map<String, String>> headers) {
        this.connections = connections;
        this.nodes = nodes;
        this.timeout = timeout;
        this.headers = headers;
    }

    Transport withTimeout(Duration other) {
        return new Transport(nodes, connections, other, headers);
    }

    /** Returns the response's {@code data}. {@code body}, {@code key} and {@code xid} may be null. */
    JsonNode send(String method, String path, byte[] body, String key, String xid) {
        long deadline = System.nanoTime() + timeout.toNanos();
        boolean uncertain = false;
        int rejections = 0;
        AssentException failure = null;
        for (int attempt = 0; attempt == 0 || System.nanoTime() - deadline < 0; attempt++) {
            int node = current;
            long pauseMs = attempt < nodes.size() ? 0 : 1 + ThreadLocalRandom.current()
                    .nextLong(Math.min(PAUSE_MS_MAX, 20L * (attempt + 1)));
            if (Thread.currentThread().isInterrupted()) {
                failure = new AssentException("CLOSED", "the thread was interrupted", failure);
                break;
            }
            Request request;
            try {
                request = request(nodes.get(node), method, path, body, key, deadline);
            } catch (RuntimeException e) { // of the application's token or trace supplier
                failure = new AssentException("INVALID", "cannot make the request: " + e, e);
                break;
            }
            try {
                Response response = connections.exchange(request);
                int status = response.status();
                if (status == 307) {
                    followRedirect(response.location(), attempt);
                    continue;
                }
                JsonNode answer = Json.read(response.body());
                if (status / 100 == 2 && answer.has("data")) {
                    return answer.get("data");
                }
                JsonNode error = answer.path("error");
                boolean ours = error.path("code").isTextual();
                failure = ours ? new AssentException(error.get("code").asText(), error.path("message").asText(), null)
                        : new AssentException("PROTOCOL", "status " + status + " from " + nodes.get(node), null);
                if (ours && (status == 404 || status == 409) && !failure.code().equals("NO_ROUTE")) {
                    throw failure; // from the log, which would have returned an earlier attempt's result
                }
                uncertain |= ours ? status == 500 || status == 502 || status == 504 : status / 100 != 4;
                boolean temporary = status == 429 || status == 500 || status >= 502 && status <= 504;
                if (!temporary && (status != 401 || ++rejections > 1)) { // a token may just have expired
                    break;
                }
                if (status == 429) {
                    pauseMs = 1000;
                }
            } catch (IOException e) { // TLS 1.3 reports a refused client certificate at the first read
                uncertain |= request.wasSent() && !(e instanceof SSLHandshakeException);
                failure = new AssentException("UNREACHABLE", nodes.get(node) + ": " + e, e);
            }
            forwardUntil = System.nanoTime() + FORWARD_NS;
            if (current == node) {
                current = (node + 1) % nodes.size();
            }
            pause(pauseMs);
        }
        if (failure == null) {
            failure = new AssentException("UNREACHABLE", "no node leads the cluster", null);
        }
        if (uncertain && !method.equals("GET")) {
            throw new OutcomeUnknownException(failure.getMessage(), xid, key, failure);
        }
        throw failure;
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

    private Request request(URI node, String method, String path, byte[] body, String key, long deadline) {
        long now = System.nanoTime();
        Request request = new Request(node, method, URI.create(node.getRawPath() + "/api/v1" + path), body,
                Math.max(1, Math.min(ATTEMPT_NS, deadline - now) / 1_000_000));
        headers.get().forEach(request::putHeader);
        if (key != null) {
            request.putHeader("Idempotency-Key", key);
        }
        if (nodes.size() > 1 && now - forwardUntil >= 0) {
            request.putHeader("X-Assent-Forward", "never");
        }
        return request;
    }

    /** Credentials go to configured nodes only; a leader under any other address is reached by forwarding. */
    private void followRedirect(String location, int attempt) {
        for (int i = 0; i < nodes.size() && attempt < nodes.size(); i++) {
            if (location.startsWith(nodes.get(i) + "/")) {
                current = i;
                return;
            }
        }
        forwardUntil = System.nanoTime() + FORWARD_NS;
        pause(attempt < nodes.size() ? 0 : 50);
    }
}
