package assent.steps;

import static assent.steps.Service.CLIENT;
import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import assent.jta.AssentJta;
import assent.spring.AssentAutoConfiguration;
import assent.spring.steps.SagaStep;
import assent.spring.steps.StepContext;
import assent.spring.steps.StepTester;
import assent.spring.steps.TccStep;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.function.LongConsumer;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.AutoConfigurationPackage;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.samples.Slots;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

/** What the start of an application refuses, and what becomes of a step whose declaration changes before its callback. */
class DeclarationTest {
    private static final List<Long> UNDONE = new CopyOnWriteArrayList<>();

    @AutoConfigurationPackage
    @ImportAutoConfiguration(AssentAutoConfiguration.class)
    static class Bare {
    }

    @EnableAutoConfiguration(excludeName = {"org.springframework.boot.autoconfigure.orm.jpa.HibernateJpaAutoConfiguration",
        "org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration"})
    static class Served {
    }

    static class Base {
        @SagaStep(name = "take", compensate = "give")
        public void take(long count) {
        }

        void give(long count) {
            UNDONE.add(count);
        }
    }

    static class SelfCall extends Base {
        void order(long[] counts, double factor) {
            take(counts.length > 1 ? counts[0] << 2 : (long) (factor * 2) + String.valueOf(this).length());
        }
    }

    static class Reversal {
        @Autowired
        private JdbcTemplate jdbc;

        @SagaStep(name = "book", compensate = "reverse")
        public void book(int account, long count) {
            jdbc.update("update account set balance = balance + ? where id = ?", count, account);
        }

        public void reverse(int account, long count) {
            book(account, -count);
        }
    }

    static class Lambda extends Base {
        void order(List<Long> counts) {
            counts.forEach(count -> take(count));
        }
    }

    static class Reference extends Base {
        LongConsumer order() {
            return this::take;
        }
    }

    static class Inner extends Base {
        Runnable order() {
            return new Runnable() {
                @Override
                public void run() {
                    take(1);
                }
            };
        }
    }

    static class Published extends Base {
        static Base instance;

        Published() {
            instance = this;
        }
    }

    static class Lent extends Base {
        void order() {
            help(1, this, 2);
        }

        static void help(long count, Base steps, double factor) {
            steps.take(count);
        }
    }

    /** It reaches the {@code new} through a class that is no bean, a lambda and a static method. */
    static class Maker {
        Object order() {
            return new Object() {
                @Override
                public String toString() {
                    return Stream.of(1).map(each -> create()).toList().toString();
                }
            };
        }

        static Base create() {
            return new Base();
        }
    }

    static class Wiring {
        @Bean
        List<Base> shop() {
            return List.of(new Base());
        }
    }

    static class Factory {
        @Bean
        Injected steps() {
            return create();
        }

        static Injected create() {
            return new Injected();
        }
    }

    static class Injected extends Base {
        @Lazy
        @Autowired
        private Injected self;

        @Override
        public void take(long count) {
            super.take(count);
        }

        void order(long count) {
            self.take(count > 0 ? this.hashCode() * 2L : count);
            LongConsumer later = self::take;
            later.accept(count);
        }
    }

    static class Counting {
        @SagaStep(compensate = "give")
        public void take() {
        }

        int give() {
            return 0;
        }
    }

    static class Hidden extends Base {
        @SagaStep(compensate = "give")
        private void steal(long count) {
        }
    }

    static class FinalMethod extends Base {
        @Override
        public final void take(long count) {
        }
    }

    static final class FinalClass extends Base {
    }

    static class Collision extends Base {
        @TccStep(formerNames = "take", confirm = "take", cancel = "give")
        public void hold(long count) {
        }
    }

    static class OtherType extends Base {
        @SagaStep(compensate = "give")
        public void pay(int count) {
        }
    }

    static class Swapped {
        @SagaStep(compensate = "undo")
        public void move(String from, String to) {
        }

        void undo(String to, String from) {
        }
    }

    static class ReturnsFalse extends Base {
        @SagaStep(compensate = "give")
        public boolean pay(long count) {
            return false;
        }
    }

    static class ReturnsLater extends Base {
        @SagaStep(compensate = "give")
        public CompletableFuture<Void> pay(long count) {
            return null;
        }
    }

    static class Asynchronous extends Base {
        @Async
        @Override
        void give(long count) {
        }
    }

    static class Separate extends Base {
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        @Override
        public void take(long count) {
        }
    }

    static class Blind extends Base {
        @SagaStep(compensate = "give", alwaysCompensate = true)
        public void pay(long count) {
        }
    }

    static class Unreadable {
        @SagaStep(compensate = "undo")
        public void pay(List<Runnable> tasks) {
        }

        void undo(List<Runnable> tasks) {
        }
    }

    record Basket(String owner, Map<String, Optional<Runnable>> extras) {
    }

    static class UnreadableField {
        @SagaStep(compensate = "undo")
        public void pay(Basket basket) {
        }

        void undo(Basket basket) {
        }
    }

    static class Renamed {
        @SagaStep(name = "remove", compensate = "give")
        public void take(long count) {
        }

        void give(long count) {
        }
    }

    static class Changed {
        @SagaStep(name = "take", compensate = "give")
        public void take(long amount) {
        }

        void give(long amount) {
        }
    }

    static class Successor {
        @TccStep(name = "remove", formerNames = "take", confirm = "keep", cancel = "restore")
        public void remove(long count) {
        }

        void keep(long count) {
        }

        void restore(long count) {
            UNDONE.add(-count);
        }
    }

    @Test
    void aStepMayBeInThePackageOfALibrary() {
        try (ConfigurableApplicationContext context = start(add(Slots.class))) {
            assertThrows(IllegalTransactionStateException.class, context.getBean(Slots.class)::take);
        }
    }

    static ConfigurableApplicationContext start(Consumer<GenericApplicationContext> beans, String... properties) {
        return new SpringApplicationBuilder(Bare.class).properties("assent.jta=true")
                .web(WebApplicationType.NONE).properties("assent.nodes=" + Service.NODES,
                "spring.datasource.url=" + POSTGRESQL, "assent.steps.url=http://127.0.0.1:1", "logging.level.root=off",
                "assent.steps.served-elsewhere=true", "assent.propagation.key=" + Service.KEY).properties(properties)
                .initializers((GenericApplicationContext context) -> beans.accept(context)).run();
    }

    private static Consumer<GenericApplicationContext> add(Class<?> type) {
        return context -> context.registerBean(type);
    }

    private static DynamicTest refuse(String cause, Consumer<GenericApplicationContext> beans, String... properties) {
        return dynamicTest(cause, () -> {
            String found = Service.describe(assertThrows(RuntimeException.class, () -> start(beans, properties).close()));
            assertTrue(found.contains(cause), found);
        });
    }

    @TestFactory
    Stream<DynamicTest> theStartNamesTheCause() {
        return Stream.of(refuse("SelfCall.order() calls it on 'this'", add(SelfCall.class)),
                refuse("Lambda.order() calls it on 'this'", add(Lambda.class)),
                refuse("Reference.order() calls it on 'this'", add(Reference.class)),
                refuse("Inner$1.run() calls it on 'this'", add(Inner.class), "spring.main.lazy-initialization=true"),
                refuse("Published.<init>() hands out 'this'", add(Published.class)),
                refuse("Lent.order() hands out 'this'", add(Lent.class)),
                refuse("Maker.create() creates a assent.steps.DeclarationTest$Base", add(Maker.class).andThen(add(Base.class))),
                refuse("Wiring.shop() creates a", add(Wiring.class)),
                refuse("must return void or boolean", add(Counting.class)),
                refuse("it is private", add(Hidden.class)),
                refuse("it is final", add(FinalMethod.class)),
                refuse("its class is final", add(FinalClass.class)),
                refuse("its name 'take' is also that of", add(Collision.class)),
                refuse("exactly one other method give()", add(OtherType.class)),
                refuse("at another position", add(Swapped.class)),
                refuse("false would count as a success", add(ReturnsFalse.class)),
                refuse("returns a CompletableFuture", add(ReturnsLater.class)),
                refuse("give() is @Async", add(Asynchronous.class)),
                refuse("the propagation of take()", add(Separate.class)),
                refuse("must take the result or a CurrentStep", add(Blind.class)),
                refuse("no java.lang.Runnable can be read", add(Unreadable.class)),
                refuse("its parameter basket is stored as JSON, but no java.", add(UnreadableField.class)),
                refuse("must be a singleton", c -> c.registerBean(Base.class, definition -> definition.setScope("prototype"))),
                refuse("behind a proxy", c -> c.registerBean(Shop.Declared.class, () -> (Shop.Declared) Proxy.newProxyInstance(
                        Shop.class.getClassLoader(), new Class<?>[] {Shop.Declared.class}, (self, method, args) -> 0))),
                refuse("assent.steps.url: the application has steps", add(Base.class), "assent.steps.url="),
                refuse("assent.steps.url: 'stock:80'", add(Base.class), "assent.steps.url=stock:80"),
                refuse("assent.propagation.key", add(Base.class), "assent.propagation.key="),
                refuse("no servlet application", add(Base.class), "assent.steps.served-elsewhere=false"),
                refuse("is no pool of assent", add(Base.class).andThen(
                        c -> c.registerBean(DataSource.class, () -> new DriverManagerDataSource(POSTGRESQL)))),
                refuse("the application has its own", add(Base.class).andThen(c -> c.registerBean(
                        PlatformTransactionManager.class, () -> new JdbcTransactionManager(c.getBean(DataSource.class))))));
    }

    @Test
    void onlyAsACallbackMayAMethodCallItsStepOnThis() {
        int account = Service.openAccount(POSTGRESQL);
        try (ConfigurableApplicationContext context = start(add(Reversal.class).andThen(add(StepTester.class))
                .andThen(c -> c.registerBean(JdbcTemplate.class, () -> new JdbcTemplate(c.getBean(DataSource.class)))))) {
            Reversal steps = context.getBean(Reversal.class);
            StepTester tester = context.getBean(StepTester.class);
            assertEquals(List.of("book"), tester.rollBack(() -> steps.book(account, 5)));
            StepsTest.assertRefused("without Spring's proxy", () -> tester.commit(() -> steps.reverse(account, 5)));
            StepsTest.assertRefused("without Spring's proxy", () -> steps.reverse(account, 5));
            assertEquals(0, Service.readBalance(POSTGRESQL, account));
        }
    }

    @Test
    void aCallOnTheInjectedProxyIsAStep() {
        try (ConfigurableApplicationContext context = start(add(Factory.class).andThen(add(StepTester.class)))) {
            assertEquals(List.of("take", "take"),
                    context.getBean(StepTester.class).commit(() -> context.getBean(Injected.class).order(1)));
        }
    }

    @TestFactory
    Stream<DynamicTest> aRouterMustFindTheStepsDatabaseAgain() {
        return Stream.of(true, false).map(declared -> dynamicTest("declared " + declared, () -> {
            ThreadLocal<String> shard = ThreadLocal.withInitial(() -> "bank-a");
            AbstractRoutingDataSource router = new AbstractRoutingDataSource() {
                @Override
                protected Object determineCurrentLookupKey() {
                    return shard.get();
                }
            };
            try (ConfigurableApplicationContext context = start(add(Base.class).andThen(add(StepTester.class)).andThen(c -> {
                c.registerBean(DataSource.class, () -> {
                    router.setTargetDataSources(Map.of("bank-a", c.getBean("bank-a"), "bank-b", c.getBean("bank-b")));
                    return router;
                }, definition -> definition.setPrimary(true));
                if (declared) {
                    c.registerBean(StepContext.class, () -> StepContext.of(shard));
                }
            }), "assent.datasources.bank-a.url=" + POSTGRESQL, "assent.datasources.bank-b.url=" + MARIADB)) {
                UNDONE.clear();
                shard.set("bank-b");
                Runnable test = () -> context.getBean(StepTester.class).rollBack(() -> context.getBean(Base.class).take(4));
                if (declared) {
                    test.run();
                    assertEquals(List.of(4L), UNDONE);
                } else {
                    assertTrue(assertThrows(AssertionError.class, test::run).getMessage().contains("now chooses bank-a"));
                }
            }
        }));
    }

    /** The instance that ran the step is gone, the key has been rotated, and the first successors do not fit. */
    @Test
    void aLaterDeploymentCompensates() throws Exception {
        int port = Service.findFreePort();
        String xid;
        try (ConfigurableApplicationContext first = start(add(Base.class), "assent.steps.url=http://127.0.0.1:" + port)) {
            AssentJta jta = first.getBean(AssentJta.class);
            jta.setTransactionTimeout(600);
            jta.begin();
            first.getBean(Base.class).take(7);
            xid = jta.getTransactionKey();
            jta.suspend();
        }
        UNDONE.clear();
        rollBackAfterDeployments(xid, port);
        assertEquals(List.of(-7L), UNDONE);
    }

    private static void rollBackAfterDeployments(String xid, int port) throws Exception {
        for (Class<?> deployment : List.of(Renamed.class, Base.class, Changed.class, Successor.class)) {
            String database = deployment == Base.class ? MARIADB : POSTGRESQL; // both are named bank
            try (ConfigurableApplicationContext context = new SpringApplicationBuilder(Served.class, deployment).properties(
                    "assent.nodes=" + Service.NODES, "spring.datasource.url=" + database, "server.port=" + port,
                    "ASSENT_SERVICE_URL=http://127.0.0.1:" + port, "assent.propagation.key=" + "n".repeat(32) + "," + Service.KEY,
                    "spring.main.lazy-initialization=true", "server.shutdown=immediate", "logging.level.root=off",
                    "logging.level.assent.spring=warn").run()) {
                CLIENT.post("/transaction/rollback", Map.of("xid", xid));
                String expected = deployment == Renamed.class ? "has no step take"
                        : deployment == Base.class ? "ran in another database"
                        : deployment == Changed.class ? "now has the parameters [amount]" : "ROLLED_BACK";
                Service.await(expected + " at " + context, () -> CLIENT.get("/transaction/" + xid).toString().contains(expected));
            }
        }
    }
}
