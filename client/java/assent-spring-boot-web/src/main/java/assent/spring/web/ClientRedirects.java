package assent.spring.web;

import assent.client.propagation.HttpPropagation;
import java.lang.reflect.Method;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.http.HttpClient;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;
import org.aopalliance.intercept.MethodInterceptor;
import org.apache.hc.client5.http.classic.methods.HttpUriRequestBase;
import org.apache.hc.client5.http.config.Configurable;
import org.apache.hc.client5.http.config.RequestConfig;
import org.apache.hc.client5.http.protocol.HttpClientContext;
import org.apache.hc.core5.http.Header;
import org.apache.hc.core5.http.protocol.HttpContext;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.support.AopUtils;
import org.springframework.http.client.ClientHttpRequest;
import org.springframework.util.ReflectionUtils;

/**
 * Keeps the HTTP client of one request from following a redirect to another origin. Spring has no setting for a single request,
 * so this changes that request's fields. The client and its other requests stay as they are.
 */
final class ClientRedirects {
    private static final String PACKAGE = "org.springframework.http.client.";
    /** The JDK's client has one policy for all requests, so each one that follows redirects gets a copy that does not. */
    private static final Map<HttpClient, HttpClient> JDK_COPIES = Collections.synchronizedMap(new WeakHashMap<>());

    private ClientRedirects() {
    }

    /** Returns true if the client would have followed redirects, and now leaves those within the origin to the caller. */
    static boolean takeOver(ClientHttpRequest request) {
        return switch (request.getClass().getName().replace(PACKAGE, "")) {
            case "SimpleClientHttpRequest" -> takeOverUrlConnection((HttpURLConnection) readField(request, "connection"));
            case "JdkClientHttpRequest" -> takeOverJdk(request);
            case "JettyClientHttpRequest" -> takeOverJetty(readField(request, "request"));
            case "ReactorClientHttpRequest" -> takeOverReactor(request);
            case "OkHttp3ClientHttpRequest" -> takeOverOkHttp(request);
            case "HttpComponentsClientHttpRequest" -> Apache.restrict(request);
            case "InterceptingClientHttpRequest" -> OriginBoundExecution.takeOverInner(request);
            default -> takeOverWrapped(request);
        };
    }

    private static boolean takeOverUrlConnection(HttpURLConnection connection) {
        boolean follows = connection.getInstanceFollowRedirects();
        connection.setInstanceFollowRedirects(false);
        return follows;
    }

    private static boolean takeOverJdk(ClientHttpRequest request) {
        HttpClient client = (HttpClient) readField(request, "httpClient");
        boolean follows = client.followRedirects() != HttpClient.Redirect.NEVER;
        if (follows) {
            writeField(request, "httpClient", JDK_COPIES.computeIfAbsent(client, ClientRedirects::copyClient));
        }
        return follows;
    }

    private static HttpClient copyClient(HttpClient client) {
        HttpClient.Builder copy = HttpClient.newBuilder().version(client.version()).sslContext(client.sslContext())
                .sslParameters(client.sslParameters());
        client.authenticator().ifPresent(copy::authenticator);
        client.connectTimeout().ifPresent(copy::connectTimeout);
        client.cookieHandler().ifPresent(copy::cookieHandler);
        client.executor().ifPresent(copy::executor);
        client.proxy().ifPresent(copy::proxy);
        return copy.build();
    }

    private static boolean takeOverJetty(Object request) {
        boolean follows = (Boolean) invoke(request, "isFollowRedirects");
        turnOff(request, "followRedirects");
        return follows;
    }

    /** Its client is immutable, and the copies share its connections. */
    private static boolean takeOverReactor(ClientHttpRequest request) {
        Object client = readField(request, "httpClient");
        writeField(request, "httpClient", turnOff(client, "followRedirect"));
        return invoke(invoke(client, "configuration"), "followRedirectPredicate") != null;
    }

    private static boolean takeOverOkHttp(ClientHttpRequest request) {
        Object client = readField(request, "client");
        writeField(request, "client", invoke(turnOff(invoke(client, "newBuilder"), "followRedirects"), "build"));
        return (Boolean) invoke(client, "followRedirects");
    }

    /** For a request that wraps another, as a buffering one does. */
    private static boolean takeOverWrapped(ClientHttpRequest request) {
        List<Object> wrapped = new ArrayList<>();
        ReflectionUtils.doWithFields(request.getClass(), field -> wrapped.add(field.get(request)),
                field -> ClientHttpRequest.class.isAssignableFrom(field.getType()) && field.trySetAccessible());
        if (wrapped.size() == 1 && wrapped.getFirst() instanceof ClientHttpRequest inner && inner != request) {
            return takeOver(inner);
        } else if (request.getClass().getPackageName().equals(ClientHttpRequest.class.getPackageName())) {
            throw SpringInternals.refuseVersion("may take the transaction's headers to another origin with "
                    + request.getClass().getName());
        }
        return false;
    }

    private static Object readField(Object owner, String name) {
        return ReflectionUtils.getField(SpringInternals.findField(owner.getClass().getName(), name, null), owner);
    }

    private static void writeField(Object owner, String name, Object value) {
        ReflectionUtils.setField(SpringInternals.findField(owner.getClass().getName(), name, null), owner, value);
    }

    private static Object invoke(Object target, String name) {
        return ReflectionUtils.invokeMethod(findMethod(target, name), target);
    }

    private static Object turnOff(Object target, String name) {
        return ReflectionUtils.invokeMethod(findMethod(target, name, boolean.class), target, false);
    }

    private static Method findMethod(Object target, String name, Class<?>... parameters) {
        Method method = ReflectionUtils.findMethod(target.getClass(), name, parameters);
        if (method == null || !method.trySetAccessible()) {
            throw new IllegalStateException("cannot keep the transaction's headers within their origin, because "
                    + target.getClass().getName() + " has no accessible method " + name);
        }
        return method;
    }

    /**
     * Its client does not say whether it follows redirects, but it asks the request's configuration after each response. This
     * class is loaded only if that client is present.
     */
    private static final class Apache {
        static boolean restrict(ClientHttpRequest request) {
            HttpClientContext context = HttpClientContext.cast((HttpContext) readField(request, "httpContext"));
            if (readField(request, "httpRequest") instanceof HttpUriRequestBase own && own.getConfig() != null) {
                own.setConfig(restrict(own.getConfig(), context));
            } else if (context.getRequestConfig() == null && readField(request, "httpClient") instanceof Configurable client) {
                context.setRequestConfig(restrict(client.getConfig(), context));
            } else if (!AopUtils.isAopProxy(context.getRequestConfig())) { // the application may use one context again
                context.setRequestConfig(restrict(context.getRequestConfig(), context));
            }
            return false;
        }

        private static RequestConfig restrict(RequestConfig config, HttpClientContext context) {
            ProxyFactory proxy = new ProxyFactory(config == null ? RequestConfig.DEFAULT : config);
            proxy.setProxyTargetClass(true);
            proxy.addAdvice((MethodInterceptor) call ->
                    call.getMethod().getName().equals("isRedirectsEnabled") && leavesOrigin(context) ? false : call.proceed());
            return (RequestConfig) proxy.getProxy(RequestConfig.class.getClassLoader());
        }

        private static boolean leavesOrigin(HttpClientContext context) {
            if (context.getResponse() == null || !context.getRequest().containsHeader(HttpPropagation.TRANSACTION_HEADER)) {
                return false;
            }
            Header location = context.getResponse().getFirstHeader("Location");
            URI own = URI.create(context.getRequest().getScheme() + "://" + context.getRequest().getAuthority() + "/");
            return location != null && OriginBoundExecution.resolveWithinOrigin(own, location.getValue()) == null;
        }
    }
}
