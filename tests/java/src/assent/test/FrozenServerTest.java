package assent.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;

import assent.jta.AssentJta;
import jakarta.transaction.RollbackException;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.springframework.dao.DataAccessException;

/** A server that keeps its connections and accepts new ones, but responds to nothing, not even to a cancellation. */
class FrozenServerTest {
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();
    private volatile boolean isFrozen;

    private Void relay(ServerSocket listener, int port) throws IOException {
        while (!listener.isClosed()) {
            Socket client = listener.accept();
            Socket server = new Socket(listener.getInetAddress(), port);
            sockets.addAll(List.of(client, server));
            threads.submit(() -> copy(client, server));
            threads.submit(() -> copy(server, client));
        }
        return null;
    }

    private Void copy(Socket from, Socket to) throws IOException {
        byte[] buffer = new byte[8192];
        for (int size; (size = from.getInputStream().read(buffer)) > 0 && !isFrozen;) {
            to.getOutputStream().write(buffer, 0, size);
        }
        return null;
    }

    @Test
    void theTimeoutEndsAStatementAtMariadb() throws Exception {
        int account = World.openAccount(World.MARIADB);
        try (ServerSocket listener = new ServerSocket(0, 0, InetAddress.getByName("127.0.0.1"))) {
            threads.submit(() -> relay(listener, URI.create(World.MARIADB.substring("jdbc:".length())).getPort()));
            assertTimeoutPreemptively(Duration.ofSeconds(60), () -> {
                try (AssentJta jta = new AssentJta(World.CLIENT, Duration.ofSeconds(60), Duration.ofHours(1))) {
                    DataSource pool = jta.dataSource("bank-b",
                            World.xa("jdbc:mariadb://127.0.0.1:" + listener.getLocalPort() + "/bank"), 1);
                    jta.begin(); // it opens the connection and fetches the registration, which may be slow
                    World.add(pool, account, 1);
                    jta.commit();
                    jta.setTransactionTimeout(3);
                    jta.begin();
                    World.add(pool, account, 10);
                    isFrozen = true;
                    assertThrows(DataAccessException.class, () -> World.add(pool, account, 100));
                    assertThrows(RollbackException.class, jta::commit);
                }
            });
        } finally {
            for (Socket socket : sockets) {
                socket.close();
            }
            threads.shutdown();
        }
        assertEquals(1, World.balance(World.MARIADB, account));
    }
}
