package assent.spring.web;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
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
            List<ClientHttpRequestInterceptor> all = new ArrayList<>(template.getInterceptors());
            add(all, interceptor.getObject());
            template.setInterceptors(all);
            return template;
        }
        if (TEMPLATE_BUILDER != null && TEMPLATE_BUILDER.isInstance(bean)) {
            return ReflectionUtils.invokeMethod(ReflectionUtils.findMethod(TEMPLATE_BUILDER, "additionalInterceptors",
                    Collection.class), bean, List.of(interceptor.getObject()));
        }
        Object processed = HAS_REST_CLIENT ? RestClients.process(bean, interceptor) : bean;
        return HAS_WEB_CLIENT ? WebClients.process(processed, interceptor) : processed;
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
