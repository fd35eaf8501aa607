package assent.client;

/** A request may or may not have taken effect. Do not undo anything: ask for the status, or repeat it. */
public final class OutcomeUnknownException extends AssentException {
    private final String xid;
    private final String idempotencyKey;

    public OutcomeUnknownException(String message, String xid, String idempotencyKey, Throwable cause) {
        this(message, xid, idempotencyKey, cause, false);
    }

    OutcomeUnknownException(String message, String xid, String idempotencyKey, Throwable cause, boolean isRetryable) {
        super("UNKNOWN_OUTCOME", xid == null ? message : "transaction " + xid + ": " + message, cause, isRetryable);
        this.xid = xid;
        this.idempotencyKey = idempotencyKey;
    }

    /** The transaction, or null if the request named none. */
    public String xid() {
        return xid;
    }

    /** The key under which the request can be repeated, or null if it had none. */
    public String idempotencyKey() {
        return idempotencyKey;
    }
}
