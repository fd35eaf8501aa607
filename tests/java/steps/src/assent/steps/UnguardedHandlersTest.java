package assent.steps;

import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.springframework.transaction.support.TransactionSynchronizationManager.registerSynchronization;

import assent.client.Guard;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.web.context.request.RequestContextHolder;
import org.springframework.web.context.request.ServletRequestAttributes;

/** Ordinary handlers that the coordinator or another service calls. */
class UnguardedHandlersTest {
    private static Service start() {
        return new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.propagation.required=optional:/**");
    }

    @Test
    void oneRouteForAnActionAndItsCompensationIsReported() {
        int account = openAccount(POSTGRESQL);
        try (Service s = start()) {
            int script = store(() -> s.jdbc().update("update account set balance = balance + 1 where id = ?", account));
            for (String call : List.of("action run", "compensate alone", "compensate run")) {
                HttpRequest request = HttpRequest.newBuilder(URI.create(s.url + "/" + call.split(" ")[1] + "/" + script))
                        .header("Assent-Op", call.split(" ")[0]).GET().build();
                assertEquals(call.equals("compensate run"), collectWarnings("assent.spring", "This may be",
                        () -> HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.discarding()))
                        .toString().contains("instead of undoing it"));
            }
            assertEquals(3, Service.readBalance(POSTGRESQL, account));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aGuardedCompensationThatLacksAnEffectOfItsActionIsReported(boolean isPostgresql) throws Exception {
        String database = isPostgresql ? POSTGRESQL : Service.MARIADB;
        int account = openAccount(database);
        try (Service s = new Service(database, new int[] {Service.findFreePort()}, "assent.propagation.required=optional:/**")) {
            Map<String, Shop.Code> effects = Map.of("", () -> { }, "sends no request", () -> s.call(s, () -> { }),
                    "no after-commit listener", () -> registerSynchronization(new TransactionSynchronization() {
                        @Override
                        public void afterCommit() {
                        }
                    }));
            effects.forEach((warning, effect) -> List.of(true, false).forEach(undoes -> {
                String xid = UUID.randomUUID().toString();
                List<String> warnings = collectWarnings("assent.spring", "This may be", () -> {
                    callGuarded(s, "old" + xid, "action", account, effect);
                    Service.connect(database) // this process has never seen the new xid
                            .update("update assent_branch set xid = substr(xid, 4) where xid like ?", "old" + xid + "%");
                    callGuarded(s, xid, "compensate", account, undoes ? effect : effects.get(""));
                });
                assertEquals(undoes || warning.isEmpty() ? List.of() : List.of(true),
                        warnings.stream().map(each -> each.contains(warning)).toList(), warnings.toString());
            }));
            callGuarded(s, UUID.randomUUID().toString(), "action", account, () -> { // the record must not fail a call
                effects.get("sends no request").run();
                s.jdbc().execute(isPostgresql ? "set local search_path = pg_catalog" : "use information_schema");
            });
        }
        assertEquals(1, Service.readBalance(database, account));
    }

    private static void callGuarded(Service s, String xid, String op, int account, Shop.Code effect) throws Exception {
        Guard guard = Guard.unsigned(s.jdbc().getDataSource());
        guard.createTable();
        Map<String, String> headers = Map.of("Assent-Xid", xid, "Assent-Branch", "01", "Assent-Op", op,
                "Assent-Incarnation", "0".repeat(16), "Assent-Token", "9");
        int script = store(() -> assertEquals(200, guard.handle("POST", "/" + op, headers::get, null, (connection, call) -> {
            s.jdbc().update("update account set balance = balance + ? where id = ?", op.equals("action") ? 1 : -1, account);
            Shop.run(effect);
        })));
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(s.url + "/alone/" + script));
        headers.forEach(request::header);
        assertEquals(200, HttpClient.newHttpClient().send(request.build(), HttpResponse.BodyHandlers.discarding()).statusCode());
    }

    @Test
    void theCallerLearnsOfAnErrorThatItsHandlerHasCaught() {
        int account = openAccount(POSTGRESQL);
        try (Service s = start()) {
            assertRefused("has caught an SQL error", () -> s.run(true, () -> s.call(s, () -> {
                s.jdbc().update("update account set balance = 1 where id = ?", account);
                assertThrows(DuplicateKeyException.class, () -> s.jdbc().update("insert into account values (?, 0)", account));
            })));
        }
        assertEquals(0, Service.readBalance(POSTGRESQL, account));
    }

    @Test
    void theCallerOfAnAsynchronousHandlerLearnsTheCause() {
        try (Service s = start()) {
            assertRefused("an asynchronous handler", () -> s.run(true, () -> s.call(s, () -> {
                try {
                    ((ServletRequestAttributes) RequestContextHolder.getRequestAttributes()).getRequest().startAsync();
                } catch (IllegalStateException e) { // Shop would put its text into the body
                    throw new AssertionError();
                }
            })));
        }
    }
}
