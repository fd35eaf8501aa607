package assent.spring.internal.pools;

import assent.client.AssentException;
import assent.client.internal.OwnSql;
import assent.jta.DoubtfulWork;
import assent.jta.internal.BulkInserts;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.Jdbc;
import assent.jta.internal.MissedIncrements;
import assent.jta.internal.UpdatedTables;
import assent.jta.internal.cluster.EscapeLog;
import assent.jta.internal.sql.ServerWrites.Execution;
import assent.spring.GuardSavepoints;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** What has happened within a transaction of a manager other than assent's. */
public final class LocalScope implements TransactionSynchronization {
    private static final String PGJDBC = "org.postgresql.core.BaseConnection";
    /** A deadlock, and a conflict under MariaDB's {@code innodb_snapshot_isolation}. Both roll back the transaction. */
    private static final Set<Integer> MYSQL_ABORTED = Set.of(1213, 1020);
    /** The states of an invalid value, a trigger's signal and a violated constraint, except PostgreSQL's duplicate key. */
    private static final Pattern VIOLATION = Pattern.compile("22.*|45000|23(?!505).*");
    private static final int MYSQL_DUPLICATE = 1062;
    private static final int MYSQL_CHECK = 3819;
    /** MariaDB's driver has replaced a lost session, and with it the transaction. */
    private static final String RECONNECTED = "25S03";
    /** Null without pgjdbc. */
    private static final Method TRANSACTION_STATE = !ClassUtils.isPresent(PGJDBC, LocalScope.class.getClassLoader()) ? null
            : ClassUtils.getMethodIfAvailable(ClassUtils.resolveClassName(PGJDBC, LocalScope.class.getClassLoader()),
                    "getTransactionState");
    /** The server is asked about every other statement. MySQL runs the text of a comment that begins with "!". */
    private static final Pattern CANNOT_END = Pattern.compile("(?is)(?:[\\s(]++|--[^\\n]*+|/\\*(?!M?!).*?\\*/)*+"
            + "(?:select|insert|update|delete|merge|replace|with|show|release|(savepoint|(rollback\\s+to)))\\b");

    public final GuardSavepoints savepoints = new GuardSavepoints();
    public final UpdatedTables updatedTables = new UpdatedTables();
    private MissedIncrements increments = new MissedIncrements();
    private final Set<Connection> used = Collections.newSetFromMap(new IdentityHashMap<>(2));
    /** That of the first write, and whether it has rolled back since. */
    private Connection writer;
    private boolean hasRolledBack;
    /** A procedure or DDL of MySQL may end the transaction, which removes a marker. So would the end of an earlier savepoint. */
    private boolean hasMarker;
    private boolean hasSavepoint;
    private boolean hasLostWrites;
    private boolean hasFailedInBulk;
    /** No write has made up for it. A duplicate key does not count, because the row may already be right. */
    private boolean endsWithViolation;
    private boolean hasUncheckedError;
    /** Repeats {@link #checkErrors} at the commit of the connection. Null if the transaction has no guard row or message. */
    private Runnable lastCheck;
    /** It waits for the commit, which JPA refuses after most errors. */
    private Runnable commitWarning;
    /** Refuses doubtful work, or is null. */
    private Runnable refusal;
    /** Whether Spring is calling the synchronizations that follow this one in {@code beforeCommit()}. */
    private boolean isCommitting;
    private EscapeLog log;
    private String escape;

    private LocalScope() {
    }

    /** That of the thread's transaction, whose synchronization must be active. */
    public static LocalScope find() {
        for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
            if (each instanceof LocalScope scope) {
                return scope;
            }
        }
        LocalScope scope = new LocalScope();
        TransactionSynchronizationManager.registerSynchronization(scope);
        return scope;
    }

    Object runOwnStatement(Statement statement, Connection connection, String sql, Execution execution) throws Throwable {
        used.add(connection);
        if (OwnSql.find() == OwnSql.GUARD) {
            savepoints.noteGuardStatement();
        } else if (sql != null) {
            prepareStatement(statement, connection, sql);
        }
        try {
            Object result = execution.run();
            writer = writer == null && (OwnSql.find() == OwnSql.GUARD || Jdbc.seemsToWrite(sql, result)) ? connection : writer;
            if (OwnSql.find() == null) {
                endsWithViolation = endsWithViolation && !Jdbc.seemsToWrite(sql, result);
                savepoints.noteResult(sql, result);
                Object count = Boolean.FALSE.equals(result) ? (Object) statement.getUpdateCount() : result;
                increments.noteResult(sql, count);
                updatedTables.noteResult(sql, count);
            }
            return result;
        } catch (SQLException e) {
            increments.noteResult(OwnSql.find() == null ? sql : null, null);
            hasLostWrites |= writer != null && (MYSQL_ABORTED.contains(e.getErrorCode()) || RECONNECTED.equals(e.getSQLState()));
            hasUncheckedError |= connection == writer;
            endsWithViolation |= connection == writer && OwnSql.find() == null && isViolation(e);
            hasFailedInBulk |= writer != null && BulkInserts.mayHaveUndoneWrites(connection, e);
            throw e;
        }
    }

    private void prepareStatement(Statement statement, Connection connection, String sql) throws SQLException {
        boolean mayFailLater = statement.getFetchSize() != 0 && !Jdbc.startsWithWrite(sql); // in a fetch, or in close()
        Matcher harmless = CANNOT_END.matcher(sql);
        boolean isHarmless = harmless.lookingAt();
        if (isHarmless && harmless.group(1) != null) {
            noteSavepoint(harmless.group(2) != null);
        } else if (!hasSavepoint && (!isHarmless || mayFailLater || isScript(sql)) && writer == connection) {
            hasSavepoint = true;
            hasMarker = connection.getMetaData().getDatabaseProductName().matches("MariaDB|MySQL")
                    && runSql(connection, "savepoint assent_call") == null;
        }
    }

    private static boolean isViolation(SQLException error) {
        return error.getErrorCode() == MYSQL_CHECK
                || error.getErrorCode() != MYSQL_DUPLICATE && VIOLATION.matcher(String.valueOf(error.getSQLState())).matches();
    }

    private static boolean isScript(String sql) {
        return sql.indexOf(';') >= 0 && sql.indexOf(';') < sql.stripTrailing().length() - 1;
    }

    void noteRollback(Connection connection) {
        hasRolledBack |= connection == writer;
    }

    void noteSavepoint(boolean isRollback) {
        hasSavepoint = true;
        hasMarker &= !isRollback;
        savepoints.noteSavepoint(isRollback);
        increments = isRollback ? new MissedIncrements() : increments;
    }

    /** Call it before the commit of a message, which announces the transaction's work. */
    public void checkIncrements(DoubtPolicy doubts) {
        increments.report(doubts, DoubtfulWork.EMPTY_EFFECTS);
    }

    /** Spring's callbacks and JPA's flush may follow {@link #checkErrors}. The guard has vouched for an effect by then. */
    public void watchCommit(DoubtPolicy doubts, String work, boolean isEffect) {
        if (lastCheck == null || isEffect) {
            lastCheck = () -> {
                if (isEffect && (hasLostWrites || isAborted(writer))) {
                    throw new AssentException("CONFLICT", work + " has been rolled back by an SQL error that a listener or "
                            + "callback has caught during the commit. Let that exception pass", null);
                } else if (!isEffect) {
                    checkErrors(doubts, work);
                }
            };
        }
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

    /** Whether an error has undone the writes of a transaction that has neither guard rows nor a message. */
    boolean hasUnreportedLoss(Connection connection) {
        return lastCheck == null && connection == writer && (hasLostWrites && !hasRolledBack || isAborted(writer));
    }

    /** Call it before the commit, which succeeds although an error has ended the transaction. */
    public void checkErrors(DoubtPolicy doubts, String work) {
        hasUncheckedError = false;
        if (hasLostWrites || used.stream().anyMatch(LocalScope::isAborted)) {
            doubts.report(DoubtfulWork.CAUGHT_ERRORS, DoubtPolicy.Refusal.IF_LISTED, work + " has caught an SQL error that has "
                    + "rolled back its earlier writes, but its commit reports success. Let that exception pass");
        } else if (hasRolledBack) { // it may have repeated those writes
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, work + " commits after Connection.rollback() has "
                    + "undone its earlier writes. Throw an exception instead");
        } else if (hasFailedInBulk) {
            doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, BulkInserts.WARNING);
        } else if (endsWithViolation) {
            String reason = work + " has caught the failure of its last write, but commits the earlier ones and counts as done. "
                    + "Throw Guard.Refusal, or let that exception pass";
            commitWarning = () -> doubts.warn(DoubtfulWork.CAUGHT_ERRORS, reason);
            if (doubts.isPedantic()) {
                doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, reason);
            }
        }
        checkMarker(doubts, work);
    }

    /** Call it before the commit or the rollback. */
    public void checkMarker(DoubtPolicy doubts, String work) {
        if (hasMarker && !hasLostWrites && !hasRolledBack && runSql(writer, "release savepoint assent_call") != null) {
            doubts.warn(DoubtfulWork.CAUGHT_ERRORS, work + " has gone on after a procedure or DDL has "
                    + "committed or rolled back its earlier writes, as SET autocommit does, or a deadlock in a query with a "
                    + "fetch size or a lock wait timeout has rolled them back. Run DDL before the transaction, let a procedure "
                    + "signal its error, read all rows of a query, and catch no timeout");
        }
        hasMarker = false;
    }

    /** PostgreSQL reports that state with each response, whichever of the driver's objects has got the error. */
    private static boolean isAborted(Connection connection) {
        Class<?> type = TRANSACTION_STATE == null ? null : TRANSACTION_STATE.getDeclaringClass();
        try {
            return type != null && connection.isWrapperFor(type)
                    && String.valueOf(ReflectionUtils.invokeMethod(TRANSACTION_STATE, connection.unwrap(type))).equals("FAILED");
        } catch (SQLException | RuntimeException e) { // it has been closed
            return false;
        }
    }

    /** Returns its error, or null. */
    private static SQLException runSql(Connection connection, String sql) {
        try (Statement statement = connection.createStatement()) {
            statement.execute(sql);
            return null;
        } catch (SQLException e) {
            return e;
        }
    }

    boolean hasUsedOwnDatabase() {
        return !used.isEmpty();
    }

    /** Work has been committed outside the transaction, so a rollback is flagged. */
    void noteEscape(EscapeLog destination, String reason) {
        log = destination;
        escape = reason;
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
        if (refusal != null && escape == null) {
            refusal.run();
        }
    }

    @Override
    public void beforeCompletion() {
        isCommitting = false;
    }

    @Override
    public void afterCompletion(int status) {
        if (commitWarning != null && status != STATUS_ROLLED_BACK) {
            commitWarning.run();
        }
        if (escape != null && status != STATUS_COMMITTED) {
            log.report(null, escape);
        }
    }
}
