package assent.client.internal.global;

import assent.client.internal.Hmac;
import java.net.URLEncoder;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.security.SecureRandom;
import java.util.HexFormat;
import java.util.regex.Pattern;

/** Makes xids, and encodes them for paths and headers. */
public final class Xids {
    private static final SecureRandom RANDOM = new SecureRandom();
    private static final String ON_DEMAND = "tx-";
    private static final Pattern DIGITS = Pattern.compile("[0-9a-f]{32}");

    private Xids() {
    }

    /** 32 bits of the time in seconds, so that the indexes of xids grow at one place, and 96 random bits. */
    public static String makeXid() {
        return "xa-" + drawDigits();
    }

    /** The cluster begins such a transaction with its first step. */
    public static String makeOnDemandXid() {
        return ON_DEMAND + drawDigits();
    }

    public static boolean isOnDemand(String xid) {
        return xid.startsWith(ON_DEMAND) && DIGITS.matcher(xid).region(ON_DEMAND.length(), xid.length()).matches();
    }

    /** The id of a request that is sent within the request {@code id}. A copy of that one derives the same. */
    static String deriveRequestId(String id, int number) {
        String hash = Hmac.computeSha256((id + "\n" + number).getBytes(StandardCharsets.US_ASCII));
        return id.substring(0, id.length() - 16) + hash.substring(0, 16);
    }

    private static String drawDigits() {
        byte[] bytes = new byte[16];
        RANDOM.nextBytes(bytes);
        ByteBuffer.wrap(bytes).putInt((int) (System.currentTimeMillis() / 1000));
        return HexFormat.of().formatHex(bytes);
    }

    /** Percent-encodes all but the unreserved characters of RFC 3986. */
    public static String encode(String text) {
        return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20").replace("*", "%2A").replace("%7E", "~");
    }
}
