package assent.spring.diagnostics;

import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.internal.Jdbc;
import java.util.HashSet;
import java.util.Set;

/** Finds the savepoints of a local transaction that separate guard rows from their work. */
public final class GuardSavepoints {
    /** Whether a savepoint has been set since the guard's latest statement, and whether one like that has rolled back. */
    private boolean hasInnerSavepoint;
    private boolean hasUndoneWork;
    /** Whether an earlier one has rolled back since that statement, and whether a write has followed such a rollback. */
    private boolean hasUndoneGuard;
    private boolean hasUnguardedWrite;
    /** The batches that have got an entry since the latest savepoint, and those in which one has survived its rollback. */
    private final Set<Object> newBatches = new HashSet<>();
    private final Set<Object> staleBatches = new HashSet<>();
    private boolean hasRunStaleEntry;

    public void noteGuardStatement() {
        hasInnerSavepoint = false;
        hasUndoneGuard = false;
    }

    /** Of a statement of the application. */
    public void noteResult(String sql, Object result) {
        hasUnguardedWrite |= hasUndoneGuard && Jdbc.seemsToWrite(sql, result);
    }

    public void noteSavepoint(boolean isRollback) {
        staleBatches.addAll(isRollback ? newBatches : Set.of());
        newBatches.clear();
        if (isRollback) {
            hasUndoneWork |= hasInnerSavepoint;
            hasUndoneGuard = !hasInnerSavepoint;
        } else {
            hasInnerSavepoint = true;
        }
    }

    /** {@code method} ends with "Batch". A pool may reuse a closed statement, so {@code batch} stands for one use. */
    public void noteBatch(Object batch, String method) {
        if (method.equals("addBatch")) {
            newBatches.add(batch);
        } else {
            newBatches.remove(batch);
            hasRunStaleEntry |= staleBatches.remove(batch) && method.startsWith("execute");
        }
    }

    /** Call it before the commit of guard rows. The work within a savepoint may be optional. */
    void checkCommit(DoubtPolicy doubts, String method) {
        if (hasRunStaleEntry) {
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, method + " executes a batch with an entry that a "
                    + "rollback to a savepoint has not removed. Execute or clear the batch within each savepoint");
        } else if (hasUndoneWork) {
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, "a savepoint has undone part of the guarded work "
                    + "of " + method + ", but a repetition skips all of it. Let the exception pass, or set the savepoint before "
                    + "the guard");
        } else if (hasUnguardedWrite) { // it may only record the failure
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, method + " writes after a savepoint has undone "
                    + "its guard row, so a repetition makes that write again. Enter the guard again after that rollback");
        }
    }
}
