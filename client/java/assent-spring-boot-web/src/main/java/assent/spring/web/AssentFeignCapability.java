package assent.spring.web;

import assent.client.propagation.HttpPropagation;
import feign.AsyncClient;
import feign.Capability;
import feign.Client;
import feign.Request;
import feign.Response;
import java.io.IOException;
import java.net.URI;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Makes the requests that an OpenFeign client sends within a transaction part of it. Spring Cloud adds this bean to each
 * {@code @FeignClient}; pass it to {@code Feign.builder().addCapability()} for others, and to a client that inherits no
 * configuration.
 *
 * <p>List a client in {@code assent.propagation.services} by its {@code url}, or as {@code http://NAME} if it is load-balanced. A
 * circuit breaker must not change the thread. {@link AssentHttpInterceptor} has the rules for redirects.
 */
public final class AssentFeignCapability implements Capability {
    /** Feign's clients send these as they are, but {@link URI} refuses them. */
    private static final Pattern ILLEGAL = Pattern.compile("[ \"<>\\\\^`{|}]|%(?![0-9A-Fa-f]{2})");
    private static final int REDIRECTS_MAX = 20;
    private static final int TEMPORARY_REDIRECT = 307;

    private final AssentHttpInterceptor interceptor;

    public AssentFeignCapability(AssentHttpInterceptor interceptor) {
        this.interceptor = interceptor;
    }

    /** The client runs after all request interceptors, and before a load balancer replaces the service's name. */
    @Override
    public Client enrich(Client client) {
        return (request, options) -> execute(client, request, options);
    }

    /** Its requests cannot join. */
    @Override
    public AsyncClient<Object> enrich(AsyncClient<Object> client) {
        return client;
    }

    private Response execute(Client client, Request request, Request.Options options) throws IOException {
        if (!interceptor.mayJoin()) {
            return client.execute(request, options);
        }
        String method = request.httpMethod().name();
        URI uri = parse(request.url());
        HttpPropagation.Call call = interceptor.beginCall(method, uri, request.body() == null ? new byte[0] : request.body(),
                find(request.headers(), HttpPropagation.TRANSACTION_HEADER));
        if (call == null) {
            return client.execute(request, options);
        }
        Map<String, Collection<String>> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
        headers.putAll(request.headers());
        HttpPropagation.REQUEST_HEADERS.forEach(headers::remove);
        call.headers().forEach((name, value) -> headers.put(name, List.of(value)));
        Response response = null;
        try {
            response = sendWithinOrigin(client, Request.create(request.httpMethod(), request.url(), headers, request.body(),
                    request.charset(), request.requestTemplate()), options, call);
            Map<String, Collection<String>> received = response.headers();
            call.end(response.status(), name -> find(received, name));
            return !call.hasWork() || response.body() == null || response.body().isRepeatable() ? response
                    : response.toBuilder()
                            .body(call.watchBody(response.body().asInputStream()), response.body().length()).build();
        } catch (IOException | RuntimeException e) {
            call.fail(e);
            if (response != null) {
                response.close();
            }
            throw e;
        }
    }

    /** Feign's clients would take the signed header wherever a redirect leads. */
    private static Response sendWithinOrigin(Client client, Request first, Request.Options options, HttpPropagation.Call call)
            throws IOException {
        Request request = first;
        for (int redirects = 0;; redirects++) {
            Response response = client.execute(request, new Request.Options(
                    call.limitTimeoutMs(options.connectTimeoutMillis()), TimeUnit.MILLISECONDS,
                    call.limitTimeoutMs(options.readTimeoutMillis()), TimeUnit.MILLISECONDS, false));
            String url = options.isFollowRedirects() && redirects < REDIRECTS_MAX ? findRedirect(request, response) : null;
            if (url == null) {
                return response;
            }
            response.close();
            boolean keepsMethod = response.status() >= TEMPORARY_REDIRECT || HttpPropagation.isSafe(request.httpMethod().name());
            Map<String, Collection<String>> headers = new HashMap<>(request.headers());
            headers.keySet().removeIf(name -> !keepsMethod && name.matches("(?i)content-.*"));
            request = Request.create(keepsMethod ? request.httpMethod() : Request.HttpMethod.GET, url, headers,
                    keepsMethod ? request.body() : null, request.charset(), request.requestTemplate());
        }
    }

    /** Null unless it is a redirect within the origin of the request, or of the instance that a load balancer has chosen. */
    private static String findRedirect(Request request, Response response) {
        String location = HttpPropagation.isRedirect(response.status()) ? find(response.headers(), "Location") : null;
        if (location == null) {
            return null;
        }
        URI own = parse(request.url());
        URI target = own.resolve(parse(location.startsWith("?") ? own.getRawPath() + location : location));
        boolean staysThere = target.getRawAuthority() != null && Stream.of(own, parse(response.request().url()))
                .map(AssentHttpInterceptor::formatOrigin).anyMatch(AssentHttpInterceptor.formatOrigin(target)::equals);
        return !staysThere ? null : own.getScheme() + "://" + own.getRawAuthority() + target.getRawPath()
                + (target.getRawQuery() == null ? "" : "?" + target.getRawQuery());
    }

    private static URI parse(String url) {
        return URI.create(ILLEGAL.matcher(url).replaceAll(found -> "%%%02X".formatted((int) found.group().charAt(0))));
    }

    private static String find(Map<String, Collection<String>> headers, String name) {
        return headers.entrySet().stream().filter(header -> name.equalsIgnoreCase(header.getKey()))
                .flatMap(header -> header.getValue().stream()).distinct().reduce((first, second) -> first + "," + second)
                .orElse(null);
    }
}
