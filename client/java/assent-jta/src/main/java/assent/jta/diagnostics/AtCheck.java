package assent.jta.diagnostics;

import assent.client.internal.OwnSql;
import assent.jta.DoubtfulWork;
import assent.jta.internal.Jdbc;
import assent.jta.internal.engine.Completion;
import assent.jta.internal.engine.GlobalTransaction;
import java.sql.SQLException;
import java.util.List;
import java.util.regex.Pattern;

/**
 * Finds the writes that no AT branch records, although a transaction of their thread is one. The application begins such a branch
 * in SQL. PostgreSQL reveals that at the vote. Otherwise only a statement's text or a variable of the session shows it.
 */
final class AtCheck {
    private static final String REASON = "an AT branch writes in another database or transaction, as with REQUIRES_NEW. No "
            + "rollback restores those rows. Begin an AT branch there too";
    private static final String OTHER_WORK = "an AT branch has a request, step, message or function in another service, database "
            + "or transaction. That commits with the branch, and no rollback undoes it. Begin an AT branch there too, or use XA";
    private static final Pattern CALLS_ROUTINE = Pattern.compile(Jdbc.LEADING
            + "(?:\\{|call\\b|select\\s+(?:\\*\\s+from\\s+)?"
            + "(?!(?:count|sum|min|max|exists|coalesce|nextval|now|version|last_insert_id|database|current_\\w+)\\b)"
            + "[\\w.]+\\s*\\()");
    private static final ThreadLocal<Work> WORK = ThreadLocal.withInitial(Work::new);

    /** What a thread has done outside an AT branch. */
    private static final class Work {
        private long writes;
        /** Requests, steps, messages and calls of routines. */
        private long others;
        /** The latest transaction in which a statement has begun an AT branch, or null. */
        private GlobalTransaction branch;
    }

    private final Work work = WORK.get();
    private final long writesAtBegin = work.writes;
    private final long othersAtBegin = work.others;

    static void noteBegin(GlobalTransaction transaction) {
        WORK.get().branch = transaction;
    }

    /** Whether a statement calls a routine while the thread has an AT branch. */
    static boolean callsRoutine(String sql) {
        GlobalTransaction branch = WORK.get().branch;
        return branch != null && branch.isActive() && sql != null && OwnSql.find() == null
                && CALLS_ROUTINE.matcher(sql).lookingAt();
    }

    static void noteAutoCommit(String sql) {
        if (Jdbc.startsWithWrite(sql)) {
            WORK.get().writes++;
        } else if (callsRoutine(sql)) {
            WORK.get().others++;
        }
    }

    /** Call it after the votes. It throws if a doubt is to be refused. */
    void verify(JtaChecks checks, List<BranchChecks> branches, Completion completion) throws SQLException {
        boolean isConfirmed = false;
        boolean isAt = false;
        for (BranchChecks branch : branches) {
            isConfirmed |= branch.isConfirmedAt();
            isAt |= branch.isAt(false);
        }
        for (BranchChecks branch : branches) {
            if (branch.isAt(isAt)) {
                branch.checkNotifications("an AT branch");
            } else if (branch.hasChangedRows()) {
                work.writes++;
            } else if (branch.hasIndirectWork(isAt)) {
                work.others++;
            }
        }
        if (completion.children.hasWrites() || completion.children.hasAnyStep()
                || branches.size() < completion.branches.size()) {
            work.others++;
        }
        if (isConfirmed && work.writes != writesAtBegin) {
            checks.reportDoubt(DoubtfulWork.SEPARATE_WRITES, REASON);
        } else if (isAt && work.writes != writesAtBegin) {
            checks.reportListedDoubt(DoubtfulWork.SEPARATE_WRITES, REASON);
        } else if (isAt && work.others != othersAtBegin) {
            checks.doubts.doubtCommit(DoubtfulWork.SEPARATE_WRITES, OTHER_WORK);
        }
    }
}
