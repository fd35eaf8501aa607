package assent.client.internal.global;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * The first registered step of a transaction that has failed, which its rollback records for operators.
 *
 * @param isRefused whether it has thrown the library's refusal, so that a process does not repeat it
 */
public record FailedStep(String branch, String message, boolean isRefused) {
    private static final int MESSAGE_BYTES_MAX = 500;
    private static final Pattern BRANCH = Pattern.compile("[!-~]{1,128}");
    private static final Pattern UNPRINTABLE = Pattern.compile("[\\p{Cc}\\p{Cs}]");

    /** The cluster must accept the rollback, whatever the message is. */
    public FailedStep {
        message = limitMessage(message);
    }

    /** The beginning of the message, as one printable line. */
    public static String limitMessage(String message) {
        return limitText(message, MESSAGE_BYTES_MAX);
    }

    /** The same with another limit. */
    public static String limitText(String message, int bytes) {
        CharBuffer text = CharBuffer.wrap(UNPRINTABLE.matcher(message).replaceAll(" "));
        StandardCharsets.UTF_8.newEncoder().encode(text, ByteBuffer.allocate(bytes), true);
        return text.flip().toString();
    }

    /** Null unless {@code header} is a valid {@code Assent-Failed-Step}. */
    public static FailedStep parse(String header) {
        Map<String, String> fields = Forms.parse(header);
        String branch = fields.getOrDefault("branch", "");
        return BRANCH.matcher(branch).matches()
                ? new FailedStep(branch, fields.getOrDefault("message", ""), "true".equals(fields.get("refused"))) : null;
    }

    public String formatHeader() {
        return "branch=" + Xids.encode(branch) + "&message=" + Xids.encode(message) + (isRefused ? "&refused=true" : "");
    }
}
