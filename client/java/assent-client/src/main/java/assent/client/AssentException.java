package assent.client;

import java.util.Set;

/** A request has failed. Unless this is an {@link OutcomeUnknownException}, it has had no effect. */
public class AssentException extends RuntimeException {
    /** The retryable codes among those that the library throws without a response of the cluster. */
    private static final Set<String> RETRYABLE_CODES = Set.of("BUSY", "FROZEN", "NO_LEADER", "UNREACHABLE");

    private final String code;
    private final boolean isRetryable;

    public AssentException(String code, String message, Throwable cause) {
        this(code, message, cause, RETRYABLE_CODES.contains(code));
    }

    public AssentException(String code, String message, Throwable cause, boolean isRetryable) {
        super(code + ": " + message, cause);
        this.code = code;
        this.isRetryable = isRetryable;
    }

    /** The server's error code, such as {@code TXN_DECIDED}, or {@code UNREACHABLE} if no node answered. */
    public String code() {
        return code;
    }

    /**
     * Whether the request may succeed later. An {@link OutcomeUnknownException} is retryable only if it is that of one request
     * which names its transaction, such as an acknowledgement. Repeat it with the same xid.
     */
    public boolean isRetryable() {
        return isRetryable;
    }

    /** The one error for nodes that are older than the library. */
    static AssentException refuseOldNodes(String finding) {
        return new AssentException("UPGRADE_PENDING", finding + "; upgrade the nodes first: this library needs feature level 31",
                null);
    }
}
