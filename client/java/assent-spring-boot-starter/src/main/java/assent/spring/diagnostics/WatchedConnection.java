package assent.spring.diagnostics;

import assent.jta.internal.Jdbc;
import assent.jta.internal.WriteRule;
import assent.jta.internal.sql.ServerWrites;
import assent.jta.internal.sql.StatementWatch;
import assent.spring.internal.pools.ForeignConnection;
import assent.spring.internal.pools.ForeignPools;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.Statement;
import java.util.Optional;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A connection of another pool than assent's, whose statements the diagnostics see. */
final class WatchedConnection extends ForeignConnection {
    private final GuardChecks guards;

    WatchedConnection(Connection target, ForeignPools pools, String name, boolean outside, GuardChecks guards) {
        super(target, pools, name, outside);
        this.guards = guards;
    }

    /** Null unless it may belong to a transaction of a local manager. */
    private LocalChecks findScope() {
        return !outside && TransactionSynchronizationManager.isSynchronizationActive() ? LocalChecks.find() : null;
    }

    @Override
    public Object invoke(Object self, Method method, Object[] args) throws Throwable {
        String call = method.getName();
        if (call.equals("commit") && findScope() != null) {
            findScope().checkCommit(target);
        }
        Object result = super.invoke(self, method, args);
        if (call.equals("rollback") && args == null) {
            guards.guardedWork.noteRollback(this);
            Optional.ofNullable(findScope()).ifPresent(scope -> scope.noteRollback(target));
        } else if ((call.equals("setSavepoint") || call.equals("rollback")) && findScope() != null) {
            findScope().noteSavepoint(call.equals("rollback"));
        }
        return result;
    }

    @Override
    protected Object invokeStatement(StatementWatch watch, Statement statement, Method method, Object[] args, String prepared)
            throws Throwable {
        if (method.getName().endsWith("Batch") && findScope() != null) {
            findScope().savepoints.noteBatch(watch, method.getName());
        }
        ServerWrites.Execution execution = () -> super.invokeStatement(watch, statement, method, args, prepared);
        if (!method.getName().startsWith("execute")) {
            return execution.run();
        }
        guards.guardedWork.noteConnection(outside ? null : this);
        if (!outside) {
            guards.guardedWork.checkMethod(target);
        }
        return findScope() == null ? execution.run()
                : findScope().runOwnStatement(statement, target, Jdbc.findSql(prepared, args), execution);
    }

    @Override
    protected WriteRule findThreadRule() {
        return guards.findRule();
    }
}
