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
    /** The request that this thread serves, or that has created it. */
    private static final ThreadLocal<Request> REQUEST = new InheritableThreadLocal<>() {
        @Override
        protected Request childValue(Request parent) {
            return parent != null && parent.isOwn() ? parent : null;
        }
    };
    private static volatile boolean hasCalls;

    /** The threads that a request creates work for it until it ends. A pool may then keep them for others. */
    public static final class Request {
        private final AtomicLong owner = OPEN.get();
        /** Its part of {@link #UNCOMMITTED}, and 1 for its end. */
        private final AtomicLong uncommitted = new AtomicLong(owner.get());

        public Request() {
            REQUEST.set(this);
        }

        private boolean isOwn() {
            return owner == OPEN.get();
        }

        public void end() {
            uncommitted.incrementAndGet();
            REQUEST.remove();
        }
    }

    /** A transaction that could hand work to another thread. Any thread may end it, once. */
    public static final class Opened {
        private final AtomicLong own = OPEN.get();
        private final Request request = REQUEST.get() != null && REQUEST.get().isOwn() ? REQUEST.get() : null;

        public Opened() {
            count(1);
            own.incrementAndGet();
        }

        private void count(int change) {
            UNCOMMITTED.addAndGet(change);
            if (request != null) {
                request.uncommitted.addAndGet(change);
            }
        }

        public void end(boolean committed) {
            own.decrementAndGet();
            if (committed) {
                count(-1);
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
            new Opened().end(false);
        }
    }

    /** False if all transactions that can have lost work to this thread have committed. Its own open ones do not count. */
    public static boolean hasUncommittedCalls() {
        Request creator = REQUEST.get();
        return (creator == null || creator.uncommitted.get() > 0) && UNCOMMITTED.get() > OPEN.get().get();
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
