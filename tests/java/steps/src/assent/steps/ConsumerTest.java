package assent.steps;

import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.Guard;
import assent.steps.Shop.Code;
import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceContext;
import java.io.IOException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.MethodInvoker;

/** A consumer whose guard row and work would not commit together is reported, and a correct one is not. */
class ConsumerTest {
    private static final String CREDIT = "update account set balance = balance + 1 where id = ?";
    private static final String REFUSED =
            "assent.refused=checked-exceptions,empty-effects,listener-writes,shared-guards,locks,caught-errors,cleared-entities";

    record Late(int account) {
    }

    record Separate(int account) {
    }

    @EnableAutoConfiguration
    static class Consumer {
        private final JdbcTemplate jdbc;
        private final ApplicationEventPublisher events;
        private final Guard guard;
        @PersistenceContext
        private EntityManager entities;

        Consumer(JdbcTemplate jdbc, ApplicationEventPublisher events) throws SQLException {
            this.jdbc = jdbc;
            this.events = events;
            this.guard = Guard.unsigned(jdbc.getDataSource());
            guard.createTable();
        }

        public void credit(int account) {
            jdbc.update(CREDIT, account);
        }

        public void creditEntity(int account) {
            entities.find(Shop.Account.class, account).balance++;
        }

        public void run(String sql) {
            jdbc.update(sql);
        }

        @Transactional
        public void creditAndClear(int account, String way) {
            Shop.Account entity = entities.find(Shop.Account.class, account);
            entity.balance++;
            if (way.equals("flush")) {
                entities.flush();
                entities.refresh(entity);
            } else if (way.equals("refresh")) {
                entities.refresh(entity);
            } else if (way.equals("detach")) {
                entities.detach(entity);
            }
            entities.clear();
        }

        @Transactional
        public void creditUnwritten(int account, int amount, boolean isManual) {
            Session session = entities.unwrap(Session.class);
            session.setDefaultReadOnly(!isManual);
            session.setHibernateFlushMode(isManual ? FlushMode.MANUAL : FlushMode.AUTO);
            entities.find(Shop.Account.class, account).balance += amount;
        }

        public void undo(Code work) throws Exception {
            Connection connection = DataSourceUtils.getConnection(jdbc.getDataSource());
            Savepoint savepoint = connection.setSavepoint();
            work.run();
            connection.rollback(savepoint);
        }

        @Transactional
        public void consumeInSavepoint(Code afterwards) throws Exception {
            undo(() -> Guard.consume(DataSourceUtils.getConnection(jdbc.getDataSource()), "credits", createId()));
            afterwards.run();
        }

        @Transactional
        public void consumeInBatch(int account, boolean clears) throws Exception {
            Connection connection = DataSourceUtils.getConnection(jdbc.getDataSource());
            try (Statement batch = connection.createStatement()) {
                for (boolean fails : List.of(true, false)) {
                    Savepoint savepoint = connection.setSavepoint();
                    Guard.consume(connection, "credits", createId());
                    batch.addBatch("update account set balance = balance + 1 where id = " + account);
                    if (fails) {
                        connection.rollback(savepoint);
                    }
                    if (fails && clears) {
                        batch.clearBatch();
                    }
                }
                batch.executeBatch();
            }
        }

        @Transactional
        public void consumeAndFail(String sql) throws Exception {
            Guard.consume(DataSourceUtils.getConnection(jdbc.getDataSource()), "credits", createId());
            jdbc.execute(sql);
            throw new ArithmeticException();
        }

        /** On MariaDB, a rollback by the driver's own statement stands for a deadlock at a later row. */
        @Transactional
        public void consumeAndFailToFetch(Code work, boolean isPostgresql) throws Exception {
            Connection connection = DataSourceUtils.getConnection(jdbc.getDataSource());
            Guard.consume(connection, "credits", createId());
            work.run();
            try (Statement statement = connection.createStatement()) {
                statement.setFetchSize(1);
                if (isPostgresql) {
                    ResultSet rows = statement.executeQuery("select 1 / (2 - n) from generate_series(1, 2) n");
                    assertThrows(SQLException.class, () -> List.of(rows.next(), rows.next()));
                } else {
                    statement.executeQuery("select 1").close();
                    statement.unwrap(Statement.class).execute("rollback");
                }
            }
        }

        @Transactional
        public void consumeAndFailInDriver(Code work) throws Exception {
            Connection connection = DataSourceUtils.getConnection(jdbc.getDataSource());
            Guard.consume(connection, "credits", createId());
            work.run();
            assertThrows(SQLException.class, () -> connection.unwrap(Connection.class).createStatement().execute("missing"));
        }

        public void rollBack() throws SQLException {
            DataSourceUtils.getConnection(jdbc.getDataSource()).rollback();
        }

        public void publish(Object event) {
            events.publishEvent(event);
        }

        public boolean consume(String id, Code effect, Code afterwards) throws Exception {
            boolean isFirst = guard.consume("credits", id, (connection, call) -> Shop.run(effect));
            afterwards.run();
            return isFirst;
        }

        /** Other callers than a listener pass no id. */
        @Transactional
        public boolean book(String id, int account, boolean asEntity, boolean always) throws SQLException {
            if (id != null && !Guard.consume(DataSourceUtils.getConnection(jdbc.getDataSource()), "credits", id) && !always) {
                return false;
            }
            if (asEntity) {
                creditEntity(account);
            } else {
                credit(account);
            }
            return true;
        }

        public void consumeLines(String id, int... accounts) throws SQLException {
            for (int account : accounts) {
                guard.consume("credits", id, (connection, call) -> credit(account));
            }
        }

        public void consumeWithoutSpring(String id, int account, boolean onOwnConnection) throws SQLException {
            try (Connection connection = jdbc.getDataSource().getConnection()) {
                connection.setAutoCommit(false);
                if (Guard.consume(connection, "credits", id)) {
                    (onOwnConnection ? new JdbcTemplate(new SingleConnectionDataSource(connection, true)) : jdbc)
                            .update(CREDIT, account);
                }
                connection.commit();
            }
        }

        /** Each action is "credit", "lookup" or a method of the connection. */
        public void consumeByHand(int account, String actions) throws SQLException {
            try (Connection connection = jdbc.getDataSource().getConnection()) {
                connection.setAutoCommit(false);
                Guard.consume(connection, "credits", createId());
                for (String action : actions.split(" ")) {
                    switch (action) {
                        case "commit" -> connection.commit();
                        case "rollback" -> connection.rollback();
                        case "lookup" -> {
                            try (Connection other = jdbc.getDataSource().getConnection()) {
                                other.setAutoCommit(false);
                                new JdbcTemplate(new SingleConnectionDataSource(other, true)).execute("select 1");
                                other.commit();
                            }
                        }
                        case "restore" -> connection.setAutoCommit(true);
                        default -> new JdbcTemplate(new SingleConnectionDataSource(connection, true)).update(CREDIT, account);
                    }
                }
            }
        }

        public void afterCommit(Code callback) {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    Shop.run(callback);
                }
            });
        }

        public void consumeOnEarlierConnection(int account) throws SQLException {
            try (Connection earlier = jdbc.getDataSource().getConnection()) {
                guard.consume("credits", createId(), (connection, call) -> {
                    new JdbcTemplate(new SingleConnectionDataSource(earlier, true)).update(CREDIT, account);
                    credit(account);
                });
            }
        }

        public void tryAt(String xid, String path, int account) throws SQLException {
            guard.handle("POST", path, Map.of("Assent-Xid", xid, "Assent-Branch", "debit", "Assent-Op", "try")::get, null,
                    (connection, call) -> credit(account));
        }

        public boolean consumeElsewhere(String id, Code effect) throws SQLException {
            return guard.consume("credits", id, (connection, call) -> Shop.run(effect));
        }

        @Transactional
        public void consumeInOwn(List<String> ids, Code ifAllNew, Code always) throws Exception {
            boolean areNew = true;
            for (String id : ids) {
                areNew &= Guard.consume(DataSourceUtils.getConnection(jdbc.getDataSource()), "credits", id);
            }
            (areNew ? ifAllNew : always).run();
        }

        @Transactional
        public void consumeBatch(Code... items) throws Exception {
            for (Code item : items) {
                if (Guard.consume(DataSourceUtils.getConnection(jdbc.getDataSource()), "credits", createId())) {
                    item.run();
                }
            }
        }

        @Transactional(noRollbackFor = IOException.class)
        public void decline(String id, int account) throws Exception {
            Guard.consume(DataSourceUtils.getConnection(jdbc.getDataSource()), "credits", id);
            credit(account);
            throw new IOException("declined");
        }

        @TransactionalEventListener
        public void creditLate(Late event) {
            creditEntity(event.account);
        }

        @TransactionalEventListener
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void creditSeparately(Separate event) {
            creditEntity(event.account);
        }
    }

    /** One running application. Each listener gets a new thread, which has seen no message. */
    private record Trial(Consumer consumer, String database, boolean refuses) {
        private static final Code NOTHING = () -> { };

        /** Returns the exception, or null. */
        static Throwable deliver(Code listener) throws InterruptedException {
            FutureTask<Void> task = new FutureTask<>(() -> {
                listener.run();
                return null;
            });
            new Thread(task).start();
            try {
                task.get();
                return null;
            } catch (ExecutionException e) {
                return e.getCause();
            }
        }

        void expectSilence(int account, int balance, Code listener) {
            assertEquals(List.of(), Findings.collect(() -> assertEquals(null, deliver(listener))));
            assertEquals(balance, readBalance(database, account));
        }

        void expectReport(String text, Code listener) {
            Throwable[] error = new Throwable[1];
            List<String> warnings = Findings.collect(() -> error[0] = deliver(listener));
            String causes = "";
            for (Throwable each = error[0]; each != null; each = each.getCause()) {
                causes += each.getMessage();
            }
            assertEquals(refuses, causes.contains(text), causes + warnings);
            assertEquals(!refuses, warnings.toString().contains(text), causes + warnings);
        }

        void checkCorrectConsumers() {
            int account = openAccount(database);
            String id = createId();
            List<String> batch = List.of(createId(), createId());
            Code credit = () -> consumer.creditEntity(account);
            expectSilence(account, 2, () -> {
                for (int i = 0; i < 2; i++) {
                    consumer.consume(id, credit, () -> readBalance(database, account));
                    consumer.consumeInOwn(batch, credit, NOTHING);
                }
            });
            expectSilence(account, 4, () -> consumer.consume(createId(), () -> {
                consumer.credit(account);
                consumer.publish(new Separate(account));
            }, NOTHING));
            expectSilence(account, 5, () -> assertThrows(IOException.class, () -> consumer.decline(createId(), account)));
            String again = createId();
            expectSilence(account, 8, () -> {
                for (int i = 0; i < 2; i++) {
                    consumer.consumeWithoutSpring(createId(), account, true);
                    consumer.consumeLines(again, account);
                }
            });
            expectSilence(account, 9, () -> {
                assertThrows(ArithmeticException.class, () -> consumer.consume(createId(), () -> {
                    throw new ArithmeticException();
                }, NOTHING));
                consumer.credit(account); // as a record of that failure
            });
        }

        /** As a scheduler does, one thread runs them all, and no method of the application encloses them. */
        static void runInTurn(Callable<?>... tasks) throws Exception {
            ExecutorService thread = Executors.newSingleThreadExecutor();
            try {
                for (Callable<?> task : tasks) {
                    thread.submit(task).get();
                }
            } finally {
                thread.shutdown();
            }
        }

        void checkOtherCallers() {
            int account = openAccount(database);
            Callable<?> listener = () -> consumer.book(createId(), account, false, false);
            expectSilence(account, 4, () -> runInTurn(listener, () -> consumer.book(null, account, false, false),
                    () -> consumer.book(null, account, true, false), listener));
            MethodInvoker container = new MethodInvoker(); // the listener has left the stack when JPA writes
            container.setTargetObject(consumer);
            container.setTargetMethod("book");
            container.setArguments(createId(), account, true, true);
            Shop.run(container::prepare);
            expectReport("book writes outside", () -> runInTurn(container::invoke, container::invoke));
        }

        /** Both deliveries enter the guard from the same method. */
        void deliverInOwn(String id, Code work, Code always) throws Exception {
            consumer.consumeInOwn(List.of(id), work, always);
        }

        void checkCheckedException() {
            int account = openAccount(database);
            String id = createId();
            expectReport("after a checked exception", () -> deliverInOwn(id, () -> {
                throw new IOException("the rates are unavailable");
            }, NOTHING));
            expectSilence(account, refuses ? 1 : 0, () -> deliverInOwn(id, () -> consumer.credit(account), NOTHING));
        }

        void checkEmptyEffects() {
            int account = openAccount(database);
            expectReport("has changed no row", () -> consumer.consume(createId(), NOTHING, NOTHING));
            expectReport("has changed no row", () -> consumer.consumeElsewhere(createId(), () -> consumer.credit(-1)));
            expectReport("subtracted from no row", () -> consumer.consume(createId(), () -> {
                consumer.credit(account);
                consumer.credit(-1);
            }, NOTHING));
            assertEquals(refuses ? 0 : 1, readBalance(database, account));
        }

        void checkBatch() {
            int account = openAccount(database);
            Code credit = () -> consumer.credit(account);
            Code creditEntity = () -> consumer.creditEntity(account);
            expectSilence(account, 6, () -> {
                consumer.consume(createId(), credit, NOTHING);
                consumer.consumeBatch(credit, credit);
                consumer.consumeBatch(credit, creditEntity, creditEntity);
            });
            for (boolean isRetry : List.of(false, true)) {
                String id = createId();
                assertEquals(isRetry, Findings.collect(() -> deliver(() -> consumer.consumeInOwn(
                        List.of(id, isRetry ? id : new String(id)), NOTHING, credit))).toString().contains("finds its own row"));
            }
        }

        void checkOutsideWrites() {
            int account = openAccount(database);
            Code credit = () -> consumer.credit(account);
            expectReport("consume writes outside", () -> consumer.consume(createId(), credit, credit));
            assertEquals(refuses ? 1 : 2, readBalance(database, account));
            Code creditEntity = () -> consumer.creditEntity(account);
            String id = createId();
            expectReport("consumeInOwn writes outside", () -> {
                deliverInOwn(id, creditEntity, creditEntity);
                deliverInOwn(id, creditEntity, creditEntity);
            });
            assertEquals(refuses ? 2 : 4, readBalance(database, account));
        }

        void checkOtherConnections(boolean hasJta) {
            int account = openAccount(database);
            expectReport("another connection", () -> deliverInOwn(createId(), () -> {
                consumer.credit(account);
                consumer.creditSeparately(new Separate(openAccount(database)));
            }, NOTHING));
            if (!hasJta) {
                expectReport("consumeWithoutSpring writes outside",
                        () -> consumer.consumeWithoutSpring(createId(), account, false));
            }
            assertEquals(refuses ? 0 : hasJta ? 1 : 2, readBalance(database, account));
        }

        void checkEndsByHand() {
            int account = openAccount(database);
            Code credit = () -> consumer.credit(account);
            expectSilence(account, 4, () -> {
                deliverInOwn(createId(), () -> List.of(credit, () -> consumer.afterCommit(NOTHING)).forEach(Shop::run), NOTHING);
                for (String actions : List.of("credit lookup credit commit restore", "credit",
                        "credit rollback restore credit")) {
                    consumer.consumeByHand(account, actions);
                }
            });
        }

        /** The first message makes the library watch the thread's connections, as a listener's container would. */
        void checkLocalTransactions() {
            int account = openAccount(database);
            Code credit = () -> consumer.credit(account);
            expectReport("work of " + Consumer.class.getName() + ".consumeOnEarlierConnection writes", () -> {
                consumer.consume(createId(), credit, NOTHING);
                consumer.consumeOnEarlierConnection(account);
            });
            assertEquals(refuses ? 1 : 3, readBalance(database, account));
            new Trial(consumer, database, false).expectReport("a savepoint has undone", () -> consumer.consume(createId(), () -> {
                credit.run();
                consumer.undo(credit);
            }, NOTHING));
            new Trial(consumer, database, false).expectReport("Connection.rollback()", () -> {
                consumer.consume(createId(), credit, NOTHING);
                deliverInOwn(createId(), () -> List.of(credit, consumer::rollBack, credit).forEach(Shop::run), NOTHING);
            });
            new Trial(consumer, database, false).expectReport("has undone its guard row", () -> {
                consumer.consume(createId(), credit, NOTHING);
                consumer.consumeInSavepoint(credit);
            });
            int batched = openAccount(database);
            expectSilence(batched, 1, () -> consumer.consumeInBatch(batched, true));
            new Trial(consumer, database, false).expectReport("executes a batch", () -> consumer.consumeInBatch(batched, false));
            assertTrue(assertThrows(SQLException.class, () -> Guard.unsigned(new DriverManagerDataSource(database))
                    .consume("credits", createId(), (connection, call) -> connection.close())).getMessage()
                    .contains("has closed the guard's connection"));
            for (String sql : database.equals(MARIADB) ? List.of("update account set balance = 1e30",
                    "insert into account select * from account") : List.<String>of()) {
                Code fail = () -> assertThrows(DataAccessException.class, () -> consumer.run(sql + " where id = " + account));
                for (List<Code> work : List.of(List.of(credit, fail), List.of(fail, credit))) {
                    assertEquals(sql.startsWith("update") && work.get(1) == fail, Findings.collect(() -> deliver(() -> {
                                consumer.consume(createId(), credit, NOTHING);
                                deliverInOwn(createId(), () -> work.forEach(Shop::run), NOTHING);
                            })).toString().contains("the failure of its last write"));
                }
            }
            for (int checks : database.equals(MARIADB) ? List.of(1, 0) : List.<Integer>of()) {
                consumer.run("create or replace table card (id int primary key)");
                assertEquals(checks == 0, Findings.collect(() -> deliver(() -> {
                    consumer.consume(createId(), credit, NOTHING);
                    deliverInOwn(createId(), () -> {
                        credit.run();
                        StepsTest.failInsert(consumer::run, checks);
                    }, NOTHING);
                })).toString().contains("unique_checks"));
            }
            boolean isPostgresql = database.equals(POSTGRESQL);
            if (isPostgresql) {
                String cause = "has caught an SQL error";
                expectReport(cause, () -> {
                    consumer.consume(createId(), credit, NOTHING);
                    consumer.consumeAndFailToFetch(credit, true);
                });
                expectReport(cause, () -> {
                    consumer.consume(createId(), credit, NOTHING);
                    consumer.consumeAndFailInDriver(credit);
                });
            }
            String failure = database.equals(POSTGRESQL) ? "select missing"
                    : "signal sqlstate '40001' set mysql_errno = " + (refuses ? 1213 : 1020); // as after a deadlock or conflict
            if (!isPostgresql && refuses) {
                expectReport("has caught an SQL error", () -> deliverInOwn(createId(), () -> {
                    credit.run();
                    assertThrows(DataAccessException.class, () -> consumer.run("signal sqlstate '25S03'")); // a reconnection
                }, NOTHING));
            }
            expectReport("has caught an SQL error", () -> {
                consumer.consume(createId(), credit, NOTHING);
                deliverInOwn(createId(), () -> {
                    credit.run();
                    assertThrows(DataAccessException.class, () -> consumer.run(failure));
                }, NOTHING);
            });
        }

        void checkClearedEntity() {
            int account = openAccount(database);
            expectSilence(account, 1, () -> consumer.creditAndClear(account, "flush"));
            expectSilence(account, 1, () -> consumer.creditAndClear(account, "detach"));
            for (boolean isManual : List.of(false, true)) {
                expectSilence(account, 1, () -> consumer.creditUnwritten(account, 0, isManual));
                new Trial(consumer, database, false).expectReport(isManual ? "was not flushed" : "loaded as read-only",
                        () -> consumer.creditUnwritten(account, 1, isManual));
            }
            new Trial(consumer, database, false).expectReport("refresh() has dropped",
                    () -> consumer.creditAndClear(account, "refresh"));
            expectReport("has dropped the change", () -> consumer.creditAndClear(account, ""));
        }

        void checkCaughtError() {
            int account = openAccount(database);
            new Trial(consumer, database, false).expectReport("has failed", () -> consumer.consume(createId(), () -> {
                assertThrows(DataAccessException.class, () -> consumer.run("update account set balance = balance - missing"));
                consumer.credit(account);
            }, NOTHING));
        }

        void checkLostUpdate() {
            int account = openAccount(database);
            expectReport("has changed since the entity was loaded", () -> deliverInOwn(createId(), () -> {
                consumer.creditEntity(account);
                Service.connect(database).update("update account set balance = 5 where id = ?", account);
            }, NOTHING));
            assertEquals(refuses ? 5 : 1, readBalance(database, account));
        }

        void checkSharedName() {
            int account = openAccount(database);
            String id = createId();
            expectReport("give each a name of its own", () -> {
                assertTrue(consumer.consume(id, () -> consumer.credit(account), NOTHING));
                assertFalse(consumer.consumeElsewhere(id, () -> consumer.credit(account)));
            });
            assertEquals(List.of(0L), Service.connect(database).queryForList(
                    "select token from assent_branch where xid = ? and branch like 'consumer:%'", Long.class, id));
            expectReport("path or body differs", () -> {
                for (String path : List.of("/alice", "/alice", "/bob")) {
                    consumer.tryAt(id, path, account);
                }
            });
            expectReport("one delivery enters", () -> consumer.consumeLines(createId(), account, openAccount(database)));
        }
    }

    /** As the cluster's. */
    private static String createId() {
        return new StringBuilder(UUID.randomUUID().toString()).replace(14, 15, "8").toString();
    }

    @ParameterizedTest
    @CsvSource({"postgresql, false, false", "mariadb, false, true", "postgresql, true, true", "mariadb, true, false"})
    void guardRowsAndWorkCommitTogether(String server, boolean hasJta, boolean refuses) {
        String database = server.equals("postgresql") ? POSTGRESQL : MARIADB;
        try (ConfigurableApplicationContext context = new SpringApplicationBuilder(Consumer.class)
                .properties(Service.DIAGNOSTICS).web(WebApplicationType.NONE)
                .properties("assent.nodes=" + Service.NODES, "spring.datasource.url=" + database, "assent.strict=all",
                        refuses ? REFUSED : "", hasJta ? "assent.datasource-resource=consumer" : "").run()) {
            Trial trial = new Trial(context.getBean(Consumer.class), database, refuses);
            trial.checkCorrectConsumers();
            trial.checkOtherCallers();
            trial.checkCheckedException();
            trial.checkEmptyEffects();
            trial.checkBatch();
            trial.checkOutsideWrites();
            trial.checkSharedName();
            trial.checkClearedEntity();
            if (database.equals(POSTGRESQL)) { // MariaDB's snapshot isolation refuses it by itself
                trial.checkLostUpdate();
            } else {
                trial.checkCaughtError();
            }
            trial.checkOtherConnections(hasJta);
            trial.checkEndsByHand();
            if (!hasJta) {
                trial.checkLocalTransactions();
            }
        }
    }
}
