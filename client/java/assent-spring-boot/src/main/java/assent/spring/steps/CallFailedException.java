package assent.spring.steps;

/** A call of a process has failed for good, and its steps have been compensated. It has the message of the call's exception. */
public final class CallFailedException extends RuntimeException {
    private final boolean isRefused;

    public CallFailedException(String message, boolean isRefused) {
        super(message);
        this.isRefused = isRefused;
    }

    /** Whether the call or one of its steps has thrown {@link assent.client.Guard.Refusal}. */
    public boolean isRefused() {
        return isRefused;
    }
}
