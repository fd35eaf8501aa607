package assent.spring.internal.steps;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.ClusterTransaction;
import assent.client.internal.global.Engine;
import assent.client.internal.global.EscapeLog;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeoutException;

/** A global transaction that has steps and requests, but no branch of its own. Only its thread uses it. */
public final class CallerTransaction extends BaseTransaction {
    private final EscapeLog escapeLog;
    private final Map<Object, Object> resources = new HashMap<>();
    private Runnable callListener = () -> { };
    private boolean isMarked;
    private boolean isTimerStopped;
    private boolean hasEnded;
    private boolean isRolledBack;

    CallerTransaction(ClusterTransaction cluster, EscapeLog escapeLog) {
        super(cluster);
        this.escapeLog = escapeLog;
    }

    Map<Object, Object> resources() {
        return resources;
    }

    @Override
    public boolean isActive() {
        return !hasEnded;
    }

    @Override
    public boolean isRollbackOnly() {
        return isMarked || isExpired();
    }

    @Override
    public boolean mayHaveCommitted() {
        return hasEnded && !isRolledBack;
    }

    @Override
    protected boolean isExpired() {
        return !isTimerStopped && cluster().remainingNanos() <= 0 && (step() != null || !cluster().isUnused());
    }

    @Override
    protected void applyRollbackMark(Throwable cause) {
        isMarked = true;
    }

    void setCallListener(Runnable listener) {
        callListener = listener;
    }

    @Override
    public void markCall(boolean hasStep) {
        super.markCall(hasStep);
        try {
            if (simulation() == null) {
                callListener.run();
            }
        } catch (RuntimeException e) {
            markForRollback(e);
            throw e;
        }
    }

    /** Throws unless it may commit. Afterwards this process applies no timeout. */
    public void approve() {
        if (isDoomed()) {
            AssentException refusal = refuseWork("its local transaction does not commit");
            String reason = refusal.getMessage().substring(refusal.code().length() + 2);
            throw new AssentException(refusal.code(), reason, firstFailure(), refusal.isRetryable());
        }
        isTimerStopped = true;
        children().requireVotes();
        cluster().claimRequests();
    }

    /** A {@link LocalDecision} has ended it. */
    public void recordEnd(boolean committed) {
        hasEnded = true;
        isRolledBack = !committed;
    }

    /** Lets the cluster decide, or votes if it is nested. */
    void commit() throws Engine.EndFailure {
        try {
            approve();
        } catch (RuntimeException e) {
            throw rollBackAfter(isExpired() ? new TimeoutException("the transaction has timed out")
                    : isMarked ? firstFailure() : e);
        }
        recordEnd(true);
        if (!cluster().isKnown()) {
            return;
        }
        long start = System.nanoTime();
        try {
            cluster().commit(0);
        } catch (ClusterTransaction.NotCommitted e) {
            throw e.isRolledBack() ? rollBackAfter(e.failure()) : new Engine.EndFailure(
                    new OutcomeUnknownException("the cluster has not confirmed the commit", toString(), null, e.failure()),
                    false);
        }
        String doubt = cluster().awaitCommit(0, start);
        if (doubt != null) {
            throw new Engine.EndFailure(describeEnd("was committed, but " + doubt, null), true);
        }
    }

    private Engine.EndFailure rollBackAfter(Throwable cause) throws Engine.EndFailure {
        rollBack(null);
        return new Engine.EndFailure(describeEnd("was rolled back", cause), false);
    }

    /** Throws if work outside it may have been committed. {@code callerBranch} is null unless the cluster may know it. */
    void rollBack(String callerBranch) throws Engine.EndFailure {
        recordEnd(false);
        String escape = describeEscape();
        String flag = flagRollback();
        boolean isInterrupted = Thread.interrupted(); // the client sends nothing from an interrupted thread
        try {
            if (cluster().onDemand() != null) {
                cluster().attempt(() -> cluster().rollBackOnDemand(flag, callerBranch));
            } else if (cluster().mayHaveBegun()) {
                cluster().attempt(() -> cluster().postRollback(flag));
            }
            cluster().undoSteps(0, flag != null);
        } finally {
            if (isInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
        if (escape != null) {
            throw new Engine.EndFailure(describeEnd("was rolled back, but " + escape, null), true);
        }
    }

    /** Why its rollback has the outcome {@code HEURISTIC}, or null. */
    public String flagRollback() {
        return children().escape() != null ? describeEscape() : cluster().flagOutsideWrite(escapeLog);
    }

    private String describeEscape() {
        return children().escape() == null ? null : "work outside it may have been committed: " + children().escape();
    }

    private Exception describeEnd(String end, Throwable cause) {
        return new IllegalStateException("transaction " + this + " " + end, cause);
    }
}
