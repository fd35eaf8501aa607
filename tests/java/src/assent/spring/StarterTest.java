package assent.spring;

import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.AssentClient;
import assent.jta.AssentJta;
import assent.test.World;
import io.micrometer.core.instrument.MeterRegistry;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import jakarta.persistence.PersistenceContext;
import jakarta.persistence.Table;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** An application that has only properties: JPA on PostgreSQL, JdbcTemplate on MariaDB and H2, and JMS. */
class StarterTest {
    private static ConfigurableApplicationContext context;
    private static Bank bank;

    private final int account = World.openAccount(POSTGRESQL, MARIADB);

    @Entity
    @Table(name = "account")
    static class Account {
        @Id
        int id;
        long balance;
    }

    @EnableAutoConfiguration
    static class Bank {
        @PersistenceContext
        EntityManager entities;
        @Autowired
        @Qualifier("bank-b")
        DataSource b;

        @Transactional
        public void transfer(int account, Runnable more) {
            entities.find(Account.class, account).balance -= 5; // written by Hibernate's synchronization
            World.add(b, account, 5);
            more.run();
        }

        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void transferApart(int account) {
            transfer(account, () -> { });
        }

        @Transactional(timeout = 1)
        public void runBriefly(Runnable work) {
            work.run();
        }
    }

    @ImportAutoConfiguration(AssentAutoConfiguration.class)
    static class Bare {
    }

    static ConfigurableApplicationContext start(Class<?> source, String... properties) {
        return new SpringApplicationBuilder(source).properties("spring.main.banner-mode=off").properties(properties).run();
    }

    @BeforeAll
    static void startBank() throws Exception {
        List<String> properties = new ArrayList<>(List.of("assent.nodes=" + World.NODES, "spring.artemis.mode=native",
                "spring.transaction.default-timeout=90s", "assent.datasources.bank-a.primary=true",
                "spring.artemis.broker-url=" + World.broker()));
        Map.of("bank-a", POSTGRESQL, "bank-b", MARIADB, "h2", World.h2()).forEach((name, url) -> {
            String prefix = "assent.datasources." + name;
            properties.addAll(List.of(prefix + ".url=" + url, prefix + ".username=assent", prefix + ".password="
                    + World.PASSWORD));
        });
        context = start(Bank.class, properties.toArray(String[]::new));
        bank = context.getBean(Bank.class);
    }

    @AfterAll
    static void stopBank() {
        context.close();
    }

    private static void fail() {
        throw new ArithmeticException();
    }

    @Test
    void aTransactedJmsTemplateReportsTheCommit() throws Exception {
        JmsTemplate jms = new JmsTemplate(context.getBean(JmsTemplate.class).getConnectionFactory());
        jms.setSessionTransacted(true);
        assertThrows(ArithmeticException.class, () -> bank.transfer(account, () -> {
            jms.convertAndSend("transacted", "first");
            fail();
        }));
        bank.transfer(account, () -> jms.convertAndSend("transacted", "second"));
        assertEquals(List.of(-5L, 5L), World.balances(account));
        assertEquals("second", context.getBean(JmsTemplate.class).receiveAndConvert("transacted"));
    }

    @Test
    void fourResourcesCommitOrRollBackTogether() throws Exception {
        int third = World.openAccount(World.h2());
        JmsTemplate jms = context.getBean(JmsTemplate.class);
        List<Object> seen = new ArrayList<>();
        Runnable more = () -> {
            World.add(context.getBean("h2", DataSource.class), third, 1);
            jms.convertAndSend("receipts", context.getBean(AssentJta.class).getTransactionKey());
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int status) {
                    seen.add(status);
                }
            });
        };
        assertThrows(ArithmeticException.class, () -> bank.transfer(account, () -> {
            more.run();
            fail();
        }));
        bank.transfer(account, more);
        assertEquals(List.of(-5L, 5L), World.balances(account));
        assertEquals(1, World.balance(World.h2(), third));
        assertEquals(List.of(TransactionSynchronization.STATUS_ROLLED_BACK, TransactionSynchronization.STATUS_COMMITTED), seen);
        assertThrows(ArithmeticException.class, () -> bank.transfer(account, () -> {
            jms.receive("receipts"); // the rollback puts it back
            fail();
        }));
        String xid = (String) jms.receiveAndConvert("receipts");
        assertEquals("COMMITTED", World.awaitEnd(World.CLIENT, xid));
        assertEquals(4, World.CLIENT.get("/transaction/" + xid).path("branches").size());
        MeterRegistry meters = context.getBean(MeterRegistry.class);
        assertTrue(meters.get("assent.jta.transactions").tag("outcome", "committed").functionTimer().count() > 0);
        assertEquals(10, meters.get("assent.connections.max").tag("resource", "h2").gauge().value());
    }

    @Test
    void requiresNewSurvivesTheOuterRollback() throws Exception {
        int inner = World.openAccount(POSTGRESQL, MARIADB);
        assertThrows(ArithmeticException.class, () -> bank.transfer(account, () -> {
            bank.transferApart(inner);
            World.add(context.getBean("bank-b", DataSource.class), account, 1);
            fail();
        }));
        assertEquals(List.of(0L, 0L), World.balances(account));
        assertEquals(List.of(-5L, 5L), World.balances(inner));
    }

    @Test
    void aCaughtExceptionOfAnInnerMethodLeavesRollbackOnly() throws Exception {
        assertThrows(UnexpectedRollbackException.class, () -> bank.transfer(account,
                () -> assertThrows(ArithmeticException.class, () -> bank.transfer(account, StarterTest::fail))));
        assertEquals(List.of(0L, 0L), World.balances(account));
    }

    @Test
    void theTimeoutOfTheAnnotationApplies() {
        AssentJta jta = context.getBean(AssentJta.class);
        assertThrows(UnexpectedRollbackException.class, () -> bank.runBriefly(() -> {
            for (long end = System.nanoTime() + 30_000_000_000L; !jta.getRollbackOnly() && System.nanoTime() < end;) {
                LockSupport.parkNanos(50_000_000);
            }
        }));
    }

    @Test
    void springsOwnSettingsApplyToTheManager() {
        assertEquals(90, context.getBean(AssentTransactionManager.class).getDefaultTimeout());
    }

    @Test
    void withoutDataSourcesThereIsOnlyAClient() {
        try (ConfigurableApplicationContext bare = start(Bare.class, "assent.nodes=" + World.NODES, "assent.namespace=n")) {
            assertEquals("n", bare.getBean(AssentClient.class).namespace());
            assertFalse(bare.containsBean("transactionManager"));
        }
    }

    @Test
    void aMisspeltPropertyIsNamed() {
        Exception e = assertThrows(Exception.class, () -> start(Bare.class, "assent.nodes=a:1", "assent.namspace=n"));
        assertTrue(NestedExceptionUtils.getMostSpecificCause(e).getMessage().contains("assent.namspace"), e.toString());
    }
}
