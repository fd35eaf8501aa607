package assent.jta.internal;

import assent.client.internal.CallThreads;
import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * Not part of the API. Judges the writes of worker threads, which no rollback of a call that has handed them the work undoes.
 * If that call is known, it decides. Otherwise the write cannot be told from independent work, so it causes a warning. The
 * application can list the threads that do independent work, and then the writes of all others are refused.
 */
public final class WorkerWrites {
    public static final WorkerWrites UNDECLARED = new WorkerWrites(List.of(), new Calls() { });
    /** The origin of work that belongs to no call. */
    public static final Origin INDEPENDENT = new Origin() { };
    /** A servlet filter that surrounds the transaction of a joined request. It may mean to, so its writes are never refused. */
    private static final Origin FILTER = new Origin() {
        @Override
        public boolean isOpen() {
            return true;
        }
    };
    private static final System.Logger LOG = System.getLogger("assent.jta");
    private static final String WRITE = "changes data";
    private static final String REQUEST = "sends a request that may change data";
    private static final int WARNINGS_MAX = 100;
    private static final int REPETITIONS_MAX = 1000;
    private static final int FRAMES_MAX = 500;
    /** The classes that are not the application's own code. */
    private static final Pattern LIBRARIES = Pattern.compile("(?:javax?|jakarta|jdk|sun|kotlinx?|com\\.(?:sun|zaxxer)"
            + "|io\\.(?:agroal|micrometer)|assent\\.(?:client|jta|spring)"
            + "|org\\.(?:springframework|hibernate|apache|aspectj|jooq|mybatis))\\.|.*\\$(?:\\$|Proxy\\d)");

    private final List<String> prefixes;
    private final Calls calls;
    private final ThreadLocal<Origin> taskOrigin = new ThreadLocal<>();
    /** A pool may keep the thread for other work, so this counts only while that call is open. */
    private final ThreadLocal<Origin> threadOrigin = new InheritableThreadLocal<>() {
        @Override
        protected Origin childValue(Origin parent) {
            return findCall(findOrigin(parent));
        }
    };
    private final Set<String> reported = ConcurrentHashMap.newKeySet();
    /** Finding a location is expensive, so it becomes rare once many in a row have been known ones. */
    private final Budget walks = new Budget(200);
    private final Budget laterWalks = new Budget(10);
    private final AtomicLong repetitions = new AtomicLong();
    /** For the queries of workers that no open call is known to own. */
    private final Budget observations = new Budget(20);
    private final AtomicBoolean warnedOfQuery = new AtomicBoolean();

    private final class Rule implements WriteRule {
        /** Null if it is unknown. */
        private final Origin origin;

        Rule(Origin origin) {
            this.origin = origin;
        }

        @Override
        public boolean refusesWrites() {
            return WorkerWrites.this.refusesWrites(origin);
        }

        @Override
        public boolean asksServer() {
            return origin != null && origin.isOpen() || isSuspect(origin) && observations.admit();
        }

        @Override
        public SQLException refuseWrite(SQLException cause) {
            return WorkerWrites.this.refuseWrite(WRITE);
        }

        @Override
        public void noteWrite() {
            WorkerWrites.this.noteWrite(WRITE);
        }

        @Override
        public void noteUncheckedQuery() {
            if (isSuspect(origin) && !warnedOfQuery.getAndSet(true)) {
                LOG.log(Level.WARNING, "Not every query of worker threads, such as ''{0}'', is checked for a function that "
                        + "writes. No rollback of a call that has handed a thread its work undoes such a write. List the "
                        + "independent workers in assent.writing-threads, which refuses the writes of all others",
                        Thread.currentThread().getName());
            }
        }
    }

    /** Limits expensive work that only serves a warning. */
    private static final class Budget {
        private final int perSecond;
        private long second;
        private int used;

        Budget(int perSecond) {
            this.perSecond = perSecond;
        }

        synchronized boolean admit() {
            long now = TimeUnit.NANOSECONDS.toSeconds(System.nanoTime());
            used = now == second ? used + 1 : 1;
            second = now;
            return used <= perSecond;
        }
    }

    /** The call that has handed work to another thread. */
    public interface Origin {
        default boolean isOpen() {
            return false;
        }

        default boolean refusesWrites() {
            return false;
        }

        /** Whether no list of threads refuses its writes either. */
        default boolean onlyWarns() {
            return false;
        }

        default void noteStatement() {
        }

        default void noteRefusal(String reason) {
        }

        default void noteWrite(String reason) {
        }
    }

    /** What the framework knows about the current thread. */
    public interface Calls {
        /** The name of its transactional method, or null. */
        default String findTransactionName() {
            return null;
        }

        /** Its call, or {@code otherwise} if it has none. */
        default Origin findCall(Origin otherwise) {
            return otherwise;
        }

        /** The rule for its statement if it is no worker of another call, or null. */
        default WriteRule findOwnRule() {
            return null;
        }

        /** It has ended a local transaction with this method of a connection, which is null for a pool of assent. */
        default void noteEnd(Object connection, String method) {
        }
    }

    /** With {@code prefixes} of thread names, no other thread can write unless its work is known to be independent. */
    public WorkerWrites(List<String> prefixes, Calls calls) {
        this.prefixes = prefixes;
        this.calls = calls;
    }

    /** The origin of the work that this thread now hands to another, or null if it is unknown. */
    public Origin captureOrigin() {
        return findCall(findOrigin());
    }

    /** What {@link #swapOrigin} has set. */
    public Origin getTaskOrigin() {
        return taskOrigin.get();
    }

    /** Sets the origin of this thread's work, and returns the previous one. Null means that it is unknown. */
    public Origin swapOrigin(Origin origin) {
        Origin previous = taskOrigin.get();
        taskOrigin.set(origin);
        return previous;
    }

    /** This thread begins a transaction. Unless it is a worker, the workers are watched from now on. */
    public void noteTransaction() {
        if (findOrigin() == INDEPENDENT) {
            CallThreads.noteCall();
        }
    }

    /** The thread has called a method of a connection that is no branch. */
    public void noteCall(Object connection, String method, Object[] args) {
        if (args == null ? method.equals("commit") || method.equals("rollback")
                : method.equals("setAutoCommit") && (Boolean) args[0]) {
            calls.noteEnd(connection, method);
        }
    }

    public boolean watchesThread() {
        return findWatchedOrigin() != INDEPENDENT;
    }

    /** The rule for a statement of this thread, or null if it may write. */
    public WriteRule findRule() {
        Origin origin = findWatchedOrigin();
        if (origin != null) {
            origin.noteStatement();
        }
        return origin == INDEPENDENT ? calls.findOwnRule() : new Rule(origin);
    }

    /** The thread is about to send a request that may change data. */
    public void checkRequest() throws SQLException {
        if (refusesWrites(findWatchedOrigin())) {
            throw refuseWrite(REQUEST);
        }
    }

    private boolean refusesWrites(Origin origin) {
        return origin != INDEPENDENT && origin != FILTER && (origin == null || !origin.onlyWarns())
                && (!prefixes.isEmpty() || origin != null && origin.refusesWrites());
    }

    /** The thread has sent such a request. */
    public void noteRequest() {
        noteWrite(REQUEST);
    }

    private void noteWrite(String action) {
        Origin origin = findWatchedOrigin();
        if (origin == FILTER) {
            report("filter", location -> LOG.log(Level.WARNING, "A request of another service " + action + "{0} outside its "
                    + "caller''s transaction, so no rollback undoes that. Unless this is intended, write in the handler, or in a "
                    + "servlet filter with an order above Ordered.HIGHEST_PRECEDENCE + 10", location));
        } else if (origin != INDEPENDENT && isSuspect(origin)) {
            log(Level.WARNING, "This may be a mistake", action);
            if (origin != null) {
                origin.noteWrite(explain(action));
            }
        }
    }

    /** It is logged too, because an executor keeps the exception in a future that nobody may read. */
    private SQLException refuseWrite(String action) {
        Origin origin = findOrigin();
        if (origin != null) {
            origin.noteRefusal(explain(action));
        }
        log(Level.ERROR, "A write is refused", action);
        return new SQLException(explain(action), "25000");
    }

    /** Work of an unknown origin is harmless as long as every call that could have handed it over has committed. */
    private static boolean isSuspect(Origin origin) {
        return origin != null || CallThreads.hasUncommittedCalls();
    }

    private Origin findWatchedOrigin() {
        return CallThreads.isOutsideJoin() ? FILTER : prefixes.isEmpty() && !CallThreads.hasCalls() ? INDEPENDENT : findOrigin();
    }

    private Origin findCall(Origin own) {
        return own != null && own.isOpen() ? own : calls.findCall(own);
    }

    /** Null if it is unknown. Only a thread that has read {@link #threadOrigin} passes a value on to new threads. */
    private Origin findOrigin() {
        return findOrigin(threadOrigin.get());
    }

    private Origin findOrigin(Origin creator) {
        Origin origin = taskOrigin.get();
        if (origin == null) {
            origin = !CallThreads.isWorker() ? INDEPENDENT : creator != null && creator.isOpen() ? creator : null;
        }
        return origin != INDEPENDENT && prefixes.stream().anyMatch(Thread.currentThread().getName()::startsWith)
                ? INDEPENDENT : origin;
    }

    private void log(Level level, String summary, String action) {
        report(level.name(), location -> LOG.log(level, summary + ": {0}{1}", explain(action + location),
                reported.size() < WARNINGS_MAX ? "" : ". Further locations are not reported"));
    }

    /** Once for each kind and location. */
    private void report(String kind, Consumer<String> logger) {
        if (reported.size() >= WARNINGS_MAX || !(repetitions.get() < REPETITIONS_MAX ? walks : laterWalks).admit()) {
            return;
        }
        String location = findLocation();
        if (reported.add(kind + location)) {
            repetitions.set(0);
            logger.accept(location);
        } else {
            repetitions.incrementAndGet();
        }
    }

    private static String explain(String action) {
        return "the worker thread '" + Thread.currentThread().getName() + "' " + action + ", which no rollback of "
                + "a call that has handed it the work could undo. Do a call's work on the call's own thread. If the work is "
                + "independent, submit it outside the transaction to a TaskExecutor bean, or list the thread in "
                + "assent.writing-threads, which refuses such writes of all others";
    }

    /**
     * The outermost frame distinguishes tasks that share a repository. JPA writes at the commit, when the application's method
     * has returned, so only the transaction's name identifies that one.
     */
    private String findLocation() {
        List<StackWalker.StackFrame> own = StackWalker.getInstance().walk(frames -> frames.limit(FRAMES_MAX)
                .filter(frame -> !LIBRARIES.matcher(frame.getClassName()).lookingAt()).toList());
        String name = calls.findTransactionName();
        return (own.isEmpty() ? "" : " at " + own.get(0)) + (own.size() < 2 ? "" : " for " + own.get(own.size() - 1))
                + (name == null ? "" : " in the transaction of " + name);
    }
}
