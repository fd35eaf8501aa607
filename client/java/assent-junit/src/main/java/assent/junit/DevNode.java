package assent.junit;

import assent.client.AssentClient;
import assent.client.SentMessage;
import assent.client.internal.global.Xids;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.BinaryNode;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The development node that the tests of a JVM share. It is the one at {@code ASSENT_TEST_ENDPOINTS}, or else a new process of
 * {@code ASSENTD}, of the jar {@code assent-server} or of the {@code assentd} on the path.
 *
 * <p>A request that the node refuses causes an {@link AssertionError} with its reason.
 */
public final class DevNode {
    private static final JsonMapper JSON = JsonMapper.builder().enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
            .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES).build();
    private static final Pattern JDBC_URL =
            Pattern.compile("jdbc:(postgresql|mariadb|mysql)://([^/?;,]+?)(?::(\\d+))?/([^/?;]+).*");
    private static final Duration IDLE_TIMEOUT = Duration.ofSeconds(10);
    /** The node limits its own waits, so this is only for one that hangs. */
    private static final Duration RESPONSE_TIMEOUT = Duration.ofMinutes(10);
    private static DevNode shared;

    private final WorkerLocks locks = new WorkerLocks();
    private final Path folder;
    private final String endpoints;
    private final String propagationKey;
    private final AssentClient client;
    /** Those that may have queued conclusions. */
    private final List<AssentClient> clients = new CopyOnWriteArrayList<>();
    /** By the names of the resources. */
    private final Map<String, Database> registered = new HashMap<>();
    private volatile boolean allowsFailures;

    /** {@code user} and {@code password} may be null. */
    record Database(String namespace, String url, String user, String password, boolean hasOutbox) {
    }

    private DevNode() throws IOException, InterruptedException {
        NodeProcess process = new NodeProcess();
        String given = System.getenv().getOrDefault("ASSENT_TEST_ENDPOINTS", "");
        if (!given.isEmpty()) {
            locks.acquire("the development node " + given);
        }
        JsonNode started = given.isEmpty() ? process.start() : JSON.createObjectNode();
        folder = process.folder;
        endpoints = started.path("endpoints").asText(given);
        propagationKey = started.path("propagationKey").asText(
                System.getenv().getOrDefault("ASSENT_PROPAGATION_KEY", UUID.randomUUID().toString()));
        client = AssentClient.builder(endpoints).propagationKeys(List.of(propagationKey.split(","))).build();
        clients.add(client);
    }

    /** The first call starts the node. */
    public static synchronized DevNode obtain() {
        try {
            shared = shared != null ? shared : new DevNode();
            return shared;
        } catch (IOException e) {
            throw new UncheckedIOException("cannot start a development node: " + e.getMessage(), e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("the start of a development node was interrupted", e);
        }
    }

    public String endpoints() {
        return endpoints;
    }

    public String propagationKey() {
        return propagationKey;
    }

    /** A client of its default namespace. */
    public AssentClient client() {
        return client;
    }

    /** Registers a database of PostgreSQL, MariaDB or MySQL with its outbox, and resets the node. Spring tests need not. */
    public void registerDatabase(String resource, String jdbcUrl, String user, String password) {
        register(resource, new Database("", jdbcUrl, user, password, true));
    }

    /** Returns when the committed rows of the outbox have been read, and no work is due. Waiting for a date or signal is idle. */
    public void awaitIdle() {
        awaitIdle(IDLE_TIMEOUT);
    }

    /** The same with another limit than ten seconds. */
    public void awaitIdle(Duration timeout) {
        sendConclusions();
        send("/dev/idle", "", Map.of("timeoutMs", timeout.toMillis(), "allowFailures", allowsFailures));
    }

    /** Lets time pass for the node, which does all work that falls due. The application's own clock does not change. */
    public void skip(Duration duration) {
        sendConclusions();
        send("/dev/skip", "", Map.of("ms", duration.toMillis(), "allowFailures", allowsFailures));
    }

    /**
     * Until the end of this test, {@link #awaitIdle} and {@link #skip} accept callbacks, runs and deliveries that keep failing.
     * Otherwise they throw with the last error of such a call.
     */
    public DevNode allowFailures() {
        allowsFailures = true;
        return this;
    }

    /** Waits until the node is idle, and returns the messages that the test has sent, in order. A broker need not exist. */
    public List<SentMessage> listMessages() {
        sendConclusions();
        send("/dev/idle", "", Map.of("timeoutMs", IDLE_TIMEOUT.toMillis())); // a receiver need not exist
        return send("/dev/messages", "", null).path("messages").valueStream().map(DevNode::parseMessage).toList();
    }

    /** Forgets all transactions, processes and messages, empties the outbox tables, and returns to the real time. */
    public void reset() {
        allowsFailures = false;
        sendReset();
    }

    private void sendReset() {
        sendConclusions();
        send("/dev/reset", "", Map.of());
    }

    /** Returns a client of this node with the settings of the application's. Remove it when the application ends. */
    AssentClient addClient(AssentClient original) {
        AssentClient copy = original.copyForTest(endpoints);
        clients.add(copy);
        return copy;
    }

    void removeClient(AssentClient copy) {
        clients.remove(copy);
    }

    /** Another application of the suite may have used the name for another database, whose table the reset forgets. */
    synchronized void register(String resource, Database database) {
        if (!database.equals(registered.get(resource))) {
            String path = "/resource/" + Xids.encode(resource);
            Map<String, Object> fields = describeResource(database);
            if (fields.containsKey("address")) {
                String address = fields.get("address").toString().replaceFirst("^localhost:", "127.0.0.1:");
                locks.acquire("the database " + address + "/" + fields.get("database"));
            }
            registered.remove(resource);
            send(path, database.namespace, fields);
            if (database.hasOutbox) {
                sendReset();
                send(path + "/outbox/create", database.namespace, Map.of());
                sendReset(); // the table may have the rows of an earlier run
            }
            registered.put(resource, database);
        }
    }

    private Map<String, Object> describeResource(Database database) {
        Matcher url = JDBC_URL.matcher(database.url);
        if (!url.matches() && !database.hasOutbox) {
            return Map.of("kind", "application");
        } else if (!url.matches()) {
            throw new IllegalArgumentException("the node must read the outbox, so the test needs one server of PostgreSQL, "
                    + "MariaDB or MySQL, and not " + database.url.replaceFirst("[?;].*", ""));
        }
        String port = Objects.requireNonNullElse(url.group(3), url.group(1).equals("postgresql") ? "5432" : "3306");
        Map<String, Object> fields = new HashMap<>(Map.of("kind", url.group(1), "address", url.group(2) + ":" + port,
                "database", url.group(4), "tls", "prefer"));
        fields.compute("user", (name, none) -> findSetting(database, name, database.user));
        String password = findSetting(database, "password", database.password);
        if (password != null && !password.isEmpty()) {
            try {
                fields.put("passwordFile", Files.writeString(Files.createTempFile(folder, "password", ""), password).toString());
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
        return fields;
    }

    /** As in the drivers, a parameter of the URL comes first. */
    private static String findSetting(Database database, String name, String otherwise) {
        Matcher parameter = Pattern.compile("[?&]" + name + "=([^&]*)").matcher(database.url);
        return parameter.find() ? URLDecoder.decode(parameter.group(1), StandardCharsets.UTF_8) : otherwise;
    }

    private void sendConclusions() {
        clients.forEach(each -> each.awaitBackground(IDLE_TIMEOUT));
    }

    private static SentMessage parseMessage(JsonNode sent) {
        Base64.Decoder base64 = Base64.getDecoder();
        String key = !sent.has("keyBase64") ? sent.path("key").textValue()
                : new String(base64.decode(sent.get("keyBase64").asText()), StandardCharsets.UTF_8);
        JsonNode payload = !sent.has("payloadBase64") ? sent.path("payload")
                : BinaryNode.valueOf(base64.decode(sent.get("payloadBase64").asText()));
        Map<String, String> headers = new HashMap<>();
        sent.path("headers").forEachEntry((name, value) -> headers.put(name, value.asText()));
        return new SentMessage(sent.path("xid").asText(), sent.path("url").asText(), key, payload, Map.copyOf(headers));
    }

    /** A GET unless it has fields. {@link AssentClient} would repeat a slow request, and so skip the time twice. */
    private JsonNode send(String path, String namespace, Map<String, Object> fields) {
        String node = endpoints.split(",")[0].strip();
        try {
            URI uri = URI.create((node.contains("://") ? node : "http://" + node) + "/api/v1" + path);
            HttpURLConnection http = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
            http.setReadTimeout((int) RESPONSE_TIMEOUT.toMillis());
            http.setRequestProperty("Connection", "close");
            if (!namespace.isEmpty()) {
                http.setRequestProperty("X-Assent-Namespace", namespace);
            }
            if (fields != null) {
                byte[] body = JSON.writeValueAsBytes(fields);
                http.setDoOutput(true);
                http.setFixedLengthStreamingMode(body.length);
                http.setRequestProperty("Content-Type", "application/json");
                http.getOutputStream().write(body);
            }
            try (InputStream body = http.getResponseCode() < 400 ? http.getInputStream() : http.getErrorStream()) {
                JsonNode response = body == null ? JSON.missingNode() : JSON.readTree(body);
                if (!response.path("success").asBoolean()) {
                    throw new AssertionError(uri + ": " + response.at("/error/message").asText(http.getResponseMessage()));
                }
                return response.path("data");
            }
        } catch (IOException e) {
            throw new UncheckedIOException("cannot reach the development node at " + node + ": " + e.getMessage(), e);
        }
    }
}
