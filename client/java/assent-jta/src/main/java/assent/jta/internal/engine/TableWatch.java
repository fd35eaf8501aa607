package assent.jta.internal.engine;

import assent.client.internal.OwnSql;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.internal.Jdbc;
import assent.jta.internal.MissedIncrements;
import assent.jta.internal.RowCounts;
import assent.jta.internal.UpdatedTables;
import assent.jta.internal.cluster.Children;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.sql.Catalog;
import assent.jta.internal.sql.StatementWatch;
import assent.jta.internal.sql.WriteWatch;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * The tables and locks that one branch has used, and the writes that it may have missed. PostgreSQL's locks name the
 * tables, also behind views, functions and triggers. MariaDB and MySQL do not list theirs, so the words of the statements
 * stand in for them, if the {@link Catalog} allows that.
 */
public final class TableWatch {
    private static final String TABLES = "select relnamespace::regnamespace || '.' || relname, "
            + "bool_or(mode not in ('AccessShareLock', 'RowShareLock')) from pg_catalog.pg_locks "
            + "join pg_catalog.pg_class c on c.oid = relation where pid = pg_backend_pid() and relkind in ('r', 'p', 'f') "
            + "and relnamespace <> 'pg_catalog'::regnamespace and not starts_with(relname, 'assent_') group by 1";
    private static final String CHANGED_TABLES = "select from pg_catalog.pg_locks join pg_catalog.pg_class c on c.oid = relation "
            + "where pid = pg_backend_pid() and mode not in ('AccessShareLock', 'RowShareLock') "
            + "and not starts_with(relname, 'assent_') and (relkind = 'f' or not current_setting('track_counts')::bool "
            + "or relkind = 'r' and pg_stat_get_xact_tuples_inserted(c.oid) + pg_stat_get_xact_tuples_updated(c.oid) "
            + "+ pg_stat_get_xact_tuples_deleted(c.oid) > 0)";
    private static final String WITHOUT_TRANSACTIONS = "select 1 from information_schema.tables join information_schema.engines "
            + "using (engine) where table_schema = database() and table_name = ? and table_type = 'BASE TABLE' "
            + "and transactions = 'NO'";
    private static final String FOREIGN_KEY_VIOLATION = "23503";
    private static final int STATEMENTS_MAX = 1000;
    private static final Pattern DELETION = Pattern.compile("(?i)\\bdelete\\s");
    /** MariaDB and MySQL count the rows of all its tables together. */
    private static final Pattern JOINED_UPDATE = Pattern.compile(Jdbc.LEADING + "update\\b[^=]*?(?:,|\\bjoin\\b)");
    private static final Pattern TEMPORARY = Pattern.compile(Jdbc.LEADING + "(?:create|drop)\\s+(?:or\\s+replace\\s+)?temporary");
    /** These two forms only spare a warning: such a write or locking query waits for a row that it would otherwise miss. */
    private static final Pattern PLAIN_INSERT = Pattern.compile(Jdbc.LEADING + "insert\\b(?!.*\\b(?:select|ignore)\\b)");
    private static final Pattern SIMPLE_CHANGE = Pattern.compile(Jdbc.LEADING
            + "(?:update|(?:delete\\s+|select\\b(?!.*\\bselect\\b).*?\\b)from)\\s+"
            + "[`\"]?(\\w+)[`\"]?\\s(?!.*\\b(?:select|from|using|join|or)\\b).*?\\bwhere(\\s.*)");

    /** A condition that compares a column with one value. */
    private static final Pattern COMPARISON =
            Pattern.compile("(?U)(?:^|\\band)\\s+(?:\\w+\\.)?[`\"]?(\\w+)[`\"]?\\s*=\\s*[?\\d']");
    private static final Pattern LOCKS =
            Pattern.compile("(?i)for (?:no key )?update|for share|share mode|(?:un|_)lock\\w*\\s*\\(");
    /** MariaDB and MySQL release shared locks at the prepare, and the locks of a session at its end. */
    private static final Pattern MYSQL_BRIEF_LOCKS = Pattern.compile("(?i)(for share|share mode)|\\bget_lock");
    private static final Pattern POSTGRESQL_BRIEF_LOCKS = Pattern.compile("(?i)advisory_unlock");
    private static final Pattern LOCAL_SETTING = Pattern.compile(Jdbc.LEADING + "(?:set\\s+local\\b|select.*set_config.*true)");
    /** This too only spares a warning: a query without such a name calls no function that could write. */
    private static final Pattern MAY_CALL = Pattern.compile(
            "(?i)\\b(?!(?:in|any|and|or|not|on|where|from|join|exists|count|sum|min|max|coalesce)\\b)\\w++[`\"]?\\s*+\\(");
    private static final Pattern BEGINS_AT = Pattern.compile("assent_at[._](?:begin|enter)\\b", Pattern.CASE_INSENSITIVE);
    private static final Pattern NOTIFY = Pattern.compile("(?i)^\\s*notify\\s|\\bpg_notify\\s*\\(");
    private static final String EXPLICIT_LOCKS = "select from pg_catalog.pg_locks where pid = pg_backend_pid() and (locktype = "
            + "'advisory' or mode in ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock') and locktype = 'relation') "
            + "and current_setting('transaction_read_only') = 'off'";

    final MissedIncrements increments = new MissedIncrements();
    public final UpdatedTables updatedTables = new UpdatedTables();
    private final AssentJta jta;
    private final UnseenWrites unseen;
    private final Session session;
    private final GlobalTransaction transaction;
    private final Resource resource;
    /** Null unless it is at MariaDB or MySQL. */
    private final WriteWatch writeWatch;
    /** The checksums of the writes that were hidden when a statement searched for rows. */
    private final Set<String> missed = ConcurrentHashMap.newKeySet();
    /** Those statements. Their words stand in for the tables where the server cannot list those. */
    private final Set<String> searches = ConcurrentHashMap.newKeySet();
    /** At MariaDB or MySQL, or in a step: the statements that may have written. */
    private final Set<String> writeStatements = new HashSet<>();
    /** PostgreSQL: the same for the statements that search no rows themselves, and the tables that those name. */
    private final Set<String> missedByTriggers = new HashSet<>();
    private final Set<String> targets = new HashSet<>();
    /** MariaDB and MySQL: those that the writes of a joined request name. */
    private final Set<String> changedTables = new HashSet<>();
    /** The tables of its simple locking queries. Any other lock counts as {@link UnseenWrites#ANY}. */
    private final Set<String> lockedTables = new HashSet<>();
    /** Those of them that it has not written since, so that the lock may be meant for another database. */
    private final Set<String> unusedLocks = new HashSet<>();
    /** In a step: the tables that it has written. */
    private final Map<String, RowCounts> writtenTables = new HashMap<>();
    /** The checksums of the tables that steps of other services have written since it may have taken a snapshot. */
    private final Set<String> staleTables = new HashSet<>();
    private StepTransactions.Changes changes = new StepTransactions.Changes(0, 0, false, 0, false, Map.of(), Set.of());
    private long statements;
    /** PostgreSQL's response since the last statement, or null. */
    private Map<String, Boolean> locks;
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
    private boolean hasChangedRows;
    private long writes;
    private boolean hasTemporaryTable;
    private boolean hasCountedRows;
    private boolean hasMissedRows;
    private boolean hasCalledAt;
    private boolean hasCalledRoutine;
    private boolean hasNotified;
    private boolean hasCalledFunction;
    private boolean hasLocked;
    private boolean hasBriefLock;
    private boolean hasSharedLock;
    /** Another branch has taken a lock since this one's first query without a lock. */
    private boolean isBehindLock;
    private boolean hasPlainQuery;
    /** The other branches that have read without a lock of their own while this one held locks, also those of its writes. */
    private final Set<TableWatch> readUnderLocks = new HashSet<>();

    /** The columns are in lower case. */
    public record UniqueKey(Set<String> columns, boolean isPartial) {
    }

    TableWatch(AssentJta jta, Session session, GlobalTransaction transaction, Resource resource, WriteWatch writeWatch) {
        this.jta = jta;
        this.unseen = jta.unseenWrites();
        this.session = session;
        this.transaction = transaction;
        this.resource = resource;
        this.writeWatch = writeWatch;
    }

    static boolean mayCallFunction(String sql) {
        return sql != null && MAY_CALL.matcher(sql).find();
    }

    static boolean takesLock(String query) {
        return query != null && LOCKS.matcher(query).find();
    }

    static boolean isPlainInsert(String sql) {
        return sql != null && PLAIN_INSERT.matcher(sql).lookingAt();
    }

    /** MariaDB and MySQL, in a joined request. The server reports the creation of a temporary table like such a change. */
    boolean hasIrreversibleChanges() throws SQLException {
        if (!hasTemporaryTable) {
            return session.hasIrreversibleChanges();
        }
        try (PreparedStatement statement = session.driver.prepareStatement(WITHOUT_TRANSACTIONS)) {
            for (String table : changedTables) {
                statement.setString(1, table);
                if (session.run(statement, statement::executeQuery).next()) {
                    return true;
                }
            }
        }
        return false;
    }

    public long countWrites() {
        return writes;
    }

    public long countStatements() {
        return statements;
    }

    /** Call it after each statement of the application. {@code result} is null after an error. */
    void noteStatement(String sql, Object result) throws SQLException {
        statements++;
        locks = null;
        boolean isQuery = result instanceof ResultSet || Boolean.TRUE.equals(result);
        boolean changes = result != null && Jdbc.seemsToWrite(sql, result) && !StatementWatch.isControl(sql);
        if ((session.isMysql() || transaction.completion.step() != null)
                && (changes || !isQuery || sql == null || sql.indexOf(';') >= 0)) {
            addStatement(writeStatements, sql);
        }
        if (result == null) {
            increments.noteResult(OwnSql.find() == null && transaction.completion.step() == null ? sql : null, null);
            return;
        }
        firstQuery = hasQueried ? firstQuery : transaction.findBoundary();
        hasQueried |= isQuery;
        hasChangedRows |= changes;
        updatedTables.noteResult(sql, result);
        writes += changes ? 1 : 0;
        hasTemporaryTable |= session.isMysql() && sql != null && TEMPORARY.matcher(sql).lookingAt();
        hasCountedRows |= changes && !isQuery;
        hasMissedRows |= !changes && transaction.completion.isNested() && Jdbc.startsWithWrite(sql);
        if (!hasCalledAt && sql != null && (session.isMysql() || sql.contains("assent_at.")) && BEGINS_AT.matcher(sql).find()) {
            noteAtBranch();
        }
        hasCalledRoutine = hasCalledRoutine || AtCheck.callsRoutine(sql);
        hasNotified |= session.isPostgresql() && sql != null && (sql.contains("notify") || sql.contains("NOTIFY"))
                && NOTIFY.matcher(sql).find();
        if (changes && transaction.completion.isNested()) {
            jta.framework().noteJoinedWrite();
            Matcher target = Jdbc.TARGET.matcher(String.valueOf(sql));
            if (session.isMysql() && target.lookingAt()) {
                changedTables.add(target.group(2));
            }
        }
        if (OwnSql.find() != null || unseen.findSuspendedRequest(transaction) != null && UnseenWrites.isAllocatingIds()) {
            return;
        }
        if (transaction.completion.step() != null && (changes || Jdbc.startsWithWrite(sql))) {
            boolean isJoin = JOINED_UPDATE.matcher(String.valueOf(sql)).lookingAt();
            noteChange(Jdbc.TARGET.matcher(String.valueOf(sql)), changes, isJoin ? null : result);
        } else if (transaction.completion.step() == null) {
            increments.noteResult(sql, result);
        }
        boolean takesLock = isQuery && takesLock(sql);
        transaction.countStatement(isQuery && !changes && !takesLock && transaction.completion.isNested() && sql != null
                && !MAY_CALL.matcher(sql).find());
        hasCalledFunction = hasCalledFunction || transaction.completion.step() != null && sql != null
                && MAY_CALL.matcher(sql).find();
        hasLocked |= takesLock;
        if (takesLock) {
            Matcher query = SIMPLE_CHANGE.matcher(sql);
            String table = query.matches() ? query.group(1).toLowerCase(Locale.ROOT) : UnseenWrites.ANY;
            if (lockedTables.add(table)) {
                unusedLocks.add(table);
            }
        } else if (changes && !unusedLocks.isEmpty()) {
            Matcher target = Jdbc.TARGET.matcher(String.valueOf(sql));
            if (target.lookingAt()) {
                unusedLocks.remove(target.group(2).toLowerCase(Locale.ROOT));
            }
        }
        checkSnapshot(sql, takesLock, isQuery && !changes);
        if (takesLock && sql.contains("pg_try_advisory") && !unseen.listHidden(transaction).isEmpty()) {
            unseen.warn(DoubtfulWork.LOCKS, "a statement tries a lock at " + resource.name() + " that another "
                    + "request of its transaction may hold until the commit, so it may skip its work. Do both in one request");
        }
        if (hasLocked && sql != null) {
            Matcher brief = (session.isPostgresql() ? POSTGRESQL_BRIEF_LOCKS : MYSQL_BRIEF_LOCKS).matcher(sql);
            if (brief.find()) {
                hasBriefLock = true;
                hasSharedLock |= session.isMysql() && brief.group(1) != null;
            }
        }
        hasQueriedAgain |= isQuery && !takesLock && (firstQuery < transaction.findBoundary() || hasLaterWrite);
        if (transaction.completion.isNested() && session.isPostgresql() && sql != null
                && LOCAL_SETTING.matcher(sql).lookingAt()) {
            lastSetting = transaction.findBoundary();
        }
        usedOldSetting |= lastSetting < transaction.findBoundary();
        if (changes) {
            unseen.noteWrite(transaction, resource);
        }
        Children children = transaction.completion.children();
        if ((transaction.completion.branches().size() > 1 || children.hasWrites()) && !takesLock
                && readsRows(sql, isQuery && !changes)) {
            children.recordRead();
            for (TableWatch other : transaction.listTableWatches()) {
                if (other != this && (other.hasLocked || other.hasChangedRows)) {
                    other.readUnderLocks.add(this);
                }
            }
        }
        Set<String> hidden = unseen.listHidden(transaction);
        if (!hidden.isEmpty() && !isPlainInsert(sql) && !StatementWatch.isControl(sql)
                && !locksRowByKey(sql, result, takesLock)) {
            missed.addAll(hidden);
            addStatement(searches, sql);
        } else if (!hidden.isEmpty() && session.isPostgresql()) {
            Matcher target = Jdbc.TARGET.matcher(sql);
            if (target.lookingAt()) {
                missedByTriggers.addAll(hidden);
                targets.add(target.group(2).toLowerCase(Locale.ROOT));
            }
        }
    }

    private static void addStatement(Set<String> statements, String sql) {
        statements.add(sql == null || statements.size() >= STATEMENTS_MAX && !statements.contains(sql) ? Catalog.UNKNOWN : sql);
    }

    public void noteRemoteSteps(Set<String> checksums) {
        Pool.Lease lease = transaction.completion.findLease(resource);
        if (session.isPostgresql() ? statements > 0 || lease != null && lease.hasFence() : hasPlainQuery) {
            staleTables.addAll(checksums);
        }
    }

    private void checkStaleTables(String query) throws SQLException {
        for (String word : staleTables.isEmpty() ? List.<String>of() : UnseenWrites.listWords(query)) {
            if (staleTables.remove(UnseenWrites.hashByDatabase(resource, session, word)) && keepsSnapshot()) {
                unseen.prepareWarning("a step of another service has written the table " + word + ", which its caller then reads "
                        + "at " + resource.name() + " from an older snapshot. Return what the caller needs, or give the caller "
                        + "the isolation level READ_COMMITTED").run();
            }
        }
    }

    private void checkSnapshot(String sql, boolean takesLock, boolean isQuery) throws SQLException {
        if (takesLock) {
            transaction.listTableWatches().forEach(other -> other.isBehindLock |= other != this && other.hasPlainQuery);
        } else if (isQuery) {
            checkStaleTables(sql);
            boolean isStale = isBehindLock && keepsSnapshot();
            hasPlainQuery = true;
            isBehindLock = false;
            if (isStale) {
                jta.reportListedDoubt(DoubtfulWork.LOCKS, "a transaction locks a row in another database, and then reads "
                        + resource.name() + " from a snapshot that is older than the lock, so it misses the work of the lock's "
                        + "previous holder. Take the lock before the first read, or read with SELECT FOR UPDATE");
            }
        }
    }

    /** A write reads too, unless it is a simple one, which waits for the locks of its rows. */
    private static boolean readsRows(String sql, boolean isQuery) {
        return isQuery || Jdbc.startsWithWrite(sql) && !isPlainInsert(sql) && !SIMPLE_CHANGE.matcher(sql).matches();
    }

    private void noteChange(Matcher target, boolean foundRows, Object result) {
        boolean named = target.lookingAt();
        long table = named ? StepTransactions.Changes.hashTable(target.group(2)) : StepTransactions.Changes.ALL;
        long bit = foundRows ? table : 0;
        boolean missed = !foundRows && named && target.group(1) == null;
        boolean deletes = named && DELETION.matcher(target.group()).find();
        if (named && foundRows) {
            writtenTables.merge(target.group(2).toLowerCase(Locale.ROOT),
                    RowCounts.countRows(target.group(1) != null, deletes, result), RowCounts::addCounts);
        }
        changes = new StepTransactions.Changes(changes.written() | bit,
                changes.modified() | (named && target.group(1) == null ? bit : 0),
                changes.missedRows() || missed,
                named && target.group(1) != null ? changes.missedUpdates() & ~table // the second half of an upsert
                        : changes.missedUpdates() | (missed && !deletes ? table : 0),
                false, writtenTables, writeStatements);
    }

    /** Of a step or callback. Its queries may have written anything, unless a statement has evidently changed rows. */
    StepTransactions.Changes getChanges() {
        return hasQueried && changes.written() == 0 && !changes.missedRows() || session.isExposed()
                ? new StepTransactions.Changes(StepTransactions.Changes.ALL, 0, false, 0,
                        !hasCalledFunction && !session.isExposed(), Map.of(), Set.of()) : changes;
    }

    public boolean hasChangedRows() {
        return hasChangedRows;
    }

    /** In a joined request. The server knows of a function's writes, but also counts a statement that has matched no row. */
    public boolean mayHaveChangedRows() {
        return hasChangedRows || (!hasMissedRows || session.isExposed()) && !listWrites().isEmpty();
    }

    /** PostgreSQL: whether only queries seem to have written, and its counts, which may include earlier work, deny that. */
    boolean hasOnlyEmptyQueries() throws SQLException {
        if (hasCountedRows || !session.isPostgresql() || session.isExposed()) {
            return false;
        }
        try (PreparedStatement statement = session.driver.prepareStatement(CHANGED_TABLES)) {
            return !session.run(statement, statement::executeQuery).next();
        }
    }

    void noteAtBranch() {
        hasCalledAt = true;
        AtCheck.noteBegin(transaction);
    }

    /** Only calls that follow the begin of an AT branch in its thread count. */
    boolean hasCalledRoutine() {
        return hasCalledRoutine;
    }

    /** The branch commits before the decision, because it is {@code what}. */
    void checkNotifications(String what) {
        if (hasNotified) {
            jta.doubtPolicy().doubtCommit(DoubtfulWork.SEPARATE_WRITES, what + " runs NOTIFY at " + resource.name()
                    + ", which is delivered even if the transaction rolls back. Use the outbox");
        }
    }

    /** Whether a statement has named a routine that begins an AT branch, or the session has shown one. */
    boolean hasCalledAt() {
        return hasCalledAt;
    }

    public boolean hasLocked() {
        return hasLocked;
    }

    Set<String> listLockedTables() {
        return lockedTables;
    }

    boolean mayHaveLocked(String table) {
        return lockedTables.contains(table) || lockedTables.contains(UnseenWrites.ANY);
    }

    void noteLaterWrite() {
        hasLaterWrite |= hasQueried;
    }

    /** How likely its locks protect work in another database, from 0 to 2. */
    int rankLocks() {
        return hasLocked ? 2 : readUnderLocks.isEmpty() ? 0 : 1;
    }

    /** Whether its next lock holder would read what {@code other} writes, so that it must commit after that branch. */
    boolean guards(TableWatch other) {
        return other.hasChangedRows && readUnderLocks.contains(other);
    }

    /** Whether it holds a lock that PostgreSQL grants without a transaction id. */
    boolean holdsExplicitLock() throws SQLException {
        if (!session.isPostgresql() || statements == 0 && !session.isExposed()) {
            return false;
        }
        try (PreparedStatement statement = session.driver.prepareStatement(EXPLICIT_LOCKS)) {
            return session.run(statement, statement::executeQuery).next();
        }
    }

    void reportLock() {
        unseen.report("a joined request takes a lock at " + resource.name() + " that ends before its caller commits, so the "
                + "lock's next holder misses its writes. Use SELECT FOR UPDATE in the database that the request writes");
    }

    boolean keepsSnapshot() throws SQLException {
        return readIsolation() >= Connection.TRANSACTION_REPEATABLE_READ;
    }

    public int readIsolation() throws SQLException {
        return session.driver.getTransactionIsolation();
    }

    /** For each table that it has used, whether it has written. Only PostgreSQL needs no {@code wrote}. */
    Map<String, Boolean> listTables(boolean wrote) throws SQLException {
        if (!session.isPostgresql()) {
            return Map.of(UnseenWrites.ANY, wrote);
        } else if (locks == null || session.isExposed()) {
            Map<String, Boolean> tables = new HashMap<>();
            try (PreparedStatement statement = session.driver.prepareStatement(TABLES)) {
                for (ResultSet rows = session.run(statement, statement::executeQuery); rows.next();) {
                    tables.put(rows.getString(1), rows.getBoolean(2));
                }
            }
            locks = tables;
        }
        return locks;
    }

    /** The checksums of the tables that it has written so far. */
    List<String> listWrites() {
        List<String> checksums = new ArrayList<>();
        try {
            // The application may be using the driver, as for COPY, which admits no other statement.
            Map<String, Boolean> tables = session.isExposed() ? Map.of(UnseenWrites.ANY, true) : statements == 0 ? Map.of()
                    : listTables(writeWatch == null || writeWatch.hasWritten());
            for (Map.Entry<String, Boolean> table : tables.entrySet()) {
                for (String name : !table.getValue() ? Set.<String>of() : session.isMysql() ? listWrittenNames()
                        : Set.of(removeSchema(table.getKey()))) {
                    checksums.addAll(UnseenWrites.listChecksums(resource, session, name));
                }
            }
        } catch (SQLException e) { // the transaction is aborted, or a result is being streamed
            checksums.add(UnseenWrites.ANY);
        }
        return checksums;
    }

    /** MariaDB and MySQL. A statement may write any table that it names. */
    private Set<String> listWrittenNames() {
        if (resource.catalog.explainHiddenTables(session, writeStatements) != null) {
            return Set.of(UnseenWrites.ANY);
        }
        resource.catalog.recheck(null);
        Set<String> names = new HashSet<>();
        for (String sql : writeStatements) {
            Matcher target = Jdbc.TARGET.matcher(sql);
            String table = target.lookingAt() ? target.group(2) : null;
            if (table != null) { // it may be newer than the catalog
                names.add(table);
            }
            // A column of an insert may have the name of a table.
            if (table == null || !resource.catalog.hasTable(table) || !isPlainInsert(sql) || sql.indexOf(';') >= 0) {
                UnseenWrites.listWords(sql).stream().filter(resource.catalog::hasTable).forEach(names::add);
            }
        }
        names.add(names.isEmpty() ? UnseenWrites.ANY : UnseenWrites.SOME);
        return names;
    }

    /** Whether it may have used a table that another part of the transaction has written. It reports nothing. */
    public boolean mayHaveMissedWrite() {
        try {
            return session.isExposed() || !missed.isEmpty()
                    && unseen.findHidden(missed, resource, session, listUsedNames(), listUncheckedSearches()) != null;
        } catch (SQLException e) { // the transaction is aborted
            return true;
        }
    }

    private Set<String> listUsedNames() throws SQLException {
        return listTables(false).keySet().stream().map(TableWatch::removeSchema).collect(Collectors.toSet());
    }

    /** Those whose tables the server does not list. */
    private Set<String> listUncheckedSearches() {
        return session.isPostgresql() ? Set.of() : searches;
    }

    /** PostgreSQL's message names the table in which a foreign key has found no row. */
    void noteError(SQLException error) {
        if (error != null && FOREIGN_KEY_VIOLATION.equals(error.getSQLState())) {
            missed.addAll(unseen.listHidden(transaction));
            addStatement(searches, error.getMessage());
        }
    }

    /** Call it before a rollback, on any thread. The application may have failed because it has missed a row. */
    void explainRollback() {
        try {
            String place = missed.isEmpty() ? null : unseen.findHidden(missed, resource, session, List.of(), searches);
            if (place != null) {
                unseen.warnOfFailure(place);
            }
        } catch (SQLException e) {
            AssentJta.LOG.log(Level.DEBUG, "Cannot compare the tables of a failed transaction", e);
        }
    }

    /** Call it after the application's last statement. It throws if a doubt is to be refused. */
    void verify(boolean wrote) throws SQLException {
        if (session.isExposed()) {
            missed.addAll(unseen.listHidden(transaction));
        }
        if (!missed.isEmpty() && !listUsedNames().isEmpty()) {
            unseen.compare(missed, resource, session, listUsedNames(), listUncheckedSearches());
        }
        List<String> indirect = missedByTriggers.isEmpty() ? List.of() : listTables(wrote).entrySet().stream()
                .filter(Map.Entry::getValue).map(table -> removeSchema(table.getKey()))
                .filter(table -> !targets.contains(table.toLowerCase(Locale.ROOT))).toList();
        if (!indirect.isEmpty()) {
            unseen.compare(missedByTriggers, resource, session, indirect, List.of());
        }
        List<String> writes = wrote && transaction.completion.isNested() ? listWrites() : List.of();
        if (transaction.completion.isNested()) {
            verifyRequest(!writes.isEmpty());
            if (hasLocked && transaction.completion.children().mustCommitFirst()) {
                unseen.warn(DoubtfulWork.LOCKS, transaction, "may rely on its locks at " + resource.name() + " for a write in "
                        + "another service, but the cluster commits them in any order. Lock the rows in that service");
            }
        } else if (hasBriefLock && !transaction.votedWrites.isEmpty()) {
            unseen.warn(DoubtfulWork.LOCKS, "a caller's lock at " + resource.name() + " ends before its requests commit, so the "
                    + "lock's next holder misses their writes. Lock the rows in the called service");
        } else if (hasSharedLock && writesElsewhere()) {
            unseen.warn(DoubtfulWork.LOCKS, "a shared lock at " + resource.name() + " ends at the prepare, so the lock's next "
                    + "holder misses the writes in another database. Use SELECT FOR UPDATE");
        }
        if (!writes.isEmpty()) {
            transaction.votedWrites.addAll(writes);
            unseen.checkCaches();
        }
    }

    private boolean writesElsewhere() {
        return transaction.listTableWatches().stream().anyMatch(each -> each != this && each.hasChangedRows);
    }

    /** A request that writes commits later than its methods end, and whatever ends with a commit outlives them. */
    private void verifyRequest(boolean wrote) throws SQLException {
        boolean writesElsewhere = writesElsewhere();
        if (!wrote && !hasChangedRows && !writesElsewhere) {
            return;
        }
        if (hasBriefLock || hasLocked && !wrote && !session.isPostgresql()) {
            reportLock();
        } else if (writesElsewhere && !(unusedLocks.isEmpty() && readUnderLocks.isEmpty())) {
            unseen.warn(DoubtfulWork.LOCKS, transaction, "may rely on its locks at " + resource.name() + " for a write in "
                    + "another database, but the cluster commits them in any order. Lock each row in its own database");
        }
        if (hasQueriedAgain && (hasLaterWrite || !session.isPostgresql() || transaction.isolation() != null) && keepsSnapshot()) {
            unseen.report("a joined request reads " + resource.name() + " from the snapshot of an earlier method or query, and "
                    + "so may return or store outdated values. Make the handler one @Transactional method that locks its "
                    + "rows, or give the database the isolation level READ COMMITTED");
        } else if (usedOldSetting) {
            unseen.report("a joined request uses " + resource.name() + " with the SET LOCAL of an earlier method, which lasts "
                    + "until the request ends. Repeat the setting in each method");
        } else if (transaction.countLocalTransactions() > 1 && transaction.route != null) {
            unseen.warn(DoubtfulWork.LOCAL_TRANSACTIONS, transaction, "writes, and has several local transactions. They become "
                    + "one that commits with the caller, so snapshots, settings, locks, caches and now() last from one into the "
                    + "next. Make the handler one @Transactional method, or use declared steps");
        }
        if (transaction.usesCache || jta.framework().hasCache()) {
            unseen.warn(DoubtfulWork.CACHES, transaction, "writes, but Spring's caches neither wait for the commit nor roll "
                    + "back. Do not cache what joined requests change");
        }
    }

    private static String removeSchema(String table) {
        return table.substring(table.lastIndexOf('.') + 1);
    }

    private boolean locksRowByKey(String sql, Object result, boolean takesLock) throws SQLException {
        boolean foundRow = result instanceof int[] counts ? Arrays.stream(counts).allMatch(count -> count == 1)
                : result instanceof ResultSet rows ? takesLock && !MAY_CALL.matcher(sql).find() && hasRow(rows)
                : result instanceof Number count && count.longValue() == 1;
        Matcher change = SIMPLE_CHANGE.matcher(sql == null ? "" : sql);
        if (!foundRow || !change.matches() || takesLock && sql.substring(change.end(1), change.start(2)).contains(",")) {
            return false;
        }
        List<String> compared = COMPARISON.matcher(change.group(2).toLowerCase(Locale.ROOT)).results()
                .map(found -> found.group(1)).toList();
        return listUniqueKeys(change.group(1)).stream().anyMatch(key -> !key.isPartial && compared.containsAll(key.columns));
    }

    /** With a fetch size, MySQL's driver does not know yet, and the connection admits no query for the key. */
    private boolean hasRow(ResultSet rows) throws SQLException {
        return (session.isPostgresql() || session.isMysql() && rows.getStatement().getFetchSize() == 0) && rows.isBeforeFirst();
    }

    Collection<UniqueKey> listUniqueKeys(String table) throws SQLException {
        if (!resource.uniqueKeys.containsKey(table)) {
            Map<String, UniqueKey> keys = new HashMap<>();
            Connection driver = session.driver;
            try (ResultSet rows = driver.getMetaData().getIndexInfo(driver.getCatalog(), null, table, true, true)) {
                while (rows.next()) {
                    boolean isPartial = session.isPostgresql() && rows.getString("FILTER_CONDITION") != null;
                    keys.computeIfAbsent(rows.getString("INDEX_NAME"), same -> new UniqueKey(new HashSet<>(), isPartial))
                            .columns.add(String.valueOf(rows.getString("COLUMN_NAME")).toLowerCase(Locale.ROOT));
                }
            }
            resource.uniqueKeys.put(table, keys.values());
        }
        return resource.uniqueKeys.get(table);
    }
}
