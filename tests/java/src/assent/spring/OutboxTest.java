package assent.spring;

import static assent.test.World.CLIENT;
import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Guard;
import assent.client.OutboxWriter;
import assent.client.Payload;
import assent.client.Step;
import assent.spring.StarterTest.Account;
import assent.test.LossyProxy;
import assent.test.World;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import javax.sql.DataSource;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.SpringVersion;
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
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Messages from inside transactions of JDBC, JPA and JTA, and the consumer's guard. */
class OutboxTest extends OutboxFixture {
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

    @ParameterizedTest
    @ValueSource(strings = {"bank-a", "bank-b"})
    void aSagaRunsIfAndOnlyIfItsSenderCommits(String resource) throws Exception {
        DataSource source = World.plain(URLS.get(resource));
        Outbox outbox = new Outbox(CLIENT, resource, source);
        for (int payload : List.of(-1, 1)) {
            run(new JdbcTransactionManager(source), TransactionDefinition.PROPAGATION_REQUIRED, payload > 0,
                    () -> outbox.startSaga(CLIENT.saga(key + payload).step(Step.of("a", url, payload))
                            .step(Step.of("b", url, 2))));
        }
        assertDelivered(1, 2);
        assertEquals("COMMITTED", World.awaitEnd(CLIENT, key + 1));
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
    void withoutATableASendFailsWithTheRemedy() throws Exception {
        DataSource source = World.plain(MARIADB);
        int account = World.openAccount(MARIADB);
        CLIENT.post("/resource/bank-b/outbox/create", Map.of());
        Outbox outbox = new Outbox(AssentClient.builder(World.NODES).namespace("tableless").build(), "bank-b", source);
        World.sql(MARIADB).update("insert into assent_outboxes values ('tableless', 'none', '', '', '', 'other', 0, '')");
        AssentException refusal = assertThrows(AssentException.class, () -> commit(new JdbcTransactionManager(source), () -> {
            World.add(source, account, 1);
            outbox.send(url, key, -1);
        }));
        assertTrue(refusal.getMessage().contains("assentctl outbox create bank-b"), refusal.getMessage());
        assertEquals(0, World.balance(MARIADB, account));
    }

    @Test
    void aConnectionThatNoManagerCommitsIsRefused() {
        try (HikariDataSource pool = new OwnPool().dataSource()) {
            pool.setAutoCommit(false);
            assertThrows(IllegalTransactionStateException.class,
                    () -> commit(new JdbcTransactionManager(World.plain(MARIADB)), () -> {
                        new JdbcTemplate(pool).execute("select 1");
                        new Outbox(CLIENT, "bank-a", pool).send(url, key, 1);
                    }));
        }
    }

    @Test
    void aKeyDoesNotSubjectTheCommitToSpringsTimeout() throws Exception {
        DataSource pool = World.plain(MARIADB);
        commit(new JdbcTransactionManager(pool), () -> {
            new Outbox(CLIENT, "bank-b", pool).send(url, key, 1);
            ((ConnectionHolder) TransactionSynchronizationManager.getResource(pool)).setTimeoutInMillis(-1000);
        });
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
        String database = resource.equals("bank-a") ? POSTGRESQL : MARIADB + "?sessionVariables=innodb_snapshot_isolation=ON";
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
            boolean nests = kind.equals("bean");
            if (nests) {
                declareBeans(outbox, manager);
            }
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

    @Test
    void aSenderFollowsItsTableToANewOwnerWithoutARequest() throws Exception {
        DataSource source = World.plain(POSTGRESQL);
        PlatformTransactionManager manager = new JdbcTransactionManager(source);
        AssentClient client = AssentClient.builder(World.NODES).namespace("moving").build();
        client.post("/resource/bank-a/outbox/create", Map.of());
        Outbox outbox;
        try (LossyProxy proxy = new LossyProxy("/none")) {
            outbox = new Outbox(AssentClient.builder(proxy.address()).namespace("moving").build(), "bank-a", source);
            commit(manager, () -> outbox.send(url, key, 1));
        }
        String prefix = client.post("/resource/bank-a/outbox/claim", Map.of()).path("xidPrefix").asText();
        commit(manager, () -> assertTrue(outbox.send(url, key, 2).startsWith(prefix)));
        assertDelivered(1, 2);
    }

    @Test
    void onMariadbASenderLearnsOfANewOwnerFromItsNotification() throws Exception {
        DataSource source = World.plain(MARIADB);
        TransactionTemplate template = new TransactionTemplate(new JdbcTransactionManager(source));
        AssentClient client = World.client("claimed");
        Outbox outbox = new Outbox(client, "bank-b", source);
        template.execute(status -> outbox.send(url, key, 1));
        String prefix = client.post("/resource/bank-b/outbox/claim", Map.of()).path("xidPrefix").asText();
        World.await("an xid has the new prefix", () -> template.execute(status -> outbox.send(url, key, 2)).startsWith(prefix));
    }

    @ParameterizedTest
    @ValueSource(strings = {"bank-a", "bank-b"})
    void aTransactionThatIsOlderThanItsTableCanSend(String resource) throws Exception {
        DataSource source = World.plain(URLS.get(resource));
        int account = World.openAccount(URLS.get(resource));
        Outbox outbox = new Outbox(World.client("older-" + resource), resource, source);
        TransactionTemplate template = new TransactionTemplate(new JdbcTransactionManager(source));
        template.setIsolationLevel(TransactionDefinition.ISOLATION_REPEATABLE_READ);
        for (int first : List.of(1, 3)) {
            template.executeWithoutResult(status -> {
                new JdbcTemplate(source).queryForList("select * from account where id = ?", account);
                assertTrue(outbox.send(url, key, first).startsWith("ob"));
                outbox.send(url, key, first + 1);
            });
        }
        assertDelivered(1, 2, 3, 4);
    }

    record Paid(int orderId, String cardNumber) {
    }

    interface HiddenCard {
        @JsonIgnore
        String cardNumber();
    }

    @Test
    void theApplicationsMapperWritesThePayloads() throws Exception {
        record Placed(int orderId) {
        }
        DataSource source = World.plain(POSTGRESQL);
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.registerBean(ObjectMapper.class, () -> new ObjectMapper().addMixIn(Paid.class, HiddenCard.class)
                    .setPropertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE));
            context.registerBean(Outbox.class, () -> new Outbox(CLIENT, "bank-a", source));
            context.refresh();
            commit(new JdbcTransactionManager(source), () -> List.of(new Placed(7), new Paid(8, "4111"), Payload.ofJson("[ 1 ]"),
                    new byte[] {'a', 0}, List.of(10, 20).iterator())
                    .forEach(payload -> context.getBean(Outbox.class).send(url, key.getBytes(), payload)));
            List<Object> refilled = new ArrayList<>(List.of(new Paid(9, "4111")));
            Step step = Step.of("01", url, refilled);
            commit(new JdbcTransactionManager(source), () -> {
                context.getBean(Outbox.class).send(key, step);
                refilled.clear();
                assertThrows(IllegalArgumentException.class, () -> context.getBean(Outbox.class).send(key, step));
            });
        }
        World.await("they arrive", () -> received.size() >= 6);
        assertEquals(List.of("{\"order_id\":7}", "{\"order_id\":8}", "[ 1 ]", "a\0", "[10,20]", "[{\"order_id\":9}]"), received);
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
        if (kind.equals("bean")) {
            declareBeans(outbox, manager);
        }
        if (kind.equals("other")) {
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

    /** Gives the manager the outbox's listener. */
    private static void declareBeans(Outbox outbox, PlatformTransactionManager manager) {
        try (GenericApplicationContext context = new GenericApplicationContext()) {
            context.registerBean(Outbox.class, () -> outbox);
            context.registerBean(PlatformTransactionManager.class, () -> manager);
            context.refresh();
        }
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
        declareBeans(outbox, manager);
        for (boolean commits : List.of(false, true)) {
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

    /** As a {@code @Transactional} method does that a transactional event listener calls. */
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aMethodThatJoinsAnEndedTransactionCommitsItsMessage(boolean rollsBack) throws Exception {
        try (HikariDataSource pool = new OwnPool().dataSource();
                GenericApplicationContext context = new GenericApplicationContext()) {
            pool.setAutoCommit(false);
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
    void aMessageOfAGuardedTryWaitsForItsTransaction() throws Exception {
        DataSource source = World.plain(POSTGRESQL);
        Outbox outbox = new Outbox(CLIENT, "bank-a", source);
        Guard.unsigned(source).createTable();
        for (int payload : new int[] {-1, 1}) {
            String xid = CLIENT.post("/transaction/begin", Map.of()).path("xid").asText();
            Map<String, String> headers = Map.of("Assent-Xid", xid, "Assent-Branch", "01", "Assent-Op", "try");
            assertEquals(200, Guard.unsigned(source).handle("POST", "/", headers::get, new byte[0],
                    (connection, call) -> outbox.send(url, key, payload)));
            World.await("the row waits", () -> CLIENT.get("/resource/bank-a/outbox/rows").toString().contains(xid));
            CLIENT.post(payload > 0 ? "/transaction/commit" : "/transaction/rollback", Map.of("xid", xid));
            if (payload < 0) {
                assertEquals(200, Guard.unsigned(source).handle("POST", "/",
                        name -> name.equals("Assent-Op") ? "cancel" : headers.get(name), new byte[0],
                        (connection, call) -> outbox.send(url, key, -2)));
            }
        }
        assertDelivered(1);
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
    void eventsThatShareTheSendersIdAreToldApartByTheClusters() throws Exception {
        Guard guard = Guard.unsigned(World.plain(POSTGRESQL));
        guard.createTable();
        for (String id : List.of("placed", "paid", "placed")) {
            guard.consumeMessage("labelled", Map.of("id", key, "Assent-Message-Id", key + id)::get,
                    (connection, call) -> received.add(id));
        }
        assertEquals(List.of("placed", "paid"), received);
    }
}
