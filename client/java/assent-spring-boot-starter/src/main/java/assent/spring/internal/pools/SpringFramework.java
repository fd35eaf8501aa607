package assent.spring.internal.pools;

import assent.client.AssentException;
import assent.client.internal.Warnings;
import assent.jta.AssentJta;
import assent.jta.internal.Framework;
import assent.jta.internal.Jdbc;
import assent.jta.internal.WriteRule;
import assent.jta.internal.engine.Diagnostics;
import assent.spring.internal.Mappers;
import assent.spring.internal.Routes;
import java.sql.SQLException;
import java.util.Map;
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
public record SpringFramework(AssentJta jta, String localManager, boolean sideManager, boolean stickyRouting, boolean isStrict,
        boolean refusesAllDoubts) implements Framework, WriteRule {
    private static final String DATABASE = "this database, where a write commits by itself";

    boolean hasLocalManager() {
        return localManager != null;
    }

    @Override
    public WriteRule findAutoCommitRule() {
        return hasLocalManager() && hasSpringTransaction() ? this : null;
    }

    /** A side manager's transaction that has not used its own database was evidently meant for assent's pools. */
    @Override
    public boolean refusesWrites() {
        return (isStrict || sideManager) && isInLocalTransaction() && (isStrict || !LocalScope.find().hasUsedOwnDatabase);
    }

    @Override
    public SQLException refuseWrite(SQLException cause) {
        return new SQLException(explain(DATABASE), "25000", cause);
    }

    @Override
    public void noteWrite() {
        if (isInLocalTransaction()) {
            noteEscape(explain(DATABASE));
        }
    }

    @Override
    public void noteJoinedWrite() {
        if (Mappers.clearCaches()) {
            jta.diagnostics.report(Diagnostics.Finding.MAPPER_CACHE, null);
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
        Warnings.SPRING.logOnce("Set assent.strict=true to refuse this: {0}", reason);
        LocalScope.find().escape = reason;
    }

    /** Spring does not expose the phase of a transaction. */
    private boolean isInLocalTransaction() {
        return hasLocalManager() && hasSpringTransaction()
                && !Jdbc.isCalledBy(Integer.MAX_VALUE, frame -> frame.getMethodName().equals("afterCommit"));
    }

    /** While the callbacks after a completion run, the transaction is still active, but the synchronization is not. */
    public static boolean hasSpringTransaction() {
        return TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.isSynchronizationActive();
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
                DataSource target = Routes.findTarget(source);
                if (target != source) { // several sources that route nothing may share a connection
                    return target;
                }
            }
        }
        return null;
    }

    @Override
    public boolean isReplica(DataSource target) {
        return Routes.isReplica(jta, target);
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
