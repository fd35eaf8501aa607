package assent.spring.web;

import assent.client.propagation.HttpPropagation;
import java.io.IOException;
import java.io.OutputStream;
import java.lang.reflect.Field;
import java.net.URI;
import java.util.List;
import java.util.function.BiPredicate;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpMethod;
import org.springframework.http.HttpRequest;
import org.springframework.http.StreamingHttpOutputMessage;
import org.springframework.http.client.BufferingClientHttpRequestFactory;
import org.springframework.http.client.ClientHttpRequest;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpRequestFactory;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.support.HttpRequestWrapper;
import org.springframework.util.ReflectionUtils;

/**
 * Sends a request with signed headers through the remaining interceptors, and follows redirects only within its origin. Spring's
 * own execution hides the request of the HTTP client, which would take those headers anywhere.
 *
 * @param interceptors those that have not seen the request yet
 */
record OriginBoundExecution(ClientHttpRequestFactory factory, List<ClientHttpRequestInterceptor> interceptors)
        implements ClientHttpRequestExecution {
    private static final String REQUEST = "org.springframework.http.client.InterceptingClientHttpRequest";
    private static final Field FACTORY = SpringInternals.findField(REQUEST, "requestFactory", ClientHttpRequestFactory.class);
    private static final Field INTERCEPTORS = SpringInternals.findField(REQUEST, "interceptors", List.class);
    /** Null before Spring 7. */
    private static final Field BUFFERING = SpringInternals.findOptionalField(REQUEST, "bufferingPredicate", BiPredicate.class);
    private static final int REDIRECTS_MAX = 20;
    private static final int TEMPORARY_REDIRECT = 307;

    /** The first use of this class fails if Spring lacks one of those fields. */
    static void requireFields() {
    }

    /** Returns {@code given} if Spring's chain has not called the interceptor {@code current} itself. */
    @SuppressWarnings("unchecked")
    static ClientHttpRequestExecution replace(ClientHttpRequestExecution given, HttpRequest request, Object current) {
        if (request instanceof HttpRequestWrapper wrapper) {
            return replace(given, wrapper.getRequest(), current);
        }
        List<ClientHttpRequestInterceptor> all = !FACTORY.getDeclaringClass().isInstance(request) ? List.of()
                : List.copyOf((List<ClientHttpRequestInterceptor>) ReflectionUtils.getField(INTERCEPTORS, request));
        int position = all.indexOf(current);
        if (position < 0) {
            return given;
        }
        ClientHttpRequestFactory factory = (ClientHttpRequestFactory) ReflectionUtils.getField(FACTORY, request);
        boolean buffers = BUFFERING != null && ((BiPredicate<URI, HttpMethod>) ReflectionUtils.getField(BUFFERING, request))
                .test(request.getURI(), request.getMethod());
        return new OriginBoundExecution(buffers ? new BufferingClientHttpRequestFactory(factory) : factory,
                all.subList(position + 1, all.size()));
    }

    @Override
    public ClientHttpResponse execute(HttpRequest request, byte[] body) throws IOException {
        if (!interceptors.isEmpty()) {
            return interceptors.getFirst().intercept(request, body,
                    new OriginBoundExecution(factory, interceptors.subList(1, interceptors.size())));
        }
        URI uri = request.getURI();
        HttpMethod method = request.getMethod();
        for (int redirects = 0;; redirects++) {
            ClientHttpRequest sent = createRequest(request, uri, method, body);
            boolean follows = ClientRedirects.takeOver(sent);
            ClientHttpResponse response = sent.execute();
            int status = response.getStatusCode().value();
            URI next = follows && redirects < REDIRECTS_MAX && HttpPropagation.isRedirect(status)
                    ? resolveWithinOrigin(uri, response.getHeaders().getFirst(HttpHeaders.LOCATION)) : null;
            if (next == null) {
                return response;
            }
            response.close();
            uri = next;
            method = status >= TEMPORARY_REDIRECT || HttpPropagation.isSafe(method.name()) ? method : HttpMethod.GET;
        }
    }

    /** For the request of a factory that has interceptors of its own. Returns false, since it follows redirects by itself. */
    @SuppressWarnings("unchecked")
    static boolean takeOverInner(ClientHttpRequest inner) {
        OriginBoundExecution execution = new OriginBoundExecution((ClientHttpRequestFactory) ReflectionUtils.getField(FACTORY,
                inner), (List<ClientHttpRequestInterceptor>) ReflectionUtils.getField(INTERCEPTORS, inner));
        ClientHttpRequestInterceptor only = (request, body, rest) -> execution.execute(request, body);
        ReflectionUtils.setField(INTERCEPTORS, inner, List.of(only));
        return false;
    }

    /** With another method than the original's, it has no body. */
    private ClientHttpRequest createRequest(HttpRequest original, URI uri, HttpMethod method, byte[] body) throws IOException {
        ClientHttpRequest request = factory.createRequest(uri, method);
        boolean keepsBody = method.equals(original.getMethod());
        original.getHeaders().forEach((name, values) -> {
            if (keepsBody || !name.matches("(?i)content-.*")) {
                request.getHeaders().addAll(name, values);
            }
        });
        request.getAttributes().putAll(original.getAttributes());
        if (!keepsBody || body.length == 0) {
            return request;
        }
        if (request.getHeaders().getContentLength() >= 0) { // an interceptor may have changed the body
            request.getHeaders().setContentLength(body.length);
        }
        if (request instanceof StreamingHttpOutputMessage streaming) {
            streaming.setBody(new RepeatableBody(body));
        } else {
            request.getBody().write(body);
        }
        return request;
    }

    /** Null if {@code location} is null, malformed or of another origin. */
    static URI resolveWithinOrigin(URI own, String location) {
        try {
            URI target = location == null ? null : own.resolve(location.startsWith("?") ? own.getRawPath() + location : location);
            return target != null && target.getRawAuthority() != null
                    && AssentHttpInterceptor.formatOrigin(target).equals(AssentHttpInterceptor.formatOrigin(own)) ? target : null;
        } catch (IllegalArgumentException e) {
            return null;
        }
    }

    private record RepeatableBody(byte[] bytes) implements StreamingHttpOutputMessage.Body {
        @Override
        public void writeTo(OutputStream output) throws IOException {
            output.write(bytes);
        }

        @Override
        public boolean repeatable() {
            return true;
        }
    }
}
