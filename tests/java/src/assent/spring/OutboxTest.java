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
import assent.client.Step;
import assent.spring.StarterTest.Account;
import assent.test.LossyProxy;
import assent.test.World;
import com.sun.net.httpserver.HttpServer;
import jakarta.persistence.EntityManager;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jdbc.datasource.DataSourceUtils;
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
class OutboxTest {
    private static final Map<String, String> URLS = Map.of("bank-a", POSTGRESQL, "bank-b", MARIADB);

    private final HttpServer receiver = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    private final List<String> received = new CopyOnWriteArrayList<>();
    private final String url = "http://127.0.0.1:" + receiver.getAddress().getPort();
    private final String key = UUID.randomUUID().toString();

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

    @Test
    void aFailedRequeueRollsBack() throws Exception {
        DataSource source = World.plain(MARIADB);
        int account = World.openAccount(MARIADB);
        try (LossyProxy proxy = new LossyProxy("/transaction/message/requeue", LossyProxy.Fault.FORBID)) {
            Outbox outbox = new Outbox(AssentClient.builder(proxy.address()).build(), "bank-b", source);
            assertThrows(AssentException.class, () -> commit(new JdbcTransactionManager(source), () -> {
                World.add(source, account, 1);
                outbox.send(url, key, 1);
            }));
        }
        assertDelivered();
        assertEquals(0, World.balance(MARIADB, account));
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

    @Test
    void hibernateLocksItsRowsBeforeTheOrderIsFixed() throws Exception {
        DataSource source = World.plain(POSTGRESQL);
        JpaTransactionManager manager = new JpaTransactionManager(Transfers.createUnit(f -> f.setDataSource(source), Map.of()));
        EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(manager.getEntityManagerFactory());
        Outbox outbox = new Outbox(CLIENT, "bank-a", source);
        int account = World.openAccount(POSTGRESQL);
        List<Boolean> locked = new ArrayList<>();
        Runnable look = () -> locked.add(CompletableFuture.supplyAsync(() -> World.isLocked(POSTGRESQL, account)).join());
        commit(manager, () -> {
            outbox.send(url, key, 1);
            entities.find(Account.class, account).balance++;
            look.run();
            beforeCommit(look);
        });
        commit(manager, () -> {
            entities.find(Account.class, account).balance++;
            beforeCommit(() -> {
                outbox.send(url, key, 2);
                look.run();
            });
        });
        assertEquals(List.of(false, true, true), locked);
        assertThrows(OptimisticLockingFailureException.class, () -> commit(manager, () -> {
            entities.find(Account.class, account).balance++;
            World.sql(POSTGRESQL).update("delete from account where id = ?", account);
            outbox.send(url, key, -1);
        }));
        assertDelivered(1, 2);
        manager.getEntityManagerFactory().close();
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
}
