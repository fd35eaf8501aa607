package assent.spring.web;

import assent.client.internal.jdbc.Jdbc;
import assent.client.propagation.HttpPropagation;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import org.springframework.http.HttpRequest;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.http.client.ClientHttpResponse;

/**
 * Makes the requests that a {@code RestClient} or {@code RestTemplate} sends within a transaction part of it.
 *
 * <p>The starter adds this bean to clients that are beans or come from Spring Boot's builders, and to the
 * {@code @ImportHttpServices} clients of Spring Boot 4. Add it to other instances yourself, and keep it if you replace the list
 * of interceptors. It runs before your interceptors, which must not change the path or query that it has signed.
 * {@code WebClient} beans and builders refuse a listed service within a transaction.
 *
 * <p>If a request fails and its exception leaves the transaction, the application gets that exception. If the application catches
 * it, and the request may have run a step, the commit throws {@code UnexpectedRollbackException}.
 *
 * <h2>Redirects</h2>
 *
 * <p>Within a transaction, {@code RestClient}, {@code RestTemplate} and OpenFeign follow a redirect only within its origin, and
 * return any other to the application. That holds for all HTTP clients that Spring has a request factory for, unless another
 * interceptor wraps this one. A Spring service responds with 409 in place of a redirect to another origin, because the client
 * would take the signed header there.
 *
 * <p>Many Java clients follow a redirect with the old header, so a Spring service appends {@code assent-redirect} or
 * {@code assent-vote} to a {@code Location} within the service. If a gateway or a Python service redirects, set
 * {@code spring.http.clients.redirects=dont-follow}, which in Spring Boot 3.5 is {@code spring.http.client.redirects}, and send
 * the second request yourself.
 *
 * <h2>The called service</h2>
 *
 * <p>A servlet filter joins the request, and holds the response in memory until it has added the vote. Its order is
 * {@code Ordered.HIGHEST_PRECEDENCE + 10}, before Spring Security. WebFlux does not join.
 */
public final class AssentHttpInterceptor implements ClientHttpRequestInterceptor {
    private final HttpPropagation propagation;
    private final List<String> services;

    /** {@code services} are the URLs below which services join. Other hosts get no header. */
    public AssentHttpInterceptor(HttpPropagation propagation, List<String> services) {
        OriginBoundExecution.requireFields();
        this.propagation = propagation;
        this.services = services.stream().map(AssentHttpInterceptor::parseService).toList();
    }

    @Override
    public ClientHttpResponse intercept(HttpRequest request, byte[] body, ClientHttpRequestExecution execution)
            throws IOException {
        HttpPropagation.Call call = beginCall(request.getMethod().name(), request.getURI(), body,
                request.getHeaders().getFirst(HttpPropagation.TRANSACTION_HEADER));
        if (call == null) {
            return execution.execute(request, body);
        }
        request.getHeaders().headerSet().removeIf(header -> // remove() has another signature in Spring 7
                HttpPropagation.REQUEST_HEADERS.stream().anyMatch(header.getKey()::equalsIgnoreCase));
        call.headers().forEach(request.getHeaders()::set);
        ClientHttpResponse response = null;
        try {
            response = OriginBoundExecution.replace(execution, request, this).execute(request, body);
            Map<String, String> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
            response.getHeaders().forEach((name, values) -> headers.put(name, String.join(",", values)));
            call.end(response.getStatusCode().value(), headers::get);
            return call.hasWork() ? watchBody(call, response) : response;
        } catch (IOException | RuntimeException e) {
            call.fail(e);
            if (response != null) {
                response.close();
            }
            throw e;
        }
    }

    /** The interface differs between the versions of Spring. */
    private static ClientHttpResponse watchBody(HttpPropagation.Call call, ClientHttpResponse response) {
        return Jdbc.createProxy(ClientHttpResponse.class, (self, method, args) -> {
            try {
                Object result = method.getName().equals("equals") ? self == args[0] : Jdbc.forward(response, method, args);
                return result instanceof InputStream body ? call.watchBody(body) : result;
            } catch (IOException e) {
                call.noteFailedBody();
                throw e;
            }
        });
    }

    /** Null if the request takes no part, or if its {@code header} shows that the client has this interceptor twice. */
    HttpPropagation.Call beginCall(String method, URI uri, byte[] body, String header) {
        return joins(method, uri) && !propagation.isCalling(header) ? propagation.beginCall(method, uri, body) : null;
    }

    /** Whether the thread has a transaction of any manager. */
    boolean mayJoin() {
        propagation.engine().checkCaller();
        return propagation.engine().mayHaveTransaction();
    }

    /** Whether a request of this thread is part of a transaction. A later interceptor may complete a relative URL. */
    boolean joins(String method, URI uri) {
        if (uri.getScheme() == null || uri.getRawAuthority() == null || !mayJoin()
                || services.stream().noneMatch((formatOrigin(uri) + uri.getPath() + "/")::startsWith)) {
            return false;
        }
        return propagation.engine().prepareCall(HttpPropagation.isSafe(method)) != null && propagation.hasTransaction();
    }

    /** A reactive request may be sent by any thread, which has no transaction. Those that show one are refused. */
    void refuseReactiveRequest(String method, URI uri) {
        if (joins(method, uri)) {
            throw propagation.refuseCall("WebClient cannot carry a transaction to another service: use RestClient or "
                    + "RestTemplate");
        }
    }

    private static String parseService(String address) {
        URI uri = address.matches("(?i)https?://[^\\s/?#*][^\\s?#*]*") ? URI.create(address) : null;
        if (uri == null) {
            throw new IllegalArgumentException("assent.propagation.services: '" + address + "' is not a URL such as "
                    + "https://stock:8443 or https://gateway/stock");
        }
        return formatOrigin(uri) + uri.getPath().replaceFirst("/+$", "") + "/";
    }

    /** By the authority, because {@link URI#getHost} is null for a name with an underscore. */
    static String formatOrigin(URI uri) {
        String host = HttpPropagation.removeUser(uri.getRawAuthority());
        String origin = (uri.getScheme() + "://" + host).toLowerCase(Locale.ROOT);
        return origin.endsWith(origin.startsWith("https:") ? ":443" : ":80") ? origin.substring(0, origin.lastIndexOf(':'))
                : origin;
    }
}
