package assent.spring.health;

import assent.client.AssentClient;
import assent.client.AssentException;
import java.time.Duration;
import java.util.Map;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnExpression;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** The health indicator {@code assent}, which is up while a node knows a leader. */
public final class HealthConfiguration {
    private static final String NAME = "assentHealthIndicator";
    private static final String ENABLED = "${management.health.assent.enabled:${management.health.defaults.enabled:true}}";
    private static final Duration TIMEOUT = Duration.ofSeconds(3);

    private record Result(String status, Map<String, Object> details) {
    }

    private HealthConfiguration() {
    }

    private static Result check(AssentClient client) {
        try {
            long leader = client.get("/cluster").path("leaderId").asLong();
            return leader != 0 ? new Result("UP", Map.of("leaderId", leader))
                    : new Result("DOWN", Map.of("error", "the cluster has no leader"));
        } catch (AssentException e) {
            return new Result("DOWN", Map.of("error", e.getMessage()));
        }
    }

    /** The indicator of Spring Boot 3. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.actuate.health.HealthIndicator")
    @ConditionalOnExpression(ENABLED)
    public static class Boot3 {
        @Bean(NAME)
        @ConditionalOnMissingBean(name = NAME)
        org.springframework.boot.actuate.health.HealthIndicator createIndicator(AssentClient client) {
            AssentClient brief = client.withTimeout(TIMEOUT);
            return () -> {
                Result result = check(brief);
                return org.springframework.boot.actuate.health.Health.status(result.status).withDetails(result.details).build();
            };
        }
    }

    /** The indicator of Spring Boot 4. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.health.contributor.HealthIndicator")
    @ConditionalOnExpression(ENABLED)
    public static class Boot4 {
        @Bean(NAME)
        @ConditionalOnMissingBean(name = NAME)
        org.springframework.boot.health.contributor.HealthIndicator createIndicator(AssentClient client) {
            AssentClient brief = client.withTimeout(TIMEOUT);
            return () -> {
                Result result = check(brief);
                return org.springframework.boot.health.contributor.Health.status(result.status).withDetails(result.details)
                        .build();
            };
        }
    }
}
