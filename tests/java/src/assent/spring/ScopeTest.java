package assent.spring;

import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.Guard;
import assent.jta.AssentJta;
import assent.jta.AssentPropagation;
import assent.spring.StarterTest.Account;
import assent.test.World;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import jakarta.persistence.LockModeType;
import jakarta.persistence.Table;
import jakarta.persistence.Version;
import jakarta.transaction.Transaction;
import java.net.URI;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import java.util.function.IntFunction;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.BeanCreationException;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.transaction.support.TransactionTemplate;

/** Whichever way an application writes, the write belongs to the transaction in which it is made, or is refused. */
class ScopeTest {
    private static final List<String> URLS = List.of(POSTGRESQL, MARIADB);
    private static final List<String> RESOURCES = List.of("bank-a", "bank-b");
    /**
     * Each letter is a method of a handler: r changes an entity although it is read-only, l only loads it, and w writes. s is
     * like r, but has the propagation SUPPORTS.
     */
    private static final List<String> HANDLERS = List.of("r", "w", "rw", "wr", "lw", "rlr", "s", "ws");
    private static final List<Stack> STACKS = new ArrayList<>();
    private static ConfigurableApplicationContext starter;
    private static ConfigurableApplicationContext local;
    private static PlatformTransactionManager manager;

    private enum Way { CONNECTION, JDBC_TEMPLATE, JPA, TRANSACTIONAL_METHOD }

    @Entity
    @Table(name = "account")
    static class Versioned {
        @Id
        int id;
        @Version
        long balance;
    }

    /** How an application reaches one database. {@code unit} is null without JPA. */
    private record Stack(String name, String url, DataSource source, PlatformTransactionManager manager,
            EntityManagerFactory unit) {
        Account load(int account) {
            return SharedEntityManagerCreator.createSharedEntityManager(unit).find(Account.class, account);
        }

        void credit(Way way, Connection connection, int account) {
            switch (way) {
                case CONNECTION -> World.add(new SingleConnectionDataSource(connection, true), account, 1);
                case JDBC_TEMPLATE -> World.add(source, account, 1);
                case JPA -> load(account).balance += 1;
                default -> run(manager, false, () -> credit(unit == null ? Way.JDBC_TEMPLATE : Way.JPA, null, account));
            }
        }
    }

    private static SpringApplicationBuilder describe() {
        SpringApplicationBuilder builder = new SpringApplicationBuilder(StarterTest.Bare.class);
        for (int i = 0; i < 2; i++) {
            String prefix = "assent.datasources." + RESOURCES.get(i);
            builder.properties(prefix + ".url=" + URLS.get(i), prefix + ".username=assent",
                    prefix + ".password=" + World.PASSWORD);
        }
        return builder.properties("assent.nodes=" + World.NODES);
    }

    @BeforeAll
    static void start() throws SQLException {
        starter = describe().run();
        local = new SpringApplicationBuilder(StarterTest.Bare.class).properties("assent.nodes=" + World.NODES)
                .initializers((GenericApplicationContext context) -> addLocalStacks(context)).run();
        manager = starter.getBean(PlatformTransactionManager.class);
        for (int i = 0; i < 2; i++) {
            DataSource pool = starter.getBean(RESOURCES.get(i), DataSource.class);
            EntityManagerFactory unit = Transfers.createUnit(factory -> factory.setJtaDataSource(pool), Map.of());
            starter.getBeanFactory().registerSingleton("unit" + i, unit);
            STACKS.add(new Stack("JTA", URLS.get(i), pool, manager, unit));
            Guard.unsigned(pool).createTable();
        }
    }

    private static void addLocalStacks(GenericApplicationContext context) {
        for (String url : URLS) {
            DataSource source = World.plain(url);
            EntityManagerFactory unit = Transfers.createUnit(factory -> factory.setDataSource(source), Map.of());
            DataSource other = World.plain(url);
            for (Stack stack : List.of(new Stack("JPA", url, source, new JpaTransactionManager(unit), unit),
                    new Stack("JDBC", url, other, new JdbcTransactionManager(other), null))) {
                context.registerBean(stack.name + url, PlatformTransactionManager.class, () -> stack.manager);
                STACKS.add(stack);
            }
            UnaryOperator<DataSource> ofManager = url.equals(POSTGRESQL) ? LazyConnectionDataSourceProxy::new : same -> same;
            UnaryOperator<DataSource> ofGuard = url.equals(POSTGRESQL) ? same -> same : LazyConnectionDataSourceProxy::new;
            DataSource pool = World.plain(url);
            EntityManagerFactory apart = Transfers.createUnit(factory -> factory.setDataSource(ofManager.apply(pool)), Map.of());
            Stack wrapped = new Stack("wrapped", url, ofGuard.apply(pool), new JpaTransactionManager(apart), apart);
            context.registerBean(wrapped.name + url, PlatformTransactionManager.class, () -> wrapped.manager);
            STACKS.add(wrapped);
        }
    }

    @AfterAll
    static void stop() {
        STACKS.stream().filter(stack -> stack.unit != null).forEach(stack -> stack.unit.close());
        starter.close();
        local.close();
    }

    private static Stream<Stack> listJtaStacks() {
        return STACKS.stream().filter(stack -> stack.name.equals("JTA"));
    }

    private static void run(PlatformTransactionManager owner, boolean readOnly, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(owner);
        template.setReadOnly(readOnly);
        template.executeWithoutResult(status -> work.run());
    }

    @TestFactory
    Stream<DynamicTest> anEffectCommitsWithItsGuardRow() {
        return STACKS.stream().flatMap(stack -> Stream.of(Way.values()).filter(way -> way != Way.JPA || stack.unit != null)
                .map(way -> DynamicTest.dynamicTest(stack.name + " " + stack.url + " " + way, () -> checkGuard(stack, way))));
    }

    @ParameterizedTest
    @CsvSource({"entityManagerFactory, false, true", "entityManagerFactory, true, false", "other, false, false"})
    @ExtendWith(OutputCaptureExtension.class)
    void aFailedStartNamesTheMissingPrimary(String missing, boolean hasPrimary, boolean isNamed, CapturedOutput output) {
        assertThrows(BeanCreationException.class, () -> describe().properties("assent.datasources.bank-a.primary=" + hasPrimary,
                "logging.level.org.springframework.boot.diagnostics=error").initializers(
                        (GenericApplicationContext c) -> c.registerBean("user", Object.class, () -> c.getBean(missing))).run());
        assertEquals(isNamed, output.getAll().contains("Add @Primary"), output.getAll());
    }

    @TestFactory
    Stream<DynamicTest> aSeparateMethodOfAnEffectCommitsByItself() {
        return listJtaStacks().map(stack -> DynamicTest.dynamicTest(stack.url, () -> checkSeparateMethods(stack, Way.JPA)));
    }

    private static void checkSeparateMethods(Stack stack, Way way) throws SQLException {
        for (String methods : List.of("REQUIRES_NEW", "REQUIRED REQUIRES_NEW", "NOT_SUPPORTED REQUIRED",
                "REQUIRES_NEW REQUIRES_NEW")) {
            assertEquals(List.of(1L, 0L, 1L), runMethods(stack, way, methods), methods);
        }
        for (String methods : List.of("NOT_SUPPORTED", "REQUIRES_NEW NOT_SUPPORTED")) {
            assertEquals(List.of(1L, 1L, 1L), runMethods(stack, Way.JDBC_TEMPLATE, methods), methods);
        }
    }

    /** Returns what the innermost method leaves if all succeed, if it rolls back, and if the effect refuses. */
    private static List<Long> runMethods(Stack stack, Way way, String propagations) throws SQLException {
        List<Long> balances = new ArrayList<>();
        for (String failing : List.of("none", "method", "effect")) {
            int inner = World.openAccount(stack.url);
            int outer = World.openAccount(stack.url);
            Map<String, String> headers = Map.of("Assent-Xid", UUID.randomUUID().toString(), "Assent-Branch", "b",
                    "Assent-Op", "action", "Assent-Token", "9");
            Guard.unsigned(stack.source).handle("POST", "/", headers::get, null, (connection, call) -> {
                World.add(stack.source, outer, 1);
                nestMethods(stack, List.of(propagations.split(" ")), failing.equals("method"),
                        () -> stack.credit(way, null, inner));
                stack.credit(way, null, outer);
                if (failing.equals("effect")) {
                    throw new Guard.Refusal("overdrawn");
                }
            });
            assertEquals(failing.equals("effect") ? 0 : 2, World.balance(stack.url, outer), propagations);
            balances.add(World.balance(stack.url, inner));
        }
        return balances;
    }

    private static void nestMethods(Stack stack, List<String> propagations, boolean fails, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(stack.manager);
        template.setPropagationBehaviorName("PROPAGATION_" + propagations.get(0));
        template.executeWithoutResult(status -> {
            if (propagations.size() > 1) {
                nestMethods(stack, propagations.subList(1, propagations.size()), fails, work);
                return;
            }
            work.run();
            if (fails) {
                status.flush();
                status.setRollbackOnly();
            }
        });
    }

    /** One branch fails in each way, and is then delivered twice. */
    private static void checkGuard(Stack stack, Way way) throws Exception {
        int account = World.openAccount(stack.url);
        Guard guard = Guard.unsigned(stack.source);
        String xid = UUID.randomUUID().toString();
        Map<String, String> headers = new HashMap<>(
                Map.of("Assent-Xid", xid, "Assent-Branch", "b", "Assent-Op", "action", "Assent-Token", "9"));
        Guard.Effect credit = (connection, call) -> stack.credit(way, connection, account);
        assertEquals(409, guard.handle("POST", "/", headers::get, null, (connection, call) -> {
            credit.apply(connection, call);
            throw new Guard.Refusal("overdrawn");
        }));
        assertEquals(409, guard.handle("POST", "/", headers::get, null, credit)); // a delayed copy
        headers.put("Assent-Token", "10"); // a retry
        assertThrows(ArithmeticException.class, () -> guard.handle("POST", "/", headers::get, null, (connection, call) -> {
            credit.apply(connection, call);
            throw new ArithmeticException();
        }));
        for (Guard.Effect swallow : List.<Guard.Effect>of(
                (connection, call) -> assertThrows(ArithmeticException.class, () -> run(stack.manager, false, () -> {
                    throw new ArithmeticException();
                })),
                (connection, call) -> endQuietly(connection, stack.url))) {
            assertThrows(SQLException.class, () -> guard.handle("POST", "/", headers::get, null, (connection, call) -> {
                credit.apply(connection, call);
                swallow.apply(connection, call);
            }));
        }
        assertEquals(0, World.balance(stack.url, account));
        new TransactionTemplate(stack.manager).executeWithoutResult(status -> { // the status 200 must stay true
            status.setRollbackOnly();
            assertEquals(200, assertDoesNotThrow(() -> guard.handle("POST", "/", headers::get, null, credit)));
        });
        assertEquals(200, guard.handle("POST", "/", headers::get, null, credit));
        assertEquals(List.of(true, false), List.of(guard.consume("scope", headers.get("Assent-Xid"), credit),
                guard.consume("scope", headers.get("Assent-Xid"), credit)));
        assertEquals(2, World.balance(stack.url, account));
    }

    private static void endQuietly(Connection connection, String url) {
        try {
            connection.createStatement().execute(url.equals(MARIADB) ? "rollback" : "select 1 / 0");
        } catch (SQLException swallowed) {
            assertTrue(swallowed.getSQLState().matches("22012|2D000"), swallowed.toString());
        }
    }

    /** As Spring's interceptor for open-in-view does. */
    private static void inView(Stack stack, boolean open, Runnable request) {
        EntityManager view = stack.unit.createEntityManager();
        if (open) {
            TransactionSynchronizationManager.bindResource(stack.unit, new EntityManagerHolder(view));
        }
        try (view) {
            request.run();
        } finally {
            TransactionSynchronizationManager.unbindResourceIfPossible(stack.unit);
        }
    }

    @ParameterizedTest
    @CsvSource({"commit, 1", "read-only, 0", "rollback and another transaction, 0"})
    void anEntityOfTheViewTakesPart(String event, long expected) {
        listJtaStacks().forEach(stack -> {
            int account = World.openAccount(stack.url);
            inView(stack, true, () -> {
                Account entity = stack.load(account);
                TransactionTemplate template = new TransactionTemplate(manager);
                template.setReadOnly(event.equals("read-only"));
                template.executeWithoutResult(status -> {
                    entity.balance += 1;
                    if (event.startsWith("rollback")) {
                        status.setRollbackOnly();
                    }
                });
                if (event.startsWith("rollback")) {
                    run(manager, false, () -> stack.load(account));
                }
            });
            assertEquals(expected, World.balance(stack.url, account), stack.url);
        });
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void anEarlierChangeIsWritten(boolean usesJpa) {
        try (ConfigurableApplicationContext context = describe().run()) {
            DataSource pool = context.getBean("bank-a", DataSource.class);
            Stack stack = new Stack("JTA", POSTGRESQL, pool, context.getBean(PlatformTransactionManager.class),
                    Transfers.createUnit(factory -> factory.setJtaDataSource(pool), Map.of()));
            int shown = World.openAccount(POSTGRESQL);
            int other = World.openAccount(POSTGRESQL);
            inView(stack, true, () -> {
                stack.load(shown).balance += 1;
                run(stack.manager, false, () -> stack.credit(usesJpa ? Way.JPA : Way.JDBC_TEMPLATE, null, other));
            });
            stack.unit.close();
            assertEquals(List.of(1L, 1L), List.of(World.balance(POSTGRESQL, shown), World.balance(POSTGRESQL, other)));
        }
    }

    @Test
    void aFurtherChangeWithinTheTransactionIsWritten() {
        listJtaStacks().forEach(stack -> {
            int account = World.openAccount(stack.url);
            inView(stack, true, () -> {
                Account entity = stack.load(account);
                entity.balance += 1;
                run(manager, false, () -> entity.balance += 2);
            });
            assertEquals(3, World.balance(stack.url, account));
        });
    }

    /** Spring's own JPA manager is one of the stacks. */
    @TestFactory
    Stream<DynamicTest> aSeparateScopeDoesNotUseTheView() {
        return STACKS.stream().filter(stack -> stack.unit != null).flatMap(stack -> Stream.of("active", "afterCommit",
                "afterCompletion", "rollback").flatMap(phase -> Stream.of("REQUIRES_NEW", "NOT_SUPPORTED", "failing")
                .map(kind -> DynamicTest.dynamicTest(stack.name + " " + stack.url + " " + phase + " " + kind,
                        () -> inView(stack, true, () -> checkSeparateScope(stack, phase, kind))))));
    }

    private static void checkSeparateScope(Stack stack, String phase, String kind) {
        int account = World.openAccount(stack.url);
        int unloaded = World.openAccount(stack.url);
        EntityManager view = ((EntityManagerHolder) TransactionSynchronizationManager.getResource(stack.unit)).getEntityManager();
        Account shown = stack.load(World.openAccount(stack.url));
        stack.load(account);
        World.add(World.plain(stack.url), account, 70);
        TransactionTemplate separate = new TransactionTemplate(stack.manager);
        separate.setPropagationBehaviorName("PROPAGATION_" + (kind.equals("failing") ? "REQUIRES_NEW" : kind));
        List<Long> seen = new ArrayList<>();
        Runnable listener = () -> separate.executeWithoutResult(status -> {
            seen.add(stack.load(account).balance++);
            view.find(Account.class, unloaded); // as a lazy association does
            if (kind.equals("failing")) {
                status.setRollbackOnly();
            }
        });
        new TransactionTemplate(stack.manager).executeWithoutResult(status -> runInPhase(phase, status::setRollbackOnly, () -> {
            shown.balance = 5;
            listener.run();
            shown.balance = 0;
        }));
        assertEquals(List.of(70L), seen);
        assertTrue(phase.equals("rollback") || view.contains(shown), "the inner rollback has cleared the view");
        assertEquals(List.of(kind.equals("REQUIRES_NEW") ? 71L : 70L, 0L),
                List.of(World.balance(stack.url, account), World.balance(stack.url, shown.id)));
        assertSame(view, ((EntityManagerHolder) TransactionSynchronizationManager.getResource(stack.unit)).getEntityManager());
        Account later = stack.load(unloaded);
        separate.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        separate.executeWithoutResult(status -> later.balance += 3); // an outermost transaction has the view again
        assertEquals(3, World.balance(stack.url, unloaded));
    }

    private static void runInPhase(String phase, Runnable rollBack, Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                if (phase.equals("afterCommit")) {
                    work.run();
                }
            }

            @Override
            public void afterCompletion(int status) {
                if (phase.matches("afterCompletion|rollback")) {
                    work.run();
                }
            }
        });
        if (phase.equals("active")) {
            work.run();
        } else if (phase.equals("rollback")) {
            rollBack.run();
        }
    }

    @Test
    void anInnerTransactionDoesNotWriteAChangedView() {
        TransactionTemplate inner = new TransactionTemplate(manager);
        inner.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        listJtaStacks().forEach(stack -> inView(stack, true, () -> {
            Account shown = stack.load(World.openAccount(stack.url));
            int other = World.openAccount(stack.url);
            shown.balance = 5;
            new TransactionTemplate(manager).executeWithoutResult(outer -> {
                inner.executeWithoutResult(status -> stack.credit(Way.JPA, null, other));
                outer.setRollbackOnly();
            });
            assertEquals(List.of(0L, 1L), List.of(World.balance(stack.url, shown.id), World.balance(stack.url, other)));
        }));
    }

    @TestFactory
    Stream<DynamicTest> aJoinedMethodEndsWithItsForcedIncrement() {
        return listJtaStacks().flatMap(stack -> Stream.of(true, false).map(view -> DynamicTest.dynamicTest(
                stack.url + " view " + view, () -> {
                    int account = World.openAccount(stack.url);
                    IntFunction<Versioned> force = id -> new TransactionTemplate(manager).execute(status ->
                            SharedEntityManagerCreator.createSharedEntityManager(stack.unit)
                                    .find(Versioned.class, id, LockModeType.OPTIMISTIC_FORCE_INCREMENT));
                    List<Long> seen = new ArrayList<>();
                    join(vote -> inView(stack, view, () -> {
                        seen.add(force.apply(account).balance);
                        run(manager, false, () -> { });
                        vote.run();
                    }));
                    assertEquals(List.of(1L, 1L), List.of(seen.get(0), World.balance(stack.url, account)));
                })));
    }

    @TestFactory
    Stream<DynamicTest> aJoinedRequestWritesWhatItWouldWriteAlone() {
        return listJtaStacks().flatMap(stack -> Stream.of(true, false).flatMap(view -> HANDLERS.stream()
                .map(methods -> DynamicTest.dynamicTest(stack.url + " view " + view + " " + methods, () -> {
                    int alone = World.openAccount(stack.url);
                    int joined = World.openAccount(stack.url);
                    inView(stack, view, () -> handle(stack, methods, alone));
                    join(vote -> inView(stack, view, () -> {
                        handle(stack, methods, joined);
                        vote.run();
                    }));
                    assertEquals(World.balance(stack.url, alone), World.balance(stack.url, joined));
                    assertEquals(methods.contains("w"), World.balance(stack.url, joined) > 0);
                }))));
    }

    private static void handle(Stack stack, String methods, int account) {
        for (char method : methods.toCharArray()) {
            TransactionTemplate template = new TransactionTemplate(manager);
            template.setReadOnly(method != 'w');
            template.setPropagationBehaviorName(method == 's' ? "PROPAGATION_SUPPORTS" : "PROPAGATION_REQUIRED");
            Runnable count = () -> run(manager, method == 's', () -> SharedEntityManagerCreator.createSharedEntityManager(
                    stack.unit).createQuery("select count(*) from " + Account.class.getName()).getSingleResult());
            template.executeWithoutResult(status -> {
                count.run();
                stack.load(account).balance += method == 'w' ? 1 : method == 'l' ? 0 : 100;
                count.run();
            });
        }
    }

    /** Does what the servlet filter does, and commits. The request gets the step that ends its handler. */
    private static void join(Consumer<Runnable> request) throws Exception {
        AssentJta jta = starter.getBean(AssentJta.class);
        AssentPropagation propagation = new AssentPropagation(jta, List.of("k".repeat(32)));
        jta.begin();
        AssentPropagation.Call call = propagation.beginCall("GET", URI.create("http://service/"));
        Transaction caller = jta.suspend();
        AssentPropagation.Joined joined = propagation.join(call.headers()::get, "GET", List.of("/"));
        TransactionSynchronizationManager.initSynchronization();
        TransactionSynchronizationManager.setActualTransactionActive(true);
        try {
            request.accept(() -> {
                TransactionSynchronizationUtils.triggerBeforeCommit(false);
                TransactionSynchronizationUtils.triggerFlush();
                TransactionSynchronizationUtils.triggerBeforeCompletion();
            });
            joined.vote();
        } finally {
            joined.rollBack();
            TransactionSynchronizationManager.clear();
        }
        jta.resume(caller);
        call.end(200, Map.of(AssentPropagation.VOTE_HEADER, joined.voteHeader())::get);
        jta.commit();
        World.awaitNoPreparedBranches();
    }

    private static DataSource createRouter(ConfigurableApplicationContext context, AtomicReference<String> key) {
        AbstractRoutingDataSource router = new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
                return key.get();
            }
        };
        router.setTargetDataSources(Map.copyOf(context.getBeansOfType(DataSource.class)));
        router.afterPropertiesSet();
        return router;
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aRouterCannotSendAStatementToItsFirstTarget(boolean lazy) throws Exception {
        int account = World.openAccount(POSTGRESQL, MARIADB);
        AtomicReference<String> key = new AtomicReference<>("bank-a");
        LazyConnectionDataSourceProxy proxy = new LazyConnectionDataSourceProxy(createRouter(starter, key));
        DataSource router = lazy ? proxy : proxy.getTargetDataSource();
        assertThrows(UnexpectedRollbackException.class, () -> run(manager, false, () -> {
            World.add(router, account, -5);
            key.set("bank-b");
            assertTrue(assertThrows(DataAccessException.class, () -> World.add(router, account, 5)).getMostSpecificCause()
                    .getMessage().contains("has changed its target"));
        }));
        run(manager, false, () -> { // the pools' own beans work beside the router
            World.add(router, account, 3);
            key.set("bank-a");
            World.add(starter.getBean("bank-a", DataSource.class), account, -5);
            World.add(starter.getBean("bank-b", DataSource.class), account, 2);
        });
        assertEquals(List.of(-5L, 5L), World.balances(account));
    }

    @Test
    void aQueryCannotStayAtTheFirstTarget() throws Exception {
        int account = World.openAccount(POSTGRESQL, MARIADB);
        AtomicReference<String> key = new AtomicReference<>("bank-a");
        DataSource router = createRouter(starter, key);
        assertTrue(assertThrows(DataAccessException.class, () -> run(manager, false, () -> {
            World.add(router, account, 1);
            key.set("bank-b");
            new JdbcTemplate(router).execute("select balance from account");
        })).getMessage().contains("has changed its target"));
        assertEquals(List.of(0L, 0L), World.balances(account));
    }

    @Test
    void aRouterMayBeDeclaredSticky() throws Exception {
        int account = World.openAccount(POSTGRESQL, MARIADB);
        AtomicReference<String> key = new AtomicReference<>("bank-a");
        try (ConfigurableApplicationContext context = describe().properties("assent.sticky-routing=true").run()) {
            DataSource router = createRouter(context, key);
            run(context.getBean(PlatformTransactionManager.class), false, () -> {
                World.add(router, account, 1);
                key.set("bank-b");
                World.add(router, account, 1);
            });
        }
        assertEquals(List.of(2L, 0L), World.balances(account));
    }
}
