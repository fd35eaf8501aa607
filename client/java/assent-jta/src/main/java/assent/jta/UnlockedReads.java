package assent.jta;

import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.Jdbc;
import assent.jta.internal.StatementWatch;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Warns of a joined request that reads a value without a lock and then overwrites it, while another transaction is prepared.
 * A lock of the application does not protect that value, because it ends before the caller's commit. The server is asked only
 * about the tables that an earlier request has overwritten in that way.
 */
final class UnlockedReads {
    private static final String PREPARED_WRITES = "select from pg_catalog.pg_locks join pg_catalog.pg_class c on c.oid = relation "
            + "where pid is null and mode = 'RowExclusiveLock' and lower(relname) = ? "
            + "and database = (select oid from pg_catalog.pg_database where datname = current_database()) limit 1";
    private static final Pattern QUERY = Pattern.compile(Jdbc.LEADING + "select\\b");
    private static final Pattern UPDATE = Pattern.compile(Jdbc.LEADING + "update\\b.*?\\bset\\b(.*?)\\bwhere\\b(.*)");
    private static final Pattern ASSIGNMENT = Pattern.compile("\\b(\\w++)[`\"]?\\s*+=");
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

    /** Call it before each statement of a joined request. A lock on any row may protect the values that it writes. */
    void prepareStatement(String sql) throws SQLException {
        String text = sql == null ? "" : sql.toLowerCase(Locale.ROOT);
        if (!QUERY.matcher(text).lookingAt()) {
            checkUpdate(text);
        } else if (TableWatch.takesLock(text)) {
            queries.clear();
        } else if (!tables.hasLocked() && !tables.hasChangedRows() && queries.size() < QUERIES_MAX && queries.add(text)) {
            for (String table : resource.overwrittenTables) {
                if (!contention.containsKey(table) && !StatementWatch.needsNeighbour(text)
                        && UnseenWrites.listWords(text).contains(table)) {
                    contention.put(table, hasPreparedWrite(table));
                }
            }
        }
    }

    private void checkUpdate(String text) {
        Matcher update = UPDATE.matcher(text);
        Matcher target = Jdbc.TARGET.matcher(text);
        if (queries.isEmpty() || !update.matches() || !target.lookingAt()) {
            return;
        }
        String table = target.group(2);
        List<String> columns = ASSIGNMENT.matcher(update.group(1)).results().map(found -> found.group(1)).toList();
        List<String> words = UnseenWrites.listWords(update.group(1) + " " + update.group(2));
        // A column that occurs again is added to, or compared with its old value, as a version is.
        if (columns.stream().anyMatch(column -> words.indexOf(column) != words.lastIndexOf(column))
                || queries.stream().noneMatch(query -> readsColumn(query, table, columns))
                || Jdbc.isCalledBy(FLUSH_FRAMES, frame -> frame.getClassName().endsWith(".ActionQueue"))) {
            return;
        }
        resource.overwrittenTables.add(table);
        if (contention.getOrDefault(table, false)) {
            doubts.warn(DoubtfulWork.LOCKS, DoubtPolicy.Refusal.NEVER, "a joined request overwrites a row of " + table + " at "
                    + resource.name() + ", which it has read without a lock while another transaction was prepared. A lock of "
                    + "the application ends before that commit. Read the row with SELECT FOR UPDATE");
        }
    }

    private static boolean readsColumn(String query, String table, List<String> columns) {
        List<String> words = UnseenWrites.listWords(query);
        return words.contains(table) && (columns.stream().anyMatch(words::contains) || ALL_COLUMNS.matcher(query).find());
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
