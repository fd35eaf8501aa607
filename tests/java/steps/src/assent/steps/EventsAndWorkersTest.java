package assent.steps;

import static assent.steps.Service.CLIENT;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.awaitEnd;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;

import assent.jta.AssentPropagation;
import assent.jta.AssentPropagation.UnseenWritePolicy;
import assent.spring.Outbox;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import com.sun.net.httpserver.HttpServer;
import jakarta.persistence.EntityManagerFactory;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.core.task.AsyncTaskExecutor;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.web.client.RestTemplate;

/** The work that follows the method of a step or a joined request: its listeners, its tasks and its flush. */
class EventsAndWorkersTest {
    private static Service s;

    private final int account = openAccount(POSTGRESQL);
    private final Code write = () -> s.stock.add(account, 1, Way.JDBC);
    private final Code read = () -> s.jdbc().queryForList("select * from account where id = ?", account);

    @BeforeAll
    static void start() {
        CLIENT.post("/resource/bank-a/test", Map.of());
        s = new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-a",
                "assent.propagation.required=/run/*");
    }

    @AfterAll
    static void stop() {
        s.close();
    }

    @BeforeEach
    void forgetWarnings() {
        ((Set<?>) new DirectFieldAccessor(s.jta).getPropertyValue("unseenWrites.warned")).clear();
    }

    private static void join(Code handler) {
        s.run(true, () -> s.call(s, handler));
    }

    private static int storeListener(Code work) {
        return store(() -> s.context.publishEvent(new Shop.BeforeCommit(work)));
    }

    @Test
    void aMessageFromTheListenerOfACompensationIsReported() throws Exception {
        Outbox outbox = new Outbox(CLIENT, "bank-a", s.context.getBean(DataSource.class));
        CompletableFuture<String> received = new CompletableFuture<>();
        HttpServer receiver = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        receiver.createContext("/", exchange -> {
            String body = new String(exchange.getRequestBody().readAllBytes());
            exchange.sendResponseHeaders(200, -1);
            exchange.close();
            received.complete(body);
        });
        receiver.start();
        try {
            String url = "http://127.0.0.1:" + receiver.getAddress().getPort() + "/";
            int reserve = storeListener(() -> outbox.send(url, account, 1));
            int release = storeListener(() -> outbox.send(url, account, -1));
            assertTrue(collectWarnings("assent.client", "{0}", () -> {
                awaitEnd(s.run(false, () -> s.stock.runScripted(account, reserve, release)));
                assertEquals("-1", received.get(2, TimeUnit.MINUTES));
            }).toString().contains("gets only the second"));
        } finally {
            receiver.stop(0);
        }
    }

    @Test
    void theRequestOfAWorkerIsNotSaidToChangeData() {
        Runnable task = () -> s.run(true, () -> s.call(s, read));
        assertTrue(collectWarnings("assent.jta", "This may be", () -> s.run(true,
                () -> CompletableFuture.runAsync(task, work -> new Thread(work).start()).join()))
                .toString().contains("sends a request that may change data"));
    }

    @Test
    void theThreadsOfARequestAreIndependentUntilItBeginsATransaction() {
        s.run(false, read);
        for (boolean isEnclosed : List.of(false, true)) {
            int script = store(() -> {
                ExecutorService pool = Executors.newSingleThreadExecutor();
                Code handOver = () -> pool.submit(() -> s.run(true, write)).get();
                pool.submit(() -> { }).get();
                Shop.run(isEnclosed ? () -> s.run(false, handOver) : handOver);
                pool.shutdown();
            });
            assertEquals(isEnclosed, collectWarnings("assent.jta", "This may be", () -> new RestTemplate()
                    .getForEntity(s.url + "/alone/" + script, String.class)).toString().contains("the worker thread"));
        }
        assertEquals(2, readBalance(POSTGRESQL, account));
    }

    @Test
    void theStatementsOfAFilterAreNoTransactionsOfTheHandler() {
        String url = s.url + "/run/" + store(write) + "?ahead=" + store(read) + "&after=" + store(write);
        LateCommitChecks.assertWarns(s, null,
                () -> s.run(true, () -> s.context.getBean(RestTemplate.class).postForEntity(url, null, String.class)));
        assertEquals(4, readBalance(POSTGRESQL, account)); // it runs twice
    }

    @Test
    void aStepThatAListenerCallsIsAnInnerStep() {
        Service.connect(POSTGRESQL).execute("create table waybill (n int)");
        int insert = store(() -> s.jdbc().update("insert into waybill values (1)"));
        int inner = storeListener(() -> s.stock.delegateToInner(insert, 0));
        assertTrue(collectWarnings("assent.spring", "This may be",
                () -> awaitEnd(s.run(false, () -> s.stock.runScripted(account, inner, insert))))
                .toString().contains("a table that the step has not written"));
    }

    @Test
    void anAfterCommitListenerThatAListenerOfAStepAddsIsReported() {
        for (String kind : List.of("other", "mail")) {
            int script = storeListener(() -> s.context.publishEvent(new Shop.Shipped(kind)));
            assertEquals(kind.equals("mail"), collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> s.stock.runScripted(account, script, 0))).toString().contains("an after-commit"));
        }
    }

    @Test
    void aJoinedRequestMayHaveAListenerWhoseConditionIsFalse() {
        Consumer<Object> publish = event -> join(() -> s.stock.runWithin(() -> {
            write.run();
            s.context.publishEvent(event);
        }));
        assertEquals(List.of(), collectWarnings("assent.jta", "", () -> publish.accept(new Shop.Shipped("other"))));
        for (Object event : List.of(new Shop.Shipped("mail"), new Shop.Shipped(null), new Shop.Flagged())) {
            assertRefused("after-commit callback", () -> publish.accept(event));
        }
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    @Test
    void aCaughtFailureOfHibernateIsNamedAsTheCause() {
        Shop.Account duplicate = new Shop.Account();
        duplicate.id = account;
        assertRefused("a transactional method has failed", () -> join(() -> assertThrows(RuntimeException.class,
                () -> s.stock.runWithin(() -> {
                    var entities = SharedEntityManagerCreator.createSharedEntityManager(
                            s.context.getBean(EntityManagerFactory.class));
                    entities.persist(duplicate);
                    entities.flush();
                }))));
    }

    @Test
    void aTaskThatBeginsAfterItsRequestIsReported() {
        Consumer<Code> afterWrite = submit -> List.of(write, submit).forEach(Shop::run);
        assertEquals(List.of(), runLateTask(Shop::run, read));
        assertEquals(List.of(), runLateTask(afterWrite, () -> { }));
        assertEquals(List.of(), runLateTask(submit -> afterWrite.accept(
                () -> new UnseenWriteChecks(s, s).runApart(PROPAGATION_NOT_SUPPORTED, submit)), read));
        AssentPropagation propagation = new AssentPropagation(s.jta, List.of(Service.KEY));
        try {
            propagation.setUnseenWritePolicy(UnseenWritePolicy.ALLOW);
            assertEquals(List.of(), runLateTask(afterWrite, read));
        } finally {
            propagation.setUnseenWritePolicy(UnseenWritePolicy.WARN);
        }
        String warnings = runLateTask(afterWrite, () -> s.stock.load(account)).toString();
        assertTrue(warnings.contains("hands work to another thread") && warnings.contains("POST /run/{script}"), warnings);
        assertEquals(List.of(), runLateTask(afterWrite, read));
    }

    /** The handler gets the code that submits the task, which waits for the response. Returns the warnings. */
    private static List<String> runLateTask(Consumer<Code> handler, Code task) {
        CompletableFuture<Void> response = new CompletableFuture<>();
        CompletableFuture<Future<?>> submitted = new CompletableFuture<>();
        AsyncTaskExecutor executor = s.context.getBean("applicationTaskExecutor", AsyncTaskExecutor.class);
        return collectWarnings("assent.jta", "", () -> s.run(true, () -> {
            s.call(s, () -> handler.accept(() -> submitted.complete(executor.submit(() -> Shop.run(() -> {
                response.get(2, TimeUnit.MINUTES);
                task.run();
            })))));
            response.complete(null);
            submitted.getNow(null).get(2, TimeUnit.MINUTES);
        }));
    }

    @Test
    void eachRouteHasItsOwnWarningOfAnUnseenWrite() {
        List<String> warnings = collectWarnings("assent.jta", "Set assent.propagation", () -> s.run(true, () -> {
            s.call(s, write);
            for (String path : List.of("/run/", "/alone/", "/run/", "/alone/")) {
                s.context.getBean(RestTemplate.class).getForEntity(s.url + path + store(read), String.class);
            }
        }));
        assertEquals(2, warnings.size(), warnings.toString());
        assertTrue(warnings.get(1).contains("GET /alone/{script}"), warnings.toString());
    }
}
