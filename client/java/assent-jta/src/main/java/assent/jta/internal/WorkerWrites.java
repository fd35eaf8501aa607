package assent.jta.internal;

import assent.client.internal.CallThreads;
import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.sql.SQLException;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/**
 * Not part of the API. Nothing links the task of an executor to the call that has submitted it, so its write, which no rollback
 * of that call undoes, cannot be told from independent work. The application can list the threads that do such work.
 */
public final class WorkerWrites {
    public static final WorkerWrites UNDECLARED = new WorkerWrites(List.of(), () -> null);
    private static final System.Logger LOG = System.getLogger("assent.jta");
    private static final int WARNINGS_MAX = 100;
    private static final int WALKS_PER_SECOND = 200;
    private static final int FRAMES_MAX = 500;
    /** The classes that are not the application's own code. */
    private static final Pattern LIBRARIES = Pattern.compile("(?:javax?|jakarta|jdk|sun|kotlinx?|com\\.(?:sun|zaxxer)"
            + "|io\\.(?:agroal|micrometer)|assent\\.(?:client|jta|spring)"
            + "|org\\.(?:springframework|hibernate|apache|aspectj|jooq|mybatis))\\.|.*\\$(?:\\$|Proxy\\d)");

    private final List<String> prefixes;
    private final Supplier<String> transactionName;
    private final Set<String> reported = ConcurrentHashMap.newKeySet();
    private long second;
    private int walks;

    /**
     * Without {@code prefixes} of thread names, each location in the code that writes causes one warning. With them, other
     * workers cannot write. {@code transactionName} returns the thread's transactional method, or null.
     */
    public WorkerWrites(List<String> prefixes, Supplier<String> transactionName) {
        this.prefixes = prefixes;
        this.transactionName = transactionName;
    }

    public boolean watchesThread() {
        return (!prefixes.isEmpty() || CallThreads.hasCalls() && reported.size() < WARNINGS_MAX) && CallThreads.isWorker()
                && prefixes.stream().noneMatch(Thread.currentThread().getName()::startsWith);
    }

    /** Call it before an {@code execute} method of a statement. {@code sql} is null if it is unknown. */
    public void check(Method method, String sql) throws SQLException {
        if (watchesThread() && Jdbc.isWrite(method, sql)) {
            checkWrite();
        }
    }

    /** The thread, which is watched, is about to change data. */
    public void checkWrite() throws SQLException {
        if (!prefixes.isEmpty()) {
            throw new SQLException(explain(""), "25000");
        }
        String location = admitWalk() ? findLocation() : null;
        if (location != null && reported.add(location)) {
            LOG.log(Level.WARNING, "This may be a mistake: {0}, which refuses the writes of all others{1}", explain(location),
                    reported.size() < WARNINGS_MAX ? "" : ". Further locations are not reported");
        }
    }

    private static String explain(String location) {
        return "the worker thread '" + Thread.currentThread().getName() + "' changes data" + location + ", which no rollback of "
                + "a call that has handed it the work could undo. Do a call's work on the call's own thread, and list the "
                + "threads that do independent work in assent.writing-threads";
    }

    private synchronized boolean admitWalk() {
        long now = TimeUnit.NANOSECONDS.toSeconds(System.nanoTime());
        walks = now == second ? walks + 1 : 1;
        second = now;
        return walks <= WALKS_PER_SECOND;
    }

    /**
     * The outermost frame distinguishes tasks that share a repository. JPA writes at the commit, when the application's method
     * has returned, so only the transaction's name identifies that one.
     */
    private String findLocation() {
        List<StackWalker.StackFrame> own = StackWalker.getInstance().walk(frames -> frames.limit(FRAMES_MAX)
                .filter(frame -> !LIBRARIES.matcher(frame.getClassName()).lookingAt()).toList());
        String name = transactionName.get();
        return (own.isEmpty() ? "" : " at " + own.get(0)) + (own.size() < 2 ? "" : " for " + own.get(own.size() - 1))
                + (name == null ? "" : " in the transaction of " + name);
    }
}
