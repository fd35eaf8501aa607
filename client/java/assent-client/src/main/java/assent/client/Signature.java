package assent.client;

import assent.client.internal.Hmac;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;

/** Version 3 of the header {@code Assent-Signature}; spec/participant-protocol.md specifies it. */
final class Signature {
    private static final long TOLERANCE_MS = 300_000;
    private static final Pattern TIME = Pattern.compile("[0-9]{1,18}");
    private static final List<String> SIGNED = List.of("Assent-Xid", "Assent-Namespace", "Assent-Encoding",
            "Assent-Branch", "Assent-Op", "Assent-Token", "Assent-Incarnation");

    private Signature() {
    }

    /** {@code nowMs} is null for a message, which may have waited in a queue for any time. */
    static boolean isValid(byte[] key, String method, String target, UnaryOperator<String> headers, byte[] body,
            Long nowMs) {
        Map<String, String> parts = new HashMap<>();
        for (String part : Objects.requireNonNullElse(headers.apply("Assent-Signature"), "").split(",")) {
            String[] pair = part.strip().split("=", 2);
            parts.put(pair[0], pair.length == 2 ? pair[1] : "");
        }
        String time = parts.getOrDefault("t", "");
        return TIME.matcher(time).matches() && (nowMs == null || Math.abs(nowMs - Long.parseLong(time)) < TOLERANCE_MS)
                && MessageDigest.isEqual(compute(key, time, method, target, headers, body).getBytes(StandardCharsets.UTF_8),
                        parts.getOrDefault("v3", "").getBytes(StandardCharsets.UTF_8));
    }

    static String compute(byte[] key, String time, String method, String target, UnaryOperator<String> headers,
            byte[] body) {
        StringBuilder lines = new StringBuilder(time + '\n' + method + '\n' + target + '\n');
        SIGNED.forEach(name -> lines.append(Objects.requireNonNullElse(headers.apply(name), "")).append('\n'));
        return Hmac.compute(key, lines.toString().getBytes(StandardCharsets.UTF_8), body == null ? new byte[0] : body);
    }
}
