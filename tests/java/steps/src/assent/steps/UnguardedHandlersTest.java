package assent.steps;

import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.web.context.request.RequestContextHolder;
import org.springframework.web.context.request.ServletRequestAttributes;

/** Ordinary handlers that the coordinator or another service calls. */
class UnguardedHandlersTest {
    private static Service start() {
        return new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.propagation.required=/other");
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
