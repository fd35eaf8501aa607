package assent.spring.web;

import assent.client.internal.global.Engine;
import assent.client.propagation.HttpPropagation;
import java.util.List;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotatedTypeMetadata;
import org.springframework.util.function.SingletonSupplier;

/** Transactions across services: the properties {@code assent.propagation.*}. */
@Configuration(proxyBeanMethods = false)
public class PropagationConfiguration {
    /** The starter binds this too, and refuses a misspelt property. */
    public record Propagation(@DefaultValue List<String> key, @DefaultValue List<String> services, boolean join,
            @DefaultValue List<String> required) {
        public static Propagation of(Environment environment) {
            return bind(environment);
        }
    }

    private static Propagation bind(Environment environment) {
        return Binder.get(environment).bindOrCreate("assent.propagation", Propagation.class);
    }

    private static HttpPropagation createPropagation(ObjectProvider<Engine> engine, Environment environment) {
        return new HttpPropagation(engine.getIfAvailable(() -> {
            throw new IllegalStateException("assent.propagation needs steps or XA: set assent.steps.url, or "
                    + "assent.datasource-resource to the name under which the database is registered");
        }), bind(environment).key());
    }

    static final class CallsServices implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            return !bind(context.getEnvironment()).services().isEmpty();
        }
    }

    @Configuration(proxyBeanMethods = false)
    @Conditional(CallsServices.class)
    @ConditionalOnClass(name = "org.springframework.web.client.RestTemplate")
    @Import(HttpServiceGroups.class)
    static class Calling {
        @Bean
        @ConditionalOnMissingBean
        AssentHttpInterceptor assentHttpInterceptor(ObjectProvider<Engine> engine, Environment environment) {
            return new AssentHttpInterceptor(createPropagation(engine, environment),
                    bind(environment).services());
        }

        @Bean
        static HttpClientPostProcessor assentHttpClientPostProcessor(ObjectProvider<AssentHttpInterceptor> provider) {
            SingletonSupplier<AssentHttpInterceptor> interceptor = SingletonSupplier.of(() -> provider.getObject());
            return new HttpClientPostProcessor(interceptor,
                    (method, uri) -> interceptor.obtain().refuseReactiveRequest(method, uri));
        }

        @Configuration(proxyBeanMethods = false)
        @Conditional(CallsServices.class)
        @ConditionalOnClass(name = "feign.Capability")
        static class Feign {
            @Bean
            @ConditionalOnMissingBean
            AssentFeignCapability assentFeignCapability(AssentHttpInterceptor interceptor) {
                return new AssentFeignCapability(interceptor);
            }
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    static class Joining {
        @Bean
        JoinFilter assentJoinFilter(ObjectProvider<Engine> engine, Environment environment) {
            Propagation settings = bind(environment);
            if (!settings.join() && !settings.required().isEmpty()) {
                throw new IllegalArgumentException("assent.propagation.required needs assent.propagation.join=true");
            }
            return new JoinFilter(settings.join() ? createPropagation(engine, environment) : null,
                    new RequiredPaths(settings.required()));
        }
    }

    /** Only the servlet filter enforces {@code required}. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.REACTIVE)
    static class Reactive {
        Reactive(Environment environment) {
            if (!bind(environment).required().isEmpty()) {
                throw new IllegalArgumentException("assent.propagation.required needs a servlet application, not WebFlux");
            }
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    @ConditionalOnClass(name = "org.springframework.web.servlet.DispatcherServlet")
    @Import({JoinedFlushInterceptor.class, OwnRefusals.class})
    static class Mvc {
        @Bean
        static TransactionalHandlers assentTransactionalHandlers() {
            return new TransactionalHandlers();
        }
    }
}
