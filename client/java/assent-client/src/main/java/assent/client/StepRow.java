package assent.client;

import assent.client.Guard.Verdict;
import java.sql.Connection;
import java.sql.SQLException;

/** Not part of the API. The guard row of a declared step, within the local transaction of that step or of its callback. */
public final class StepRow {
    private final GuardRows rows;
    private final Verdict verdict;
    /** Whether the transaction can neither be committed early nor commit after the database has ended it. */
    private final boolean isFenced;
    private String result;
    private boolean hasCompensated;

    private StepRow(GuardRows rows, Verdict verdict, boolean isFenced) {
        this.rows = rows;
        this.verdict = verdict;
        this.isFenced = isFenced;
    }

    /** Unless {@code isFenced}, {@link #finish} must be the last statement before the commit. */
    public static StepRow enter(Connection connection, Call call, boolean isFenced) throws SQLException {
        GuardRows rows = new GuardRows(connection, call, null, 0);
        return new StepRow(rows, isFenced ? Guard.enter(connection, call) : Guard.checkVerdict(call, rows.enterStep()), isFenced);
    }

    public Verdict verdict() {
        return verdict;
    }

    /** Whether a compensation has run, in this call or an earlier one. */
    public boolean isCompensated() throws SQLException {
        return verdict == Verdict.RUN || hasCompensated || verdict == Verdict.DUPLICATE && rows.isCancelled();
    }

    /** A compensation runs although the step has not committed. */
    public void markCompensated() throws SQLException {
        hasCompensated = true;
        rows.cancelTombstone();
    }

    /** Null if there is none. */
    public String readResult() throws SQLException {
        return rows.readResult();
    }

    public void keepResult(String json) throws SQLException {
        if (isFenced) {
            rows.storeResult(json);
        } else {
            result = json;
        }
    }

    /**
     * Fails if the transaction has ended during the work.
     *
     * @param mayCommit whether nothing but the commit follows, so that it may share the round trip
     */
    public void finish(boolean mayCommit) throws SQLException {
        if (verdict == Verdict.RUN) {
            rows.markFinished(result, mayCommit);
        } else if (hasCompensated && !rows.isCancelled()) {
            throw new SQLException("the local transaction of a compensation was rolled back during its work");
        }
    }
}
