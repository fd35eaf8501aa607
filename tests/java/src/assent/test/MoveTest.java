package assent.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.jta.AssentJta;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A client whose namespace moves to another cluster and back. */
class MoveTest {
    /** See start_pair() of servers.py. */
    private final String[] pair = System.getenv("TEST_PAIR").split("\n");
    private final AssentClient.Builder builder = AssentClient.builder(pair[0]).namespace("shop").caFile(Path.of(pair[2]))
            .token(() -> pair[4]).timeout(Duration.ofMinutes(2));

    private void move(String source, String target, String... options) throws Exception {
        List<String> command = new ArrayList<>(List.of(pair[5], "--endpoints", source, "--timeout", "120", "namespace", "move",
                "shop", "--to", target, "--sequences", "invoices"));
        command.addAll(List.of(options));
        ProcessBuilder ctl = new ProcessBuilder(command).redirectErrorStream(true);
        ctl.environment().putAll(Map.of("ASSENT_CA_FILE", pair[2], "ASSENT_TOKEN", pair[3]));
        Process process = ctl.start();
        String output = new String(process.getInputStream().readAllBytes());
        assertEquals(0, process.waitFor(), output);
    }

    private static boolean order(AssentClient client) {
        return client.post("/transaction/saga?waitMs=2500", Map.of("xid", "order", "steps", List.of(Map.of())))
                .path("created").asBoolean();
    }

    private static void assertStays(AssentClient client, String reason) {
        String message = assertThrows(AssentException.class, () -> client.clocks().next("invoices")).getMessage();
        assertTrue(message.matches("NAMESPACE_MOVED: .*has not followed: .*" + reason), message);
    }

    @Test
    void followsItsNamespace() throws Exception {
        String source = builder.build().clusterIdentity();
        AssentClient client = builder.clusterIdentity(source).build();
        String url = World.POSTGRESQL.replace("/bank", "/moving");
        int account = World.openAccount(url, World.h2());
        try (AssentJta jta = new AssentJta(client, Duration.ofMinutes(2), Duration.ofHours(1))) {
            List<DataSource> pools = List.of(jta.dataSource("db", World.xa(url), 1),
                    jta.dataSource("h2", World.xa(World.h2()), 1));
            TransactionTemplate template = new TransactionTemplate(new JtaTransactionManager(jta, jta));
            Runnable deposit = () -> template.executeWithoutResult(status -> pools.forEach(pool -> World.add(pool, account, 1)));
            deposit.run();
            assertTrue(order(client));
            assertEquals(1, client.clocks().next("invoices"));
            long timestamp = client.clocks().timestamp();

            move(pair[0], pair[1]);
            assertStays(client, "without --follow");
            move(pair[0], pair[1], "--follow", "--announce", pair[1].replace("https", "http"));
            assertStays(client, "does not use TLS");

            move(pair[0], pair[1], "--announce", pair[1]);
            assertFalse(order(client.withTimeout(Duration.ofMinutes(1))));
            assertNotEquals(source, client.clusterIdentity());
            assertEquals(2, client.clocks().next("invoices"));
            assertTrue(client.clocks().timestamp() > timestamp);
            deposit.run();

            // A transaction that has named its branches for the source cannot commit at the target.
            move(pair[1], pair[0], "--follow");
            assertThrows(UnexpectedRollbackException.class, deposit::run);
            deposit.run();
            assertEquals(List.of(source, 2), List.of(client.clusterIdentity(), client.movesFollowed()));
            assertEquals(3, client.clocks().next("invoices"));
            World.awaitNoPreparedBranches();
            assertEquals(List.of(3L, 3L), List.of(World.balance(url, account), World.balance(World.h2(), account)));
        }
    }
}
