package assent.spring.diagnostics;

import assent.client.Call;
import assent.client.internal.OwnSql;
import assent.client.internal.Synchronizations;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.DoubtPolicy.Refusal;
import assent.jta.diagnostics.MissedIncrements;
import assent.jta.internal.WriteRule;
import assent.spring.diagnostics.RunningMethods.RunningMethod;
import assent.spring.diagnostics.jpa.LostUpdates;
import assent.spring.internal.BootClasses;
import assent.spring.internal.jpa.ChangedSessions;
import assent.spring.internal.pools.ForeignPools;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Stream;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Checks that a transaction which commits guard rows also contains their work, whoever has begun it. A listener has no filter
 * that marks its beginning and end, so a write counts as its own if the calls that have led to it are on the stack.
 */
public final class GuardedWork {
    private static final Set<String> ACTIONS = Set.of("action", "try");
    private static final boolean HAS_ENTITIES = BootClasses.HAS_HIBERNATE && BootClasses.HAS_JPA;

    private final DoubtPolicy doubts;
    /** Returns the rule for a write that a listener makes outside the guard, given the reason. */
    private final Function<String, WriteRule> createRule;
    private final MonitorCheck monitors;
    private final ThreadLocal<ThreadState> threads = ThreadLocal.withInitial(ThreadState::new);

    /** {@code origin} has the frames from the outermost of its methods to the root. Other work may share any inner method. */
    private record Listener(List<String> methods, List<String> origin) {
        /** JPA writes at the commit, when only the proxy of a transactional method is still on the stack. */
        static Listener locate(List<String> methods) {
            List<String> stack = listFrames();
            String outermost = methods.get(methods.size() - 1);
            String name = outermost.substring(outermost.lastIndexOf('.'));
            int start = stack.size() - 1;
            while (start > 0 && !stack.get(start).equals(outermost) && !(stack.get(start).endsWith(name)
                    && (stack.get(start).contains("$$") || stack.get(start).contains(".$Proxy")))) {
                start--;
            }
            return new Listener(methods, stack.subList(start, stack.size()));
        }

        boolean isRunning(List<String> stack) {
            return stack.subList(Math.max(0, stack.size() - origin.size()), stack.size()).equals(origin);
        }
    }

    private static final class ThreadState {
        /** By the methods that have entered the guard for a message. */
        private final Map<List<String>, Listener> listeners = new HashMap<>();
        /** Whether the thread has had a message, and that has not failed. The listener may record a failure. */
        private boolean hasMessage;
        /** Whether the guard's latest statements have run on a connection that is watched. */
        private boolean hasSeenGuard;
        /** That of the next statement and of the guard's latest. Null stands for a pool of assent, or one that is not watched. */
        private Object connection;
        private Object guardConnection;
        /** The work of the latest delivery runs or has run in a transaction without Spring. */
        private boolean isInPlainTransaction;
        private Work open;

        /** A joined request leaves its thread before its transaction ends. */
        Work findOpen() {
            if (open != null && !open.isSuspended && !open.hasCommitted && !open.isCurrent()) {
                open = null;
            }
            return open;
        }
    }

    /** The work of one transaction, which may have entered the guard for a whole batch. */
    public final class Work implements TransactionSynchronization, WriteRule {
        private final ThreadState thread = threads.get();
        private final LocalChecks scope = LocalChecks.find();
        private final MissedIncrements increments = new MissedIncrements();
        private final Set<Object> unlockedLoads = HAS_ENTITIES ? LostUpdates.listEarlierEntities() : null;
        private final Object connection = thread.guardConnection;
        private final String method;
        /** Then a rule for effects applies while it is suspended, which {@code assent.strict=all} enforces. */
        private final boolean isEffect;
        /** Whether it should change a row, and would be seen to. */
        private final boolean expectsWrite;
        /** The latest that has entered the guard and run. */
        private Call call;
        private boolean hasWritten;
        private RunningMethod checkedMethod;
        private boolean isSuspended;
        private boolean hasCommitted;

        Work(Call call, String method, boolean isEffect, boolean isSeen) {
            this.method = method;
            this.call = call;
            this.isEffect = isEffect;
            this.expectsWrite = isSeen && HandlerChecks.find() == null && ACTIONS.contains(call.op());
        }

        boolean isCurrent() {
            return TransactionSynchronizationManager.isSynchronizationActive()
                    && TransactionSynchronizationManager.getSynchronizations().contains(this);
        }

        /** A second delivery of a message within a batch has another string as its id. */
        void checkRetry(Call repeated) {
            if (repeated.xid() == call.xid() && repeated.branch().equals(call.branch()) && repeated.op().equals(call.op())) {
                doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, "the transaction of " + method + " enters the guard again "
                        + "and finds its own row, so a retry within it skips the work that is missing. Retry the transaction");
            }
        }

        WriteRule findRule(Object used) {
            boolean isSeparate = !hasCommitted && (isSuspended ? !isEffect : used != null && used != connection);
            return !isSeparate || ForeignPools.isGeneratingId() ? this : createRule.apply("the work of "
                    + method + " writes through another connection than its guard rows, as with REQUIRES_NEW, a second "
                    + "DataSource or a connection that precedes the guard. That write stays after a failure, and a retry "
                    + "repeats it");
        }

        @Override
        public void noteWrite() {
            hasWritten = true;
        }

        @Override
        public void noteResult(String sql, Object result) {
            increments.noteResult(sql, result);
        }

        @Override
        public void suspend() {
            isSuspended = true;
        }

        @Override
        public void resume() {
            isSuspended = false;
            thread.open = this;
        }

        @Override
        public void beforeCommit(boolean readOnly) {
            if (RunningMethods.findFailed() != null) {
                doubts.report(DoubtfulWork.CHECKED_EXCEPTIONS, Refusal.IF_LISTED, "the transaction of " + method + " commits "
                        + "its guard row after a checked exception, so a repetition skips the work that is missing. Add "
                        + "rollbackFor or noRollbackFor to its @Transactional");
            }
            scope.checkErrors(doubts, "the guarded work of " + method);
            scope.savepoints.checkCommit(doubts, method);
            if (HAS_ENTITIES) {
                LostUpdates.checkUnits(doubts);
            }
            if (doubts.needs(DoubtfulWork.EMPTY_EFFECTS, Refusal.IF_LISTED)) { // JPA writes only within the commit
                hasWritten = hasWritten || hasChangedEntities();
                checkChanges();
            }
            // It follows the application's callbacks, which are part of the first call's work.
            Synchronizations.runAfterCompletion(LOWEST_PRECEDENCE, status -> close());
        }

        @Override
        public void afterCommit() {
            hasCommitted = true;
        }

        @Override
        public void afterCompletion(int status) {
            if (status != STATUS_COMMITTED) {
                thread.hasMessage = false;
                close();
            }
        }

        private void close() {
            if (thread.open == this) {
                thread.open = null;
            }
        }

        private void checkChanges() {
            if (hasWritten) {
                increments.report(doubts, DoubtfulWork.EMPTY_EFFECTS);
            } else if (expectsWrite) {
                doubts.report(DoubtfulWork.EMPTY_EFFECTS, Refusal.IF_LISTED, "the guarded work of " + method + " has changed no "
                        + "row, unless a function has, but counts as done. A repetition skips it, even if later work has failed. "
                        + "Write in the guard's transaction, and throw to decline");
            }
        }
    }

    GuardedWork(DoubtPolicy doubts, BeanFactory beans, Function<String, WriteRule> createRule) {
        this.monitors = new MonitorCheck(MonitorCheck.LIBRARY, beans);
        this.doubts = doubts;
        this.createRule = createRule;
    }

    public Work findWork() {
        return threads.get().findOpen();
    }

    Set<Object> findUnlockedLoads() {
        Work open = threads.get().findOpen();
        return open == null ? null : open.unlockedLoads;
    }

    private static boolean hasChangedEntities() {
        return HAS_ENTITIES && ChangedSessions.hasChanges();
    }

    /** Returns whether the statements of its work will be seen. {@code methods} have entered the guard. */
    boolean noteEntry(Call call, boolean runs, boolean isEffect, List<String> methods) {
        ThreadState thread = threads.get();
        boolean hasEnd = TransactionSynchronizationManager.isSynchronizationActive();
        boolean isSeen = thread.hasSeenGuard;
        thread.guardConnection = isSeen ? thread.guardConnection : null;
        thread.hasSeenGuard = false;
        if (call.isDelivery() && doubts.needs(DoubtfulWork.LISTENER_WRITES, Refusal.IF_LISTED)) {
            thread.listeners.computeIfAbsent(methods, Listener::locate);
            thread.hasMessage = true;
            thread.isInPlainTransaction = runs && !hasEnd;
        }
        if (runs && hasEnd && (thread.open == null || !thread.open.isCurrent())) {
            thread.open = new Work(call, methods.get(0), isEffect, isSeen);
            TransactionSynchronizationManager.registerSynchronization(thread.open);
            if (!isEffect) {
                thread.open.scope.watchCommit(doubts, "the guarded work of " + methods.get(0));
            }
        } else if (runs && hasEnd) {
            thread.open.call = call;
        } else if (!isEffect && thread.open != null && thread.open.isCurrent()) {
            thread.open.checkRetry(call);
        }
        return isSeen;
    }

    /** {@link LostUpdates} needs that too, or its comparison would read a snapshot instead of locking the row. */
    boolean watchesThread() {
        ThreadState thread = threads.get();
        return thread.findOpen() != null || thread.hasMessage;
    }

    /** The thread's next statement runs on this connection, or on one that is known to be outside if it is null. */
    public void noteConnection(Object connection) {
        threads.get().connection = connection;
    }

    /** Before a statement on a pool other than assent's. Its method would have had a transaction of its own without the guard. */
    public void checkMethod(Connection target) throws SQLException {
        Work work = isOnGuardConnection() && OwnSql.find() == null ? findWork() : null;
        RunningMethod method = work != null && work.isEffect && !work.hasCommitted ? RunningMethods.findRunning() : null;
        if (method != null && !method.equals(work.checkedMethod)) {
            work.checkedMethod = method;
            if (method.definition().getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
                doubts.checkIsolation(method.name(), method.definition().getIsolationLevel(), target.getTransactionIsolation());
            }
            if (!method.definition().isReadOnly() && TransactionSynchronizationManager.isSynchronizationActive()) {
                monitors.checkStatement(doubts);
            }
        }
    }

    /** Call it before {@link #findRule}. */
    boolean isOnGuardConnection() {
        ThreadState thread = threads.get();
        return thread.connection != null && thread.open != null && thread.connection == thread.open.connection;
    }

    /** A transaction without Spring may have failed. */
    void noteRollback(Object connection) {
        ThreadState thread = threads.get();
        thread.hasMessage &= !thread.isInPlainTransaction || connection != thread.guardConnection;
    }

    /** Call it for every statement. Returns the rule that applies unless a handler has one, or null. */
    WriteRule findRule() {
        ThreadState thread = threads.get();
        Object connection = thread.connection;
        thread.connection = null;
        boolean isPlain = thread.isInPlainTransaction && connection == thread.guardConnection;
        if (OwnSql.find() == OwnSql.GUARD) {
            thread.hasSeenGuard = true;
            thread.guardConnection = connection;
            return null;
        } else if (thread.findOpen() != null) {
            return thread.open.findRule(connection);
        } else if (!thread.hasMessage || isPlain) {
            return null;
        }
        List<String> stack = listFrames();
        List<String> running = thread.listeners.values().stream().filter(listener -> listener.isRunning(stack))
                .flatMap(listener -> listener.methods.stream()).toList();
        return Stream.concat(Stream.ofNullable(TransactionSynchronizationManager.getCurrentTransactionName()), stack.stream())
                .filter(running::contains).findFirst()
                .map(method -> createRule.apply(method + " writes outside the guard's "
                        + "transaction, or although the guard has skipped the message. A redelivery repeats that write. Make it "
                        + "only as part of the guarded work"))
                .orElse(null);
    }

    private static List<String> listFrames() {
        return StackWalker.getInstance().walk(frames -> frames.map(CallSites::nameMethod).toList());
    }
}
