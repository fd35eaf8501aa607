package assent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.test.LossyProxy;
import assent.test.World;
import java.io.IOException;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URI;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A failure is an unknown outcome only if the request may have arrived, and no request waits without a limit. */
class ConnectionsTest {
    private static Connections.Request request(String address, int bytes, long timeoutMs) {
        return new Connections.Request(URI.create("http://" + address), "POST", URI.create("/api/v1/nothing"), new byte[bytes],
                timeoutMs);
    }

    /** The larger body does not fit the sockets' buffers. */
    @ParameterizedTest
    @ValueSource(ints = {1, 32 << 20})
    void aNodeThatHangsIsLeft(int bytes) throws Exception {
        try (ServerSocket hanging = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            Connections.Request request = request("127.0.0.1:" + hanging.getLocalPort(), bytes, 200);
            assertThrows(IOException.class, () -> new Connections(null).exchange(request));
            assertTrue(request.sent);
        }
    }

    @Test
    void nothingIsSentOnAConnectionThatWasClosedWhileIdle() throws Exception {
        Connections connections = new Connections(null);
        String address;
        try (LossyProxy proxy = new LossyProxy("/")) {
            address = proxy.address();
            assertEquals(404, connections.exchange(request(address, 0, 120_000)).status());
        }
        Thread.sleep(300); // the idle time after which a connection is checked
        Connections.Request request = request(address, 0, 120_000);
        assertInstanceOf(ConnectException.class, assertThrows(IOException.class, () -> connections.exchange(request)));
        assertFalse(request.sent);
    }

    @Test
    void anInterruptedThreadSendsNothing() {
        Thread.currentThread().interrupt();
        AssentException e = assertThrows(AssentException.class, () -> World.CLIENT.clocks().next("interrupted"));
        assertTrue(Thread.interrupted());
        assertEquals("CLOSED", e.code());
        assertEquals(1, World.CLIENT.clocks().next("interrupted"));
    }

    @Test
    void textThatAHeaderCannotCarryIsRefusedOrDropped() {
        for (String namespace : List.of("a\r\nb", " a", "a ", "\ud800", "æ\u0094¯")) { // the last: 支, read as Latin-1
            assertThrows(IllegalArgumentException.class, () -> World.client(namespace));
        }
        AssentClient client = AssentClient.builder(World.NODES).traceContext(() -> Map.of("tracestate", "a\r\nAssent-Cluster: c",
                "traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")).build();
        assertEquals("TXN_NOT_FOUND", assertThrows(AssentException.class, () -> client.status("x")).code());
    }
}
