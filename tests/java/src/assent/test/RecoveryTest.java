package assent.test;

import static assent.test.World.CLIENT;
import static org.junit.jupiter.api.Assertions.assertEquals;

import assent.jta.AssentJta;
import java.sql.Connection;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import javax.transaction.xa.XAException;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** What the cluster learns of a branch whose commit is left to recovery. */
class RecoveryTest {
    @ParameterizedTest
    @CsvSource({XAException.XAER_RMERR + ", UNVERIFIED", XAException.XA_HEURRB + ", HEURISTIC", XAException.XA_HEURCOM + ", ''"})
    void theOutcomeShowsARepeatedCommitThatFails(int code, String outcome) throws Exception {
        List<ScriptedResource> resources = List.of(new ScriptedResource(), new ScriptedResource());
        resources.get(0).script("none", 0);
        resources.get(1).script("commit", XAException.XAER_RMFAIL);
        try (AssentJta jta = new AssentJta(CLIENT, Duration.ofSeconds(90), Duration.ofMillis(200))) {
            jta.begin();
            String xid = jta.getTransactionKey().toString();
            for (ScriptedResource resource : resources) {
                String name = UUID.randomUUID().toString();
                CLIENT.post("/resource/" + name, Map.of("kind", "application"));
                try (Connection connection = jta.dataSource(name, resource.dataSource(), 2).getConnection()) {
                    connection.createStatement().executeUpdate("work");
                }
            }
            jta.commit();
            resources.get(1).changeError(code);
            World.await("it has ended", () -> CLIENT.status(xid).status().equals("COMMITTED"));
            assertEquals(outcome, CLIENT.status(xid).outcome());
        }
    }
}
