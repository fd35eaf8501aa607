package assent.spring.diagnostics;

import assent.client.AssentException;
import assent.client.Call;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.DoubtPolicy.Refusal;
import assent.jta.diagnostics.MissedIncrements;
import assent.jta.diagnostics.SentRequests;
import assent.jta.internal.WriteRule;
import assent.spring.diagnostics.web.Handlers;
import java.util.Objects;
import java.util.function.UnaryOperator;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * One run of the handler of a participant's call. It compares the handler's writes and its status with what the guard has done.
 * As a rule for statements, it only notes writes.
 */
final class HandlerChecks implements Handlers.Run, WriteRule, TransactionSynchronization {
    private static final ThreadLocal<HandlerChecks> CURRENT = new ThreadLocal<>();

    final GuardChecks owner;
    private final DoubtPolicy doubts;
    private final String name;
    private final String op;
    private final UnaryOperator<String> headers;
    private final Refusal refusal;
    private final MissedIncrements increments = new MissedIncrements();
    private int openGuards;
    private boolean hasLeftGuard;
    /** Also by a static method. */
    private boolean hasEntered;
    private boolean hasRunEffect;
    /** The latest call of a static method has forbidden the work, and no effect has run. */
    private boolean isSkipped;
    /** Whether the application has run a statement and has changed a row. Its first guard resets both. */
    private boolean hasRun;
    private boolean hasWritten;
    /** Whether the server is asked about the running statement, and whether it has reported a write, or a lock. */
    private boolean isAsking;
    private boolean mayHaveWritten;
    private Runnable flush;
    private SentRequests requests;
    /** Its effect runs on a connection that is watched, and has neither written apart nor sent a request. */
    private boolean isIdle;
    private int guardStatus = 200;

    /** {@code route} is null if it is unknown. */
    private HandlerChecks(GuardChecks owner, String route, UnaryOperator<String> headers) {
        this.owner = owner;
        this.doubts = owner.doubts;
        this.name = route != null ? route : "a servlet";
        this.op = headers.apply("Assent-Op");
        this.headers = headers;
        this.refusal = route != null ? Refusal.BY_ALL : Refusal.IF_LISTED;
    }

    /** Watches the thread until {@link #end}, if the headers are those of a call. A forward keeps the guard's status. */
    static void begin(GuardChecks owner, String route, UnaryOperator<String> headers, boolean isForward) {
        int status = isForward && find() != null ? find().guardStatus : 200;
        if (!Objects.requireNonNullElse(headers.apply("Assent-Op"), "query").equals("query")) {
            CURRENT.set(new HandlerChecks(owner, route, headers));
            find().guardStatus = status;
        }
    }

    /** Null unless the thread is watched. */
    static HandlerChecks find() {
        return CURRENT.get();
    }

    static void end() {
        CURRENT.remove();
    }

    WriteRule findRule(WriteRule ofWork) {
        hasRun = true;
        isAsking = false;
        if (isSkipped) {
            return null;
        } else if (openGuards == 0 && hasLeftGuard) {
            return owner.new SeparateWrite(DoubtfulWork.SEPARATE_WRITES, explainOutsideWrite(), refusal);
        }
        return openGuards > 0 && ofWork instanceof GuardChecks.SeparateWrite ? ofWork
                : hasWritten && openGuards == 0 ? null : this;
    }

    private String explainOutsideWrite() {
        return "the handler of " + name + " writes before or after the guard. That write survives a refusal, and repeated "
                + "and empty calls make it too. Move it into the effect";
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
    public boolean asksServer() {
        isAsking = openGuards == 0 && doubts.needs(DoubtfulWork.SEPARATE_WRITES, Refusal.IF_LISTED);
        return isAsking;
    }

    void noteSeparateWork() {
        isIdle = false;
    }

    void enterGuard() {
        if (openGuards == 0 && !hasLeftGuard) {
            if (mayHaveWritten) {
                doubts.report(DoubtfulWork.SEPARATE_WRITES, hasWritten ? refusal : Refusal.IF_LISTED, explainOutsideWrite());
            }
            hasRun = false;
            hasWritten = false;
        }
        if (openGuards++ == 0) {
            requests = new SentRequests();
        }
    }

    void leaveGuard() {
        hasLeftGuard = true;
        if (--openGuards == 0) {
            requests.close();
        }
    }

    void noteEntry(Call call, boolean runs, boolean isEffect, boolean isSeen) {
        isIdle = isSeen && runs;
        hasEntered = true;
        if (!call.isDelivery()) {
            hasRunEffect |= runs;
            isSkipped = !hasRunEffect && !isEffect;
        }
    }

    /** The response is to agree with it. */
    @Override
    public void noteStatus(int status) {
        takeWorkerResult();
        guardStatus = status;
    }

    /** An exception has left the handler, or has prevented its call. */
    @Override
    public void noteException() {
        takeWorkerResult();
        guardStatus = hasLeftGuard ? guardStatus : 500;
    }

    /** An asynchronous handler calls the guard on another thread. */
    private void takeWorkerResult() {
        Integer status = hasEntered ? null : owner.takeStatus(headers);
        if (status != null) {
            guardStatus = status;
            hasEntered = true;
            hasLeftGuard = true;
        }
    }

    /**
     * Returns the status to respond with. A handler may mean to go on without a refused action, or report that in its body.
     *
     * @param isBodyKnown whether the body is known to lack the word {@code FAILURE}, which would refuse the call
     */
    @Override
    public int checkStatus(int status, boolean isBodyKnown) {
        takeWorkerResult();
        if (guardStatus == 200 || status / 100 != 2 || status == 202 || guardStatus == 500 && !isBodyKnown) {
            return status;
        }
        try {
            doubts.report(DoubtfulWork.FAILED_REQUESTS, Refusal.IF_LISTED, "the handler of " + name + " responds with success, "
                    + "although the guard has not run the " + op + (guardStatus == 500
                            ? " because of an exception. Respond to that with an error"
                            : " and has returned " + guardStatus + ". Respond with the status that Guard.handle returns"));
            return status;
        } catch (AssentException e) {
            return guardStatus;
        }
    }

    void prepareCommit(Runnable pending) {
        isIdle &= !SentRequests.hasAny();
        if ((!hasWritten || !increments.isEmpty()) && TransactionSynchronizationManager.isSynchronizationActive()
                && doubts.needs(DoubtfulWork.EMPTY_ACTIONS, isAction() ? refusal : Refusal.IF_LISTED)) {
            flush = pending;
            TransactionSynchronizationManager.registerSynchronization(this);
        }
    }

    /** JPA would write only within the commit. */
    @Override
    public void beforeCommit(boolean readOnly) {
        flush.run();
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
