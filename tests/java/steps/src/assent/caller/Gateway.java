package assent.caller;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executors;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/** Stands before a node or a service, records the requests, and can lose those for one path. */
final class Gateway implements AutoCloseable {
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    /** It ends the client's retries at once, as its timeout would later. */
    private static final byte[] REFUSAL =
            "{\"success\":false,\"error\":{\"code\":\"FORBIDDEN\"}}".getBytes(StandardCharsets.UTF_8);

    /** The last segment of each path, and the status of its response. */
    final List<String> requests = new CopyOnWriteArrayList<>();
    volatile String target;
    volatile String lostRequest = "";
    volatile String lostResponse = "";
    /** It gets the last segment of each path before the request goes on. */
    volatile Consumer<String> observer;
    private final HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);

    Gateway() throws IOException {
        server.createContext("/", this::forward);
        server.setExecutor(Executors.newCachedThreadPool());
        server.start();
    }

    String url() {
        return "http://127.0.0.1:" + server.getAddress().getPort();
    }

    void reset(String newTarget) {
        target = newTarget;
        lostRequest = "";
        lostResponse = "";
        observer = name -> { };
        requests.clear();
    }

    @Override
    public void close() {
        server.stop(0);
    }

    /** What an application does that is itself a gateway. The requests of these tests have no body. */
    static void forward(HttpServletRequest request, HttpServletResponse response, String to)
            throws IOException, InterruptedException {
        HttpResponse<Void> received = sendCopy(request, to);
        response.setStatus(received.statusCode());
        copyHeaders(received.headers().map(), response::addHeader);
    }

    static HttpResponse<Void> sendCopy(HttpServletRequest request, String to) throws IOException, InterruptedException {
        HttpRequest.Builder copy = HttpRequest.newBuilder(URI.create(to + request.getRequestURI()))
                .method(request.getMethod(), HttpRequest.BodyPublishers.noBody());
        copyHeaders(Collections.list(request.getHeaderNames()).stream()
                .collect(Collectors.toMap(name -> name, name -> List.of(request.getHeader(name)))), copy::header);
        return HTTP.send(copy.build(), HttpResponse.BodyHandlers.discarding());
    }

    private static void copyHeaders(Map<String, List<String>> headers, BiConsumer<String, String> copy) {
        headers.forEach((name, values) -> {
            if (name.matches("(?i).*assent.*|idempotency-key|content-type")) {
                copy.accept(name, values.get(0));
            }
        });
    }

    private void forward(HttpExchange exchange) throws IOException {
        try (exchange) {
            String name = exchange.getRequestURI().getPath().replaceFirst(".*/", "");
            byte[] sent = exchange.getRequestBody().readAllBytes();
            observer.accept(name);
            HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(target + exchange.getRequestURI()))
                    .method(exchange.getRequestMethod(), HttpRequest.BodyPublishers.ofByteArray(sent));
            copyHeaders(exchange.getRequestHeaders(), request::header);
            HttpResponse<byte[]> response =
                    name.equals(lostRequest) ? null : HTTP.send(request.build(), HttpResponse.BodyHandlers.ofByteArray());
            if (response != null) {
                requests.add(name + " " + response.statusCode());
                copyHeaders(response.headers().map(), exchange.getResponseHeaders()::set);
            }
            boolean isLost = response == null || name.equals(lostResponse);
            byte[] body = isLost ? REFUSAL : response.body();
            exchange.getResponseHeaders().set("Connection", "close"); // or each response waits for a delayed acknowledgement
            exchange.sendResponseHeaders(isLost ? 403 : response.statusCode(), body.length);
            exchange.getResponseBody().write(body);
        } catch (InterruptedException e) {
            throw new IOException(e);
        }
    }
}
