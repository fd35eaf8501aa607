package assent.client.internal;

import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

/** Not part of the API. HMAC-SHA256. */
public final class Hmac {
    private static final String ALGORITHM = "HmacSHA256";
    /** Finding the provider costs more than signing a header. */
    private static final ThreadLocal<Mac> MACS = new ThreadLocal<>();

    private Hmac() {
    }

    /** In lowercase hexadecimal. */
    public static String compute(byte[] key, byte[]... parts) {
        try {
            if (MACS.get() == null) {
                MACS.set(Mac.getInstance(ALGORITHM));
            }
            Mac mac = MACS.get();
            mac.init(new SecretKeySpec(key, ALGORITHM));
            for (byte[] part : parts) {
                mac.update(part);
            }
            return HexFormat.of().formatHex(mac.doFinal());
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException(e);
        }
    }

    /** A hash without a key, in hexadecimal. */
    public static String computeSha256(byte[] bytes) {
        try {
            return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(bytes));
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException(e);
        }
    }
}
