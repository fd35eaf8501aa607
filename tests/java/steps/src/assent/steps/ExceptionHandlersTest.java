package assent.steps;

import static assent.steps.LateCommitChecks.assertWarns;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import java.net.HttpURLConnection;
import java.net.URI;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.RestTemplate;

/** The warnings about a request whose handler throws. */
class ExceptionHandlersTest {
    private static Service s;

    static class Rejection extends RuntimeException {
        private static final long serialVersionUID = 1;
        private final int script;

        Rejection(Code reaction) {
            script = store(reaction);
        }
    }

    @RestController
    static class Orders {
        @PostMapping("/run/order-{script}")
        void place(@PathVariable("script") int script) {
            Shop.runScript(script);
        }

        @ExceptionHandler
        ResponseEntity<String> reject(Rejection rejection) {
            Shop.runScript(rejection.script);
            return ResponseEntity.status(422).build();
        }
    }

    @BeforeAll
    static void start() {
        s = new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.propagation.required=",
                "spring.main.sources=" + Orders.class.getName());
        s.jta.setIntendedWork(Set.of());
    }

    @AfterAll
    static void stop() {
        s.close();
    }

    private static Code reject(Code reaction) {
        return () -> {
            throw new Rejection(reaction);
        };
    }

    private static Code join(Code handler) {
        return () -> assertThrows(HttpClientErrorException.class, () -> s.run(true, () -> s.context.getBean(RestTemplate.class)
                .postForEntity(s.url + "/run/order-" + store(handler), null, String.class)));
    }

    @Test
    void aWriteOfAnExceptionHandlerThatRollsBackIsReported() {
        int account = openAccount(POSTGRESQL);
        Code write = () -> s.jdbc().update("update account set balance = balance + 1 where id = ?", account);
        Code read = () -> s.jdbc().queryForList("select * from account where id = ?", account);
        for (Code reaction : List.of(write, () -> s.stock.add(account, 1, Way.JPA), read)) {
            String text = reaction == read ? null : "@ExceptionHandler";
            assertWarns(s, text, join(reject(reaction)));
            assertWarns(s, text, join(() -> s.run(true, () -> List.of(write, reject(reaction)).forEach(Shop::run))));
        }
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void aFailedRequestWithoutATransactionIsNotSaidToCommit() {
        List<String> paths = List.of("/run/order-" + store(reject(() -> { })), "/run/order-" + store(() -> { }));
        assertEquals(List.of("/shop" + paths.get(1)), collectWarnings("assent.spring", "A request to {0} has no", () -> {
            for (String path : paths) {
                HttpURLConnection request = (HttpURLConnection) URI.create(s.url + path).toURL().openConnection();
                request.setRequestMethod("POST");
                assertEquals(path.equals(paths.get(0)) ? 422 : 200, request.getResponseCode());
            }
        }));
    }
}
