package assent.client;

import java.io.IOException;
import java.net.Socket;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.SSLContext;
import org.apache.hc.core5.http.ClassicHttpRequest;
import org.apache.hc.core5.http.ClassicHttpResponse;
import org.apache.hc.core5.http.ContentType;
import org.apache.hc.core5.http.Header;
import org.apache.hc.core5.http.HttpEntity;
import org.apache.hc.core5.http.HttpException;
import org.apache.hc.core5.http.HttpHost;
import org.apache.hc.core5.http.HttpResponse;
import org.apache.hc.core5.http.config.Http1Config;
import org.apache.hc.core5.http.impl.bootstrap.HttpRequester;
import org.apache.hc.core5.http.impl.bootstrap.RequesterBootstrap;
import org.apache.hc.core5.http.impl.io.DefaultBHttpClientConnection;
import org.apache.hc.core5.http.io.SocketConfig;
import org.apache.hc.core5.http.io.entity.ByteArrayEntity;
import org.apache.hc.core5.http.io.entity.EntityUtils;
import org.apache.hc.core5.http.message.BasicClassicHttpRequest;
import org.apache.hc.core5.http.protocol.HttpCoreContext;
import org.apache.hc.core5.http.protocol.HttpProcessorBuilder;
import org.apache.hc.core5.http.protocol.RequestContent;
import org.apache.hc.core5.http.protocol.RequestTargetHost;
import org.apache.hc.core5.io.CloseMode;
import org.apache.hc.core5.pool.PoolConcurrencyPolicy;
import org.apache.hc.core5.util.Timeout;

/**
 * A pool of blocking connections of Apache HttpCore. The JDK's client takes several times the CPU for a request,
 * and cannot send a header in UTF-8.
 */
final class Connections {
    private static final Timeout CONNECT_TIMEOUT = Timeout.ofSeconds(2);
    /** The check whether a node has closed a connection takes a millisecond, so busy connections skip it. */
    private static final long CHECK_AFTER_NS = TimeUnit.MILLISECONDS.toNanos(200);
    /** A larger body may fill the socket's buffer, and a write has no timeout. */
    private static final int BUFFERED_BYTES_MAX = 8192;

    private final HttpRequester requester;

    /** One attempt at one node. */
    static final class Request extends BasicClassicHttpRequest {
        /** False if the node cannot have received it. */
        boolean sent;
        private final HttpHost host;
        private final Timeout timeout;
        private final CompletableFuture<Void> ended = new CompletableFuture<>();

        Request(URI node, String method, URI target, byte[] body, long timeoutMs) {
            super(method, (String) null);
            this.host = HttpHost.create(node);
            this.timeout = Timeout.ofMilliseconds(timeoutMs);
            setPath(target.toASCIIString());
            if (body != null) {
                setEntity(new ByteArrayEntity(body, ContentType.APPLICATION_JSON));
            }
        }

        /** HttpCore would send a control character as it is, or replace it. */
        void putHeader(String name, String value) {
            for (char c : (name + value).toCharArray()) {
                if (c < ' ' && c != '\t' || c == 0x7f) {
                    throw new IllegalArgumentException("the header " + name + " has a control character");
                }
            }
            addHeader(name, value);
        }
    }

    record Response(int status, String location, Cluster cluster, byte[] body) {
    }

    /** {@code tls} is null for the JVM's default context. */
    Connections(SSLContext tls) {
        requester = RequesterBootstrap.bootstrap()
                .setHttpProcessor(HttpProcessorBuilder.create().add(new RequestContent()).add(new RequestTargetHost()).build())
                .setSocketConfig(SocketConfig.custom().setSoTimeout(CONNECT_TIMEOUT).setTcpNoDelay(true).build())
                .setConnectionFactory(Connection::new)
                .setPoolConcurrencyPolicy(PoolConcurrencyPolicy.LAX)
                .setDefaultMaxPerRoute(Integer.MAX_VALUE)
                .setSslContext(tls)
                .setSslSetupHandler(parameters -> parameters.setEndpointIdentificationAlgorithm("HTTPS"))
                .create();
    }

    Response exchange(Request request) throws IOException {
        try {
            while (true) { // each pass closes one connection of the pool, and a new one is never stale
                try {
                    return requester.execute(request.host, request, CONNECT_TIMEOUT, HttpCoreContext.create(), response -> {
                        return new Response(response.getCode(), readHeader(response, "Location"),
                                new Cluster(readHeader(response, Cluster.IDENTITY_HEADER),
                                        readHeader(response, Cluster.GENERATION_HEADER)),
                                readBody(response.getEntity()));
                    });
                } catch (StaleException e) {
                    request.removeHeaders("Content-Length"); // RequestContent refuses to set it twice
                }
            }
        } catch (HttpException e) {
            throw new IOException(e);
        } finally {
            request.ended.complete(null);
        }
    }

    /** {@code EntityUtils} would copy a small body twice, through a buffer of 4 KiB. */
    private static byte[] readBody(HttpEntity entity) throws IOException {
        if (entity == null) {
            return new byte[0];
        }
        long length = entity.getContentLength();
        return length < 0 ? EntityUtils.toByteArray(entity)
                : entity.getContent().readNBytes(Math.clamp(length, 0, Integer.MAX_VALUE));
    }

    private static String readHeader(HttpResponse response, String name) {
        Header header = response.getFirstHeader(name);
        return header == null ? "" : header.getValue();
    }

    private static final class StaleException extends IOException {
    }

    private static final class Connection extends DefaultBHttpClientConnection {
        private boolean used;
        private long usedAt;

        Connection(Socket socket) throws IOException {
            super(Http1Config.DEFAULT, null, StandardCharsets.UTF_8.newEncoder());
            bind(socket);
        }

        @Override
        public void sendRequestHeader(ClassicHttpRequest message) throws HttpException, IOException {
            Request request = (Request) message;
            if (used && System.nanoTime() - usedAt > CHECK_AFTER_NS && isClosedByPeer()) {
                throw new StaleException();
            }
            setSocketTimeout(request.timeout);
            if (request.getEntity() != null && request.getEntity().getContentLength() > BUFFERED_BYTES_MAX) {
                request.ended.orTimeout(request.timeout.toMilliseconds(), TimeUnit.MILLISECONDS).exceptionally(late -> {
                    close(CloseMode.IMMEDIATE);
                    return null;
                });
            }
            request.sent = true;
            super.sendRequestHeader(request);
        }

        @Override
        protected void onResponseReceived(ClassicHttpResponse response) {
            used = true;
            usedAt = System.nanoTime();
        }

        private boolean isClosedByPeer() {
            try {
                return isStale();
            } catch (IOException e) {
                return true;
            }
        }
    }
}
