package assent.client.internal.global;

import assent.client.AssentException;
import assent.client.internal.Hmac;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.List;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The header {@code Assent-Transaction}, which permits one request to begin the transaction {@code xid} within
 * {@code parent}. spec/core-protocol.md specifies it.
 *
 * @param nestedXid the xid that the request takes, which is another one if it has followed a redirect
 */
public record Invitation(String xid, String parent, String incarnation, long timeoutMs, String nestedXid) {
    private static final String PERMIT = "assent-redirect=";
    private static final int KEY_BYTES_MIN = 32;
    private static final Pattern PROOF = Pattern.compile("assent-vote=(xa-[0-9a-f]{32})\\.[0-9a-f]{64}");
    private static final Pattern REDIRECTED = Pattern.compile("(.*)[?&]" + PERMIT + "([0-9a-f]{64})");
    private static final long TIMEOUT_MS_MAX = 999_999_999;
    private static final Pattern FORMAT = Pattern.compile("(xid=(xa-[0-9a-f]{32}),parent=([A-Za-z0-9._~%-]{1,384}),"
            + "incarnation=([0-9a-v]{16}|),timeoutMs=([1-9][0-9]{0,8})),v1=([0-9a-f]{64})");
    private static final Pattern LONE_PERCENT = Pattern.compile("%(?![0-9A-Fa-f]{2})");

    public String format(byte[] key, String method, String target) {
        String fields = "xid=" + xid + ",parent=" + Xids.encode(parent) + ",incarnation=" + incarnation + ",timeoutMs="
                + Math.max(1, Math.min(timeoutMs, TIMEOUT_MS_MAX));
        return fields + ",v1=" + sign(key, fields, method, target);
    }

    /** {@code targets} are those to which the sender may have addressed the request. */
    public static Invitation verify(String header, List<byte[]> keys, String method, List<String> targets) {
        Matcher parts = FORMAT.matcher(header);
        if (!parts.matches()) {
            throw new AssentException("INVALID", "Assent-Transaction is malformed", null);
        }
        for (byte[] key : keys) {
            for (String target : targets) {
                Matcher redirected = REDIRECTED.matcher(target);
                String nestedXid = isEqual(sign(key, parts.group(1), method, target), parts.group(6)) ? parts.group(2)
                        : redirected.matches() && isEqual(signRedirect(key, header, method, redirected.group(1)),
                                redirected.group(2)) ? deriveXid(redirected.group(2)) : null;
                if (nestedXid != null) {
                    return new Invitation(parts.group(2), new String(decode(parts.group(3)), StandardCharsets.UTF_8),
                            parts.group(4), Long.parseLong(parts.group(5)), nestedXid);
                }
            }
        }
        throw new AssentException("FORBIDDEN", "the signature of Assent-Transaction does not match: "
                + "check the key, and that no proxy or interceptor rewrites the path or query. A client must not follow the "
                + "redirect of a login, or of a request that has written", null);
    }

    /** The query parameter that makes {@code header} valid for a further target. Many clients follow a redirect with it. */
    public static String permitRedirect(byte[] key, String header, String method, String target) {
        return PERMIT + signRedirect(key, header, method, target);
    }

    public static String proveVote(byte[] key, String xid) {
        return "assent-vote=" + xid + "." + sign(key, "vote," + xid, "GET", "");
    }

    /** The xid whose vote the query proves, or null. */
    public static String findProvenVote(List<byte[]> keys, String query) {
        Matcher proof = PROOF.matcher(query);
        return proof.find() && keys.stream().anyMatch(key -> isEqual(proveVote(key, proof.group(1)), proof.group()))
                ? proof.group(1) : null;
    }

    /** Every instance of a service derives the same one, so the cluster still refuses a repeated request. */
    static String deriveXid(String origin) {
        return "xa-" + UUID.nameUUIDFromBytes(origin.getBytes(StandardCharsets.US_ASCII)).toString().replace("-", "");
    }

    private static String signRedirect(byte[] key, String header, String method, String target) {
        return sign(key, "redirect," + header, method, target);
    }

    private static boolean isEqual(String expected, String given) {
        return MessageDigest.isEqual(expected.getBytes(StandardCharsets.US_ASCII), given.getBytes(StandardCharsets.US_ASCII));
    }

    /** The target is decoded, because clients, proxies and servers encode it differently. */
    private static String sign(byte[] key, String fields, String method, String target) {
        return Hmac.compute(key, ("assent-join\n" + fields + "\n" + method + "\n").getBytes(StandardCharsets.UTF_8),
                decode(target.endsWith("?") ? target.substring(0, target.length() - 1) : target));
    }

    /** A plus sign, and a percent sign without two hexadecimal digits, stand for themselves. */
    private static byte[] decode(String text) {
        String escaped = LONE_PERCENT.matcher(text).replaceAll("%25").replace("+", "%2B");
        return URLDecoder.decode(escaped, StandardCharsets.ISO_8859_1).getBytes(StandardCharsets.ISO_8859_1);
    }

    public static List<byte[]> parseKeys(List<String> texts) {
        List<byte[]> keys = texts.stream().map(key -> key.strip().getBytes(StandardCharsets.UTF_8)).toList();
        if (keys.isEmpty() || keys.stream().anyMatch(key -> key.length < KEY_BYTES_MIN)) {
            throw new IllegalArgumentException("assent.propagation.key: set it to a secret of at least " + KEY_BYTES_MIN
                    + " characters that the services share, such as the output of: openssl rand -hex 32");
        }
        return keys;
    }
}
