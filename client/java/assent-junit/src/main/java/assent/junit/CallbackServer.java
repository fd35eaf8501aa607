package assent.junit;

import assent.spring.internal.endpoint.StepEndpoint;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** Serves the callbacks of an application that has no HTTP server in its test. */
final class CallbackServer implements AutoCloseable {
    private static final String PATH = "/assent/steps/";

    private final ExecutorService threads = Executors.newCachedThreadPool(Thread.ofPlatform().daemon().name("assent-callback")
            .factory());
    private final HttpServer server;

    /** It has its port at once, but responds only after {@link #start}. */
    CallbackServer() {
        try {
            server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        } catch (IOException e) {
            throw new UncheckedIOException("cannot listen for the callbacks of the development node", e);
        }
        server.setExecutor(threads);
    }

    String url() {
        return "http://127.0.0.1:" + server.getAddress().getPort();
    }

    void start(StepEndpoint endpoint) {
        server.createContext(PATH, exchange -> respond(endpoint, exchange));
        threads.execute(server::start); // its thread becomes a daemon too
    }

    private static void respond(StepEndpoint endpoint, HttpExchange exchange) throws IOException {
        try (exchange) {
            String path = exchange.getRequestURI().getRawPath();
            StepEndpoint.Response response = endpoint.handle(path.substring(PATH.length()), new StepEndpoint.Request(
                    exchange.getRequestMethod(), path, exchange.getRequestHeaders()::getFirst, exchange.getRequestBody()));
            byte[] body = response.body().getBytes(StandardCharsets.UTF_8);
            response.listHeaders().forEach(exchange.getResponseHeaders()::set);
            exchange.getResponseHeaders().set("Connection", "close"); // or Nagle's algorithm delays each body
            exchange.sendResponseHeaders(response.status(), body.length);
            exchange.getResponseBody().write(body);
        }
    }

    @Override
    public void close() {
        server.stop(0);
        threads.shutdownNow();
    }
}
