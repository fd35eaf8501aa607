package assent.spring.diagnostics;

import assent.client.AssentException;
import assent.client.internal.OwnSql;
import assent.client.internal.Synchronizations;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.BulkInserts;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.MissedIncrements;
import assent.jta.internal.Jdbc;
import assent.jta.internal.sql.ServerWrites.Execution;
import assent.spring.internal.pools.ForeignConnection;
import assent.spring.internal.pools.LocalScope;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.springframework.transaction.support.TransactionSynchronization;

/** The errors, savepoints and increments within a transaction of a manager other than assent's. */
public final class LocalChecks implements TransactionSynchronization {
    /** The states of an invalid value, a trigger's signal and a violated constraint, except PostgreSQL's duplicate key. */
    private static final Pattern VIOLATION = Pattern.compile("22.*|45000|23(?!505).*");
    private static final int MYSQL_DUPLICATE = 1062;
    private static final int MYSQL_CHECK = 3819;
    private static final Pattern SAVEPOINT = Pattern.compile(Jdbc.LEADING + "(?:savepoint|(rollback\\s+to))\\b");

    public final GuardSavepoints savepoints = new GuardSavepoints();
    public final Set<String> updatedTables = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
    private MissedIncrements increments = new MissedIncrements();
    private final Set<Connection> used = Collections.newSetFromMap(new IdentityHashMap<>(2));
    /** That of the first write, and whether it has rolled back since. */
    private Connection writer;
    private boolean hasRolledBack;
    private boolean hasLostWrites;
    private boolean hasFailedInBulk;
    /** No write has made up for it. A duplicate key does not count, because the row may already be right. */
    private boolean endsWithViolation;
    private boolean hasUncheckedError;
    /** Repeats {@link #checkErrors} at the commit of the connection. Null if the transaction has no guard row or message. */
    private Runnable lastCheck;
    /** Refuses doubtful work, or is null. */
    private Runnable refusal;
    /** Whether Spring is calling the synchronizations that follow this one in {@code beforeCommit()}. */
    private boolean isCommitting;

    private LocalChecks() {
    }

    /** That of the thread's transaction, whose synchronization must be active. */
    public static LocalChecks find() {
        return Synchronizations.obtain(LocalChecks.class, any -> true, LocalChecks::new);
    }

    Object runOwnStatement(Statement statement, Connection connection, String sql, Execution execution) throws Throwable {
        used.add(connection);
        Matcher savepoint = SAVEPOINT.matcher(String.valueOf(sql));
        if (OwnSql.find() == OwnSql.GUARD) {
            savepoints.noteGuardStatement();
        } else if (savepoint.lookingAt()) {
            noteSavepoint(savepoint.group(1) != null);
        }
        try {
            Object result = execution.run();
            writer = writer == null && (OwnSql.find() == OwnSql.GUARD || Jdbc.seemsToWrite(sql, result)) ? connection : writer;
            if (OwnSql.find() == null) {
                endsWithViolation = endsWithViolation && !Jdbc.seemsToWrite(sql, result);
                savepoints.noteResult(sql, result);
                Object count = Boolean.FALSE.equals(result) ? (Object) statement.getUpdateCount() : result;
                increments.noteResult(sql, count);
                MissedIncrements.noteUpdate(sql, count, updatedTables);
            }
            return result;
        } catch (SQLException e) {
            increments.noteResult(OwnSql.find() == null ? sql : null, null);
            hasLostWrites |= writer != null && ForeignConnection.hasEndedTransaction(e);
            hasUncheckedError |= connection == writer;
            endsWithViolation |= connection == writer && OwnSql.find() == null && isViolation(e);
            hasFailedInBulk |= writer != null && BulkInserts.mayHaveUndoneWrites(connection, e);
            throw e;
        }
    }

    private static boolean isViolation(SQLException error) {
        return error.getErrorCode() == MYSQL_CHECK
                || error.getErrorCode() != MYSQL_DUPLICATE && VIOLATION.matcher(String.valueOf(error.getSQLState())).matches();
    }

    void noteRollback(Connection connection) {
        hasRolledBack |= connection == writer;
    }

    void noteSavepoint(boolean isRollback) {
        savepoints.noteSavepoint(isRollback);
        increments = isRollback ? new MissedIncrements() : increments;
    }

    /** Call it before the commit of a message, which announces the transaction's work. */
    public void checkIncrements(DoubtPolicy doubts) {
        increments.report(doubts, DoubtfulWork.EMPTY_EFFECTS);
    }

    /** Spring's callbacks and JPA's flush may follow {@link #checkErrors}. */
    void watchCommit(DoubtPolicy doubts, String work) {
        lastCheck = lastCheck != null ? lastCheck : () -> checkErrors(doubts, work);
    }

    /** Call it right before the connection commits. It rolls back if it throws. */
    void checkCommit(Connection connection) throws SQLException {
        try {
            if (lastCheck != null && hasUncheckedError && connection == writer) {
                lastCheck.run();
            }
        } catch (AssentException e) {
            connection.rollback();
            throw e;
        }
    }

    /** Call it before the commit, which succeeds although an error has ended the transaction. */
    public void checkErrors(DoubtPolicy doubts, String work) {
        hasUncheckedError = false;
        if (hasLostWrites || used.stream().anyMatch(ForeignConnection::isAborted)) {
            doubts.report(DoubtfulWork.CAUGHT_ERRORS, DoubtPolicy.Refusal.IF_LISTED, work + " has caught an SQL error that has "
                    + "rolled back its earlier writes, but its commit reports success. Let that exception pass");
        } else if (hasRolledBack) { // it may have repeated those writes
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, work + " commits after Connection.rollback() has "
                    + "undone its earlier writes. Throw an exception instead");
        } else if (hasFailedInBulk) {
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, BulkInserts.WARNING);
        } else if (endsWithViolation) {
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, work + " has caught the failure of its last write, but commits the "
                    + "earlier ones and counts as done. Throw Guard.Refusal, or let that exception pass");
        }
    }

    /** The check may throw to roll the transaction back. */
    public void addRefusal(Runnable check) {
        refusal = refusal == null ? check : refusal;
        if (isCommitting) {
            beforeCommit(false);
        }
    }

    @Override
    public void beforeCommit(boolean readOnly) {
        isCommitting = true;
        if (refusal != null && LocalScope.find().escape == null) {
            refusal.run();
        }
    }

    @Override
    public void beforeCompletion() {
        isCommitting = false;
    }
}
