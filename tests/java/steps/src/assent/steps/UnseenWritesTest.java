package assent.steps;

import java.util.Map;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The {@link UnseenWriteChecks} that need a service which has not warned yet. */
class UnseenWritesTest {
    @ParameterizedTest
    @ValueSource(strings = {"bank-a", "bank-b"})
    void aCartPasses(String resource) {
        Service.CLIENT.post("/resource/" + resource + "/test", Map.of());
        try (Service s = new Service(resource.equals("bank-a") ? Service.POSTGRESQL : Service.MARIADB,
                new int[] {Service.findFreePort()}, "assent.datasource-resource=" + resource)) {
            UnseenWriteChecks checks = new UnseenWriteChecks(s, s);
            checks.checkCart();
        }
    }
}
