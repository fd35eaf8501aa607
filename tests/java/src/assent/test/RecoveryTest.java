package assent.test;

import static assent.test.World.CLIENT;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import assent.client.AssentClient;
import assent.jta.AssentJta;
import jakarta.transaction.HeuristicMixedException;
import java.sql.Connection;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import javax.transaction.xa.XAException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** What the cluster learns of a branch whose commit is left to recovery. */
class RecoveryTest {
    private final List<ScriptedResource> resources = List.of(new ScriptedResource(), new ScriptedResource());

    /** The commit of the second resource fails with this code. Returns the xid. */
    private String beginWork(AssentJta jta, int code) throws Exception {
        resources.get(0).script("none", 0);
        resources.get(1).script("commit", code);
        jta.begin();
        for (ScriptedResource resource : resources) {
            String name = UUID.randomUUID().toString();
            CLIENT.post("/resource/" + name, Map.of("kind", "application"));
            try (Connection connection = jta.dataSource(name, resource.dataSource(), 2).getConnection()) {
                connection.createStatement().executeUpdate("work");
            }
        }
        return jta.getTransactionKey();
    }

    @ParameterizedTest
    @CsvSource({XAException.XAER_RMERR + ", UNVERIFIED", XAException.XA_HEURRB + ", HEURISTIC", XAException.XA_HEURCOM + ", ''",
        XAException.XAER_NOTA + ", UNVERIFIED"})
    void theOutcomeShowsARepeatedCommitThatFails(int code, String outcome) throws Exception {
        try (AssentJta jta = new AssentJta(CLIENT, Duration.ofSeconds(90), Duration.ofMillis(200))) {
            String xid = beginWork(jta, XAException.XAER_RMFAIL);
            jta.commit();
            resources.get(1).changeError(code);
            World.await("it has ended", () -> CLIENT.status(xid).status().equals("COMMITTED"));
            assertEquals(outcome, CLIENT.status(xid).outcome());
        }
    }

    @Test
    void theOutcomeShowsARollbackWhoseFirstReportFails() throws Exception {
        try (LossyProxy proxy = new LossyProxy("/transaction/finished", LossyProxy.Fault.FORBID);
                AssentJta jta = new AssentJta(AssentClient.builder(proxy.address()).build(), Duration.ofSeconds(90),
                        Duration.ofMillis(200))) {
            String xid = beginWork(jta, XAException.XA_RBROLLBACK);
            assertThrows(HeuristicMixedException.class, jta::commit);
            assertEquals("COMMITTED HEURISTIC", World.awaitEnd(CLIENT, xid));
        }
    }
}
