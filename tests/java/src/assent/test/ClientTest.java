package assent.test;

import static assent.test.World.CLIENT;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Clocks;
import assent.client.Guard;
import assent.client.OutcomeUnknownException;
import assent.client.Step;
import assent.client.Tcc;
import assent.client.TransactionState;
import assent.client.internal.global.Xids;
import assent.jta.AssentJta;
import assent.test.LossyProxy.Fault;
import com.fasterxml.jackson.databind.JsonNode;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.math.BigDecimal;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;

/** The client against the cluster, with a participant whose guard verifies the cluster's signatures. */
class ClientTest {
    private static final Duration WAIT = Duration.ofMinutes(2);
    private static final int PORT = Integer.parseInt(System.getenv("TEST_PARTICIPANT_PORT"));
    private static final String URL = "http://127.0.0.1:" + PORT + "/signed/";
    private static final Guard GUARD = Guard.signed(World.plain(POSTGRESQL),
            "a key that is being retired".getBytes(StandardCharsets.UTF_8), "0123456789abcdef".getBytes(StandardCharsets.UTF_8));
    /** "op branch traceparent body" of each call whose effect ran. */
    private static final List<String> EFFECTS = new CopyOnWriteArrayList<>();
    private static final List<String> NAMESPACES = new CopyOnWriteArrayList<>();
    private static HttpServer participant;

    @BeforeAll
    static void startParticipant() throws Exception {
        GUARD.createTable();
        participant = HttpServer.create(new InetSocketAddress("127.0.0.1", PORT), 0);
        participant.createContext("/", ClientTest::serve);
        participant.start();
    }

    @AfterAll
    static void stopParticipant() {
        participant.stop(0);
    }

    @BeforeEach
    void forgetEffects() {
        EFFECTS.clear();
        NAMESPACES.clear();
    }

    /** Responds with the request's body. */
    private static void serve(HttpExchange exchange) throws IOException {
        byte[] body = exchange.getRequestBody().readAllBytes();
        try (exchange) {
            int status = GUARD.handle(exchange.getRequestMethod(), exchange.getRequestURI().toString(),
                    exchange.getRequestHeaders()::getFirst, body, (connection, call) -> {
                        if (exchange.getRequestURI().getPath().endsWith("refuse")) {
                            throw new Guard.Refusal("out of stock");
                        }
                        NAMESPACES.add(call.namespace());
                        EFFECTS.add(String.join(" ", call.op(), call.branch(),
                                exchange.getRequestHeaders().getFirst("traceparent"), new String(body, StandardCharsets.UTF_8)));
                    });
            exchange.sendResponseHeaders(status, 0);
            exchange.getResponseBody().write(body);
        } catch (SQLException e) {
            throw new IOException(e);
        }
    }

    private static List<String> operations() {
        return EFFECTS.stream().map(effect -> effect.split(" ")[0] + " " + effect.split(" ")[1]).toList();
    }

    @Test
    void aNullUrlIsRefusedBeforeAnyRequest() {
        assertThrows(IllegalArgumentException.class, () -> CLIENT.saga("null").step(Step.of("pay", null, null)));
        assertThrows(IllegalArgumentException.class, () -> CLIENT.message("null").step(Step.of("pay", null, null)));
        assertThrows(IllegalArgumentException.class, () -> CLIENT.message("null").submitWith(GUARD, "", (c, call) -> { }));
        CLIENT.saga("null").step(Step.of("skip", "", null)).step(Step.of("sql", null, null).option("resource", "bank-a"));
        try (Tcc tcc = CLIENT.beginTcc("null-url", Duration.ofMinutes(1))) {
            assertThrows(IllegalArgumentException.class, () -> tcc.branch("seat", null, URL, null));
            assertThrows(IllegalArgumentException.class, () -> tcc.branch("seat", URL, null, null));
        }
    }

    @Test
    void aWaitIncludesTheConfirmsOfNestedTransactions() {
        Duration wait = Duration.ofSeconds(4); // more than a node waits
        String child = UUID.randomUUID().toString();
        try (Tcc tcc = CLIENT.beginTcc(child + "-parent", Duration.ofMinutes(1))) {
            CLIENT.post("/transaction/begin", Map.of("xid", child, "parent", tcc.xid(), "branches",
                    List.of(Map.of("branch", "b", "confirmUrl", "http://127.0.0.1:1/", "cancelUrl", ""))));
            CLIENT.post("/transaction/commit", Map.of("xid", child));
            long start = System.nanoTime();
            assertEquals("COMMITTED", tcc.commit(wait).status());
            assertTrue(System.nanoTime() - start >= wait.toNanos());
        } finally {
            CLIENT.post("/transaction/" + child + "/force", Map.of("by", "ann", "reason", "the test has ended"));
        }
    }

    @Test
    void aSagaKeepsResultsNumbersAndTheTrace() {
        String trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        BigDecimal amount = new BigDecimal("12345678901234567890.10");
        TransactionState state = AssentClient.builder(World.NODES).namespace("商店 é")
                .traceContext(() -> Map.of("traceparent", trace)).build().saga("订单 7/a+b")
                .step(Step.of("扣款", URL + "支付?a=b+c", Map.of("id", Long.MAX_VALUE, "amount", amount)).keepResult())
                .step(Step.of("ship", URL, null).useResults("扣款"))
                .submit(WAIT);
        assertEquals("COMMITTED", state.status());
        assertEquals(Long.MAX_VALUE, state.result("扣款").path("id").longValue());
        assertEquals(amount, state.result("扣款").path("amount").decimalValue());
        assertEquals(List.of("action 扣款", "action ship"), operations());
        assertTrue(EFFECTS.get(1).contains(trace.substring(0, 35)) && EFFECTS.get(1).contains(amount.toString()), EFFECTS.get(1));
        assertEquals(List.of("商店 é", "商店 é"), NAMESPACES);
        assertTrue(World.client("商店 é").status("订单 7/a+b").hasEnded());
        assertEquals("TXN_NOT_FOUND", assertThrows(AssentException.class, () -> World.client("商城 é").status("订单 7/a+b")).code());
    }

    @Test
    void aTraceContextThatIsTooLongFailsNeitherItsRequestNorOthersOfItsBatch() {
        ThreadLocal<String> state = new ThreadLocal<>();
        String parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        AssentClient client = AssentClient.builder(World.NODES)
                .traceContext(() -> Map.of("traceparent", parent, "tracestate", Objects.toString(state.get(), ""))).build();
        List<CompletableFuture<String>> orders = IntStream.range(0, 32).mapToObj(i -> CompletableFuture.supplyAsync(() -> {
            state.set("shop=" + "x".repeat(i % 8 == 0 ? 40_000 : 8));
            return client.postShared("/transaction/step", Map.of("xid", Xids.makeOnDemandXid(), "branch", "claim"))
                    .path("xid").asText();
        }, Thread::startVirtualThread)).toList();
        for (CompletableFuture<String> order : orders) {
            assertEquals(parent, CLIENT.get("/transaction/" + order.join()).path("traceparent").asText());
        }
    }

    @Test
    void aRefusedStepIsCompensated() {
        TransactionState state = CLIENT.saga("refused-saga").step(Step.of("pay", URL, 1).compensate(URL))
                .step(Step.of("ship", URL + "refuse", 2).compensate(URL)).submit(WAIT);
        assertEquals("ROLLED_BACK", state.status());
        assertEquals(List.of("action pay", "compensate pay"), operations());
    }

    @Test
    void tccConfirmsOrCancelsTheApplicationsOwnTry() throws Exception {
        for (String xid : List.of("确认", "取消")) {
            try (Tcc tcc = CLIENT.beginTcc(xid, WAIT)) {
                Map<String, String> headers = tcc.branch("seat", URL, URL, null);
                assertEquals(200, Guard.unsigned(World.plain(POSTGRESQL))
                        .handle("POST", "/", headers::get, null, (c, call) -> { }));
                if (xid.equals("确认")) {
                    assertEquals("COMMITTED", tcc.commit(WAIT).status());
                }
            }
        }
        assertEquals("ROLLED_BACK", World.awaitEnd(CLIENT, "取消"));
        assertEquals(List.of("confirm seat", "cancel seat"), operations());
    }

    @Test
    void locksWaitTimeOutAndFence() {
        try (Tcc first = CLIENT.beginTcc("lock-1", WAIT); Tcc second = CLIENT.beginTcc("lock-2", WAIT)) {
            long token = first.lockShared("账户/7", Duration.ZERO);
            second.lockShared("账户/7", Duration.ZERO);
            for (Duration wait : List.of(Duration.ZERO, Duration.ofMillis(200))) {
                assertEquals("FROZEN", assertThrows(AssentException.class, () -> second.lock("账户/7", wait)).code());
            }
            first.commit(Duration.ZERO);
            assertTrue(second.lock("账户/7", WAIT) > token);
        }
    }

    @Test
    void aRefilledPayloadKeepsItsValuesInEachStep() {
        Map<String, Integer> payload = new HashMap<>(Map.of("cents", -30));
        Step debit = Step.of("debit", URL, Map.of("inner", payload)).compensate("");
        payload.put("cents", 20);
        Step credit = Step.of("credit", URL, payload);
        payload.put("cents", 30);
        assertEquals("COMMITTED", CLIENT.saga("refilled").step(debit).step(credit).submit(WAIT).status());
        assertEquals(List.of("{\"inner\":{\"cents\":-30}}", "{\"cents\":20}"),
                EFFECTS.stream().map(effect -> effect.substring(effect.indexOf('{'))).toList());
    }

    @Test
    void aMessageFollowsItsLocalTransaction() throws Exception {
        int account = World.openAccount(POSTGRESQL);
        Guard.Effect debit = (connection, call) -> World.add(new SingleConnectionDataSource(connection, true), account, -1);
        for (int repetition = 0; repetition < 2; repetition++) {
            CLIENT.message("sent").step(Step.of("sent", URL, 1)).submitWith(GUARD, URL, debit);
        }
        assertEquals("COMMITTED", World.awaitEnd(CLIENT, "sent"));
        assertThrows(ArithmeticException.class, () -> CLIENT.message("failed").step(Step.of("failed", URL, 1))
                .submitWith(GUARD, URL, (connection, call) -> {
                    debit.apply(connection, call);
                    throw new ArithmeticException();
                }));
        assertEquals("ROLLED_BACK", World.awaitEnd(CLIENT, "failed"));
        try (LossyProxy proxy = new LossyProxy("/transaction/message", Fault.FORBID)) {
            AssentClient.builder(proxy.address()).build().message("asked").option("timeoutMs", 600_000)
                    .step(Step.of("asked", URL, 1)).submitWith(GUARD, URL, debit);
        }
        CLIENT.post("/transaction/asked/retry", Map.of("by", "test", "reason", "query now"));
        assertEquals("COMMITTED", World.awaitEnd(CLIENT, "asked"));
        assertEquals("COMMITTED", CLIENT.message("plain").step(Step.of("plain", URL, 1)).submit(WAIT).status());
        assertEquals(List.of("action sent", "action asked", "action plain"), operations());
        assertEquals(-2, World.balance(POSTGRESQL, account));
    }

    @Test
    void clocksAreExact() {
        Clocks clocks = CLIENT.clocks();
        assertEquals(Long.MAX_VALUE - 1, clocks.sync("orders", Long.MAX_VALUE - 2));
        assertEquals(Long.MAX_VALUE, clocks.tick("orders"));
        assertTrue(clocks.timestamp() < clocks.timestamp());
        Clocks.Stamp a = clocks.tick("carts", "a");
        assertEquals(Clocks.Order.CONCURRENT, clocks.compare("carts", a, clocks.tick("carts", "b")));
        assertEquals(Clocks.Order.BEFORE, clocks.compare("carts", a, clocks.sync("carts", "b", a)));
    }

    @Test
    void anErrorSaysWhetherItIsRetryable() throws Exception {
        try (Tcc holder = CLIENT.beginTcc("retryable-1", WAIT); Tcc other = CLIENT.beginTcc("retryable-2", WAIT)) {
            holder.lock("retryable", Duration.ZERO);
            assertTrue(assertThrows(AssentException.class, () -> other.lock("retryable", Duration.ZERO)).isRetryable());
        }
        assertFalse(assertThrows(AssentException.class, () -> CLIENT.status("unknown")).isRetryable());
        AssentClient absent = AssentClient.builder("127.0.0.1:" + World.findFreePort()).timeout(Duration.ofMillis(100)).build();
        assertTrue(assertThrows(AssentException.class, () -> absent.status("x")).isRetryable());
        try (LossyProxy proxy = new LossyProxy("/transaction/rollback", Fault.LOSE_RESPONSE, Fault.FORBID)) {
            AssentClient client = AssentClient.builder(proxy.address()).build();
            assertTrue(assertThrows(OutcomeUnknownException.class,
                    () -> client.post("/transaction/rollback", Map.of("xid", "retryable-1"))).isRetryable());
        }
    }

    @Test
    void aRetryTakesEffectOnce() throws Exception {
        try (LossyProxy proxy = new LossyProxy("/sequence/invoices", Fault.LOSE_RESPONSE, Fault.FORBID, Fault.LOSE_RESPONSE)) {
            AssentClient client = AssentClient.builder(proxy.address()).build();
            String key = assertThrows(OutcomeUnknownException.class, () -> client.clocks().next("invoices")).idempotencyKey();
            assertEquals(2, client.clocks().next("invoices"));
            assertEquals(1, client.post("/sequence/invoices", Map.of(), key).path("last").longValue());
        }
    }

    @Test
    void theErrorOfAGatewayProvesNothing() throws Exception {
        for (Fault fault : List.of(Fault.TIME_OUT, Fault.FOREIGN_ERROR)) {
            try (LossyProxy proxy = new LossyProxy("/sequence/" + fault, fault, Fault.FORBID, fault)) {
                Clocks clocks = AssentClient.builder(proxy.address()).build().clocks();
                assertFalse(assertThrows(OutcomeUnknownException.class, () -> clocks.next(fault.name())).isRetryable());
                assertEquals(2, clocks.next(fault.name()));
            }
        }
    }

    @Test
    void aBranchWithoutItsTryPreventsTheCommit() throws Exception {
        try (LossyProxy proxy = new LossyProxy("/transaction/branch", Fault.LOSE_RESPONSE, Fault.FORBID);
                Tcc tcc = AssentClient.builder(proxy.address()).build().beginTcc("untried", Duration.ofHours(1))) {
            assertThrows(OutcomeUnknownException.class, () -> tcc.branch("seat", "", "", null));
            assertEquals("CONFLICT", assertThrows(AssentException.class, () -> tcc.commit(WAIT)).code());
            tcc.branch("seat", "", "", null);
            assertEquals("COMMITTED", tcc.commit(WAIT).status());
        }
    }

    @Test
    void closingRollsBackAfterARefusedCommitAndAnInterrupt() throws Exception {
        try (Tcc tcc = CLIENT.beginTcc("interrupted-tcc", Duration.ofHours(1))) {
            Thread.currentThread().interrupt();
            assertEquals("CLOSED", assertThrows(AssentException.class, () -> tcc.commit(WAIT)).code());
        } finally {
            assertTrue(Thread.interrupted());
        }
        assertEquals("ROLLED_BACK", World.awaitEnd(CLIENT, "interrupted-tcc"));
    }

    @Test
    void deadNodesAreSkippedAndTheLeaderIsFound() throws Exception {
        String dead = "127.0.0.1:" + World.findFreePort();
        AssentException e = assertThrows(AssentException.class,
                () -> AssentClient.builder(dead).timeout(Duration.ofMillis(100)).build().status("x"));
        assertEquals("UNREACHABLE", e.code());
        for (String node : World.NODES.split(",")) { // a leader that is not in the list is reached by forwarding
            assertTrue(AssentClient.builder(node + "," + dead).build().clocks().next("failover") > 0);
            assertTrue(AssentClient.builder(dead + "," + node).build().clocks().next("failover") > 0);
        }
        for (String node : World.NODES.split(",")) {
            AssentClient client = AssentClient.builder(node + "," + World.NODES).build();
            World.await("requests go to the leader", () -> {
                client.clocks().next("failover");
                JsonNode view = client.get("/cluster");
                return view.get("nodeId").equals(view.get("leaderId"));
            });
        }
        assertThrows(IllegalArgumentException.class, () -> AssentClient.builder("a:1,,b:2").build());
    }

    @Test
    void aSecuredClusterNeedsOnlyTheRoleClientAndAcceptsARefreshedToken() throws Exception {
        String node = System.getenv("TEST_SECURE_NODE");
        Path ca = Path.of("certs/ca.pem");
        String token = "0123456789abcdef".repeat(4);
        AssentClient.builder(node).caFile(ca).tokenFile(Path.of("admin-token")).build().post("/identities/shop", Map.of(
                "grants", List.of(Map.of("namespace", "shop", "role", "client")), "tokenHash",
                HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(token.getBytes(StandardCharsets.UTF_8)))));
        Path file = Files.writeString(Path.of("token"), "expired");
        AssentClient client = AssentClient.builder(node).caFile(ca).namespace("shop").tokenFile(file).build();
        AssentException e = assertThrows(AssentException.class, () -> client.beginTcc("secure", WAIT));
        assertEquals("UNAUTHENTICATED", e.code());
        Files.writeString(file, "\uFEFF" + token + "\r\n");
        client.beginTcc("secure", WAIT).close();
        try (AssentJta jta = new AssentJta(client)) {
            int account = World.openAccount(World.h2());
            jta.begin();
            World.add(jta.dataSource("h2", World.xa(World.h2()), 1), account, 1);
            jta.commit();
            assertEquals(1, World.balance(World.h2(), account));
        }
        assertFalse(client.get("/transactions?resource=h2").path("transactions").isMissingNode());
        assertEquals("UNREACHABLE", assertThrows(AssentException.class, // the CA is not among the system's
                () -> AssentClient.builder(node).timeout(Duration.ofMillis(500)).build().status("secure")).code());
    }

    @Test
    void aCertificateForAnotherHostIsRefused() throws Exception {
        int nodePort = URI.create(System.getenv("TEST_SECURE_NODE")).getPort();
        ExecutorService threads = Executors.newCachedThreadPool();
        try (ServerSocket relay = new ServerSocket(0, 0, InetAddress.getByName("127.0.0.2"))) {
            threads.submit(() -> {
                while (true) {
                    Socket client = relay.accept();
                    Socket node = new Socket("127.0.0.1", nodePort);
                    threads.submit(() -> client.getInputStream().transferTo(node.getOutputStream()));
                    threads.submit(() -> node.getInputStream().transferTo(client.getOutputStream()));
                }
            });
            AssentClient client = AssentClient.builder("127.0.0.2:" + relay.getLocalPort()).caFile(Path.of("certs/ca.pem"))
                    .timeout(Duration.ofMillis(1)).build();
            World.await("the handshake fails on the address", () -> {
                AssentException e = assertThrows(AssentException.class, () -> client.status("x"));
                assertEquals("UNREACHABLE", e.code());
                return e.getMessage().contains("No subject alternative names matching");
            });
        } finally {
            threads.shutdownNow();
        }
    }
}
