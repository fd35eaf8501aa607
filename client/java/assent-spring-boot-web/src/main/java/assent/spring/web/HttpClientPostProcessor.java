package assent.spring.web;

import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.http.client.ClientHttpRequest;
import org.springframework.http.client.ClientHttpRequestInitializer;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.ExchangeFilterFunction;
import org.springframework.web.reactive.function.client.WebClient;

/** Adds the interceptor to each bean that is an HTTP client or builds one. */
final class HttpClientPostProcessor implements BeanPostProcessor {
    private static final Class<?> TEMPLATE_BUILDER = findClass(
            "org.springframework.boot.web.client.RestTemplateBuilder", "org.springframework.boot.restclient.RestTemplateBuilder");
    private static final boolean HAS_REST_CLIENT = findClass("org.springframework.web.client.RestClient") != null;
    private static final boolean HAS_WEB_CLIENT =
            findClass("org.springframework.web.reactive.function.client.WebClient") != null;

    /** Resolved late, so that the beans behind it are post-processed too. */
    private final ObjectProvider<AssentHttpInterceptor> interceptor;

    HttpClientPostProcessor(ObjectProvider<AssentHttpInterceptor> interceptor) {
        this.interceptor = interceptor;
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (bean instanceof RestTemplate template) {
            install(template, interceptor.getObject());
            return template;
        }
        if (TEMPLATE_BUILDER != null && TEMPLATE_BUILDER.isInstance(bean)) { // an application may replace either list
            Object builder = extend(bean, "additionalInterceptors", interceptor.getObject());
            return extend(builder, "additionalCustomizers", createCustomizer(interceptor.getObject()));
        }
        Object processed = HAS_REST_CLIENT ? RestClients.process(bean, interceptor) : bean;
        return HAS_WEB_CLIENT ? WebClients.process(processed, interceptor) : processed;
    }

    private static Object extend(Object builder, String method, Object element) {
        return ReflectionUtils.invokeMethod(ReflectionUtils.findMethod(TEMPLATE_BUILDER, method, Collection.class), builder,
                List.of(element));
    }

    private static Object createCustomizer(AssentHttpInterceptor ours) {
        Class<?> type = findClass(TEMPLATE_BUILDER.getPackageName() + ".RestTemplateCustomizer");
        return Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, args) -> {
            if (method.getName().equals("customize")) {
                install((RestTemplate) args[0], ours);
                return null;
            }
            return method.getName().equals("equals") ? self == args[0] : method.invoke(ours, args);
        });
    }

    /**
     * {@code setInterceptors()} may remove ours at any later time. Each request passes the initializers before it reads the
     * list of interceptors, so one of them puts it back. A template whose list is emptied is meant to stay without any.
     */
    private static void install(RestTemplate template, AssentHttpInterceptor ours) {
        List<ClientHttpRequestInterceptor> all = new ArrayList<>(template.getInterceptors());
        add(all, ours);
        template.setInterceptors(all);
        if (template.getClientHttpRequestInitializers().stream().noneMatch(Restorer.class::isInstance)) {
            template.getClientHttpRequestInitializers().add(new Restorer(template, ours));
        }
    }

    private record Restorer(RestTemplate template, AssentHttpInterceptor ours) implements ClientHttpRequestInitializer {
        @Override
        public synchronized void initialize(ClientHttpRequest request) {
            if (!template.getInterceptors().isEmpty()) {
                add(template.getInterceptors(), ours);
            }
        }
    }

    private static void add(List<ClientHttpRequestInterceptor> all, AssentHttpInterceptor ours) {
        if (!all.contains(ours)) {
            all.add(0, ours); // a load balancer's interceptor replaces the URL by that of an instance
        }
    }

    /** Spring has them since 6.1. */
    private static final class RestClients {
        static Object process(Object bean, ObjectProvider<AssentHttpInterceptor> interceptor) {
            if (bean instanceof RestClient.Builder builder) {
                return builder.requestInterceptors(all -> add(all, interceptor.getObject()));
            }
            return bean instanceof RestClient client
                    ? client.mutate().requestInterceptors(all -> add(all, interceptor.getObject())).build() : bean;
        }
    }

    /** A reactive request may be sent by any thread, which has no transaction. Those that show one are refused. */
    private static final class WebClients {
        static Object process(Object bean, ObjectProvider<AssentHttpInterceptor> interceptor) {
            if (bean instanceof WebClient.Builder builder) {
                return builder.filters(all -> all.add(0, createFilter(interceptor.getObject())));
            }
            return bean instanceof WebClient client
                    ? client.mutate().filters(all -> all.add(0, createFilter(interceptor.getObject()))).build() : bean;
        }

        private static ExchangeFilterFunction createFilter(AssentHttpInterceptor interceptor) {
            return (request, next) -> {
                if (interceptor.joins(request.method().name(), request.url())) {
                    throw interceptor.propagation().refuseCall("WebClient cannot carry a transaction to another service: "
                            + "use RestClient or RestTemplate");
                }
                interceptor.noteSent(request.method().name(), request.url(), null);
                return next.exchange(request);
            };
        }
    }

    /** The first of these classes that is present, or null. */
    private static Class<?> findClass(String... names) {
        ClassLoader loader = HttpClientPostProcessor.class.getClassLoader();
        return List.of(names).stream().filter(name -> ClassUtils.isPresent(name, loader)).findFirst()
                .map(name -> ClassUtils.resolveClassName(name, loader)).orElse(null);
    }
}
