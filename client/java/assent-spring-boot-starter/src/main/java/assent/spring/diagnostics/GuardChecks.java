package assent.spring.diagnostics;

import assent.client.Call;
import assent.client.Guard;
import assent.client.internal.GuardObserver;
import assent.client.internal.GuardScope;
import assent.client.internal.OwnSql;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.DoubtPolicy.Refusal;
import assent.jta.diagnostics.JtaChecks;
import assent.jta.internal.Jdbc;
import assent.jta.internal.WriteRule;
import assent.spring.Outbox;
import assent.spring.diagnostics.jpa.LostUpdates;
import assent.spring.diagnostics.web.Handlers;
import assent.spring.internal.BootClasses;
import assent.spring.internal.pools.ForeignConnection;
import assent.spring.internal.pools.ForeignPools;
import assent.spring.internal.pools.ForeignScope;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;

/** Compares the writes of participants and consumers with what their guard rows say, on any pool. */
public final class GuardChecks implements GuardObserver, ForeignPools.Watcher, Handlers, SmartInitializingSingleton {
    private static final int STATUSES_MAX = 10_000;
    private static final Pattern CONTAINERS = Pattern.compile("org\\.springframework\\.(?:kafka|jms|amqp\\.rabbit)\\.listener");
    private static final ThreadLocal<Boolean> IS_LISTENER = ThreadLocal.withInitial(
            () -> Jdbc.isCalledBy(Integer.MAX_VALUE, frame -> CONTAINERS.matcher(frame.getClassName()).lookingAt()));

    final DoubtPolicy doubts;
    final GuardedWork guardedWork;
    private final ListableBeanFactory beans;
    private final WorkerWrites workers;
    private final CallSites sites = new CallSites();
    /** What {@code Guard.handle} has returned on another thread than that of its handler. */
    private final Map<String, Integer> statuses = new ConcurrentHashMap<>();
    private volatile boolean hasOutbox;

    /** The rule for a write outside the guard's transaction. */
    final class SeparateWrite implements WriteRule {
        private final DoubtfulWork kind;
        private final String reason;
        private final Refusal refusal;

        SeparateWrite(DoubtfulWork kind, String reason, Refusal refusal) {
            this.kind = kind;
            this.reason = reason;
            this.refusal = refusal;
        }

        @Override
        public boolean refusesWrites() {
            return doubts.refuses(kind, refusal);
        }

        @Override
        public SQLException refuseWrite(SQLException cause) {
            SQLException error = new SQLException(kind.explain(reason), "25000", cause);
            if (workers.checks != null) { // the application may catch the refusal
                workers.checks.jta.markForRollback(error);
            }
            return error;
        }

        @Override
        public void noteWrite() {
            doubts.report(kind, refusal, reason);
        }
    }

    GuardChecks(ListableBeanFactory beans, DoubtPolicy doubts, WorkerWrites workers) {
        this.beans = beans;
        this.doubts = doubts;
        this.workers = workers;
        this.guardedWork = new GuardedWork(doubts, beans,
                reason -> new SeparateWrite(DoubtfulWork.LISTENER_WRITES, reason, Refusal.IF_LISTED));
    }

    @Override
    public void afterSingletonsInstantiated() {
        hasOutbox = beans.getBeanNamesForType(Outbox.class, false, false).length > 0;
        if (BootClasses.HAS_HIBERNATE) {
            LostUpdates.install(beans, doubts, beans.getBeanProvider(JtaChecks.class).getIfUnique(),
                    guardedWork::findUnlockedLoads);
        }
    }

    /** Each application context gets the guard's calls. */
    private HandlerChecks findHandler() {
        return HandlerChecks.find() != null && HandlerChecks.find().owner == this ? HandlerChecks.find() : null;
    }

    @Override
    public Runnable enterGuard() {
        WorkerWrites.noteArrival();
        workers.noteTransaction();
        HandlerChecks handler = findHandler();
        if (handler == null) {
            return NOTHING;
        }
        handler.enterGuard();
        return handler::leaveGuard;
    }

    @Override
    public void noteEntry(Call call, Guard.Verdict verdict, Guard.Effect effect, int requestHash) {
        WorkerWrites.noteArrival();
        List<StackWalker.StackFrame> frames = CallSites.listMethods(call);
        if (frames.isEmpty()) {
            return;
        }
        String mistake = sites.compare(call, verdict, frames, effect, requestHash);
        if (mistake != null) {
            doubts.report(DoubtfulWork.SHARED_GUARDS, Refusal.IF_LISTED, mistake);
        }
        boolean runs = verdict == Guard.Verdict.RUN;
        boolean isSeen = guardedWork.noteEntry(call, runs, effect != null, frames.stream().map(CallSites::nameMethod).toList());
        if (findHandler() != null) {
            findHandler().noteEntry(call, runs, effect != null, isSeen);
        }
    }

    @Override
    public void prepareCommit(Runnable flush) {
        if (findHandler() != null) {
            findHandler().prepareCommit(flush);
        }
    }

    @Override
    public void noteResult(UnaryOperator<String> headers, int status) {
        if (findHandler() != null) {
            findHandler().noteStatus(status);
        } else if (HandlerChecks.find() == null) {
            if (statuses.size() >= STATUSES_MAX) { // their requests had ended, or were not watched
                statuses.clear();
            }
            statuses.put(identifyCall(headers), status);
        }
    }

    /** Null if there is none for the call with these headers. */
    Integer takeStatus(UnaryOperator<String> headers) {
        return statuses.remove(identifyCall(headers));
    }

    private static String identifyCall(UnaryOperator<String> headers) {
        return Stream.of("Assent-Xid", "Assent-Branch", "Assent-Op", "Assent-Attempt").map(headers)
                .collect(Collectors.joining("\n"));
    }

    @Override
    public boolean watchesThread(boolean isHikari) {
        return isHikari && (hasOutbox || IS_LISTENER.get()) || workers.watchesThread() || HandlerChecks.find() != null
                || GuardScope.isSuspended() || guardedWork.watchesThread();
    }

    @Override
    public ForeignConnection watch(Connection target, ForeignPools pools, String name, boolean outside) {
        return new WatchedConnection(target, pools, name, outside, this);
    }

    @Override
    public void beginRun(String route, UnaryOperator<String> headers, boolean isForward) {
        HandlerChecks.begin(this, route, headers, isForward);
    }

    @Override
    public Run findRun() {
        return HandlerChecks.find();
    }

    @Override
    public void endRun() {
        HandlerChecks.end();
    }

    /** The rule for a statement of this thread, or null. */
    WriteRule findRule() {
        WriteRule ofWorker = workers.findRule();
        boolean takesPart = ForeignScope.isParticipating() && guardedWork.isOnGuardConnection();
        WriteRule ofWork = guardedWork.findRule();
        HandlerChecks handler = HandlerChecks.find();
        if (ofWorker != null || OwnSql.find() == OwnSql.GUARD) {
            return ofWorker;
        } else if (GuardScope.isSuspended() && !takesPart) {
            Optional.ofNullable(handler).ifPresent(HandlerChecks::noteSeparateWork);
            return new SeparateWrite(DoubtfulWork.SEPARATE_WRITES, "an effect of the guard writes outside its transaction, as "
                    + "with REQUIRES_NEW. That write stays after a failure, and a retry repeats it. Write it in the same "
                    + "transaction", Refusal.BY_ALL);
        }
        return handler != null ? handler.findRule(ofWork) : ofWork;
    }
}
