package assent.jta.internal;

import assent.client.internal.OwnSql;
import assent.client.internal.Warnings;
import java.sql.Connection;
import java.util.Locale;

/** On PostgreSQL a message draws its position from a sequence, and nothing can restore the session's {@code lastval()}. */
public final class LastValue {
    /** The identity hash of the connection on which the thread has just sent a message, or null. */
    private static final ThreadLocal<Integer> SENDER = new ThreadLocal<>();

    private LastValue() {
    }

    /** Call it for each statement. Only the first after a send counts, because any may draw another value. */
    public static void check(Connection connection, String sql) {
        if (sql == null) {
            return;
        } else if (OwnSql.find() == OwnSql.SEND) {
            SENDER.set(System.identityHashCode(connection));
        } else if (OwnSql.find() == null && SENDER.get() != null && SENDER.get() == System.identityHashCode(connection)) {
            SENDER.remove();
            if (sql.toLowerCase(Locale.ROOT).contains("lastval(")) {
                Warnings.JTA.reportMistake("lastval() follows a send(), and returns the position of that message. Use RETURNING "
                        + "or currval()");
            }
        }
    }
}
