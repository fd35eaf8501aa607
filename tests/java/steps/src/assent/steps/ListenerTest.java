package assent.steps;

import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.Guard;
import assent.client.OutcomeUnknownException;
import assent.client.Step;
import assent.client.internal.Warnings;
import assent.jta.AssentJta;
import assent.jta.internal.Jdbc;
import jakarta.persistence.EntityManager;
import java.lang.reflect.Field;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.FutureTask;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;

/** The guard in an application that receives messages and has no servlet. */
class ListenerTest {
    private static final String CREDIT = "update account set balance = balance + 1 where id = ?";

    @EnableAutoConfiguration
    static class Listener implements DisposableBean {
        private final JdbcTemplate jdbc;
        private final TransactionTemplate transaction;
        private Guard.Effect lastEffect;

        Listener(JdbcTemplate jdbc, TransactionTemplate transaction) throws SQLException {
            this.jdbc = jdbc;
            this.transaction = transaction;
            Guard.unsigned(jdbc.getDataSource()).createTable();
        }

        void consume(Guard.Effect effect) throws SQLException {
            Guard.unsigned(jdbc.getDataSource()).consume("credits", UUID.randomUUID().toString(), effect);
        }

        void creditInOwnTransaction(int account) {
            transaction.executeWithoutResult(status -> Shop.run(() -> {
                Guard.consume(DataSourceUtils.getConnection(jdbc.getDataSource()), "credits", UUID.randomUUID().toString());
                jdbc.update(CREDIT, account);
            }));
        }

        @Override
        public void destroy() throws SQLException {
            if (lastEffect != null) {
                consume(lastEffect);
            }
        }
    }

    private static ConfigurableApplicationContext start(String setting) {
        return new SpringApplicationBuilder(Listener.class)
                .properties(Service.DIAGNOSTICS).web(WebApplicationType.NONE)
                .properties("assent.nodes=" + Service.NODES, "spring.datasource.url=" + POSTGRESQL, setting).run();
    }

    @ParameterizedTest
    @CsvSource({"0, assent.refused=closed-sessions", "1, assent.refused=closed-sessions", "1, assent.strict=all"})
    void aChangeInAnotherPersistenceUnitIsReported(int amount, String setting) throws Exception {
        int account = openAccount(POSTGRESQL);
        LocalContainerEntityManagerFactoryBean second = new LocalContainerEntityManagerFactoryBean();
        try (ConfigurableApplicationContext context = start(setting)) {
            second.setDataSource(context.getBean(DataSource.class));
            second.setManagedTypes(PersistenceManagedTypes.of(Shop.Account.class.getName()));
            second.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
            second.afterPropertiesSet();
            EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(second.getObject());
            Listener listener = context.getBean(Listener.class);
            Guard.Effect effect = (connection, call) -> {
                entities.find(Shop.Account.class, account).balance += amount;
                listener.jdbc.update(CREDIT, account);
            };
            if (amount > 0 && setting.contains("refused")) {
                assertTrue(assertThrows(SQLException.class, () -> listener.consume(effect)).getMessage()
                        .contains("another persistence unit"));
                assertEquals(0, readBalance(POSTGRESQL, account));
            } else {
                assertEquals(amount, Findings.collect(() -> listener.consume(effect)).size());
                assertEquals(1, readBalance(POSTGRESQL, account));
            }
        } finally {
            second.destroy();
        }
    }

    @Test
    void aMissingGuardRowIsReported() throws Exception {
        Service.connect(POSTGRESQL).execute("create schema without_messages");
        Guard guard = Guard.unsigned(new DriverManagerDataSource(POSTGRESQL + "&currentSchema=without_messages"));
        guard.createTable();
        Map.of("compensate ", "", "compensate SUCCESS", "00", "query ", "")
                .forEach((call, text) -> {
                    Map<String, String> headers = Map.of("Assent-Xid", UUID.randomUUID().toString(), "Assent-Branch", "00",
                            "Assent-Op", call.split(" ")[0], "Assent-Action", call.split(" ", -1)[1]);
                    List<String> warnings = collectWarnings("assent.client", "",
                            () -> guard.handle("POST", "/", headers::get, null, (connection, same) -> { }));
                    assertEquals(text.isEmpty() ? List.of() : List.of(true),
                            warnings.stream().map(each -> each.contains(text)).toList(), call);
                });
    }

    static void forgetWarnings() throws ReflectiveOperationException {
        Field warned = Warnings.class.getDeclaredField("logged");
        warned.setAccessible(true);
        ((Set<?>) warned.get(Warnings.CLIENT)).clear();
    }

    @Test
    void aLoopOverNamesMayBeResumedByARedelivery() throws Exception {
        Guard guard = Guard.unsigned(new DriverManagerDataSource(POSTGRESQL));
        guard.createTable();
        String id = UUID.randomUUID().toString();
        assertEquals(List.of(), collectWarnings("assent.client", "", () -> {
            for (List<String> names : List.of(List.of("credit"), List.of("credit", "levy"))) {
                String header = new String(id);
                for (String name : names) {
                    guard.consumeMessage(name, any -> header, (connection, call) -> { });
                }
            }
        }));
    }

    @ParameterizedTest
    @CsvSource({"message, is sent although", "rollback, is not sent although"})
    void aQueryThatContradictsTheLocalTransactionIsAnError(String decision, String text) throws Exception {
        Guard guard = Guard.unsigned(new DriverManagerDataSource(POSTGRESQL));
        guard.createTable();
        String xid = UUID.randomUUID().toString();
        String url = "http://127.0.0.1:1/";
        assertTrue(assertThrows(OutcomeUnknownException.class, () -> Service.CLIENT.message(xid).option("delayMs", 3_600_000)
                .step(Step.of("credit", url, 1)).submitWith(guard, url, (connection, call) -> {
                    Service.CLIENT.post("/transaction/" + decision, Map.of("xid", xid)); // as after the query's response
                    if (decision.equals("message")) {
                        throw new ArithmeticException();
                    }
                })).getMessage().contains(text));
    }

    /** {@code later} says whether the database can be reached after the commit. */
    @ParameterizedTest
    @CsvSource({"true, true, COMMITTING", "false, true, ROLLED_BACK", "true, false, "})
    void aSenderWhoseCommitFailsGetsItsOutcome(boolean commits, boolean later, String status) throws Exception {
        Guard.unsigned(new DriverManagerDataSource(POSTGRESQL)).createTable();
        boolean[] hasFailed = {false};
        Guard guard = Guard.unsigned(new DriverManagerDataSource(POSTGRESQL) {
            @Override
            public Connection getConnection() throws SQLException {
                if (hasFailed[0] && !later) {
                    throw new SQLException("refused", "08001");
                }
                Connection connection = super.getConnection();
                return hasFailed[0] ? connection : Jdbc.createProxy(Connection.class, (self, method, args) -> {
                    hasFailed[0] |= method.getName().equals("commit");
                    Object result = !hasFailed[0] || commits ? Jdbc.forward(connection, method, args) : null;
                    if (hasFailed[0]) {
                        connection.close();
                        throw new SQLException("lost", "08006");
                    }
                    return result;
                });
            }
        });
        String xid = UUID.randomUUID().toString();
        String url = "http://127.0.0.1:1/";
        Executable send = () -> Service.CLIENT.message(xid).option("delayMs", 3_600_000).step(Step.of("credit", url, 1))
                .submitWith(guard, url, (connection, call) -> { });
        if (!later) {
            assertThrows(OutcomeUnknownException.class, send);
            return;
        } else if (commits) {
            assertDoesNotThrow(send);
        } else {
            assertThrows(SQLException.class, send);
        }
        assertEquals(status, Service.CLIENT.status(xid).status());
    }

    @ParameterizedTest
    @CsvSource({"InnoDB, false", "MyISAM, true"})
    void aWriteThatOutlivesAFailedEffectIsReported(String engine, boolean warns) throws Exception {
        Service.connect(Service.MARIADB).execute("create or replace table scratch (n int) engine = " + engine);
        try (ConfigurableApplicationContext context = start("spring.datasource.url=" + Service.MARIADB)) {
            Guard guard = Guard.unsigned(context.getBean(DataSource.class));
            guard.createTable();
            forgetWarnings();
            assertEquals(warns, collectWarnings("assent.client", "A failed effect", () -> assertThrows(ArithmeticException.class,
                    () -> guard.consumeMessage("credits", any -> "" + UUID.randomUUID(), (connection, call) -> {
                        context.getBean(JdbcTemplate.class).update("insert into scratch values (1)");
                        throw new ArithmeticException();
                    }))).size() == 1);
        } finally {
            Service.connect(Service.MARIADB).execute("drop table scratch");
        }
    }

    static class Declines {
        @Transactional(noRollbackFor = ArithmeticException.class)
        public void run(Runnable work) {
            work.run();
        }

        @Transactional(noRollbackFor = ArithmeticException.class, propagation = Propagation.REQUIRES_NEW)
        public void runApart(Runnable work) {
            work.run();
        }
    }

    @Test
    void aTransactionThatIsOpenAtTheEndIsReported() throws Exception {
        for (int leaks = 0; leaks < 2; leaks++) {
            ConfigurableApplicationContext context = start("assent.datasource-resource=bank-a");
            Thread worker = new Thread(leaks == 0 ? null : () -> Shop.run(context.getBean(AssentJta.class)::begin));
            worker.start();
            worker.join();
            assertEquals(leaks, collectWarnings("assent.jta", "The transaction manager closes", context::close).size());
        }
    }

    @Test
    void aLazyProxyLendsTheGuardsOwnConnection() {
        int account = openAccount(POSTGRESQL);
        try (ConfigurableApplicationContext context = start("assent.strict=all")) {
            DataSource lazy = new LazyConnectionDataSourceProxy(context.getBean(DataSource.class));
            assertEquals(List.of(), Findings.collect(() -> Guard.unsigned(lazy).consume("credits",
                    UUID.randomUUID().toString(), (connection, call) -> new JdbcTemplate(lazy).update(CREDIT, account))));
        }
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    @Test
    void theFirstCallMayComeWhileALazyContextCloses() {
        int account = openAccount(POSTGRESQL);
        try (ConfigurableApplicationContext context = start("spring.main.lazy-initialization=true")) {
            Listener listener = context.getBean(Listener.class);
            listener.lastEffect = (connection, call) -> listener.jdbc.update(CREDIT, account);
        }
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    /** The first thread leaves a transaction whose outcome is unknown, so that the second could be its worker. */
    @Test
    void aThreadThatEntersTheGuardItselfIsNoWorker() {
        int account = openAccount(POSTGRESQL);
        try (ConfigurableApplicationContext context = start("assent.strict=all")) {
            assertEquals(List.of(), Findings.collect(() -> {
                for (int i = 0; i < 2; i++) {
                    FutureTask<Void> task = new FutureTask<>(
                            () -> context.getBean(Listener.class).creditInOwnTransaction(account), null);
                    new Thread(task).start();
                    task.get();
                }
            }));
        }
        assertEquals(2, readBalance(POSTGRESQL, account));
    }
}
