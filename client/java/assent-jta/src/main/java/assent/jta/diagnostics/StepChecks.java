package assent.jta.diagnostics;

import assent.client.internal.OwnSql;
import assent.jta.DoubtfulWork;
import assent.jta.internal.Jdbc;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.engine.GlobalTransaction;
import assent.jta.internal.engine.LocalStep;
import assent.jta.internal.engine.Pool;
import assent.jta.internal.engine.Session;
import assent.jta.internal.engine.TableWatch;
import assent.jta.internal.sql.ServerWrites;
import assent.jta.internal.sql.WrittenTables;
import java.sql.BatchUpdateException;
import java.sql.SQLException;
import java.util.HashSet;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Finds, at the vote of one branch, the work of steps whose result may be wrong although nothing has failed. A step commits in a
 * transaction of its own, so it misses what its caller has written, and the caller may miss or overwrite what it has committed.
 * A step may also have caught the error of a statement.
 */
final class StepChecks {
    private static final Pattern UNDOES = Pattern.compile(Jdbc.LEADING + "rollback\\b");
    private static final Pattern LAST_ID = Pattern.compile("(?i)\\b(?:lastval|last_insert_id)\\s*\\(\\s*\\)");
    private static final Pattern DRAWS_ID = Pattern.compile("(?i)\\b(?:insert|replace|merge|nextval|call)\\b");
    private static final Pattern SETTING = Pattern.compile(Jdbc.LEADING
            + "(?:set\\s+(?:local\\s+|session\\s+)?(?:@\\w|(?!pg_|hnsw|ivfflat|auto_explain)\\w+\\.)"
            + "|select\\s+set_config\\s*\\(\\s*(?:\\?|'\\w+\\.))");
    private static final Pattern SETS_ISOLATION = Pattern.compile(Jdbc.LEADING
            + "set\\s+(?:session\\s+|@@(?:session\\.)?)?(?:transaction\\s+isolation|(?:tx|transaction)_isolation)\\b");
    private static final int MYSQL_DUPLICATE = 1062;

    private final JtaChecks checks;
    private final TransactionFacts facts;
    private final Session session;
    private final BranchChecks tables;
    private final GlobalTransaction transaction;
    private final Resource resource;
    /** The tables that its writes name, if it is a step or has called one that has locked rows. */
    private final Set<String> targets = new HashSet<>();
    private SQLException caught;
    /** The bits of the tables whose inserts have met a duplicate key, or all after another error; and the writes until then. */
    private long failedTables;
    private long writesBeforeError;
    /** Whether it has set a variable of the application. */
    private boolean hasSetting;
    /** Whether a statement has tried to change rows. Otherwise only the server knows if a function has done so. */
    private boolean hasTriedChange;
    /** MariaDB and MySQL: the count of writes before a step's first query, or -1. */
    private long baseline = -1;

    /**
     * The work of a step, as one of the transactions that it has suspended keeps it.
     *
     * @param tables for each table that it has used, whether it has written
     * @param statements how many that transaction had run at this resource before the step
     * @param hadFence whether its fence had taken a snapshot by then
     */
    record Use(Resource resource, Map<String, Boolean> tables, long statements, boolean hadFence, Doubt doubt) {
    }

    /** {@code name} is in lower case, without a schema. */
    record Table(Resource resource, String name) {
    }

    StepChecks(JtaChecks checks, Session session, BranchChecks tables, GlobalTransaction transaction, Resource resource) {
        this.checks = checks;
        this.facts = TransactionFacts.of(transaction);
        this.session = session;
        this.tables = tables;
        this.transaction = transaction;
        this.resource = resource;
    }

    /** Call it before each statement of the application. */
    void prepareStatement(String sql) throws SQLException {
        if (facts.doubt != null && facts.doubt.expectsChange && !hasTriedChange) {
            hasTriedChange = Jdbc.startsWithWrite(sql);
            baseline = baseline < 0 && !hasTriedChange && session.isMysql() ? countWrites() : baseline;
        }
    }

    /** Call it after each statement of the application, with its error or null. The outbox expects some errors of its own. */
    void noteStatement(String sql, SQLException error) {
        if (facts.stepResources.contains(resource) && sql != null && OwnSql.find() == null) {
            if (LAST_ID.matcher(sql).find()) {
                checks.doubts.doubtCommit(DoubtfulWork.SCHEMAS, "a statement at " + resource.name + " asks for the "
                        + "last generated id after a step, which has its own connection. Let the step return its id");
            }
            if (DRAWS_ID.matcher(sql).find()) {
                facts.stepResources.remove(resource);
            }
        }
        if (sql != null && error == null && OwnSql.find() == null
                && (transaction.completion.step != null || !facts.releasedLocks.isEmpty())) {
            checkReleasedLocks(Jdbc.TARGET.matcher(sql));
        }
        hasSetting = hasSetting || sql != null && OwnSql.find() == null && SETTING.matcher(sql).lookingAt();
        if (session.isMysql() && error == null && sql != null && SETS_ISOLATION.matcher(sql).lookingAt()) {
            checks.doubts.doubtCommit(DoubtfulWork.LOCKS, "a statement sets the isolation level at " + resource.name
                    + ", but the transaction has begun and keeps its level. Use the isolation of @Transactional");
        }
        if (error != null && OwnSql.find() == null) {
            Matcher target = Jdbc.TARGET.matcher(String.valueOf(sql));
            boolean isDuplicate = error.getErrorCode() == MYSQL_DUPLICATE && !(error instanceof BatchUpdateException)
                    && TableWatch.isPlainInsert(sql) && target.lookingAt();
            failedTables = (caught == null ? 0 : failedTables) | (isDuplicate ? Changes.hashTable(target.group(2)) : Changes.ALL);
            writesBeforeError = tables.countWrites();
            caught = error;
        } else if (caught != null && sql != null && UNDOES.matcher(sql).lookingAt()) {
            caught = null;
        }
    }

    /** Unless a rollback to a savepoint has followed it. */
    boolean hasCaughtError() {
        return caught != null;
    }

    /** It follows the statement, not the vote, because a write before the lock does not rely on it. */
    private void checkReleasedLocks(Matcher target) {
        if (!target.lookingAt()) {
            return;
        }
        Table table = new Table(resource, target.group(2).toLowerCase(Locale.ROOT));
        LocalStep step = transaction.completion.step;
        targets.add(table.name);
        boolean isReleased = facts.releasedLocks.contains(table)
                || step != null && step.listSuspended().stream().anyMatch(caller -> TransactionFacts.of(caller)
                        .releasedLocks.contains(table));
        if (isReleased && target.group(1) == null && !tables.mayHaveLocked(table.name)) {
            checks.doubts.doubtCommit(DoubtfulWork.LOCKS, "a step locks rows of " + table.name + " at "
                    + resource.name + ", which its caller or a later step then changes without a lock. A step's locks end "
                    + "when it returns, so concurrent transactions pass its check too. Lock, check and write in one step");
        }
    }

    /** Call it after the application's last statement. It throws if a doubt is to be refused. */
    void verify(boolean wrote) throws SQLException {
        LocalStep step = transaction.completion.step;
        for (Use use : facts.stepUses) {
            if (use.resource == resource && tables.countStatements() > 0) {
                compare(use, tables.listTables(wrote));
            }
        }
        if (step == null || facts.doubt == null) {
            return;
        }
        if (session.hasChangedSchema() && facts.doubt.losesSchema) {
            facts.doubt.warn("it has chosen a search path or database, but no StepContext bean passes a tenant on, so its "
                    + "callbacks may use another one");
        }
        if (caught != null && !hasUsedExistingRows()) {
            facts.doubt.report("it or its callback has caught an SQL error with the state " + caught.getSQLState() + ", and "
                    + "then counts as done. Let the exception pass, or roll back to a savepoint");
        }
        if (facts.doubt.expectsChange && transaction.completion.branches.get(0).resource == resource
                && (tables.countStatements() > 0 || transaction.hasCalledOthers || facts.doubt.hasReturnedValue
                        || facts.doubt.compensates) && !hasChangedRows()) {
            facts.doubt.warn(facts.doubt.compensates ? "its compensation has changed no row although the step has, but "
                    + "counts as done. Throw or return false to have it repeated"
                    : "it has changed no row itself, but counts as done, so a rollback runs its compensation. Decline "
                    + "by throwing, let the compensation take the result, or declare alwaysCompensate for an effect elsewhere. "
                    + "The steps and listed services that it calls are undone without its compensation");
        } else if (facts.doubt.expectsChange && !facts.doubt.compensates && tables.countStatements() > 0
                && transaction.completion.branches.get(0).resource == resource
                && (tables.getChanges().missedUpdates() != 0 || tables.hasOnlyEmptyQueries())) {
            facts.doubt.warnUnlessRefused(DoubtfulWork.EMPTY_ACTIONS, "one of its writes has changed no row, but a rollback "
                    + "runs its entire compensation. Check the number of rows and throw, or let the compensation take the "
                    + "result");
        } else if (facts.doubt.expectsChange && transaction.completion.branches.get(0).resource == resource
                && !hasChangedRows()) {
            facts.doubt.noteNoStatement();
        }
        for (GlobalTransaction caller : step.listSuspended()) {
            Pool.Lease lease = caller.completion.findLease(resource);
            if (lease != null && lease.session.mayHaveChangedSchema() && !session.mayHaveChangedSchema()) {
                checks.reportListedDoubt(DoubtfulWork.SCHEMAS, "a step has its own connection to " + resource.name + ", which "
                        + "lacks its caller's search path or database. Choose that in the step and its callbacks too");
            }
            if (lease != null && BranchChecks.of(lease).stepChecks.hasSetting && !hasSetting) {
                checks.doubts.doubtCommit(DoubtfulWork.SCHEMAS, "a step has its own connection to " + resource.name
                        + ", which lacks a variable that its caller has set. Set that in the step and its callbacks too");
            }
            TransactionFacts.of(caller).stepResources.add(resource);
            tables.listLockedTables().stream().filter(table -> !targets.contains(table))
                    .forEach(table -> TransactionFacts.of(caller).releasedLocks.add(new Table(resource, table)));
            long earlier = lease == null ? 0 : lease.tables.countStatements();
            if (lease != null || TransactionFacts.of(caller).holdsEntities) {
                TransactionFacts.of(caller).stepUses.add(new Use(resource, tables.listTables(wrote), earlier, lease != null
                        && lease.hasFence(),
                        facts.doubt));
            }
        }
    }

    /** Whether it has gone on to write after its duplicates, and has not merely skipped one of a table's new rows. */
    private boolean hasUsedExistingRows() {
        Changes changes = tables.getChanges();
        return failedTables != Changes.ALL && tables.countWrites() > writesBeforeError
                && (failedTables & changes.written() & ~changes.modified()) == 0;
    }

    private boolean hasChangedRows() throws SQLException {
        return tables.hasChangedRows() || session.isExposed() || !hasTriedChange && tables.countStatements() > 0
                && (session.isPostgresql() ? tables.listTables(true).containsValue(true) : countWrites() > baseline);
    }

    private long countWrites() throws SQLException {
        return session.run(null, () -> ServerWrites.find(session.driver).count());
    }

    private void compare(Use use, Map<String, Boolean> own) throws SQLException {
        for (Map.Entry<String, Boolean> table : use.tables.entrySet()) {
            Boolean written = own.get(table.getKey());
            String name = table.getKey().equals(WrittenTables.ANY) ? "the database " + resource.name + " (for steps, one of "
                    + "MariaDB or MySQL counts as one table)" : "the table " + table.getKey();
            if (Boolean.TRUE.equals(written)) {
                use.doubt.report("it uses " + name + ", to which its caller may write in a transaction of its own. The step "
                        + "misses the caller's rows, and the caller may overwrite the step's. Move that write into a step");
            } else if (written != null && table.getValue() && use.statements > 0 && tables.countStatements() > use.statements
                    && tables.keepsSnapshot()) {
                use.doubt.report("it writes to " + name + ", which its caller then reads from an older snapshot. Return what "
                        + "the caller needs, or give the caller the isolation level READ_COMMITTED");
            } else if (written != null && table.getValue() && use.statements == 0 && use.hadFence && tables.keepsSnapshot()) {
                checks.doubts.doubtCommit(DoubtfulWork.LOCKS, "a step writes to " + name + ", which its caller then "
                        + "reads from an older snapshot, taken for its guard row or for an object of the driver. Return what the "
                        + "caller needs, or give the caller the isolation level READ_COMMITTED");
            }
        }
    }
}
