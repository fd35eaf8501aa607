package assent.spring;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.jta.internal.Framework;
import assent.jta.internal.WorkerWrites;
import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.SimpleConnectionHandle;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Lets the pools refuse or flag statements that Spring would send past their transaction or to the wrong database.
 *
 * @param localManager the name of a transaction manager bean that has replaced assent's, or null
 * @param sideManager it covers neither a pool of assent nor the default data source
 * @param stickyRouting the application relies on a routing data source keeping its first target in a transaction
 */
record SpringFramework(AssentJta jta, String localManager, boolean sideManager, boolean stickyRouting, boolean isStrict,
        WorkerWrites workerWrites) implements Framework {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final AtomicBoolean WARNED = new AtomicBoolean();

    boolean hasLocalManager() {
        return localManager != null;
    }

    /** A side manager's transaction that has not used its own database was evidently meant for assent's pools. */
    @Override
    public String explainForbiddenAutoCommit() {
        return (isStrict || sideManager) && isInLocalTransaction() && (isStrict || !LocalScope.find().hasUsedOwnDatabase())
                ? explain("this database, where a write commits by itself") : null;
    }

    @Override
    public void noteAutoCommit() {
        if (isInLocalTransaction()) {
            noteEscape(explain("this database, where a write commits by itself"));
        }
    }

    @Override
    public void noteOutsideCall(String origin) {
        if (isInLocalTransaction()) {
            String reason = explain("the service " + origin + ", whose work commits by itself");
            if (isStrict) {
                throw new AssentException("UNSUPPORTED", reason, null);
            }
            noteEscape(reason);
        }
    }

    private void noteEscape(String reason) {
        if (!WARNED.getAndSet(true)) {
            LOG.log(Level.WARNING, "Set assent.strict=true to refuse this: {0}", reason);
        }
        LocalScope.find().noteEscape(jta.escapeLog(), reason);
    }

    /** While the callbacks after a completion run, the transaction is still active, but the synchronization is not. */
    private boolean isInLocalTransaction() {
        return localManager != null && TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.isSynchronizationActive() && !isAfterCommit();
    }

    private String explain(String uncovered) {
        return "the transaction of the bean '" + localManager + "' does not cover " + uncovered + ". Remove that bean, or add "
                + "a @Primary bean new AssentTransactionManager(jta). Use Propagation.NOT_SUPPORTED for work that is meant to be "
                + "outside the transaction";
    }

    @Override
    public DataSource findRoute(Tracked connection) {
        if (stickyRouting) {
            return null;
        }
        for (Map.Entry<Object, Object> bound : TransactionSynchronizationManager.getResourceMap().entrySet()) {
            if (bound.getKey() instanceof DataSource source && !Routes.isPool(source)
                    && bound.getValue() instanceof ConnectionHolder holder && holds(holder, connection)) {
                return Routes.findTarget(source);
            }
        }
        return null;
    }

    @Override
    public boolean isReplica(DataSource target) {
        return Routes.isReplica(jta, target);
    }

    /** Spring does not expose the phase of a transaction. */
    private static boolean isAfterCommit() {
        return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getMethodName().equals("afterCommit")));
    }

    private static boolean holds(ConnectionHolder holder, Tracked connection) {
        try {
            return holder.getConnectionHandle() instanceof SimpleConnectionHandle handle
                    && handle.getConnection().isWrapperFor(Tracked.class)
                    && handle.getConnection().unwrap(Tracked.class) == connection;
        } catch (SQLException e) {
            return false;
        }
    }
}
