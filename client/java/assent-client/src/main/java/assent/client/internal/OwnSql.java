package assent.client.internal;

import java.sql.SQLException;

/** Not part of the API. Tells the pools, through any wrapper of a connection, that the thread runs the library's own SQL. */
public enum OwnSql {
    /** The guard's statements, which are no work of the application. Each is prepared and run at once with {@code execute()}. */
    GUARD,
    /** The others. Their writes count as the application's. */
    OTHER;

    private static final ScopedValue<OwnSql> RUNNING = ScopedValue.newInstance();

    /** It must not call the application. */
    public interface Work<T> {
        T run() throws SQLException;
    }

    public <T> T run(Work<T> work) throws SQLException {
        return ScopedValue.where(RUNNING, this).call(work::run);
    }

    /** Null for a statement of the application. */
    public static OwnSql find() {
        return RUNNING.isBound() ? RUNNING.get() : null;
    }
}
