package assent.spring;

import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.Jdbc;

/** Finds the savepoints of a local transaction that separate guard rows from their work. */
final class GuardSavepoints {
    /** Whether a savepoint has been set since the guard's latest statement, and whether one like that has rolled back. */
    private boolean hasInnerSavepoint;
    private boolean hasUndoneWork;
    /** Whether an earlier one has rolled back since that statement, and whether a write has followed such a rollback. */
    private boolean hasUndoneGuard;
    private boolean hasUnguardedWrite;
    /** Whether a batch has got an entry since the latest savepoint, and whether such an entry has survived its rollback. */
    private boolean hasNewEntry;
    private boolean hasStaleEntry;
    private boolean hasRunStaleEntry;

    void noteGuardStatement() {
        hasInnerSavepoint = false;
        hasUndoneGuard = false;
    }

    /** Of a statement of the application. */
    void noteResult(String sql, Object result) {
        hasUnguardedWrite |= hasUndoneGuard && Jdbc.seemsToWrite(sql, result);
    }

    void noteSavepoint(boolean isRollback) {
        hasStaleEntry |= isRollback && hasNewEntry;
        hasNewEntry = false;
        if (isRollback) {
            hasUndoneWork |= hasInnerSavepoint;
            hasUndoneGuard = !hasInnerSavepoint;
        } else {
            hasInnerSavepoint = true;
        }
    }

    /** {@code method} is a statement's, and ends with "Batch". */
    void noteBatch(String method) {
        hasRunStaleEntry |= hasStaleEntry && method.startsWith("execute");
        hasNewEntry = method.equals("addBatch");
        hasStaleEntry &= hasNewEntry;
    }

    /** Call it before the commit of guard rows. The work within a savepoint may be optional. */
    void checkCommit(DoubtPolicy doubts, String method) {
        if (hasRunStaleEntry) {
            doubts.warn(DoubtfulWork.CAUGHT_ERRORS, DoubtPolicy.Refusal.NEVER, method + " executes a batch with an entry that a "
                    + "rollback to a savepoint has not removed. Execute or clear the batch within each savepoint");
        } else if (hasUndoneWork) {
            doubts.warn(DoubtfulWork.CAUGHT_ERRORS, DoubtPolicy.Refusal.NEVER, "a savepoint has undone part of the guarded work "
                    + "of " + method + ", but a repetition skips all of it. Let the exception pass, or set the savepoint before "
                    + "the guard");
        } else if (hasUnguardedWrite) { // it may only record the failure
            doubts.warn(DoubtfulWork.CAUGHT_ERRORS, DoubtPolicy.Refusal.NEVER, method + " writes after a savepoint has undone "
                    + "its guard row, so a repetition makes that write again. Enter the guard again after that rollback");
        }
    }
}
