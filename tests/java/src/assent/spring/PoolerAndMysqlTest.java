package assent.spring;

import static assent.test.World.CLIENT;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import assent.client.Guard;
import assent.jta.AssentJta;
import assent.test.LossyProxy;
import assent.test.LossyProxy.Fault;
import assent.test.World;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Transfers from PostgreSQL behind PgBouncer to MySQL, with MySQL's driver and with MariaDB's. */
@EnabledIfEnvironmentVariable(named = "TEST_MYSQL_PORT", matches = ".+")
class PoolerAndMysqlTest {
    private static final String POOLER_ADDRESS = "127.0.0.1:" + System.getenv("TEST_POOLER_PORT");
    private static final String MYSQL_ADDRESS = "127.0.0.1:" + System.getenv("TEST_MYSQL_PORT");
    static final String POOLED = "jdbc:postgresql://" + POOLER_ADDRESS + "/pooled?prepareThreshold=0";
    private static final String MYSQL = "jdbc:mysql://" + MYSQL_ADDRESS + "/bank?allowPublicKeyRetrieval=true";

    private final int account = World.openAccount(POOLED, MYSQL);
    private AssentJta jta;
    private DataSource pooled;
    private DataSource mysql;

    static List<String> drivers() {
        return List.of(MYSQL, MYSQL.replace("jdbc:mysql", "jdbc:mariadb"));
    }

    @BeforeAll
    static void register() throws Exception {
        for (String url : List.of(POOLED, MYSQL)) {
            World.await(url + " answers", () -> {
                try {
                    return World.sql(url).queryForObject("select true", Boolean.class);
                } catch (DataAccessException e) {
                    return false;
                }
            });
            Guard.unsigned(World.plain(url)).createTable();
        }
        String password = CLIENT.get("/resource/bank-a").path("passwordFile").asText();
        CLIENT.post("/resource/pooled", Map.of("kind", "postgresql", "address", POOLER_ADDRESS, "database", "pooled",
                "user", "assent", "passwordFile", password));
        CLIENT.post("/resource/mysql", Map.of("kind", "mysql", "address", MYSQL_ADDRESS, "database", "bank",
                "user", "assent", "passwordFile", password));
    }

    /** Pools of one connection, so that a session that is left unusable fails the next transaction. */
    private ConfigurableApplicationContext start(String nodes, String mysqlUrl) {
        String a = "assent.datasources.pooled.";
        String b = "assent.datasources.mysql.";
        ConfigurableApplicationContext context = StarterTest.start(StarterTest.Bare.class, "assent.nodes=" + nodes,
                a + "url=" + POOLED, a + "username=assent", a + "max-connections=1",
                b + "url=" + mysqlUrl, b + "username=assent", b + "password=" + World.PASSWORD, b + "max-connections=1");
        jta = context.getBean(AssentJta.class);
        pooled = context.getBean("pooled", DataSource.class);
        mysql = context.getBean("mysql", DataSource.class);
        return context;
    }

    private String beginTransfer() throws Exception {
        jta.begin();
        World.add(pooled, account, -1);
        World.add(mysql, account, 1);
        return jta.getTransactionKey();
    }

    private void assertMoved(long amount) {
        assertEquals(List.of(-amount, amount), List.of(World.balance(POOLED, account), World.balance(MYSQL, account)));
        assertEquals(List.of(), World.sql(POOLED).queryForList("select gid from pg_prepared_xacts"));
        assertEquals(List.of(), World.sql(MYSQL).queryForList("xa recover"));
    }

    @Test
    void idsAndMessagesDoNotDependOnTheCharacterSetOfTheConnection() throws Exception {
        DataSource latin = World.plain(MYSQL + "&characterEncoding=latin1");
        List<String> handled = new ArrayList<>();
        for (String id : List.of("订单", "退款", "订单")) {
            Guard.unsigned(latin).consume("billing-" + account, id, (connection, call) -> {
                World.add(latin, account, 0);
                handled.add(id);
            });
        }
        assertEquals(List.of("订单", "退款"), handled);
        Outbox outbox = new Outbox(CLIENT, "mysql", latin);
        String xid = new TransactionTemplate(new JdbcTransactionManager(latin))
                .execute(status -> outbox.send("topic://nobody", "订单", "Łukasz"));
        assertEquals(List.of("订单 \"Łukasz\""), World.sql(MYSQL).queryForList(
                "select concat(ordering_key, ' ', payload) from assent_outbox where xid = ?", String.class, xid));
    }

    @ParameterizedTest
    @MethodSource("drivers")
    void commitsAndRollsBack(String url) throws Exception {
        try (ConfigurableApplicationContext context = start(World.NODES, url)) {
            beginTransfer();
            jta.rollback();
            beginTransfer();
            assertThrows(DataAccessException.class, () -> new JdbcTemplate(pooled).execute("select 1 / 0"));
            assertThrows(RollbackException.class, jta::commit);
            for (DataSource alone : List.of(pooled, mysql)) {
                jta.begin();
                World.add(alone, account, alone == pooled ? -10 : 10);
                jta.commit();
            }
            String[] xids = new String[7]; // pgjdbc would name a statement at its fifth use
            for (int i = 0; i < xids.length; i++) {
                xids[i] = beginTransfer();
                jta.commit();
            }
            for (String xid : xids) {
                assertEquals("COMMITTED", World.awaitEnd(CLIENT, xid));
            }
            assertMoved(17);
        }
    }

    @ParameterizedTest
    @MethodSource("drivers")
    void theLeaderFinishesTheBranchesAfterAnUnknownOutcome(String url) throws Exception {
        try (LossyProxy proxy = new LossyProxy("/transaction/commit", Fault.LOSE_RESPONSE, Fault.FORBID, Fault.LOSE_REQUEST,
                Fault.FORBID); ConfigurableApplicationContext context = start(proxy.address(), url)) {
            String arrived = beginTransfer();
            assertThrows(SystemException.class, jta::commit);
            assertEquals("COMMITTED", World.awaitEnd(CLIENT, arrived));
            String lost = beginTransfer();
            assertThrows(SystemException.class, jta::commit);
            CLIENT.post("/transaction/rollback", Map.of("xid", lost));
            assertEquals("ROLLED_BACK", World.awaitEnd(CLIENT, lost));
            assertMoved(1);
        }
    }

    @ParameterizedTest
    @MethodSource("drivers")
    void theLeaderFindsTheGuardRowsIfTheEndIsNotReported(String url) throws Exception {
        try (LossyProxy proxy = new LossyProxy("/transaction/finished", Fault.FORBID);
                ConfigurableApplicationContext context = start(proxy.address(), url)) {
            String xid = beginTransfer();
            jta.commit();
            assertEquals("COMMITTED", World.awaitEnd(CLIENT, xid));
            assertMoved(1);
        }
    }
}
