package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.jta.AssentPropagation;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Requests that report success, or are ignored, although the work that their caller expects has not been done. */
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
        for (String entry : List.of("/run/.*", "/run/[0-9]+", "/run/$")) {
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

    @Test
    void aChangeThatAReadOnlyMethodOfAPostDropsIsReported() {
        try (Service s = start("optional:/**")) {
            s.jta.setIntendedWork(Set.of());
            int account = Service.openAccount(POSTGRESQL);
            EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(
                    s.context.getBean(EntityManagerFactory.class));
            TransactionTemplate lookup = new TransactionTemplate(s.context.getBean(PlatformTransactionManager.class));
            lookup.setReadOnly(true);
            for (int amount : List.of(0, 1)) {
                assertFinds(s, amount == 0 ? null : "the caller of its joined request commits", () -> s.run(true, () -> s.call(s,
                        () -> lookup.execute(status -> entities.find(Shop.Account.class, account).balance += amount))));
            }
            assertEquals(0, Service.readBalance(POSTGRESQL, account));
        }
    }

    @Test
    void aSuccessAfterARedirectOrAnExceptionIsReported() {
        try (Service s = start("optional:/**")) {
            s.jta.setIntendedWork(Set.of());
            int account = Service.openAccount(POSTGRESQL);
            RepetitionChecks http = new RepetitionChecks(s, s, true);
            Code nothing = () -> { };
            Code take = () -> s.stock.take(account, 1, Way.JDBC);
            assertFinds(s, "after a redirect",
                    () -> s.run(true, () -> http.follow("POST", http.redirect(307, nothing, nothing))));
            assertFinds(s, null, () -> s.run(true, () -> http.follow("POST", http.redirect(307, nothing, take))));
            for (Code work : List.of(nothing, take)) {
                URI uri = URI.create(s.url + "/run/" + store(() -> {
                    work.run();
                    throw new ArithmeticException();
                }));
                assertFinds(s, work == take ? "has thrown" : null, () -> s.run(true, () -> http.follow("GET", uri)));
            }
        }
    }
}
