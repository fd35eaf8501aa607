package assent.steps;

import static assent.steps.Service.CLIENT;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.await;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import assent.client.Guard;
import assent.client.Step;
import assent.client.Tcc;
import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** Mistakes with sagas and their participants that the client finds without the starter. */
class SagaMistakesTest {
    private final List<String> reported = new CopyOnWriteArrayList<>();

    @Test
    void onlyAPlanWithStepsThatIsNeverSubmittedIsReported() throws Exception {
        String id = UUID.randomUUID().toString();
        Logger log = Logger.getLogger("assent.client");
        Level level = log.getLevel();
        log.setLevel(Level.WARNING);
        log.setFilter(entry -> !(entry.getMessage().contains("not submitted") && reported.add("" + entry.getParameters()[0])));
        try {
            CLIENT.saga(id + " submitted saga").step(Step.of("step", "", null)).submit(Duration.ZERO);
            CLIENT.message(id + " submitted message").step(Step.of("step", "", null)).submit(Duration.ZERO);
            CLIENT.saga(id + " empty");
            CLIENT.saga(id + " saga").step(Step.of("step", "", null));
            awaitReport(id + " saga");
            CLIENT.message(id + " message").step(Step.of("step", "", null));
            awaitReport(id + " message");
        } finally {
            log.setFilter(null);
            log.setLevel(level);
        }
        assertEquals(List.of(id + " saga", id + " message"), reported.stream().filter(xid -> xid.startsWith(id)).toList());
    }

    @ParameterizedTest
    @CsvSource({"0, true, false", "50, true, true", "60000, false, false"})
    void aWaitThatEndsTooEarlyIsReported(int waitMs, boolean isDown, boolean isReported) throws Exception {
        String xid = UUID.randomUUID().toString();
        Step step = Step.of("step", isDown ? "http://127.0.0.1:" + Service.findFreePort() : "", null).compensate("");
        ListenerTest.forgetWarnings();
        assertEquals(isReported ? List.of(xid) : List.of(), collectWarnings("assent.client", "The wait of",
                () -> CLIENT.saga(xid).option("timeoutMs", 30_000).step(step).submit(Duration.ofMillis(waitMs))));
    }

    @ParameterizedTest
    @CsvSource({"action, compensate, /, same, 1", "try, cancel, /, same, 1", "try, confirm, /, same, 0",
        "action, compensate, /, reads, 0", "action, compensate, /, other, 0", "action, compensate, /undo, same, 0"})
    void anEffectThatCannotTellItsOperationsApartIsReported(String first, String second, String target, String way, int count)
            throws Exception {
        Guard guard = createGuard();
        String xid = UUID.randomUUID().toString();
        Guard.Effect effect = (connection, call) -> (way.equals("reads") ? call.op() : call.xid()).length();
        ListenerTest.forgetWarnings();
        assertEquals(count, collectWarnings("assent.client", "This may be", () -> {
            assertEquals(200, guard.handle("POST", "/", makeHeaders(xid, first)::get, null, effect));
            assertEquals(200, guard.handle("POST", target, makeHeaders(xid, second)::get, null,
                    way.equals("other") ? (connection, call) -> { } : effect));
        }).stream().filter(warning -> warning.contains("has not read call.op()")).count());
    }

    @ParameterizedTest
    @CsvSource({"insert into assent_branch (xid) values (null), 1", "select 1 / 0, 0"})
    void aViolatedConstraintSaysThatItDoesNotRefuse(String sql, int notes) throws Exception {
        Guard guard = createGuard();
        Map<String, String> headers = makeHeaders(UUID.randomUUID().toString(), "action");
        assertEquals(notes, assertThrows(SQLException.class, () -> guard.handle("POST", "/", headers::get, null,
                (connection, call) -> connection.createStatement().execute(sql))).getSuppressed().length);
    }

    @Test
    void aWaitThatEndsBeforeTheConfirmsIsReported() throws Exception {
        String xid = UUID.randomUUID().toString();
        ListenerTest.forgetWarnings();
        HttpServer participant = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        participant.createContext("/", exchange -> {
            exchange.sendResponseHeaders(200, -1);
            exchange.close();
        });
        try (Tcc tcc = CLIENT.beginTcc(xid, Duration.ofMinutes(5))) {
            tcc.branch("seat", "http://127.0.0.1:" + participant.getAddress().getPort(), "", null).get("Assent-Xid");
            assertEquals(List.of(xid), collectWarnings("assent.client", "The wait of", () -> tcc.commit(Duration.ofMillis(50))));
            participant.start();
            Service.awaitEnd(xid);
        } finally {
            participant.stop(0);
        }
    }

    @ParameterizedTest
    @CsvSource({"SAGA, action, 0", "MESSAGE, action, 1", "TCC, confirm, 1", "TCC, cancel, 1"})
    void aRefusalOfACallThatMustSucceedIsReported(String mode, String op, int count) throws Exception {
        Guard guard = createGuard();
        String xid = UUID.randomUUID().toString();
        String tried = op.equals("action") ? xid + "+" : xid;
        guard.handle("POST", "/", makeHeaders(tried, "try")::get, null, (connection, call) -> { });
        ListenerTest.forgetWarnings();
        assertEquals(count, collectWarnings("assent.client", "This may be", () -> assertEquals(409,
                guard.handle("POST", "/", name -> name.equals("Assent-Mode") ? mode : makeHeaders(xid, op).get(name), null,
                        (connection, call) -> {
                            throw new Guard.Refusal("sold out");
                        }))).size());
    }

    private static Guard createGuard() throws SQLException {
        Guard guard = Guard.unsigned(new DriverManagerDataSource(POSTGRESQL));
        guard.createTable();
        return guard;
    }

    private static Map<String, String> makeHeaders(String xid, String op) {
        return Map.of("Assent-Xid", xid, "Assent-Branch", "01", "Assent-Op", op, "Assent-Attempt", "0");
    }

    private void awaitReport(String xid) throws Exception {
        await("the warning for " + xid, () -> {
            System.gc();
            return reported.contains(xid);
        });
    }
}
