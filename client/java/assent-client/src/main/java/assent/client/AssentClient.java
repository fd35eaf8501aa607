package assent.client;

import assent.client.internal.OpenTelemetryContext;
import assent.client.internal.RequestObserver;
import assent.client.internal.TraceHeaders;
import assent.client.internal.global.Invitation;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/**
 * A client of one cluster and namespace. It is thread-safe; an application needs only one.
 *
 * <p>Requests throw {@link AssentException}. Payloads are any objects that Jackson can write.
 *
 * <p>Payloads and options are copied when you pass them, so you may refill an object for the next step. Numbers stay exact, as
 * {@code long} or {@code BigDecimal}. The URL {@code ""} succeeds without a call.
 *
 * <p>The client ignores the JVM's HTTP proxy, and notices an interrupt only between attempts.
 */
public final class AssentClient {
    private static final int MARK_DIGITS = 6;
    private static final int MARKED_XID_LENGTH_MIN = 18;
    /** The longest wait of one request, which stays below the timeout of an attempt. */
    private static final long WAIT_MS_MAX = 2500;
    private static final Duration BACKGROUND_TIMEOUT = Duration.ofMinutes(1);
    private static final Pattern XID_IN_PATH = Pattern.compile("/(?:transaction/(?:status/)?|freeze/)([^/?]+)");

    final SenderKeys senderKeys;
    private final Transport transport;
    private final String namespace;
    private final String application;
    private final Supplier<Map<String, String>> trace;

    private AssentClient(Builder b) {
        namespace = b.namespace;
        application = b.application;
        Supplier<String> token = b.token;
        trace = b.trace;
        senderKeys = new SenderKeys(b.propagationKeys);
        boolean needsTls = b.tls != null || token != null;
        transport = new Transport(parseNodes(b.nodes, needsTls), b.tls, b.timeout, b.clusterIdentity, () -> {
            Map<String, String> headers = new HashMap<>(getTraceContext());
            if (!namespace.isEmpty()) {
                headers.put("X-Assent-Namespace", namespace);
            }
            if (!application.isEmpty()) {
                headers.put("Assent-Application", application);
            }
            if (token != null) {
                headers.put("Authorization", "Bearer " + token.get());
            }
            return headers;
        });
    }

    private AssentClient(Transport transport, AssentClient original) {
        this.transport = transport;
        this.namespace = original.namespace;
        this.application = original.application;
        this.trace = original.trace;
        this.senderKeys = original.senderKeys;
    }

    Map<String, String> getTraceContext() {
        return TraceHeaders.keepValid(trace.get());
    }

    /** {@code nodes} is a comma-separated list of {@code host:port} or {@code https://host:port}. */
    public static Builder builder(String nodes) {
        return new Builder(nodes);
    }

    /** A client with the same settings and connections that repeats its requests for {@code timeout}. */
    public AssentClient withTimeout(Duration timeout) {
        return new AssentClient(transport.withTimeout(requirePositive(timeout)), this);
    }

    /**
     * Not part of the API. A client for the requests on which a step or a commit waits. They end after {@code limitNanos} at
     * the latest, and soon while the cluster is down.
     */
    public AssentClient failFast(long limitNanos) {
        return new AssentClient(transport.failFast(limitNanos), this);
    }

    /** Not part of the API. A client of a development node with the same settings, but without credentials. */
    public AssentClient copyForTest(String nodes) {
        Builder copy = builder(nodes).namespace(namespace).application(application).traceContext(trace);
        copy.propagationKeys = senderKeys.keys();
        return copy.build();
    }

    /** Not part of the API. Until a node has responded, a request fails at once, with this advice, if none is listening. */
    public void adviseOnAbsence(String advice) {
        transport.location.absenceAdvice = advice;
    }

    /** Not part of the API. It also observes the clients that are derived from this one. */
    public void observeRequests(RequestObserver observer) {
        transport.location.observer = observer;
    }

    /** Not part of the API. The observer gets the {@code parent} of a request, on its thread and before it is sent. */
    public void observeNesting(Consumer<String> observer) {
        transport.location.nestingObserver = observer;
    }

    /** The namespace; empty for the default one. */
    public String namespace() {
        return namespace;
    }

    /** The identity of the client's cluster. The first call may have to ask the nodes. */
    public String clusterIdentity() {
        return transport.fetchIdentity();
    }

    /** The same without a request; null unless a node has reported it. */
    public String knownClusterIdentity() {
        Binding binding = transport.location.membership.binding;
        return binding == null ? null : binding.cluster.identity();
    }

    /** The default {@code owner} of its transactions; empty if there is none. */
    public String application() {
        return application;
    }

    /** Ends a drawn xid like the cluster's generation, so that a restored cluster sees that it is newer. Makes no request. */
    public String markXid(String xid) {
        Binding binding = transport.location.membership.binding;
        String generation = binding == null ? "" : binding.cluster.generation();
        if (generation.isEmpty() || xid.length() < MARKED_XID_LENGTH_MIN) {
            return xid;
        }
        return xid.substring(0, xid.length() - MARK_DIGITS) + generation.substring(generation.length() - MARK_DIGITS);
    }

    /** How often this client has followed its namespace to another cluster. Makes no request. */
    public int movesFollowed() {
        return transport.location.moves;
    }

    long fetchTimestamp() {
        return transport.fetchTimestamp();
    }

    /** Starts the description of a saga. The same xid with the same steps runs only once. */
    public Saga saga(String xid) {
        return new Saga(this, Objects.requireNonNull(xid, "xid"));
    }

    /** Starts the description of a message. */
    public Message message(String xid) {
        return new Message(this, Objects.requireNonNull(xid, "xid"));
    }

    /**
     * Begins a TCC transaction, which the cluster rolls back if it is undecided after {@code timeout}.
     *
     * <p>With the xid of an existing transaction, it continues that one.
     */
    public Tcc beginTcc(String xid, Duration timeout) {
        return new Tcc(this, post("/transaction/begin",
                Json.object("xid", Objects.requireNonNull(xid, "xid"), "timeoutMs", timeout.toMillis())));
    }

    /** The logical clocks, timestamps and sequences of the cluster. */
    public Clocks clocks() {
        return new Clocks(this);
    }

    /** The current state of a transaction. */
    public TransactionState status(String xid) {
        return new TransactionState(get("/transaction/status/" + encode(xid)));
    }

    /**
     * Reports that the action of a step with {@code acknowledgeMs} has succeeded. Call it after that work has committed.
     *
     * @param result for later steps and the compensation, or null
     */
    public void acknowledge(String xid, String branch, Object result) {
        postAcknowledgement(new Call(namespace, xid, "", branch, "action", 0), "success", "result", result);
    }

    /** Reports that such an action has had no effect, and never will. */
    public void acknowledgeFailure(String xid, String branch, String error) {
        postAcknowledgement(new Call(namespace, xid, "", branch, "action", 0), "failure", "error", error);
    }

    /** Reports the success of an action or a compensation to the incarnation that has sent it. */
    public void acknowledge(Call call, Object result) {
        postAcknowledgement(call, "success", "result", result);
    }

    /** Reports its failure, which does not count for a later attempt. A compensation is then sent again. */
    public void acknowledgeFailure(Call call, String error) {
        postAcknowledgement(call, "failure", "error", error);
    }

    /** Cancels a message whose {@code delayMs} has not ended. The error is {@code TXN_DECIDED} if its delivery may have begun. */
    public void cancelMessage(String xid, String reason) {
        post("/transaction/message/cancel", Json.object("xid", xid, "reason", reason), null);
    }

    void postAcknowledgement(Call call, String outcome, String field, Object value) {
        checkNamespace(call);
        post("/transaction/acknowledge", Json.object("xid", call.xid(), "branch", call.branch(), "outcome", outcome, field, value,
                "op", call.op().equals("action") ? null : call.op(), "token", call.token() == 0 ? null : call.token(),
                "incarnation", call.incarnation().isEmpty() ? null : call.incarnation()), null);
    }

    void checkNamespace(Call call) {
        if (!call.namespace().equals(namespace)) {
            throw new IllegalArgumentException("the step is of the namespace '" + call.namespace() + "', but the client uses '"
                    + namespace + "'");
        }
    }

    /** Reads any route below {@code /api/v1}; {@code path} is percent-encoded and may have a query. */
    public JsonNode get(String path) {
        return transport.send("GET", path, null, null, false, findXid(path));
    }

    /** Posts to any route below {@code /api/v1}, with all attempts under one new idempotency key. */
    public JsonNode post(String path, Map<String, ?> fields) {
        return post(path, fields, UUID.randomUUID().toString(), false);
    }

    /** Posts under the caller's key. Pass null only for requests that are idempotent by themselves. */
    public JsonNode post(String path, Map<String, ?> fields, String idempotencyKey) {
        return post(path, fields, idempotencyKey, true);
    }

    /** Not part of the API. Like {@link #post(String, Map)}, but concurrent requests may share a batch. */
    public JsonNode postShared(String path, Map<String, ?> fields) {
        Transport.Work work = transport.describeWork("POST", path, Json.write(fields), UUID.randomUUID().toString(), false,
                (String) fields.get("xid"));
        return transport.measure(work, () -> transport.location.queue.send(transport, work, getTraceContext()));
    }

    /** Not part of the API. Posts an idempotent request in the background, and repeats it for up to a minute. */
    public void postLater(String path, Map<String, ?> fields) {
        Transport patient = transport.withTimeout(BACKGROUND_TIMEOUT);
        transport.location.queue.sendLater(patient,
                patient.describeWork("POST", path, Json.write(fields), null, false, (String) fields.get("xid")),
                getTraceContext());
    }

    /** Not part of the API. Waits for the requests of {@link #postLater}, but no longer than {@code limit}. */
    public void awaitBackground(Duration limit) {
        transport.location.queue.drain(limit);
    }

    private JsonNode post(String path, Map<String, ?> fields, String key, boolean isCallersKey) {
        String xid = fields.get("xid") instanceof String text ? text : null;
        if (fields.get("parent") instanceof String parent) {
            transport.location.nestingObserver.accept(parent);
        }
        return transport.send("POST", path, Json.write(fields), key, isCallersKey, xid);
    }

    /** The xid that a read names, or null. */
    private static String findXid(String path) {
        Matcher found = XID_IN_PATH.matcher(path);
        try {
            return found.lookingAt() ? URLDecoder.decode(found.group(1).replace("+", "%2B"), StandardCharsets.UTF_8) : null;
        } catch (IllegalArgumentException e) { // the request fails for the same reason
            return null;
        }
    }

    /** Posts, then waits until the transaction has ended, needs an operator, or {@code wait} has passed. */
    TransactionState postAndWait(String path, Map<String, ?> fields, Duration wait) {
        long deadline = System.nanoTime() + wait.toNanos();
        TransactionState state = new TransactionState(post(path + formatWait(wait), fields));
        while ((!state.hasEnded() || state.hasUnfinishedNested()) && !state.status().equals("SUSPENDED")
                && System.nanoTime() - deadline < 0 && Transport.pause(1)) {
            String query = formatWait(Duration.ofNanos(deadline - System.nanoTime()));
            try {
                state = new TransactionState(get("/transaction/status/" + encode(state.xid()) + query));
            } catch (AssentException e) { // an exception would say that the request has had no effect
                break;
            }
        }
        return state;
    }

    private static String formatWait(Duration wait) {
        return wait.toMillis() > 0 ? "?waitMs=" + Math.min(WAIT_MS_MAX, wait.toMillis()) : "";
    }

    static String encode(String segment) {
        return URLEncoder.encode(segment, StandardCharsets.UTF_8).replace("+", "%20");
    }

    private static Duration requirePositive(Duration timeout) {
        if (timeout.isNegative() || timeout.isZero()) {
            throw new IllegalArgumentException("timeout: must be positive");
        }
        return timeout;
    }

    static List<URI> parseNodes(String list, boolean tls) {
        List<URI> nodes = new ArrayList<>();
        for (String item : list.split(",", -1)) {
            String text = item.strip().replaceAll("/+$", "");
            URI node = URI.create(text.contains("://") || text.isEmpty() ? text : (tls ? "https://" : "http://") + text);
            if (node.getHost() == null || !List.of("http", "https").contains(node.getScheme())) {
                throw new IllegalArgumentException("nodes: '" + item + "' is not host:port or an HTTP(S) URL");
            }
            if (tls && node.getScheme().equals("http")) {
                throw new IllegalArgumentException("nodes: " + text + " does not use TLS, which a token and TLS settings need");
            }
            nodes.add(node);
        }
        return List.copyOf(nodes);
    }

    /** The settings of a client. */
    public static final class Builder {
        private final String nodes;
        private String namespace = "";
        private String application = "";
        private String clusterIdentity;
        private Supplier<String> token;
        private Supplier<Map<String, String>> trace = OpenTelemetryContext::readHeaders;
        private List<byte[]> propagationKeys = List.of();
        private SSLContext tls;
        private Duration timeout = Duration.ofSeconds(30);

        private Builder(String nodes) {
            this.nodes = Objects.requireNonNull(nodes, "nodes");
        }

        public Builder namespace(String name) {
            if (name.chars().anyMatch(Character::isISOControl) || !name.equals(name.strip())
                    || !StandardCharsets.UTF_8.newEncoder().canEncode(name)) {
                throw new IllegalArgumentException(
                        "namespace: expected Unicode text without control characters, and without spaces at its ends");
            }
            namespace = name;
            return this;
        }

        /**
         * The default {@code owner} of the transactions that this client begins. It is only a label, so a name with
         * control characters or more than 128 bytes is left out, like null.
         */
        public Builder application(String name) {
            boolean valid = name != null && name.chars().noneMatch(Character::isISOControl)
                    && name.getBytes(StandardCharsets.UTF_8).length <= 128;
            application = valid ? name.strip() : "";
            return this;
        }

        /** The only cluster to use, as {@code assentctl status} shows it. Null or empty: the client learns it. */
        public Builder clusterIdentity(String identity) {
            clusterIdentity = identity == null || identity.isEmpty() ? null : identity;
            if (clusterIdentity != null && !Cluster.isValidIdentity(identity)) {
                throw new IllegalArgumentException("cluster identity: expected the 16 hexadecimal digits that "
                        + "`assentctl status` shows, in YAML between quotes, not '" + identity + "'");
            }
            return this;
        }

        /**
         * The bearer token, which implies TLS. The supplier is called for each attempt, so it can refresh the token.
         *
         * <p>With a token, {@code host:port} means HTTPS, and an address with {@code http://} is refused.
         */
        public Builder token(Supplier<String> supplier) {
            token = supplier;
            return this;
        }

        /** Reads the bearer token from a file for each attempt, so the file can be replaced. */
        public Builder tokenFile(Path file) {
            return token(() -> {
                try {
                    ByteBuffer secret = ByteBuffer.wrap(SecretFile.parseSecret(Files.readAllBytes(file)));
                    return StandardCharsets.UTF_8.newDecoder().decode(secret).toString().strip();
                } catch (CharacterCodingException e) {
                    throw new UncheckedIOException("the token file " + file + " is not UTF-8, or ASCII in UTF-16", e);
                } catch (IOException e) {
                    throw new UncheckedIOException("cannot read the token file " + file, e);
                }
            });
        }

        /** Uses TLS and trusts only the certificates in this PEM file. */
        public Builder caFile(Path file) {
            try (InputStream in = Files.newInputStream(file)) {
                KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
                store.load(null, null);
                for (Certificate certificate : CertificateFactory.getInstance("X.509").generateCertificates(in)) {
                    store.setCertificateEntry("ca" + store.size(), certificate);
                }
                if (store.size() == 0) {
                    throw new CertificateException("it has no certificate");
                }
                TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
                trust.init(store);
                SSLContext context = SSLContext.getInstance("TLS");
                context.init(null, trust.getTrustManagers(), null);
                return sslContext(context);
            } catch (IOException | GeneralSecurityException e) {
                throw new IllegalArgumentException("cannot read the CA file " + file + ": " + e, e);
            }
        }

        /** Uses TLS with this context, for example with a client certificate. */
        public Builder sslContext(SSLContext context) {
            tls = context;
            return this;
        }

        /**
         * The secrets that the services share. With the first, the HTTP calls of its messages and sagas are signed, and
         * {@link Guard#receiving} verifies them with all.
         */
        public Builder propagationKeys(List<String> keys) {
            propagationKeys = keys.isEmpty() ? List.of() : Invitation.parseKeys(keys);
            return this;
        }

        /** How long a request is repeated; 30 seconds by default. */
        public Builder timeout(Duration duration) {
            timeout = requirePositive(duration);
            return this;
        }

        /** Supplies the headers {@code traceparent} and {@code tracestate} of the calling thread; by default OpenTelemetry's. */
        public Builder traceContext(Supplier<Map<String, String>> supplier) {
            trace = supplier;
            return this;
        }

        /** Makes no request. */
        public AssentClient build() {
            return new AssentClient(this);
        }
    }
}
