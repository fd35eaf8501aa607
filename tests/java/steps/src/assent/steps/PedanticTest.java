package assent.steps;

import static assent.steps.Service.CLIENT;
import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertEquals;

import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import com.sun.net.httpserver.HttpServer;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.net.InetSocketAddress;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.web.client.RestTemplate;

/** With {@code assent.strict=pedantic}, work that would cause a warning leaves no row, unless it is declared. */
class PedanticTest {
    private Service s;

    @ParameterizedTest
    @ValueSource(strings = {"postgresql", "mariadb"})
    void stepsCallbacksAndRequestsDoNotCommit(String server) throws Exception {
        HttpServer gateway = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        gateway.createContext("/", exchange -> {
            exchange.sendResponseHeaders(200, -1);
            exchange.close();
        });
        gateway.start();
        try (Service started = new Service(server.equals("mariadb") ? MARIADB : POSTGRESQL, new int[] {Service.findFreePort()},
                "assent.strict=pedantic", "assent.steps.reviewed=Stock.delegateSometimes")) {
            s = started;
            checkStep();
            checkStepWithRequest(gateway);
            checkCompensation();
            checkCallbacksWithoutRecords();
            checkListedKind();
            checkLostUpdate();
        } finally {
            gateway.stop(0);
        }
    }

    private void checkStep() {
        int account = openAccount(s.database);
        int overwrite = store(() -> overwrite(account));
        Code step = () -> s.stock.delegate(overwrite, 0);
        assertRefused("reads a number of account without a lock.*assent.steps.reviewed", () -> s.run(true, step));
        assertRefused("reads a number of account without a lock", () -> s.run(true, () -> s.call(s, step)));
        assertEquals(0, readBalance(s.database, account));
        s.run(true, () -> s.stock.delegateSometimes(overwrite, 0));
        assertEquals(1, readBalance(s.database, account));
    }

    /** A refusal would not undo its request. */
    private void checkStepWithRequest(HttpServer gateway) {
        int account = openAccount(s.database);
        s.run(true, () -> s.stock.delegate(store(() -> {
            overwrite(account);
            s.context.getBean(RestTemplate.class).postForEntity("http://127.0.0.1:" + gateway.getAddress().getPort(), null,
                    String.class);
        }), 0));
        assertEquals(1, readBalance(s.database, account));
    }

    private void overwrite(int account) {
        long balance = s.jdbc().queryForObject("select balance from account where id = ?", Long.class, account);
        s.jdbc().update("update account set balance = ? where id = ?", balance + 1, account);
    }

    /** The cluster repeats it until it has been corrected. */
    private void checkCompensation() throws Exception {
        int account = openAccount(s.database);
        AtomicLong refund = new AtomicLong(7);
        CompletableFuture<String> begun = new CompletableFuture<>();
        CompletableFuture<String> caller = CompletableFuture.supplyAsync(() -> s.run(false, () -> {
            s.stock.delegate(store(() -> s.stock.add(account, -5, Way.JPA)),
                    store(() -> s.stock.add(account, refund.get(), Way.JPA)));
            begun.complete(s.jta.getTransactionKey());
        }));
        String xid = begun.get(2, TimeUnit.MINUTES);
        Service.await("the refusal", () -> CLIENT.status(xid).hasEnded()
                || CLIENT.get("/transaction/" + xid).toString().contains("back by another amount"));
        assertEquals(-5, readBalance(s.database, account));
        refund.set(5);
        Service.awaitEnd(caller.get(2, TimeUnit.MINUTES));
        assertEquals(0, readBalance(s.database, account));
    }

    /** It has changed no entity, so its result stays empty. */
    private void checkCallbacksWithoutRecords() throws Exception {
        int account = openAccount(s.database);
        int add = store(() -> s.stock.add(account, 3, Way.JDBC));
        Service.awaitEnd(s.run(true, () -> s.stock.delegate(add, 0)));
        Service.awaitEnd(s.run(false, () -> s.stock.delegate(add, store(() -> s.stock.add(account, -3, Way.JDBC)))));
        assertEquals(3, readBalance(s.database, account));
    }

    /** {@code assent.refused} need not list it. */
    /** MariaDB refuses it by itself at REPEATABLE READ. */
    private void checkLostUpdate() {
        int account = openAccount(s.database);
        EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(
                s.context.getBean(EntityManagerFactory.class));
        s.run(true, () -> entities.find(Shop.Account.class, account).balance += 1);
        assertRefused("a transaction overwrites .*balance|Record has changed", () -> s.run(true, () -> {
            entities.find(Shop.Account.class, account).balance += 1;
            Service.connect(s.database).update("update account set balance = balance + 100 where id = ?", account);
        }));
        assertEquals(101, readBalance(s.database, account));
    }

    private void checkListedKind() {
        int account = openAccount(s.database);
        assertRefused("addAndFail has thrown", () -> s.stock.addAndFail(account, 1, Way.JDBC));
        assertEquals(0, readBalance(s.database, account));
    }

    @ParameterizedTest
    @CsvSource({"postgresql, assent.datasource-resource=consumer, false", "postgresql, '', false", "mariadb, '', false",
        "mariadb, 'assent.intended=cleared-entities,caught-errors', true"})
    void aGuardedEffectDoesNotCommit(String server, String property, boolean isDeclared) throws Exception {
        String database = server.equals("mariadb") ? MARIADB : POSTGRESQL;
        int account = openAccount(database);
        try (ConfigurableApplicationContext context = new SpringApplicationBuilder(ConsumerTest.Consumer.class)
                .web(WebApplicationType.NONE).properties("assent.nodes=" + Service.NODES, "spring.datasource.url=" + database,
                        "assent.strict=pedantic", property).run()) {
            ConsumerTest.Consumer consumer = context.getBean(ConsumerTest.Consumer.class);
            Code credit = () -> consumer.credit(account);
            Map<String, Code> losses = new HashMap<>(Map.of("refresh.. has dropped",
                    () -> consumer.creditAndClear(account, "refresh")));
            if (!property.contains("resource")) {
                losses.put("a savepoint has undone", () -> consumer.undo(credit));
            }
            for (Map.Entry<String, Code> loss : losses.entrySet()) {
                String id = UUID.randomUUID().toString();
                Function<Code, Code> deliver = work -> () -> consumer.consume(id, () -> List.of(credit, work).forEach(Shop::run),
                        () -> { });
                long before = readBalance(database, account);
                if (!isDeclared) {
                    assertRefused(loss.getKey(), deliver.apply(loss.getValue())::run);
                    assertEquals(before, readBalance(database, account));
                }
                deliver.apply(isDeclared ? loss.getValue() : () -> { }).run();
                assertEquals(before + 1, readBalance(database, account));
            }
        }
    }
}
