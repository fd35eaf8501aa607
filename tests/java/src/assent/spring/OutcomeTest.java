package assent.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import assent.client.Guard;
import assent.spring.Transfers.Database;
import assent.spring.Transfers.Framework;
import assent.test.World;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicContainer;
import org.junit.jupiter.api.DynamicNode;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;
import org.springframework.transaction.HeuristicCompletionException;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.UnexpectedRollbackException;

/** Every framework, driver and database meets every event. Each row compares the reported outcome with the balances. */
class OutcomeTest {
    private static final String COMMITTED = "returns [-5, 5]";
    private static final String THROWN = "throws [0, 0]";
    private static final String ROLLED_BACK = "rolled back [0, 0]";

    /** The application does this on its connection to one database, halfway through a transfer. */
    @FunctionalInterface
    private interface Action {
        void run(Connection connection, String url) throws SQLException;
    }

    /** What the application then sees, and the balances, if that database is PostgreSQL and if it is not. */
    private record Event(String name, Action action, String postgresql, String other) {
    }

    private static final List<Event> EVENTS = List.of(
            new Event("success", null, COMMITTED, COMMITTED),
            new Event("exception", (c, url) -> Integer.parseInt("none"), THROWN, THROWN),
            new Event("commit()", (c, url) -> c.commit(), THROWN, THROWN),
            new Event("rollback()", (c, url) -> c.rollback(), THROWN, THROWN),
            new Event("setAutoCommit(true)", (c, url) -> c.setAutoCommit(true), THROWN, THROWN),
            new Event("COMMIT", (c, url) -> c.createStatement().execute("COMMIT"), THROWN, THROWN),
            new Event("ROLLBACK", (c, url) -> c.prepareStatement("-- undo\nrollback").execute(), THROWN, THROWN),
            new Event("caught ROLLBACK", ignoring((c, url) -> c.createStatement().execute("rollback")), ROLLED_BACK, ROLLED_BACK),
            new Event("caught rollback()", ignoring((c, url) -> c.rollback()), ROLLED_BACK, ROLLED_BACK),
            new Event("caught rollback() by a result", ignoring((c, url) -> c.createStatement().executeQuery("select 1")
                    .getStatement().getConnection().rollback()), ROLLED_BACK, ROLLED_BACK),
            new Event("caught COMMIT", ignoring((c, url) -> c.createStatement().execute("commit")), COMMITTED, COMMITTED),
            new Event("hidden COMMIT", (c, url) -> c.createStatement().execute("select 1; commit; begin"), THROWN, THROWN),
            new Event("prepared COMMIT", (c, url) -> c.prepareStatement("/* /* */ */ end").execute(), THROWN, THROWN),
            new Event("two caught scripts", (c, url) -> {
                for (int i = 0; i < 2; i++) { // the other drivers refuse a script as a syntax error
                    ignoring((same, ignored) -> c.createStatement().execute("begin; update account set balance = 9; commit"))
                            .run(c, url);
                }
            }, ROLLED_BACK, COMMITTED),
            new Event("unwrapped commit()", (c, url) -> c.unwrap(Connection.class).commit(), "flagged [0, 0]", THROWN),
            new Event("hidden ROLLBACK", (c, url) -> c.createStatement().execute("select 1; rollback"), THROWN, THROWN),
            new Event("failing commit", OutcomeTest::doomCommit, ROLLED_BACK, ROLLED_BACK));

    @TestFactory
    Stream<DynamicNode> theReportedOutcomeMatchesTheRows() throws Exception {
        List<List<Database>> pairs = new ArrayList<>();
        pairs.add(List.of(new Database("bank-a", World.POSTGRESQL), new Database("bank-b", World.MARIADB)));
        if (System.getenv("TEST_MYSQL_PORT") != null) {
            PoolerAndMysqlTest.register();
            for (String url : PoolerAndMysqlTest.drivers()) {
                pairs.add(List.of(new Database("pooled", PoolerAndMysqlTest.POOLED), new Database("mysql", url)));
            }
        }
        return pairs.stream().map(OutcomeTest::listRows);
    }

    private static DynamicNode listRows(List<Database> pair) {
        Transfers application;
        try {
            for (Database database : pair) {
                Guard.unsigned(World.plain(database.url())).createTable();
            }
            World.sql(pair.get(0).url()).execute("create table if not exists once (n int unique deferrable initially deferred)");
            application = new Transfers(pair.get(0), pair.get(1));
        } catch (SQLException e) {
            throw new IllegalStateException(e);
        }
        List<DynamicNode> rows = new ArrayList<>();
        for (Framework framework : Framework.values()) {
            for (int side : List.of(0, 1)) {
                String name = framework + " at " + pair.get(side).resource() + ": ";
                for (Event event : EVENTS) {
                    rows.add(DynamicTest.dynamicTest(name + event.name,
                            () -> checkEvent(application, pair, framework, side, event)));
                }
                rows.add(DynamicTest.dynamicTest(name + "timeout", () -> checkTimeout(application, pair, framework, side)));
            }
        }
        rows.add(DynamicTest.dynamicTest("kill", () -> checkKill(pair)));
        return DynamicContainer.dynamicContainer(pair.get(1).url(), rows.stream().onClose(application::close));
    }

    private static void checkEvent(Transfers application, List<Database> pair, Framework framework, int side, Event event)
            throws Exception {
        int account = openAccount(pair);
        String outcome = run(application, framework, account, side, 120, event.action == null ? null : () -> {
            try (Connection connection = application.pools.get(side).getConnection()) {
                event.action.run(connection, pair.get(side).url());
            }
        });
        assertEquals(side == 0 ? event.postgresql : event.other, outcome + " " + readBalances(pair, account));
    }

    /** The transfer holds its own row and waits for one that a job has locked until after the check. */
    private static void checkTimeout(Transfers application, List<Database> pair, Framework framework, int side) throws Exception {
        int account = openAccount(pair);
        String url = pair.get(side).url();
        String update = "update account set balance = 1 where id = " + openAccount(pair);
        try (Connection job = World.plain(url).getConnection()) {
            job.setAutoCommit(false);
            job.createStatement().execute(update);
            String outcome = run(application, framework, account, side, 1, () -> {
                try (Connection connection = application.pools.get(side).getConnection()) {
                    if (side == 1) {
                        connection.createStatement().execute("set innodb_lock_wait_timeout = 3600");
                    }
                    connection.createStatement().execute(update);
                }
            });
            World.await("the row is free", () -> !World.isLocked(url, account));
            assertEquals(THROWN, outcome + " " + readBalances(pair, account));
        }
    }

    private static void checkKill(List<Database> pair) throws Exception {
        List<Integer> accounts = Stream.generate(() -> openAccount(pair))
                .limit((long) Transfers.KILL_STEPS.size() * Framework.values().length).toList();
        Process victim = new ProcessBuilder(ProcessHandle.current().info().command().orElseThrow(), "-XX:TieredStopAtLevel=1",
                "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path"), Transfers.class.getName(),
                pair.get(0).resource(), pair.get(0).url(), pair.get(1).resource(), pair.get(1).url(), accounts.get(0).toString())
                .redirectError(ProcessBuilder.Redirect.INHERIT).start();
        List<String> xids = victim.inputReader().lines().filter(line -> line.startsWith("xid "))
                .map(line -> line.substring(4)).toList();
        assertEquals(Transfers.EXIT_STATUS, victim.waitFor());
        int undecided = Framework.values().length;
        for (String xid : xids.subList(0, undecided)) { // KillTest waits for the cluster's timeout instead
            World.CLIENT.post("/transaction/rollback", Map.of("xid", xid));
        }
        for (int i = 0; i < accounts.size(); i++) {
            assertEquals(i < undecided ? "ROLLED_BACK [0, 0]" : "COMMITTED [-5, 5]",
                    World.awaitEnd(World.CLIENT, xids.get(i)) + " " + readBalances(pair, accounts.get(i)));
        }
    }

    private static String run(Transfers application, Framework framework, int account, int side, int timeout,
            Transfers.Interlude interlude) {
        try {
            application.transfer(framework, account, side, timeout, interlude);
            return "returns";
        } catch (RollbackException | UnexpectedRollbackException e) {
            return "rolled back";
        } catch (HeuristicMixedException | HeuristicCompletionException | SystemException | TransactionSystemException e) {
            return "flagged";
        } catch (Exception e) {
            return "throws";
        }
    }

    /** The application catches the refusal and carries on. */
    private static Action ignoring(Action action) {
        return (connection, url) -> assertThrows(SQLException.class, () -> action.run(connection, url));
    }

    /** Violates a deferred constraint in PostgreSQL, and otherwise ends the session from outside. */
    private static void doomCommit(Connection connection, String url) throws SQLException {
        if (url.startsWith("jdbc:postgresql")) {
            connection.createStatement().execute("insert into once values (1), (1)");
        } else {
            ResultSet id = connection.createStatement().executeQuery("select connection_id()");
            id.next();
            World.sql(url).execute("kill " + id.getLong(1));
        }
    }

    private static int openAccount(List<Database> pair) {
        return World.openAccount(pair.get(0).url(), pair.get(1).url());
    }

    private static List<Long> readBalances(List<Database> pair, int account) throws Exception {
        World.await("no database keeps a branch", () -> World.sql(pair.get(1).url()).queryForList("xa recover").isEmpty()
                && World.sql(pair.get(0).url()).queryForList("select gid from pg_prepared_xacts").isEmpty());
        return pair.stream().map(database -> World.balance(database.url(), account)).toList();
    }
}
