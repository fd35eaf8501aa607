package assent.client.internal.global;

import assent.client.AssentException;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeoutException;
import java.util.function.BiFunction;

/** A global transaction as its steps and requests see it. The defaults are those of one without XA branches. */
public abstract class BaseTransaction {
    private final ClusterTransaction cluster;
    private final Set<String> hiddenWrites = new HashSet<>();
    private final Set<String> votedWrites = new HashSet<>();
    private volatile LocalStep step;
    private BiFunction<String, Map<String, Object>, JsonNode> simulation;
    private Integer isolation;
    private volatile int callCount;
    private volatile boolean hasCalledStep;
    private boolean isDecidedByCaller;
    private boolean isOfGuard;
    private volatile Throwable firstFailure;

    protected BaseTransaction(ClusterTransaction cluster) {
        this.cluster = cluster;
    }

    public ClusterTransaction cluster() {
        return cluster;
    }

    public Children children() {
        return cluster.children();
    }

    /** Whether it has not begun to end. */
    public abstract boolean isActive();

    public abstract boolean isRollbackOnly();

    /** Whether it has ended, and is not known to have rolled back. */
    public abstract boolean mayHaveCommitted();

    protected abstract boolean isExpired();

    protected abstract void applyRollbackMark(Throwable cause);

    /** A timeout may precede the mark. */
    public boolean isDoomed() {
        return isExpired() || isRollbackOnly();
    }

    /** Does nothing once the transaction is ending. */
    public void markForRollback(Throwable cause) {
        if (isActive()) {
            recordFailure(cause);
        }
    }

    protected void recordFailure(Throwable cause) {
        firstFailure = isRollbackOnly() ? firstFailure : cause;
        applyRollbackMark(cause);
    }

    /** Why it was first marked for rollback, or null if no reason was given. */
    public Throwable firstFailure() {
        return firstFailure;
    }

    /** Supplies the reason for a mark that was set without one. */
    public void explainMark(Throwable cause) {
        firstFailure = cause;
    }

    /** Whether this cause of a failed commit only says that the transaction was marked. */
    public boolean isBareMark(Throwable error) {
        return false;
    }

    /** It can only roll back. A caller may get the message, and the text of any exception but ours may contain business data. */
    public AssentException refuseWork(String consequence) {
        Throwable first = firstFailure;
        return new AssentException("CONFLICT", "transaction " + this + " can only roll back, so " + consequence + ": repeat the "
                + "entire transaction. The first failure: "
                + (isExpired() && (first == null || first instanceof TimeoutException) ? "it has timed out"
                        : first == null ? "a method has failed or asked for a rollback"
                        : first instanceof AssentException ? first.getMessage() : first.getClass().getName()), null);
    }

    /** Null unless it is the local transaction of a step or callback. */
    public LocalStep step() {
        return step;
    }

    void setStep(LocalStep step) {
        this.step = step;
    }

    /** The transaction to which the work of this one belongs: itself, or the caller of its step, which may be null. */
    public BaseTransaction findOwner() {
        return step == null ? this : step.caller();
    }

    /** Null unless a test stands in for the cluster. */
    public BiFunction<String, Map<String, Object>, JsonNode> simulation() {
        return simulation;
    }

    void simulate(BiFunction<String, Map<String, Object>, JsonNode> stub) {
        simulation = stub;
    }

    /** Its JDBC isolation level, or null for each database's default. */
    public Integer isolation() {
        return isolation;
    }

    public void setIsolation(int level) {
        isolation = level;
    }

    /** Whether the commit of a local transaction decides it, here or in a calling service. */
    public boolean isDecidedByCaller() {
        return isDecidedByCaller;
    }

    public void markDecidedByCaller() {
        isDecidedByCaller = true;
    }

    /** Whether a guard has begun it for its effect. */
    public boolean isOfGuard() {
        return isOfGuard;
    }

    public void markGuard() {
        isOfGuard = true;
    }

    /** Whether a write through a pool that it does not cover is meant to commit by itself. */
    public boolean permitsOtherPool() {
        return false;
    }

    /** Call it before a step or a request, whose statements may wait for the locks of its sessions. */
    public void prepareCall() {
    }

    /** A step, or a request that may have changed data, is called while it is the thread's transaction. */
    public void markCall(boolean hasStep) {
        callCount++;
        hasCalledStep |= hasStep;
    }

    /** How many calls have been marked. */
    public int countCalls() {
        return callCount;
    }

    public boolean hasCalledStep() {
        return hasCalledStep;
    }

    /** The checksums of the tables in which its callers and other requests have uncommitted writes. */
    public Set<String> hiddenWrites() {
        return hiddenWrites;
    }

    /** Those with which its own requests have voted, and after its vote also its branches. */
    public Set<String> votedWrites() {
        return votedWrites;
    }

    /** Those of its branches. */
    public List<String> listOwnWrites() {
        return List.of();
    }

    /** A request has voted with writes to the tables that have these checksums. */
    public void recordRemoteWrites(Set<String> checksums) {
        hiddenWrites.addAll(checksums);
        votedWrites.addAll(checksums);
    }

    /** Whether it may have written, or has run a step or called a service. */
    public boolean hasWork() {
        return !children().isEmpty();
    }

    /** Whether it has a branch that is no connection of a pool, as that of a broker. */
    public boolean hasOtherResource() {
        return false;
    }

    /** Whether one of its statements may have missed one of the {@link #hiddenWrites}. */
    public boolean mayHaveMissedWrite() {
        return false;
    }

    /** Null unless a statement has waited for an earlier request of the same transaction. */
    public AssentException deadlock() {
        return null;
    }

    @Override
    public String toString() {
        return cluster.xid();
    }
}
