package assent.spring;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import java.lang.management.ManagementFactory;
import java.lang.management.MonitorInfo;
import java.lang.management.ThreadInfo;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/**
 * Finds a {@code synchronized} block that ends before the work within it commits: a request, or a transactional method that takes
 * part in the transaction of a joined request, a step or the guard. The question pauses the JVM, so it follows a method's first
 * calls, and then at most one call a second.
 */
final class MonitorCheck {
    /** The classes that begin those transactions, and the classes that begin any. */
    static final String LIBRARY = "assent\\.(?:client\\.SpringTransaction|spring\\.(?:web\\.JoinFilter|steps\\.StepScope))";
    static final String CALLERS = LIBRARY + "|org\\.springframework\\.transaction\\..*";
    private static final int NAMED_CALLS_MAX = 10;
    /** All calls of a {@code TransactionTemplate} have the same name. */
    private static final int UNNAMED_CALLS_MAX = 500;
    private static final long PAUSE_NS = 1_000_000_000;

    private final Pattern owners;
    private final Map<String, Integer> calls = new ConcurrentHashMap<>();
    private volatile long due = System.nanoTime();

    MonitorCheck(String owners) {
        this.owners = Pattern.compile(owners);
    }

    /** Call it within the block. {@code name} may be null. */
    void check(AssentJta jta, String name) {
        int limit = name == null ? UNNAMED_CALLS_MAX : NAMED_CALLS_MAX;
        if (calls.merge(String.valueOf(name), 1, (count, one) -> Math.min(count, limit) + one) > limit
                && System.nanoTime() - due < 0) {
            return;
        }
        due = System.nanoTime() + PAUSE_NS;
        @SuppressWarnings("deprecation") // Java 17 has no threadId()
        long[] ids = {Thread.currentThread().getId()};
        ThreadInfo thread = ManagementFactory.getThreadMXBean().getThreadInfo(ids, true, false)[0];
        StackTraceElement[] stack = thread == null ? new StackTraceElement[0] : thread.getStackTrace(); // a virtual thread
        int owner = 0;
        while (owner < stack.length && !owners.matcher(stack[owner].getClassName()).matches()) {
            owner++;
        }
        for (MonitorInfo monitor : owner == stack.length ? new MonitorInfo[0] : thread.getLockedMonitors()) {
            StackTraceElement frame = monitor.getLockedStackFrame();
            if (frame != null && monitor.getLockedStackDepth() < owner
                    && !frame.getClassName().startsWith("org.springframework.")) {
                Integer count = calls.remove(String.valueOf(name)); // so that a refusal also meets the next call
                jta.reportDoubt(DoubtfulWork.SYNCHRONIZED_BLOCKS, "the synchronized block in " + frame.getClassName() + "."
                        + frame.getMethodName() + " ends before the work within it commits, because that is part of a joined "
                        + "request, a step or an effect of the guard. The next thread misses its writes. Lock the rows in the "
                        + "database instead");
                calls.put(String.valueOf(name), count == null ? limit : count);
            }
        }
    }
}
