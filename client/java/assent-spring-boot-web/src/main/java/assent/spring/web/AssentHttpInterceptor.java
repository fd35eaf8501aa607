package assent.spring.web;

import assent.jta.AssentPropagation;
import assent.jta.internal.Jdbc;
import java.io.IOException;
import java.io.InputStream;
import java.lang.System.Logger.Level;
import java.net.URI;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.http.HttpRequest;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.support.HttpRequestWrapper;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Makes the requests that a {@code RestClient} or {@code RestTemplate} sends within a transaction part of it. */
public final class AssentHttpInterceptor implements ClientHttpRequestInterceptor {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final int WARNINGS_MAX = 100;

    private final AssentPropagation propagation;
    private final List<String> services;
    private final Set<String> warnedOrigins = ConcurrentHashMap.newKeySet();

    /** {@code services} are the URLs below which services join. Other hosts get no header. */
    public AssentHttpInterceptor(AssentPropagation propagation, List<String> services) {
        this.propagation = propagation;
        this.services = services.stream().map(AssentHttpInterceptor::parseService).toList();
    }

    @Override
    public ClientHttpResponse intercept(HttpRequest request, byte[] body, ClientHttpRequestExecution execution)
            throws IOException {
        HttpRequest original = request;
        while (original instanceof HttpRequestWrapper wrapper) {
            original = wrapper.getRequest();
        }
        propagation.claimRequest(original);
        AssentPropagation.Call call = beginCall(request.getMethod().name(), request.getURI(), body,
                request.getHeaders().getFirst(AssentPropagation.TRANSACTION_HEADER));
        if (call == null) {
            String refusal = null;
            try {
                ClientHttpResponse response = execution.execute(request, body);
                refusal = response.getHeaders().getFirst(AssentPropagation.REFUSAL_HEADER);
                return response;
            } finally {
                noteSent(request.getMethod().name(), request.getURI(), refusal);
            }
        }
        call.headers().forEach(request.getHeaders()::set);
        ClientHttpResponse response = null;
        try {
            response = execution.execute(request, body);
            call.end(response.getStatusCode().value(), response.getHeaders()::getFirst);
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
    private static ClientHttpResponse watchBody(AssentPropagation.Call call, ClientHttpResponse response) {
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

    /** A client has created this request, and may have lost the interceptor. */
    void expectRequest(Object request, String method, URI uri) {
        if (!AssentPropagation.isSafe(method) && propagation.hasTransaction()) {
            findService(uri).ifPresent(service -> propagation.expectRequest(request, service));
        }
    }

    /** Null if the request takes no part, or if its {@code header} shows that the client has this interceptor twice. */
    AssentPropagation.Call beginCall(String method, URI uri, byte[] body, String header) {
        return joins(method, uri) && !propagation.isCalling(header) ? propagation.beginCall(method, uri, body) : null;
    }

    /** Whether the thread has a transaction of any manager, or may be working for one. */
    boolean mayJoin() {
        return propagation.checkThread() || propagation.hasTransaction()
                || TransactionSynchronizationManager.isActualTransactionActive();
    }

    /** Whether a request of this thread is part of a transaction. */
    boolean joins(String method, URI uri) {
        if (!hasOrigin(uri)) { // a later interceptor may add it
            if (!AssentPropagation.isSafe(method) && propagation.hasTransaction()) {
                warnOfUnlisted("a relative URL");
            }
            return false;
        } else if (!mayJoin()) {
            return false;
        }
        String origin = formatOrigin(uri);
        boolean listed = isListed(uri);
        if (listed) {
            propagation.checkRequest(uri);
        }
        if (!propagation.hasTransaction()) {
            if (listed && !AssentPropagation.isSafe(method)) {
                propagation.noteOutsideCall(origin);
            }
            return false;
        }
        if (listed) {
            return true;
        }
        boolean isAlias = services.stream().anyMatch(each -> nameLoopback(each).startsWith(nameLoopback(origin) + "/")
                && !each.startsWith(origin + "/"));
        if (!isAlias && SentRequests.isInStep() && SentRequests.isWatched(method)) { // its compensation may undo it
            SentRequests.noteRequest(uri);
        } else if (isAlias || !AssentPropagation.isSafe(method)) {
            warnOfUnlisted(origin);
        }
        return false;
    }

    private void warnOfUnlisted(String origin) {
        if (warnedOrigins.size() < WARNINGS_MAX && warnedOrigins.add(origin)) {
            LOG.log(Level.WARNING, "A request to {0} takes no part in the transaction, because its URL is not in "
                    + "assent.propagation.services", origin);
        }
    }

    /** Call it after a request that has not joined. {@code refusal} is the header of its response, or null. */
    void noteSent(String method, URI uri, String refusal) {
        if (refusal == null && !AssentPropagation.isSafe(method) && !propagation.hasTransaction() && isListed(uri)) {
            propagation.noteSentOutsideCall();
        }
    }

    /** Any client, with or without this interceptor, is about to send a request. */
    void noteAnyRequest(URI uri) {
        propagation.noteAnyRequest(() -> findService(uri));
    }

    private static String nameLoopback(String url) {
        return url.replace("//127.0.0.1:", "//localhost:");
    }

    private boolean isListed(URI uri) {
        return findService(uri).isPresent();
    }

    private Optional<String> findService(URI uri) {
        return hasOrigin(uri) ? services.stream().filter((formatOrigin(uri) + uri.getPath() + "/")::startsWith).findFirst()
                : Optional.empty();
    }

    private static boolean hasOrigin(URI uri) {
        return uri.getScheme() != null && uri.getRawAuthority() != null;
    }

    AssentPropagation propagation() {
        return propagation;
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
    private static String formatOrigin(URI uri) {
        String host = AssentPropagation.removeUser(uri.getRawAuthority());
        String origin = (uri.getScheme() + "://" + host).toLowerCase(Locale.ROOT);
        return origin.endsWith(origin.startsWith("https:") ? ":443" : ":80") ? origin.substring(0, origin.lastIndexOf(':'))
                : origin;
    }
}
