package assent.test;

import static assent.test.World.CLIENT;
import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static assent.test.World.add;
import static assent.test.World.balances;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Guard;
import assent.client.OutcomeUnknownException;
import assent.jta.AssentJta;
import assent.test.LossyProxy.Fault;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import jakarta.transaction.SystemException;
import java.net.URI;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import javax.sql.DataSource;
import javax.sql.XAConnection;
import javax.sql.XADataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;

/** The transaction manager on PostgreSQL (a) and MariaDB (b). */
class JtaTest {
    /** Its transactions all begin at the cluster. */
    private static final String LONG_NAMESPACE = "a-name-with-one-more-byte-000032";
    private static final List<Long> MOVED = List.of(-5L, 5L);
    private static final List<Long> UNMOVED = List.of(0L, 0L);

    private final int account = World.openAccount(POSTGRESQL, MARIADB);
    private final List<String> calls = new CopyOnWriteArrayList<>();
    private final List<Integer> completions = new ArrayList<>();
    private Consumer<String> onCall = call -> { };
    private AssentJta jta;
    private DataSource a;
    private DataSource b;

    @BeforeAll
    static void createGuardTables() throws SQLException {
        Guard.unsigned(World.plain(POSTGRESQL)).createTable();
        Guard.unsigned(World.plain(MARIADB)).createTable();
    }

    @AfterEach
    void close() throws Exception {
        jta.close();
        World.awaitNoPreparedBranches();
    }

    /** Pools of one connection, so that a leak fails the next transaction. */
    private void open(AssentClient client) throws SQLException {
        Consumer<String> listener = call -> {
            calls.add(call);
            onCall.accept(call);
        };
        jta = new AssentJta(client, Duration.ofMinutes(2), Duration.ofMillis(300));
        a = jta.dataSource("bank-a", World.observe(XADataSource.class, World.xa(POSTGRESQL), "a", listener), 1);
        b = jta.dataSource("bank-b", World.observe(XADataSource.class, World.xa(MARIADB), "b", listener), 1);
    }

    private String begin() throws Exception {
        jta.begin();
        jta.getTransaction().registerSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
            }

            @Override
            public void afterCompletion(int status) {
                completions.add(status);
            }
        });
        return jta.getTransactionKey();
    }

    private String beginTransfer() throws Exception {
        String xid = begin();
        add(a, account, -2);
        add(b, account, 5);
        add(a, account, -3);
        return xid;
    }

    private void assertUsableAfterRollback() throws Exception {
        assertEquals(UNMOVED, balances(account));
        assertEquals(List.of(Status.STATUS_ROLLEDBACK), completions);
        beginTransfer();
        jta.commit();
        assertEquals(MOVED, balances(account));
    }

    private static int countGuardRows(String url, String xid) {
        return World.sql(url).queryForObject("select count(*) from assent_branch where xid = ?", Integer.class, xid);
    }

    private static void endPostgresqlSessions() {
        World.sql(POSTGRESQL).execute("select pg_terminate_backend(pid, 60000) from pg_stat_activity "
                + "where application_name like '%JDBC%' and pid <> pg_backend_pid()");
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "shop", "payments-production", "支付", LONG_NAMESPACE})
    void commitsAndRollsBack(String namespace) throws Exception {
        AssentClient client = World.client(namespace);
        open(client);
        beginTransfer();
        jta.rollback();
        String xid = beginTransfer();
        jta.commit();
        assertEquals("COMMITTED", World.awaitEnd(client, xid));
        begin();
        add(a, account, 100);
        jta.commit();
        assertEquals(List.of(95L, 5L), balances(account));
        assertEquals(List.of(Status.STATUS_ROLLEDBACK, Status.STATUS_COMMITTED, Status.STATUS_COMMITTED), completions);
    }

    @ParameterizedTest
    @ValueSource(strings = {"read write", "read only"})
    void oneWriterCommitsInOnePhaseWithoutTheCluster(String access) throws Exception {
        open(CLIENT);
        String xid = begin();
        new JdbcTemplate(a).execute("set transaction " + access);
        new JdbcTemplate(a).queryForList("select * from account");
        add(b, account, 5);
        jta.commit();
        assertEquals(List.of(0L, 5L), balances(account));
        assertTrue(calls.stream().noneMatch(call -> call.contains("prepare")), calls.toString());
        assertEquals(List.of("after b commit1", "after a commit1"),
                calls.stream().filter(call -> call.matches("after . commit.*")).toList());
        assertEquals("TXN_NOT_FOUND", assertThrows(AssentException.class, () -> CLIENT.status(xid)).code());
        assertEquals(0, countGuardRows(POSTGRESQL, xid));
        String next = beginTransfer();
        jta.commit();
        assertEquals(List.of(-5L, 10L), balances(account));
        assertEquals(List.of(1, 1), List.of(countGuardRows(POSTGRESQL, next), countGuardRows(MARIADB, next)));
    }

    @ParameterizedTest
    @CsvSource({"a write; b write, a b", "a read; b read; a write; b write, a b", "a lock; b write, b a",
        "b read; a write; b lock, a b", "b lock; a write, a b", "a advisory; b write, b a", "a write; b read; b write, b a",
        "b write; a read; a write, a b", "a read; b write; a lock; b read, b a",
        "a lock; b write; a read; a write, a b"})
    void locksOutlastTheWorkInAnotherDatabase(String statements, String order) throws Exception {
        open(CLIENT);
        Map<String, String> sql = Map.of("read", "select * from account where id = %d",
                "lock", "select * from account where id = %d for update", "advisory", "select pg_advisory_xact_lock(%d)",
                "write", "update account set balance = 1 where id = %d");
        begin();
        for (String each : statements.split("; ")) {
            new JdbcTemplate(each.startsWith("a") ? a : b).execute(sql.get(each.substring(2)).formatted(account));
        }
        jta.commit();
        assertEquals(List.of(order.split(" ")), calls.stream().filter(call -> call.matches("before . commit1?"))
                .map(call -> call.split(" ")[1]).toList());
    }

    @Test
    void aWriterThatCannotWriteItsGuardRowRollsEverythingBack() throws Exception {
        open(CLIENT);
        beginTransfer();
        new JdbcTemplate(a).execute("set transaction read only");
        assertThrows(RollbackException.class, jta::commit);
        assertUsableAfterRollback();
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aCaughtSqlErrorInPostgresqlRollsEverythingBack(boolean both) throws Exception {
        open(CLIENT);
        begin();
        add(a, account, -5);
        if (both) {
            add(b, account, 5);
        }
        assertThrows(DataAccessException.class, () -> new JdbcTemplate(a).execute("select 1 / 0"));
        assertThrows(RollbackException.class, jta::commit);
        assertUsableAfterRollback();
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aDeferredConstraintRollsEverythingBack(boolean both) throws Exception {
        World.sql(POSTGRESQL).execute("create table if not exists once (n int unique deferrable initially deferred)");
        open(CLIENT);
        begin();
        if (both) {
            add(b, account, 5);
        }
        new JdbcTemplate(a).execute("insert into once values (1), (1)");
        assertThrows(RollbackException.class, jta::commit);
        assertUsableAfterRollback();
    }

    @Test
    void aTimeoutReleasesTheLocksWithoutTheThread() throws Exception {
        open(CLIENT);
        jta.setTransactionTimeout(1);
        begin();
        jta.setTransactionTimeout(0);
        try {
            add(a, account, -5);
            add(b, account, 5);
        } catch (DataAccessException e) { // this machine is slow
            World.await("the timeout", jta::getRollbackOnly);
        }
        add(World.plain(POSTGRESQL), account, 0);
        World.sql(MARIADB).queryForList("select * from account where id = ? for update", account);
        assertThrows(DataAccessException.class, () -> add(a, account, 1));
        assertThrows(RollbackException.class, jta::commit);
        assertUsableAfterRollback();
    }

    @Test
    void aTimeoutWhileAConnectionJoinsRefusesTheConnection() throws Exception {
        open(CLIENT);
        onCall = call -> assertDoesNotThrow(() -> World.await("the timeout", jta::getRollbackOnly));
        jta.setTransactionTimeout(1);
        jta.begin();
        assertTrue(assertThrows(SQLException.class, a::getConnection).getMessage().contains("timed out"));
        onCall = call -> { };
        jta.rollback();
        jta.setTransactionTimeout(0);
        beginTransfer();
        jta.commit();
        assertEquals(MOVED, balances(account));
    }

    @Test
    void aTransactionThatTheClusterHasRolledBackCannotCommit() throws Exception {
        open(CLIENT);
        String xid = beginTransfer();
        onCall = call -> {
            if (call.equals("after b prepare")) {
                CLIENT.post("/transaction/rollback", Map.of("xid", xid));
            }
        };
        assertThrows(RollbackException.class, jta::commit);
        assertEquals("ROLLED_BACK", World.awaitEnd(CLIENT, xid));
        assertUsableAfterRollback();
    }

    @Test
    void aLostCommitResponseIsRetried() throws Exception {
        try (LossyProxy proxy = new LossyProxy("/transaction/commit", Fault.LOSE_RESPONSE)) {
            open(AssentClient.builder(proxy.address()).build());
            String xid = beginTransfer();
            jta.commit();
            assertEquals("COMMITTED", World.awaitEnd(CLIENT, xid));
            assertEquals(MOVED, balances(account));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void anUnknownOutcomeNeverRollsBack(boolean arrived) throws Exception {
        try (LossyProxy proxy =
                new LossyProxy("/transaction/commit", arrived ? Fault.LOSE_RESPONSE : Fault.LOSE_REQUEST, Fault.FORBID)) {
            open(AssentClient.builder(proxy.address()).build());
            DataSource h2 = jta.dataSource("h2", World.xa(World.h2()), 1);
            int third = World.openAccount(World.h2());
            String xid = beginTransfer();
            add(h2, third, 7);
            Throwable cause = assertThrows(SystemException.class, jta::commit).getCause().getCause();
            assertEquals(xid, assertInstanceOf(OutcomeUnknownException.class, cause).xid());
            assertEquals(List.of(Status.STATUS_UNKNOWN), completions);
            assertFalse(calls.stream().anyMatch(call -> call.contains("rollback")), calls.toString());
            if (!arrived) {
                CLIENT.post("/transaction/rollback", Map.of("xid", xid));
            }
            assertEquals(arrived ? "COMMITTED" : "ROLLED_BACK", World.awaitEnd(CLIENT, xid));
            assertEquals(arrived ? MOVED : UNMOVED, balances(account));
            add(h2, third, 1);
            assertEquals(arrived ? 8 : 1, World.balance(World.h2(), third));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "shop", "payments-production", LONG_NAMESPACE})
    void theLeaderFindsEvidenceOfBranchesWhoseEndWasNotReported(String namespace) throws Exception {
        try (LossyProxy proxy = new LossyProxy("/transaction/finished", Fault.FORBID)) {
            open(AssentClient.builder(proxy.address()).namespace(namespace).build());
            String xid = beginTransfer();
            jta.commit();
            assertEquals("COMMITTED", World.awaitEnd(World.client(namespace), xid));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "payments-production", "the-longest-name-that-fits-0031"})
    void theLeaderCommitsABranchWhoseConnectionIsLost(String namespace) throws Exception {
        AssentClient client = World.client(namespace);
        open(client);
        begin();
        String alone = jta.getTransactionKey();
        add(a, account, 0);
        jta.commit();
        assertEquals("TXN_NOT_FOUND", assertThrows(AssentException.class, () -> client.status(alone)).code());
        String xid = beginTransfer();
        onCall = call -> {
            if (call.equals("after b prepare")) {
                endPostgresqlSessions();
            }
        };
        jta.commit();
        assertEquals("COMMITTED", World.awaitEnd(client, xid));
        assertEquals(MOVED, balances(account));
    }

    @Test
    void aLostConnectionInOnePhaseIsAnUnknownOutcome() throws Exception {
        AssentClient client = World.client(LONG_NAMESPACE);
        open(client);
        begin();
        String xid = jta.getTransactionKey();
        add(a, account, 1);
        onCall = call -> {
            if (call.equals("before a commit1")) {
                endPostgresqlSessions();
            }
        };
        assertInstanceOf(OutcomeUnknownException.class, assertThrows(SystemException.class, jta::commit).getCause().getCause());
        assertEquals(List.of(Status.STATUS_UNKNOWN), completions);
        World.awaitEnd(client, xid);
        assertEquals("HEURISTIC", client.status(xid).outcome());
    }

    /** The library's last rollback stands for the cluster's timeout after the death of the process. */
    @ParameterizedTest
    @CsvSource({"a, before a commit, 0, ROLLED_BACK", "a, after a commit, 1, ROLLED_BACK HEURISTIC",
        "b, after b commit, 1, COMMITTED", "h2, after h2 commit, 1, COMMITTED"})
    void theClusterLearnsTheEndOfAnOnlyWriterWhoseProcessDies(String writer, String lastCall, long balance, String status)
            throws Exception {
        AssentClient client = World.client(LONG_NAMESPACE);
        open(client);
        String url = Map.of("a", POSTGRESQL, "b", MARIADB, "h2", World.h2()).get(writer);
        DataSource h2 = jta.dataSource("h2",
                World.observe(XADataSource.class, World.xa(World.h2()), "h2", call -> onCall.accept(call)), 1);
        int row = World.openAccount(url);
        String xid = begin();
        add(Map.of("a", a, "b", b, "h2", h2).get(writer), row, 1);
        onCall = call -> {
            if (call.startsWith(lastCall)) {
                onCall = later -> { };
                throw new InternalError("the process stops here");
            }
        };
        assertThrows(Throwable.class, jta::commit);
        assertEquals(status, World.awaitEnd(client, xid));
        assertEquals(balance, World.balance(url, row));
    }

    @ParameterizedTest
    @CsvSource({"a, after a commit, ROLLED_BACK HEURISTIC", "b, after b commit, COMMITTED"})
    void theClusterAlsoLearnsOfAWriteToAForeignTableOrWithinAFunction(String writer, String lastCall, String status)
            throws Exception {
        AssentClient client = World.client(LONG_NAMESPACE);
        open(client);
        String name = "credit" + account;
        String update = " set balance = balance + 1 where id = " + account;
        if (writer.equals("a")) {
            World.superuser().execute("""
                    create extension if not exists postgres_fdw;
                    create server %1$s foreign data wrapper postgres_fdw options (host '127.0.0.1', port '%2$d', dbname 'bank');
                    create user mapping for assent server %1$s options (user 'assent', password_required 'off');
                    create foreign table %1$s (id int, balance bigint) server %1$s options (table_name 'account');
                    grant all on %1$s to assent""".formatted(name, URI.create(POSTGRESQL.substring(5)).getPort()));
        } else {
            World.sql(MARIADB).execute("create function " + name + "() returns int deterministic begin update account" + update
                    + "; return 1; end");
            World.sql(MARIADB).execute("create view " + name + " as select " + name + "() as done");
        }
        String xid = begin();
        new JdbcTemplate(writer.equals("a") ? a : b).execute(writer.equals("a") ? "update " + name + update
                : "select done from " + name);
        onCall = call -> {
            if (call.startsWith(lastCall)) {
                onCall = later -> { };
                throw new InternalError("the process stops here");
            }
        };
        assertThrows(Throwable.class, jta::commit);
        assertEquals(status, World.awaitEnd(client, xid));
        assertEquals(1, World.balance(writer.equals("a") ? POSTGRESQL : MARIADB, account));
        World.superuser().execute("drop server if exists " + name + " cascade");
    }

    @ParameterizedTest
    @CsvSource(delimiter = ';', value = {"h2; select 1 from final table (%s)", "postgresql; %s"})
    void theClusterLearnsOfAnyWriteToAnApplicationResource(String resource, String statement) throws Exception {
        AssentClient client = World.client(LONG_NAMESPACE);
        open(client);
        CLIENT.post("/resource/own-" + resource, Map.of("kind", "application"));
        String url = resource.equals("h2") ? World.h2() : POSTGRESQL;
        DataSource own = jta.dataSource("own-" + resource, World.observe(XADataSource.class, World.xa(url), "own", call -> {
            if (call.startsWith("after own commit")) {
                throw new InternalError("the process stops here");
            }
        }), 1);
        int row = World.openAccount(url);
        String xid = begin();
        new JdbcTemplate(own).execute(statement.formatted("update account set balance = 1 where id = " + row));
        assertThrows(Throwable.class, jta::commit);
        assertEquals(List.of("COMMITTED", 1L), List.of(World.awaitEnd(client, xid), World.balance(url, row)));
    }

    @Test
    void anUnregisteredWriterDoesNotCommitInATransactionThatTheClusterKnows() throws Exception {
        open(World.client(LONG_NAMESPACE));
        DataSource unregistered = jta.optionalDataSource("unregistered", World.xa(MARIADB), 1);
        begin();
        new JdbcTemplate(a).queryForList("select * from account");
        add(unregistered, account, 1);
        assertThrows(RollbackException.class, jta::commit);
        assertEquals(UNMOVED, balances(account));
    }

    @Test
    void anOnlyWriterThatTheClusterKnowsMayDoWhatNoPreparedTransactionCan() throws Exception {
        AssentClient client = World.client(LONG_NAMESPACE);
        open(client);
        String xid = begin();
        add(a, account, 1);
        new JdbcTemplate(a).execute("select pg_notify('paid', '')");
        jta.commit();
        assertEquals("COMMITTED", World.awaitEnd(client, xid));
        xid = begin();
        new JdbcTemplate(b).execute("set @unused = 1");
        new JdbcTemplate(b).queryForList("select abs(balance) from account");
        jta.commit();
        assertEquals("COMMITTED", World.awaitEnd(client, xid));
        assertFalse(calls.stream().anyMatch(call -> call.contains("prepare")), calls.toString());
        assertEquals(List.of(1L, 0L), balances(account));
    }

    @Test
    void aBranchThatAnAdministratorRolledBackIsHeuristic() throws Exception {
        open(CLIENT);
        String xid = beginTransfer();
        onCall = call -> {
            if (call.equals("after b prepare")) {
                JdbcTemplate sql = World.sql(POSTGRESQL);
                sql.execute("rollback prepared '" + sql.queryForObject("select gid from pg_prepared_xacts", String.class) + "'");
            }
        };
        try {
            jta.commit(); // returns if the leader is slow
        } catch (HeuristicMixedException e) {
            assertEquals(List.of(Status.STATUS_UNKNOWN), completions);
        }
        assertEquals("COMMITTED HEURISTIC", World.awaitEnd(CLIENT, xid));
    }

    @Test
    void workThatCouldNotBeRecoveredIsRefused() throws Exception {
        open(CLIENT);
        DataSource unregistered = jta.dataSource("bank-c", World.xa(POSTGRESQL), 1);
        XAConnection foreign = World.xa(POSTGRESQL).getXAConnection();
        try (Connection early = a.getConnection()) {
            begin();
            assertThrows(SQLException.class, early::createStatement);
            assertThrows(SystemException.class, () -> jta.getTransaction().enlistResource(foreign.getXAResource()));
            assertTrue(assertThrows(SQLException.class, unregistered::getConnection).getMessage()
                    .contains("no such resource: bank-c"));
            assertThrows(RollbackException.class, jta::commit);
        } finally {
            foreign.close();
        }
        assertUsableAfterRollback();
    }
}
