package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.CLIENT;
import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import assent.client.AssentException;
import assent.client.Guard;
import assent.jta.DoubtfulWork;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import com.fasterxml.jackson.databind.JsonNode;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.io.IOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.function.ThrowingConsumer;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.cache.CacheManager;
import org.springframework.cache.concurrent.ConcurrentMapCacheManager;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionTemplate;

/** Each kind of doubtful work commits with {@code assent.strict=true}, leaves no row with {@code all}, and can be declared. */
class StrictTest {
    private static final Map<String, String> SQL = Map.of("read", "select * from account where id = %d",
            "lock", "select * from account where id = %d for update",
            "share", "select * from account where id = %d lock in share mode",
            "write", "update account set balance = balance + 1 where id = %d",
            "search", "update account set balance = balance + 1 where id in (select %d)");
    private static Service warning;
    private static Service refusing;

    @FunctionalInterface
    private interface Action {
        void run(Service service, int account) throws Exception;
    }

    /** The action runs in a transaction, and adds {@code sum} to the balances. Without a {@code kind} it is beyond doubt. */
    private record Situation(String name, DoubtfulWork kind, String text, long sum, Action action) {
    }

    private static final List<Situation> SITUATIONS = List.of(
            new Situation("two statements", DoubtfulWork.LOCAL_TRANSACTIONS, "several local", 2,
                    (s, a) -> s.call(s, () -> execute(s, a, "a write; a write"))),
            new Situation("a query after the last write", null, null, 1,
                    (s, a) -> s.call(s, () -> execute(s, a, "a write; a read"))),
            new Situation("a function after the last write", DoubtfulWork.LOCAL_TRANSACTIONS, "several local", 2,
                    (s, a) -> s.call(s, () -> {
                        execute(s, a, "a write");
                        s.jdbc().queryForList("select add_one(?)", a);
                    })),
            new Situation("REQUIRES_NEW", DoubtfulWork.SEPARATE_WRITES, "writes outside", 1,
                    (s, a) -> writeApart(s, a, PROPAGATION_REQUIRES_NEW)),
            new Situation("NOT_SUPPORTED", DoubtfulWork.SEPARATE_WRITES, "writes outside", 1,
                    (s, a) -> writeApart(s, a, PROPAGATION_NOT_SUPPORTED)),
            new Situation("a cache", DoubtfulWork.CACHES, "Spring's caches", 1, (s, a) -> s.call(s, () -> {
                execute(s, a, "a write");
                s.context.getBean(ConcurrentMapCacheManager.class).getCache("accounts").evict(a);
            })),
            new Situation("a write without a cache", null, null, 1, (s, a) -> s.call(s, () -> execute(s, a, "a write"))),
            new Situation("a cache without a write", null, null, 0, (s, a) -> {
                s.jta.setIntendedWork(Set.of(DoubtfulWork.FAILED_REQUESTS));
                s.call(s, () -> s.context.getBean(CacheManager.class).getCache("accounts").evict(a));
            }),
            new Situation("a request's lock", DoubtfulWork.LOCKS, "may rely on its locks", 1,
                    (s, a) -> s.call(s, () -> s.run(true, () -> execute(s, a, "a lock; b write")))),
            new Situation("a request's lock for its own write", null, null, 2,
                    (s, a) -> s.call(s, () -> s.run(true, () -> execute(s, a, "a lock; b lock; a write; b write")))),
            new Situation("a request's lock around a read", DoubtfulWork.LOCKS, "may rely on its locks", 2,
                    (s, a) -> s.call(s, () -> s.run(true, () -> execute(s, a, "a lock; a write; b read; b write")))),
            new Situation("a request's lock around a request", DoubtfulWork.LOCKS, "a write in another service", 1,
                    (s, a) -> s.call(s, () -> s.run(true, () -> {
                        execute(s, a, "a lock");
                        s.call(s, () -> execute(s, a, "b write"));
                    }))),
            new Situation("a caller's lock", DoubtfulWork.LOCKS, "a caller's lock", 1, (s, a) -> {
                s.jdbc().queryForList("select pg_advisory_lock(9), pg_advisory_unlock(9)");
                s.call(s, () -> execute(s, a, "b write"));
            }),
            new Situation("a request's monitor", DoubtfulWork.SYNCHRONIZED_BLOCKS, "synchronized block", 1,
                    (s, a) -> s.call(s, () -> {
                        synchronized (s) {
                            s.stock.add(a, 1, Way.JDBC);
                        }
                    })),
            new Situation("a caller's monitor", DoubtfulWork.SYNCHRONIZED_BLOCKS, "synchronized block", 1, (s, a) -> {
                synchronized (s) {
                    s.call(s, () -> execute(s, a, "a write"));
                }
            }),
            new Situation("readOnly with SQL", DoubtfulWork.READ_ONLY, "readOnly", 1,
                    (s, a) -> changeReadOnly(s, a, 5, PROPAGATION_REQUIRES_NEW, () -> execute(s, a, "b write"))),
            new Situation("readOnly with a request", DoubtfulWork.READ_ONLY, "readOnly", 1, (s, a) ->
                    changeReadOnly(s, a, 5, PROPAGATION_REQUIRES_NEW, () -> s.call(s, () -> execute(s, a, "b write")))),
            new Situation("readOnly with a step", DoubtfulWork.READ_ONLY, "readOnly", 0, (s, a) -> changeReadOnly(s, a, 5,
                    PROPAGATION_REQUIRES_NEW, () -> s.stock.take(openAccount(POSTGRESQL), 1, Way.JDBC))),
            new Situation("readOnly with a writing method", DoubtfulWork.READ_ONLY, "readOnly", 0,
                    (s, a) -> changeReadOnly(s, a, 0, PROPAGATION_REQUIRES_NEW, () -> s.stock.add(a, 1, Way.JPA))),
            new Situation("a request's readOnly with SQL", DoubtfulWork.READ_ONLY, "readOnly", 1, (s, a) ->
                    s.call(s, () -> changeReadOnly(s, a, 5, PROPAGATION_REQUIRED, () -> execute(s, a, "b write")))),
            new Situation("a request's readOnly with a writing method", DoubtfulWork.READ_ONLY, "readOnly", 0, (s, a) ->
                    s.call(s, () -> changeReadOnly(s, a, 0, PROPAGATION_REQUIRED, () -> s.stock.add(a, 1, Way.JPA)))),
            new Situation("readOnly that loses nothing", null, null, 1,
                    (s, a) -> changeReadOnly(s, a, 0, PROPAGATION_REQUIRES_NEW, () -> execute(s, a, "b write"))),
            new Situation("readOnly that writes nothing", null, null, 0,
                    (s, a) -> changeReadOnly(s, a, 5, PROPAGATION_REQUIRES_NEW, () -> execute(s, a, "b read"))),
            new Situation("commit()", DoubtfulWork.REFUSED_COMMITS, "tried to commit", 1,
                    (s, a) -> tryCommit(s, a, Connection::commit)),
            new Situation("COMMIT", DoubtfulWork.REFUSED_COMMITS, "tried to commit", 1,
                    (s, a) -> tryCommit(s, a, connection -> connection.createStatement().execute("commit"))),
            new Situation("REQUIRES_NEW in a step", DoubtfulWork.SEPARATE_WRITES, "a step or its callback", 1,
                    (s, a) -> s.stock.runScripted(openAccount(POSTGRESQL), Shop.store(() -> new UnseenWriteChecks(s, s)
                            .runApart(PROPAGATION_REQUIRES_NEW, () -> execute(s, a, "b write"))), 0)),
            new Situation("NOT_SUPPORTED in a guard", DoubtfulWork.SEPARATE_WRITES, "an effect of the guard", 1,
                    (s, a) -> new UnseenWriteChecks(s, s).runApart(PROPAGATION_NOT_SUPPORTED, () -> writeInGuard(s, a))),
            describe("a lock; b lock; a read; b read; a write; b write", "each of .?bank-a, bank-b"),
            describe("a lock; b read; b write; a read; a write", "each of .?bank-a, bank-b"),
            describe("a write; b search; a search", "each of .?bank-a, bank-b"),
            describe("b share; a write", "a shared lock at bank-b"),
            describe("a lock; b lock; a write; b write", null),
            describe("a read; b read; a write; b write", null),
            describe("a read; a write; b read; b write", null),
            describe("a lock; b lock; a read; b read; b write", null));

    /** Only {@code assent.refused} refuses these. Their actions begin the transaction themselves. */
    private static final List<Situation> LISTED = List.of(
            new Situation("an exception becomes 200", DoubtfulWork.FAILED_REQUESTS, "thrown java.lang.ArithmeticException", 2,
                    (s, a) -> writeAndCall(s, a, () -> {
                        execute(s, a, "b write");
                        throw new ArithmeticException();
                    })),
            new Situation("a request only reads", DoubtfulWork.FAILED_REQUESTS, "changed no row", 1,
                    (s, a) -> writeAndCall(s, a, () -> execute(s, a, "b read"))),
            new Situation("a request misses its row", DoubtfulWork.FAILED_REQUESTS, "changed no row", 1,
                    (s, a) -> writeAndCall(s, a, () -> execute(s, -1, "a write"))),
            new Situation("a request does nothing", DoubtfulWork.FAILED_REQUESTS, "changed no row", 1,
                    (s, a) -> writeAndCall(s, a, () -> { })),
            new Situation("a request's function writes", null, null, 1, (s, a) -> s.run(true, () ->
                    s.call(s, () -> s.jdbc().queryForList("select add_one(?)", a)))),
            new Situation("a request changes an entity", null, null, 1,
                    (s, a) -> s.run(true, () -> s.call(s, () -> s.stock.add(a, 1, Way.JPA)))),
            new Situation("a request runs a step", null, null, -1,
                    (s, a) -> s.run(true, () -> s.call(s, () -> s.stock.take(a, 1, Way.JDBC)))),
            new Situation("a checked exception after SQL", DoubtfulWork.CHECKED_EXCEPTIONS, "addAndFail has thrown", 1,
                    (s, a) -> catchChecked(() -> s.stock.addAndFail(a, 1, Way.JDBC))),
            new Situation("a checked exception after JPA", DoubtfulWork.CHECKED_EXCEPTIONS, "addAndFail has thrown", 1,
                    (s, a) -> catchChecked(() -> s.stock.addAndFail(a, 1, Way.JPA))),
            new Situation("a checked exception after a query", null, null, 0,
                    (s, a) -> catchChecked(() -> s.stock.loadAndFail(a))),
            new Situation("a snapshot before a lock", DoubtfulWork.LOCKS, "older than the lock", 1,
                    (s, a) -> s.run(true, () -> execute(s, a, "b read; a lock; b read; b write"))),
            new Situation("a lock before a snapshot", null, null, 1,
                    (s, a) -> s.run(true, () -> execute(s, a, "a lock; b read; b read; b write"))),
            new Situation("noRollbackFor", null, null, 1, (s, a) -> catchChecked(() -> s.stock.addAndKeep(a))));

    private static void writeAndCall(Service service, int account, Code handler) {
        service.run(true, () -> {
            service.call(service, handler);
            execute(service, account, "a write");
        });
    }

    private static void catchChecked(Code method) throws Exception {
        try {
            method.run();
        } catch (IOException expected) {
            return;
        }
        fail("the method has returned");
    }

    private static Situation describe(String statements, String text) {
        return new Situation(statements, text == null ? null : DoubtfulWork.LOCKS, text,
                statements.split("write|search", -1).length - 1, (s, a) -> execute(s, a, statements));
    }

    private static void execute(Service service, int account, String statements) {
        JdbcTemplate second = new JdbcTemplate(service.context.getBean("bank-b", DataSource.class));
        for (String each : statements.split("; ")) {
            (each.startsWith("a") ? service.jdbc() : second).execute(SQL.get(each.substring(2)).formatted(account));
        }
    }

    private static void writeApart(Service service, int account, int propagation) {
        service.call(service, () -> new UnseenWriteChecks(service, service).runApart(propagation, () -> {
            try {
                execute(service, account, "a write");
            } catch (AssentException e) {
                assertEquals("CONFLICT", e.code());
            }
        }));
    }

    private static EntityManager findEntities(Service service) {
        return SharedEntityManagerCreator.createSharedEntityManager(service.context.getBean(EntityManagerFactory.class));
    }

    private static void changeReadOnly(Service service, int account, long change, int propagation, Code work) {
        TransactionTemplate template = new TransactionTemplate(service.context.getBean(PlatformTransactionManager.class));
        template.setPropagationBehavior(propagation);
        template.setReadOnly(true);
        template.executeWithoutResult(status -> {
            findEntities(service).find(Shop.Account.class, account).balance += change;
            Shop.run(work);
        });
    }

    private static void tryCommit(Service service, int account, ThrowingConsumer<Connection> commit) throws SQLException {
        execute(service, account, "a write");
        try (Connection connection = service.context.getBean("bank-b", DataSource.class).getConnection()) {
            assertThrows(Exception.class, () -> commit.accept(connection));
        }
    }

    private static void writeInGuard(Service service, int account) throws Exception {
        Guard guard = Guard.unsigned(service.jdbc().getDataSource());
        guard.createTable();
        guard.consumeMessage("strict", Map.of("Assent-Message-Id", UUID.randomUUID().toString())::get, (connection, call) ->
                new UnseenWriteChecks(service, service).runApart(PROPAGATION_NOT_SUPPORTED,
                        () -> execute(service, account, "b write")));
    }

    private static Service start(String strict) {
        return new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-a",
                "assent.datasources.bank-b.url=" + MARIADB, "shop.cache=true", "assent.strict=" + strict,
                "assent.intended=caches,synchronized-blocks");
    }

    @BeforeAll
    static void startServices() {
        List.of("bank-a", "bank-b").forEach(name -> CLIENT.post("/resource/" + name + "/test", Map.of()));
        warning = start("true");
        refusing = start("all");
        int account = openAccount(POSTGRESQL);
        Service.connect(POSTGRESQL).execute(Service.ADD_ONE);
        refusing.run(true, () -> refusing.call(refusing, () -> execute(refusing, account, "a write"))); // the property applies
    }

    @AfterAll
    static void stopServices() {
        warning.close();
        refusing.close();
    }

    @TestFactory
    Stream<DynamicTest> theRowsMatchTheSetting() {
        return SITUATIONS.stream().map(situation -> dynamicTest(situation.name, () -> check(situation)));
    }

    private static void check(Situation situation) {
        int account = openAccount(POSTGRESQL, MARIADB);
        Set<DoubtfulWork> others = situation.kind == null ? Set.of() : EnumSet.complementOf(EnumSet.of(situation.kind));
        Code strictWork = () -> refusing.run(true, () -> situation.action.run(refusing, account));
        if (situation.kind != null) {
            refusing.jta.setIntendedWork(others);
            assertRefused(situation.text, strictWork::run);
            assertEquals(0, sumBalances(account));
        }
        refusing.jta.setIntendedWork(situation.kind == null ? Set.of()
                : EnumSet.of(situation.kind, DoubtfulWork.CACHES, DoubtfulWork.FAILED_REQUESTS, DoubtfulWork.LISTENER_WRITES));
        assertFinds(refusing, null, strictWork);
        warning.jta.setIntendedWork(others);
        assertFinds(warning, situation.text == null ? null : situation.text.replace(".?", "["),
                () -> warning.run(true, () -> situation.action.run(warning, account)));
        assertEquals(4 * situation.sum, sumBalances(account));
    }

    @TestFactory
    Stream<DynamicTest> theRowsMatchTheListOfRefusedWork() {
        return LISTED.stream().map(situation -> dynamicTest(situation.name, () -> {
            int account = openAccount(POSTGRESQL, MARIADB);
            Code work = () -> situation.action.run(refusing, account);
            refusing.jta.setIntendedWork(Set.of(DoubtfulWork.CACHES));
            assertFinds(refusing, situation.text, work);
            if (situation.kind != null) {
                refusing.findPolicy().setRefused(Set.of(situation.kind), true);
                try {
                    assertRefused(situation.text, work::run);
                } finally {
                    refusing.findPolicy().setRefused(Set.of(), true);
                }
                refusing.jta.setIntendedWork(Set.of(DoubtfulWork.CACHES, situation.kind));
            }
            assertFinds(refusing, null, work);
            assertEquals(4 * situation.sum, sumBalances(account));
        }));
    }

    private static long sumBalances(int account) {
        return readBalance(POSTGRESQL, account) + readBalance(MARIADB, account);
    }

    @ParameterizedTest
    @ValueSource(strings = {"select * from account where id = %d for update", "select pg_advisory_xact_lock(%d)",
        "update account set balance = 0 where id = %d"})
    void theNextHolderOfACallersLockSeesTheWritesOfItsRequests(String lock) throws Exception {
        int account = openAccount(POSTGRESQL, MARIADB);
        refusing.jta.setIntendedWork(Set.of(DoubtfulWork.CACHES));
        for (long round = 1; round <= 10; round++) {
            FutureTask<Long> next = new FutureTask<>(() -> {
                Service.connect(POSTGRESQL).execute(lock.formatted(account));
                return readBalance(MARIADB, account);
            });
            refusing.run(true, () -> {
                refusing.jdbc().execute(lock.formatted(account));
                new Thread(next).start();
                refusing.call(refusing, () -> execute(refusing, account, "b write"));
            });
            assertEquals(round, next.get());
        }
    }

    @Test
    void aDoubtfulStepIsRefused() {
        int account = openAccount(POSTGRESQL);
        int read = Shop.store(() -> refusing.stock.load(account));
        assertRefused("changed no row", () -> refusing.run(true, () -> refusing.stock.delegate(read, 0)));
        int listen = Shop.store(() -> refusing.context.publishEvent(new Shop.Receipt(1, "")));
        assertRefused("listener", () -> refusing.run(true, () -> refusing.stock.runScripted(account, listen, 0)));
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void aCompensationThatWritesNothingIsReported() {
        int account = openAccount(POSTGRESQL);
        int credit = Shop.store(() -> warning.stock.add(account, 1, Way.JDBC));
        int read = Shop.store(() -> warning.stock.load(account));
        List<String> found = Findings.collect(() ->
                Service.awaitEnd(warning.run(false, () -> warning.stock.delegate(credit, read))));
        assertTrue(found.toString().contains("compensation has changed no row"), found::toString);
    }

    @Test
    void aWriteThatNoAtBranchRecordsIsReported() {
        Map.of("bank-a", POSTGRESQL, "bank-b", MARIADB).forEach((resource, database) -> {
            Service.connect(database).batchUpdate("create table enrolled (id int primary key, n int)",
                    "insert into enrolled values (1, 0)");
            CLIENT.post("/resource/" + resource + "/at/enrol", Map.of("table", "enrolled"));
        });
        int account = openAccount(POSTGRESQL, MARIADB);
        warning.jta.setIntendedWork(Set.of());
        refusing.jta.setIntendedWork(Set.of());
        assertRefused("an AT branch", () -> runAt(refusing, id -> execute(refusing, account, "b write")));
        assertEquals(0, sumBalances(account));
        assertFinds(warning, "an AT branch", () -> runAt(warning, id -> execute(warning, account, "b write")));
        for (int propagation : List.of(PROPAGATION_REQUIRES_NEW, PROPAGATION_NOT_SUPPORTED)) {
            assertFinds(warning, "an AT branch", () -> runAt(warning, id -> new UnseenWriteChecks(warning, warning)
                    .runApart(propagation, () -> warning.jdbc().update("update account set balance = 0 where id = ?", account))));
        }
        assertFinds(warning, null, () -> runAt(warning, id -> execute(warning, account, "b read")));
        JdbcTemplate second = new JdbcTemplate(warning.context.getBean("bank-b", DataSource.class));
        Consumer<String> branch = id -> {
            second.update("call assent_at_begin(?, null, null)", id);
            second.update("update enrolled set n = n + 1");
            second.update("call assent_at_check('update enrolled set n = n + 1; commit')");
        };
        assertFinds(warning, null, () -> runAt(warning, branch));
        assertFinds(warning, null, () -> runAt(warning, false, branch));
        assertFinds(warning, "an AT branch", () -> runAt(warning, id -> execute(warning, account, "b write"))); // same session
        warning.jta.setIntendedWork(Set.of(DoubtfulWork.FAILED_REQUESTS, DoubtfulWork.CACHES));
        assertFinds(warning, null, () -> runAt(warning, id -> warning.call(warning, () -> warning.stock.load(account))));
        assertFinds(warning, "an AT branch has a request", () -> runAt(warning, id ->
                warning.call(warning, () -> warning.stock.add(account, 1, Way.JDBC))));
        assertFinds(warning, "runs NOTIFY", () -> runAt(warning, id -> warning.jdbc().execute("notify paid")));
        assertFinds(warning, "runs NOTIFY", () -> warning.run(true, () ->
                warning.call(warning, () -> warning.jdbc().execute("notify paid"))));
        Service.connect(POSTGRESQL).execute(Service.ADD_ONE);
        for (int propagation : List.of(PROPAGATION_REQUIRES_NEW, PROPAGATION_NOT_SUPPORTED)) {
            for (String function : List.of("add_one", "count")) {
                assertFinds(warning, function.equals("count") ? null : "or function in another", () -> runAt(warning, id ->
                        new UnseenWriteChecks(warning, warning).runApart(propagation,
                                () -> warning.jdbc().queryForList("select " + function + "(?)", account))));
            }
        }
        assertThrows(UnexpectedRollbackException.class, () -> runAt(warning, false, id -> {
            warning.jdbc().queryForList("select assent_at.begin(?)", id.replaceFirst("b$", "a"));
            warning.stock.add(account, 1, Way.JDBC); // no enrolled table
        }));
        assertFinds(warning, "an AT branch", () -> runAt(warning, false, branch.andThen(id ->
                execute(warning, account, "a write"))));
        assertFinds(warning, "an AT branch", () -> runAt(warning, false, branch.andThen(id ->
                new UnseenWriteChecks(warning, warning).runApart(PROPAGATION_REQUIRES_NEW,
                        () -> execute(warning, account, "b write")))));
    }

    @Test
    void anIncompleteRollbackOfANestedTransactionIsLogged() {
        JdbcTemplate bank = Service.connect(POSTGRESQL);
        bank.execute("create table parcel (id serial primary key); create table parcel_log (n int)");
        CLIENT.post("/resource/bank-a/at/enrol", Map.of("table", "parcel"));
        int account = openAccount(POSTGRESQL);
        for (String unenrolled : List.of("", "insert into parcel_log values (1);")) {
            List<String> warnings = StepsTest.collectWarnings("assent.jta", "Transaction {1} was rolled back", () ->
                    assertThrows(ArithmeticException.class, () -> warning.run(true, () -> {
                        warning.call(warning, () -> warning.stock.add(account, 1, Way.JDBC));
                        String xid = UUID.randomUUID().toString();
                        String id = CLIENT.post("/transaction/begin", Map.of("xid", xid, "mode", "AT",
                                "parent", warning.jta.getTransactionKey(),
                                "branches", List.of(Map.of("branch", "a", "resource", "bank-a")))).at("/preparedIds/a").asText();
                        bank.execute("begin; select assent_at.begin('" + id + "'); insert into parcel default values;"
                                + unenrolled + "commit");
                        CLIENT.post("/transaction/commit", Map.of("xid", xid));
                        throw new ArithmeticException();
                    })));
            assertEquals(unenrolled.isEmpty() ? List.of() : List.of(true),
                    warnings.stream().map(text -> text.contains("has the outcome UNVERIFIED")).toList(), warnings.toString());
            assertEquals(0, bank.queryForObject("select count(*) from parcel", Integer.class));
        }
    }

    private static void runAt(Service service, Consumer<String> work) throws Exception {
        runAt(service, true, work);
    }

    /** May run an AT branch at bank-a. {@code work} takes the id of the branch at bank-b. */
    private static void runAt(Service service, boolean hasFirst, Consumer<String> work) throws Exception {
        String xid = UUID.randomUUID().toString();
        JsonNode ids = CLIENT.post("/transaction/begin", Map.of("xid", xid, "mode", "AT", "branches", List.of(
                Map.of("branch", "a", "resource", "bank-a"), Map.of("branch", "b", "resource", "bank-b")))).path("preparedIds");
        try {
            service.run(true, () -> {
                if (hasFirst) {
                    service.jdbc().queryForList("select assent_at.begin(?)", ids.path("a").asText());
                    service.jdbc().update("update enrolled set n = n + 1");
                }
                work.accept(ids.path("b").asText());
            });
        } finally {
            CLIENT.post("/transaction/rollback", Map.of("xid", xid));
            Service.awaitEnd(xid);
        }
    }

    @Test
    void hibernateCompletesAJoinedRequest() {
        int account = openAccount(POSTGRESQL);
        Logger log = Logger.getLogger("Transaction"); // Geronimo's
        Level level = log.getLevel();
        List<String> warnings = new CopyOnWriteArrayList<>();
        log.setLevel(Level.WARNING);
        log.setFilter(entry -> !warnings.add(entry.getMessage()));
        try {
            warning.run(true, () -> warning.call(warning, () -> warning.stock.add(account, 1, Way.JPA)));
        } finally {
            log.setFilter(null);
            log.setLevel(level);
        }
        assertEquals(List.of(), warnings);
    }

    @Test
    void aJoinedRequestMayUseTheGuardAgainstRepetitions() throws Exception {
        int account = openAccount(POSTGRESQL);
        String id = UUID.randomUUID().toString();
        Guard.unsigned(Service.connect(POSTGRESQL).getDataSource()).createTable();
        for (boolean commits : List.of(false, true, true)) {
            Service.awaitEnd(warning.run(commits, () -> warning.call(warning, () -> {
                if (Guard.consumeMessage(DataSourceUtils.getConnection(warning.jdbc().getDataSource()), "orders", name -> id)) {
                    warning.stock.add(account, 1, Way.JPA);
                }
            })));
        }
        assertEquals(1, Service.readBalance(POSTGRESQL, account));
    }

    @Test
    void aFailedFlushAtTheCommitHasSpringsException() {
        Function<Service, Executable> conflict = service -> () -> service.run(true, () -> {
            int account = openAccount(POSTGRESQL);
            service.stock.add(account, 1, Way.JPA);
            Service.connect(POSTGRESQL).update("delete from account where id = ?", account);
        });
        assertTrue(assertThrows(UnexpectedRollbackException.class, conflict.apply(warning))
                .contains(OptimisticLockingFailureException.class));
        assertThrows(OptimisticLockingFailureException.class, conflict.apply(refusing));
    }

    @Test
    void anUnknownValueIsRefused() {
        assertRefused("false, true, all or pedantic", () -> start("everything").close());
        assertRefused("locks is in both", () -> new Service(POSTGRESQL, new int[] {Service.findFreePort()},
                "assent.intended=locks", "assent.refused=caches,locks").close());
    }
}
