package assent.spring;

import assent.client.internal.DataSourceAlias;
import assent.client.internal.GuardEntry;
import assent.client.internal.GuardScope;
import assent.client.internal.HandlerWatch;
import assent.client.internal.OwnSql;
import assent.client.internal.ResponseChecks;
import assent.client.internal.WorkerResults;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.DoubtPolicy.Refusal;
import assent.jta.internal.MissedIncrements;
import assent.jta.internal.WriteRule;
import assent.spring.internal.BootClasses;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.internal.jpa.ChangedSessions;
import assent.spring.internal.jpa.ForeignUnit;
import assent.spring.internal.pools.ForeignScope;
import assent.spring.web.SentRequests;
import assent.spring.web.SpringInternals;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Compares a participant's writes with what its guard rows say, on any pool. It reads the row counts of statements. Only the
 * server knows whether a query's function has written, so it is asked about a route's first queries outside the guard.
 */
public final class UnguardedWrites implements HandlerWatch.Factory {
    private static final Set<Integer> SEEMING_REFUSALS = Set.of(400, 402, 404, 410, 412, 422);
    private static final int CHECKED_QUERIES = 100;
    private static final boolean HAS_ENTITIES = BootClasses.HAS_HIBERNATE && BootClasses.HAS_JPA;

    volatile List<ForeignUnit> foreignUnits = List.of();

    private final DoubtPolicy doubts = new DoubtPolicy(System.getLogger("assent.spring"));
    private final ListableBeanFactory beans;
    private final BooleanSupplier isInJta;
    /** Makes a JTA transaction rollback-only, because the application may catch a refusal. */
    private final Consumer<SQLException> failTransaction;
    private final Map<String, AtomicLong> checkedQueries = new ConcurrentHashMap<>();
    /** The handlers that have written and then called the guard. Only the latter shows that the write is doubtful. */
    private final Set<String> earlyWriters = ConcurrentHashMap.newKeySet();
    private final GuardedWork guardedWork;
    /** The handlers that have entered the guard. */
    private final Set<String> guardedHandlers = ConcurrentHashMap.newKeySet();
    /** The routes that have written for an action or try without the guard. */
    private final Set<String> unguardedActions = ConcurrentHashMap.newKeySet();
    /** The route of a try that has written without the guard. Only a guarded cancel shows that this is a mistake. */
    private volatile String unguardedTry;

    public UnguardedWrites(ListableBeanFactory beans, AssentProperties properties, BooleanSupplier isInJta,
            Consumer<SQLException> failTransaction) {
        properties.configure(doubts, beans);
        this.beans = beans;
        this.guardedWork = new GuardedWork(doubts, beans,
                reason -> new SeparateWrite(DoubtfulWork.LISTENER_WRITES, reason, Refusal.IF_LISTED, null));
        this.isInJta = isInJta;
        this.failTransaction = failTransaction;
    }

    @Override
    public HandlerWatch createWatch(String route, String op) {
        return new Handler(route, op);
    }

    @Override
    public boolean hasChangedEntities() {
        return !HAS_ENTITIES || ChangedSessions.hasChanges();
    }

    @Override
    public void noteEntry(GuardEntry entry) {
        boolean isSeen = guardedWork.noteEntry(entry);
        if (isSeen && entry.runs() && GuardScope.isOpen()) {
            TransactionSynchronizationManager.registerSynchronization(new UnwatchedSources(doubts, beans));
        }
        if (HandlerWatch.CURRENT.get() instanceof Handler handler) {
            handler.noteEntry(entry, isSeen);
            guardedHandlers.add(handler.name);
        }
    }

    @Override
    public Runnable openScope(DataSource managed, DataSource source) {
        return ForeignScope.openGuard(new ForeignScope.Pool(managed, source, listUnits(source)));
    }

    private List<ForeignUnit> listUnits(DataSource source) {
        return foreignUnits.stream().filter(unit -> unit.pool == DataSourceAlias.findPool(source)).toList();
    }

    @Override
    public Runnable enlistUnits(DataSource source, Connection connection) {
        List<ForeignUnit> units = listUnits(source);
        return units.isEmpty() || !GuardScope.isOpen() ? () -> { } : ForeignUnit.enlist(units, source, connection);
    }

    public GuardedWork guardedWork() {
        return guardedWork;
    }

    public void warnOfOtherManager(String pool) {
        doubts.warn(DoubtfulWork.SEPARATE_WRITES, "a step, an effect of the guard or a joined request writes to '"
                + pool + "' with another transaction manager. That write stays after a failure, and a retry repeats it");
    }

    public void warnOfCaughtError(String pool) {
        doubts.warn(DoubtfulWork.CAUGHT_ERRORS, "a separate transaction of an effect, as with REQUIRES_NEW, has "
                + "caught an SQL error that has rolled back its earlier writes to '" + pool + "', but its commit reports "
                + "success. Let that exception pass");
    }

    public boolean watchesThread() {
        return HandlerWatch.CURRENT.get() != HandlerWatch.NONE || GuardScope.isSuspended() || guardedWork.watchesThread();
    }

    /** The rule for a statement of this thread, or null. */
    public WriteRule findRule() {
        boolean takesPart = ForeignScope.isParticipating() && guardedWork.isOnGuardConnection();
        WriteRule ofWork = guardedWork.findRule();
        if (OwnSql.find() == OwnSql.GUARD) {
            return null;
        } else if (GuardScope.isSuspended() && !takesPart) {
            if (HandlerWatch.CURRENT.get() instanceof Handler handler) {
                handler.isIdle = false;
            }
            return new SeparateWrite(DoubtfulWork.SEPARATE_WRITES, "an effect of the guard writes outside its transaction, as "
                    + "with REQUIRES_NEW. That write stays after a failure, and a retry repeats it. Write it in the same "
                    + "transaction", Refusal.BY_ALL, null);
        }
        return HandlerWatch.CURRENT.get() instanceof Handler handler ? handler.findRule(ofWork) : ofWork;
    }

    private final class SeparateWrite implements WriteRule {
        private final DoubtfulWork kind;
        private final String reason;
        private final Refusal refusal;
        /** Null within an effect or a listener. */
        private final Handler handler;

        SeparateWrite(DoubtfulWork kind, String reason, Refusal refusal, Handler handler) {
            this.kind = kind;
            this.reason = reason;
            this.refusal = refusal;
            this.handler = handler;
        }

        @Override
        public boolean asksServer() {
            return handler != null && handler.asksServer();
        }

        @Override
        public boolean refusesWrites() {
            return doubts.refuses(kind, refusal);
        }

        @Override
        public SQLException refuseWrite(SQLException cause) {
            SQLException error = new SQLException(kind.explain(reason), "25000", cause);
            failTransaction.accept(error);
            return error;
        }

        @Override
        public void noteWrite() {
            doubts.report(kind, refusal, reason);
        }
    }

    /** One run of a handler. As a rule, it only notes writes. */
    private final class Handler implements HandlerWatch, WriteRule, TransactionSynchronization {
        private final String name;
        private final String op;
        /** Without a route, the name stands for all handlers. */
        private final boolean hasRoute;
        private final Refusal refusal;
        private final MissedIncrements increments = new MissedIncrements();
        private int openGuards;
        private boolean hasLeftGuard;
        /** Also by a static method. */
        private boolean hasEntered;
        private boolean hasRunEffect;
        /** Its latest entry was a static method, and not in JTA, which commits without a call of the connection. */
        private boolean hasLocalEntry;
        /** The latest call of a static method has forbidden the work, and no effect has run. */
        private boolean isSkipped;
        private UnaryOperator<String> headers = header -> null;
        /** Whether the application has run a statement and has changed a row. Its first guard resets both. */
        private boolean hasRun;
        private boolean hasWritten;
        /** Whether the server is asked about the running statement, and whether it has reported a write, or a lock. */
        private boolean isAsking;
        private boolean mayHaveWritten;
        private Runnable flush;
        private SentRequests requests;
        private BooleanSupplier callsGuard = () -> false;
        private boolean hasEffectReturned;
        /** Its effect runs on a connection that is watched, and has neither written apart nor sent a request. */
        private boolean isIdle;
        private int guardStatus = 200;
        /** The latest transaction of the application in which a static method has permitted the work, or null. */
        private GuardedWork.Work own;

        Handler(String route, String op) {
            this.hasRoute = route != null;
            this.name = hasRoute ? route : "a servlet";
            this.op = op;
            this.refusal = hasRoute ? Refusal.BY_ALL : Refusal.IF_LISTED;
        }

        WriteRule findRule(WriteRule ofWork) {
            hasRun = true;
            isAsking = false;
            if (isSkipped) {
                return new SeparateWrite(DoubtfulWork.SEPARATE_WRITES, "the handler of " + name + " writes although Guard.enter "
                        + "has not returned RUN, so repeated and empty calls make that write too", Refusal.NEVER, null);
            }
            if (openGuards == 0 && (hasLeftGuard || earlyWriters.contains(name))) {
                return new SeparateWrite(DoubtfulWork.SEPARATE_WRITES, explainOutsideWrite(), refusal, this);
            }
            return openGuards > 0 && ofWork instanceof SeparateWrite ? ofWork : hasWritten && openGuards == 0 ? null : this;
        }

        private String explainOutsideWrite() {
            return "the handler of " + name + " writes before or after the guard. That write survives a refusal, and repeated "
                    + "and empty calls make it too. Move it into the effect";
        }

        @Override
        public boolean asksServer() {
            isAsking = openGuards == 0
                    && checkedQueries.computeIfAbsent(name, same -> new AtomicLong()).incrementAndGet() <= CHECKED_QUERIES;
            return isAsking;
        }

        @Override
        public void noteWrite() {
            mayHaveWritten = true;
            hasWritten |= !isAsking;
        }

        @Override
        public void noteResult(String sql, Object result) {
            if (openGuards > 0) {
                increments.noteResult(sql, result);
            }
        }

        @Override
        public void enterGuard() {
            if (openGuards == 0 && !hasLeftGuard) {
                if (hasWritten && hasRoute) {
                    earlyWriters.add(name);
                }
                if (mayHaveWritten) {
                    doubts.report(DoubtfulWork.SEPARATE_WRITES, hasWritten ? refusal : Refusal.IF_LISTED, explainOutsideWrite());
                }
                hasRun = false;
                hasWritten = false;
            }
            if (openGuards++ == 0) {
                requests = SentRequests.watchThread();
                hasEffectReturned = false;
            }
        }

        @Override
        public void leaveGuard() {
            hasLeftGuard = true;
            if (--openGuards > 0) {
                return;
            }
            requests.close();
            if (isAction() && !hasEffectReturned) {
                requests.report(service -> doubts.warn(DoubtfulWork.SENT_REQUESTS, "the " + op + " at " + name
                        + " has sent a request to " + service + " and then failed. No compensation undoes that request, and a "
                        + "retry repeats it. If it can have changed data, make it a branch of its own"));
            }
        }

        @Override
        public void noteStatus(int status) {
            takeWorkerResult();
            guardStatus = status;
        }

        @Override
        public int getStatus() {
            return guardStatus;
        }

        @Override
        public void noteException() {
            takeWorkerResult();
            guardStatus = hasLeftGuard ? guardStatus : 500;
        }

        /** A handler may mean to go on without a refused action, or report the refusal in its body. */
        @Override
        public int checkStatus(int status, boolean canChange, boolean isBodyKnown) {
            takeWorkerResult();
            boolean isDone = ResponseChecks.isDone(status);
            if (!hasEntered && guardStatus == 200 && isDone) {
                checkMissingGuard();
            }
            if (hasLocalEntry && isDone && guardedWork.lacksCommit()) {
                doubts.warn(DoubtfulWork.FAILED_REQUESTS, "the " + op + " at " + name + " reports success, but "
                        + "has not committed the connection that it has passed to the guard, so its work is lost. Call commit() "
                        + "before you respond, or use Guard.handle");
            }
            boolean hasOwnCommit = own != null && own.hasCommitted();
            if (guardedWork.takeCommit(headers.apply("Assent-Xid"), headers.apply("Assent-Branch")) || hasOwnCommit) {
                checkCommittedCall(status, hasOwnCommit && own.isSeen && !hasWritten);
            }
            if (isAction() && SEEMING_REFUSALS.contains(status) && headers.apply("Assent-Attempt") != null) {
                doubts.warn(DoubtfulWork.FAILED_REQUESTS, "the " + op + " at " + name + " responds with " + status
                        + ", so the coordinator repeats it, and its transaction waits. To refuse the call, respond with 409 or "
                        + "throw Guard.Refusal. A message cannot be refused");
            }
            if (guardStatus == 200 || !isDone) {
                return status;
            }
            String reason = "the handler of " + name + " responds with success, although the guard has not run the " + op
                    + (guardStatus == 500 ? " because of an exception. Respond to that with an error"
                            : " and has returned " + guardStatus + ". Respond with the status that Guard.handle returns");
            boolean canRefuse = canChange && (isBodyKnown || guardStatus != 500);
            if (canRefuse && doubts.refuses(DoubtfulWork.FAILED_REQUESTS, Refusal.IF_LISTED)) {
                return guardStatus;
            }
            doubts.warn(DoubtfulWork.FAILED_REQUESTS, canRefuse ? Refusal.IF_LISTED : Refusal.NEVER, reason);
            return status;
        }

        /** An error may well follow work that is complete. */
        private void checkCommittedCall(int status, boolean isEmpty) {
            if (status >= 400 && isEmpty || status == 409 && isAction() && guardStatus == 200) {
                doubts.warn(DoubtfulWork.FAILED_REQUESTS, "the " + op + " at " + name + " has committed its guard "
                        + "row, but responds with " + status + ", so a repetition skips its work, and a rollback runs its "
                        + "compensation. Decline within the guard's transaction, by throwing Guard.Refusal");
            } else if (isEmpty && isAction() && !own.isDelivery()) {
                doubts.warn(DoubtfulWork.EMPTY_ACTIONS, explainEmptyAction());
            } else if (isEmpty && op.matches("compensate|cancel")) {
                doubts.warn(DoubtfulWork.EMPTY_ACTIONS, "the " + op + " at " + name + " has changed no row, "
                        + "unless a function has, but counts as done. Check how the handler tests call.op()");
            }
        }

        @Override
        public boolean hasOnlyGuardRows() {
            return own != null && own.isSeen && !hasWritten && own.isCurrent() && !(HAS_ENTITIES && ChangedSessions.hasChanges());
        }

        void noteEntry(GuardEntry entry, boolean isSeen) {
            isIdle = isSeen && entry.runs();
            hasLocalEntry = !entry.isEffect() && !isInJta.getAsBoolean();
            hasEntered = true;
            if (entry.runs() && !entry.isEffect() && TransactionSynchronizationManager.isSynchronizationActive()) {
                own = guardedWork.findWork();
            }
            if (GuardEntry.isDelivery(entry.call())) {
                return;
            }
            if (hasRunEffect && !entry.runs() && entry.mistake() == null) {
                doubts.warn(DoubtfulWork.SHARED_GUARDS, "one request to " + name + " enters the guard again, and "
                        + "that effect is skipped as a repetition. Do all work of a call in one effect");
            }
            if (unguardedTry != null && op.equals("cancel") && !entry.runs()) {
                doubts.warn(DoubtfulWork.SEPARATE_WRITES, "the guard skips the cancel at " + name + ", and the "
                        + "try at " + unguardedTry + " writes without the guard, so a rollback may leave its work");
            }
            hasRunEffect |= entry.runs();
            isSkipped = !hasRunEffect && !entry.isEffect();
        }

        private void checkMissingGuard() {
            hasEntered = true; // the filter checks the status again
            if (hasWritten && op.equals("try")) {
                unguardedTry = name;
            }
            if (hasWritten && !Objects.requireNonNullElse(headers.apply("Assent-Attempt"), "0").equals("0")) {
                doubts.warn(DoubtfulWork.SEPARATE_WRITES, "a repeated " + op + " at " + name + " has written "
                        + "without a guard, so its work may be applied twice. Use Guard.handle");
            } else if (op.matches("compensate|cancel|confirm") ? !guardedHandlers.isEmpty() || callsGuard.getAsBoolean()
                    : isAction() && hasRoute && !hasRun && (guardedHandlers.contains(name) || callsGuard.getAsBoolean())) {
                doubts.warn(DoubtfulWork.FAILED_REQUESTS, "the " + op + " at " + name + " reports success without "
                        + "having entered the guard, so it is never repeated. Cache no response, respond with an error if it "
                        + "cannot be done yet, and leave it to the guard whether there is work");
            } else if (hasWritten && op.matches("compensate|cancel") && unguardedActions.contains(name)) {
                doubts.warn(DoubtfulWork.SEPARATE_WRITES, "the handler of " + name + " has written without the "
                        + "guard for an action and for a " + op + ", so it may have repeated the work instead of undoing it. Use "
                        + "Guard.handle, and test call.op()");
            }
            if (hasWritten && hasRoute && isAction()) {
                unguardedActions.add(name);
            }
        }

        @Override
        public void noteHeaders(UnaryOperator<String> given) {
            headers = given;
        }

        /** An asynchronous handler calls the guard on another thread. */
        private void takeWorkerResult() {
            Integer status = hasEntered ? null : WorkerResults.takeStatus(headers);
            if (status != null) {
                guardStatus = status;
                hasEntered = true;
                hasLeftGuard = true;
                guardedHandlers.add(name);
            }
        }

        @Override
        public void compareEffects(Note note) throws SQLException {
            long effects = (SentRequests.hasAny() ? Note.SENT_REQUEST : 0)
                    | (SpringInternals.hasLateCallbacks() ? Note.HAD_LISTENER : 0);
            if (effects != 0 && isAction() && !"MESSAGE".equals(headers.apply("Assent-Mode"))) {
                note.write(effects);
            }
            long missing = isAction() || op.equals("confirm") ? 0 : note.read() & ~effects;
            if ((missing & Note.SENT_REQUEST) != 0) {
                doubts.warn(DoubtfulWork.SENT_REQUESTS, "the " + op + " at " + name + " sends no request, "
                        + "although the work that it undoes has sent one. If that has changed data, the change stays");
            }
            if ((missing & Note.HAD_LISTENER) != 0) {
                doubts.warn(DoubtfulWork.SEPARATE_WRITES, "the " + op + " at " + name + " has no after-commit "
                        + "listener, although the work that it undoes had one. Its writes, tasks or mail stay. Use the outbox or "
                        + "a confirm");
            }
        }

        @Override
        public void noteCode(BooleanSupplier given) {
            callsGuard = given;
        }

        @Override
        public void prepareCommit(Runnable pending) {
            hasEffectReturned = true;
            isIdle &= !SentRequests.hasAny();
            if ((!hasWritten || !increments.isEmpty()) && TransactionSynchronizationManager.isSynchronizationActive()) {
                flush = pending;
                TransactionSynchronizationManager.registerSynchronization(this);
            }
        }

        /** JPA writes only within the commit. A warning can wait for that, but a refusal cannot. */
        @Override
        public void beforeCommit(boolean readOnly) {
            if (doubts.refuses(DoubtfulWork.EMPTY_ACTIONS, isAction() ? refusal : Refusal.IF_LISTED)) {
                flush.run();
                checkChanges();
            }
        }

        @Override
        public void afterCommit() {
            checkChanges();
        }

        private boolean isAction() {
            return op.equals("action") || op.equals("try");
        }

        private String explainEmptyAction() {
            return "the " + op + " at " + name + " has changed no row, unless a function has, but counts as done, so a rollback "
                    + "runs its compensation. Decline with Guard.Refusal";
        }

        private void checkChanges() {
            if (hasWritten) {
                increments.report(doubts, DoubtfulWork.EMPTY_ACTIONS);
            } else if (hasRun && !isAction()) {
                doubts.report(DoubtfulWork.EMPTY_ACTIONS, Refusal.IF_LISTED, "the " + op + " at " + name + " has changed no row, "
                        + "unless a function has, but counts as done. Throw to have it repeated");
            } else if (hasRun) {
                doubts.report(DoubtfulWork.EMPTY_ACTIONS, refusal, explainEmptyAction());
            } else if (isIdle && !op.equals("confirm")) {
                doubts.doubtCommit(DoubtfulWork.EMPTY_ACTIONS, "the " + op + " at " + name + " has run no statement, but "
                        + "counts as done. Check how the effect tests call.op(), and load an entity within it, or its "
                        + "change is not written");
            }
        }
    }
}
