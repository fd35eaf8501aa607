package assent.spring.steps;

/** The signal for which a process has waited has not arrived in time. */
public final class SignalTimeoutException extends RuntimeException {
    public SignalTimeoutException(String signal) {
        super("the signal " + signal + " has not arrived in time");
    }
}
