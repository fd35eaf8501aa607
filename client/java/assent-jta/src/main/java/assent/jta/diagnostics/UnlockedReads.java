package assent.jta.diagnostics;

import assent.jta.internal.Jdbc;
import assent.jta.internal.SqlText;
import assent.jta.internal.engine.Session;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Types;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Finds a step or callback that overwrites a number which it has read without a lock. Callbacks run outside their callers'
 * locks.
 */
final class UnlockedReads {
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
    /** From here to Hibernate's flush, whose entities have a check of their own. */
    private static final int FLUSH_FRAMES = 50;

    private final Session session;
    private final BranchChecks tables;
    /** In lower case. */
    private final Set<String> queries = new HashSet<>();

    UnlockedReads(Session session, BranchChecks tables) {
        this.session = session;
        this.tables = tables;
    }

    /** Call it before each statement. A lock on any row may protect the values, and so may a write. */
    void prepareStatement(String sql, Doubt doubt) throws SQLException {
        String text = sql == null ? "" : sql.toLowerCase(Locale.ROOT);
        if (!QUERY.matcher(text).lookingAt()) {
            checkWrite(text, doubt);
        } else if (SqlText.of(sql).takesLock) {
            queries.clear();
        } else if (!tables.hasLocked() && tables.getChanges().modified() == 0) {
            queries.add(text);
        }
    }

    private void checkWrite(String text, Doubt doubt) throws SQLException {
        Matcher target = Jdbc.TARGET.matcher(text);
        if (queries.isEmpty() || !target.lookingAt()) {
            return;
        }
        String table = target.group(2);
        boolean inserts = target.group(1) != null;
        List<String> reads = queries.stream().filter(query -> Jdbc.listWords(query).contains(table)).toList();
        if (reads.isEmpty() || !inserts && !updatesReadValue(text, reads)) {
            return;
        }
        Matcher changes = (inserts ? UPSERT : UPDATE).matcher(text);
        if (changes.matches() && overwritesNumber(table, changes.group(1), reads)
                && !(session.isPostgresql() && tables.keepsSnapshot())) { // then a concurrent change fails the update
            doubt.doubtCommit("it or its callback reads a number of " + table + " without a lock and then overwrites it, so it "
                    + "may lose a concurrent change. Add to the column in SQL, or read it with SELECT FOR UPDATE");
        }
    }

    /** A condition on a changed column, such as a version, protects the update. An addition rarely has a limit. */
    private static boolean updatesReadValue(String text, List<String> reads) {
        Matcher update = UPDATE.matcher(text);
        List<String> assigned = update.matches() ? listNames(ASSIGNMENT, update.group(1)) : List.of();
        if (assigned.isEmpty() || Jdbc.listWords(update.group(2)).stream().anyMatch(assigned::contains)) {
            return false;
        }
        List<MatchResult> increments = MissedIncrements.INCREMENT.matcher(update.group(1)).results().toList();
        return reads.stream().anyMatch(query -> increments.isEmpty()
                ? assigned.stream().anyMatch(column -> readsColumn(query, column))
                : increments.stream().anyMatch(found -> found.group(2).equals("-") ? readsColumn(query, found.group(1))
                        : query.indexOf(',') < 0 && Jdbc.listWords(query).contains(found.group(1))))
                && !Jdbc.isCalledBy(FLUSH_FRAMES, frame -> frame.getClassName().endsWith(".ActionQueue"));
    }

    /** Another value, such as a status, rarely derives from the old one. */
    private boolean overwritesNumber(String table, String changes, List<String> reads) throws SQLException {
        Set<String> names = new HashSet<>();
        try (ResultSet columns = session.driver.getMetaData().getColumns(session.driver.getCatalog(), null, table, null)) {
            while (columns.next()) {
                if (NUMBERS.contains(columns.getInt("DATA_TYPE"))) {
                    names.add(columns.getString("COLUMN_NAME").toLowerCase(Locale.ROOT));
                }
            }
        }
        return listNames(PARAMETER, changes).stream().filter(names::contains)
                .anyMatch(column -> reads.stream().anyMatch(query -> readsColumn(query, column)));
    }

    private static boolean readsColumn(String query, String column) {
        return Jdbc.listWords(query).contains(column) || ALL_COLUMNS.matcher(query).find();
    }

    private static List<String> listNames(Pattern pattern, String text) {
        return pattern.matcher(text).results().map(found -> found.group(1)).toList();
    }
}
