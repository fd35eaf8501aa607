package assent.spring.web;

import assent.jta.AssentPropagation;
import java.net.URI;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;

/** Not part of the API. The requests of a step or a guarded action that no rollback of its transaction undoes. */
public final class SentRequests implements AutoCloseable {
    private static final ThreadLocal<SentRequests> INNERMOST = new ThreadLocal<>();

    private final SentRequests outer = INNERMOST.get();
    private final Set<String> authorities = new TreeSet<>();
    private boolean isOfStep;

    private SentRequests() {
    }

    /** Watches the thread until the result is closed. */
    public static SentRequests watchThread() {
        SentRequests requests = new SentRequests();
        INNERMOST.set(requests);
        return requests;
    }

    public static SentRequests watchStep() {
        SentRequests requests = watchThread();
        requests.isOfStep = true;
        return requests;
    }

    static boolean isInStep() {
        return INNERMOST.get() != null && INNERMOST.get().isOfStep;
    }

    static boolean isWatched(String method) {
        return INNERMOST.get() != null && !AssentPropagation.isSafe(method);
    }

    /** Call it only if the request {@link #isWatched}. */
    static void noteRequest(URI uri) {
        INNERMOST.get().authorities.add(AssentPropagation.removeUser(String.valueOf(uri.getRawAuthority())));
    }

    /** Of the thread's innermost watch. */
    public static boolean hasAny() {
        return INNERMOST.get() != null && !INNERMOST.get().authorities.isEmpty();
    }

    /** Passes the host and port of each service. */
    public void report(Consumer<String> reporter) {
        authorities.forEach(reporter);
    }

    @Override
    public void close() {
        INNERMOST.set(outer);
    }
}
