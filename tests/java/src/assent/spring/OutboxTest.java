package assent.spring;

import static assent.test.World.CLIENT;
import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Guard;
import assent.client.GuardContext;
import assent.client.OutboxWriter;
import assent.client.Payload;
import assent.client.Step;
import assent.jta.AssentJta;
import assent.spring.StarterTest.Account;
import assent.test.LossyProxy;
import assent.test.World;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.sun.net.httpserver.HttpServer;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.LockModeType;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.logging.Logger;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.SpringVersion;
import org.springframework.core.env.MapPropertySource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.interceptor.MatchAlwaysTransactionAttributeSource;
import org.springframework.transaction.interceptor.NoRollbackRuleAttribute;
import org.springframework.transaction.interceptor.RuleBasedTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Messages from inside transactions of JDBC, JPA and JTA, and the consumer's guard. */
class OutboxTest {
    private static final Map<String, String> URLS = Map.of("bank-a", POSTGRESQL, "bank-b", MARIADB);

    private final HttpServer receiver = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    private final List<String> received = new CopyOnWriteArrayList<>();
    private final String url = "http://127.0.0.1:" + receiver.getAddress().getPort();
    private final String key = UUID.randomUUID().toString();

    static class OwnPool extends StarterTest.Bare {
        @Bean
        HikariDataSource dataSource() {
            HikariDataSource pool = new HikariDataSource();
            pool.setDataSource(World.plain(POSTGRESQL));
            return pool;
        }
    }

    static class ManagedPool extends OwnPool {
        static PlatformTransactionManager manager;

        @Bean
        PlatformTransactionManager transactionManager(DataSource pool) {
            manager = new JdbcTransactionManager(pool);
            return manager;
        }
    }

    static class OwnMariadbPool extends OwnPool {
        @Bean
        @Override
        HikariDataSource dataSource() {
            HikariDataSource pool = new HikariDataSource();
            pool.setDataSource(World.plain(MARIADB + "?allowMultiQueries=true"));
            return pool;
        }
    }

    OutboxTest() throws IOException {
        receiver.createContext("/", exchange -> {
            try (exchange) {
                received.add(new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8));
                exchange.sendResponseHeaders(200, -1);
            }
        });
        receiver.start();
    }

    @AfterEach
    void stopReceiver() {
        receiver.stop(0);
    }

    private void assertDelivered(Integer... payloads) throws Exception {
        World.await("they arrive", () -> received.stream().distinct().count() >= payloads.length);
        World.await("the key is drained", () -> CLIENT.get("/ordering-keys?orderingKey=" + key).path("keys").isEmpty());
        assertEquals(List.of(payloads), received.stream().distinct().map(Integer::valueOf).toList());
    }

    private static void run(PlatformTransactionManager manager, int propagation, boolean commits, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(manager);
        template.setPropagationBehavior(propagation);
        template.executeWithoutResult(status -> {
            work.run();
            if (!commits) {
                status.setRollbackOnly();
            }
        });
    }

    private static void commit(PlatformTransactionManager manager, Runnable work) {
        run(manager, TransactionDefinition.PROPAGATION_REQUIRED, true, work);
    }

    @ParameterizedTest
    @ValueSource(strings = {"bank-a", "bank-b"})
    void whatCommitsIsDeliveredInCommitOrder(String resource) throws Exception {
        DataSource source = World.plain(URLS.get(resource));
        PlatformTransactionManager manager = new JdbcTransactionManager(source);
        Outbox outbox = new Outbox(CLIENT, resource, source);
        run(manager, TransactionDefinition.PROPAGATION_REQUIRED, false, () -> outbox.send(url, key, -1));
        commit(manager, () -> {
            outbox.send(url, key, 2);
            run(manager, TransactionDefinition.PROPAGATION_NESTED, false, () -> outbox.send(url, key, -2));
            run(manager, TransactionDefinition.PROPAGATION_NESTED, true, () -> outbox.send(url, key, 3, Map.of("type", "paid")));
            run(manager, TransactionDefinition.PROPAGATION_REQUIRES_NEW, true, () -> outbox.send(url, key, 1));
        });
        assertDelivered(1, 2, 3);
    }

    @Test
    void aSendThatCouldNotFollowTheTransactionIsRefused() {
        DataSource a = World.plain(POSTGRESQL);
        Outbox outbox = new Outbox(CLIENT, "bank-a", a);
        assertThrows(IllegalTransactionStateException.class, () -> outbox.send(url, key, 1));
        assertThrows(IllegalTransactionStateException.class, () -> run(new JdbcTransactionManager(a),
                TransactionDefinition.PROPAGATION_SUPPORTS, true, () -> outbox.send(url, key, 1)));
        assertThrows(IllegalTransactionStateException.class,
                () -> commit(new JdbcTransactionManager(World.plain(MARIADB)), () -> outbox.send(url, key, 1)));
        AssentException refusal = assertThrows(AssentException.class,
                () -> commit(new JdbcTransactionManager(a), () -> new Outbox(CLIENT, "bank-b", a).send(url, key, 1)));
        assertTrue(refusal.getMessage().contains("bank-b"), refusal.getMessage());
        assertTrue(CLIENT.get("/ordering-keys?orderingKey=" + key).path("keys").isEmpty());
    }

    /** Another cluster drains the namespace's table. */
    @Test
    void withoutATableMessagesArePreparedAndAFailedRequeueRollsBack() throws Exception {
        DataSource source = World.plain(MARIADB);
        int account = World.openAccount(MARIADB);
        CLIENT.post("/resource/bank-b/outbox/create", Map.of());
        Outbox working = new Outbox(AssentClient.builder(World.NODES).namespace("tableless").build(), "bank-b", source);
        World.sql(MARIADB).update("insert into assent_outboxes values ('tableless', 'none', '', '', '', 'other', 0, '')");
        try (LossyProxy proxy = new LossyProxy("/transaction/message/requeue", LossyProxy.Fault.FORBID)) {
            Outbox outbox = new Outbox(AssentClient.builder(proxy.address()).namespace("tableless").build(), "bank-b", source);
            assertThrows(AssentException.class, () -> commit(new JdbcTransactionManager(source), () -> {
                World.add(source, account, 1);
                outbox.send(url, key, -1);
            }));
        }
        commit(new JdbcTransactionManager(source), () -> assertFalse(working.send(url, key, 1).startsWith("ob")));
        assertDelivered(1);
        assertEquals(0, World.balance(MARIADB, account));
    }

    @Test
    void aMessageThatCommitsAfterACheckedExceptionCanBeRefused() throws Exception {
        DataSource source = World.plain(POSTGRESQL);
        Outbox outbox = new Outbox(CLIENT, "bank-a", source);
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.getEnvironment().getPropertySources()
                    .addFirst(new MapPropertySource("test", Map.of("assent.refused", "checked-exceptions")));
            context.refresh();
            outbox.setApplicationContext(context);
            for (boolean isDeclared : List.of(false, true)) {
                ProxyFactory factory = new ProxyFactory((Callable<Void>) () -> {
                    outbox.send(url, key, isDeclared ? 1 : -1);
                    throw new IOException("declined");
                });
                MatchAlwaysTransactionAttributeSource rules = new MatchAlwaysTransactionAttributeSource();
                rules.setTransactionAttribute(new RuleBasedTransactionAttribute(TransactionDefinition.PROPAGATION_REQUIRED,
                        isDeclared ? List.of(new NoRollbackRuleAttribute(IOException.class)) : List.of()));
                factory.addAdvice(new TransactionInterceptor((TransactionManager) new JdbcTransactionManager(source), rules));
                assertEquals(isDeclared ? IOException.class : AssentException.class,
                        assertThrows(Exception.class, ((Callable<?>) factory.getProxy())::call).getClass());
            }
            assertDelivered(1);
        }
    }

    @ParameterizedTest
    @CsvSource({"update account set balance = balance - 1 where id < 0, from no row", "select missing, caught an SQL error"})
    void aMessageWhoseWorkIsMissingCanBeRefused(String sql, String reason) throws Exception {
        try (ConfigurableApplicationContext context = StarterTest.start(OwnPool.class, "assent.nodes=" + World.NODES,
                "assent.outbox-resource=bank-a", "assent.refused=empty-effects,caught-errors")) {
            HikariDataSource pool = context.getBean(HikariDataSource.class);
            PlatformTransactionManager manager = new JdbcTransactionManager(pool);
            Outbox outbox = context.getBean(Outbox.class);
            AssentException refusal = assertThrows(AssentException.class, () -> commit(manager, () -> {
                outbox.send(url, key, -1);
                new FutureTask<>(() -> new JdbcTemplate(pool).update(sql)).run();
            }));
            assertTrue(refusal.getMessage().contains(reason), refusal.getMessage());
            commit(manager, () -> outbox.send(url, key, 1));
            assertDelivered(1);
            try (Connection connection = pool.getConnection()) {
                Connection physical = connection.unwrap(Connection.class);
                pool.evictConnection(connection);
                World.await("the pool has closed the connection", physical::isClosed);
            }
        }
    }

    private static void assertWarning(String text, Class<?> pool, String resource, BiConsumer<DataSource, Outbox> work) {
        String warnings = collectWarnings(pool, resource, work).toString();
        assertTrue(warnings.contains(text), warnings);
    }

    private static List<String> collectWarnings(Class<?> pool, String resource, BiConsumer<DataSource, Outbox> work) {
        List<String> warnings = new ArrayList<>();
        List<Logger> logs = List.of(Logger.getLogger("assent.spring"), Logger.getLogger("assent.jta"));
        try (ConfigurableApplicationContext context = StarterTest.start(pool, "assent.nodes=" + World.NODES,
                "assent.outbox-resource=" + resource, "logging.level.assent.spring=warn", "logging.level.assent.jta=warn")) {
            logs.forEach(log -> log.setFilter(one -> warnings.add(one.getMessage() + Arrays.toString(one.getParameters()))));
            work.accept(context.getBean(DataSource.class), context.getBean(Outbox.class));
        } finally {
            logs.forEach(log -> log.setFilter(null));
        }
        return warnings;
    }

    static final class Refund {
        public final int order = 7;
        @JsonIgnore
        final String password = "secret";
        final long count = 3;
        long cents;

        public long getPieces() {
            return count;
        }
    }

    static final class Basket extends ArrayList<Integer> {
        public final long discount = 5;
    }

    record Price(long cents) {
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.CLASS)
    interface Line {
    }

    record Charge(long cents) implements Line {
    }

    static final class Bill {
        @JsonUnwrapped
        public final Price goods = new Price(30);
        @JsonUnwrapped
        public final Price delivery = new Price(5);
    }

    @Test
    void aPayloadWhoseJsonLacksAPartCausesAWarning() {
        Refund paid = new Refund();
        paid.cents = 30;
        List<Object> complete = List.of(new Refund(), Map.of("price", new Price(30)), List.of(1, 2), "text",
                new Line[] {new Charge(1)}, new Charge(1));
        List<Object> incomplete = List.of(Map.of("refunds", List.of(paid)), new Basket(), new Bill(),
                Map.of("cents", CompletableFuture.completedFuture(30)), List.of(new Charge(1)), Map.of("nights", new BitSet()));
        for (List<Object> payloads : List.of(complete, incomplete)) {
            List<String> warnings = collectWarnings(OwnPool.class, "bank-a", (pool, outbox) -> commit(
                    new JdbcTransactionManager(pool), () -> Stream.concat(complete.stream(), payloads.stream())
                            .forEach(payload -> outbox.send(url, key, payload))));
            assertEquals(payloads == complete ? "" : "field cents,field discount,name twice,Future has,type id,BitSet has",
                    String.join(",", warnings.stream().map(text -> text.replaceAll(
                            ".*(field \\w+|name twice|Future has|type id|BitSet has).*", "$1")).toList()));
        }
    }

    @Test
    void anObjectWithinATreeOfJacksonIsExaminedToo() {
        Refund paid = new Refund();
        paid.cents = 30;
        assertWarning("lacks its field cents", OwnPool.class, "bank-a", (pool, outbox) -> commit(new JdbcTransactionManager(pool),
                () -> outbox.send(url, key, JsonNodeFactory.instance.objectNode().putPOJO("refund", paid))));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aMessageWithinTheTransactionOfAnotherDataSourceCausesAWarning(boolean hasTransaction) {
        DataSource other = World.plain(World.MARIADB);
        List<String> warnings = collectWarnings(OwnPool.class, "bank-a", (pool, outbox) -> commit(
                new JdbcTransactionManager(pool), () -> commit(new JdbcTransactionManager(hasTransaction ? other : pool), () -> {
                    new JdbcTemplate(other).execute("select 1");
                    outbox.send(url, key, 1);
                })));
        assertEquals(hasTransaction, warnings.toString().contains("another data source"), warnings.toString());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aSavepointInSqlUndoesAMissedIncrement(boolean rollsBack) {
        World.openAccount(World.MARIADB);
        List<String> warnings = collectWarnings(OwnMariadbPool.class, "bank-b",
                (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> {
                    JdbcTemplate jdbc = new JdbcTemplate(pool);
                    outbox.send(url, null, 1);
                    jdbc.execute("savepoint bike");
                    jdbc.update("update ignore account set balance = balance - 1 where false");
                    jdbc.execute(rollsBack ? "rollback to bike" : "release savepoint bike");
                }));
        assertEquals(!rollsBack, warnings.toString().contains("no row of account"), warnings.toString());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void lastvalAfterAMessageCausesAWarning(boolean sendsLast) {
        assertEquals(sendsLast, collectWarnings(OwnPool.class, "bank-a", (pool, outbox) -> {
            JdbcTemplate jdbc = new JdbcTemplate(pool);
            jdbc.execute("create sequence if not exists receipt start 1000000");
            commit(new JdbcTransactionManager(pool), () -> {
                outbox.send(url, null, 1);
                jdbc.execute("select nextval('receipt')");
                if (sendsLast) {
                    outbox.send(url, null, 2);
                }
                assertEquals(sendsLast, jdbc.queryForObject("select LASTVAL()", Long.class) < 1000000);
            });
        }).toString().contains("lastval() follows"));
    }

    @Test
    void aCaughtErrorOfTheMetadataCausesAWarning() {
        assertWarning("has caught an SQL error", OwnPool.class, "bank-a",
                (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> {
                    outbox.send(url, null, 1);
                    assertThrows(SQLException.class,
                            () -> DataSourceUtils.getConnection(pool).getMetaData().getTables(null, null, "%\\", null));
                }));
    }

    @Test
    void aFailedIncrementBesideAMessageCausesAWarning() {
        assertWarning("a row of account has failed", OwnPool.class, "bank-a",
                (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> {
                    outbox.send(url, key, 1);
                    new FutureTask<>(() -> new JdbcTemplate(pool).update("update account set balance = balance - missing")).run();
                }));
    }

    @ParameterizedTest
    @ValueSource(strings = {"analyze table account", "/*!40000 alter table account enable keys */", "check table account"})
    void aMessageThatDdlHasCommittedCausesAWarning(String sql) {
        assertWarning("a procedure or DDL has committed", OwnMariadbPool.class, "bank-b",
                (pool, outbox) -> assertThrows(ArithmeticException.class, () -> commit(new JdbcTransactionManager(pool), () -> {
                    outbox.send(url, null, 1);
                    new JdbcTemplate(pool).execute(sql);
                    throw new ArithmeticException();
                })));
    }

    @Test
    void aMessageThatAScriptHasCommittedCausesAWarning() {
        assertWarning("a procedure or DDL has committed", OwnMariadbPool.class, "bank-b",
                (pool, outbox) -> assertThrows(ArithmeticException.class, () -> commit(new JdbcTransactionManager(pool), () -> {
                    outbox.send(url, null, 1);
                    new JdbcTemplate(pool).execute("select 1; analyze table account");
                    throw new ArithmeticException();
                })));
    }

    @Test
    void anErrorThatAListenerCatchesCausesAWarning() {
        assertWarning("has caught an SQL error", OwnPool.class, "bank-a",
                (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> CommitTest.runBeforeCommit(() -> {
                    outbox.send(url, null, 1);
                    new FutureTask<>(() -> new JdbcTemplate(pool).update("delete from missing")).run();
                })));
    }

    @Test
    void aMessageThatNoManagerCommitsCausesAWarning() {
        assertWarning("no transaction manager commits", OwnPool.class, "bank-a",
                (pool, outbox) -> commit(new JdbcTransactionManager(World.plain(MARIADB)), () -> {
                    assertDoesNotThrow(() -> DataSourceUtils.getConnection(pool).setAutoCommit(false));
                    outbox.send(url, null, 1);
                }));
    }

    @Test
    void aKeyDoesNotSubjectTheCommitToSpringsTimeout() throws Exception {
        collectWarnings(OwnMariadbPool.class, "bank-b", (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> {
            outbox.send(url, key, 1);
            ((ConnectionHolder) TransactionSynchronizationManager.getResource(pool)).setTimeoutInMillis(-1000);
        }));
        assertDelivered(1);
    }

    /** The cluster sees of a dead sender only that its connection ends and its further calls are missing. */
    @Test
    void aSenderMayVanishAfterEachStep() throws Exception {
        OutboxWriter writer = new OutboxWriter(CLIENT, "bank-a");
        for (int steps = 1; steps <= 3; steps++) {
            try (Connection connection = World.plain(POSTGRESQL).getConnection()) {
                OutboxWriter.Batch batch = writer.batch();
                Step step = Step.of("01", url, steps);
                assertThrows(IllegalStateException.class, () -> batch.send(connection, key, step));
                connection.setAutoCommit(false);
                batch.send(connection, key, step);
                if (steps >= 2) {
                    batch.beforeCommit();
                }
                if (steps == 3) {
                    connection.commit();
                }
            }
        }
        assertDelivered(3);
    }

    /** Both messages are held behind a parked row, so only their positions decide. */
    @ParameterizedTest
    @CsvSource({"bank-a, jpa", "bank-b, jpa", "bank-a, jdbc", "bank-b, jdbc", "bank-b, jta", "bank-b, bean"})
    void aLockThatAHookTakesCountsForTheOrder(String resource, String kind) throws Exception {
        // With snapshot isolation, MariaDB would refuse the change of a row that has changed since the send.
        String database = resource.equals("bank-a") ? POSTGRESQL : MARIADB + "?transactionIsolation=READ-COMMITTED";
        int account = World.openAccount(database);
        CLIENT.post("/resource/" + resource + "/outbox/create", Map.of());
        try (ConfigurableApplicationContext context = StarterTest.start(StarterTest.Bare.class, "assent.nodes=" + World.NODES,
                "assent.datasources." + resource + ".url=" + database, "assent.datasources." + resource + ".username=assent",
                "assent.datasources." + resource + ".password=" + World.PASSWORD)) {
            DataSource source = kind.equals("jta") ? context.getBean(DataSource.class) : World.plain(database);
            PlatformTransactionManager manager = switch (kind) {
                case "jpa" -> new JpaTransactionManager(Transfers.createUnit(f -> f.setDataSource(source), Map.of()));
                case "jdbc", "bean" -> new JdbcTransactionManager(source);
                default -> context.getBean(PlatformTransactionManager.class);
            };
            Outbox outbox = new Outbox(CLIENT, resource, source);
            boolean nests = kind.equals("bean") && declareBeans(outbox, manager);
            String parked = new TransactionTemplate(manager).execute(status -> outbox.send("topic://none", key, -1));
            Runnable change = manager instanceof JpaTransactionManager jpa
                    ? () -> SharedEntityManagerCreator.createSharedEntityManager(jpa.getEntityManagerFactory())
                            .find(Account.class, account).balance++
                    : () -> World.add(source, account, 1);
            commit(manager, () -> {
                commit(nests ? new JdbcTransactionManager(World.plain(POSTGRESQL)) : manager, () -> outbox.send(url, key, 2));
                beforeCommit(() -> {
                    CompletableFuture.runAsync(() -> commit(manager, () -> {
                        outbox.send(url, key, 1);
                        change.run();
                    })).join();
                    change.run();
                });
            });
            World.await("the row is parked", () -> CLIENT.status(parked).status().equals("SUSPENDED"));
            CLIENT.post("/resource/" + resource + "/outbox/skip", Map.of("xid", parked, "reason", "a test"));
            assertDelivered(1, 2);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"jpa", "jta"})
    void anUpdateThatHibernateSkipsIsReported(String kind) throws Exception {
        int account = World.openAccount(POSTGRESQL);
        int other = World.openAccount(POSTGRESQL);
        try (ConfigurableApplicationContext context = StarterTest.start(StarterTest.Bare.class, "assent.nodes=" + World.NODES,
                "assent.outbox-unlocked=fail", "assent.datasources.bank-a.url=" + POSTGRESQL,
                "assent.datasources.bank-a.username=assent", "assent.datasources.bank-a.password=" + World.PASSWORD)) {
            boolean isJta = kind.equals("jta");
            DataSource source = isJta ? context.getBean(DataSource.class) : World.plain(POSTGRESQL);
            EntityManagerFactory unit =
                    Transfers.createUnit(isJta ? f -> f.setJtaDataSource(source) : f -> f.setDataSource(source), Map.of());
            PlatformTransactionManager manager =
                    isJta ? context.getBean(PlatformTransactionManager.class) : new JpaTransactionManager(unit);
            EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(unit);
            Outbox outbox = new Outbox(CLIENT, "bank-a", source);
            outbox.setApplicationContext(context);
            Consumer<Runnable> send = work -> commit(manager, () -> {
                entities.find(Account.class, other);
                outbox.send(url, "account-" + account, 1);
                work.run();
            });
            send.accept(() -> entities.find(Account.class, account).balance = 7);
            send.accept(() -> entities.find(Account.class, account, LockModeType.PESSIMISTIC_WRITE).balance = 7);
            Throwable refusal = assertThrows(RuntimeException.class, () -> send.accept(() -> {
                entities.find(Account.class, account).balance = 7;
                entities.find(Account.class, other).balance++;
            }));
            String cause = NestedExceptionUtils.getMostSpecificCause(refusal).getMessage();
            assertTrue(cause.contains("may be out of date"), cause);
            send.accept(() -> entities.remove(entities.find(Account.class, account)));
            commit(manager, () -> new Outbox(CLIENT, "bank-a", source).send(url, "account-" + account,
                    entities.find(Account.class, other).balance)); // which only warns
            World.await("they arrive", () -> received.size() >= 4);
            assertEquals(List.of("1", "1", "1", "0"), received);
        }
    }

    @Test
    void aSenderFollowsItsTableToANewOwnerWithoutARequest() throws Exception {
        DataSource source = World.plain(MARIADB);
        PlatformTransactionManager manager = new JdbcTransactionManager(source);
        AssentClient client = AssentClient.builder(World.NODES).namespace("moving").build();
        client.post("/resource/bank-b/outbox/create", Map.of());
        Outbox outbox;
        try (LossyProxy proxy = new LossyProxy("/none")) {
            outbox = new Outbox(AssentClient.builder(proxy.address()).namespace("moving").build(), "bank-b", source);
            commit(manager, () -> outbox.send(url, key, 1));
        }
        String prefix = client.post("/resource/bank-b/outbox/claim", Map.of()).path("xidPrefix").asText();
        commit(manager, () -> assertTrue(outbox.send(url, key, 2).startsWith(prefix)));
        assertDelivered(1, 2);
    }

    @Test
    void aTransactionThatIsOlderThanAllTablesCanSend() throws Exception {
        DataSource source = World.plain(MARIADB);
        int account = World.openAccount(MARIADB);
        Outbox outbox = new Outbox(World.client("older"), "bank-b", source);
        CLIENT.post("/resource/bank-b/outbox", Map.of());
        commit(new JdbcTransactionManager(source), () -> {
            new JdbcTemplate(source).queryForList("select * from account where id = ?", account);
            World.sql(MARIADB).execute("alter table assent_database force, algorithm = copy"); // as new as if it were created now
            assertFalse(outbox.send(url, key, 1).startsWith("ob"));
        });
        assertDelivered(1);
    }

    record Paid(int orderId, String cardNumber) {
    }

    interface HiddenCard {
        @JsonIgnore
        String cardNumber();
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', value = {"|{\"orderId\":7}", "application|{\"order_id\":7}", "library|{\"orderId\":7}"})
    void theApplicationsMapperIsChosenOrHidesValues(String choice, String plain) throws Exception {
        record Placed(int orderId) {
        }
        DataSource source = World.plain(POSTGRESQL);
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.getEnvironment().getPropertySources().addFirst(
                    new MapPropertySource("test", choice == null ? Map.of() : Map.of("assent.outbox-json", choice)));
            context.registerBean(ObjectMapper.class, () -> new ObjectMapper().addMixIn(Paid.class, HiddenCard.class)
                    .setPropertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE));
            context.registerBean(Outbox.class, () -> new Outbox(CLIENT, "bank-a", source));
            context.refresh();
            commit(new JdbcTransactionManager(source), () -> List.of(new Placed(7), new Paid(8, "4111"), Payload.ofJson("[ 1 ]"),
                    new byte[] {'a', 0}, List.of(10, 20).iterator())
                    .forEach(payload -> context.getBean(Outbox.class).send(url, key.getBytes(), payload)));
        }
        World.await("they arrive", () -> received.size() >= 5);
        assertEquals(List.of(plain, "library".equals(choice) ? "{\"orderId\":8,\"cardNumber\":\"4111\"}" : "{\"order_id\":8}",
                "[ 1 ]", "a\0", "[10,20]"), received);
    }

    /** A JDBC manager shows its commit only to a listener, which it has as a bean. */
    @ParameterizedTest
    @ValueSource(strings = {"hibernate", "jpa", "bean", "other"})
    void aSendAfterTheCommitIsRefusedOrCommitted(String kind) throws Exception {
        DataSource source = new DelegatingDataSource(World.plain(POSTGRESQL)) {
            @Override
            public Connection getConnection() throws SQLException {
                Connection connection = super.getConnection();
                connection.setAutoCommit(false);
                return connection;
            }
        };
        PlatformTransactionManager manager = switch (kind) {
            case "jpa" -> new JpaTransactionManager(Transfers.createUnit(f -> f.setDataSource(source), Map.of()));
            case "hibernate" -> createHibernateManager(source);
            default -> new JdbcTransactionManager(source);
        };
        Outbox outbox = new Outbox(CLIENT, "bank-a", source);
        Runnable late = () -> commit(manager, () -> afterCommit(() -> outbox.send(url, key, 1)));
        if (kind.equals("other") || kind.equals("bean") && !declareBeans(outbox, manager)) {
            late.run();
            assertDelivered(1);
        } else {
            assertThrows(IllegalTransactionStateException.class, late::run);
        }
    }

    static PlatformTransactionManager createHibernateManager(DataSource source) throws ReflectiveOperationException {
        String name = "org.springframework.orm." + (SpringVersion.getVersion().startsWith("6.") ? "hibernate5" : "jpa.hibernate");
        Object builder = Class.forName(name + ".LocalSessionFactoryBuilder").getConstructor(DataSource.class).newInstance(source);
        return (PlatformTransactionManager) Class.forName(name + ".HibernateTransactionManager")
                .getConstructor(SessionFactory.class).newInstance(((Configuration) builder).addAnnotatedClass(Account.class)
                        .buildSessionFactory());
    }

    /** Returns whether the manager now has the outbox's listener, which Spring 6.0 lacks. */
    private static boolean declareBeans(Outbox outbox, PlatformTransactionManager manager) {
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.registerBean(Outbox.class, () -> outbox);
            context.registerBean(PlatformTransactionManager.class, () -> manager);
            context.refresh();
        }
        return !SpringVersion.getVersion().startsWith("6.0.");
    }

    private static void afterCommit(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                work.run();
            }
        });
    }

    @Test
    void aSendAfterTheCommitOfAnInnerManagerBelongsToTheEnclosingTransaction() throws Exception {
        DataSource source = World.plain(MARIADB);
        int account = World.openAccount(MARIADB);
        PlatformTransactionManager manager = new JdbcTransactionManager(source);
        Outbox outbox = new Outbox(CLIENT, "bank-b", source);
        boolean hasListener = declareBeans(outbox, manager);
        for (boolean commits : hasListener ? List.of(false, true) : List.of(true)) {
            run(manager, TransactionDefinition.PROPAGATION_REQUIRED, commits, () -> {
                World.add(source, account, 1);
                commit(new JdbcTransactionManager(World.plain(POSTGRESQL)),
                        () -> afterCommit(() -> outbox.send(url, key, commits ? 1 : -1)));
            });
        }
        assertDelivered(1);
        assertEquals(1, World.balance(MARIADB, account));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void theSendsWithinAnInnerManagerKeepTheirOrder(boolean isJpa) throws Exception {
        DataSource source = World.plain(MARIADB);
        CLIENT.post("/resource/bank-b/outbox/create", Map.of());
        Outbox outbox = new Outbox(CLIENT, "bank-b", source);
        commit(isJpa ? new JpaTransactionManager(Transfers.createUnit(f -> f.setDataSource(source), Map.of()))
                : new JdbcTransactionManager(source), () -> {
                    outbox.send(url, key, 1);
                    commit(new JdbcTransactionManager(World.plain(POSTGRESQL)), () -> outbox.send(url, key, 2));
                    outbox.send(url, key, 3);
                });
        assertDelivered(1, 2, 3);
    }

    /** As a {@code @Transactional} method does that a transactional event listener calls. Spring 6.0 has no hook for it. */
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aMethodThatJoinsAnEndedTransactionCommitsItsMessage(boolean rollsBack) throws Exception {
        try (HikariDataSource pool = new OwnPool().dataSource();
                GenericApplicationContext context = new GenericApplicationContext()) {
            pool.setAutoCommit(SpringVersion.getVersion().startsWith("6.0."));
            PlatformTransactionManager manager = new JdbcTransactionManager(pool);
            Outbox outbox = new Outbox(CLIENT, "bank-a", pool);
            context.registerBean(Outbox.class, () -> outbox);
            context.registerBean(PlatformTransactionManager.class, () -> manager);
            context.refresh();
            new TransactionTemplate(manager).executeWithoutResult(status -> {
                TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void afterCompletion(int outcome) {
                        commit(manager, () -> outbox.send(url, key, 1));
                    }
                });
                if (rollsBack) {
                    outbox.send(url, key, -1);
                    status.setRollbackOnly();
                }
            });
            assertDelivered(1);
        }
    }

    @Test
    void aMethodThatFailsInAnEndedTransactionIsReported() {
        String warnings = collectWarnings(ManagedPool.class, "bank-a", (pool, outbox) -> {
            PlatformTransactionManager manager = ManagedPool.manager;
            commit(manager, () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int outcome) {
                    run(manager, TransactionDefinition.PROPAGATION_REQUIRED, false, () -> outbox.send(url, key, 1));
                }
            }));
        }).toString();
        assertEquals(!SpringVersion.getVersion().startsWith("6.0."), warnings.contains("that had ended"), warnings);
    }

    @Test
    void aMessageOfAGuardedTryWaitsForItsTransaction() throws Exception {
        DataSource source = World.plain(POSTGRESQL);
        Outbox outbox = new Outbox(CLIENT, "bank-a", source);
        for (int payload : new int[] {-1, 1}) {
            String xid = CLIENT.post("/transaction/begin", Map.of()).path("xid").asText();
            Map<String, String> headers = Map.of("Assent-Xid", xid, "Assent-Branch", "01", "Assent-Op", "try");
            assertEquals(200, Guard.unsigned(source).handle("POST", "/", headers::get, new byte[0],
                    (connection, call) -> outbox.send(url, key, payload)));
            World.await("the row waits", () -> CLIENT.get("/resource/bank-a/outbox/rows").toString().contains(xid));
            CLIENT.post(payload > 0 ? "/transaction/commit" : "/transaction/rollback", Map.of("xid", xid));
        }
        assertDelivered(1);
    }

    /** Another cluster drains the namespace's table. */
    @Test
    void aPreparedMessageOfAGuardedTryWaitsToo() throws Exception {
        DataSource source = World.plain(MARIADB);
        AssentClient client = AssentClient.builder(World.NODES).namespace("preparing").build();
        Outbox outbox = new Outbox(client, "bank-b", source);
        CLIENT.post("/resource/bank-b/outbox/create", Map.of());
        World.sql(MARIADB).update("insert into assent_outboxes values ('preparing', 'other', '', '', '', 'other', 0, '')");
        for (int payload : new int[] {-1, 1}) {
            String xid = client.post("/transaction/begin", Map.of()).path("xid").asText();
            Map<String, String> headers =
                    Map.of("Assent-Xid", xid, "Assent-Namespace", "preparing", "Assent-Branch", "01", "Assent-Op", "try");
            List<String> sent = new CopyOnWriteArrayList<>();
            assertEquals(200, Guard.unsigned(source).handle("POST", "/", headers::get, new byte[0],
                    (connection, call) -> sent.add(outbox.send(url, key, payload))));
            World.await("it waits", () -> client.get("/transaction/" + sent.get(0)).toString().contains("has not ended"));
            client.post(payload > 0 ? "/transaction/commit" : "/transaction/rollback", Map.of("xid", xid));
        }
        assertDelivered(1);
    }

    /** Another cluster drains the namespace's table. */
    @Test
    void aPreparedMessageOfAnXaBranchIsSentBelowFeatureLevel22() throws Exception {
        CLIENT.post("/resource/bank-b/outbox/create", Map.of());
        World.sql(MARIADB).update("insert into assent_outboxes values ('older', 'another', '', '', '', 'other', 0, '')");
        try (LossyProxy proxy = new LossyProxy("/transaction/message/prepare",
                Collections.nCopies(4, LossyProxy.Fault.LEVEL_21).toArray(LossyProxy.Fault[]::new));
                AssentJta jta = new AssentJta(World.client("older"))) {
            DataSource pool = jta.dataSource("bank-b", World.xa(MARIADB), 1);
            Outbox outbox = new Outbox(AssentClient.builder(proxy.address()).namespace("older").build(), "bank-b", pool);
            for (int payload : new int[] {-1, 1}) {
                run(new AssentTransactionManager(jta), TransactionDefinition.PROPAGATION_REQUIRED, payload > 0,
                        () -> outbox.send(url, key, payload));
            }
            assertDelivered(1);
        }
    }

    private static void beforeCommit(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                work.run();
            }
        });
    }

    @Test
    void theStarterDefinesTheOutboxAlsoUnderJta() throws Exception {
        try (ConfigurableApplicationContext context = StarterTest.start(StarterTest.Bare.class, "assent.nodes=" + World.NODES,
                "assent.outbox-resource=bank-a", "assent.datasources.bank-a.url=" + POSTGRESQL,
                "assent.datasources.bank-a.username=assent", "assent.datasources.bank-a.password=" + World.PASSWORD)) {
            PlatformTransactionManager manager = context.getBean(PlatformTransactionManager.class);
            Outbox outbox = context.getBean(Outbox.class);
            run(manager, TransactionDefinition.PROPAGATION_REQUIRED, false, () -> outbox.send(url, key, -1));
            commit(manager, () -> outbox.send(url, key, 1));
            assertDelivered(1);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"bank-a", "bank-b"})
    void aConsumerHandlesEachIdOnce(String resource) throws Exception {
        DataSource source = World.plain(URLS.get(resource));
        Guard guard = Guard.unsigned(source);
        guard.createTable();
        assertThrows(Guard.Refusal.class, () -> guard.consume("billing", key, (connection, call) -> {
            throw new Guard.Refusal("not now");
        }));
        assertTrue(guard.consume("billing", key, (connection, call) -> received.add("billing")));
        assertFalse(guard.consume("billing", key, (connection, call) -> received.add("again")));
        for (String consumer : List.of("billing", "shipping", "shipping")) {
            commit(new JdbcTransactionManager(source), () -> {
                try {
                    if (Guard.consume(DataSourceUtils.getConnection(source), consumer, key)) {
                        received.add(consumer);
                    }
                } catch (SQLException e) {
                    throw new IllegalStateException(e);
                }
            });
        }
        assertEquals(List.of("billing", "shipping"), received);
        assertThrows(IllegalArgumentException.class, () -> guard.consume("billing", null, (connection, call) -> { }));
    }

    @Test
    void eventsThatShareTheSendersIdAreNotDroppedSilently() throws Exception {
        Guard guard = Guard.unsigned(World.plain(POSTGRESQL));
        guard.createTable();
        String placed = key.substring(0, 14) + "8" + key.substring(15);
        String paid = key.substring(0, 14) + "8" + UUID.randomUUID().toString().substring(15);
        Guard.Effect nothing = (connection, call) -> { };
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.getEnvironment().getPropertySources().addFirst(new MapPropertySource("test", Map.of("assent.strict", true)));
            new GuardContext().initialize(context);
            context.refresh();
            for (String id : List.of(placed, paid, placed)) {
                guard.consumeMessage("labelled", Map.of("id", key, "Assent-Message-Id", id)::get,
                        (connection, call) -> received.add(id));
            }
            assertEquals(List.of(placed, paid), received);
            assertFalse(guard.consume("labelled", paid, nothing));
            assertTrue(guard.consume("labelled", key, nothing));
            assertThrows(IllegalArgumentException.class, () -> guard.consume("labelled", key, nothing));
            assertFalse(guard.consumeMessage("labelled", Map.of("id", key)::get, nothing));
        }
    }
}
