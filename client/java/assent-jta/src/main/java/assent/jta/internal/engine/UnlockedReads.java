package assent.jta.internal.engine;

import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.Jdbc;
import assent.jta.internal.MissedIncrements;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.sql.StatementWatch;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Types;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Warns of a joined request whose write depends on a read without a lock, while another transaction is prepared. No lock of the
 * application protects that read, because it ends before the caller's commit. The server is asked only about the tables that an
 * earlier request has changed in that way. A step or callback that overwrites such a number always causes a warning, because
 * callbacks run outside the locks of their callers.
 */
final class UnlockedReads {
    private static final String PREPARED_WRITES = "select from pg_catalog.pg_locks join pg_catalog.pg_class c "
            + "on c.oid = relation where pid is null and mode = 'RowExclusiveLock' and lower(relname) = ? "
            + "and database = (select oid from pg_catalog.pg_database where datname = current_database()) limit 1";
    private static final Pattern QUERY = Pattern.compile(Jdbc.LEADING + "select\\b");
    private static final Pattern UPDATE = Pattern.compile(Jdbc.LEADING + "update\\b.*?\\bset\\b(.*?)\\bwhere\\b(.*)");
    private static final Pattern ASSIGNMENT = Pattern.compile("\\b(\\w++)[`\"]?\\s*+=");
    private static final Pattern UPSERT =
            Pattern.compile("(?s).*?\\b(?:do\\s+update\\s+set|duplicate\\s+key\\s+update)\\b(?!.*\\bwhere\\b)(.*)");
    /** A column that gets exactly a parameter, or the value of an upsert's row. */
    private static final Pattern PARAMETER = Pattern.compile(ASSIGNMENT
            + "\\s*+(?:\\?|(?:values\\s*\\(|excluded\\.|new\\.)[`\"]?\\1\\b[`\")]*+)\\s*+(?![-+*/])");
    private static final Set<Integer> NUMBERS = Set.of(Types.INTEGER, Types.BIGINT, Types.NUMERIC, Types.DECIMAL, Types.DOUBLE);
    private static final Pattern ALL_COLUMNS = Pattern.compile("[\\s.,]\\*\\s*(?:,|from\\b)");
    private static final int QUERIES_MAX = 100;
    /** From here to Hibernate's flush, whose entities have a check of their own. */
    private static final int FLUSH_FRAMES = 50;

    private final DoubtPolicy doubts;
    private final Session session;
    private final Resource resource;
    private final TableWatch tables;
    /** In lower case. */
    private final Set<String> queries = new HashSet<>();
    /** By table, whether another change was prepared at the first read. */
    private final Map<String, Boolean> contention = new HashMap<>();

    UnlockedReads(DoubtPolicy doubts, Session session, Resource resource, TableWatch tables) {
        this.doubts = doubts;
        this.session = session;
        this.resource = resource;
        this.tables = tables;
    }

    /** Call it before each statement. {@code step} is null in a joined request. A lock on any row may protect the values. */
    void prepareStatement(String sql, LocalStep step) throws SQLException {
        String text = sql == null ? "" : sql.toLowerCase(Locale.ROOT);
        if (!QUERY.matcher(text).lookingAt()) {
            checkWrite(text, step);
        } else if (TableWatch.takesLock(text)) {
            queries.clear();
        } else if (step != null) {
            recordQuery(text, tables.getChanges().modified() != 0);
        } else if (recordQuery(text, tables.hasChangedRows())) {
            for (String table : resource.checkedTables) {
                if (!contention.containsKey(table) && !StatementWatch.needsNeighbour(text)
                        && UnseenWrites.listWords(text).contains(table)) {
                    contention.put(table, hasPreparedWrite(table));
                }
            }
        }
    }

    /** Returns whether the query is new, and neither a lock nor a write may protect it. */
    private boolean recordQuery(String text, boolean hasWritten) {
        return !tables.hasLocked() && !hasWritten && queries.size() < QUERIES_MAX && queries.add(text);
    }

    private void checkWrite(String text, LocalStep step) throws SQLException {
        Matcher target = Jdbc.TARGET.matcher(text);
        if (queries.isEmpty() || !target.lookingAt()) {
            return;
        }
        String table = target.group(2);
        boolean inserts = target.group(1) != null;
        List<String> reads = queries.stream().filter(query -> UnseenWrites.listWords(query).contains(table)).toList();
        if (reads.isEmpty() || !inserts && !updatesReadValue(text, reads)) {
            return;
        }
        if (step != null) {
            Matcher changes = (inserts ? UPSERT : UPDATE).matcher(text);
            if (changes.matches() && overwritesNumber(table, changes.group(1), reads)
                    && !(session.isPostgresql() && tables.keepsSnapshot())) { // then a concurrent change fails the update
                step.doubt().doubtCommit("it or its callback reads a number of " + table + " without a lock and then overwrites "
                        + "it, so it may lose a concurrent change. Add to the column in SQL, or read it with SELECT FOR UPDATE");
            }
            return;
        }
        resource.checkedTables.add(table);
        if (contention.getOrDefault(table, false) && !(inserts && searchesUniqueKeys(table, reads))) {
            doubts.doubtCommit(DoubtfulWork.LOCKS, "a joined request " + (inserts ? "inserts" : "changes")
                    + " a row of " + table + " at " + resource.name() + ", which it has read without a lock while another "
                    + "transaction was prepared. A lock of the application ends before that commit. " + (inserts
                    ? "Rely on a unique key, or first lock a row" : "Read the row with SELECT FOR UPDATE"));
        }
    }

    /** A condition on a changed column, such as a version, protects the update. An addition rarely has a limit. */
    private static boolean updatesReadValue(String text, List<String> reads) {
        Matcher update = UPDATE.matcher(text);
        List<String> assigned = update.matches() ? listNames(ASSIGNMENT, update.group(1)) : List.of();
        if (assigned.isEmpty() || UnseenWrites.listWords(update.group(2)).stream().anyMatch(assigned::contains)) {
            return false;
        }
        List<MatchResult> increments = MissedIncrements.INCREMENT.matcher(update.group(1)).results().toList();
        return reads.stream().anyMatch(query -> increments.isEmpty()
                ? assigned.stream().anyMatch(column -> readsColumn(query, column))
                : increments.stream().anyMatch(found -> found.group(2).equals("-") ? readsColumn(query, found.group(1))
                        : query.indexOf(',') < 0 && UnseenWrites.listWords(query).contains(found.group(1))))
                && !Jdbc.isCalledBy(FLUSH_FRAMES, frame -> frame.getClassName().endsWith(".ActionQueue"));
    }

    /** Another value, such as a status, rarely derives from the old one. */
    private boolean overwritesNumber(String table, String changes, List<String> reads) throws SQLException {
        if (!resource.numericColumns.containsKey(table)) {
            Set<String> names = new HashSet<>();
            try (ResultSet columns = session.driver.getMetaData().getColumns(session.driver.getCatalog(), null, table, null)) {
                while (columns.next()) {
                    if (NUMBERS.contains(columns.getInt("DATA_TYPE"))) {
                        names.add(columns.getString("COLUMN_NAME").toLowerCase(Locale.ROOT));
                    }
                }
            }
            resource.numericColumns.put(table, names);
        }
        return listNames(PARAMETER, changes).stream().filter(resource.numericColumns.get(table)::contains)
                .anyMatch(column -> reads.stream().anyMatch(query -> readsColumn(query, column)));
    }

    private static boolean readsColumn(String query, String column) {
        return UnseenWrites.listWords(query).contains(column) || ALL_COLUMNS.matcher(query).find();
    }

    /** Whether each query compares all columns of a unique index, which then refuses the row that the query has missed. */
    private boolean searchesUniqueKeys(String table, List<String> reads) throws SQLException {
        for (String query : reads) {
            List<String> compared = listNames(ASSIGNMENT, query.substring(Math.max(0, query.lastIndexOf("where"))));
            if (tables.listUniqueKeys(table).stream().noneMatch(key -> compared.containsAll(key.columns()))) {
                return false;
            }
        }
        return true;
    }

    private static List<String> listNames(Pattern pattern, String text) {
        return pattern.matcher(text).results().map(found -> found.group(1)).toList();
    }

    /** MariaDB and MySQL do not name the tables, and MySQL demands a privilege. */
    private boolean hasPreparedWrite(String table) throws SQLException {
        try (PreparedStatement statement = session.driver.prepareStatement(session.isMysql() ? "xa recover" : PREPARED_WRITES)) {
            if (session.isPostgresql()) {
                statement.setString(1, table);
            }
            return session.run(statement, statement::executeQuery).next();
        } catch (SQLException e) {
            if (session.isPostgresql()) { // the transaction is aborted
                throw e;
            }
            return false;
        }
    }
}
