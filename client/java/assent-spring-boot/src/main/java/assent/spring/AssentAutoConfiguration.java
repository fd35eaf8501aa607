package assent.spring;

import assent.client.AssentClient;
import assent.client.internal.global.Engine;
import assent.spring.health.HealthConfiguration;
import assent.spring.internal.BootClasses;
import assent.spring.internal.MicrometerContext;
import assent.spring.internal.MicrometerMeters;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.internal.boot.FirstMigration;
import assent.spring.internal.endpoint.StepConfiguration;
import assent.spring.internal.pools.ForeignPools;
import assent.spring.internal.pools.GuardSupport;
import assent.spring.internal.steps.LocalEngine;
import assent.spring.internal.steps.StepSettings;
import assent.spring.web.PropagationConfiguration;
import assent.spring.web.SpringInternals;
import java.nio.file.Path;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.ImportSelector;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotatedTypeMetadata;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.util.Assert;

/** An {@link AssentClient}, and the beans for steps, the outbox and propagation. Only XA adds a transaction manager and pools. */
@AutoConfiguration(beforeName = {BootClasses.JTA_3, BootClasses.JTA_4, BootClasses.XA_3, BootClasses.XA_4,
    BootClasses.DATA_SOURCE_3, BootClasses.DATA_SOURCE_4, BootClasses.LOCAL_MANAGER_3, BootClasses.LOCAL_MANAGER_4})
@Import({HealthConfiguration.Boot3.class, HealthConfiguration.Boot4.class, PropagationConfiguration.class,
    StepConfiguration.class, AssentAutoConfiguration.JtaSelector.class})
public class AssentAutoConfiguration {
    /** Spring Boot sets this property in each {@code @SpringBootTest}. */
    private static final String IS_TEST = "org.springframework.boot.test.context.SpringBootTestContextBootstrapper";
    private static final String TEST_ADVICE = "A test gets a node from @AssentTest of assent:assent-junit. Without one, run its "
            + "work through StepTester";

    @Bean
    @ConditionalOnMissingBean
    AssentClient assentClient(Environment environment, ListableBeanFactory beans) {
        AssentProperties properties = AssentProperties.bind(environment);
        boolean isTest = environment.containsProperty(IS_TEST);
        String nodes = properties.nodes().isEmpty() ? environment.getProperty("ASSENT_ENDPOINTS", "")
                : String.join(",", properties.nodes());
        if (nodes.isBlank()) {
            throw new IllegalArgumentException("assent.nodes: set it to the cluster's nodes, as in a:8080,b:8080,c:8080"
                    + (isTest ? ". " + TEST_ADVICE : ""));
        }
        AssentClient.Builder builder = AssentClient.builder(nodes)
                .traceContext(MicrometerContext.createReader(beans))
                .clusterIdentity(properties.clusterIdentity())
                .namespace(properties.namespace())
                .application(environment.getProperty("spring.application.name"))
                .propagationKeys(PropagationConfiguration.Propagation.of(environment).key())
                .timeout(properties.requestTimeout());
        if (properties.tokenFile() != null) {
            builder.tokenFile(Path.of(properties.tokenFile()));
        } else if (properties.token() != null) {
            builder.token(properties::token);
        }
        if (properties.caFile() != null) {
            builder.caFile(Path.of(properties.caFile()));
        }
        AssentClient client = builder.build();
        if (isTest) {
            client.adviseOnAbsence(TEST_ADVICE);
        }
        return client;
    }

    @Bean
    @ConditionalOnMissingBean
    @ConditionalOnProperty("assent.outbox-resource")
    Outbox assentOutbox(AssentClient client, DataSource dataSource, Environment environment) {
        return new Outbox(client, AssentProperties.bind(environment).outboxResource(), dataSource);
    }

    @Bean
    static ForeignPools assentForeignPools(ListableBeanFactory beans, Environment environment) {
        return new ForeignPools(beans, AssentProperties.bind(environment).outsideDatasources());
    }

    /** The guard looks it up, also while the context closes and creates no more beans. */
    @Bean
    @Lazy(false)
    static GuardSupport assentGuardSupport(ListableBeanFactory beans, ForeignPools pools, Environment environment) {
        return new GuardSupport(beans, pools, AssentProperties.usesJta(environment));
    }

    @Bean
    @ConditionalOnClass(name = "org.flywaydb.core.Flyway")
    static FirstMigration assentFirstMigration() {
        return new FirstMigration();
    }

    /** The application keeps its pools and transaction managers. */
    @Bean
    @Conditional(UsesLocalEngine.class)
    LocalEngine assentLocalEngine(AssentClient client, ListableBeanFactory beans, Environment environment) {
        Assert.state(beans.getBeanNamesForType(Engine.class, true, false).length == 1,
                "the application has an AssentJta bean, so set assent.jta=true");
        return new LocalEngine(client, AssentProperties.bind(environment).transactionTimeout());
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "io.micrometer.core.instrument.binder.MeterBinder")
    static class Metrics {
        @Bean
        MicrometerMeters assentMeters(ObjectProvider<AssentClient> clients) {
            return new MicrometerMeters(clients);
        }
    }

    static final class UsesJta implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            return AssentProperties.usesJta(context.getEnvironment());
        }
    }

    /** With an explicit {@code assent.jta=false}, a service may join its callers although it has no steps. */
    static final class UsesLocalEngine implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            Environment environment = context.getEnvironment();
            return !AssentProperties.usesJta(environment)
                    && (AssentProperties.bind(environment).jta() != null || !StepSettings.findUrl(environment).isEmpty());
        }
    }

    /** This module does not depend on JTA, so it knows the configuration of that only by its name. */
    record JtaSelector(Environment environment) implements ImportSelector {
        private static final String JTA = "assent.spring.JtaConfiguration";

        @Override
        public String[] selectImports(AnnotationMetadata metadata) {
            AssentProperties.check(environment);
            if (!AssentProperties.usesJta(environment)) {
                return new String[0];
            }
            Assert.state(SpringInternals.findClass(JTA) != null, "JTA needs the dependency assent:assent-spring-boot-starter");
            return new String[] {JTA};
        }
    }
}
