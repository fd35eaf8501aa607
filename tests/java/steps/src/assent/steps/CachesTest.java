package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.CLIENT;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;

import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.cache.Cache;
import org.springframework.cache.CacheManager;
import org.springframework.cache.annotation.CacheEvict;
import org.springframework.cache.annotation.Cacheable;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.cache.concurrent.ConcurrentMapCache;
import org.springframework.cache.concurrent.ConcurrentMapCacheManager;
import org.springframework.context.annotation.Bean;

/** A joined request that writes causes a warning only if it may have used one of Spring's caches. */
class CachesTest {
    private static final String WARNING = "Spring's caches";

    private final int account = openAccount(POSTGRESQL);

    @EnableCaching
    static class Prices {
        private int lookups;

        @Cacheable("prices")
        public int find() {
            return ++lookups;
        }

        @CacheEvict("prices")
        public void forget() {
        }

        @Bean
        @ConditionalOnProperty(name = "prices", havingValue = "kept")
        Object keeper(CacheManager caches) {
            return Map.of("prices", caches.getCache("prices"));
        }

        @Bean
        @ConditionalOnProperty(name = "prices", havingValue = "bean")
        Cache pricesCache() {
            return new ConcurrentMapCache("prices");
        }

        @Bean
        @ConditionalOnProperty(name = "prices", havingValue = "final")
        CacheManager finalManager() {
            return new FinalManager();
        }

        @Bean
        @ConditionalOnProperty(name = "prices", havingValue = "annotations")
        ConcurrentMapCacheManager manager() {
            return new ConcurrentMapCacheManager("prices");
        }
    }

    static final class FinalManager extends ConcurrentMapCacheManager {
    }

    private static Service start(String kind) {
        CLIENT.post("/resource/bank-a/test", Map.of());
        return new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-a", "prices=" + kind,
                "shop.cache=" + kind.matches("kept|bean"), "spring.main.sources=" + Prices.class.getName());
    }

    private Code joinAndWrite(Service s, Code then) {
        return () -> s.run(true, () -> s.call(s, () -> {
            s.stock.add(account, 1, Way.JDBC);
            then.run();
        }));
    }

    @Test
    void onlyARequestThatUsesACacheIsReported() {
        try (Service s = start("annotations")) {
            Prices prices = s.context.getBean(Prices.class);
            assertEquals(prices.find(), prices.find());
            assertFinds(s, WARNING, joinAndWrite(s, prices::forget));
            assertFinds(s, WARNING, joinAndWrite(s, prices::find));
            assertFinds(s, WARNING, joinAndWrite(s,
                    () -> new UnseenWriteChecks(s, s).runApart(PROPAGATION_NOT_SUPPORTED, prices::forget)));
            assertFinds(s, null, joinAndWrite(s, () -> { }));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"kept", "bean", "final"})
    void aCacheWhoseUseCannotBeSeenCountsForEveryRequest(String kind) {
        try (Service s = start(kind)) {
            assertFinds(s, WARNING, joinAndWrite(s, () -> { }));
        }
    }
}
