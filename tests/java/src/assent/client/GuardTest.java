package assent.client;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.internal.jdbc.Jdbc;
import assent.test.Vectors;
import assent.test.World;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;

class GuardTest {
    private static final byte[] KEY = "0123456789abcdef".getBytes(StandardCharsets.UTF_8);
    private static final Guard.Effect NOTHING = (connection, call) -> { };

    static List<String> databases() throws SQLException {
        Guard.unsigned(World.plain(World.POSTGRESQL)).createTable();
        Guard.unsigned(World.plain(World.MARIADB)).createTable();
        return List.of(World.POSTGRESQL, World.MARIADB);
    }

    private static int handle(String url, String xid, String op, Guard.Effect effect) throws SQLException {
        Map<String, String> headers = Map.of("Assent-Xid", xid, "Assent-Branch", "b", "Assent-Op", op, "Assent-Token", "9");
        return Guard.unsigned(World.plain(url)).handle("POST", "/", headers::get, null, effect);
    }

    @Test
    void aStatementWithRowsCountsAsAWriteByItsWords() {
        for (String sql : List.of("WITH a AS (UPDATE t SET n = 1\nRETURNING n) SELECT 1", "{call pay(?)}", "delete t output n",
                "with a as (select returning_at from t), b as (insert into t values (1) returning n) select 1")) {
            assertTrue(Jdbc.seemsToWrite(sql, true), sql);
        }
        for (String sql : Arrays.asList("select n from t for update", "select updated, output from t", "select recall()", null,
                "select output from t for update", "select replace(a, b, c), is_returning from t")) {
            assertFalse(Jdbc.seemsToWrite(sql, true), sql);
        }
    }

    @Test
    void scopedKeysMatchTheVectors() throws Exception {
        for (List<String> v : Vectors.read("key")) {
            assertEquals(v.get(4), new Call(v.get(1), v.get(2), v.get(3), "b", "try", 1).scopedKey());
        }
        for (List<String> v : Vectors.read("incarnation")) {
            assertEquals(Long.parseLong(v.get(3)), new Call("", "x", v.get(1), "b", "try", 1).beginToken());
        }
    }

    @Test
    void aKeyFileIsReadAsTheNodesReadIt() {
        for (String encoding : List.of("UTF-8", "UTF-16LE", "UTF-16BE")) {
            Charset charset = Charset.forName(encoding);
            assertArrayEquals(KEY, SecretFile.parseSecret("\uFEFF0123456789abcdef\r\n\r\n".getBytes(charset)));
            assertThrows(IllegalArgumentException.class, // too short without its mark and line end
                    () -> Guard.signed(null, "\uFEFF0123456789abcde\r\n".getBytes(charset)));
        }
        assertArrayEquals(new byte[] {-1, -2, -23, 0, '\r', '\n'},
                SecretFile.parseSecret(new byte[] {-1, -2, -23, 0, '\r', '\n', '\n'}));
    }

    @Test
    void signaturesMatchTheVectorsAndCoverEveryPart() throws Exception {
        List<String> names = List.of("Xid", "Namespace", "Encoding", "Branch", "Op", "Token", "Incarnation");
        long then = 1700000000123L;
        for (List<String> v : Vectors.read("signature")) {
            Map<String, String> headers = new HashMap<>(Map.of("Assent-Signature", v.get(11)));
            names.forEach(name -> headers.put("Assent-" + name, v.get(3 + names.indexOf(name))));
            byte[] body = v.get(10).getBytes(StandardCharsets.UTF_8);
            assertTrue(Signature.isValid(KEY, v.get(1), v.get(2), headers::get, body, then));
            assertFalse(Signature.isValid(KEY, v.get(1), v.get(2), headers::get, body, then + 300_000));
            assertFalse(Signature.isValid(KEY, v.get(1), v.get(2), headers::get, new byte[1], then));
            for (String changed : headers.keySet()) {
                assertFalse(Signature.isValid(KEY, v.get(1), v.get(2), n -> n.equals(changed) ? "t=,=" : headers.get(n), body,
                        then));
            }
        }
    }

    @ParameterizedTest
    @MethodSource("databases")
    void verdictsAndRowsMatchTheVectors(String url) throws Exception {
        replayVectors(url, false);
        replayVectors(url, true);
    }

    /** A repetition finds no row either, since the response may have been lost. */
    @ParameterizedTest
    @MethodSource("databases")
    void aCompensationWithoutTheRowOfItsActionGets410(String url) throws Exception {
        Map<String, String> headers = Map.of("Assent-Xid", "pruned", "Assent-Branch", "b", "Assent-Op", "compensate",
                "Assent-Token", "9", "Assent-Action", "SUCCESS");
        Guard guard = Guard.unsigned(World.plain(url));
        assertEquals(410, guard.handle("POST", "/", headers::get, null, null));
        assertEquals(410, guard.handle("POST", "/", headers::get, null, null));
        assertEquals(200, handle(url, "pruned", "action", NOTHING));
        assertEquals(200, guard.handle("POST", "/", headers::get, null, NOTHING));
    }

    @ParameterizedTest
    @MethodSource("databases")
    void theCompensationOfAStepThatOnlyWaitsRunsOnce(String url) throws Exception {
        Map<String, String> headers = Map.of("Assent-Xid", "waited", "Assent-Branch", "b", "Assent-Op", "compensate",
                "Assent-Token", "9", "Assent-Action", "SUCCESS", "Assent-Acknowledged", "true");
        Guard guard = Guard.unsigned(World.plain(url));
        StringBuilder ran = new StringBuilder();
        for (int i = 0; i < 2; i++) {
            assertEquals(200, guard.handle("POST", "/", headers::get, null, (connection, call) -> ran.append(call.op())));
        }
        assertEquals("compensate", ran.toString());
    }

    @Test
    void theNamesOfHeadersMayBeInLowerCase() throws Exception {
        Map<String, String> headers = Map.of("assent-xid", "lower", "assent-branch", "b", "assent-op", "try");
        assertEquals(200, Guard.unsigned(World.plain(databases().get(0))).handle("POST", "/", headers::get, null, NOTHING));
    }

    @Test
    void theCommitIsNotAsynchronous() throws Exception {
        databases();
        SingleConnectionDataSource source = new SingleConnectionDataSource(World.POSTGRESQL, "assent", World.PASSWORD, true);
        JdbcTemplate sql = new JdbcTemplate(source);
        sql.execute("set synchronous_commit = off");
        source.getConnection().setAutoCommit(false);
        for (String xid : List.of("scoped", "plain", "plain with a token")) {
            for (String op : List.of("try", "confirm")) {
                Call call = new Call("", "durable " + xid, "", "b", op, xid.equals("plain") ? 0 : 9);
                String key = xid.equals("scoped") ? call.scopedKey() : null;
                assertEquals("off", sql.queryForObject("show synchronous_commit", String.class));
                assertEquals(Guard.Verdict.RUN, new GuardRows(source.getConnection(), call, key, 0).enter());
                assertEquals("on", sql.queryForObject("show synchronous_commit", String.class), xid + " " + op);
                source.getConnection().commit();
            }
        }
        source.destroy();
    }

    private static void replayVectors(String url, boolean encloses) throws Exception {
        SingleConnectionDataSource source = new SingleConnectionDataSource(url, "assent", World.PASSWORD, true);
        source.setAutoCommit(false);
        for (List<String> v : Vectors.read("call", "row")) {
            if (v.get(0).equals("row")) {
                assertEquals(v.get(2) + " " + v.get(3), new JdbcTemplate(source).queryForObject(
                        "select concat(state, ' ', token) from assent_branch where xid = ? and branch = 'b'", String.class,
                                v.get(1)));
                continue;
            }
            Call call = new Call(v.get(2), v.get(3), v.get(4), "b", v.get(5), Long.parseLong(v.get(6)));
            try (Connection connection = source.getConnection()) {
                GuardRows rows = new GuardRows(connection, call, v.get(1).equals("old") ? null : call.scopedKey(), 0);
                String verdict = call.op().equals("outcome") ? (rows.hasCommitted() ? "COMMITTED" : "ABORTED")
                        : (encloses ? rows.enterUnfinished() : rows.enter()).name();
                if (encloses && verdict.equals("RUN")) {
                    rows.markFinished();
                }
                assertEquals(v.get(7), verdict, v.toString());
            }
        }
        source.destroy(); // without a commit, so that the next replay finds no rows
    }

    @ParameterizedTest
    @MethodSource("databases")
    void concurrentDuplicatesRunOnce(String url) throws Exception {
        int account = World.openAccount(url);
        Guard.Effect credit = (connection, c) -> World.add(new SingleConnectionDataSource(connection, true), account, 1);
        Callable<Integer> call = () -> {
            for (int attempt = 1;; attempt++) {
                try {
                    return handle(url, "同时", "action", credit);
                } catch (SQLException e) { // MariaDB's snapshot isolation refuses a call that has waited; the cluster retries
                    assertTrue(e.getErrorCode() == 1020 && attempt < 10, e.toString());
                }
            }
        };
        ExecutorService threads = Executors.newFixedThreadPool(6);
        for (Future<Integer> status : threads.invokeAll(Collections.nCopies(6, call))) {
            assertEquals(200, status.get());
        }
        threads.shutdown();
        assertEquals(1, World.balance(url, account));
    }

    @ParameterizedTest
    @MethodSource("databases")
    void aRefusalOrAnErrorLeavesNothingToCompensate(String url) throws Exception {
        Guard.Effect refuse = (connection, call) -> {
            throw new Guard.Refusal("no funds");
        };
        assertEquals(409, handle(url, "refused", "action", refuse));
        assertEquals(409, handle(url, "refused", "action", NOTHING));
        assertThrows(SQLException.class, () -> handle(url, "failed", "action", (connection, call) -> {
            try { // MariaDB's deadlock has the effect of the rollback
                connection.createStatement().execute(url.equals(World.MARIADB) ? "rollback" : "select 1 / 0");
            } catch (SQLException swallowed) {
                assertEquals("22012", swallowed.getSQLState());
            }
        }));
        for (String xid : List.of("refused", "failed")) {
            assertEquals(200, handle(url, xid, "compensate", refuse));
            assertEquals(409, handle(url, xid, "action", NOTHING));
        }
    }

    @ParameterizedTest
    @MethodSource("databases")
    void workThatWasCommittedHalfwayNeverCountsAsDone(String url) throws Exception {
        for (String op : List.of("action", "confirm", "cancel")) {
            String xid = "halfway-" + op;
            if (!op.equals("action")) {
                assertEquals(200, handle(url, xid, "try", NOTHING));
            }
            assertThrows(ArithmeticException.class, () -> handle(url, xid, op, (connection, call) -> {
                connection.commit();
                throw new ArithmeticException();
            }));
            for (String next : List.of("action", "confirm", "compensate", "query")) {
                assertTrue(assertThrows(SQLException.class, () -> handle(url, xid, next, NOTHING)).getMessage()
                        .contains("was committed before its work had finished"));
            }
        }
    }

    @Test
    void aTableWithoutTransactionsIsRefused() throws Exception {
        try (Connection connection = DriverManager.getConnection(World.MARIADB + "?connectTimeout=90001", "root", "");
                Statement statement = connection.createStatement()) { // each URL is checked once
            statement.execute("create or replace database myisam");
            connection.setCatalog("myisam");
            statement.execute("create table assent_branch (xid char(9) primary key) engine = Aria");
            statement.execute("set sql_mode = 'NO_TABLE_OPTIONS'");
            Guard guard = Guard.unsigned(new SingleConnectionDataSource(connection, true));
            assertTrue(assertThrows(SQLException.class, () -> guard.consumeMessage("credits", name -> "aria", NOTHING))
                    .getMessage().contains("an engine without transactions"));
            statement.execute("drop database myisam");
        }
    }

    @ParameterizedTest
    @CsvSource({"1, engine = InnoDB, ''", "2, drop primary key, lacks its primary key",
        "3, engine = MEMORY, without transactions"})
    void aTableBehindAViewIsProbed(int number, String change, String error) throws Exception {
        try (Connection connection = DriverManager.getConnection(World.MARIADB + "?connectTimeout=9001" + number, "root", "");
                Statement statement = connection.createStatement()) { // each URL is checked once
            statement.execute("create or replace database hidden");
            connection.setCatalog("hidden");
            statement.execute(GuardRows.createTableSql(connection).replace("assent_branch", "real_rows"));
            statement.execute("alter table real_rows drop column result, " + change);
            statement.execute("create view assent_branch as select * from real_rows");
            Guard guard = Guard.unsigned(new SingleConnectionDataSource(connection, true));
            if (error.isEmpty()) {
                assertTrue(guard.consumeMessage("credits", name -> "viewed", NOTHING));
                assertFalse(guard.consumeMessage("credits", name -> "viewed", NOTHING));
            } else {
                for (int attempt = 0; attempt < 2; attempt++) {
                    assertTrue(assertThrows(SQLException.class, () -> guard.consumeMessage("credits", name -> "viewed", NOTHING))
                            .getMessage().contains(error));
                }
            }
            statement.execute("drop database hidden");
        }
    }

    @ParameterizedTest
    @CsvSource({"convert to character set utf8mb4 collate utf8mb4_general_ci, credits, Ab1", "add unique (xid), debits, aB1"})
    void aTableThatConfusesCallsIsRefused(String change, String consumer, String id) throws Exception {
        try (Connection connection = DriverManager.getConnection(World.MARIADB, "root", "");
                Statement statement = connection.createStatement()) {
            statement.execute("create or replace database confused");
            connection.setCatalog("confused");
            statement.execute(GuardRows.createTableSql(connection));
            statement.execute("alter table assent_branch " + change);
            Guard guard = Guard.unsigned(new SingleConnectionDataSource(connection, true));
            for (boolean isFirst : List.of(true, false)) {
                assertEquals(isFirst, guard.consumeMessage("credits", name -> "aB1", NOTHING));
            }
            assertTrue(assertThrows(SQLException.class, () -> guard.consumeMessage(consumer, name -> id, NOTHING))
                    .getMessage().contains("takes different ids for one"));
            statement.execute("drop database confused");
        }
    }

    @Test
    void aCopyOfTheTableWithoutItsKeyIsRefused() throws Exception {
        databases();
        try (Connection connection = World.plain(World.MARIADB + "?connectTimeout=90000").getConnection();
                Statement statement = connection.createStatement()) { // each URL is checked once
            Guard guard = Guard.unsigned(new SingleConnectionDataSource(connection, true));
            statement.execute("create temporary table assent_branch as select * from assent_branch where false");
            statement.execute("alter table assent_branch add unique key (xid, branch, create_time)");
            assertTrue(assertThrows(SQLException.class, () -> guard.consumeMessage("credits", name -> "copied", NOTHING))
                    .getMessage().contains("lacks its primary key"));
            statement.execute("alter table assent_branch add primary key (xid, branch)");
            assertTrue(guard.consumeMessage("credits", name -> "copied", NOTHING));
            statement.execute("alter table assent_branch drop primary key");
            assertTrue(guard.consumeMessage("credits", name -> "unchecked", NOTHING));
            GuardRows.CHECK_TIMES.replaceAll((database, time) -> time - TimeUnit.MINUTES.toNanos(1));
            assertTrue(assertThrows(SQLException.class, () -> guard.consumeMessage("credits", name -> "copied", NOTHING))
                    .getMessage().contains("lacks its primary key"));
        }
    }

    @ParameterizedTest
    @MethodSource("databases")
    void aRefusalAfterACommitIsAnError(String url) {
        assertTrue(assertThrows(SQLException.class, () -> handle(url, "refusing-late", "action", (connection, call) -> {
            connection.commit();
            throw new Guard.Refusal("sold out");
        })).getMessage().contains("was committed before its work had finished"));
        assertTrue(assertThrows(SQLException.class, () -> handle(url, "refusing-hidden", "action", (connection, call) -> {
            connection.commit();
            connection.close();
            throw new Guard.Refusal("sold out");
        })).getMessage().contains("was committed before its work had finished"));
    }

    @Test
    void aTableThatMayLoseOrDivertItsRowsIsReported() throws Exception {
        databases();
        JdbcTemplate jdbc = new JdbcTemplate(World.plain(World.POSTGRESQL));
        jdbc.execute("create schema diverted; create unlogged table diverted.assent_branch (like assent_branch including all)");
        Guard guard = Guard.unsigned(World.plain(World.POSTGRESQL + (World.POSTGRESQL.contains("?") ? "&" : "?")
                + "currentSchema=diverted"));
        List<String> warnings = new ArrayList<>();
        Logger log = Logger.getLogger("assent.client");
        Level level = log.getLevel();
        try {
            log.setLevel(Level.WARNING);
            log.setFilter(entry -> warnings.add(entry.getMessage()));
            assertTrue(guard.consumeMessage("credits", name -> "first", NOTHING));
            assertTrue(warnings.toString().contains("is unlogged"), warnings.toString());
            jdbc.execute("create function diverted.divert() returns trigger language plpgsql as 'begin return null; end';"
                    + "create trigger divert before insert on diverted.assent_branch for each row "
                    + "execute function diverted.divert()");
            assertTrue(assertThrows(SQLException.class, () -> guard.consumeMessage("credits", name -> "first", NOTHING))
                    .getMessage().contains("diverts its rows"));
        } finally {
            log.setFilter(null);
            log.setLevel(level);
            jdbc.execute("drop schema diverted cascade");
        }
    }

    @ParameterizedTest
    @MethodSource("databases")
    void aRefusalThatCannotBeCheckedIsAnError(String url) throws Exception {
        assertThrows(SQLException.class, () -> handle(url, "refusing-unchecked", "action", (connection, call) -> {
            connection.setAutoCommit(true); // which commits, and makes PostgreSQL's driver refuse the rollback
            throw new Guard.Refusal("sold out");
        }));
        assertEquals(409, handle(url, "refusing-closed", "action", (connection, call) -> {
            connection.close();
            throw new Guard.Refusal("sold out");
        }));
    }

    @Test
    void aRefusalThatCannotBeRecordedIsAnError() throws Exception {
        databases();
        Map<String, String> headers = Map.of("Assent-Xid", "refusing-tenant", "Assent-Branch", "b", "Assent-Op", "action");
        try (Connection connection = World.plain(World.POSTGRESQL).getConnection();
                Statement statement = connection.createStatement()) {
            statement.execute("set search_path = pg_catalog");
            connection.setAutoCommit(false);
            statement.execute("set local search_path to default");
            Guard guard = Guard.unsigned(new SingleConnectionDataSource(connection, true));
            assertThrows(SQLException.class, () -> guard.handle("POST", "/", headers::get, null, (same, call) -> {
                throw new Guard.Refusal("sold out");
            }));
        }
    }

    @ParameterizedTest
    @MethodSource("databases")
    void anEffectThatCommitsAndThenReturnsRunsOnce(String url) throws Exception {
        int account = World.openAccount(url);
        for (int i = 0; i < 2; i++) {
            assertEquals(200, handle(url, "committing", "action", (connection, call) -> {
                World.add(new SingleConnectionDataSource(connection, true), account, 1);
                connection.commit();
            }));
        }
        assertEquals(1, World.balance(url, account));
    }

    @ParameterizedTest
    @MethodSource("databases")
    void aQueryDuringTheLocalTransactionIsUndecided(String url) throws Exception {
        assertEquals(200, handle(url, "sending", "action",
                (connection, call) -> assertEquals(425, handle(url, "sending", "query", NOTHING))));
        World.await("a query ends within its timeout", () -> handle(url, "sending", "query", NOTHING) == 200);
    }

    @Test
    void badCallsAreRejectedBeforeTheDatabase() throws Exception {
        Map<String, String> good = Map.of("Assent-Xid", "x", "Assent-Branch", "b", "Assent-Op", "try", "Assent-Encoding",
                "percent");
        assertEquals(401, Guard.signed(null, KEY).handle("POST", "/", good::get, null, NOTHING));
        for (String bad : List.of("Xid=", "Xid=%0a", "Xid=%z", "Xid=" + "x".repeat(129), "Op=dance", "Token=-1",
                "Token=9223372036854775808", "Incarnation=short", "Encoding=rot13")) {
            String[] pair = bad.split("=", -1);
            assertEquals(400, Guard.unsigned(null).handle("POST", "/",
                    name -> name.equals("Assent-" + pair[0]) ? pair[1] : good.get(name), null, NOTHING), bad);
        }
    }
}
