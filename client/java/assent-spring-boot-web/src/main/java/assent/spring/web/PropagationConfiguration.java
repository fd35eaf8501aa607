package assent.spring.web;

import assent.jta.AssentJta;
import assent.jta.AssentPropagation;
import java.util.List;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.ConstructorBinding;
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
            @DefaultValue List<String> required, @DefaultValue("warn") AssentPropagation.UnseenWritePolicy unseenWrites) {
        /** The constructor to which Spring binds the properties. */
        @ConstructorBinding
        public Propagation {
        }

        /** Without a check of unseen writes. */
        public Propagation(List<String> key, List<String> services, boolean join, List<String> required) {
            this(key, services, join, required, AssentPropagation.UnseenWritePolicy.WARN);
        }
    }

    private static Propagation bind(Environment environment) {
        return Binder.get(environment).bindOrCreate("assent.propagation", Propagation.class);
    }

    private static AssentPropagation createPropagation(ObjectProvider<AssentJta> jta, Environment environment) {
        AssentPropagation propagation = new AssentPropagation(jta.getIfAvailable(() -> {
            throw new IllegalStateException("assent.propagation needs assent's transaction manager: set "
                    + "assent.datasource-resource to the name under which the database is registered, or assent.steps.url");
        }), bind(environment).key());
        propagation.setUnseenWritePolicy(bind(environment).unseenWrites());
        return propagation;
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
    static class Calling {
        @Bean
        @ConditionalOnMissingBean
        AssentHttpInterceptor assentHttpInterceptor(ObjectProvider<AssentJta> jta, Environment environment) {
            return new AssentHttpInterceptor(createPropagation(jta, environment),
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
        JoinFilter assentJoinFilter(ObjectProvider<AssentJta> jta, Environment environment) {
            Propagation settings = bind(environment);
            if (!settings.join() && !settings.required().isEmpty()) {
                throw new IllegalArgumentException("assent.propagation.required needs assent.propagation.join=true");
            }
            return new JoinFilter(settings.join() ? createPropagation(jta, environment) : null,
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
    @Import({JoinedFlushInterceptor.class, UncaughtRefusals.class})
    static class Mvc {
        @Bean
        static TransactionalHandlers assentTransactionalHandlers() {
            return new TransactionalHandlers();
        }
    }
}
