package assent.client;

import java.sql.Connection;

/** The guarded try or action that runs in this thread. The messages on its connection wait for its transaction's commit. */
record OutboxParent(Connection connection, Call call) {
    private static final ThreadLocal<OutboxParent> CURRENT = new ThreadLocal<>();

    /** Null if there is none. Pass it to {@link #restore} when the guard's transaction has ended. */
    static OutboxParent get() {
        return CURRENT.get();
    }

    /** A confirm or a compensation follows the decision, and a broker's message has no transaction. */
    static void enter(Connection connection, Call call) {
        boolean isUndecided = call.op().equals("try") || call.op().equals("action") && !call.branch().startsWith("consumer:");
        restore(isUndecided ? new OutboxParent(connection, call) : null);
    }

    static void restore(OutboxParent parent) {
        if (parent == null) {
            CURRENT.remove();
        } else {
            CURRENT.set(parent);
        }
    }
}
