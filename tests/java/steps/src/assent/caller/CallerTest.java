package assent.caller;

import static assent.caller.Store.NOTHING;
import static assent.caller.Store.store;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.internal.Synchronizations;
import assent.client.internal.global.Engine;
import assent.client.propagation.HttpPropagation;
import assent.jta.AssentJta;
import assent.spring.steps.CurrentTransaction;
import assent.spring.steps.StepContext;
import assent.spring.steps.StepTester;
import assent.spring.web.AssentFeignCapability;
import assent.spring.web.AssentHttpInterceptor;
import com.sun.net.httpserver.HttpServer;
import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.HikariPoolMXBean;
import feign.Client;
import feign.Request;
import feign.Response;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.io.IOException;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.net.InetSocketAddress;
import java.net.http.HttpClient;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.context.Lifecycle;
import org.springframework.core.Ordered;
import org.springframework.dao.DataAccessException;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.http.client.BufferingClientHttpRequestFactory;
import org.springframework.http.client.ClientHttpRequestFactory;
import org.springframework.http.client.HttpComponentsClientHttpRequestFactory;
import org.springframework.http.client.InterceptingClientHttpRequestFactory;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.http.client.JettyClientHttpRequestFactory;
import org.springframework.http.client.ReactorClientHttpRequestFactory;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.ClassUtils;
import org.springframework.web.client.HttpServerErrorException;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.context.request.RequestContextHolder;
import org.springframework.web.context.request.ServletRequestAttributes;

/** Without XA, an order row exists exactly if its transaction has committed and its steps stand. */
class CallerTest {
    private static final AssentClient CLIENT = AssentClient.builder(Instance.NODE).build();
    private static final List<Instance> SHOPS = new ArrayList<>();
    private static Instance withJta;
    private static int id;

    private String xid;

    @Retention(RetentionPolicy.RUNTIME)
    @ParameterizedTest(name = "{0}", autoCloseArguments = false)
    @MethodSource("listShops")
    @interface InEachShop {
    }

    static List<Instance> listShops() {
        return SHOPS;
    }

    @BeforeAll
    static void start() throws IOException {
        SHOPS.addAll(List.of(new Instance(true, true), new Instance(false, true), new Instance(true, false),
                new Instance(false, false)));
        withJta = new Instance(false, false);
        String services = "assent.propagation.services="
                + Stream.concat(SHOPS.stream(), Stream.of(withJta)).map(each -> each.url).collect(Collectors.joining(","));
        SHOPS.forEach(shop -> shop.start(services));
        withJta.start(services, "assent.datasource-resource=bank-b");
    }

    @AfterAll
    static void stop() {
        SHOPS.forEach(Instance::close);
        withJta.close();
    }

    @BeforeEach
    void openCredit() {
        id++;
        SHOPS.subList(0, 2).forEach(shop -> shop.sql.update("insert into credit values (?, 0)", id));
        SHOPS.forEach(Instance::reset);
    }

    @AfterEach
    void requireCleanThread() {
        SHOPS.forEach(shop -> assertNull(shop.findXid()));
        assertTrue(TransactionSynchronizationManager.getResourceMap().isEmpty());
    }

    /** A service on the other kind of database. */
    private static Instance findOther(Instance shop) {
        return SHOPS.get(SHOPS.indexOf(shop) ^ 1);
    }

    private static void await(BooleanSupplier condition) {
        for (long start = System.nanoTime(); !condition.getAsBoolean(); LockSupport.parkNanos(20_000_000)) {
            assertTrue(System.nanoTime() - start < 120_000_000_000L, "not within two minutes");
        }
    }

    private static void requireCause(String text, Executable work) {
        Throwable error = assertThrows(RuntimeException.class, work);
        assertTrue(Stream.iterate(error, each -> each != null, Throwable::getCause)
                .anyMatch(each -> String.valueOf(each.getMessage()).contains(text)), error::toString);
    }

    private static void runBeforeCommit(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                work.run();
            }
        });
    }

    private static Connection findConnection(Instance shop) {
        return DataSourceUtils.getConnection(shop.sql.getDataSource());
    }

    private static void ignoreError(Instance shop) {
        assertThrows(DataAccessException.class, () -> shop.sql.execute("select * from missing"));
    }

    /** The work of most tests: a row and a step. */
    private void order(Instance shop) {
        shop.insertOrder(id);
        shop.steps.credit(id, NOTHING);
        xid = shop.findXid();
    }

    /** {@code fault} runs between the delegation and the local commit. */
    private void orderWithFault(Instance shop, Executable fault) {
        Thread thread = Thread.currentThread();
        TransactionExecutionListener listener = new TransactionExecutionListener() {
            @Override
            public void beforeCommit(TransactionExecution status) {
                if (Thread.currentThread() == thread && shop.toCluster.requests.contains("delegate 200")) {
                    assertDoesNotThrow(fault);
                }
            }
        };
        List<TransactionExecutionListener> usual = List.copyOf(shop.manager.getTransactionExecutionListeners());
        shop.manager.setTransactionExecutionListeners(Stream.concat(usual.stream(), Stream.of(listener)).toList());
        try {
            shop.run(status -> order(shop));
        } finally {
            shop.manager.setTransactionExecutionListeners(usual);
        }
    }

    private void requireOutcome(Instance shop, boolean committed) {
        await(() -> CLIENT.status(xid).hasEnded());
        assertEquals(List.of(committed ? "COMMITTED" : "ROLLED_BACK", "", committed, committed ? 1 : 0),
                List.of(CLIENT.status(xid).status(), CLIENT.status(xid).outcome(), shop.hasOrder(id), shop.readCredit(id)));
    }

    @InEachShop
    void theApplicationKeepsItsPoolAndManager(Instance shop) {
        assertSame(HikariDataSource.class, ClassUtils.getUserClass(shop.sql.getDataSource()));
        assertSame(shop.hasJpa ? JpaTransactionManager.class : JdbcTransactionManager.class, shop.manager.getClass());
        shop.run(status -> {
            shop.insertOrder(id);
            assertEquals("HikariProxyConnection", findConnection(shop).getClass().getSimpleName());
        });
        assertTrue(shop.hasOrder(id));
        assertEquals(List.of(), shop.toCluster.requests);
        assertEquals(Map.of(), shop.context.getBeansOfType(AssentJta.class));
    }

    @InEachShop
    void aMethodThatThrowsUndoesOnlySteps(Instance shop) {
        Instance other = findOther(shop);
        assertThrows(ArithmeticException.class, () -> shop.run(status -> {
            order(shop);
            shop.call(other, () -> other.run(inner -> {
                other.insertOrder(id);
                other.steps.credit(id, NOTHING);
            }));
            assertEquals(1, other.readCredit(id));
            throw new ArithmeticException();
        }));
        assertEquals(List.of(0, 0, true), List.of(shop.readCredit(id), other.readCredit(id), other.hasOrder(id)));
        requireOutcome(shop, false);
    }

    @InEachShop
    void aStepWhoseTransactionHasEndedFails(Instance shop) {
        assertThrows(DataAccessException.class, () -> shop.run(status -> {
            order(shop);
            shop.steps.credit(id, store(shop.isPostgresql ? () -> ignoreError(shop) : () -> shop.sql.execute("rollback")));
        }));
        requireOutcome(shop, false);
    }

    @Test
    void aConfirmWhoseTransactionHasFailedIsRepeated() {
        Instance shop = SHOPS.get(2);
        AtomicBoolean hasFailed = new AtomicBoolean();
        shop.run(status -> shop.steps.hold(id, store(() -> {
            if (!hasFailed.getAndSet(true)) {
                ignoreError(shop);
            }
        })));
        await(() -> shop.fromCluster.requests.contains("hold 200"));
        assertEquals(List.of(List.of("hold 500", "hold 200"), 11), List.of(shop.fromCluster.requests, shop.readCredit(id)));
    }

    @InEachShop
    void aCommitThatFailsRollsBack(Instance shop) {
        Throwable error = assertThrows(RuntimeException.class,
                () -> orderWithFault(shop, () -> findConnection(shop).abort(Runnable::run)));
        assertFalse(error instanceof OutcomeUnknownException, error::toString);
        requireOutcome(shop, false);
    }

    @InEachShop
    void aCommitWhoseResponseIsLostKeepsTheSteps(Instance shop) {
        requireCause("has found it committed", () -> orderWithFault(shop, () -> {
            findConnection(shop).commit();
            findConnection(shop).abort(Runnable::run);
        }));
        requireOutcome(shop, true);
    }

    @Test
    void aFailedCommitWhoseRowCannotBeReadHasAnUnknownOutcome() {
        Instance shop = SHOPS.get(2);
        Instance same = SHOPS.get(0);
        try {
            assertThrows(OutcomeUnknownException.class, () -> orderWithFault(shop, () -> {
                findConnection(shop).abort(Runnable::run);
                same.sql.execute("alter table assent_branch rename column calls to hidden");
            }));
        } finally {
            same.sql.execute("alter table assent_branch rename column hidden to calls");
        }
        requireOutcome(shop, false);
    }

    @InEachShop
    void aRollbackAfterTheApplicationsOwnCommitIsFlagged(Instance shop) {
        assertThrows(OutcomeUnknownException.class, () -> shop.run(status -> {
            order(shop);
            shop.sql.execute("commit");
            throw new ArithmeticException();
        }));
        assertEquals(List.of(true, "HEURISTIC"), List.of(shop.hasOrder(id), CLIENT.status(xid).outcome()));
    }

    /** With JPA, the entity manager outlives the transaction, as that of open-in-view does. */
    @InEachShop
    void aRollbackIsReportedWithoutAConnection(Instance shop) {
        HikariPoolMXBean pool = ((HikariDataSource) shop.sql.getDataSource()).getHikariPoolMXBean();
        List<Object> seen = new CopyOnWriteArrayList<>();
        EntityManagerFactory unit = shop.hasJpa ? shop.context.getBean(EntityManagerFactory.class) : null;
        await(() -> pool.getActiveConnections() == 0);
        shop.toCluster.observer = name -> seen.add(name + " " + pool.getActiveConnections());
        try (EntityManager view = unit == null ? null : unit.createEntityManager()) {
            if (view != null) {
                TransactionSynchronizationManager.bindResource(unit, new EntityManagerHolder(view));
            }
            shop.run(template -> template.setIsolationLevel(TransactionDefinition.ISOLATION_SERIALIZABLE), status -> {
                order(shop);
                Connection own = findConnection(shop);
                Synchronizations.runAfterCompletion(Ordered.LOWEST_PRECEDENCE, outcome -> seen.add(findConnection(shop) == own));
                status.setRollbackOnly();
            });
            shop.run(status -> shop.insertOrder(-id));
        } finally {
            if (unit != null) {
                TransactionSynchronizationManager.unbindResource(unit);
            }
        }
        assertEquals(List.of(true, "rollback 0"), seen.subList(seen.indexOf(true), seen.indexOf(true) + 2));
        assertTrue(shop.hasOrder(-id));
        await(() -> pool.getActiveConnections() == 0); // the compensation has one too
        requireOutcome(shop, false);
    }

    private static void awaitAnnouncements(Instance shop) {
        shop.context.getBean("assentStepMaintenance", Lifecycle.class).start();
        await(() -> {
            shop.reset();
            shop.run(status -> shop.steps.hold(-id, NOTHING));
            return !shop.toCluster.requests.contains("delegate 200");
        });
        shop.reset();
    }

    /** Without a delegation, the row shares its round trip with the commit. */
    @Test
    void aRowThatTravelsWithTheCommitStillDecides() throws IOException {
        try (Instance shop = new Instance(true, false)) {
            shop.start();
            shop.sql.execute("create table seat_held (id int unique deferrable initially deferred, seat int)");
            shop.sql.execute("create function refuse_seat() returns trigger language plpgsql as 'begin raise ''full''; end'");
            shop.sql.execute("create constraint trigger refusal after insert on seat_held initially deferred for each row "
                    + "when (new.seat > 0) execute function refuse_seat()");
            awaitAnnouncements(shop);
            orderAnew(shop, () -> { });
            requireOutcome(shop, true);

            requireRollback(shop, DuplicateKeyException.class, () -> shop.sql.update("insert into seat_held values (1), (1)"));
            requireRollback(shop, TransactionSystemException.class, () -> shop.sql.update("insert into seat_held values (1, 1)"));
            requireRollback(shop, DataAccessException.class, () -> ignoreError(shop));
            requireRollback(shop, AssentException.class, () -> shop.sql.execute("rollback"));
            requireRollback(shop, AssentException.class, () -> barRow(shop));
            requireRollback(shop, AssentException.class, () -> {
                shop.sql.execute("savepoint mark");
                shop.steps.credit(id, NOTHING);
                shop.sql.execute("rollback to savepoint mark");
            });
            for (Runnable next : List.<Runnable>of(() -> { }, () -> ignoreError(shop))) {
                assertThrows(OutcomeUnknownException.class, () -> orderAnew(shop, () -> {
                    shop.sql.execute("commit");
                    barRow(shop);
                    next.run();
                }));
                assertEquals(List.of(true, "HEURISTIC"), List.of(shop.hasOrder(id), CLIENT.status(xid).outcome()));
            }
            assertFalse(shop.toCluster.requests.contains("delegate 200"));
        }
    }

    private void orderAnew(Instance shop, Runnable rest) {
        openCredit();
        shop.run(status -> {
            order(shop);
            rest.run();
        });
    }

    private void requireRollback(Instance shop, Class<? extends RuntimeException> error, Runnable rest) {
        assertThrows(error, () -> orderAnew(shop, rest));
        requireOutcome(shop, false);
    }

    /** As the cluster's query does. */
    private void barRow(Instance shop) {
        String branch = shop.context.getBean(Engine.class).activeTransaction().cluster().onDemand().query().branch();
        SHOPS.get(0).sql.update("insert into assent_branch (xid, branch, state, token) values (?, ?, 4, 0)", xid, branch);
    }

    @Test
    void aCallersOwnTimeoutEndsItsWaitForTheCluster() throws IOException {
        try (Instance shop = new Instance(true, false)) {
            shop.start("assent.request-timeout=1h");
            shop.run(status -> shop.steps.hold(-id, NOTHING));
            Semaphore responses = new Semaphore(0);
            shop.toCluster.observer = name -> responses.acquireUninterruptibly();
            try {
                requireCause("cannot register", () -> shop.run(template -> template.setTimeout(5), status -> order(shop)));
            } finally {
                responses.release(Integer.MAX_VALUE);
            }
            assertFalse(shop.hasOrder(id));
        }
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void theFirstOrderOfAnotherTenantCommits(boolean isPostgresql) throws IOException {
        JdbcTemplate owner = SHOPS.get(isPostgresql ? 0 : 1).sql;
        String home = isPostgresql ? "public" : "bank";
        String tenant = "tenant_of_order_" + id;
        ThreadLocal<String> schema = ThreadLocal.withInitial(() -> home);
        owner.batchUpdate("create schema " + tenant, "create table " + tenant + ".credit as select * from credit",
                "create table " + tenant + ".orders (id int)");
        try (Instance shop = new Instance(isPostgresql, false)) {
            shop.beans = context -> {
                context.registerBean(StepContext.class, () -> StepContext.of(schema));
                context.registerBean(DataSource.class, () -> new DelegatingDataSource(owner.getDataSource()) {
                    @Override
                    public Connection getConnection() throws SQLException {
                        Connection connection = DriverManager.getConnection(System.getenv(isPostgresql ? "TEST_POSTGRESQL"
                                : "TEST_MARIADB"), "assent", System.getenv("TEST_PASSWORD"));
                        connection.createStatement().execute((isPostgresql ? "set search_path = " : "use ") + schema.get());
                        return connection;
                    }
                });
            };
            shop.start();
            for (String each : List.of(home, tenant)) {
                schema.set(each);
                shop.run(status -> order(shop));
                requireOutcome(shop, true);
            }
        } finally {
            owner.execute("drop schema " + tenant + (isPostgresql ? " cascade" : ""));
        }
    }

    /** HikariCP tests a connection that has been idle for half a second. */
    @Test
    void anOrderSurvivesTheStaleConnectionsOfBothPools() throws Exception {
        try (Instance shop = new Instance(true, false)) {
            shop.start("spring.datasource.hikari.data-source-properties.ApplicationName=stale");
            shop.run(status -> shop.steps.hold(-id, NOTHING));
            assertTrue(SHOPS.get(0).sql.queryForList("select pg_terminate_backend(pid, 60000) from pg_stat_activity where "
                    + "application_name = 'stale'").size() > 1);
            Thread.sleep(600);
            shop.run(status -> order(shop));
            requireOutcome(shop, true);
        }
    }

    @InEachShop
    void theStoredFailureOfAStepHasItsCauseAndNoParameter(Instance shop) {
        String iban = "DE893704004405" + SHOPS.indexOf(shop);
        shop.sql.execute("create table if not exists payee (iban varchar(34), constraint iban_is_unique unique (iban))");
        assertThrows(IllegalStateException.class, () -> shop.run(status -> {
            xid = shop.context.getBean(CurrentTransaction.class).xid();
            shop.steps.credit(id, store(() -> {
                throw new IllegalStateException(assertThrows(DuplicateKeyException.class, () -> shop.sql.batchUpdate(
                        "insert into payee values (?)", List.of(new Object[] {iban}, new Object[] {iban}))));
            }));
        }));
        String stored = CLIENT.get("/transaction/" + xid).toString();
        assertTrue(stored.contains("iban_is_unique") && !stored.contains(iban), stored);
    }

    @Test
    void aCallersOwnTimeoutLimitsItsFeignRequests() {
        Instance shop = SHOPS.get(2);
        List<Integer> limits = new ArrayList<>();
        Client recorder = (request, options) -> {
            limits.addAll(List.of(options.connectTimeoutMillis(), options.readTimeoutMillis()));
            return Response.builder().request(request).status(200).headers(Map.of("Assent-Begun", List.of("false"))).build();
        };
        Client client = new AssentFeignCapability(shop.context.getBean(AssentHttpInterceptor.class)).enrich(recorder);
        Consumer<TransactionStatus> lookUp = status -> assertDoesNotThrow(() -> client.execute(
                Request.create(Request.HttpMethod.GET, shop.url, Map.of(), null, null, null),
                new Request.Options(Duration.ofSeconds(1), Duration.ZERO, true)));
        shop.run(lookUp);
        shop.run(template -> template.setTimeout(600), lookUp);
        assertEquals(List.of(1000, 0, 1000), limits.subList(0, 3));
        assertTrue(limits.get(3) > 1000 && limits.get(3) <= 600_000, limits::toString);
    }

    /** Each of these clients follows redirects by itself. */
    static List<ClientHttpRequestFactory> listHttpClients() {
        reactor.netty.http.client.HttpClient netty = reactor.netty.http.client.HttpClient.create().followRedirect(true);
        ClientHttpRequestFactory intercepting = new InterceptingClientHttpRequestFactory(new SimpleClientHttpRequestFactory(),
                List.of((request, body, execution) -> execution.execute(request, body)));
        return List.of(new SimpleClientHttpRequestFactory(), new HttpComponentsClientHttpRequestFactory(),
                new JdkClientHttpRequestFactory(HttpClient.newBuilder().followRedirects(HttpClient.Redirect.NORMAL).build()),
                new JettyClientHttpRequestFactory(), new ReactorClientHttpRequestFactory(netty),
                new BufferingClientHttpRequestFactory(new SimpleClientHttpRequestFactory()), intercepting,
                new BufferingClientHttpRequestFactory(intercepting));
    }

    @ParameterizedTest
    @MethodSource("listHttpClients")
    void theSignedHeadersStayWithinTheirOrigin(ClientHttpRequestFactory factory) throws IOException {
        Instance shop = SHOPS.get(2);
        List<Boolean> arrivals = new CopyOnWriteArrayList<>();
        HttpServer mock = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        int port = mock.getAddress().getPort();
        mock.createContext("/", exchange -> {
            try (exchange) {
                String host = exchange.getRequestURI().getPath().substring(1);
                if (host.equals("end")) {
                    arrivals.add(exchange.getRequestHeaders().containsKey("Assent-Transaction"));
                }
                exchange.getResponseHeaders().set("Assent-Begun", "false");
                exchange.getResponseHeaders().set("Location", "http://" + host + ":" + port + "/end");
                exchange.sendResponseHeaders(host.equals("end") ? 200 : 307, -1);
            }
        });
        mock.start();
        String url = "http://127.0.0.1:" + port;
        RestTemplate template = new RestTemplate(factory);
        template.getInterceptors().add(new AssentHttpInterceptor(
                new HttpPropagation(shop.context.getBean(Engine.class), List.of("k".repeat(32))), List.of(url)));
        try {
            for (Consumer<String> get : List.<Consumer<String>>of(to -> template.getForEntity(to, Void.class),
                    to -> RestClient.create(template).get().uri(to).retrieve().toBodilessEntity())) {
                arrivals.clear();
                shop.run(status -> get.accept(url + "/127.0.0.1"));
                requireCause("has responded with 307", () -> shop.run(status -> get.accept(url + "/localhost")));
                get.accept(url + "/localhost");
                assertEquals(List.of(true, false), arrivals);
            }
        } finally {
            mock.stop(0);
        }
    }

    @InEachShop
    void aCommitThatBecomesARollbackIsNoProof(Instance shop) {
        assertThrows(UnexpectedRollbackException.class,
                () -> orderWithFault(shop, shop.isPostgresql ? () -> ignoreError(shop) : () -> shop.sql.execute("rollback")));
        requireOutcome(shop, false);
    }

    @Test
    void aRefusedCommitNeedsNoClusterForItsOutcome() {
        Instance shop = SHOPS.get(2);
        shop.sql.execute("create table if not exists seat_taken (id int unique deferrable initially deferred)");
        shop.toCluster.lostRequest = "conclude";
        assertThrows(DuplicateKeyException.class, () -> shop.run(status -> {
            order(shop);
            shop.sql.update("insert into seat_taken values (1), (1)");
        }));
        requireOutcome(shop, false);
    }

    /** A deadlock has the effect of that rollback. */
    @ParameterizedTest
    @CsvSource({"0, false", "1, true", "1, false", "2, true", "3, true"})
    void aStepDoesNotOutliveTheWorkThatCalledIt(int index, boolean isRemote) {
        Instance shop = SHOPS.get(index);
        requireCause("has undone the local work", () -> shop.run(status -> {
            shop.insertOrder(id);
            Runnable step = () -> shop.steps.credit(id, NOTHING);
            (isRemote ? (Runnable) () -> shop.call(shop, step) : step).run();
            xid = shop.findXid();
            shop.sql.execute("rollback");
        }));
        requireOutcome(shop, false);
    }

    @Test
    void theCallersRowNeedsNeitherAReadNorItsSearchPath() {
        Instance shop = SHOPS.get(0);
        shop.run(template -> template.setIsolationLevel(TransactionDefinition.ISOLATION_SERIALIZABLE), status -> {
            order(shop);
            shop.sql.execute("set local search_path = pg_catalog");
            assertEquals(List.of(), shop.sql.queryForList("select * from pg_locks where mode = 'SIReadLock' and "
                    + "pid = pg_backend_pid()"));
        });
        requireOutcome(shop, true);
    }

    @Test
    void aCallerWithTheOnlyConnectionGetsItsStepsAndCallbacks() throws IOException {
        try (Instance shop = new Instance(true, false)) {
            shop.start("spring.datasource.hikari.maximum-pool-size=1");
            shop.run(status -> {
                shop.steps.credit(id, store(() -> shop.steps.hold(id + 1_000_000, NOTHING)));
                status.setRollbackOnly();
            });
            assertEquals(List.of(List.of("hold 200", "credit 200"), 0), List.of(shop.fromCluster.requests, shop.readCredit(id)));
        }
    }

    @Test
    void aRemoteStepThatFailsBeforeItsRegistrationPreventsTheCommit() throws IOException {
        try (Instance shop = new Instance(true, false); Instance stopped = new Instance(true, false)) {
            shop.start("assent.nodes=" + stopped.url, "assent.request-timeout=100ms", "assent.propagation.services=" + shop.url);
            requireCause("has responded with 500", () -> shop.run(status -> {
                shop.insertOrder(id);
                assertThrows(HttpServerErrorException.class, () -> shop.call(shop, () -> shop.steps.credit(id, NOTHING)));
            }));
            assertFalse(shop.hasOrder(id));
        }
    }

    @Test
    void aCallerCanBeTestedAgainstAMock() throws IOException {
        Instance shop = SHOPS.get(2);
        RestTemplate http = new RestTemplate();
        HttpServer mock = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        mock.createContext("/", exchange -> {
            try (exchange) {
                if (exchange.getRequestHeaders().containsKey("Assent-Transaction")) {
                    exchange.getResponseHeaders().set("Assent-Begun", "false");
                }
                exchange.sendResponseHeaders(200, -1);
            }
        });
        mock.start();
        String url = "http://127.0.0.1:" + mock.getAddress().getPort();
        http.getInterceptors().add(new AssentHttpInterceptor(
                new HttpPropagation(shop.context.getBean(Engine.class), List.of("k".repeat(32))), List.of(url)));
        try {
            shop.run(status -> {
                shop.insertOrder(id);
                http.postForEntity(url, null, String.class);
            });
            assertEquals(List.of("credit"), shop.context.getBean(StepTester.class).commit(() -> {
                http.postForEntity(url, null, String.class);
                shop.steps.credit(id, NOTHING);
            }));
        } finally {
            mock.stop(0);
        }
        assertEquals(List.of(true, List.of()), List.of(shop.hasOrder(id), shop.toCluster.requests));
    }

    @Test
    void theFirstStepCarriesTheBusinessKeyFromAnyService() {
        Instance shop = SHOPS.get(2);
        for (List<Instance> pair : List.of(List.of(shop, shop), List.of(shop, withJta), List.of(withJta, shop))) {
            CurrentTransaction current = pair.get(0).context.getBean(CurrentTransaction.class);
            List<String> seen = new CopyOnWriteArrayList<>();
            assertThrows(IllegalTransactionStateException.class, current::xid);
            pair.get(0).run(status -> {
                xid = current.xid();
                current.setBusinessKey("order 17 & é");
                pair.get(0).call(pair.get(1), () -> {
                    seen.add(pair.get(1).context.getBean(CurrentTransaction.class).xid());
                    pair.get(1).steps.credit(id, NOTHING);
                });
                assertThrows(IllegalTransactionStateException.class, () -> current.setBusinessKey("late"));
            });
            assertEquals(List.of(xid), seen);
            assertEquals("order 17 & é", CLIENT.get("/transaction/" + xid).path("businessKey").asText());
        }
    }

    /** The {@link StepTester} keeps the probe from starting by itself. */
    @Test
    void theUrlOfAnotherServiceIsReported() throws IOException {
        List<String> reports = new CopyOnWriteArrayList<>();
        Logger log = Logger.getLogger("assent.spring");
        try (Instance shop = new Instance(true, false)) {
            shop.start("spring.application.name=another");
            shop.fromCluster.target = SHOPS.get(2).url;
            log.setLevel(Level.WARNING);
            log.setFilter(entry -> !reports.add(new SimpleFormatter().formatMessage(entry)));
            shop.context.getBean("assentStepMaintenance", Lifecycle.class).start();
            await(() -> reports.stream().anyMatch(text -> text.contains(shop.fromCluster.url() + " yet: another service")));
        } finally {
            log.setFilter(null);
            log.setLevel(null);
        }
    }

    /** As without assent, PostgreSQL can only roll back then. */
    @InEachShop
    void aDuplicateKeyMayBeCaught(Instance shop) {
        Executable work = () -> shop.run(status -> {
            order(shop);
            assertThrows(DuplicateKeyException.class, () -> shop.insertOrder(id));
        });
        if (shop.isPostgresql) {
            requireCause("current transaction is aborted", work);
        } else {
            assertDoesNotThrow(work);
        }
        requireOutcome(shop, !shop.isPostgresql);
    }

    @InEachShop
    void aListenerMayCallTheFirstStep(Instance shop) {
        shop.run(status -> runBeforeCommit(() -> order(shop)));
        requireOutcome(shop, true);
    }

    /** Spring itself does not roll back after this kind of exception. */
    @InEachShop
    void aLaterListenerMayPreventTheCommit(Instance shop) {
        assertThrows(UnexpectedRollbackException.class, () -> shop.run(status -> {
            order(shop);
            runBeforeCommit(() -> {
                throw new UnexpectedRollbackException("of an inner transaction");
            });
        }));
        requireOutcome(shop, false);
    }

    @InEachShop
    void aStepNeedsAnOpenTransactionOfAKnownManager(Instance shop) {
        assertThrows(IllegalTransactionStateException.class, () -> shop.steps.credit(id, NOTHING));
        assertThrows(IllegalTransactionStateException.class, () -> shop.run(status ->
                TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void afterCommit() {
                        shop.steps.credit(id, NOTHING);
                    }
                })));
        requireCause("must be a bean", () -> new TransactionTemplate(new JdbcTransactionManager(shop.sql.getDataSource()))
                .executeWithoutResult(status -> order(shop)));
        assertEquals(List.of(false, 0), List.of(shop.hasOrder(id), shop.readCredit(id)));
    }

    /** As those of Kafka and RabbitMQ, it hides the synchronizations of the database's transaction. */
    private static final class BrokerManager extends AbstractPlatformTransactionManager {
        BrokerManager() {
            setTransactionSynchronization(SYNCHRONIZATION_NEVER);
        }

        @Override
        protected Object doGetTransaction() {
            return new Object();
        }

        @Override
        protected void doBegin(Object transaction, TransactionDefinition definition) {
        }

        @Override
        protected void doCommit(DefaultTransactionStatus status) {
        }

        @Override
        protected void doRollback(DefaultTransactionStatus status) {
        }
    }

    @ParameterizedTest
    @CsvSource({"0, true", "0, false", "3, true", "3, false"})
    void workWithinABrokersTransactionTakesPart(int index, boolean commits) {
        Instance shop = SHOPS.get(index);
        Instance other = findOther(shop);
        shop.run(status -> {
            new TransactionTemplate(new BrokerManager()).executeWithoutResult(events -> {
                shop.call(other, () -> other.run(inner -> other.steps.credit(id, NOTHING)));
                order(shop);
            });
            if (!commits) {
                status.setRollbackOnly();
            }
        });
        requireOutcome(shop, commits);
        assertEquals(commits ? 1 : 0, other.readCredit(id));
    }

    @ParameterizedTest
    @CsvSource({"0, true", "0, false", "1, true", "1, false"})
    void anEntityListenerMayMakeTheFirstCallDuringTheCommit(int index, boolean commits) {
        Instance shop = SHOPS.get(index);
        Store.Purchase purchase = new Store.Purchase();
        purchase.id = -id;
        purchase.listener = () -> {
            shop.lookUp(shop, () -> { });
            shop.call(shop, () -> shop.steps.credit(id, NOTHING));
            xid = shop.findXid();
            assertTrue(commits);
        };
        Executable work = () -> shop.run(status -> {
            shop.insertOrder(id);
            shop.entities().persist(purchase);
            purchase.state = 1;
        });
        if (commits) {
            assertDoesNotThrow(work);
        } else {
            assertThrows(Throwable.class, work);
        }
        requireOutcome(shop, commits);
    }

    @InEachShop
    void aListenerAfterTheCommitMayCallAListedService(Instance shop) {
        List<String> seen = new CopyOnWriteArrayList<>();
        Runnable call = () -> shop.call(shop, () -> seen.add(String.valueOf(shop.findXid())));
        shop.run(status -> {
            order(shop);
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    call.run();
                }

                @Override
                public void afterCompletion(int outcome) {
                    call.run();
                    new TransactionTemplate(shop.manager).executeWithoutResult(ended -> call.run());
                }
            });
        });
        assertEquals(List.of("null", "null", "null"), seen);
        requireOutcome(shop, true);
    }

    @InEachShop
    void aStepWritesOnlyThroughItsOwnConnection(Instance shop) {
        Runnable escape = () -> assertThrows(SQLException.class, () -> {
            try (Connection second = shop.sql.getDataSource().getConnection()) {
                second.createStatement().executeUpdate("insert into orders values (" + id + ")");
            }
        });
        requireCause("commits by itself", () -> shop.run(status -> shop.steps.credit(id, store(escape))));
        assertEquals(List.of(false, 0), List.of(shop.hasOrder(id), shop.readCredit(id)));
    }

    @Test
    void aRandomPortStandsForTheServersOwn() throws IOException {
        try (Instance shop = new Instance(true, false)) {
            shop.start("server.port=0", "assent.steps.url=http://127.0.0.1:${server.port}");
            shop.run(status -> {
                order(shop);
                status.setRollbackOnly();
            });
            requireOutcome(shop, false);
        }
    }

    @InEachShop
    void aReadOnlyCallerIsDecidedByTheCluster(Instance shop) {
        shop.run(template -> template.setReadOnly(true), status -> shop.steps.hold(id, NOTHING));
        assertEquals(11, shop.readCredit(id));
    }

    @InEachShop
    void aNewTransactionDecidesItsOwnSteps(Instance shop) {
        shop.run(status -> {
            shop.steps.credit(id, NOTHING);
            shop.run(template -> template.setPropagationBehavior(PROPAGATION_REQUIRES_NEW), inner -> order(shop));
            shop.steps.credit(id, NOTHING);
            status.setRollbackOnly();
        });
        requireOutcome(shop, true);
    }

    /** In the script, s is a step, r a request with a step, p one without, and the brackets are a savepoint that rolls back. */
    @ParameterizedTest
    @CsvSource({"0, [s]", "0, s[s]", "0, [r]s", "1, [s]", "1, s[r]", "2, p[s]", "2, s[s]s", "3, s[s]s"})
    void aSavepointInSqlCannotUndoAStep(int index, String script) {
        Instance shop = SHOPS.get(index);
        requireCause("or a rollback to a savepoint", () -> runSavepointScript(shop, script));
        requireOutcome(shop, false);
    }

    @InEachShop
    void aSavepointInSqlWithoutAStepMayRollBack(Instance shop) {
        runSavepointScript(shop, "[]ps[p]r[]");
        assertEquals(List.of(true, 2), List.of(shop.hasOrder(id), shop.readCredit(id)));
    }

    private void runSavepointScript(Instance shop, String script) {
        shop.run(status -> {
            shop.insertOrder(id);
            for (char action : script.toCharArray()) {
                switch (action) {
                    case '[' -> shop.sql.execute("savepoint mark");
                    case ']' -> shop.sql.execute("rollback to savepoint mark");
                    case 's' -> shop.steps.credit(id, NOTHING);
                    case 'r' -> shop.call(shop, () -> shop.steps.credit(id, NOTHING));
                    default -> shop.call(shop, () -> { });
                }
                xid = shop.findXid();
            }
        });
    }

    @InEachShop
    void aCalledServiceCannotRollBackAroundItsStep(Instance shop) {
        Instance other = findOther(shop);
        requireCause("rolled back to a point before a step", () -> shop.run(status -> {
            order(shop);
            shop.call(other, () -> other.run(inner -> {
                other.steps.credit(id, NOTHING);
                inner.setRollbackOnly();
            }));
        }));
        requireOutcome(shop, false);
        assertEquals(0, other.readCredit(id));
    }

    /** The signature covers the path, so both services run the same script. */
    private static void callThroughGateway(Instance shop, Instance service, Runnable work) {
        shop.call(SHOPS.get(0), () -> {
            ServletRequestAttributes own = (ServletRequestAttributes) RequestContextHolder.currentRequestAttributes();
            if (service.url.endsWith(":" + own.getRequest().getLocalPort())) {
                work.run();
            } else {
                assertDoesNotThrow(() -> Gateway.forward(own.getRequest(), own.getResponse(), service.url));
            }
        });
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void aGatewayReportsTheStepOfAForwardedRequest(boolean commits) {
        Instance shop = SHOPS.get(2);
        Instance service = findOther(shop);
        shop.run(status -> {
            shop.insertOrder(id);
            callThroughGateway(shop, service, () -> service.steps.hold(id, NOTHING));
            xid = shop.findXid();
            if (!commits) {
                status.setRollbackOnly();
            }
        });
        await(() -> CLIENT.status(xid).hasEnded());
        assertEquals(List.of(commits, commits ? 11 : 0), List.of(shop.hasOrder(id), service.readCredit(id)));
        assertEquals(commits ? "conclude 200" : "rollback 200", shop.toCluster.requests.getLast());
    }

    /** Its response has no vote, so the gateway knows it by the caller's branch. */
    @Test
    void aForwardedRequestThatFailsPreventsTheCommit() throws IOException {
        Instance service = SHOPS.get(3);
        try (Instance shop = new Instance(true, false)) {
            shop.start("assent.propagation.services=" + SHOPS.get(0).url);
            awaitAnnouncements(shop);
            requireCause("has responded with 500", () -> shop.run(status -> {
                shop.insertOrder(id);
                assertThrows(HttpServerErrorException.class, () -> callThroughGateway(shop, service, () -> {
                    service.steps.credit(id, NOTHING);
                    throw new ArithmeticException();
                }));
                xid = shop.findXid();
            }));
            requireOutcome(shop, false);
            assertEquals(0, service.readCredit(id));
        }
    }

    /** Its caller claims a POST, which bars the further requests too, but no GET. */
    @ParameterizedTest
    @CsvSource({"GET, POST, 1", "GET, GET, 0", "POST, POST, 0"})
    void aJoinedLookupClaimsItsOwnPosts(String method, String furtherMethod, int claims) {
        Instance shop = SHOPS.get(2);
        Instance service = SHOPS.get(3);
        shop.run(status -> {
            shop.insertOrder(id);
            shop.send(method, service, () -> service.send(furtherMethod, shop, () -> { }));
        });
        assertTrue(shop.hasOrder(id));
        assertEquals(Collections.nCopies(claims, "step 200"),
                service.toCluster.requests.stream().filter(request -> request.startsWith("step")).toList());
    }

    @Test
    void aJoinedLookupFailsIfACopyOfItsPostHasRunAStep() {
        Instance shop = SHOPS.get(2);
        Instance service = SHOPS.get(3);
        AtomicBoolean isFirstCopy = new AtomicBoolean(true);
        Runnable sendCopy = () -> {
            ServletRequestAttributes own = (ServletRequestAttributes) RequestContextHolder.currentRequestAttributes();
            if (isFirstCopy.getAndSet(false)) {
                assertDoesNotThrow(() -> Gateway.sendCopy(own.getRequest(), shop.url));
            } else {
                shop.steps.credit(id, NOTHING);
            }
        };
        assertThrows(HttpServerErrorException.class, () -> shop.run(status -> {
            shop.insertOrder(id);
            shop.lookUp(service, () -> { });
            xid = shop.findXid();
            shop.lookUp(service, () -> service.call(shop, sendCopy));
        }));
        requireOutcome(shop, false);
    }

    @Test
    void theCopiedHeadersOfAnotherRequestAreDropped() {
        Instance shop = SHOPS.get(2);
        shop.run(status -> {
            shop.insertOrder(id);
            shop.lookUp(shop, () -> Map.of("Assent-Vote", "xa-other=commit", "Assent-Ran-Step", "true", "Assent-Announced",
                    "caller-other").forEach(((ServletRequestAttributes) RequestContextHolder.currentRequestAttributes())
                            .getResponse()::addHeader));
        });
        assertEquals(List.of(true, List.of()), List.of(shop.hasOrder(id), shop.toCluster.requests));
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void servicesWithAndWithoutJtaTakePart(boolean commits) {
        Instance shop = SHOPS.get(0);
        shop.run(status -> {
            shop.insertOrder(id);
            shop.call(withJta, () -> {
                withJta.insertOrder(id);
                withJta.call(shop, () -> shop.steps.credit(id, NOTHING));
            });
            xid = shop.findXid();
            if (!commits) {
                status.setRollbackOnly();
            }
        });
        requireOutcome(shop, commits);
        assertEquals(commits, withJta.hasOrder(id));
    }

    @Test
    void calledServicesLearnThatTheCallerDecides() {
        Instance shop = SHOPS.get(2);
        List<String> seen = new CopyOnWriteArrayList<>();
        Runnable readHeader = () -> seen.add(((ServletRequestAttributes) RequestContextHolder.currentRequestAttributes())
                .getRequest().getHeader("Assent-Decided-By"));
        for (List<Instance> pair : List.of(List.of(shop, withJta), List.of(withJta, shop))) {
            pair.get(0).run(status -> pair.get(0).call(pair.get(1), () -> {
                readHeader.run();
                pair.get(1).call(findOther(shop), readHeader);
            }));
        }
        assertEquals("[caller, caller, null, null]", seen.toString());
    }

    @ParameterizedTest
    @CsvSource({"0", "1"})
    void entitiesAreFlushedFirstAndStayUsable(int index) {
        Instance shop = SHOPS.get(index);
        Store.Purchase purchase = new Store.Purchase();
        purchase.id = id;
        purchase.notes.add("gift");
        shop.run(status -> {
            shop.entities().persist(purchase);
            shop.entities().flush();
            shop.steps.hold(id, NOTHING);
            purchase.state = 1;
        });
        assertThrows(DataAccessException.class, () -> shop.run(status -> {
            shop.steps.credit(id, NOTHING);
            shop.toCluster.requests.clear();
            Store.Purchase duplicate = new Store.Purchase();
            duplicate.id = id;
            shop.entities().persist(duplicate);
        }));
        assertFalse(shop.toCluster.requests.contains("delegate 200"));

        JpaTransactionManager manager = (JpaTransactionManager) shop.manager;
        try (var view = manager.getEntityManagerFactory().createEntityManager()) { // as open-in-view does
            TransactionSynchronizationManager.bindResource(manager.getEntityManagerFactory(), new EntityManagerHolder(view));
            List<Store.Purchase> loaded = new ArrayList<>();
            shop.run(status -> {
                loaded.add(shop.entities().find(Store.Purchase.class, id));
                shop.steps.credit(id, NOTHING);
            });
            assertEquals(List.of(1, "gift"), List.of(loaded.get(0).state, loaded.get(0).notes.get(0)));
        } finally {
            TransactionSynchronizationManager.unbindResource(manager.getEntityManagerFactory());
        }
        assertEquals(12, shop.readCredit(id));
    }

    @InEachShop
    void theTesterNeedsNoCluster(Instance shop) {
        StepTester tester = shop.context.getBean(StepTester.class);
        assertEquals(List.of(true, 1), tester.check(() -> shop.run(status -> order(shop)),
                () -> List.of(shop.hasOrder(id), shop.readCredit(id))));
        assertEquals(List.of("hold"), tester.rollBack(() -> shop.steps.hold(id, NOTHING)));
        assertEquals(List.of("hold"), tester.commit(() -> shop.steps.hold(id, NOTHING)));
        assertEquals(12, shop.readCredit(id));
        assertEquals(List.of(), shop.toCluster.requests);
    }

    @ParameterizedTest
    @CsvSource({"assent.steps.url=, may ask a caller", "assent.datasource-resource=bank-a, excludes XA",
        "assent.datasources.bank-a.url=jdbc:postgresql:bank, excludes XA",
        "assent.jta=no, true or false"})
    void theStartNamesASettingThatCannotWork(String setting, String cause) throws IOException {
        try (Instance shop = new Instance(true, false)) {
            requireCause(cause, () -> shop.start("assent.propagation.services=" + shop.url, "assent.jta=false", setting));
        }
    }
}
