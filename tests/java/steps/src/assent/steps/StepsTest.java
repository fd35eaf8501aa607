package assent.steps;

import static assent.steps.Service.CLIENT;
import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.awaitEnd;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.listEvents;
import static assent.steps.Shop.store;
import static assent.steps.StepSituations.SITUATIONS;
import static assent.steps.StepSituations.check;
import static assent.steps.StepSituations.runInSavepoint;
import static assent.steps.StepSituations.runTask;
import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import assent.jta.AssentPropagation;
import assent.spring.Outbox;
import assent.spring.steps.StepTester;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import assent.steps.StepSituations.Situation;
import com.fasterxml.jackson.databind.JsonNode;
import com.sun.net.httpserver.HttpServer;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.LockModeType;
import java.math.BigDecimal;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.Timestamp;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.function.Executable;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.core.PreparedStatementCallback;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Whatever an application does with its steps, the rows match the outcome that it sees. */
class StepsTest {
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    /** The xid of the running test's transaction. */
    static final AtomicReference<String> ROOT = new AtomicReference<>();
    /** One on each database. They have only steps. */
    private static final List<Service> SERVICES = new ArrayList<>();
    /** Its thread is older than any transaction, so nothing links its tasks to one. */
    private static final ExecutorService POOL = Executors.newSingleThreadExecutor();
    /** Its steps run on PostgreSQL, and its bank-b joins as an XA branch. */
    static Service mixed;
    private static int[] ports;

    @BeforeAll
    static void start() throws Exception {
        List<String> databases = new ArrayList<>(List.of(POSTGRESQL, MARIADB));
        if (System.getenv("TEST_MYSQL_PORT") != null) {
            databases.add("jdbc:mysql://127.0.0.1:" + System.getenv("TEST_MYSQL_PORT") + "/bank" + Service.LOGIN
                    + "&allowPublicKeyRetrieval=true");
        }
        POOL.submit(() -> { }).get();
        ports = new int[databases.size() + 1];
        for (int i = 0; i < ports.length; i++) {
            ports[i] = Service.findFreePort();
        }
        for (int i = 0; i < databases.size(); i++) {
            String database = databases.get(i);
            openAccount(database);
            Service.connect(database).execute(database.equals(POSTGRESQL)
                    ? "create function credit(a int) returns int language sql as "
                            + "'update account set balance = balance + 1 where id = a returning 1'"
                    : "create function credit(a int) returns int deterministic begin "
                            + "update account set balance = balance + 1 where id = a; return 1; end");
            SERVICES.add(new Service(database, rotatePorts(i)));
        }
        CLIENT.post("/resource/bank-b/test", Map.of());
        mixed = new Service(POSTGRESQL, rotatePorts(databases.size()), "assent.datasources.bank-b.url=" + MARIADB);
    }

    @AfterAll
    static void stop() {
        SERVICES.forEach(Service::close);
        mixed.close();
        POOL.shutdown();
    }

    private static int[] rotatePorts(int first) {
        return IntStream.range(0, ports.length).map(i -> ports[(first + i) % ports.length]).toArray();
    }

    static void divideByZero() {
        throw new ArithmeticException();
    }

    static void addDirectly(Service service, int account, long count) throws Exception {
        try (Connection connection = service.context.getBean(DataSource.class).getConnection()) {
            connection.createStatement().execute("update account set balance = balance + " + count + " where id = " + account);
        }
    }

    static void assertRefused(String pattern, Executable action) {
        String found = Service.describe(assertThrows(Throwable.class, action));
        assertTrue(found.matches("(?s).*(" + pattern + ").*"), found);
    }

    @TestFactory
    Stream<DynamicTest> theRowsMatchTheOutcome() {
        List<DynamicTest> rows = new ArrayList<>();
        for (Service service : SERVICES) {
            for (Situation situation : SITUATIONS) {
                for (boolean joined : List.of(false, true)) {
                    for (boolean commits : situation.refusal() == null ? List.of(true, false) : List.of(true)) {
                        rows.add(dynamicTest(service.database.split(":")[1] + (joined ? ", joined: " : ": ") + situation.name()
                                + (commits ? "" : ", rollback"), () -> check(service, situation, joined, commits)));
                    }
                }
            }
        }
        return rows.stream();
    }

    @Test
    void theMessageOfAStepWaitsForTheCommit() throws Exception {
        Service service = SERVICES.get(0);
        Outbox outbox = new Outbox(CLIENT, "bank-a", service.context.getBean(DataSource.class));
        List<String> received = new CopyOnWriteArrayList<>();
        HttpServer receiver = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        receiver.createContext("/", exchange -> {
            received.add(new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8));
            exchange.sendResponseHeaders(200, -1);
            exchange.close();
        });
        receiver.start();
        try {
            String url = "http://127.0.0.1:" + receiver.getAddress().getPort() + "/";
            for (boolean commits : List.of(false, true)) {
                service.run(commits, () -> service.stock.runScripted(openAccount(POSTGRESQL),
                        store(() -> outbox.send(url, "one key", commits)), 0));
            }
            Service.await("a message arrives", () -> !received.isEmpty());
            assertEquals(List.of("true"), received);
            int reserve = store(() -> outbox.send(url, "one key", "reserved"));
            int release = store(() -> outbox.send(url, "one key", "released"));
            service.run(false, () -> service.stock.runScripted(openAccount(POSTGRESQL), reserve, release));
            service.run(false, () -> service.stock.runScripted(openAccount(POSTGRESQL), 0,
                    store(() -> outbox.send(url, "one key", "of a silent step"))));
            Service.await("the last compensation's message arrives", () -> received.size() == 2);
            assertEquals(List.of("true", "\"of a silent step\""), received);
        } finally {
            receiver.stop(0);
        }
    }

    @TestFactory
    Stream<DynamicTest> stepsAndXaBranchesMixAcrossServices() {
        return Stream.of(true, false).map(commits -> dynamicTest("commits " + commits, () -> {
            int account = openAccount(POSTGRESQL, MARIADB);
            int own = openAccount(MARIADB);
            int remote = openAccount(MARIADB);
            JdbcTemplate xa = new JdbcTemplate(mixed.context.getBean("bank-b", DataSource.class));
            Service first = SERVICES.get(0);
            Service second = SERVICES.get(1);
            String xid = mixed.run(commits, () -> {
                xa.update("update account set balance = 1 where id = ?", own);
                mixed.call(first, () -> {
                    first.stock.take(account, 1, Way.JPA);
                    first.call(mixed, () -> {
                        mixed.stock.take(account, 2, Way.JDBC);
                        xa.update("update account set balance = 1 where id = ?", remote);
                    });
                });
                mixed.call(second, () -> second.stock.hold(account, Way.JPA));
                mixed.stock.take(account, 3, Way.JDBC);
            });
            // The end of the transaction has waited for its callbacks.
            assertEquals(commits ? "[keep]" : "[give 3, free, give 2, give 1]", listEvents(account).toString());
            awaitEnd(xid);
            assertEquals("", CLIENT.status(xid).outcome());
            Service.await("no branch is prepared", () -> Service.connect(MARIADB).queryForList("xa recover").isEmpty());
            assertEquals(commits ? List.of(-6L, -7L, 1L, 1L) : List.of(0L, 0L, 0L, 0L), List.of(readBalance(POSTGRESQL, account),
                    readBalance(MARIADB, account), readBalance(MARIADB, own), readBalance(MARIADB, remote)));
        }));
    }

    @Test
    void aWriteOutsideAVotedRequestFlagsTheRollback() {
        String xid = mixed.run(false, () -> mixed.call(mixed,
                () -> mixed.jta.activeTransaction().children().recordOutsideWrite("an audit row")));
        assertEquals("HEURISTIC", CLIENT.status(xid).outcome());
    }

    @Test
    void aJoinedRequestNamesWhyItCannotVote() {
        int account = openAccount(POSTGRESQL);
        assertRefused("outside any @Transactional method",
                () -> mixed.run(true, () -> mixed.call(mixed, () -> mixed.stock.load(account).balance = 9)));
        assertRefused("a transactional method has failed", () -> mixed.run(true, () -> mixed.call(mixed,
                () -> assertThrows(NullPointerException.class, () -> mixed.stock.add(-1, 1, Way.JPA)))));
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void aStepWritesToOneDatabase() {
        int account = openAccount(POSTGRESQL, MARIADB);
        JdbcTemplate second = new JdbcTemplate(mixed.context.getBean("bank-b", DataSource.class));
        assertRefused("its own step", () -> mixed.run(true, () -> mixed.stock.runScripted(account,
                store(() -> second.update("update account set balance = 1 where id = ?", account)), 0)));
        mixed.run(true, () -> mixed.stock.runScripted(account, store(() -> second.queryForList("select * from account")), 0));
        assertEquals(List.of(-1L, 0L), List.of(readBalance(POSTGRESQL, account), readBalance(MARIADB, account)));
    }

    @Test
    void aStepRequiresATransactionUnlessItSaysOtherwise() {
        Service service = SERVICES.get(0);
        int account = openAccount(POSTGRESQL);
        assertRefused("requires a transaction", () -> service.stock.take(account, 1, Way.JDBC));
        assertRefused("requires a transaction", () -> service.run(true,
                () -> CompletableFuture.runAsync(() -> service.stock.take(account, 1, Way.JDBC)).join()));
        service.stock.undoInherited(account);
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    /** The parameters of each warning that starts with this text. */
    static List<String> collectWarnings(String logger, String start, Code work) {
        List<String> warnings = new CopyOnWriteArrayList<>();
        Logger log = Logger.getLogger(logger);
        Level level = log.getLevel();
        log.setLevel(Level.WARNING);
        log.setFilter(entry -> !(entry.getMessage().startsWith(start)
                && warnings.add(Stream.of(entry.getParameters()).map(String::valueOf).collect(Collectors.joining(" ")))));
        try {
            Shop.run(work);
        } finally {
            log.setFilter(null);
            log.setLevel(level);
        }
        return warnings;
    }

    @TestFactory
    Stream<DynamicTest> aCaughtErrorCommitsUnlessTheServerRefusesIt() {
        return SERVICES.stream().map(s -> dynamicTest(s.database.split(":")[1], () -> {
            int account = openAccount(s.database);
            Code fail = () -> assertRefused("missing", () -> s.jdbc().update("delete from missing"));
            Code work = () -> s.run(true, () -> s.stock.pay(account, store(fail)));
            s.run(true, () -> s.stock.pay(account, store(() -> runInSavepoint(s, fail))));
            if (s.database.equals(POSTGRESQL)) {
                assertRefused("aborted", work::run);
                assertRefused("^(?!.*set token).*aborted", () -> s.run(true, () -> s.stock.runScripted(account, store(fail), 0)));
            } else {
                work.run();
            }
        }));
    }

    @TestFactory
    Stream<DynamicTest> aCallerAndItsStepDoNotMissEachOthersWork() {
        return Stream.of("bank-a", "bank-b").map(resource -> dynamicTest(resource, () -> {
            // With snapshot isolation, MariaDB itself refuses the update.
            String database = resource.equals("bank-a") ? POSTGRESQL
                    : MARIADB + "&sessionVariables=innodb_snapshot_isolation=OFF";
            CLIENT.post("/resource/" + resource + "/test", Map.of());
            try (Service s = new Service(database,
                    IntStream.concat(IntStream.of(Service.findFreePort()), IntStream.of(ports)).toArray(),
                    "assent.datasource-resource=" + resource,
                    "spring.jpa.open-in-view=" + resource.equals("bank-b"), "spring.datasource.hikari.maximum-pool-size=4")) {
                assertAll(new LateCommitChecks(s)::run, new StepResultChecks(s)::run);
                int account = openAccount(database);
                int other = openAccount(database);
                for (Way way : Way.values()) {
                    Code work = () -> {
                        Shop.Account stale = s.stock.load(account);
                        s.stock.take(account, 5, way);
                        stale.balance -= 5;
                    };
                    assertRefused("would overwrite", () -> s.run(true, work));
                    assertRefused("would overwrite|cannot vote", () -> s.run(true, () -> s.call(s, work)));
                }
                Service.await("all are compensated", () -> listEvents(account).size() == 4);
                s.run(true, () -> {
                    s.stock.load(other).balance += 1;
                    Shop.Account stale = s.stock.load(account);
                    s.stock.take(account, 5, Way.JPA);
                    SharedEntityManagerCreator.createSharedEntityManager(s.context.getBean(EntityManagerFactory.class))
                            .refresh(stale, LockModeType.PESSIMISTIC_WRITE);
                    stale.balance -= 5;
                });
                assertEquals(List.of(-10L, 1L), List.of(readBalance(database, account), readBalance(database, other)));
            }
        }));
    }

    @TestFactory
    Stream<DynamicTest> aRequestMayBeRedirectedOrChallenged() {
        return Stream.of(new RepetitionChecks(mixed, SERVICES.get(0), true), new RepetitionChecks(SERVICES.get(0), mixed, false))
                .flatMap(RepetitionChecks::listTests);
    }

    /** Apache HttpClient drops the header there. */
    @Test
    void theTargetOfA303RepeatsItsVote() throws Exception {
        try (Service s = new Service(POSTGRESQL, new int[] {Service.findFreePort()},
                "assent.propagation.required=")) {
            int account = openAccount(POSTGRESQL);
            URI uri = new RepetitionChecks(s, s, true).redirect(303, () -> s.stock.take(account, 1, Way.JDBC), () -> { });
            s.run(true, () -> {
                AssentPropagation.Call call = new AssentPropagation(s.jta, List.of(Service.KEY)).beginCall("POST", uri);
                String target = uri.resolve(post(uri.toString(), call.headers()).headers().firstValue("Location").get()) + "";
                for (String each : List.of(target.replaceFirst("vote=xa-\\w{32}", "vote=xa-" + "0".repeat(32)), target)) {
                    HttpResponse<String> response = HTTP.send(HttpRequest.newBuilder(URI.create(each)).build(),
                            HttpResponse.BodyHandlers.ofString());
                    assertEquals(each.equals(target), response.headers().firstValue("Assent-Vote").isPresent());
                    if (each.equals(target)) {
                        call.end(response.statusCode(), name -> response.headers().firstValue(name).orElse(null));
                    }
                }
            });
            assertEquals(-1, readBalance(POSTGRESQL, account));
        }
    }

    @Test
    void independentWorkMayWrite() throws Exception {
        int account = openAccount(POSTGRESQL, MARIADB);
        JdbcTemplate xa = new JdbcTemplate(mixed.context.getBean("bank-b", DataSource.class));
        runTask(mixed, () -> mixed.stock.add(account, 5, Way.JPA));
        POOL.submit(() -> mixed.stock.add(account, 10, Way.JDBC)).get();
        POOL.submit(() -> mixed.run(true, () -> {
            xa.update("update account set balance = 1 where id = ?", account);
            mixed.stock.take(account, 1, Way.JDBC);
        })).get();
        assertEquals(List.of(14L, 1L), List.of(readBalance(POSTGRESQL, account), readBalance(MARIADB, account)));
    }

    @Test
    void aJoinedWriteToATableWithoutTransactionsFlagsTheRollback() throws Exception {
        Service.connect(MARIADB).execute("create or replace table seat (n int) engine = MEMORY");
        try (Service s = new Service(MARIADB, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-b")) {
            for (String sql : List.of("do (select count(*) from seat)", "create or replace temporary table scratch (n int)",
                    "insert into seat values (1)")) {
                String xid = s.run(false, () -> s.call(s, () -> s.jdbc().execute(sql)));
                assertEquals(sql.startsWith("insert") ? "HEURISTIC" : "", CLIENT.status(xid).outcome());
            }
        } finally {
            Service.connect(MARIADB).execute("drop table seat");
        }
    }

    @Test
    void aSavepointAroundARequestIsRefused() {
        int account = openAccount(MARIADB);
        JdbcTemplate xa = new JdbcTemplate(mixed.context.getBean("bank-b", DataSource.class));
        Code credit = () -> xa.update("update account set balance = balance + 1 where id = ?", account);
        for (Service caller : List.of(mixed, SERVICES.get(1))) {
            assertRefused("cannot undo the request",
                    () -> caller.run(true, () -> runInSavepoint(caller, () -> caller.call(mixed, credit))));
        }
        assertEquals(0, readBalance(MARIADB, account));
        assertEquals(List.of(), Service.connect(MARIADB).queryForList("select 1 from assent_branch where branch like 'savep%'"));
    }

    @Test
    void aDeliberateWriteOfAJoinedRequestCommitsByItself() {
        Service service = SERVICES.get(1);
        int account = openAccount(MARIADB);
        TransactionTemplate own = new TransactionTemplate(service.context.getBean(PlatformTransactionManager.class));
        own.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        mixed.run(false, () -> mixed.call(service, () -> {
            own.executeWithoutResult(status -> service.stock.add(account, 5, Way.JPA));
            service.stock.take(account, 1, Way.JPA);
        }));
        assertEquals(5, readBalance(MARIADB, account));
    }

    @Test
    void argumentsReachTheCompensationUnchanged() throws Exception {
        int account = openAccount(POSTGRESQL);
        Shop.Order order = new Shop.Order(new BigDecimal("12345678901234567890.10"), Long.MAX_VALUE,
                OffsetDateTime.parse("2026-03-29T02:30:00.000000001+05:45"), Set.of("a"),
                Map.of(7, List.of(Shop.Note.of("\u0000\"\n\u00e9\ud83d\ude00"))),
                Timestamp.valueOf("2026-03-29 12:00:00.123456"));
        awaitEnd(mixed.run(false, () -> mixed.stock.pass(account, order, "text")));
        assertEquals(List.of(order.toString()), listEvents(account));
    }

    @Test
    void aFailedCompensationIsRolledBackAndRepeated() throws Exception {
        int account = openAccount(POSTGRESQL);
        AtomicInteger calls = new AtomicInteger();
        List<String> errors = new ArrayList<>();
        awaitEnd(mixed.run(false, () -> {
            String xid = mixed.jta.getTransactionKey();
            mixed.stock.runScripted(account, 0, store(() -> {
                errors.add(CLIENT.get("/transaction/" + xid).path("lastError").asText());
                switch (calls.incrementAndGet()) {
                    case 1 -> divideByZero();
                    case 2 -> mixed.stock.take(account, 1, Way.JDBC);
                    default -> { }
                }
            }));
        }));
        assertEquals(0, readBalance(POSTGRESQL, account));
        assertTrue(errors.get(1).contains("undoScripted() has returned false"), errors.toString());
        assertTrue(errors.get(2).contains("requires a transaction"), errors.toString());
    }

    @Test
    void aSlowStepIsCompensatedOnlyAfterItHasEnded() throws Exception {
        int account = openAccount(POSTGRESQL);
        TransactionTemplate brief = new TransactionTemplate(mixed.context.getBean(PlatformTransactionManager.class));
        brief.setTimeout(5);
        assertThrows(RuntimeException.class, () -> brief.executeWithoutResult(status -> {
            ROOT.set(mixed.jta.getTransactionKey());
            mixed.stock.pay(account, store(() -> {
                Service.await("the step has timed out", mixed.jta::getRollbackOnly);
                Service.await("its cancel waits", () -> !Service.connect(POSTGRESQL).queryForList(
                        "select pid from pg_locks where not granted").isEmpty());
                listEvents(account).add("paid");
            }));
        }));
        awaitEnd(ROOT.get());
        assertEquals(List.of("paid", "refund null false"), listEvents(account));
    }

    static HttpResponse<String> post(String url, Map<String, String> headers) throws Exception {
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(url)).POST(HttpRequest.BodyPublishers.ofString("{}"));
        headers.forEach(request::header);
        return HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
    }

    @TestFactory
    Stream<DynamicTest> aRepeatedRequestIsRefusedAndHarmless() {
        Service service = SERVICES.get(0);
        return Stream.of(true, false).map(direct -> dynamicTest(direct ? "a step first" : "a request first", () -> {
            int account = openAccount(POSTGRESQL);
            Code step = () -> service.stock.take(account, 1, Way.JDBC);
            String url = service.url + "/run/" + store(direct ? step : () -> service.call(service, step));
            String xid = mixed.run(true, () -> {
                AssentPropagation.Call call =
                        new AssentPropagation(mixed.jta, List.of(Service.KEY)).beginCall("POST", URI.create(url));
                HttpResponse<String> first = post(url, call.headers());
                HttpResponse<String> second = post(url, call.headers());
                assertEquals(409, second.statusCode());
                assertTrue(second.body().contains("delivered before"), second.body());
                call.end(first.statusCode(), name -> first.headers().firstValue(name).orElse(null));
            });
            assertEquals(-1, readBalance(POSTGRESQL, account));
            assertEquals(direct ? 1 : 2, CLIENT.get("/transaction/" + xid + "/tree").path("nodes").size());
        }));
    }

    @Test
    void workThatWouldDifferFromTheGuardRowIsRefused() {
        StepTester tester = mixed.context.getBean(StepTester.class);
        Shop.Stock stock = mixed.stock;
        int account = openAccount(POSTGRESQL);
        tester.rollBack(() -> stock.meddle(account, 1, 1));
        tester.rollBack(() -> stock.open(account, true));
        assertRefused("has skipped meddle", () -> tester.commit(() -> stock.meddle(account, 0, 1)));
        assertRefused("has repeated meddle", () -> tester.commit(() -> stock.meddle(account, 2, 1)));
        assertRefused("changed the arguments of meddle", () -> tester.commit(() -> stock.meddle(account, -1, 1)));
        assertRefused("changed the field balance", () -> {
            Shop.Account detached = stock.load(account);
            tester.commit(() -> stock.change(detached));
        });
        assertRefused("was never executed", () -> tester.commit(() -> stock.runScripted(account, store(() -> mixed.jdbc().execute(
                "delete from account", (PreparedStatementCallback<Object>) statement -> {
                    statement.addBatch();
                    return null;
                })), 0)));
        assertEquals(0, readBalance(POSTGRESQL, account));
        assertRefused("has skipped undoMeddled", () -> tester.rollBack(() -> stock.meddle(account, 1, 0)));
        assertRefused("changed the field balance", () -> tester.rollBack(() -> stock.open(account, false)));
    }

    @Test
    void theTesterDeliversEveryCallbackWithoutTheCluster() throws Exception {
        try (Service offline = new Service(MARIADB, new int[] {Service.findFreePort()},
                "assent.nodes=127.0.0.1:" + Service.findFreePort(), "shop.tenants=false")) {
            StepTester tester = offline.context.getBean(StepTester.class);
            int account = openAccount(MARIADB);
            Runnable work = () -> {
                offline.stock.take(account, 2, Way.JPA);
                offline.stock.hold(account, Way.JDBC);
            };
            assertEquals(List.of("take", "Stock.hold"), tester.rollBack(work));
            assertEquals(List.of("take"), tester.cancelEarly(work));
            assertEquals(0, readBalance(MARIADB, account));
            tester.commit(work);
            assertEquals(List.of("free", "give 2", "keep"), listEvents(account));
            assertEquals(-9, readBalance(MARIADB, account));
            assertRefused("has returned false",
                    () -> tester.rollBack(() -> offline.stock.runScripted(account, 0, store(StepsTest::divideByZero))));
        }
    }

    @Test
    void theClusterShowsAStepByName() {
        int account = openAccount(POSTGRESQL);
        JsonNode branch = CLIENT.get("/transaction/" + mixed.run(true, () -> mixed.stock.take(account, 1, Way.JDBC)))
                .path("branches").path(0);
        assertEquals("take", branch.path("step").asText());
        assertFalse(branch.path("payload").path("arguments").path("count").isMissingNode(), branch.toString());
    }
}
