package assent.jta.diagnostics;

import assent.client.internal.OwnSql;
import assent.jta.DoubtfulWork;
import assent.jta.internal.Jdbc;
import assent.jta.internal.SqlText;
import assent.jta.internal.engine.Diagnostics;
import assent.jta.internal.engine.Pool;
import assent.jta.internal.engine.TableWatch;
import assent.jta.internal.sql.VoteQueries;
import assent.jta.internal.sql.WrittenTables;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Judges the statements of one branch: its locks, its snapshots and the writes that it may have missed. */
public final class BranchChecks extends TableWatch {
    private static final String CHANGED_TABLES = "select from pg_catalog.pg_locks join pg_catalog.pg_class c on c.oid = relation "
            + "where pid = pg_backend_pid() and mode not in ('AccessShareLock', 'RowShareLock') "
            + "and not starts_with(relname, 'assent_') and (relkind = 'f' or not current_setting('track_counts')::bool "
            + "or relkind = 'r' and pg_stat_get_xact_tuples_inserted(c.oid) + pg_stat_get_xact_tuples_updated(c.oid) "
            + "+ pg_stat_get_xact_tuples_deleted(c.oid) > 0)";
    private static final Pattern DELETION = Pattern.compile("(?i)\\bdelete\\s");
    /** MariaDB and MySQL count the rows of all its tables together. */
    private static final Pattern JOINED_UPDATE = Pattern.compile(Jdbc.LEADING + "update\\b[^=]*?(?:,|\\bjoin\\b)");
    /** MariaDB and MySQL release shared locks at the prepare, and the locks of a session at its end. */
    private static final Pattern MYSQL_BRIEF_LOCKS = Pattern.compile("(?i)(for share|share mode)|\\bget_lock");
    private static final Pattern POSTGRESQL_BRIEF_LOCKS = Pattern.compile("(?i)advisory_unlock");
    private static final Pattern LOCAL_SETTING = Pattern.compile(Jdbc.LEADING + "(?:set\\s+local\\b|select.*set_config.*true)");
    private static final Pattern NOTIFY = Pattern.compile("(?i)^\\s*notify\\s|\\bpg_notify\\s*\\(");
    /** From here to Jdbi's handle, and to Hibernate through its provider for tenants. */
    private static final int CALLER_FRAMES = 22;
    private static final boolean HAS_JDBI = BranchChecks.class.getResource("/org/jdbi/v3/core/Jdbi.class") != null;

    public final Set<String> updatedTables = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
    final MissedIncrements increments = new MissedIncrements();
    final StepChecks stepChecks;
    private final JtaChecks checks;
    private final UnseenWrites unseen;
    private final TransactionFacts facts;
    private final UnlockedReads unlockedReads;
    /** In a step: the statements that may have written. */
    private final Set<String> writeStatements = new HashSet<>();
    /** PostgreSQL: the hidden writes at statements that search no rows themselves, and the tables that those name. */
    private final Set<String> missedByTriggers = new HashSet<>();
    private final Set<String> targets = new HashSet<>();
    /** The tables of its simple locking queries. Any other lock counts as {@link UnseenWrites#ANY}. */
    private final Set<String> lockedTables = new HashSet<>();
    /** Those of them that it has not written since, so that the lock may be meant for another database. */
    private final Set<String> unusedLocks = new HashSet<>();
    /** In a step: the tables that it has written. */
    private final Map<String, RowCounts> writtenTables = new HashMap<>();
    private Changes changes = new Changes(0, 0, false, 0, false, Map.of(), Set.of());
    /** The transaction's count of method boundaries at the first query, and whether another query has followed a later one. */
    private int firstQuery;
    private boolean hasQueriedAgain;
    /** Work that has suspended it has written to its database since its first query. */
    private boolean hasLaterWrite;
    /** That count at its last SET LOCAL, and whether a statement has followed a later boundary. */
    private int lastSetting = Integer.MAX_VALUE;
    private boolean usedOldSetting;
    /** These are estimates from the statements and their results. */
    private boolean hasQueried;
    private long writes;
    private boolean hasCountedRows;
    private boolean hasMissedRows;
    private boolean hasCalledRoutine;
    private boolean hasNotified;
    private boolean hasCalledFunction;
    private boolean hasBriefLock;
    private boolean hasSharedLock;
    /** Another branch has taken a lock since this one's first query without a lock. */
    private boolean isBehindLock;
    private boolean hasPlainQuery;
    /** The application's connection that has chosen the current schema or catalog, or null. */
    private Connection schemaHandle;
    private boolean hadSchema;
    /** The branch's count of writes when the application turned auto-commit off, as for a transaction of its own; or -1. */
    private long earlierWrites = -1;
    private boolean isAtBranch;

    BranchChecks(JtaChecks checks, Pool.Lease lease) {
        super(lease);
        this.checks = checks;
        this.unseen = checks.unseen;
        this.facts = TransactionFacts.of(transaction);
        this.stepChecks = new StepChecks(checks, session, this, transaction, resource);
        this.unlockedReads = new UnlockedReads(session, this);
    }

    static BranchChecks of(Pool.Lease lease) {
        return (BranchChecks) lease.tables;
    }

    @Override
    protected void noteCall(Connection handle, String method, Object[] args) throws SQLException {
        if (method.equals("setAutoCommit") && earlierWrites < 0) {
            earlierWrites = writes;
        } else if (method.equals("close") && earlierWrites >= 0) {
            if (writes > earlierWrites) {
                checks.doubts.doubtCommit(DoubtfulWork.CLOSED_SESSIONS, "a connection to " + resource.name + " is closed after "
                        + "setAutoCommit(false) and a write. Within a JTA transaction or a joined request, that does not roll "
                        + "back. To discard the write, use a savepoint; otherwise remove setAutoCommit()");
            }
            earlierWrites = -1;
        } else if (method.equals(session.isPostgresql() ? "setSchema" : "setCatalog")) {
            noteSchema(handle, args[0]);
        } else if (HAS_JDBI && method.equals("getAutoCommit") && Jdbc.isCalledBy(CALLER_FRAMES, frame ->
                frame.getClassName().equals("org.jdbi.v3.core.Handle") && frame.getMethodName().equals("inTransaction"))) {
            checks.reportListedDoubt(DoubtfulWork.JDBI_TRANSACTIONS, "Jdbi runs a transaction at " + resource.name + " within "
                    + "a JTA transaction, and so does not roll back. If its exception is caught, its writes commit. Let the "
                    + "exception pass, or use a savepoint");
        } else if (schemaHandle != null && method.matches("prepare.*|createStatement") && schemaHandle.isClosed()
                && OwnSql.find() != OwnSql.GUARD) { // another pool would have reset that connection
            checks.reportListedDoubt(DoubtfulWork.SCHEMAS, "a statement at " + resource.name + " uses the schema or catalog "
                    + "of a closed connection, because a transaction has only one. Restore it before close()");
        }
    }

    private void noteSchema(Connection handle, Object name) throws SQLException {
        boolean isInitial = name == null || name.equals(session.initialCatalog())
                || session.isPostgresql() && Arrays.asList((Object[]) session.initialSchemas().getArray()).contains(name);
        schemaHandle = isInitial ? null : handle;
        if (!isInitial && !hadSchema && countStatements() > 0
                && Jdbc.isCalledBy(CALLER_FRAMES, frame -> frame.getClassName().startsWith("org.hibernate."))) {
            checks.doubts.doubtCommit(DoubtfulWork.SCHEMAS, "a statement at " + resource.name + " has run before Hibernate "
                    + "chose its tenant's schema, which under JTA happens only at Hibernate's first use. If it is meant for the "
                    + "tenant, give it a data source that chooses the schema");
        }
        hadSchema |= !isInitial;
    }

    @Override
    protected void prepareStatement(String sql) throws SQLException {
        stepChecks.prepareStatement(sql);
        if (facts.doubt != null && lease.isKnownProduct() && OwnSql.find() == null) {
            unlockedReads.prepareStatement(sql, facts.doubt);
        }
    }

    @Override
    protected void noteStatement(String sql, Object result, SQLException error) throws SQLException {
        super.noteStatement(sql, result, error);
        boolean isStep = transaction.completion.step != null;
        boolean isQuery = result instanceof ResultSet || Boolean.TRUE.equals(result);
        boolean changesRows = result != null && Jdbc.seemsToWrite(sql, result) && !SqlText.of(sql).isControl;
        if (isStep && (changesRows || !isQuery || sql == null || sql.indexOf(';') >= 0)) {
            addStatement(writeStatements, sql);
        }
        if (result == null) {
            increments.noteResult(OwnSql.find() == null && !isStep ? sql : null, null);
            if (session.isMysql() && error != null && BulkInserts.mayHaveUndoneWrites(session.driver, error)) {
                checks.doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, BulkInserts.WARNING);
            }
        } else {
            noteResult(sql == null ? "" : sql, result, isQuery, changesRows);
        }
        stepChecks.noteStatement(sql, error);
    }

    private void noteResult(String sql, Object result, boolean isQuery, boolean changesRows) throws SQLException {
        SqlText text = SqlText.of(sql);
        boolean isNested = transaction.completion.nested;
        firstQuery = hasQueried ? firstQuery : facts.findBoundary();
        hasQueried |= isQuery;
        MissedIncrements.noteUpdate(sql, result, updatedTables);
        writes += changesRows ? 1 : 0;
        hasCountedRows |= changesRows && !isQuery;
        hasMissedRows |= !changesRows && isNested && text.startsWithWrite;
        if (!isAtBranch && (hasCalledAt() || sql.contains("assent_at.begin"))) {
            noteAtBranch();
        }
        hasCalledRoutine = hasCalledRoutine || AtCheck.callsRoutine(sql);
        hasNotified |= session.isPostgresql() && NOTIFY.matcher(sql).find();
        if (OwnSql.find() != null || isAllocatingIds()) {
            return;
        }
        if (transaction.completion.step == null) {
            increments.noteResult(sql, result);
        } else if (changesRows || text.startsWithWrite) {
            noteChange(Jdbc.TARGET.matcher(sql), changesRows, JOINED_UPDATE.matcher(sql).lookingAt() ? null : result);
        }
        boolean takesLock = isQuery && text.takesLock;
        facts.countStatement(isQuery && !changesRows && !takesLock && isNested && !sql.isEmpty() && !text.mayCallFunction());
        hasCalledFunction |= text.mayCallFunction();
        noteLocks(sql, takesLock, changesRows);
        checkSnapshot(takesLock, isQuery && !changesRows);
        hasQueriedAgain |= isQuery && !takesLock && (firstQuery < facts.findBoundary() || hasLaterWrite);
        if (isNested && session.isPostgresql() && LOCAL_SETTING.matcher(sql).lookingAt()) {
            lastSetting = facts.findBoundary();
        }
        usedOldSetting |= lastSetting < facts.findBoundary();
        if (changesRows) {
            unseen.noteWrite(transaction, resource);
        }
    }

    private void noteLocks(String sql, boolean takesLock, boolean changesRows) {
        Matcher target = takesLock ? SIMPLE_CHANGE.matcher(sql) : Jdbc.TARGET.matcher(sql);
        if (takesLock) {
            String table = target.matches() ? target.group(1).toLowerCase(Locale.ROOT) : WrittenTables.ANY;
            if (lockedTables.add(table)) {
                unusedLocks.add(table);
            }
        } else if (changesRows && target.lookingAt()) {
            unusedLocks.remove(target.group(2).toLowerCase(Locale.ROOT));
        }
        if (takesLock && sql.contains("pg_try_advisory") && !listHidden().isEmpty()) {
            checks.reportDoubt(DoubtfulWork.LOCKS, "a statement tries a lock at " + resource.name + " that another request of "
                    + "its transaction may hold until the commit, so it may skip its work. Do both in one request");
        }
        Matcher brief = (session.isPostgresql() ? POSTGRESQL_BRIEF_LOCKS : MYSQL_BRIEF_LOCKS).matcher(sql);
        if (hasLocked() && brief.find()) {
            hasBriefLock = true;
            hasSharedLock |= session.isMysql() && brief.group(1) != null;
        }
    }

    private boolean isAllocatingIds() {
        return jta.findSuspendedRequest(transaction) != null && JtaChecks.isAllocatingIds();
    }

    @Override
    protected Set<String> listHidden() {
        return isAllocatingIds() ? Set.of() : unseen.listHidden(transaction);
    }

    @Override
    protected void noteDirectAccess(String sql, Set<String> hidden) {
        Matcher target = Jdbc.TARGET.matcher(sql);
        if (session.isPostgresql() && target.lookingAt()) {
            missedByTriggers.addAll(hidden);
            targets.add(target.group(2).toLowerCase(Locale.ROOT));
        }
    }

    @Override
    protected void noteVote(VoteQueries.Vote vote) throws SQLException {
        super.noteVote(vote);
        if (vote == VoteQueries.Vote.READ && transaction.completion.nested || vote == VoteQueries.Vote.READ_SERIALIZABLE) {
            checkNotifications("a branch without a write");
        }
        stepChecks.verify(vote == VoteQueries.Vote.WROTE);
        verify(vote == VoteQueries.Vote.WROTE);
    }

    private void noteAtBranch() {
        isAtBranch = true;
        AtCheck.noteBegin(transaction);
    }

    /** Whether it is a branch in AT mode. With {@code asks}, a round trip shows that at MariaDB or MySQL. */
    boolean isAt(boolean asks) throws SQLException {
        if (asks && !isAtBranch && session.isMysql()
                && !session.listRows("select 1 from dual where @assent_at_xid is not null").isEmpty()) {
            noteAtCall();
            noteAtBranch();
        }
        return isAtBranch || isConfirmedAt();
    }

    boolean isConfirmedAt() {
        return lease.ballot.hasVotedAsAt();
    }

    /** Whether it has done other work than changing rows itself, as far as that concerns an AT branch of its thread. */
    boolean hasIndirectWork(boolean isBesideAt) throws SQLException {
        return session.isPostgresql() ? (isBesideAt || hasCalledRoutine) && !hasOnlyEmptyQueries() : hasCalledRoutine;
    }

    boolean isAborted() {
        return session.isPostgresql() && stepChecks.hasCaughtError();
    }

    long countWrites() {
        return writes;
    }

    private void checkSnapshot( boolean takesLock, boolean isQuery) throws SQLException {
        if (takesLock) {
            facts.listBranches().forEach(other -> other.isBehindLock |= other != this && other.hasPlainQuery);
        } else if (isQuery) {
            boolean isStale = isBehindLock && keepsSnapshot();
            hasPlainQuery = true;
            isBehindLock = false;
            if (isStale) {
                checks.reportListedDoubt(DoubtfulWork.LOCKS, "a transaction locks a row in another database, and then reads "
                        + resource.name + " from a snapshot that is older than the lock, so it misses the work of the lock's "
                        + "previous holder. Take the lock before the first read, or read with SELECT FOR UPDATE");
            }
        }
    }

    private void noteChange(Matcher target, boolean foundRows, Object result) {
        boolean named = target.lookingAt();
        long table = named ? Changes.hashTable(target.group(2)) : Changes.ALL;
        long bit = foundRows ? table : 0;
        boolean missed = !foundRows && named && target.group(1) == null;
        boolean deletes = named && DELETION.matcher(target.group()).find();
        if (named && foundRows) {
            writtenTables.merge(target.group(2).toLowerCase(Locale.ROOT),
                    RowCounts.countRows(target.group(1) != null, deletes, result), RowCounts::addCounts);
        }
        changes = new Changes(changes.written() | bit,
                changes.modified() | (named && target.group(1) == null ? bit : 0),
                changes.missedRows() || missed,
                named && target.group(1) != null ? changes.missedUpdates() & ~table // the second half of an upsert
                        : changes.missedUpdates() | (missed && !deletes ? table : 0),
                false, writtenTables, writeStatements);
    }

    /** Of a step or callback. Its queries may have written anything, unless a statement has evidently changed rows. */
    Changes getChanges() {
        return hasQueried && changes.written() == 0 && !changes.missedRows() || session.isExposed()
                ? new Changes(Changes.ALL, 0, false, 0,
                        !hasCalledFunction && !session.isExposed(), Map.of(), Set.of()) : changes;
    }

    /** In a joined request. The server knows of a function's writes, but also counts a statement that has matched no row. */
    public boolean mayHaveChangedRows() {
        return hasChangedRows() || (!hasMissedRows || session.isExposed()) && !listWrites().isEmpty();
    }

    /** PostgreSQL: whether only queries seem to have written, and its counts, which may include earlier work, deny that. */
    boolean hasOnlyEmptyQueries() throws SQLException {
        return !hasCountedRows && session.isPostgresql() && !session.isExposed() && session.listRows(CHANGED_TABLES).isEmpty();
    }

    /** The branch commits before the decision, because it is {@code what}. */
    void checkNotifications(String what) {
        if (hasNotified) {
            checks.doubts.doubtCommit(DoubtfulWork.SEPARATE_WRITES, what + " runs NOTIFY at " + resource.name
                    + ", which is delivered even if the transaction rolls back. Use the outbox");
        }
    }

    Set<String> listLockedTables() {
        return lockedTables;
    }

    boolean mayHaveLocked(String table) {
        return lockedTables.contains(table) || lockedTables.contains(WrittenTables.ANY);
    }

    void noteLaterWrite() {
        hasLaterWrite |= hasQueried;
    }

    boolean keepsSnapshot() throws SQLException {
        return readIsolation() >= Connection.TRANSACTION_REPEATABLE_READ;
    }

    public int readIsolation() throws SQLException {
        return session.driver.getTransactionIsolation();
    }

    /** Call it after the application's last statement. It throws if a doubt is to be refused. */
    void verify(boolean wrote) throws SQLException {
        if (session.isExposed()) {
            missed.addAll(unseen.listHidden(transaction));
        }
        if (!missed.isEmpty() && !listUsedNames().isEmpty()) {
            unseen.compare(missed, lease.pool(), session, listUsedNames(), listUncheckedSearches());
        }
        List<String> indirect = missedByTriggers.isEmpty() ? List.of() : listTables(wrote).entrySet().stream()
                .filter(Map.Entry::getValue).map(table -> removeSchema(table.getKey()))
                .filter(table -> !targets.contains(table.toLowerCase(Locale.ROOT))).toList();
        if (!indirect.isEmpty()) {
            unseen.compare(missedByTriggers, lease.pool(), session, indirect, List.of());
        }
        List<String> writes = wrote && transaction.completion.nested ? listWrites() : List.of();
        if (transaction.completion.nested) {
            verifyRequest(!writes.isEmpty());
            if (hasLocked() && transaction.completion.children.mustCommitFirst()) {
                checks.reportRequest(DoubtfulWork.LOCKS, transaction,
                    "may rely on its locks at " + resource.name + " for a write in "
                        + "another service, but the cluster commits them in any order. Lock the rows in that service");
            }
        } else if (hasBriefLock && !transaction.votedWrites.isEmpty()) {
            checks.reportDoubt(DoubtfulWork.LOCKS, "a caller's lock at " + resource.name + " ends before its requests "
                    + "commit, so the lock's next holder misses their writes. Lock the rows in the called service");
        } else if (hasSharedLock && writesElsewhere()) {
            checks.reportDoubt(DoubtfulWork.LOCKS, "a shared lock at " + resource.name + " ends at the prepare, so "
                    + "the lock's next holder misses the writes in another database. Use SELECT FOR UPDATE");
        }
        if (!writes.isEmpty()) {
            unseen.checkCaches();
        }
    }

    private boolean writesElsewhere() {
        return transaction.listTableWatches().stream().anyMatch(each -> each != this && each.hasChangedRows());
    }

    /** A request that writes commits later than its methods end, and whatever ends with a commit outlives them. */
    private void verifyRequest(boolean wrote) throws SQLException {
        boolean writesElsewhere = writesElsewhere();
        if (!wrote && !hasChangedRows() && !writesElsewhere) {
            return;
        }
        if (hasBriefLock || hasLocked() && !wrote && !session.isPostgresql()) {
            checks.report(Diagnostics.Finding.BRIEF_LOCK, resource.name);
        } else if (writesElsewhere && !(unusedLocks.isEmpty() && readUnderLocks.isEmpty())) {
            checks.reportRequest(DoubtfulWork.LOCKS, transaction,
                    "may rely on its locks at " + resource.name + " for a write in "
                    + "another database, but the cluster commits them in any order. Lock each row in its own database");
        }
        if (hasQueriedAgain && (hasLaterWrite || !session.isPostgresql() || transaction.isolation() != null) && keepsSnapshot()) {
            checks.reportLateCommit("a joined request reads " + resource.name
                    + " from the snapshot of an earlier method or query, and "
                    + "so may return or store outdated values. Make the handler one @Transactional method that locks its "
                    + "rows, or give the database the isolation level READ COMMITTED");
        } else if (usedOldSetting) {
            checks.reportLateCommit("a joined request uses " + resource.name
                    + " with the SET LOCAL of an earlier method, which lasts "
                    + "until the request ends. Repeat the setting in each method");
        } else if (facts.countLocalTransactions() > 1 && facts.route != null) {
            checks.reportRequest(DoubtfulWork.LOCAL_TRANSACTIONS, transaction,
                    "writes, and has several local transactions. They become "
                    + "one that commits with the caller, so snapshots, settings, locks, caches and now() last from one into the "
                    + "next. Make the handler one @Transactional method, or use declared steps");
        }
        if (facts.usesCache || checks.hasUnseenCache) {
            checks.reportRequest(DoubtfulWork.CACHES, transaction,
                    "writes, but Spring's caches neither wait for the commit nor roll "
                    + "back. Do not cache what joined requests change");
        }
    }
}
