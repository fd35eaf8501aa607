package assent.jta;

import java.util.Locale;

/** The kinds of work that the diagnostics cannot tell from a mistake, and refuse unless they are declared as intended. */
public enum DoubtfulWork {
    /** A joined request writes, and has several local transactions. */
    LOCAL_TRANSACTIONS,
    /** A joined request, a step, a callback, a guarded call or an AT branch writes outside its transaction. */
    SEPARATE_WRITES,
    /** A joined request writes, and may use the caches of Spring or MyBatis. */
    CACHES,
    /** A lock in one database may end before the work that it protects is visible in another. */
    LOCKS,
    /** A {@code synchronized} block or a lock in memory ends before the work within it commits. */
    SYNCHRONIZED_BLOCKS,
    /** A read-only transaction drops the changes of its entities, although it writes or is asked to. */
    READ_ONLY,
    /** A transaction commits although a commit on one of its connections was refused. */
    REFUSED_COMMITS,
    /** A guarded action or try uses the database, but changes no row, or an increment or a step's write changes none. */
    EMPTY_ACTIONS,
    /**
     * A request reports success after an exception or the guard's refusal, or without the change that needs a transaction. Or it
     * reports an error after its commit.
     */
    FAILED_REQUESTS,
    /** A transactional method has changed data and ends with an exception for which Spring does not roll back. */
    CHECKED_EXCEPTIONS,
    /** Jdbi runs a transaction within a JTA transaction, and so does not roll back after an exception. */
    JDBI_TRANSACTIONS,
    /** The commit writes the changes of a session that the application has closed without a flush. */
    CLOSED_SESSIONS,
    /** The choice of a schema or database outlasts its connection, or it or a filter of Hibernate does not reach a step. */
    SCHEMAS,
    /** A step or a guarded action fails after it has sent a request that takes no part in its transaction. */
    SENT_REQUESTS,
    /** A consumer or a guarded call outside a servlet changes no row, or an increment beside it or a message changes none. */
    EMPTY_EFFECTS,
    /** A consumer writes before or after the guard, or although the guard has skipped its message. */
    LISTENER_WRITES,
    /** The guard skips work because other code has handled the same call, or the same message under the same name. */
    SHARED_GUARDS,
    /** A local transaction with guard rows or a message commits although a caught error has rolled it back. */
    CAUGHT_ERRORS,
    /** A transaction commits after {@code EntityManager.clear()} has dropped the change of an entity. */
    CLEARED_ENTITIES,
    /** The JSON of a message lacks a part of its payload. */
    PAYLOADS,
    /** An outermost transactional method of a joined request or a step has exceeded its timeout. */
    TIMEOUTS;

    /** Not part of the API. Its name in a property. */
    public String formatName() {
        return name().toLowerCase(Locale.ROOT).replace('_', '-');
    }

    /** Not part of the API. Adds how to declare it. */
    public String explain(String reason) {
        return reason + ". If the work is correct, add " + formatName() + " to assent.intended";
    }
}
