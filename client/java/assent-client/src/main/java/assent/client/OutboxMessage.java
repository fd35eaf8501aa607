package assent.client;

import assent.client.internal.Hmac;
import com.fasterxml.jackson.databind.util.RawValue;
import java.net.URL;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.regex.Pattern;

/** The content of an outbox's message, and the checks that need no cluster. */
final class OutboxMessage {
    private static final int NAME_BYTES_MAX = 128;
    private static final int KEY_BYTES_MAX = 1024;
    private static final int VALUE_BYTES_MAX = 1 << 20;
    private static final int TEXT_BYTES_MAX = 2048;
    private static final int HEADERS_MAX = 64;
    private static final String SEALED_MARK = "assent-sealed:1:";
    private static final Pattern URL = Pattern.compile(
            "(?i)(?:https?|grpcs?|dns|direct|etcd|discovery|kafka|rabbitmq)://[^\\x00-\\x20\\x7f]+|topic://\\P{Cntrl}+");
    private static final Pattern HEADER_NAME = Pattern.compile("(?i)(?!(?:host|content-length|transfer-encoding|connection|expect"
            + "|traceparent|upgrade|te|assent-.*)$)[-!#$%&'*+.^_`|~0-9a-z]{1,128}");
    private static final Pattern HEADER_VALUE = Pattern.compile("[\\P{Cntrl}\\t]*");
    private static final Pattern NAME = Pattern.compile("\\P{Cntrl}+");
    private static final Set<String> FIELDS = Set.of("branch", "timeoutMs", "protocol", "retryBaseMs", "retryCapMs",
            "retryFactor", "retryJitter", "retryLimit", "keepResult", "payloadBase64", "keyBase64", "tombstone");
    /** Most messages have the URL and the headers of the one before, which need not be checked and written again. */
    private static volatile String lastUrl;
    private static volatile CheckedHeaders lastHeaders = new CheckedHeaders(List.of(), null);

    /** Null unless the row starts a saga. */
    final String sagaXid;
    final String url;
    final String orderingKey;
    /** At most one of these two is not null. */
    final String json;
    final byte[] bytes;
    final Map<String, String> headers = new LinkedHashMap<>();
    /** Null if there are none. */
    final String headersJson;
    /** The step's further fields. */
    final Map<String, Object> fields;
    final boolean isIndependent;
    final boolean isRevocation;
    /** The global transaction that the caller has named, or null. */
    final String parent;

    private record CheckedHeaders(List<Map.Entry<String, String>> entries, String json) {
    }

    OutboxMessage(Saga saga, SenderKeys keys) {
        Map<String, Object> request = keys.addKey(saga.fields);
        check(!List.of().equals(request.get("steps")), "steps: the saga would do nothing");
        sagaXid = (String) request.remove("xid");
        isIndependent = Boolean.TRUE.equals(request.remove("independent"));
        isRevocation = false;
        parent = (String) request.remove("parent");
        url = "saga:";
        json = Payload.writeJson(request);
        fields = Map.of();
        bytes = null;
        orderingKey = null;
        headersJson = null;
    }

    /** {@code request} is the body of {@code POST /process/VERB}. */
    OutboxMessage(String verb, String id, String request) {
        sagaXid = null;
        isIndependent = false;
        isRevocation = false;
        parent = null;
        url = "process:" + verb;
        json = request;
        fields = Map.of();
        bytes = null;
        orderingKey = "process:" + id;
        headersJson = null;
    }

    OutboxMessage(Object key, Step step, Function<Object, String> jsonWriter) {
        sagaXid = null;
        fields = new LinkedHashMap<>(step.fields);
        fields.values().removeIf(value -> value == null);
        fields.remove("branch", "01");
        if (!(fields.remove("actionUrl") instanceof String target) || target.isEmpty()) {
            throw new IllegalArgumentException("url: the message would have no recipient");
        }
        url = target;
        if (!url.equals(lastUrl)) {
            check(URL.matcher(url).matches() && size(url) <= TEXT_BYTES_MAX,
                    "url: it is not that of a service, a topic or a broker");
            lastUrl = url;
        }
        isIndependent = Boolean.TRUE.equals(fields.remove("independent"));
        isRevocation = Boolean.TRUE.equals(fields.remove("revocation"));
        check(!isIndependent || !isRevocation, "revocation: it follows its step's message, so it cannot be independent");
        parent = (String) fields.remove("parent");
        Object payload = step.payload.writeWith(jsonWriter);
        takeHeaders(fields.remove("headers"), payload instanceof Payload given ? given.contentType : null);
        fields.keySet().forEach(name -> check(FIELDS.contains(name), "a message's step has no field '" + name + "'"));
        bytes = payload instanceof Payload given ? given.bytes : findBytes(payload);
        json = payload instanceof RawValue written ? written.rawValue().toString() : null;
        if ((json != null ? size(json) : bytes != null ? bytes.length : 0) > VALUE_BYTES_MAX) {
            throw new AssentException("TOO_LARGE", "payload: it has more than 1 MiB", null);
        }
        if (json != null && json.contains(SEALED_MARK) && headers.keySet().stream().noneMatch("Content-Type"::equalsIgnoreCase)) {
            headers.put("Content-Type", "application/json"); // the cluster stores such a text as bytes
        }
        headersJson = headers.isEmpty() ? null : checkHeaders().json;
        orderingKey = key == null ? null : takeKey(encodeKey(key));
    }

    /** As its consumer would get it. */
    SentMessage describe(String xid) {
        String key = fields.get("keyBase64") instanceof String encoded
                ? new String(Base64.getDecoder().decode(encoded), StandardCharsets.UTF_8) : orderingKey;
        byte[] body = json != null ? json.getBytes(StandardCharsets.UTF_8) : bytes;
        return new SentMessage(xid, url, key, SentMessage.parsePayload(body), Map.copyOf(headers));
    }

    private static void check(boolean holds, String refusal) {
        if (!holds) {
            throw new AssentException("INVALID", refusal, null);
        }
    }

    private static int size(String text) {
        return text.getBytes(StandardCharsets.UTF_8).length;
    }

    private void takeHeaders(Object given, String contentType) {
        check(given == null || given instanceof Map, "headers: they must be a map");
        if (given != null) {
            ((Map<?, ?>) given).forEach((name, value) -> {
                check(value instanceof String, "headers: the value of " + name + " must be a text");
                headers.put((String) name, (String) value);
            });
        }
        if (contentType != null) {
            headers.keySet().removeIf("Content-Type"::equalsIgnoreCase);
            headers.put("Content-Type", contentType);
        }
    }

    private CheckedHeaders checkHeaders() {
        CheckedHeaders last = lastHeaders;
        List<Map.Entry<String, String>> entries = List.copyOf(headers.entrySet());
        if (entries.equals(last.entries)) {
            return last;
        }
        check(headers.size() <= HEADERS_MAX, "headers: at most " + HEADERS_MAX);
        headers.forEach((name, value) -> {
            check(HEADER_NAME.matcher(name).matches(), "headers: '" + name + "' is not a header that a message may set");
            check(size(value) <= TEXT_BYTES_MAX && HEADER_VALUE.matcher(value).matches(),
                    "headers: " + name + " needs up to 2,048 bytes without control characters");
        });
        CheckedHeaders checked = new CheckedHeaders(entries, Payload.writeJson(headers));
        lastHeaders = checked;
        return checked;
    }

    private static byte[] findBytes(Object value) {
        if (value instanceof ByteBuffer buffer) {
            byte[] copy = new byte[buffer.remaining()];
            buffer.duplicate().get(copy);
            return copy;
        }
        return value instanceof byte[] array ? array : null;
    }

    private static byte[] encodeKey(Object key) {
        byte[] encoded = findBytes(key);
        if (encoded == null) {
            String text = key.toString();
            if (text.equals(key.getClass().getName() + "@" + Integer.toHexString(System.identityHashCode(key)))) {
                throw new IllegalArgumentException("key: the text of a " + key.getClass().getTypeName()
                        + " differs for each object; pass a text, a number or a byte[]");
            }
            encoded = text.getBytes(StandardCharsets.UTF_8);
        }
        check(encoded.length > 0 && encoded.length <= KEY_BYTES_MAX, "key: it needs 1 to " + KEY_BYTES_MAX + " bytes");
        return encoded;
    }

    /** Returns the ordering key. The hash stands for a key that is not a name. */
    private String takeKey(byte[] key) {
        String text = new String(key, StandardCharsets.UTF_8);
        if (key.length <= NAME_BYTES_MAX && NAME.matcher(text).matches() && !text.contains(SEALED_MARK)
                && Arrays.equals(text.getBytes(StandardCharsets.UTF_8), key)) {
            return text;
        }
        fields.put("keyBase64", Base64.getEncoder().encodeToString(key));
        return "sha256:" + Hmac.computeSha256(key);
    }
}
