package assent.client.internal;

import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Pattern;

/** Not part of the API. Distinguishes the threads on which calls arrive from the workers to which a call could hand work. */
public final class CallThreads {
    private static final Pattern CONTAINERS =
            Pattern.compile("org\\.springframework\\.(?:kafka|jms|amqp\\.rabbit)\\.listener\\.");
    /** Such a thread gets its work from the network, a broker or a clock. */
    private static final Pattern SOURCES = Pattern.compile("org\\.apache\\.catalina\\.|org\\.eclipse\\.jetty\\.|io\\.undertow\\."
            + "|io\\.grpc\\.|org\\.quartz\\.|org\\.springframework\\.(?:scheduling\\.support|boot)\\.|" + CONTAINERS.pattern());
    private static final ThreadLocal<Boolean> IS_LISTENER = ThreadLocal.withInitial(() -> StackWalker.getInstance()
            .walk(frames -> frames.anyMatch(frame -> CONTAINERS.matcher(frame.getClassName()).lookingAt())));
    private static final ThreadLocal<Boolean> IS_WORKER = ThreadLocal.withInitial(CallThreads::inspectStack);
    /** The transactions that are open, or that have ended without a commit of which this process knows. */
    private static final AtomicLong UNCOMMITTED = new AtomicLong();
    private static final ThreadLocal<AtomicLong> OPEN = ThreadLocal.withInitial(AtomicLong::new);
    private static final ThreadLocal<Boolean> OUTSIDE_JOIN = ThreadLocal.withInitial(() -> false);
    private static volatile boolean hasCalls;

    /** A transaction that could hand work to another thread. Any thread may end it, once. */
    public static final class Opened {
        private final AtomicLong own = OPEN.get();

        public Opened() {
            UNCOMMITTED.incrementAndGet();
            own.incrementAndGet();
        }

        public void end(boolean committed) {
            own.decrementAndGet();
            if (committed) {
                UNCOMMITTED.decrementAndGet();
            }
        }
    }

    private CallThreads() {
    }

    /** A transaction, a guarded call or a joined request begins. */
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

    /** Like {@link #noteArrival}, for a transaction that the application manages. Its outcome may never become known. */
    public static void noteForeignCall() {
        noteArrival();
        if (OPEN.get().get() == 0) {
            UNCOMMITTED.incrementAndGet();
        }
    }

    /** False if all transactions but this thread's open ones have committed, so that none can have lost work to this thread. */
    public static boolean hasUncommittedCalls() {
        return UNCOMMITTED.get() > OPEN.get().get();
    }

    /** Whether this thread serves a request that carries a transaction, but has not joined it yet or has already left it. */
    public static boolean isOutsideJoin() {
        return OUTSIDE_JOIN.get();
    }

    public static void setOutsideJoin(boolean outside) {
        OUTSIDE_JOIN.set(outside);
    }

    public static boolean hasCalls() {
        return hasCalls;
    }

    public static boolean isWorker() {
        return IS_WORKER.get();
    }

    /** Whether a container of Spring delivers messages on this thread. */
    public static boolean isListener() {
        return IS_LISTENER.get();
    }

    private static boolean inspectStack() {
        return StackWalker.getInstance().walk(frames -> frames.noneMatch(
                frame -> frame.getMethodName().equals("main") || SOURCES.matcher(frame.getClassName()).lookingAt()));
    }
}
