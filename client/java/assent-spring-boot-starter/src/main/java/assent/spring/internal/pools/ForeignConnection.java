package assent.spring.internal.pools;

import assent.client.internal.OwnSql;
import assent.client.internal.Warnings;
import assent.jta.internal.Framework;
import assent.jta.internal.Jdbc;
import assent.jta.internal.RouteCheck;
import assent.jta.internal.WriteRule;
import assent.jta.internal.sql.LatestReads;
import assent.jta.internal.sql.ServerWrites.Execution;
import assent.jta.internal.sql.StatementWatch;
import assent.spring.GuardedWork;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/** A connection of one of the {@link ForeignPools}. */
final class ForeignConnection implements InvocationHandler, WriteRule {
    private static final Map<List<Class<?>>, Class<?>[]> INTERFACES = new ConcurrentHashMap<>();

    private final Connection target;
    private final ForeignPools pools;
    private final String name;
    /** It was taken within a transaction that does not cover it. Otherwise it may belong to a local manager. */
    private final boolean outside;
    private final RouteCheck routeCheck;
    /** The pool would close these statements itself, without a check. */
    private final Set<StatementWatch> streams = new HashSet<>();
    private boolean hasUncommittedWrite;
    /** An uncommitted write of an effect or its listeners, on a connection that a manager is expected to commit. */
    private boolean hasEffectWrite;
    private boolean isOfGuard;
    private boolean hasFailed;

    private ForeignConnection(Connection target, ForeignPools pools, String name, boolean outside) {
        this.target = target;
        this.pools = pools;
        this.name = name;
        this.outside = outside;
        this.routeCheck = new RouteCheck(pools.framework(), pools::fail);
    }

    static Connection open(Connection target, ForeignPools pools, String name, boolean outside) {
        return (Connection) createProxy(target, Framework.Tracked.class, new ForeignConnection(target, pools, name, outside));
    }

    /** The pool's own connection, if this is a proxy of one. */
    static Object findTarget(Object connection) {
        return connection != null && Proxy.isProxyClass(connection.getClass())
                && Proxy.getInvocationHandler(connection) instanceof ForeignConnection own ? own.target : connection;
    }

    /** The application may cast it to an interface of the driver. */
    private static Object createProxy(Object target, Class<?> type, InvocationHandler handler) {
        ClassLoader loader = ForeignConnection.class.getClassLoader();
        List<Class<?>> key = List.of(target.getClass(), type);
        Class<?>[] interfaces = INTERFACES.get(key); // computeIfAbsent() may take a lock even if it finds the key
        if (interfaces == null) {
            interfaces = Stream.concat(Stream.of(type), ClassUtils.getAllInterfacesForClassAsSet(target.getClass(), loader)
                    .stream().filter(each -> Modifier.isPublic(each.getModifiers()))).distinct().toArray(Class<?>[]::new);
            INTERFACES.put(key, interfaces);
        }
        return Proxy.newProxyInstance(loader, interfaces, handler);
    }

    @Override
    public Object invoke(Object self, Method method, Object[] args) throws Throwable {
        String call = method.getName();
        if (call.equals("equals")) {
            return self == args[0];
        } else if ((call.equals("unwrap") || call.equals("isWrapperFor")) && args[0] == Framework.Tracked.class) {
            return call.equals("unwrap") ? self : Boolean.TRUE;
        }
        if (call.equals("prepareStatement")) {
            args[0] = LatestReads.addLock(target, (String) args[0]);
        }
        if (hasEffectWrite) {
            checkEffectWrite(call, args);
        }
        if (call.equals("commit") && hasFailed && !outside && TransactionSynchronizationManager.isSynchronizationActive()) {
            LocalScope.find().checkCommit(target);
        }
        if (call.equals("close") && !streams.isEmpty()) {
            closeStreams();
        }
        Object result = Jdbc.forward(target, method, args);
        if ((call.equals("setSavepoint") || call.equals("rollback")) && !outside
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            if (call.equals("rollback") && args == null) {
                LocalScope.find().noteRollback(target);
            } else {
                LocalScope.find().noteSavepoint(call.equals("rollback"));
            }
        }
        pools.workerWrites().noteCall(this, call, args);
        if (hasUncommittedWrite) {
            noteEnd(call, args);
        }
        Class<?> type = method.getReturnType();
        if (!Statement.class.isAssignableFrom(type)) {
            return result;
        }
        String prepared = call.startsWith("prepare") ? (String) args[0] : null;
        StatementWatch watch = new StatementWatch(target, (Statement) result);
        Object statement = createProxy(result, type, (proxy, each, values) -> switch (each.getName()) {
            case "equals" -> proxy == values[0];
            case "getConnection" -> self;
            case "close" -> watch.close();
            default -> {
                if (each.getName().endsWith("Batch") && !outside && TransactionSynchronizationManager.isSynchronizationActive()) {
                    LocalScope.find().savepoints.noteBatch(watch, each.getName());
                }
                yield each.getName().startsWith("execute") ? execute(watch, (Statement) result, each, values, prepared)
                        : Jdbc.forward(result, each, values);
            }
        });
        return routeCheck.protect((Framework.Tracked) self, statement, type, prepared);
    }

    private void closeStreams() throws SQLException {
        try {
            for (StatementWatch stream : streams) {
                stream.close();
            }
        } catch (SQLException e) {
            target.close();
            throw e;
        } finally {
            streams.clear();
        }
    }

    /** It precedes the call, because the application sees the failure of a commit or rollback. */
    private void checkEffectWrite(String call, Object[] args) {
        if (call.equals("close") && !awaitsGuardCommit()) { // the guard refuses that
            Warnings.SPRING.reportMistake("a write of an effect or its listener through the DataSource bean '" + name + "' was "
                    + "never committed, because its connection has no auto-commit. After the commit or with NOT_SUPPORTED, write "
                    + "in a method with REQUIRES_NEW");
        } else if (call.equals("commit") && hasFailed && !isOfGuard && TransactionSynchronizationManager.isSynchronizationActive()
                && LocalScope.find().hasUnreportedLoss(target)) {
            pools.unguardedWrites().warnOfCaughtError(name);
        }
        hasEffectWrite = switch (call) {
            case "close", "commit" -> false;
            case "rollback" -> args != null;
            case "setAutoCommit" -> !(Boolean) args[0];
            default -> true;
        };
    }

    private boolean awaitsGuardCommit() {
        GuardedWork.Work work = isOfGuard ? pools.unguardedWrites().guardedWork().findWork() : null;
        return work != null && !work.hasCommitted();
    }

    private void noteEnd(String call, Object[] args) {
        if (call.equals("commit") || call.equals("setAutoCommit") && (Boolean) args[0]) {
            pools.noteCommittedWrite(name);
        } else if (call.equals("close")) {
            pools.noteLostWrite(name);
        } else if (!call.equals("rollback") || args != null) {
            return;
        }
        hasUncommittedWrite = false;
    }

    private Object execute(StatementWatch watch, Statement statement, Method method, Object[] args, String prepared)
            throws Throwable {
        String sql = Jdbc.findSql(prepared, args);
        LocalScope scope = !outside && TransactionSynchronizationManager.isSynchronizationActive() ? LocalScope.find() : null;
        pools.unguardedWrites().guardedWork().noteConnection(outside ? null : this);
        if (!outside) {
            pools.checkLocalStatement(name, sql);
            pools.unguardedWrites().guardedWork().checkMethod(target);
        }
        Execution checked = () -> watch.execute(outside && pools.isInScope() ? this : null, pools.workerWrites(), null, method,
                sql, () -> Jdbc.forward(statement, method, args));
        try {
            Object result = scope == null ? checked.run() : scope.runOwnStatement(statement, target, sql, checked);
            isOfGuard |= scope != null && OwnSql.find() == OwnSql.GUARD;
            if (!hasEffectWrite && !hasUncommittedWrite
                    && (isOfGuard || pools.unguardedWrites().guardedWork().findWork() != null)) {
                hasEffectWrite = Jdbc.startsWithWrite(sql) && Jdbc.seemsToWrite(sql, result) && !target.getAutoCommit();
            }
            return result;
        } catch (SQLException e) {
            hasFailed = true;
            throw e;
        } finally {
            if (watch.isStreaming()) {
                streams.removeIf(earlier -> !earlier.isStreaming());
                streams.add(watch);
            }
        }
    }

    @Override
    public boolean refusesWrites() {
        return pools.refusesWrites();
    }

    @Override
    public SQLException refuseWrite(SQLException cause) {
        return pools.refuseWrite(name, cause);
    }

    @Override
    public void noteWrite() throws SQLException {
        if (target.getAutoCommit()) {
            pools.noteCommittedWrite(name);
        } else if (!hasUncommittedWrite) {
            hasUncommittedWrite = true;
            pools.checkIfReleased(target, () -> hasUncommittedWrite, () -> noteEnd("close", null));
        }
    }

    @Override
    public void noteUncheckedQuery() {
        pools.noteUncheckedQuery(name);
    }
}
