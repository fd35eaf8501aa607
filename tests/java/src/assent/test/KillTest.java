package assent.test;

import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import assent.client.AssentClient;
import assent.jta.AssentJms;
import assent.jta.AssentJta;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.XAConnection;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import javax.transaction.xa.XAResource;
import org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** An application dies at every step and never returns. Runs last, because it leaves two of the three nodes. */
@Order(Integer.MAX_VALUE)
class KillTest {
    @ParameterizedTest
    @CsvSource({"'', false", "payments-production, false", "a-name-with-one-more-byte-000032, true"})
    void moneyIsConserved(String namespace, boolean killLeader) throws Exception {
        AssentClient client = World.client(namespace);
        World.CLIENT.post("/resource/bank-b/test", Map.of()); // without its guard table, MariaDB cannot prove a commit
        List<Integer> accounts = new ArrayList<>();
        for (int i = 0; i < Victim.STEPS.size(); i++) {
            accounts.add(World.openAccount(POSTGRESQL, MARIADB, World.h2()));
        }
        Process victim = new ProcessBuilder(ProcessHandle.current().info().command().orElseThrow(), "-XX:TieredStopAtLevel=1",
                "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path"), Victim.class.getName(), namespace,
                accounts.get(0).toString(), World.h2(), World.broker(), String.valueOf(killLeader))
                .redirectError(ProcessBuilder.Redirect.INHERIT).start();
        List<String> xids = victim.inputReader().lines().filter(line -> line.startsWith("xid "))
                .map(line -> line.substring(4)).toList();
        assertEquals(Victim.EXIT_STATUS, victim.waitFor());

        // The cluster alone finishes the registered databases, and keeps its decisions for the others.
        World.awaitNoPreparedBranches();
        for (int i = 0; i < accounts.size(); i++) {
            String step = Victim.STEPS.get(i);
            assertEquals(step.contains("commit") ? List.of(-3L, 1L) : List.of(0L, 0L), World.balances(accounts.get(i)), step);
            if (isRegistered(step)) {
                assertFalse(client.status(xids.get(i)).hasEnded(), step);
            }
        }

        // Another instance, which shares nothing with the dead one, finishes H2 and the broker.
        try (ActiveMQXAConnectionFactory broker = new ActiveMQXAConnectionFactory(World.broker());
                AssentJta jta = new AssentJta(client, Duration.ofMinutes(1), Duration.ofMillis(300))) {
            jta.dataSource("h2", World.xa(World.h2()), 1);
            AssentJms.connectionFactory(jta, "jms", broker);
            for (int i = 0; i < accounts.size(); i++) {
                String step = Victim.STEPS.get(i);
                if (isRegistered(step)) {
                    assertEquals(step.contains("commit") ? "COMMITTED" : "ROLLED_BACK", World.awaitEnd(client, xids.get(i)),
                            step);
                }
            }
            List<Integer> credits = receiveAll(broker);
            for (int i = 0; i < accounts.size(); i++) {
                String step = Victim.STEPS.get(i);
                assertEquals(step.contains("commit") ? 1 : 0, World.balance(World.h2(), accounts.get(i)), step);
                assertEquals(step.contains("commit") ? 1 : 0, Collections.frequency(credits, accounts.get(i)), step);
            }
            assertEquals(List.of(), World.sql(World.h2()).queryForList("select * from information_schema.in_doubt"));
            try (XAConnection connection = broker.createXAConnection()) {
                assertEquals(0, connection.createXASession().getXAResource().recover(XAResource.TMSTARTRSCAN).length);
            }
        }
    }

    private static boolean isRegistered(String step) {
        return step.contains("prepare") || step.contains("commit");
    }

    private static List<Integer> receiveAll(ActiveMQXAConnectionFactory broker) {
        List<Integer> credits = new ArrayList<>();
        try (JMSContext context = broker.createContext()) {
            context.createProducer().send(context.createQueue("credits"), 0); // marks the end
            JMSConsumer consumer = context.createConsumer(context.createQueue("credits"));
            do {
                credits.add(consumer.receiveBody(Integer.class));
            } while (!credits.contains(0));
        }
        return credits;
    }
}
