package assent.spring;

import assent.client.AssentClient;
import assent.jta.AssentJms;
import assent.jta.AssentJta;
import assent.jta.AssentMetrics;
import assent.jta.OpenManagers;
import assent.spring.health.HealthConfiguration;
import assent.spring.internal.BootClasses;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.internal.boot.DataSourceRegistrar;
import assent.spring.internal.boot.FirstMigration;
import assent.spring.internal.pools.ForeignPools;
import assent.spring.internal.pools.GuardSupport;
import assent.spring.steps.StepConfiguration;
import assent.spring.web.PropagationConfiguration;
import java.nio.file.Path;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.jms.XAConnectionFactoryWrapper;
import org.springframework.context.ApplicationContext;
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
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/**
 * An {@link AssentClient}; with registered databases, steps or calls to other services, also the transaction manager and the
 * pools.
 */
@AutoConfiguration(beforeName = {BootClasses.JTA_3, BootClasses.JTA_4, BootClasses.XA_3, BootClasses.XA_4,
    BootClasses.DATA_SOURCE_3, BootClasses.DATA_SOURCE_4, BootClasses.LOCAL_MANAGER_3, BootClasses.LOCAL_MANAGER_4})
@Import({HealthConfiguration.Boot3.class, HealthConfiguration.Boot4.class, PropagationConfiguration.class,
    StepConfiguration.class, AssentAutoConfiguration.DiagnosticsSelector.class})
public class AssentAutoConfiguration {
    @Bean
    @ConditionalOnMissingBean
    AssentClient assentClient(Environment environment) {
        AssentProperties properties = AssentProperties.bind(environment);
        if (properties.nodes().isEmpty()) {
            throw new IllegalArgumentException("assent.nodes: set it to the cluster's nodes, as in a:8080,b:8080,c:8080");
        }
        AssentClient.Builder builder = AssentClient.builder(String.join(",", properties.nodes()))
                .clusterIdentity(properties.clusterIdentity())
                .namespace(properties.namespace())
                .application(environment.getProperty("spring.application.name"))
                .timeout(properties.requestTimeout());
        if (properties.tokenFile() != null) {
            builder.tokenFile(Path.of(properties.tokenFile()));
        } else if (properties.token() != null) {
            builder.token(properties::token);
        }
        if (properties.caFile() != null) {
            builder.caFile(Path.of(properties.caFile()));
        }
        return builder.build();
    }

    @Bean
    @ConditionalOnMissingBean
    @ConditionalOnProperty("assent.outbox-resource")
    Outbox assentOutbox(AssentClient client, DataSource dataSource, Environment environment) {
        return new Outbox(client, AssentProperties.bind(environment).outboxResource(), dataSource);
    }

    @Bean
    @ConditionalOnProperty(name = "assent.jta", havingValue = "true", matchIfMissing = true)
    static ForeignPools assentForeignPools(ListableBeanFactory beans, Environment environment) {
        AssentProperties properties = AssentProperties.bind(environment);
        return new ForeignPools(beans, properties.isStrict(), properties.outsideDatasources());
    }

    /** The guard looks it up, also while the context closes and creates no more beans. */
    @Bean
    @Lazy(false)
    static GuardSupport assentGuardSupport(ListableBeanFactory beans) {
        return new GuardSupport(beans);
    }

    @Bean
    @ConditionalOnClass(name = "org.flywaydb.core.Flyway")
    static FirstMigration assentFirstMigration() {
        return new FirstMigration();
    }

    /** An application that only uses the client keeps its own pool and transaction manager. */
    static final class UsesJta implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            AssentProperties properties = AssentProperties.bind(context.getEnvironment());
            return properties.jta() && (properties.datasourceResource() != null || !properties.propagation().services().isEmpty()
                    || !StepConfiguration.findUrl(context.getEnvironment()).isEmpty()
                    || !AssentProperties.bindDatabases(context.getEnvironment()).isEmpty());
        }
    }

    /** No class of the diagnostics is loaded unless a setting asks for them. */
    record DiagnosticsSelector(Environment environment) implements ImportSelector {
        @Override
        public String[] selectImports(AnnotationMetadata metadata) {
            AssentProperties properties = AssentProperties.bind(environment);
            if (!properties.jta()) {
                properties.checkWithoutJta(environment);
            }
            return properties.needsDiagnostics() ? new String[] {"assent.spring.diagnostics.DiagnosticsConfiguration"}
                    : new String[0];
        }
    }

    @Configuration(proxyBeanMethods = false)
    @Conditional(UsesJta.class)
    @Import(DataSourceRegistrar.class)
    static class Jta {
        @Bean
        @ConditionalOnMissingBean
        AssentJta assentJta(AssentClient client, Environment environment) {
            AssentProperties properties = AssentProperties.bind(environment);
            return new AssentJta(client, properties.transactionTimeout(), properties.recoveryInterval());
        }

        @Bean
        @ConditionalOnMissingBean(TransactionManager.class)
        JtaTransactionManager transactionManager(AssentJta jta, ApplicationContext context) {
            JtaTransactionManager manager = new AssentTransactionManager(jta);
            BootClasses.customize(manager, context);
            return manager;
        }

        @Bean
        TransactionManagerCheck assentTransactionManagerCheck(ListableBeanFactory beans, AssentJta jta, Environment environment) {
            return new TransactionManagerCheck(beans, jta, environment);
        }
    }

    /** The application keeps its pools and transaction managers, and the engine only holds steps and requests. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnProperty(name = "assent.jta", havingValue = "false")
    static class Local {
        @Bean
        AssentJta assentLocalEngine(AssentClient client, Environment environment) {
            AssentProperties properties = AssentProperties.bind(environment);
            AssentJta jta = new AssentJta(client, properties.transactionTimeout(), properties.recoveryInterval());
            OpenManagers.ALL.remove(jta); // Hibernate must not find it
            jta.isLocal = true;
            return jta;
        }
    }

    /** Without pooled-jms this fails, rather than let messages silently bypass the transaction. */
    @Configuration(proxyBeanMethods = false)
    @Conditional(UsesJta.class)
    @ConditionalOnClass(name = {"jakarta.jms.XAConnectionFactory", "org.springframework.boot.jms.XAConnectionFactoryWrapper"})
    static class Jms {
        @Bean
        @ConditionalOnMissingBean
        XAConnectionFactoryWrapper assentConnectionFactoryWrapper(AssentJta jta, Environment environment) {
            return target -> {
                Assert.state(ClassUtils.isPresent("org.messaginghub.pooled.jms.JmsPoolSession", null),
                        "JMS with assent needs the dependency org.messaginghub:pooled-jms");
                return AssentJms.connectionFactory(jta, AssentProperties.bind(environment).jmsResource(), target);
            };
        }
    }

    @Configuration(proxyBeanMethods = false)
    @Conditional(UsesJta.class)
    @ConditionalOnClass(name = "io.micrometer.core.instrument.binder.MeterBinder")
    static class Metrics {
        @Bean
        @ConditionalOnMissingBean
        AssentMetrics assentMetrics(AssentJta jta) {
            return new AssentMetrics(jta);
        }
    }
}
