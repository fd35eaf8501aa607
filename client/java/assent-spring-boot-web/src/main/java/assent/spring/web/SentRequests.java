package assent.spring.web;

import assent.client.internal.Slots;
import assent.jta.AssentPropagation;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import java.net.URI;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;

/** Not part of the API. The requests of a step or a guarded action that no rollback of its transaction undoes. */
public final class SentRequests implements AutoCloseable {
    private static final ThreadLocal<SentRequests> INNERMOST = new ThreadLocal<>();
    private static final Slots<Effects> ACTIONS = new Slots<>();

    private final SentRequests outer = INNERMOST.get();
    private final Set<String> authorities = new TreeSet<>();
    private boolean isOfStep;

    /** {@code service} is null without a request. */
    private record Effects(String service, boolean hasListener) {
    }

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

    /** Call it before the commit of an action or try. {@code hasListener} says whether one follows that commit. */
    public void recordAction(String xid, String branch, boolean hasListener) {
        if (hasListener || !authorities.isEmpty()) {
            ACTIONS.swap(xid, branch, new Effects(authorities.stream().findFirst().orElse(null), hasListener));
        }
    }

    /** Call it before the commit of its compensation or cancel, which has the name {@code subject} in a warning. */
    public void checkUndoing(String xid, String branch, boolean hasListener, DoubtPolicy doubts, String subject) {
        Effects done = ACTIONS.swap(xid, branch, null);
        if (done != null && done.service != null && authorities.isEmpty()) {
            doubts.warn(DoubtfulWork.SENT_REQUESTS, DoubtPolicy.Refusal.NEVER, subject + " sends no request, although the work "
                    + "that it undoes has sent one to " + done.service + ". If that has changed data, the change stays");
        }
        if (done != null && done.hasListener && !hasListener) {
            doubts.warn(DoubtfulWork.SEPARATE_WRITES, DoubtPolicy.Refusal.NEVER, subject + " has no after-commit listener, "
                    + "although the work that it undoes had one. Its writes, tasks or mail stay. Use the outbox or a confirm");
        }
    }

    @Override
    public void close() {
        INNERMOST.set(outer);
    }
}
