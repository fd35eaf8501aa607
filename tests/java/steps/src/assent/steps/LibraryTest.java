package assent.steps;

import static assent.steps.LateCommitChecks.assertWarns;
import static assent.steps.Service.CLIENT;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import assent.client.AssentException;
import assent.client.Guard;
import assent.client.Step;
import assent.client.Tcc;
import assent.jta.DoubtfulWork;
import assent.spring.steps.Comparison;
import assent.spring.steps.SagaStep;
import assent.spring.steps.StepTester;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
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
import jakarta.transaction.RollbackException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.SortedSet;
import java.util.TimeZone;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.stream.Stream;
import javax.xml.datatype.DatatypeFactory;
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
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.mybatis.spring.SqlSessionFactoryBean;
import org.mybatis.spring.SqlSessionTemplate;
import org.springframework.context.PayloadApplicationEvent;
import org.springframework.context.i18n.LocaleContextHolder;
import org.springframework.dao.DataAccessException;
import org.springframework.http.HttpEntity;
import org.springframework.http.HttpHeaders;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.config.FixedRateTask;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalApplicationListener;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import org.springframework.util.LinkedCaseInsensitiveMap;
import org.springframework.util.ReflectionUtils;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.context.request.RequestContextHolder;
import org.springframework.web.context.request.ServletRequestAttributes;

/** What Jdbi, MyBatis, Hibernate and Spring do by themselves within a transaction, with {@code assent.strict=all}. */
class LibraryTest {
    private static final ThreadLocal<long[]> FEE = ThreadLocal.withInitial(() -> new long[1]);
    private static final List<String> UNSPLIT = new CopyOnWriteArrayList<>();
    private static Service s;
    private static EntityManagerFactory unit;
    private static EntityManager entities;
    private static Scripts steps;

    private final int account = openAccount(POSTGRESQL);
    private final Code write = () -> add(1);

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

    @BeforeEach
    void resetPolicy() {
        s.jta.setIntendedWork(Set.of());
        s.jta.doubtPolicy().setRefused(Set.of(), true);
    }

    private void add(int count) {
        s.jdbc().update("update account set balance = balance + ? where id = ?", count, account);
    }

    private static void join(Code handler) {
        s.run(true, () -> s.call(s, handler));
    }

    private static void runStep(Code work) {
        s.run(true, () -> steps.run(store(work), 0));
    }

    private static void nest(Code work) {
        new UnseenWriteChecks(s, s).runApart(PROPAGATION_NESTED, work);
    }

    /** The work adds 1. It warns, can be refused and can be declared. */
    private void checkListed(DoubtfulWork kind, String text, Code work) {
        assertWarns(s, text, () -> s.run(true, work));
        s.jta.doubtPolicy().setRefused(Set.of(kind), true);
        assertRefused(text, () -> s.run(true, work));
        resetPolicy();
        s.jta.setIntendedWork(Set.of(kind));
        assertWarns(s, null, () -> s.run(true, work));
        assertEquals(4, readBalance(POSTGRESQL, account));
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
        assertWarns(s, "second-level cache", () -> s.run(false, () -> s.call(s, creditAndRead)));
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
        assertWarns(s, null, () -> s.run(true, () -> {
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
        assertWarns(s, null, () -> s.run(true, () -> {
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
        assertWarns(s, null, () -> s.run(true, () -> jdbi.useHandle(handle -> handle.execute(update + " and false"))));
        assertWarns(s, null, () -> jdbi.useTransaction(handle -> handle.execute(update + " and false")));
        checkListed(DoubtfulWork.JDBI_TRANSACTIONS, "Jdbi", () -> jdbi.useTransaction(handle -> handle.execute(update)));
    }

    @Test
    void theChangesOfAClosedSessionAreReported() {
        int other = openAccount(POSTGRESQL);
        assertWarns(s, null, () -> s.run(true, () -> {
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
        Runnable located = name.startsWith("Simple") ? () -> add(1) : () -> add(1); // a location is reported once
        Consumer<Consumer<Runnable>> await = submit -> {
            FutureTask<Void> task = new FutureTask<>(located, null);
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
            assertWarns(s, null, scheduled);
            assertWarns(s, null, () -> s.run(true, () -> await.accept(task -> registrar.scheduleFixedRateTask(
                    new FixedRateTask(task, Duration.ofDays(1), Duration.ZERO)))));
            assertWarns(s, "the worker thread", () -> runStep(step));
            assertWarns(s, null, scheduled);
            s.jta.doubtPolicy().setRefused(Set.of(DoubtfulWork.SEPARATE_WRITES), true);
            assertRefused("the worker thread", () -> runStep(step));
            assertEquals(8, readBalance(POSTGRESQL, account));
        } finally {
            s.context.getAutowireCapableBeanFactory().destroyBean(scheduler);
        }
    }

    @Test
    void anotherWriteDoesNotHideACompensationThatMatchesNoRow() {
        Service.connect(POSTGRESQL).execute("create table attempt (n int)");
        for (int id : List.of(account, -1)) {
            int undo = store(() -> {
                s.jdbc().update("update account set balance = balance - 1 where id = ?", id);
                s.jdbc().update("insert into attempt values (1)");
            });
            assertWarns(s, id < 0 ? "matched no row" : null,
                    () -> Service.awaitEnd(s.run(false, () -> steps.run(store(write), undo))));
        }
        assertEquals(2, readBalance(POSTGRESQL, account));
    }

    @Test
    void aStepWithAWriteOfNoRowIsReported() {
        Service.connect(POSTGRESQL).batchUpdate("create table coupon (n int primary key)", "insert into coupon values (1)");
        Code miss = () -> s.jdbc().update("update account set balance = 0 where id = -1");
        assertWarns(s, "has run no statement", () -> runStep(() -> { }));
        assertWarns(s, "changed no row", () -> runStep(() -> List.of(write, miss).forEach(Shop::run)));
        assertWarns(s, "changed no row", () -> runStep(() -> s.jdbc().queryForList(
                "with i as (insert into coupon values (1) on conflict do nothing returning 1) select count(*) from i")));
        assertWarns(s, null, () -> runStep(() -> s.jdbc().queryForList(
                "update account set balance = 5 where id = ? returning 1", account)));
        assertWarns(s, null, () -> runStep(() -> {
            s.jdbc().update("update coupon set n = n where n = 0");
            s.jdbc().update("insert into coupon select max(n) + 1 from coupon");
        }));
    }

    @Test
    void aCompensationThatUndoesWhatItsStepHasOnlyFoundIsReported() {
        Code read = () -> s.jdbc().queryForList("select * from account where id = ?", account);
        Code undo = () -> add(-1);
        for (List<Code> work : List.of(List.of(read, undo), List.of(write, undo), List.of(read, read))) {
            assertWarns(s, work.equals(List.of(read, undo)) ? "has only read" : null, () -> Service.awaitEnd(
                    s.run(false, () -> steps.runWithResult(store(work.get(0)), store(work.get(1))))));
        }
    }

    @Test
    void anEmbeddedValueIsComparedWithItsColumns() {
        Service.connect(POSTGRESQL).update("insert into offer values (?, 5, 'EUR', 0)", account);
        List<Integer> runs = new CopyOnWriteArrayList<>();
        Code view = () -> runs.add(++entities.find(Offer.class, account).views);
        s.run(true, () -> {
            steps.run(store(write), 0);
            view.run();
        });
        assertWarns(s, null, () -> Service.awaitEnd(s.run(false, () -> steps.run(store(view), store(view)))));
        assertEquals(List.of(1, 2, 3, 4, 5), runs);
        Code reprice = () -> Service.connect(POSTGRESQL).update("update offer set cents = cents + 1 where id = ?", account);
        assertRefused("the field price", () -> s.run(true, () -> {
            Offer offer = entities.find(Offer.class, account);
            steps.run(store(() -> List.of(write, reprice).forEach(Shop::run)), store(() -> add(-1)));
            offer.views++;
        }));
    }

    @Test
    void aJsonValueWithoutEqualsIsComparedByItsFields() {
        JdbcTemplate other = Service.connect(POSTGRESQL);
        other.update("insert into contract values (?, '{\"freeKm\": 1}', 0)", account);
        Code extend = () -> other.update("update contract set terms = jsonb_build_object('freeKm', (terms -> 'freeKm')::int + 1) "
                + "where id = ?", account);
        Consumer<Code> inMethod = work -> new UnseenWriteChecks(s, s).runApart(PROPAGATION_REQUIRED, work);
        join(() -> inMethod.accept(() -> add(entities.find(Contract.class, account).terms.freeKm)));
        join(() -> {
            inMethod.accept(write);
            entities.find(Contract.class, account);
            extend.run();
        });
        assertRefused("outside any @Transactional", () -> join(() -> {
            inMethod.accept(write);
            entities.find(Contract.class, account).terms.freeKm = 9;
        }));
        s.run(true, () -> {
            steps.run(store(write), 0);
            entities.find(Contract.class, account).used++;
        });
        assertRefused("the field terms", () -> s.run(true, () -> {
            Contract contract = entities.find(Contract.class, account);
            steps.run(store(() -> List.of(write, extend).forEach(Shop::run)), store(() -> add(-1)));
            contract.used++;
        }));
        assertEquals("3 1", other.queryForObject("select terms ->> 'freeKm' || ' ' || used from contract where id = ?",
                String.class, account));
    }

    @Test
    void aReturnedEntityThatLosesAChangeIsReported() {
        JdbcTemplate other = Service.connect(POSTGRESQL);
        other.update("insert into contract values (?, '{\"freeKm\": 1}', 0)", account);
        assertWarns(s, "Contract.terms", () -> s.run(true, () -> steps.findContract(store(write), account).terms.freeKm++));
        assertWarns(s, "Contract.terms", () -> s.run(true, () -> steps.findTerms(store(write), account).freeKm++));
        assertWarns(s, null, () -> s.run(true, () -> steps.findTerms(store(write), account)));
        for (int use : List.of(0, 1)) {
            assertWarns(s, use == 0 ? null : "Contract.used", () -> s.run(true, () -> {
                Contract contract = steps.findContract(store(write), account);
                other.update("update contract set used = used + ? where id = ?", use, account);
                contract.terms.freeKm++;
                entities.merge(contract);
            }));
        }
    }

    @Test
    void aStepThatFailsAfterARequestIsReported() throws Exception {
        try (Service alone = new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "shop.scripts=true",
                "assent.propagation.services=", "assent.propagation.required=")) {
            Code request = () -> alone.call(alone, () -> add(1));
            Consumer<Code> run = work -> alone.run(true, () -> alone.context.getBean(Scripts.class).run(store(work), 0));
            assertWarns(alone, null, () -> run.accept(request));
            assertWarns(alone, "and then failed", () -> assertRefused("declined", () -> run.accept(() -> {
                request.run();
                Integer.parseInt("declined");
            })));
        }
        assertEquals(4, readBalance(POSTGRESQL, account));
    }

    /** PostgreSQL refuses a lock on it. */
    @Test
    void aStepUpdatesAView() {
        s.run(true, () -> steps.run(store(() -> entities.find(Total.class, account).balance += 5), 0));
        assertEquals(5, readBalance(POSTGRESQL, account));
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
    void aCallbackHasTheLocaleOfItsStep() throws Exception {
        List<String> seen = new CopyOnWriteArrayList<>();
        Code note = () -> {
            seen.add(LocaleContextHolder.getLocale() + " " + LocaleContextHolder.getTimeZone().getID());
            write.run();
        };
        LocaleContextHolder.setLocale(Locale.GERMANY);
        LocaleContextHolder.setTimeZone(TimeZone.getTimeZone("Asia/Tokyo"));
        try {
            Service.awaitEnd(s.run(false, () -> steps.run(store(note), store(note))));
        } finally {
            LocaleContextHolder.resetLocaleContext();
        }
        assertEquals(List.of("de_DE Asia/Tokyo", "de_DE Asia/Tokyo"), seen);
    }

    @Test
    void aCallbackThatReadsItsRequestIsReported() {
        for (boolean reads : List.of(false, true)) {
            int undo = store(() -> {
                var request = ((ServletRequestAttributes) RequestContextHolder.getRequestAttributes()).getRequest();
                assertEquals(reads ? null : "POST", reads ? request.getHeader("Tenant") : request.getMethod());
                add(-1);
            });
            assertWarns(s, reads ? "reads the HTTP request" : null,
                    () -> Service.awaitEnd(s.run(false, () -> steps.run(store(write), undo))));
        }
    }

    @Test
    void aStepThatMarksItsCallerFails() throws Exception {
        List<String> xids = new CopyOnWriteArrayList<>();
        s.stock.runWithin(() -> {
            xids.add(s.jta.getTransactionKey());
            steps.run(store(() -> {
                add(1);
                TransactionAspectSupport.currentTransactionStatus().setRollbackOnly();
            }), store(() -> add(-10)));
        });
        Service.awaitEnd(xids.get(0));
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void theLogSaysThatARepetitionSkipsAFailedAfterCommitCallback() throws Exception {
        int undo = store(() -> {
            add(-1);
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    throw new ArithmeticException();
                }
            });
        });
        List<String> errors = new CopyOnWriteArrayList<>();
        Logger log = Logger.getLogger("assent.spring");
        Level level = log.getLevel();
        log.setLevel(Level.SEVERE);
        log.setFilter(entry -> !errors.add(Service.describe(entry.getThrown())));
        try {
            Service.awaitEnd(s.run(false, () -> steps.run(store(write), undo)));
        } finally {
            log.setFilter(null);
            log.setLevel(level);
        }
        assertTrue(errors.toString().contains("the repetition skips"), errors.toString());
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void aRollbackNamesTheErrorOfACompensationThatItHasAwaitedInVain() throws Exception {
        CompletableFuture<String> returned = new CompletableFuture<>();
        int undo = store(() -> add(returned.isDone() ? -1 : Integer.parseInt("not yet")));
        List<String> warnings = StepsTest.collectWarnings("assent.jta", "Transaction {1} was rolled back",
                () -> returned.complete(s.run(false, () -> steps.run(store(write), undo))));
        Service.awaitEnd(returned.get());
        assertTrue(warnings.toString().contains("not yet\""), warnings.toString());
    }

    @Test
    void aCompensationMayUndoWhatATriggerOfItsStepHasWritten() {
        Service.connect(POSTGRESQL).batchUpdate("create table deposit (id int)",
                "create function book_deposit() returns trigger language plpgsql as "
                        + "'begin update account set balance = balance + 1 where id = new.id; return new; end'",
                "create trigger book_deposit after insert on deposit for each row execute function book_deposit()");
        StepTester tester = s.context.getBean(StepTester.class);
        tester.rollBack(() -> steps.run(store(() -> s.jdbc().update("insert into deposit values (?)", account)),
                store(() -> add(-1))));
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void aStepThatChangesACollectionOfItsCallerIsReported() {
        Service.connect(POSTGRESQL).update("insert into offer values (?, 5, 'EUR', 0)", account);
        Code tag = () -> s.jdbc().update("insert into offer_tag values (?, 'new')", account);
        for (boolean loads : List.of(false, true)) {
            assertWarns(s, loads ? "Offer.tags" : null, () -> s.run(true, () -> {
                List<String> tags = entities.find(Offer.class, account).tags;
                assertTrue(!loads || !tags.isEmpty());
                steps.run(store(tag), 0);
            }));
        }
    }

    @Test
    void aStepThatChangesAnEntityOfItsCallerWithAQueryIsReported() {
        Service.connect(POSTGRESQL).update("insert into offer values (?, 5, 'EUR', 0)", account);
        String insertOther = "insert into offer values (-?, 5, 'EUR', 0) on conflict do nothing";
        Code query = () -> s.jdbc().update("update offer set views = views + 1 where id = ?", account);
        Code insertion = () -> s.jdbc().update("insert into offer select min(id) - 100000, 5, 'EUR', 0 from offer");
        Code otherEntity = () -> entities.find(Offer.class, -account).views++;
        Service.connect(POSTGRESQL).update(insertOther, account);
        Code deletion = () -> {
            s.jdbc().update(insertOther, account);
            entities.remove(entities.find(Offer.class, -account));
        };
        for (Code change : List.of(query, insertion, otherEntity, deletion)) {
            assertWarns(s, change == query ? "Offer with a query" : null, () -> s.run(true, () -> {
                entities.find(Offer.class, account);
                steps.run(store(change), 0);
            }));
        }
    }

    @Test
    void anErrorResponseAfterAGlobalCommitIsReported() {
        for (int status : List.of(200, 402)) {
            for (boolean isGlobal : List.of(false, true)) {
                Code handler = () -> s.run(true, () -> {
                    Shop.run(isGlobal ? () -> steps.run(store(write), 0) : write);
                    ((ServletRequestAttributes) RequestContextHolder.getRequestAttributes()).getResponse().setStatus(status);
                });
                assertWarns(s, isGlobal && status == 402 ? "responds with the status 402" : null, () -> assertEquals(status,
                        ((HttpURLConnection) URI.create(s.url + "/alone/" + store(handler)).toURL().openConnection())
                                .getResponseCode()));
            }
        }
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
            assertWarns(s, change == miss ? "subtracted from no row of offer" : null, () -> s.run(true, () -> {
                steps.run(store(write), 0);
                change.run();
            }));
        }
        assertWarns(s, null, () -> s.run(true, () -> List.of(write, miss).forEach(Shop::run))); // a local transaction
    }

    @Test
    void aStepReportsTheLossOfAnUpdateThatHasNotCommittedYet() {
        assertWarns(s, "that another transaction", () -> {
            try (Connection rival = DriverManager.getConnection(POSTGRESQL)) {
                rival.setAutoCommit(false);
                rival.createStatement().execute("update account set balance = balance + 5 where id = " + account);
                CompletableFuture<Void> committed = CompletableFuture.runAsync(() -> Shop.run(() -> {
                    Service.await("the step's wait", () -> !Service.connect(POSTGRESQL)
                            .queryForList("select 1 from pg_locks where not granted").isEmpty());
                    rival.commit();
                }));
                s.run(true, () -> steps.run(store(() -> entities.find(Shop.Account.class, account).balance++), 0));
                committed.join();
            }
        });
    }

    @Test
    void aSagaThatOutlivesTheRollbackOfItsSubmitterIsReported() {
        for (boolean commits : List.of(true, false)) {
            String xid = UUID.randomUUID().toString();
            assertEquals(commits ? List.of() : List.of(xid), StepsTest.collectWarnings("assent.client", "The saga", () ->
                    s.run(commits, () -> CLIENT.saga(xid).step(Step.of("nothing", "", null)).submit(Duration.ZERO))));
            Tcc tcc = CLIENT.beginTcc(xid + "-tcc", Duration.ofMinutes(5));
            assertEquals(commits ? List.of() : List.of(tcc.xid()), StepsTest.collectWarnings("assent.client", "The saga",
                    () -> s.run(commits, () -> tcc.commit(Duration.ZERO))));
        }
    }

    @Test
    void aSetKeepsItsOrder() throws Exception {
        List<String> names = List.of("f", "a", "c");
        Service.awaitEnd(s.run(false, () -> steps.split(store(write), new LinkedHashSet<>(names))));
        assertEquals(names, UNSPLIT);
    }

    @Test
    void lostDefaultsAndIdentitiesAreReported() {
        Properties tariff = new Properties();
        tariff.setProperty("tax", "5");
        Quote quote = new Quote();
        assertEquals(List.of(0, 2), Stream.of(true, false).map(isPlain -> StepsTest.collectWarnings("assent.spring",
                "This may be", () -> s.run(true, () -> steps.rate(store(write), isPlain ? tariff : new Properties(tariff),
                        List.of(quote, isPlain ? new Quote() : quote)))).size()).toList());
    }

    @Test
    void aLostTransientValueIsReported() {
        for (int fee = 0; fee < 2; fee++) {
            Quote price = new Quote();
            price.fee = fee;
            price.hash = 7;
            price.vouchers = Collections.nCopies(fee, "spring");
            assertEquals(2 * fee, StepsTest.collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> steps.charge(store(write), price))).size());
        }
    }

    @Test
    void aGetToAnotherNameOfAListedServiceIsReported() {
        String url = s.url.replace("127.0.0.1", "localhost") + "/missing";
        assertEquals(1, StepsTest.collectWarnings("assent.spring", "A request to {0} takes no part",
                () -> s.run(true, () -> s.context.getBean(RestTemplate.class).getForEntity(url, String.class))).size());
    }

    @Test
    void theLostOrderOrFieldOfACollectionIsReported() {
        for (int rebate = 0; rebate < 2; rebate++) {
            Basket basket = new Basket();
            basket.rebate = rebate;
            HashMap<String, Integer> lots = new LinkedHashMap<>();
            (rebate == 0 ? List.of("a", "b") : List.of("b", "a")).forEach(lot -> lots.put(lot, 1));
            assertEquals(2 * rebate, StepsTest.collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> steps.takeLots(store(write), lots, basket))).size());
        }
    }

    @Test
    void aRowWhoseKeysHaveNoCaseIsReported() {
        for (Map<String, String> row : List.of(new HashMap<String, String>(), new LinkedCaseInsensitiveMap<String>())) {
            row.put("fee", "1");
            assertEquals(row instanceof LinkedCaseInsensitiveMap, StepsTest.collectWarnings("assent.spring", "This may be", () ->
                    s.run(true, () -> steps.passRow(store(write), Collections.unmodifiableMap(row)))).toString()
                    .contains("ignores the case"));
        }
    }

    @Test
    @SuppressWarnings("serial")
    void theLostLookupOfAMapIsReported() {
        Map<String, String> withDefault = new HashMap<>() {
            @Override
            public String get(Object key) {
                return getOrDefault(key, "0");
            }
        };
        for (Map<String, String> row : List.of(new HashMap<String, String>() { }, withDefault)) {
            assertEquals(row == withDefault, StepsTest.collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> steps.passRow(store(write), row))).toString().contains("own lookups"));
        }
    }

    @Test
    void aStepWhoseUrlsAreEmptyIsReported() {
        for (String undo : List.of(s.url, "")) {
            assertEquals(undo.isEmpty(), StepsTest.collectWarnings("assent.client", "This may be", () ->
                    CLIENT.saga("empty").step(Step.of("grant", "", 30).compensate(undo))).toString().contains("empty URLs"));
        }
    }

    @Test
    void aLostAccessOrderIsReported() {
        for (boolean followsAccesses : List.of(false, true)) {
            Map<String, Long> lots = new LinkedHashMap<>(2, 1, followsAccesses);
            lots.putAll(Map.of("a", 1L, "b", 2L));
            assertEquals(followsAccesses ? 1 : 0, StepsTest.collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> steps.pick(store(write), lots))).size());
        }
    }

    @Test
    void aLostByteOrderIsReported() {
        for (ByteOrder order : List.of(ByteOrder.BIG_ENDIAN, ByteOrder.LITTLE_ENDIAN)) {
            assertEquals(order == ByteOrder.BIG_ENDIAN ? 0 : 1, StepsTest.collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> steps.swipe(store(write), ByteBuffer.allocate(2).order(order)))).size());
        }
    }

    @Test
    void aLostTimeZoneIsReported() {
        for (String zone : List.of("Z", "-05:00")) {
            XMLGregorianCalendar time =
                    DatatypeFactory.newDefaultInstance().newXMLGregorianCalendar("2025-09-30T21:30:00" + zone);
            assertEquals(zone.equals("Z") ? 0 : 1, StepsTest.collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> steps.weigh(store(write), time, new double[] {0}))).size());
        }
    }

    @Test
    void aLostSignOrCapacityIsReported() {
        XMLGregorianCalendar time = DatatypeFactory.newDefaultInstance().newXMLGregorianCalendar("2025-09-30T21:30:00Z");
        assertTrue(StepsTest.collectWarnings("assent.spring", "This may be", () -> s.run(true,
                () -> steps.weigh(store(write), time, new double[] {-0.0}))).toString().contains("the sign of -0.0"));
        for (int capacity : List.of(Integer.MAX_VALUE, 6)) {
            assertEquals(capacity == 6 ? 1 : 0, StepsTest.collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> steps.pack(store(write), new LinkedBlockingQueue<>(capacity)))).size());
        }
    }

    /** As the key of a map, JSON keeps only its name. */
    public static final class Tool {
        private final String name;
        private long rate;

        public Tool(String name) {
            this.name = name;
        }

        @Override
        public String toString() {
            return name;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Tool tool && tool.name.equals(name);
        }

        @Override
        public int hashCode() {
            return name.hashCode();
        }
    }

    @Test
    void theLostFieldOfAKeyIsReported() {
        Tool saw = new Tool("saw");
        for (; saw.rate < 2; saw.rate++) {
            assertEquals(saw.rate, StepsTest.collectWarnings("assent.spring", "This may be",
                    () -> s.run(true, () -> steps.rent(account, store(write), Map.of(saw, 1)))).size());
        }
    }

    @Test
    void aCompensationGetsTheResultAsAListenerHasLeftIt() throws Exception {
        Service.awaitEnd(s.run(false, () -> steps.rent(account, store(() -> s.context.publishEvent(new Shop.BeforeCommit(() -> {
            write.run();
            FEE.get()[0] = 5;
        }))), Map.of())));
        assertEquals(List.of(5L), Shop.listEvents(account));
    }

    @ParameterizedTest
    @ValueSource(strings = {"error", "late hook"})
    void theLastCallbacksOfAJoinedRequestCanPreventItsVote(String way) {
        assertThrows(RuntimeException.class, () -> join(() -> {
            write.run();
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void beforeCommit(boolean readOnly) {
                    if (way.equals("error")) {
                        throw new StackOverflowError();
                    }
                }

                @Override
                public void beforeCompletion() {
                    if (way.equals("late hook")) {
                        TransactionalApplicationListener.forPayload(TransactionPhase.AFTER_COMMIT, payload -> { })
                                .onApplicationEvent(new PayloadApplicationEvent<>(way, way));
                    }
                }
            });
        }));
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aTransactionThatIsLeftOpenRollsBackWithTheOneAroundIt(boolean isStep) {
        Code leak = () -> {
            write.run();
            s.context.getBean(PlatformTransactionManager.class)
                    .getTransaction(new DefaultTransactionDefinition(TransactionDefinition.PROPAGATION_REQUIRES_NEW));
        };
        Consumer<Code> way = isStep ? LibraryTest::runStep : LibraryTest::join;
        assertTrue(Service.describe(assertThrows(RuntimeException.class, () -> way.accept(leak))).contains("has not ended"));
        way.accept(write);
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    @Test
    void aManagerThatKeepsTheWritesOfFailedMethodsIsReported() {
        AbstractPlatformTransactionManager manager = s.context.getBean(AbstractPlatformTransactionManager.class);
        manager.setGlobalRollbackOnParticipationFailure(false);
        try {
            assertTrue(StepsTest.collectWarnings("assent.jta", "This may be", () -> join(() -> s.run(true, write))).toString()
                    .contains("globalRollbackOnParticipationFailure"));
        } finally {
            manager.setGlobalRollbackOnParticipationFailure(true);
        }
    }

    @Test
    void aStringBuilderIsComparedByItsText() {
        assertTrue(Comparison.isSame(new StringBuilder("a"), new StringBuilder("a")));
        assertFalse(Comparison.isSame(new StringBuilder("a"), new StringBuilder("b")));
    }

    @Test
    void aLostComparatorIsReported() {
        for (Comparator<String> order : Arrays.asList(null, String.CASE_INSENSITIVE_ORDER)) {
            assertEquals(order == null ? 0 : 1, StepsTest.collectWarnings("assent.spring", "This may be", () ->
                    s.run(true, () -> steps.sort(store(write), new TreeSet<>(order)))).size());
        }
    }

    @ParameterizedTest
    @EnumSource(Way.class)
    void theWritesOfAListenerAreThoseOfItsStep(Way way) {
        s.run(false, () -> steps.run(
                store(() -> s.context.publishEvent(new Shop.BeforeCommit(() -> s.stock.add(account, 1, way)))),
                store(() -> add(-1))));
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @ParameterizedTest
    @EnumSource(names = {"OPTIMISTIC", "OPTIMISTIC_FORCE_INCREMENT"})
    void anOptimisticLockIsPartOfItsMethod(LockModeType mode) {
        join(() -> s.run(true, () -> {
            s.jdbc().execute("set local lock_timeout = 0");
            entities.find(Ticket.class, -1L, mode);
            write.run();
        }));
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    @Test
    void aTableOfIdsIsNoSeparateWrite() {
        Code insert = () -> s.run(true, () -> entities.persist(new Ticket()));
        join(insert);
        runStep(insert);
        assertRefused("writes outside", () -> join(() -> new UnseenWriteChecks(s, s).runApart(PROPAGATION_REQUIRES_NEW, insert)));
    }

    @Test
    void anOutermostNestedTransactionTakesPart() throws Exception {
        Guard guard = Guard.unsigned(s.jdbc().getDataSource());
        Consumer<Code> inGuard = work -> Shop.call(() -> guard.consumeMessage("nested",
                Map.of("Assent-Message-Id", UUID.randomUUID().toString())::get, (connection, call) -> Shop.run(work)));
        for (Consumer<Code> scope : List.<Consumer<Code>>of(LibraryTest::join, LibraryTest::runStep, inGuard)) {
            scope.accept(() -> nest(() -> {
                write.run();
                s.stock.add(account, 1, Way.JPA);
            }));
            assertThrows(RuntimeException.class, () -> scope.accept(() -> assertThrows(ArithmeticException.class,
                    () -> nest(() -> {
                        write.run();
                        throw new ArithmeticException();
                    }))));
        }
        s.run(false, () -> steps.run(store(() -> List.of(write, write).forEach(LibraryTest::nest)),
                store(() -> nest(() -> add(-2)))));
        assertRefused("PROPAGATION_REQUIRED", () -> runStep(() -> nest(() -> nest(write))));
        assertRefused("PROPAGATION_REQUIRED", () -> runStep(() -> s.run(true, () -> nest(write))));
        assertRefused("PROPAGATION_REQUIRED", () -> s.run(true, () -> nest(write)));
        assertEquals(6, readBalance(POSTGRESQL, account));
    }

    @Test
    void aRollbackNamesTheFirstFailure() {
        UnexpectedRollbackException rollback = assertThrows(UnexpectedRollbackException.class, () -> s.run(true, () -> {
            assertThrows(ArithmeticException.class, () -> steps.run(store(() -> Math.floorDiv(1, 0)), 0));
            for (Code later : List.<Code>of(() -> s.call(s, write), () -> steps.run(0, 0))) {
                String message = assertThrows(AssentException.class, later::run).getMessage();
                assertTrue(message.contains("the step script has failed"), message);
            }
        }));
        assertTrue(rollback.getMessage().contains("the step script has failed"), rollback.getMessage());
        assertTrue(rollback.getCause() instanceof RollbackException);
    }
}
