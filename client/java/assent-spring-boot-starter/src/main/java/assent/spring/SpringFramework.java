package assent.spring;

import assent.jta.internal.Framework;
import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.SimpleConnectionHandle;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Lets the pools refuse statements that Spring would send past their transaction or to the wrong database.
 *
 * @param localManager the name of a transaction manager bean that has replaced assent's, or null
 * @param refuses a write that its transactions do not cover is refused, instead of causing a warning
 * @param stickyRouting the application relies on a routing data source keeping its first target in a transaction
 */
record SpringFramework(String localManager, boolean refuses, boolean stickyRouting, boolean isStrict) implements Framework {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final AtomicBoolean WARNED = new AtomicBoolean();

    @Override
    public String explainForbiddenAutoCommit() {
        return refuses ? explainUncoveredWrite() : null;
    }

    @Override
    public void noteAutoCommit() {
        String reason = WARNED.get() ? null : explainUncoveredWrite();
        if (reason != null && !WARNED.getAndSet(true)) {
            LOG.log(Level.WARNING, "{0}. Set assent.strict=true to refuse such writes", reason);
        }
    }

    private String explainUncoveredWrite() {
        // While the callbacks after a completion run, the transaction is still active, but the synchronization is not.
        if (localManager == null || !TransactionSynchronizationManager.isActualTransactionActive()
                || !TransactionSynchronizationManager.isSynchronizationActive() || isAfterCommit()) {
            return null;
        }
        return "The transaction of the bean '" + localManager + "' does not cover this database, where a write commits by "
                + "itself. Remove that bean, or add a @Primary bean new AssentTransactionManager(jta). Use "
                + "Propagation.NOT_SUPPORTED for a write that is meant to be outside the transaction";
    }

    /** Spring keeps the first connection of a transaction for each data source, and asks no router for a second one. */
    @Override
    public String explainWrongRoute(Enlisted connection, DataSource pool) {
        if (stickyRouting) {
            return null;
        }
        for (Map.Entry<Object, Object> bound : TransactionSynchronizationManager.getResourceMap().entrySet()) {
            if (bound.getKey() instanceof DataSource source && bound.getValue() instanceof ConnectionHolder holder
                    && leadsElsewhere(source, pool) && holds(holder, connection)) {
                return "the routing data source " + source.getClass().getName() + " has changed its target within a transaction, "
                        + "but Spring keeps the connection to the first one. Use the DataSource bean of each database, or set "
                        + "assent.sticky-routing=true if all statements are meant for the first";
            }
        }
        return null;
    }

    /** Spring does not expose the phase of a transaction. */
    private static boolean isAfterCommit() {
        return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getMethodName().equals("afterCommit")));
    }

    /** A routing data source unwraps to its current target, and may be unable to say. */
    private static boolean leadsElsewhere(DataSource source, DataSource pool) {
        try {
            return source.isWrapperFor(pool.getClass()) && source.unwrap(pool.getClass()) != pool;
        } catch (SQLException | RuntimeException e) {
            return false;
        }
    }

    private static boolean holds(ConnectionHolder holder, Enlisted connection) {
        try {
            return holder.getConnectionHandle() instanceof SimpleConnectionHandle handle
                    && handle.getConnection().isWrapperFor(Enlisted.class)
                    && handle.getConnection().unwrap(Enlisted.class) == connection;
        } catch (SQLException e) {
            return false;
        }
    }
}
