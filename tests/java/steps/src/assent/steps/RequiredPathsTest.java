package assent.steps;

import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.jta.AssentPropagation;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** The paths that accept a request only within a transaction. */
class RequiredPathsTest {
    private static Service start(String required) {
        return new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.propagation.required=" + required,
                "assent.datasource-resource=bank-a");
    }

    private static int post(String url) throws Exception {
        return HttpClient.newHttpClient().send(HttpRequest.newBuilder(URI.create(url)).POST(HttpRequest.BodyPublishers.noBody())
                .build(), HttpResponse.BodyHandlers.discarding()).statusCode();
    }

    @Test
    void anEntryThatIsNoPathIsRefused() {
        for (String entry : List.of("/run/.*", "/run/[0-9]+", "/run/$", "run/*")) {
            assertRefused("is not a path", () -> start(entry));
        }
        try (Service s = start("/shop/run/*,/caf%C3%A9")) {
            assertEquals(List.of("/shop/caf%C3%A9"), collectWarnings("assent.spring", "A request to {0} is refused",
                    () -> assertEquals(List.of(400, 400), List.of(post(s.url + "/caf%C3%A9"), post(s.url + "/caf%C3%A9")))));
        }
    }

    @Test
    void theRefusalsOfAParticipantsCallAndOfARepeatedRequestNameTheirCauses() {
        try (Service s = start("/run/*")) {
            String url = s.url + "/run/" + store(() -> { });
            s.run(false, () -> {
                assertTrue(StepsTest.post(url, Map.of("Assent-Op", "action")).body().contains("remove the path"));
                var headers = new AssentPropagation(s.jta, List.of(Service.KEY)).beginCall("POST", URI.create(url)).headers();
                assertEquals(200, StepsTest.post(url, headers).statusCode());
                String refusal = StepsTest.post(url, headers).body();
                assertTrue(refusal.contains("exists and is") && refusal.contains("proxy has probably retried it"), refusal);
            });
        }
    }
}
