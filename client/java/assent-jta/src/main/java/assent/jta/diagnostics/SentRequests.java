package assent.jta.diagnostics;

/** The requests of a step, a callback or an effect that take no part in its transaction, so that no rollback undoes them. */
public final class SentRequests implements AutoCloseable {
    private static final ThreadLocal<SentRequests> INNERMOST = new ThreadLocal<>();

    private final SentRequests outer = INNERMOST.get();
    private boolean hasSent;

    /** Watches the thread until it is closed. */
    public SentRequests() {
        INNERMOST.set(this);
    }

    public static void noteRequest() {
        if (INNERMOST.get() != null) {
            INNERMOST.get().hasSent = true;
        }
    }

    /** Of the thread's innermost watch. */
    public static boolean hasAny() {
        return INNERMOST.get() != null && INNERMOST.get().hasSent;
    }

    @Override
    public void close() {
        INNERMOST.set(outer);
    }
}
