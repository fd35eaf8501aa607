package assent.client.internal;

import java.util.regex.Pattern;

/** Not part of the API. Distinguishes the threads on which calls arrive from the workers to which a call could hand work. */
public final class CallThreads {
    /** Such a thread gets its work from the network, a broker or a clock. */
    private static final Pattern SOURCES = Pattern.compile("org\\.apache\\.catalina\\.|org\\.eclipse\\.jetty\\.|io\\.undertow\\."
            + "|io\\.grpc\\.|org\\.quartz\\."
            + "|org\\.springframework\\.(?:(?:kafka|jms|amqp\\.rabbit)\\.listener|scheduling\\.support|boot)\\.");
    private static final ThreadLocal<Boolean> IS_WORKER = ThreadLocal.withInitial(CallThreads::inspectStack);
    private static volatile boolean hasCalls;

    private CallThreads() {
    }

    /** A transaction, a guarded call or a joined request begins, or the application declares a step. */
    public static void noteCall() {
        if (!hasCalls) {
            hasCalls = true;
        }
    }

    /** Like {@link #noteCall}, for a call that has come from outside the process, so that this thread is no worker. */
    public static void noteArrival() {
        noteCall();
        IS_WORKER.set(false);
    }

    public static boolean hasCalls() {
        return hasCalls;
    }

    public static boolean isWorker() {
        return IS_WORKER.get();
    }

    private static boolean inspectStack() {
        return StackWalker.getInstance().walk(frames -> frames.noneMatch(
                frame -> frame.getMethodName().equals("main") || SOURCES.matcher(frame.getClassName()).lookingAt()));
    }
}
