package assent.jta.internal;

import java.sql.Connection;
import javax.sql.DataSource;

/** Not part of the API. What the pools must know about the framework that uses them. Any thread may call it. */
public interface Framework {
    Framework NONE = new Framework() { };

    /** A connection that takes part in a transaction. Wrappers around it unwrap to this type. */
    interface Enlisted extends Connection {
    }

    /** Whether what may be a mistake is refused or corrected, instead of causing a warning. */
    default boolean isStrict() {
        return false;
    }

    /** A statement of this thread that returned no rows has run outside any branch, in auto-commit mode. */
    default void noteAutoCommit() {
    }

    /** Why a statement of this thread must not commit by itself, or null if it may. */
    default String explainForbiddenAutoCommit() {
        return null;
    }

    /** Why the next statement on this connection of {@code pool} is meant for another database, or null if it is not. */
    default String explainWrongRoute(Enlisted connection, DataSource pool) {
        return null;
    }
}
