package assent.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.internal.jdbc.Jdbc;
import assent.jta.AssentJms;
import assent.jta.AssentJta;
import assent.jta.AssentPropagation;
import assent.test.World;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.MessageListener;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.XAConnection;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Transaction;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.support.JmsUtils;
import org.springframework.transaction.support.TransactionTemplate;

/** JMS sessions with local transactions, and local habits in a JTA transaction. */
class JmsTest {
    private static ConfigurableApplicationContext context;
    private static ConnectionFactory factory;

    private final JmsTemplate jms = new JmsTemplate(factory);
    private final String queue = UUID.randomUUID().toString();

    @BeforeAll
    static void startApplication() throws Exception {
        context = StarterTest.start(StarterTest.Bank.class, "assent.nodes=" + World.NODES, "spring.artemis.mode=native",
                "spring.artemis.broker-url=" + World.broker(), "logging.level.assent.jta=warn",
                "assent.datasources.bank-a.url=" + World.POSTGRESQL, "assent.datasources.bank-a.username=assent",
                "assent.datasources.bank-a.password=" + World.PASSWORD, "assent.datasources.bank-a.primary=true",
                "assent.datasources.bank-b.url=" + World.MARIADB, "assent.datasources.bank-b.username=assent",
                "assent.datasources.bank-b.password=" + World.PASSWORD);
        factory = context.getBean(JmsTemplate.class).getConnectionFactory();
    }

    @AfterAll
    static void stopApplication() {
        context.close();
    }

    /** The queue keeps its order, so a further message marks its end. */
    private void assertQueued(String... texts) {
        jms.convertAndSend(queue, "end");
        jms.setReceiveTimeout(90_000);
        for (String text : texts) {
            assertEquals(text, jms.receiveAndConvert(queue));
        }
        assertEquals("end", jms.receiveAndConvert(queue));
    }

    @Test
    void aTransactedListenerThatFailsGetsItsMessageAgain() throws Exception {
        AtomicInteger deliveries = new AtomicInteger();
        DefaultMessageListenerContainer container = new DefaultMessageListenerContainer();
        container.setConnectionFactory(factory);
        container.setDestinationName(queue);
        container.setSessionTransacted(true);
        container.setErrorHandler(error -> { });
        container.setMessageListener((MessageListener) message -> assertTrue(1 / deliveries.getAndIncrement() > 0));
        container.afterPropertiesSet();
        container.start();
        jms.convertAndSend(queue, "order");
        World.await("it is delivered again", () -> deliveries.get() == 2);
        container.shutdown();
    }

    @ParameterizedTest
    @ValueSource(ints = {Session.CLIENT_ACKNOWLEDGE, Session.SESSION_TRANSACTED})
    void aMessageThatIsNotAcknowledgedStays(int mode) throws Exception {
        jms.convertAndSend(queue, "order");
        try (Connection connection = factory.createConnection()) {
            connection.start();
            Session session = connection.createSession(mode);
            assertEquals("order", session.createConsumer(session.createQueue(queue)).receive(90_000).getBody(String.class));
        }
        try (JMSContext other = factory.createContext(mode)) {
            assertEquals("order", other.createConsumer(other.createQueue(queue)).receive(90_000).getBody(String.class));
        }
        assertQueued("order");
    }

    @Test
    void onlyALocalCommitSends() throws Exception {
        TransactionTemplate local = new TransactionTemplate(new JmsTransactionManager(factory));
        assertThrows(ArithmeticException.class, () -> local.executeWithoutResult(status -> {
            jms.convertAndSend(queue, "rolled back");
            throw new ArithmeticException();
        }));
        local.executeWithoutResult(status -> jms.convertAndSend(queue, "committed"));
        try (JMSContext left = factory.createContext(Session.SESSION_TRANSACTED)) {
            left.createProducer().send(left.createQueue(queue), "left");
        }
        assertQueued("committed");
    }

    /** Those of ActiveMQ Classic give a session that is not transacted, whatever mode is requested. */
    @Test
    void connectionsWithoutLocalTransactionsRefuseASessionThatWouldLoseItsMessage() throws Exception {
        try (AssentJta jta = new AssentJta(World.CLIENT, Duration.ofMinutes(2), Duration.ofHours(1));
                ActiveMQXAConnectionFactory broker = new ActiveMQXAConnectionFactory(World.broker()) {
                    @Override
                    public XAConnection createXAConnection() throws JMSException {
                        XAConnection real = super.createXAConnection();
                        return Jdbc.createProxy(XAConnection.class, (self, method, args) -> method.getName()
                                .equals("createSession") ? real.createSession() : Jdbc.forward(real, method, args));
                    }
                };
                Connection connection = AssentJms.connectionFactory(jta, "jms", broker).createConnection()) {
            for (int mode : new int[] {Session.SESSION_TRANSACTED, Session.CLIENT_ACKNOWLEDGE}) {
                String refusal = assertThrows(JMSException.class, () -> connection.createSession(mode)).getMessage();
                assertTrue(refusal.contains("Give the listener the JTA transaction manager"), refusal);
            }
        }
    }

    @Test
    void aRefusedRollbackOfAnEnlistedSessionPreventsTheCommit() throws Exception {
        AssentJta jta = context.getBean(AssentJta.class);
        jta.begin();
        jms.convertAndSend(queue, "withdrawn");
        jms.execute(session -> {
            JmsUtils.rollbackIfNecessary(session);
            return null;
        });
        assertThrows(RollbackException.class, jta::commit);
        assertQueued();
    }

    @Test
    void aSessionThatPrecedesItsTransactionTakesNoPartInIt() throws Exception {
        AssentJta jta = context.getBean(AssentJta.class);
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession();
            MessageProducer producer = session.createProducer(session.createQueue(queue));
            producer.send(session.createTextMessage("before"));
            jta.begin();
            jms.convertAndSend(queue, "joined");
            producer.send(session.createTextMessage("apart"));
            jta.rollback();
        }
        assertQueued("before", "apart");
    }

    /** Its own manager runs no round of recovery, and that of the application needs two, which take 10 seconds. */
    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void theMessageOfAJoinedRequestFollowsTheDecision(boolean commits) throws Exception {
        int account = World.openAccount(World.POSTGRESQL);
        try (AssentJta jta = new AssentJta(World.CLIENT, Duration.ofMinutes(2), Duration.ofHours(1));
                ActiveMQXAConnectionFactory broker = new ActiveMQXAConnectionFactory(World.broker())) {
            JmsTemplate joined = new JmsTemplate(AssentJms.connectionFactory(jta, "jms", broker));
            AssentPropagation propagation = new AssentPropagation(jta, List.of("k".repeat(32)));
            jta.begin();
            String xid = jta.getTransactionKey();
            World.add(jta.dataSource("bank-a", World.xa(World.POSTGRESQL), 1), account, 1);
            AssentPropagation.Call call = propagation.beginCall("POST", URI.create("http://shop/orders"));
            Transaction caller = jta.suspend();
            AssentPropagation.Joined request = propagation.join(call.headers()::get, "POST", List.of("/orders"));
            String nested = jta.getTransactionKey();
            joined.convertAndSend(queue, "order");
            request.vote();
            jta.resume(caller);
            call.end(200, Map.of(AssentPropagation.VOTE_HEADER, request.voteHeader())::get);
            if (commits) {
                jta.commit();
                assertEquals("COMMITTED", World.CLIENT.status(nested).status());
            } else {
                jta.rollback();
            }
            assertEquals(commits ? "COMMITTED" : "ROLLED_BACK", World.awaitEnd(World.CLIENT, xid));
        }
        assertQueued(commits ? new String[] {"order"} : new String[0]);
    }
}
