package assent.spring.internal.endpoint;

import assent.client.internal.global.Engine;
import assent.spring.internal.processes.Processes;
import assent.spring.internal.steps.StepCallbacks;
import assent.spring.internal.steps.StepPostProcessor;
import assent.spring.internal.steps.StepRunner;
import assent.spring.internal.steps.StepSettings;
import assent.spring.steps.CurrentTransaction;
import assent.spring.steps.SagaStep;
import assent.spring.steps.TccStep;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotatedTypeMetadata;

/** Not part of the API. The beans behind {@link SagaStep} and {@link TccStep}. */
@Configuration(proxyBeanMethods = false)
public class StepConfiguration {
    protected StepConfiguration() {
    }

    /** It also exists without a URL, so that no annotation is ignored. */
    @Bean
    static StepPostProcessor assentStepPostProcessor(ConfigurableListableBeanFactory beans) {
        return new StepPostProcessor(beans);
    }

    static final class HasUrl implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            return !StepSettings.findUrl(context.getEnvironment()).isEmpty();
        }
    }

    @Configuration(proxyBeanMethods = false)
    @Conditional(HasUrl.class)
    @Import(CurrentTransaction.class)
    static class Running {
        @Bean
        StepRunner assentStepRunner(Engine engine, ListableBeanFactory beans, Environment environment) {
            return new StepRunner(engine, new StepSettings(beans, environment));
        }

        @Bean
        StepCallbacks assentStepCallbacks(StepRunner runner, StepPostProcessor steps) {
            return new StepCallbacks(runner, steps);
        }

        @Bean
        Processes assentProcesses(StepRunner runner) {
            return new Processes(runner);
        }

        @Bean
        StepEndpoint assentStepEndpoint(StepCallbacks callbacks, Processes processes) {
            return new StepEndpoint(callbacks, processes);
        }

        @Bean
        StepMaintenance assentStepMaintenance(StepCallbacks callbacks, Processes processes) {
            return new StepMaintenance(callbacks, processes);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @Conditional(HasUrl.class)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    static class Serving {
        @Bean(StepSettings.FILTER)
        StepFilter assentStepFilter(StepEndpoint endpoint) {
            return new StepFilter(endpoint);
        }
    }
}
