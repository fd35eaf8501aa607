package assent.spring.web;

import static assent.spring.web.SpringInternals.findClass;

import java.lang.reflect.Proxy;
import java.net.URI;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.springframework.aop.scope.ScopedProxyFactoryBean;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.http.client.ClientHttpRequest;
import org.springframework.http.client.ClientHttpRequestInitializer;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.function.SingletonSupplier;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.ExchangeFilterFunction;
import org.springframework.web.reactive.function.client.WebClient;

/**
 * Adds the interceptor to each bean that is an HTTP client or builds one. Any interceptor makes a client buffer its requests, so
 * an application that lists no services gets only the {@link Observer}.
 */
final class HttpClientPostProcessor implements BeanPostProcessor {
    private static final Class<?> TEMPLATE_BUILDER = findClass(
            "org.springframework.boot.web.client.RestTemplateBuilder", "org.springframework.boot.restclient.RestTemplateBuilder");
    private static final boolean HAS_REST_CLIENT = findClass("org.springframework.web.client.RestClient") != null;
    private static final boolean HAS_WEB_CLIENT =
            findClass("org.springframework.web.reactive.function.client.WebClient") != null;

    /** Resolved late, so that the beans behind it are post-processed too. */
    private final Supplier<AssentHttpInterceptor> interceptor;
    private final Set<String> factories = ConcurrentHashMap.newKeySet();
    final Observer observer;

    /** {@code interceptor} is null if no services are listed. */
    HttpClientPostProcessor(ObjectProvider<AssentHttpInterceptor> interceptor) {
        this.interceptor = interceptor == null ? null : SingletonSupplier.of(() -> interceptor.getObject());
        this.observer = new Observer(this.interceptor);
    }

    /** Within a transaction, the interceptor lets a request join or reports it. */
    record Observer(Supplier<AssentHttpInterceptor> interceptor) implements ClientHttpRequestInitializer {
        @Override
        public void initialize(ClientHttpRequest request) {
            noteRequest(request.getMethod().name(), request::getURI);
            if (interceptor != null) {
                interceptor.get().expectRequest(request, request.getMethod().name(), request.getURI());
            }
        }

        /** A warning alone is no reason to replace an application's own class, such as a mock. */
        boolean needsCopyOf(Object client) {
            return interceptor != null || client.getClass().getName().matches("org\\.springframework\\..*\\.Default\\w+Client");
        }

        void noteRequest(String method, Supplier<URI> uri) {
            if (SentRequests.isWatched(method)
                    && (interceptor == null || !interceptor.get().propagation().hasTransaction())) {
                SentRequests.noteRequest(uri.get());
            }
        }
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (bean instanceof FactoryBean && !(bean instanceof ScopedProxyFactoryBean)) { // whose target is a bean itself
            factories.add(name);
        }
        if (bean instanceof RestTemplate template) {
            install(template);
            return template;
        }
        if (TEMPLATE_BUILDER != null && TEMPLATE_BUILDER.isInstance(bean)) { // an application may replace either list
            Object builder = interceptor == null ? bean : extend(bean, "additionalInterceptors", interceptor.get());
            builder = extend(builder, "additionalCustomizers",
                    createCustomizer("RestTemplateCustomizer", template -> install((RestTemplate) template)));
            return interceptor == null ? builder : extend(builder, "additionalRequestCustomizers", createCustomizer(
                    "RestTemplateRequestCustomizer", request -> observer.initialize((ClientHttpRequest) request)));
        }
        Object processed = HAS_REST_CLIENT ? RestClients.process(bean, observer) : bean;
        return HAS_WEB_CLIENT ? WebClients.process(processed, observer) : processed;
    }

    /** The product of a factory passes only this method. */
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        return factories.contains(name) && !(bean instanceof FactoryBean) ? postProcessBeforeInitialization(bean, name) : bean;
    }

    private static Object extend(Object builder, String method, Object element) {
        return ReflectionUtils.invokeMethod(ReflectionUtils.findMethod(TEMPLATE_BUILDER, method, Collection.class), builder,
                List.of(element));
    }

    private Object createCustomizer(String name, Consumer<Object> customize) {
        Class<?> type = findClass(TEMPLATE_BUILDER.getPackageName() + "." + name);
        return Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, args) -> {
            if (method.getName().equals("customize")) {
                customize.accept(args[0]);
                return null;
            }
            return method.getName().equals("equals") ? self == args[0] : method.invoke(this, args);
        });
    }

    /**
     * {@code setInterceptors()} may remove ours at any later time. Each request passes the initializers before it reads the
     * list of interceptors, so one of them puts it back. A template whose list is emptied is meant to stay without any.
     */
    private void install(RestTemplate template) {
        if (!template.getClientHttpRequestInitializers().contains(observer)) {
            template.getClientHttpRequestInitializers().add(observer);
        }
        if (interceptor == null) {
            return;
        }
        AssentHttpInterceptor ours = interceptor.get();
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
        static Object process(Object bean, Observer observer) {
            if (bean instanceof RestClient.Builder builder) {
                builder.requestInitializer(observer);
                if (observer.interceptor != null) {
                    builder.requestInterceptors(all -> add(all, observer.interceptor.get()));
                }
            } else if (bean instanceof RestClient client && observer.needsCopyOf(client)) {
                return ((RestClient.Builder) process(client.mutate(), observer)).build();
            }
            return bean;
        }
    }

    /** A reactive request may be sent by any thread, which has no transaction. Those that show one are refused. */
    private static final class WebClients {
        static Object process(Object bean, Observer observer) {
            if (bean instanceof WebClient.Builder builder) {
                builder.filters(all -> all.add(0, (request, next) -> {
                    observer.noteRequest(request.method().name(), request::url);
                    return next.exchange(request);
                }));
                if (observer.interceptor != null) {
                    builder.filters(all -> all.add(0, createFilter(observer.interceptor.get())));
                }
            } else if (bean instanceof WebClient client && observer.needsCopyOf(client)) {
                return ((WebClient.Builder) process(client.mutate(), observer)).build();
            }
            return bean;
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
}
