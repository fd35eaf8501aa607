package assent.client.internal.global;

import assent.client.AssentException;
import assent.client.internal.Hmac;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.List;
import java.util.Map;

/** The callback by which the cluster asks for a caller's row, and the header {@code Assent-Query} that announces it. */
public final class CallerQuery {
    /** The name under which a service answers it, as if it were a step. */
    public static final String NAME = "assent-caller";

    private static final int HEADER_BYTES_MAX = 4096;
    private static final String HASH = ",v1=";
    private static final ObjectReader JSON = JsonMapper.builder().enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
            .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES).build().reader();

    private final byte[] key;
    private final String branch;
    private final String url;
    private final JsonNode payload;
    /** Null until it is needed, unless it has arrived with a request. */
    private String header;

    /** {@code key} is the propagation key from which its own is derived. */
    CallerQuery(byte[] key, String branch, String url, JsonNode payload, String header) {
        this.key = key;
        this.branch = branch;
        this.url = url;
        this.payload = payload;
        this.header = header;
    }

    /** Throws {@code INVALID} for a malformed header, and {@code FORBIDDEN} for a wrong hash. */
    public static CallerQuery verify(String header, List<byte[]> keys, String xid) {
        int end = header.lastIndexOf(HASH);
        if (end < 0) {
            throw refuseHeader(null);
        }
        String form = header.substring(0, end);
        byte[] hash = header.substring(end + HASH.length()).getBytes(StandardCharsets.UTF_8);
        byte[] key = keys.stream()
                .filter(each -> MessageDigest.isEqual(sign(each, xid, form).getBytes(StandardCharsets.UTF_8), hash)).findFirst()
                .orElseThrow(() -> new AssentException("FORBIDDEN", "the signature of Assent-Query does not match", null));
        Map<String, String> fields = Forms.parse(form);
        if (!fields.keySet().containsAll(List.of("branch", "url", "payload"))) {
            throw refuseHeader(null);
        }
        try {
            return new CallerQuery(key, fields.get("branch"), fields.get("url"), JSON.readTree(fields.get("payload")), header);
        } catch (JsonProcessingException e) {
            throw refuseHeader(e);
        }
    }

    private static AssentException refuseHeader(Throwable cause) {
        return new AssentException("INVALID", "Assent-Query is malformed", cause);
    }

    private static String sign(byte[] key, String xid, String form) {
        return Hmac.compute(key, ("assent-query\n" + xid + "\n" + form).getBytes(StandardCharsets.UTF_8));
    }

    /** That of the caller's row. */
    public String branch() {
        return branch;
    }

    public String deriveKey() {
        return StepTransactions.deriveKey(key, NAME, branch);
    }

    /** The value of {@code Assent-Query}, or null if that would be too long. A query belongs to one {@code xid}. */
    public String formatHeader(String xid) {
        if (header == null) {
            String form = "branch=" + branch + "&url=" + Xids.encode(url) + "&payload=" + Xids.encode(payload.toString());
            String signed = form + HASH + sign(key, xid, form);
            header = signed.length() <= HEADER_BYTES_MAX ? signed : null;
        }
        return header;
    }

    /** The fields of a step that announces it. */
    Map<String, Object> describeAnnouncement() {
        return Map.of("callerBranch", branch, "queryUrl", url, "querySigningKey", deriveKey(), "queryPayload", payload);
    }

    /** Those of a delegation. */
    public Map<String, Object> describeDelegation() {
        return Map.of("branch", branch, "queryUrl", url, "signingKey", deriveKey(), "payload", payload);
    }
}
