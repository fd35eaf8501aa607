package assent.client;

import static assent.client.internal.Queries.DURABLE;

import assent.client.Guard.Verdict;
import assent.client.internal.OwnSql;
import assent.client.internal.Queries;
import assent.client.internal.Replays;
import assent.client.internal.Warnings;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import javax.sql.DataSource;

/** The guard rows of one call, as client/guard/scope.h specifies them. */
final class GuardRows {
    /** When each database's table has last passed its check, by the hash of the URL, which may contain a password. */
    static final Map<Integer, Long> CHECK_TIMES = new ConcurrentHashMap<>();
    private static final int TRIED = 1;
    private static final int CONFIRMED = 2;
    private static final int CANCELLED = 3;
    private static final int TOMBSTONE = 4;
    private static final int SHARED = 5;
    private static final int UNBOUND = 6;
    /** A try or action has been refused, and may run again with a larger token. */
    private static final int RETRIABLE = 7;
    /** The token of a plain row that a transaction has claimed. */
    private static final long CLAIMED = 1;
    private static final String INSERT = "insert into assent_branch (state, token, xid, branch) values (?, ?, ?, ?) ";
    private static final String UPSERT = INSERT + "on duplicate key update calls = calls + 1";
    private static final String SELECT_EXACT = "select state, token, calls from assent_branch where xid = ? and branch = ? and "
            + "convert(xid using utf8mb4) = cast(? as binary) and convert(branch using utf8mb4) = cast(? as binary) for update";
    private static final String DIVISION_BY_ZERO = "22012";
    private static final String NO_MATCHING_KEY = "42P10";
    /** Only the statement that creates a row leaves {@code calls} at 1. */
    private static final String OR_LOCK =
            "on conflict (xid, branch) do update set calls = assent_branch.calls + 1 returning state, token, calls";
    /** PostgreSQL: the scoped row, and then the plain row unless the scoped one holds the state. */
    private static final String INSERT_BOTH = "with scoped as (" + INSERT + OR_LOCK + "), plain as (insert into assent_branch "
            + "(state, token, xid, branch) select ?, ?, ?, ? from scoped where state in (" + SHARED + ", " + UNBOUND + ") "
            + OR_LOCK + ") select *, " + DURABLE + " from scoped left join plain on true";
    private static final String AND_LOCK = " and pg_advisory_xact_lock(hashtext('assent confirms'), hashtext(xid))::text = ''"
            + " and " + DURABLE + " is not null";
    private static final Set<String> PRODUCTS = Set.of("PostgreSQL", "MariaDB", "MySQL");
    /** MariaDB and MySQL go on without a key that has been dropped, whereas PostgreSQL fails at once. */
    private static final long CHECK_NANOS = TimeUnit.MINUTES.toNanos(1);
    /** The databases in which an effect has kept {@link #markFinished} from its table, as with SET LOCAL ROLE. */
    private static final Set<Integer> ROLE_SWITCHERS = ConcurrentHashMap.newKeySet();
    /** A column that differs between repetitions, as partitioning by time demands, makes a key useless. */
    private static final Pattern VARYING = Pattern.compile("(?im)^\\W+(\\w+).* (?:auto_increment|default (?:cur|\\w*\\())");
    private static final Pattern KEY = Pattern.compile("(?:PRIMARY|UNIQUE) KEY [^(\\n]*\\((.*)");
    private static final Pattern ENGINE_WITHOUT_TRANSACTIONS =
            Pattern.compile("\\n\\) ENGINE=(?:MyISAM|MRG_|Aria|MEMORY|BLACKHOLE)");
    private static final int TABLE_ACCESS_DENIED = 1142;
    private static final Row NO_ROW = new Row(0, 0, false, null);
    private static final String LACKS_KEY =
            "the table assent_branch lacks its primary key (xid, branch), as after a copy or partitioning by time: add it";
    private static final String LACKS_TRANSACTIONS = "the table assent_branch has an engine without transactions, so a failed "
            + "call would keep its row: convert it to InnoDB";

    /** {@code found} is false if the row did not exist before this call. {@code next} was read with it, or is null. */
    private record Row(int state, long token, boolean found, Row next) {
    }

    private interface Reader<T> {
        T read(PreparedStatement executed) throws SQLException;
    }

    private final Connection connection;
    private final boolean postgresql;
    private final Call call;
    private final int timeoutSeconds;
    private final String scopedKey;
    /** The branch's state and largest token, wherever they are kept. */
    private Row row;
    private boolean shared;
    /** The table's definition is hidden. */
    private boolean needsProbe;
    /** The factor of the state that the verdict {@code RUN} writes. */
    private int sign = 1;
    /** The role before the effect, or null unless the database is among the {@link #ROLE_SWITCHERS}. */
    private String role;

    /** Without a {@code scopedKey} only the plain row is used. A timeout of 0 is none. */
    GuardRows(Connection connection, Call call, String scopedKey, int timeoutSeconds) throws SQLException {
        this.connection = connection;
        this.postgresql = isPostgresql(connection);
        this.call = call;
        this.timeoutSeconds = timeoutSeconds;
        this.scopedKey = scopedKey;
    }

    static boolean isPostgresql(Connection connection) throws SQLException {
        String product = connection.getMetaData().getDatabaseProductName();
        if (!PRODUCTS.contains(product)) {
            throw new SQLFeatureNotSupportedException("the guard needs PostgreSQL, MariaDB or MySQL, not " + product);
        }
        return product.equals("PostgreSQL");
    }

    static String createTableSql(Connection connection) throws SQLException {
        boolean postgresql = isPostgresql(connection);
        String time = postgresql ? "timestamp with time zone not null default now()" : "datetime(6) not null default now(6)";
        boolean mariadb = connection.getMetaData().getDatabaseProductVersion().contains("MariaDB");
        return "create table if not exists assent_branch (xid varchar(128) not null, branch varchar(128) not null, "
                + "state smallint not null, token bigint not null, calls integer not null default 1, "
                + "create_time " + time + ", update_time " + time
                + ", result " + (postgresql ? "text" : "mediumtext") + ", primary key (xid, branch))"
                + (postgresql ? "" : " engine=InnoDB default charset=utf8mb4 collate="
                        + (mariadb ? "utf8mb4_nopad_bin" : "utf8mb4_0900_bin"));
    }

    Verdict enter() throws SQLException {
        int first = switch (call.rowOp()) {
            case "try", "action" -> TRIED;
            case "confirm" -> UNBOUND;
            case "cancel", "compensate" -> TOMBSTONE;
            default -> throw new IllegalArgumentException("Assent-Op: the guard does not know '" + call.op() + "'");
        };
        if (first == UNBOUND && scopedKey == null && call.token() == 0 && confirmInTurn()) {
            return Verdict.RUN;
        }
        lock(first);
        if (!row.found) {
            return first == TRIED ? Verdict.RUN : first == UNBOUND ? Verdict.NO_TRY : Verdict.EMPTY;
        }
        if (call.token() != 0 && call.token() < row.token) {
            return Verdict.STALE;
        }
        boolean undone = row.state == CANCELLED || row.state == TOMBSTONE || row.state == RETRIABLE;
        Verdict verdict;
        if (first == TRIED) {
            verdict = undone ? Verdict.LATE : Verdict.DUPLICATE;
        } else if (row.state == TRIED) {
            verdict = Verdict.RUN;
        } else {
            verdict = undone == (first == TOMBSTONE) ? Verdict.DUPLICATE : Verdict.CONFLICT;
        }
        int state = verdict != Verdict.RUN ? row.state : first == UNBOUND ? CONFIRMED : CANCELLED;
        if (row.state == RETRIABLE && first == TOMBSTONE) {
            state = TOMBSTONE;
        } else if (row.state == RETRIABLE && first == TRIED && call.token() > row.token) {
            verdict = Verdict.RUN;
            state = TRIED;
        }
        store(verdict == Verdict.RUN ? sign * state : state, Math.max(call.token(), row.token));
        return verdict;
    }

    private void store(int state, long token) throws SQLException {
        if (shared && state != row.state) {
            update(call.xid(), state, CLAIMED);
        }
        if (token != row.token || !shared && state != row.state) {
            update(scopedKey == null ? call.xid() : scopedKey, shared ? SHARED : state, token);
        }
    }

    /** The column {@code xid} of the row that holds the branch's state. */
    private String findStateKey() {
        return shared || scopedKey == null ? call.xid() : scopedKey;
    }

    /** Like {@link #enter}, but an action that could run is recorded as refused instead. */
    Verdict enterRefused() throws SQLException {
        Verdict verdict = enter();
        if (verdict != Verdict.RUN) {
            return verdict;
        }
        int refused = call.token() != 0 ? RETRIABLE : TOMBSTONE; // only a token tells a retry from a delayed copy
        replaceState(TRIED, refused, "");
        row = new Row(refused, call.token(), true, null);
        return Verdict.LATE;
    }

    /** After the verdict {@code LATE}: whether a refusal is its reason, and not a compensation. */
    boolean isRefused() {
        return row.state == RETRIABLE;
    }

    /** Null if there is none. A table of an earlier version lacks the column. */
    String readResult() throws SQLException {
        return run(statement -> {
            ResultSet found = statement.getResultSet();
            for (int column = found.next() ? found.getMetaData().getColumnCount() : 0; column > 0; column--) {
                if (found.getMetaData().getColumnName(column).equalsIgnoreCase("result")) {
                    return found.getString(column);
                }
            }
            return null;
        }, "select * from assent_branch where xid = ? and branch = ? for update", findStateKey(), call.branch());
    }

    void storeResult(String json) throws SQLException {
        try {
            if (run(PreparedStatement::getUpdateCount, "update assent_branch set result = ? where xid = ? and branch = ?",
                    json, findStateKey(), call.branch()) != 1) {
                throw new SQLException("the action has rolled back its transaction, or has switched to another schema");
            }
        } catch (SQLException e) {
            throw !String.valueOf(e.getSQLState()).matches("42703|42S22") ? e : new SQLException("a step's result needs a "
                    + "column. Run: alter table assent_branch add column result " + (postgresql ? "text" : "mediumtext"), e);
        }
    }

    /** If the branch has not committed, this leaves a tombstone so that it never will. */
    boolean hasCommitted() throws SQLException {
        lock(TOMBSTONE);
        if (row.found && row.state == RETRIABLE) {
            store(TOMBSTONE, row.token);
        }
        return row.found && (row.state == TRIED || row.state == CONFIRMED);
    }

    /** Rolls a refused call back. Throws if it may have committed a part of its work, so that the cluster repeats it. */
    void checkRollback(Throwable refusal, DataSource source) throws SQLException {
        if (connection.isClosed()) {
            try (Connection other = source.getConnection()) {
                GuardRows again = new GuardRows(other, call, scopedKey, 0);
                again.shared = shared;
                again.checkUnfinished(refusal);
            }
        } else if (LocalTransaction.rollBack(connection, refusal)) {
            checkUnfinished(refusal);
        } else {
            throw new SQLException("the rollback of a refused action has failed, so its work may have stayed", refusal);
        }
    }

    private void checkUnfinished(Throwable refusal) throws SQLException {
        Row found;
        try {
            found = execute("select state, token, 2 from assent_branch where xid = ? and branch = ? and state < 0",
                    findStateKey(), call.branch());
        } catch (SQLException e) {
            if (e.getSQLState() == null || !e.getSQLState().matches("42...|22...")) {
                throw e;
            }
            refusal.addSuppressed(e); // the rollback has reset a tenant's schema, role or setting, as it would in each repetition
            return;
        }
        if (found.found) {
            throw describeUnfinished(found.state);
        }
    }

    /** No repetition of the call can succeed until an operator has repaired its row. */
    static final class Unfinished extends SQLException {
        Unfinished(String message) {
            super(message);
        }
    }

    private SQLException describeUnfinished(int state) {
        return new Unfinished("the local transaction of branch " + call.branch() + " of " + call.xid() + " was committed "
                + "before its work had finished. Repair the data, then correct the state " + state + " in assent_branch");
    }

    /** Like {@link #enter}, but {@code RUN} negates the state, so that a commit during the work does not record it as done. */
    Verdict enterUnfinished() throws SQLException {
        sign = -1;
        role = ROLE_SWITCHERS.contains(hashDatabase()) ? switchRole(null) : null;
        return enter();
    }

    /** Like {@link #enterUnfinished}. Most compensations find their step's row, so one statement does for them. */
    Verdict enterStep() throws SQLException {
        boolean isShort = postgresql && call.op().equals("cancel") && !ROLE_SWITCHERS.contains(hashDatabase());
        return isShort && replaceState(TRIED, -CANCELLED, " and " + DURABLE + " is not null") ? Verdict.RUN : enterUnfinished();
    }

    boolean isCancelled() throws SQLException {
        return select(findStateKey(), "2").state == CANCELLED;
    }

    void cancelTombstone() throws SQLException {
        replaceState(TOMBSTONE, CANCELLED, "");
    }

    /** The last statement before the commit. It fails if the transaction was rolled back during the work. */
    void markFinished() throws SQLException {
        markFinished(null, false);
    }

    /** {@code result} is stored unless it is null. With {@code mayCommit}, PostgreSQL gets the commit in the same round trip. */
    void markFinished(String result, boolean mayCommit) throws SQLException {
        String ofEffect = role == null ? null : switchRole(role);
        try {
            if (!writeFinalState(result, mayCommit && postgresql && role == null)) {
                throw new SQLException("the local transaction of branch " + call.branch() + " of " + call.xid()
                        + " was rolled back before its work had finished, or that work has switched to another schema or "
                        + "database");
            }
        } catch (SQLException e) {
            if (String.valueOf(e.getSQLState()).matches("42501|42P01")) {
                ROLE_SWITCHERS.add(hashDatabase());
            }
            throw e;
        }
        if (ofEffect != null) { // for the last flush and for deferred triggers
            switchRole(ofEffect);
        }
    }

    private boolean writeFinalState(String result, boolean commits) throws SQLException {
        int state = targetState();
        String update = "update assent_branch set " + (result == null ? "" : "result = ?, ")
                + "state = ?, update_time = current_timestamp(6) where xid = ? and branch = ? and state = ?";
        Object[] values = result == null ? new Object[] {state, findStateKey(), call.branch(), -state}
                : new Object[] {result, state, findStateKey(), call.branch(), -state};
        if (!commits) {
            return run(PreparedStatement::getUpdateCount, update, values) == 1;
        }
        try { // only an error keeps the server from the commit
            return run(statement -> true, "with finished as (" + update + " returning 1) select 1 / count(*) from finished; "
                    + "commit", values);
        } catch (SQLException e) {
            if (!DIVISION_BY_ZERO.equals(e.getSQLState())) {
                throw e;
            }
            return false;
        }
    }

    /** Returns the previous role. Null keeps it. */
    private String switchRole(String next) throws SQLException {
        return run(statement -> statement.getResultSet().next() ? statement.getResultSet().getString(1) : null,
                "select old, set_config('role', coalesce(?, old), true) from current_setting('role') old", next);
    }

    private int hashDatabase() throws SQLException {
        return Objects.hashCode(connection.getMetaData().getURL());
    }

    private int targetState() {
        return switch (call.rowOp()) {
            case "confirm" -> CONFIRMED;
            case "cancel", "compensate" -> CANCELLED;
            default -> TRIED;
        };
    }

    /**
     * The cluster may send the confirms of a transaction in parallel, but its steps ran one after another and may share rows.
     * So each confirm takes a lock of the transaction, as in the Python library: an advisory one, or that of a row.
     */
    private boolean confirmInTurn() throws SQLException {
        boolean runs = replaceState(TRIED, sign * CONFIRMED, postgresql ? AND_LOCK : "");
        if (runs && !postgresql) {
            execute(UPSERT, CONFIRMED, 0, call.xid(), "!confirms");
        }
        return runs;
    }

    private boolean replaceState(int expected, int state, String condition) throws SQLException {
        return run(PreparedStatement::getUpdateCount, "update assent_branch set state = ?, update_time = current_timestamp(6) "
                + "where xid = ? and branch = ? and state = ?" + condition, state,
                findStateKey(), call.branch(), expected) == 1;
    }

    private void lock(int first) throws SQLException {
        checkTable();
        if (scopedKey == null) {
            row = lockPlain(first, call.keepSeconds > 0 ? call.keepSeconds : call.token());
        } else {
            row = !postgresql || first == UNBOUND ? insertOrLock(scopedKey, SHARED, call.token()) : execute(INSERT_BOTH,
                    SHARED, call.token(), scopedKey, call.branch(), applySign(first), CLAIMED, call.xid(), call.branch());
            if (row.state == SHARED || row.state == UNBOUND) {
                bind(first, row);
            }
        }
        if (row.found && row.state <= -TRIED && row.state >= -CANCELLED) {
            throw describeUnfinished(row.state);
        }
        if (row.found && row.state != RETRIABLE && (row.state < TRIED || row.state > TOMBSTONE)) {
            throw new SQLException("a guard row of " + call.xid() + " has the unknown state " + row.state);
        }
    }

    /** The scoped row holds no state: decides whether the plain row is this transaction's. */
    private void bind(int first, Row own) throws SQLException {
        Row plain = own.next != null ? own.next : lockPlain(first, CLAIMED);
        shared = plain.found ? own.found && own.state == SHARED || mayAdopt(first, plain) : first != UNBOUND;
        boolean found = shared && plain.found;
        long token = own.state == UNBOUND && !found ? call.token() : own.token;
        if (found && plain.token != CLAIMED) {
            token = Math.max(token, plain.token);
            update(call.xid(), plain.state, CLAIMED);
        }
        int state = shared ? SHARED : applySign(first);
        if (state != own.state || token != own.token) {
            update(scopedKey, state, token);
        }
        row = new Row(plain.state, token, found, null);
    }

    /** Of the calls that find no state, only a try runs. */
    private int applySign(int first) {
        return first == TRIED ? sign * first : first;
    }

    private boolean mayAdopt(int first, Row plain) {
        if (plain.token == 0) {
            return first != TRIED || call.token() == 0 || plain.state == TOMBSTONE;
        }
        return plain.token != CLAIMED && plain.token >= call.beginToken();
    }

    /** A confirm never creates the plain row. */
    private Row lockPlain(int first, long token) throws SQLException {
        return first == UNBOUND ? select(call.xid(), "2") : insertOrLock(call.xid(), applySign(first), token);
    }

    private Row insertOrLock(String key, int state, long token) throws SQLException {
        if (postgresql) {
            return execute(INSERT + OR_LOCK + ", " + DURABLE, state, token, key, call.branch());
        }
        // To read a new row that begins a page would also lock the gap before it.
        if (run(PreparedStatement::getUpdateCount, UPSERT, state, token, key, call.branch()) != 1) {
            boolean isExact = !mayBeMangled(key) && !mayBeMangled(call.branch());
            Row met = isExact ? execute(SELECT_EXACT, key, call.branch(), key, call.branch()) : select(key, "calls");
            if (met == NO_ROW) {
                throw new SQLException("the table assent_branch takes different ids for one: give it a binary collation, and no "
                        + "other unique key than (xid, branch)");
            }
            return met;
        }
        if (needsProbe) {
            probeTable(key, state, token);
        }
        return new Row(state, token, false, null);
    }

    /** A repetition must meet the row that has just been inserted, and a rollback must undo that repetition. */
    private void probeTable(String key, int state, long token) throws SQLException {
        execute("savepoint assent_probe");
        if (run(PreparedStatement::getUpdateCount, UPSERT, state, token, key, call.branch()) == 1) {
            throw new SQLException(LACKS_KEY);
        }
        execute("rollback to savepoint assent_probe");
        if (select(key, "calls").found) {
            SQLException defect = new SQLException(LACKS_TRANSACTIONS);
            try {
                execute("delete from assent_branch where xid = ? and branch = ?", key, call.branch());
            } catch (SQLException e) { // the account may lack the privilege
                defect.addSuppressed(e);
            }
            throw defect;
        }
        needsProbe = false;
        CHECK_TIMES.put(hashDatabase(), System.nanoTime());
    }

    /** Null for a view. On MySQL, SHOW INDEX and information_schema would take the snapshot before the row is locked. */
    private String readDefinition() throws SQLException {
        try {
            return run(statement -> {
                ResultSet row = statement.getResultSet();
                return row.next() && row.getMetaData().getColumnCount() == 2 ? row.getString(2) : null;
            }, "/*M! set statement sql_mode = 0 for */ show create table assent_branch"); // some modes hide the engine
        } catch (SQLException e) {
            if (e.getErrorCode() != TABLE_ACCESS_DENIED) { // a view needs a further privilege
                throw e;
            }
            return null;
        }
    }

    private static boolean hasKey(String definition) {
        List<String> varying = VARYING.matcher(definition).results().map(one -> one.group(1).toLowerCase(Locale.ROOT)).toList();
        return KEY.matcher(definition).results().map(key -> List.of(key.group(1).toLowerCase(Locale.ROOT).split("\\W+")))
                .anyMatch(columns -> columns.contains("xid") && Collections.disjoint(columns, varying));
    }

    /** Without a key, MySQL's upsert always inserts, so that every repetition would count as the first call. */
    private static void checkDefinition(String definition) throws SQLException {
        if (ENGINE_WITHOUT_TRANSACTIONS.matcher(definition).find()) {
            throw new SQLException(LACKS_TRANSACTIONS);
        } else if (!hasKey(definition)) {
            throw new SQLException(LACKS_KEY);
        }
    }

    void checkTable() throws SQLException {
        int database = hashDatabase();
        Long checked = CHECK_TIMES.get(database);
        if (checked != null && (postgresql || System.nanoTime() - checked < CHECK_NANOS)) {
            return;
        }
        if (postgresql) {
            if (run(statement -> statement.getResultSet().next(),
                    "select 1 from pg_catalog.pg_class where oid = to_regclass('assent_branch') and relpersistence = 'u'")) {
                Warnings.CLIENT.logOnce("The table assent_branch is unlogged, so a repetition after a crash of PostgreSQL "
                        + "runs again. Make it logged");
            }
        } else {
            Replays.check(connection.getMetaData().getURL());
            String definition = readDefinition();
            if (definition != null) {
                checkDefinition(definition);
            }
            needsProbe = definition == null || !definition.contains("\n) ENGINE="); // MySQL's mode ANSI hides it
        }
        if (!needsProbe) {
            CHECK_TIMES.put(database, System.nanoTime());
        }
    }

    private Row select(String key, String calls) throws SQLException {
        return execute("select state, token, " + calls + (postgresql ? ", " + DURABLE : "")
                + " from assent_branch where xid = ? and branch = ? for update", key, call.branch());
    }

    private void update(String key, int state, long token) throws SQLException {
        execute("update assent_branch set state = ?, token = ?, update_time = current_timestamp(6) "
                + "where xid = ? and branch = ?", state, token, key, call.branch());
    }

    private Row execute(String sql, Object... values) throws SQLException {
        return run(statement -> {
            ResultSet rows = statement.getResultSet();
            if (rows != null && rows.next()) {
                return readRow(rows, 1, sql.equals(INSERT_BOTH) ? readRow(rows, 4, null) : null);
            } else if (sql.contains(OR_LOCK)) {
                throw new SQLException("a trigger or rule on assent_branch diverts its rows, which hides repetitions: remove it, "
                        + "and use declarative partitions");
            }
            return NO_ROW;
        }, sql, values);
    }

    private static Row readRow(ResultSet rows, int column, Row next) throws SQLException {
        return new Row(rows.getInt(column), rows.getLong(column + 1), rows.getInt(column + 2) != 1, next);
    }

    /** MySQL's driver replaces the characters that its connection lacks with '?', which would make different ids equal. */
    static boolean mayBeMangled(Object value) {
        return value instanceof String text && !text.chars().allMatch(c -> c < 0x80);
    }

    /** Writes such texts into the statement in hexadecimal, and adds the other values to {@code bound}. */
    private String inlineTexts(String sql, Object[] values, List<Object> bound) {
        int position = -1;
        for (Object value : values) {
            position = sql.indexOf('?', position + 1);
            if (postgresql || !mayBeMangled(value)) {
                bound.add(value);
            } else {
                String hex = HexFormat.of().formatHex(value.toString().getBytes(StandardCharsets.UTF_8));
                sql = sql.substring(0, position) + "_utf8mb4 X'" + hex + "'" + sql.substring(position + 1);
            }
        }
        return sql;
    }

    private <T> T run(Reader<T> reader, String sql, Object... values) throws SQLException {
        return OwnSql.GUARD.run(() -> {
            List<Object> bound = new ArrayList<>();
            try (PreparedStatement statement = connection.prepareStatement(inlineTexts(sql, values, bound))) {
                statement.setQueryTimeout(timeoutSeconds);
                Queries.bind(statement, bound.toArray());
                try {
                    statement.execute();
                } catch (SQLException e) {
                    throw NO_MATCHING_KEY.equals(e.getSQLState()) ? new SQLException(LACKS_KEY, NO_MATCHING_KEY, e) : e;
                } catch (RuntimeException | Error e) { // the driver may have stopped in the middle of a message
                    Queries.discard(connection, e);
                    throw e;
                }
                return reader.read(statement);
            }
        });
    }
}
