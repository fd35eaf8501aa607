package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.CLIENT;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import assent.client.Guard;
import assent.jta.DoubtfulWork;
import assent.spring.steps.SagaStep;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import assent.steps.StepArgumentChecks.Tool;
import jakarta.persistence.CollectionTable;
import jakarta.persistence.Column;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Embedded;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.LockModeType;
import jakarta.persistence.Table;
import jakarta.persistence.TableGenerator;
import jakarta.persistence.Version;
import java.nio.ByteBuffer;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.SortedSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;
import javax.xml.datatype.XMLGregorianCalendar;
import org.apache.ibatis.annotations.CacheNamespace;
import org.apache.ibatis.annotations.Select;
import org.apache.ibatis.annotations.Update;
import org.hibernate.Session;
import org.hibernate.annotations.Filter;
import org.hibernate.annotations.FilterDef;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.type.SqlTypes;
import org.jdbi.v3.core.Jdbi;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.mybatis.spring.SqlSessionFactoryBean;
import org.mybatis.spring.SqlSessionTemplate;
import org.springframework.dao.DataAccessException;
import org.springframework.http.HttpEntity;
import org.springframework.http.HttpHeaders;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.config.FixedRateTask;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.web.client.RestTemplate;

/** What Jdbi, MyBatis, Hibernate and Spring do by themselves within a transaction, with {@code assent.strict=all}. */
class LibraryTest extends LibraryFixture {
    @Entity
    @Table(name = "ticket")
    @FilterDef(name = "recent")
    @Filter(name = "recent", condition = "id > 0")
    static class Ticket {
        @Id
        @GeneratedValue(strategy = GenerationType.TABLE, generator = "tickets")
        @TableGenerator(name = "tickets", table = "ticket_id", pkColumnName = "name", valueColumnName = "n", allocationSize = 1)
        long id;
        @Version
        int version;
    }

    @Embeddable
    record Price(long cents, String currency) {
    }

    @Entity
    @Table(name = "offer")
    static class Offer {
        @Id
        int id;
        @Embedded
        Price price;
        int views;
        @ElementCollection
        @CollectionTable(name = "offer_tag", joinColumns = @JoinColumn(name = "offer"))
        @Column(name = "tag")
        List<String> tags;
    }

    /** Without {@code equals}, so Hibernate always takes it for changed. */
    static class Terms {
        public int freeKm;
    }

    @Entity
    @Table(name = "contract")
    static class Contract {
        @Id
        public int id;
        @JdbcTypeCode(SqlTypes.JSON)
        public Terms terms;
        public int used;
    }

    @Entity
    @Table(name = "total")
    static class Total {
        @Id
        int id;
        long balance;
    }

    /** Unlike the steps of {@link Shop.Stock}, it has no {@code @Transactional}. */
    static class Scripts {
        @SagaStep(name = "script", compensate = "undo")
        public void run(int script, int undoScript) {
            Shop.runScript(script);
        }

        public void undo(int script, int undoScript) {
            Shop.runScript(undoScript);
        }

        @SagaStep(compensate = "undoResult")
        public int runWithResult(int script, int undoScript) {
            Shop.runScript(script);
            return undoScript;
        }

        public void undoResult(int script, int undoScript, int result) {
            Shop.runScript(result);
        }

        @SagaStep(compensate = "undo")
        public Contract findContract(int script, int id) {
            Shop.runScript(script);
            return entities.find(Contract.class, id);
        }

        @SagaStep(compensate = "undo")
        public Terms findTerms(int script, int id) {
            Shop.runScript(script);
            return entities.find(Contract.class, id).terms;
        }

        @SagaStep(compensate = "unsort")
        public void sort(int script, SortedSet<String> names) {
            Shop.runScript(script);
        }

        public void unsort(int script, SortedSet<String> names) {
        }

        @SagaStep(compensate = "forgetRow")
        public void passRow(int script, Map<String, String> row) {
            Shop.runScript(script);
        }

        public void forgetRow(int script, Map<String, String> row) {
        }

        @SagaStep(compensate = "returnLots")
        public void takeLots(int script, HashMap<String, Integer> lots, Basket basket) {
            Shop.runScript(script);
        }

        public void returnLots(int script, HashMap<String, Integer> lots, Basket basket) {
        }

        @SagaStep(compensate = "unsplit")
        public void split(int script, Set<String> names) {
            Shop.runScript(script);
        }

        public void unsplit(int script, Set<String> names) {
            Shop.runScript(script);
            UNSPLIT.addAll(names);
        }

        @SagaStep(compensate = "unrate")
        public void rate(int script, Properties tariff, List<Quote> quotes) {
            Shop.runScript(script);
        }

        public void unrate(int script, Properties tariff, List<Quote> quotes) {
        }

        @SagaStep(compensate = "unpick")
        public void pick(int script, Map<String, Long> lots) {
            Shop.runScript(script);
        }

        public void unpick(int script, Map<String, Long> lots) {
        }

        @SagaStep(compensate = "unrent")
        public long[] rent(int account, int script, Map<Tool, Integer> tools) {
            Shop.runScript(script);
            return FEE.get();
        }

        public void unrent(int account, int script, Map<Tool, Integer> tools, long[] fee) {
            Shop.listEvents(account).add(fee[0]);
        }

        @SagaStep(compensate = "unswipe")
        public void swipe(int script, ByteBuffer card) {
            Shop.runScript(script);
        }

        public void unswipe(int script, ByteBuffer card) {
        }

        @SagaStep(compensate = "unpack")
        public void pack(int script, LinkedBlockingQueue<String> tote) {
            Shop.runScript(script);
        }

        public void unpack(int script, LinkedBlockingQueue<String> tote) {
        }

        @SagaStep(compensate = "unweigh")
        public void weigh(int script, XMLGregorianCalendar time, double[] probes) {
            Shop.runScript(script);
        }

        public void unweigh(int script, XMLGregorianCalendar time, double[] probes) {
        }

        @SagaStep(compensate = "refund")
        public void charge(int script, Quote price) {
            Shop.runScript(script);
        }

        public void refund(int script, Quote price) {
        }
    }

    @SuppressWarnings("serial")
    static class Basket extends ArrayList<String> {
        int rebate;
        Basket root = this;
    }

    static class Quote {
        transient int fee;
        transient int hash;
        transient List<String> vouchers = List.of();
    }

    @CacheNamespace
    interface CachedBalances {
        @Select("select balance from account where id = #{id}")
        long read(int id);

        @Update("update account set balance = #{balance} where id = #{id}")
        void write(int id, long balance);
    }

    @BeforeAll
    static void start() throws Exception {
        CLIENT.post("/resource/bank-a/test", Map.of());
        openAccount(POSTGRESQL); // creates the table
        Service.connect(POSTGRESQL).batchUpdate("create table ticket (id bigint primary key, version int)",
                "create table ticket_id (name text primary key, n bigint)", "insert into ticket values (-1, 0)",
                "create table offer (id int primary key, cents bigint, currency text, views int)",
                "create table offer_tag (offer int, tag text)",
                "create table contract (id int primary key, terms jsonb, used int)",
                "create view total as select id, sum(balance)::bigint as balance from account group by id",
                "create function write_total() returns trigger language plpgsql as "
                        + "'begin update account set balance = new.balance where id = new.id; return new; end'",
                "create trigger write_total instead of update on total for each row execute function write_total()");
        s = new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-a", "assent.strict=all",
                "shop.scripts=true", "server.forward-headers-strategy=framework", "assent.propagation.required=/run/**");
        unit = s.context.getBean(EntityManagerFactory.class);
        entities = SharedEntityManagerCreator.createSharedEntityManager(unit);
        steps = s.context.getBean(Scripts.class);
    }

    @AfterAll
    static void stop() {
        s.close();
    }

    @Nested
    class Arguments extends StepArgumentChecks {
    }

    @Nested
    class Effects extends StepEffectChecks {
    }

    @Nested
    class Completion extends CompletionChecks {
    }

    @Test
    void theSecondLevelCacheOfMyBatisKeepsNoWrongRow() throws Exception {
        SqlSessionFactoryBean factory = new SqlSessionFactoryBean();
        factory.setDataSource(s.jdbc().getDataSource());
        factory.getObject().getConfiguration().addMapper(CachedBalances.class);
        CachedBalances mapper = new SqlSessionTemplate(factory.getObject()).getMapper(CachedBalances.class);
        Code credit = () -> mapper.write(account, mapper.read(account) + 1);
        Code creditAndRead = () -> s.run(true, () -> {
            credit.run();
            mapper.read(account);
        });
        for (boolean commits : List.of(true, false, true)) {
            s.run(commits, () -> {
                mapper.read(account);
                steps.run(store(credit), store(() -> mapper.write(account, mapper.read(account) - 1)));
            });
        }
        assertEquals(List.of(2L, 2L), List.of(readBalance(POSTGRESQL, account), mapper.read(account)));
        assertFinds(s, "second-level cache", () -> s.run(false, () -> s.call(s, creditAndRead)));
        assertEquals(2, mapper.read(account));
        assertThrows(UnexpectedRollbackException.class, () -> s.run(true, () -> {
            creditAndRead.run();
            assertThrows(DataAccessException.class, () -> s.jdbc().execute("select 1 / 0"));
        }));
        assertEquals(2, mapper.read(account));
    }

    private static void chooseSchemas(String... names) throws SQLException {
        try (Connection connection = s.jdbc().getDataSource().getConnection()) {
            for (String name : names) {
                connection.setSchema(name);
            }
        }
    }

    @Test
    void theSchemaOfAClosedConnectionIsReported() {
        assertFinds(s, null, () -> s.run(true, () -> {
            chooseSchemas("pg_catalog", "public");
            add(0);
        }));
        checkListed(DoubtfulWork.SCHEMAS, "a closed connection", () -> {
            chooseSchemas("pg_catalog");
            s.jdbc().update("update public.account set balance = balance + 1 where id = ?", account);
        });
    }

    @Test
    void aStepWithoutTheSearchPathOfItsCallerIsReported() {
        checkListed(DoubtfulWork.SCHEMAS, "caller's search path", () -> {
            s.jdbc().execute("set local search_path = tenant, public");
            steps.run(store(write), store(() -> add(-1)));
        });
    }

    @Test
    void aStepWithoutTheFilterOfItsCallerIsReported() {
        int other = openAccount(POSTGRESQL);
        Code enable = () -> entities.unwrap(Session.class).enableFilter("recent");
        assertFinds(s, null, () -> s.run(true, () -> {
            enable.run();
            steps.run(store(() -> List.of(enable, () -> s.stock.add(other, 1, Way.JPA)).forEach(Shop::run)), 0);
        }));
        checkListed(DoubtfulWork.SCHEMAS, "lacks the filter recent", () -> {
            enable.run();
            steps.run(store(() -> s.stock.add(account, 1, Way.JPA)), store(() -> add(-1)));
        });
    }

    @Test
    void aRequestWithAForwardedPrefixJoins() {
        HttpHeaders headers = new HttpHeaders();
        headers.add("X-Forwarded-Prefix", "/gateway");
        s.run(true, () -> s.context.getBean(RestTemplate.class).postForEntity(
                s.url + "/run/" + store(write), new HttpEntity<>(headers), String.class));
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    @Test
    void aFilterCanSuspendARequestAfterOpenInViewHasEnded() {
        int after = store(() -> new UnseenWriteChecks(s, s).runApart(PROPAGATION_REQUIRES_NEW, () -> { }));
        s.run(true, () -> s.context.getBean(RestTemplate.class).postForEntity(
                s.url + "/run/" + store(() -> s.stock.add(account, 1, Way.JPA)) + "?after=" + after, null, String.class));
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    @Test
    void aTransactionOfJdbiIsReported() {
        Jdbi jdbi = Jdbi.create(s.jdbc().getDataSource());
        String update = "update account set balance = balance + 1 where id = " + account;
        assertFinds(s, null, () -> s.run(true, () -> jdbi.useHandle(handle -> handle.execute(update + " and false"))));
        assertFinds(s, null, () -> jdbi.useTransaction(handle -> handle.execute(update + " and false")));
        checkListed(DoubtfulWork.JDBI_TRANSACTIONS, "Jdbi", () -> jdbi.useTransaction(handle -> handle.execute(update)));
    }

    @Test
    void theChangesOfAClosedSessionAreReported() {
        int other = openAccount(POSTGRESQL);
        assertFinds(s, null, () -> s.run(true, () -> {
            s.stock.add(other, 1, Way.JPA);
            try (EntityManager own = unit.createEntityManager()) {
                own.find(Shop.Account.class, account);
                own.persist(new Ticket());
                own.flush();
            }
        }));
        checkListed(DoubtfulWork.CLOSED_SESSIONS, "closed with changes", () -> {
            try (EntityManager own = unit.createEntityManager()) {
                own.find(Shop.Account.class, account).balance++;
            }
        });
    }

    @ParameterizedTest
    @ValueSource(strings = {"ThreadPoolTaskScheduler", "SimpleAsyncTaskScheduler"})
    void aScheduledTaskBelongsToItsTransaction(String name) throws Exception {
        String type = "org.springframework.scheduling.concurrent." + name;
        assumeTrue(ClassUtils.isPresent(type, null) && ReflectionUtils.findField(Class.forName(type), "taskDecorator") != null);
        TaskScheduler scheduler = (TaskScheduler) s.context.getAutowireCapableBeanFactory().createBean(Class.forName(type));
        Consumer<Consumer<Runnable>> await = submit -> {
            FutureTask<Void> task = new FutureTask<>(() -> add(1), null);
            submit.accept(task);
            Shop.call(task::get);
        };
        Code scheduled = () -> await.accept(task -> scheduler.schedule(task, Instant.now()));
        Code step = () -> {
            s.stock.add(openAccount(POSTGRESQL), 1, Way.JDBC);
            scheduled.run();
        };
        ScheduledTaskRegistrar registrar = new ScheduledTaskRegistrar(); // as for @Scheduled in a lazy bean
        registrar.setTaskScheduler(scheduler);
        try {
            assertFinds(s, null, scheduled);
            assertFinds(s, null, () -> s.run(true, () -> await.accept(task -> registrar.scheduleFixedRateTask(
                    new FixedRateTask(task, Duration.ofDays(1), Duration.ZERO)))));
            runStep(step);
            assertFinds(s, null, scheduled);
            s.findPolicy().setRefused(Set.of(DoubtfulWork.SEPARATE_WRITES), true);
            assertRefused("the worker thread", () -> runStep(step));
            assertEquals(7, readBalance(POSTGRESQL, account));
        } finally {
            s.context.getAutowireCapableBeanFactory().destroyBean(scheduler);
        }
    }

    @Test
    void aSkippedEffectKeepsUnchangedEntitiesManaged() throws Exception {
        JdbcTemplate other = Service.connect(POSTGRESQL);
        other.update("insert into contract values (?, '{\"freeKm\": 1}', 0)", account);
        Guard guard = Guard.unsigned(s.jdbc().getDataSource());
        try (EntityManager view = unit.createEntityManager()) {
            TransactionSynchronizationManager.bindResource(unit, new EntityManagerHolder(view));
            Contract contract = view.find(Contract.class, account);
            for (String id : List.of("a", "a", "b")) {
                guard.consumeMessage("contracts", name -> id + account, (connection, call) -> contract.used++);
            }
        } finally {
            TransactionSynchronizationManager.unbindResource(unit);
        }
        assertEquals(2, other.queryForObject("select used from contract where id = ?", Integer.class, account));
    }

    @Test
    void anIncrementOfNoRowInAGlobalTransactionIsReported() {
        Code miss = () -> s.jdbc().update("update offer set views = views + 1 where id = 0");
        Code upsert = () -> {
            miss.run();
            s.jdbc().update("insert into offer select min(id) - 100000, 5, 'EUR', 0 from offer");
        };
        Service.connect(POSTGRESQL).update("insert into offer values (?, 5, 'EUR', 0)", account);
        Code assignment = () -> s.jdbc().update("update offer set views = 1 where id = 0");
        for (Code change : List.of(miss, upsert, assignment)) {
            assertFinds(s, change == miss ? "subtracted from no row of offer" : null, () -> s.run(true, () -> {
                steps.run(store(write), 0);
                change.run();
            }));
        }
        assertFinds(s, null, () -> s.run(true, () -> List.of(write, miss).forEach(Shop::run))); // a local transaction
    }

    @ParameterizedTest
    @CsvSource({"step, NONE, that another transaction", "request, NONE, a joined request overwrites",
        "request, PESSIMISTIC_WRITE,"})
    void theLossOfAnUpdateThatHasNotCommittedYetIsReported(String work, LockModeType lock, String warning) {
        Code credit = () -> s.run(true, () -> entities.find(Shop.Account.class, account, lock).balance++);
        assertFinds(s, warning, () -> {
            try (Connection rival = DriverManager.getConnection(POSTGRESQL)) {
                rival.setAutoCommit(false);
                rival.createStatement().execute("update account set balance = balance + 5 where id = " + account);
                CompletableFuture<Void> committed = CompletableFuture.runAsync(() -> Shop.run(() -> {
                    Service.await("the step's wait", () -> !Service.connect(POSTGRESQL)
                            .queryForList("select 1 from pg_locks where not granted").isEmpty());
                    rival.commit();
                }));
                Shop.run(work.equals("step") ? () -> runStep(credit) : () -> join(credit));
                committed.join();
            }
        });
        assertEquals(warning == null ? 12 : 2, readBalance(POSTGRESQL, account));
    }
}
