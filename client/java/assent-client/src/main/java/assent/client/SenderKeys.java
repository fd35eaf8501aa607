package assent.client;

import assent.client.internal.Hmac;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;

/** The keys with which the cluster signs the HTTP calls of a message or saga. They derive from the propagation keys. */
record SenderKeys(List<byte[]> keys) {
    static final String FIELD = "signingKey";
    static final String HEADER = "Assent-Sender-Signature";
    private static final Pattern SIGNED_URL = Pattern.compile("(?i)https?://|topic://");

    /** The key for a transaction that calls this URL, or null if it gets none. */
    String findKey(String xid, Object url) {
        return !keys.isEmpty() && url instanceof String text && SIGNED_URL.matcher(text).lookingAt()
                ? deriveKey(keys.getFirst(), xid) : null;
    }

    /** The fields of a saga or message, with a key if one of its steps needs it. */
    Map<String, Object> addKey(Map<String, Object> fields) {
        Map<String, Object> signed = new LinkedHashMap<>(fields);
        if (fields.get("xid") instanceof String xid && fields.get("steps") instanceof List<?> steps) {
            for (Object each : steps) {
                if (each instanceof Map<?, ?> step) {
                    signed.computeIfAbsent(FIELD, name -> findKey(xid, step.get("actionUrl")));
                    signed.computeIfAbsent(FIELD, name -> findKey(xid, step.get("compensateUrl")));
                }
            }
        }
        return signed;
    }

    /** Whether the cluster has recently signed the request for a sender that has one of the keys. */
    boolean isSigned(String method, String target, UnaryOperator<String> headers, byte[] body) {
        String xid;
        try {
            xid = Call.of(headers).xid();
        } catch (IllegalArgumentException e) {
            return false;
        }
        UnaryOperator<String> renamed = name -> headers.apply(name.equals("Assent-Signature") ? HEADER : name);
        return keys.stream().map(key -> deriveKey(key, xid).getBytes(StandardCharsets.US_ASCII))
                .anyMatch(key -> Guard.isSigned(key, method, target, renamed, body));
    }

    private static String deriveKey(byte[] key, String xid) {
        return Hmac.compute(key, ("assent-sender\n" + xid).getBytes(StandardCharsets.UTF_8));
    }
}
