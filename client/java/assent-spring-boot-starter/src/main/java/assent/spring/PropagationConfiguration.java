package assent.spring;

import assent.jta.AssentJta;
import assent.jta.AssentPropagation;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotatedTypeMetadata;

/** Transactions across services: the properties {@code assent.propagation.*}. */
@Configuration(proxyBeanMethods = false)
class PropagationConfiguration {
    private static AssentPropagation createPropagation(ObjectProvider<AssentJta> jta, Environment environment) {
        return new AssentPropagation(jta.getIfAvailable(() -> {
            throw new IllegalStateException("assent.propagation needs assent's transaction manager: set "
                    + "assent.datasource-resource to the name under which the database is registered");
        }), AssentProperties.bind(environment).propagation().key());
    }

    static final class CallsServices implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            return !AssentProperties.bind(context.getEnvironment()).propagation().services().isEmpty();
        }
    }

    @Configuration(proxyBeanMethods = false)
    @Conditional(CallsServices.class)
    @ConditionalOnClass(name = "org.springframework.web.client.RestTemplate")
    static class Calling {
        @Bean
        @ConditionalOnMissingBean
        AssentHttpInterceptor assentHttpInterceptor(ObjectProvider<AssentJta> jta, Environment environment) {
            return new AssentHttpInterceptor(createPropagation(jta, environment),
                    AssentProperties.bind(environment).propagation().services());
        }

        @Bean
        static HttpClientPostProcessor assentHttpClientPostProcessor(ObjectProvider<AssentHttpInterceptor> interceptor) {
            return new HttpClientPostProcessor(interceptor);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    static class Joining {
        @Bean
        JoinFilter assentJoinFilter(ObjectProvider<AssentJta> jta, Environment environment) {
            boolean enabled = AssentProperties.bind(environment).propagation().join();
            return new JoinFilter(enabled ? createPropagation(jta, environment) : null);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    @ConditionalOnClass(name = "org.springframework.web.servlet.DispatcherServlet")
    @Import(JoinedFlushInterceptor.class)
    static class Mvc {
    }
}
