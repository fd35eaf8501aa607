package assent.spring;

import assent.client.Call;
import assent.client.internal.GuardBegin;
import assent.client.internal.GuardEntry;
import assent.client.internal.HandlerWatch;
import assent.client.internal.OwnSql;
import assent.client.internal.Slots;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.DoubtPolicy.Refusal;
import assent.jta.internal.MissedIncrements;
import assent.jta.internal.WriteRule;
import assent.spring.internal.BootClasses;
import assent.spring.internal.jpa.ChangedSessions;
import assent.spring.internal.pools.ForeignPools;
import assent.spring.internal.pools.LocalScope;
import assent.spring.web.SpringInternals;
import assent.spring.web.SpringInternals.RunningMethod;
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
    /** After a message. Each costs a walk of the stack, and the thread may have turned to other work. */
    private static final int CHECKED_STATEMENTS = 100;
    private static final Set<String> ACTIONS = Set.of("action", "try");
    private static final boolean HAS_ENTITIES = BootClasses.HAS_HIBERNATE && BootClasses.HAS_JPA;

    private final DoubtPolicy doubts;
    /** Returns the rule for a write that a listener makes outside the guard, given the reason. */
    private final Function<String, WriteRule> createRule;
    private final LostUpdates lostUpdates;
    private final MonitorCheck monitors;
    /** The actions and tries whose guard rows have committed, until their handlers respond, perhaps on another thread. */
    private final Slots<Boolean> committedCalls = new Slots<>();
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
        private int checksLeft;
        /** Whether the guard's latest statements have run on a connection that is watched. */
        private boolean hasSeenGuard;
        /** That of the next statement and of the guard's latest. Null stands for a pool of assent, or one that is not watched. */
        private Object connection;
        private Object guardConnection;
        /** The work of the latest delivery runs or has run in a transaction without Spring. */
        private boolean isInPlainTransaction;
        private boolean hasPlainEnd;
        /** The latest guard row is on a watched connection, in a transaction without Spring that has not committed. */
        private boolean lacksCommit;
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
        /** Whether its connection is watched. */
        final boolean isSeen;

        private final ThreadState thread = threads.get();
        private final LocalScope scope = LocalScope.find();
        private final MissedIncrements increments = new MissedIncrements();
        private final BatchWrites batch = new BatchWrites();
        private final Set<Object> unlockedLoads = HAS_ENTITIES ? lostUpdates.beginEffect() : null;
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
        /** A failed method whose {@code noRollbackFor} asks to keep the work so far, or null. */
        private String keeper;
        private boolean isSuspended;
        private boolean hasLastCallback;
        private boolean hasCommitted;
        private boolean watchesCallbacks;

        Work(GuardEntry entry, boolean isSeen) {
            this.isSeen = isSeen;
            this.method = entry.methods().get(0);
            this.call = entry.call();
            this.isEffect = entry.isEffect();
            this.expectsWrite = isSeen && HandlerWatch.CURRENT.get() == HandlerWatch.NONE && ACTIONS.contains(call.op());
        }

        public boolean hasCommitted() {
            return hasCommitted;
        }

        /** A consumer may well ignore a message. */
        boolean isDelivery() {
            return GuardEntry.isDelivery(call);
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
            batch.noteWrite();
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
            if (SpringInternals.findFailedMethod() != null) {
                doubts.report(DoubtfulWork.CHECKED_EXCEPTIONS, Refusal.IF_LISTED, "the transaction of " + method + " commits "
                        + "its guard row after a checked exception, so a repetition skips the work that is missing. Add "
                        + "rollbackFor or noRollbackFor to its @Transactional");
            }
            scope.checkErrors(doubts, "the guarded work of " + method);
            scope.savepoints.checkCommit(doubts, method);
            if (HAS_ENTITIES) {
                lostUpdates.checkUnits();
            }
            if (refusesEmptyEffects()) { // JPA writes only within the commit. A warning can wait for that
                hasWritten = hasWritten || hasChangedEntities();
                checkChanges();
            }
            hasLastCallback = true;
            watchesCallbacks = HAS_ENTITIES && SpringInternals.hasCallbacks();
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                private boolean isReached;

                @Override
                public void afterCommit() {
                    isReached = true;
                }

                @Override
                public void afterCompletion(int status) {
                    close();
                    if (status == STATUS_COMMITTED && !isReached && !isEffect) { // the guard reports that of an effect
                        doubts.warn(DoubtfulWork.CAUGHT_ERRORS, "an afterCommit callback of " + method + " has "
                                + "failed after its guard row has committed, so a repetition skips the work of this and later "
                                + "callbacks. Do it by hand, and send such work through the outbox");
                    }
                    if (status == STATUS_COMMITTED) {
                        checkCommit();
                    }
                }
            });
        }

        /** It also precedes a rollback. */
        @Override
        public void beforeCompletion() {
            scope.checkMarker(doubts, "the guarded work of " + method);
        }

        @Override
        public void afterCommit() {
            hasCommitted = hasLastCallback;
            watchesCallbacks = watchesCallbacks && !hasChangedEntities();
        }

        @Override
        public void afterCompletion(int status) {
            if (status != STATUS_COMMITTED) {
                thread.checksLeft = 0; // the listener may record its failure
                close();
            }
            if (status == STATUS_ROLLED_BACK && keeper != null) {
                AssentTransactionManager.reportLostWork(doubts, keeper);
            }
        }

        private void close() {
            if (thread.open == this) {
                thread.open = null;
            }
        }

        /** It follows the application's callbacks, which are part of the first call's work. */
        private void checkCommit() {
            hasCommitted = true; // an earlier callback may have failed
            if (ACTIONS.contains(call.op())) {
                committedCalls.swap(call.xid(), call.branch(), true);
            }
            if (!refusesEmptyEffects()) {
                checkChanges();
            }
            if (expectsWrite && batch.hasIdleMessage()) {
                doubts.warn(DoubtfulWork.EMPTY_EFFECTS, "a message in a batch of " + method + " has changed no "
                        + "row, but its guard row commits with the others, so a retry is skipped. If it has failed, let that "
                        + "exception pass, or give each message a transaction of its own");
            }
            if (watchesCallbacks && hasChangedEntities()) {
                doubts.warn(DoubtfulWork.CLOSED_SESSIONS, "a callback has changed an entity after the commit of "
                        + method + ", so nothing writes that change. Make it in the effect, or with REQUIRES_NEW");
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
        this.lostUpdates = HAS_ENTITIES ? new LostUpdates(doubts, this::findUnlockedLoads) : null;
    }

    /** Whether the guard row of this action or try has committed. Only the first call returns true. */
    boolean takeCommit(String xid, String branch) {
        return xid != null && branch != null && committedCalls.swap(xid, branch, null) != null;
    }

    public Work findWork() {
        return threads.get().findOpen();
    }

    boolean lacksCommit() {
        return threads.get().lacksCommit;
    }

    public void noteBean(Object bean) {
        if (HAS_ENTITIES) {
            lostUpdates.noteBean(bean);
        }
    }

    /** Otherwise that begins with the first guarded call. {@code jta} may be null. */
    public void watchEntities(AssentJta jta) {
        if (HAS_ENTITIES) {
            lostUpdates.start(jta);
        }
    }

    public void noteKeptWork(String method) {
        Work open = threads.get().findOpen();
        if (open != null && open.isEffect && open.isCurrent() && (open.hasWritten || hasChangedEntities())) {
            open.keeper = method;
        }
    }

    private Set<Object> findUnlockedLoads() {
        Work open = threads.get().findOpen();
        return open == null ? null : open.unlockedLoads;
    }

    private boolean refusesEmptyEffects() {
        return doubts.refuses(DoubtfulWork.EMPTY_EFFECTS, Refusal.IF_LISTED);
    }

    private static boolean hasChangedEntities() {
        return HAS_ENTITIES && ChangedSessions.hasChanges();
    }

    /** Returns whether the statements of its work will be seen. */
    boolean noteEntry(GuardEntry entry) {
        if (entry.mistake() != null) {
            doubts.report(DoubtfulWork.SHARED_GUARDS, entry.mayRefuse() ? Refusal.IF_LISTED : Refusal.NEVER, entry.mistake());
        }
        ThreadState thread = threads.get();
        boolean hasEnd = TransactionSynchronizationManager.isSynchronizationActive();
        boolean isSeen = thread.hasSeenGuard;
        thread.guardConnection = thread.hasSeenGuard ? thread.guardConnection : null;
        thread.hasSeenGuard = false;
        thread.lacksCommit = isSeen && entry.runs() && !entry.isEffect() && !hasEnd;
        if (GuardEntry.isDelivery(entry.call())) {
            thread.listeners.computeIfAbsent(entry.methods(), Listener::locate);
            thread.checksLeft = CHECKED_STATEMENTS;
            thread.isInPlainTransaction = entry.runs() && !hasEnd;
            thread.hasPlainEnd = false;
        }
        if (entry.runs() && hasEnd && (thread.open == null || !thread.open.isCurrent())) {
            thread.open = new Work(entry, isSeen);
            TransactionSynchronizationManager.registerSynchronization(thread.open);
            thread.open.scope.watchCommit(doubts, "the guarded work of " + thread.open.method, entry.isEffect());
        } else if (entry.runs() && hasEnd) {
            thread.open.call = entry.call();
            thread.open.batch.noteNextMessage(GuardedWork::hasChangedEntities);
        } else if (entry.mistake() == null && !entry.isEffect() && thread.open != null && thread.open.isCurrent()) {
            thread.open.checkRetry(entry.call());
        }
        return isSeen;
    }

    /** {@link LostUpdates} needs that too, or its comparison would read a snapshot instead of locking the row. */
    boolean watchesThread() {
        ThreadState thread = threads.get();
        return GuardBegin.isRunning() || OwnSql.find() == OwnSql.GUARD || thread.findOpen() != null || thread.checksLeft > 0;
    }

    /** The thread's next statement runs on this connection, or on one that is known to be outside if it is null. */
    public void noteConnection(Object connection) {
        threads.get().connection = connection;
    }

    /** Before a statement on a pool other than assent's. Its method would have had a transaction of its own without the guard. */
    public void checkMethod(Connection target) throws SQLException {
        Work work = isOnGuardConnection() && OwnSql.find() == null ? findWork() : null;
        RunningMethod method = work != null && work.isEffect && !work.hasCommitted ? SpringInternals.findRunningMethod() : null;
        if (method != null && !method.equals(work.checkedMethod)) {
            work.checkedMethod = method;
            if (method.definition().getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
                doubts.checkIsolation(method.name(), method.definition().getIsolationLevel(), target.getTransactionIsolation());
            }
            if (!method.definition().isReadOnly() && TransactionSynchronizationManager.isSynchronizationActive()) {
                monitors.checkStatement(doubts, method.name());
            }
        }
    }

    /** Call it before {@link #findRule}. */
    boolean isOnGuardConnection() {
        ThreadState thread = threads.get();
        return thread.connection != null && thread.open != null && thread.connection == thread.open.connection;
    }

    /** {@code connection} is null if it belongs to a pool of assent. */
    public void noteEnd(Object connection, String method) {
        ThreadState thread = threads.get();
        thread.lacksCommit &= connection != thread.guardConnection || method.equals("rollback");
        if (!thread.isInPlainTransaction || thread.hasPlainEnd || connection != thread.guardConnection) {
            return;
        }
        thread.hasPlainEnd = true;
        if (method.equals("rollback")) {
            thread.checksLeft = 0; // the listener may record its failure
        } else if (method.equals("setAutoCommit")) {
            doubts.warn(DoubtfulWork.CAUGHT_ERRORS, "setAutoCommit(true) commits the guard row of a message, even "
                    + "after a failure, so a redelivery skips the work that is missing. Call commit() or rollback() first");
        }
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
        } else if (thread.checksLeft == 0 || isPlain && !thread.hasPlainEnd) {
            return null;
        }
        thread.checksLeft--;
        List<String> stack = listFrames();
        List<String> running = thread.listeners.values().stream().filter(listener -> listener.isRunning(stack))
                .flatMap(listener -> listener.methods.stream()).toList();
        return Stream.concat(Stream.ofNullable(TransactionSynchronizationManager.getCurrentTransactionName()), stack.stream())
                .filter(running::contains).findFirst()
                .map(method -> isPlain ? createLateRule(method) : createRule.apply(method + " writes outside the guard's "
                        + "transaction, or although the guard has skipped the message. A redelivery repeats that write. Make it "
                        + "only as part of the guarded work"))
                .orElse(null);
    }

    private static List<String> listFrames() {
        return StackWalker.getInstance().walk(frames -> frames.map(GuardEntry::nameMethod).toList());
    }

    private WriteRule createLateRule(String method) {
        return () -> doubts.warn(DoubtfulWork.LISTENER_WRITES, method + " writes after it has committed the guard "
                + "row. If that write fails, a redelivery skips it. Commit once, after all work of the message");
    }
}
