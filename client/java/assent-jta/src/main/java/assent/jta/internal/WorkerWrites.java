package assent.jta.internal;

import assent.client.internal.CallThreads;
import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Not part of the API. Nothing links the task of an executor to the call that has submitted it, so its write, which no rollback
 * of that call undoes, cannot be told from independent work. The application can list the threads that do such work.
 */
public final class WorkerWrites {
    public static final WorkerWrites UNDECLARED = new WorkerWrites(List.of());
    private static final System.Logger LOG = System.getLogger("assent.jta");

    private final List<String> prefixes;
    private final AtomicBoolean warned = new AtomicBoolean();

    /** Without {@code prefixes} of thread names, the first write causes a warning. With them, other workers cannot write. */
    public WorkerWrites(List<String> prefixes) {
        this.prefixes = prefixes;
    }

    public boolean watchesThread() {
        return (!prefixes.isEmpty() || CallThreads.hasCalls() && !warned.get()) && CallThreads.isWorker()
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
        String reason = "the worker thread '" + Thread.currentThread().getName() + "' changes data, which no rollback of a call "
                + "that has handed it the work could undo. Do a call's work on the call's own thread, and list the threads "
                + "that do independent work in assent.writing-threads";
        if (!prefixes.isEmpty()) {
            throw new SQLException(reason, "25000");
        } else if (!warned.getAndSet(true)) {
            LOG.log(Level.WARNING, "This may be a mistake: {0}, which refuses the writes of all others", reason);
        }
    }
}
