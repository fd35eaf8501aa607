package assent.spring;

import static assent.test.World.CLIENT;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.AssentException;
import assent.spring.diagnostics.DiagnosticsConfiguration;
import assent.test.World;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.function.BiConsumer;
import java.util.function.IntConsumer;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.interceptor.MatchAlwaysTransactionAttributeSource;
import org.springframework.transaction.interceptor.NoRollbackRuleAttribute;
import org.springframework.transaction.interceptor.RuleBasedTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionInterceptor;

/** The warnings and refusals of messages that may lack their work or a part of their payload. */
class OutboxDoubtsTest extends OutboxFixture {
    @Test
    void aMessageThatCommitsAfterACheckedExceptionCanBeRefused() throws Exception {
        DataSource source = World.plain(POSTGRESQL);
        Outbox outbox = new Outbox(CLIENT, "bank-a", source);
        try (AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext()) {
            context.getEnvironment().getPropertySources()
                    .addFirst(new MapPropertySource("test", Map.of("assent.refused", "checked-exceptions")));
            context.register(DiagnosticsConfiguration.class);
            context.refresh();
            outbox.setApplicationContext(context);
            for (boolean isDeclared : List.of(false, true)) {
                ProxyFactory factory = new ProxyFactory((Callable<Void>) () -> {
                    outbox.send(url, key, isDeclared ? 1 : -1);
                    throw new IOException("declined");
                });
                MatchAlwaysTransactionAttributeSource rules = new MatchAlwaysTransactionAttributeSource();
                rules.setTransactionAttribute(new RuleBasedTransactionAttribute(TransactionDefinition.PROPAGATION_REQUIRED,
                        isDeclared ? List.of(new NoRollbackRuleAttribute(IOException.class)) : List.of()));
                factory.addAdvice(new TransactionInterceptor((TransactionManager) new JdbcTransactionManager(source), rules));
                assertEquals(isDeclared ? IOException.class : AssentException.class,
                        assertThrows(Exception.class, ((Callable<?>) factory.getProxy())::call).getClass());
            }
            assertDelivered(1);
        }
    }

    @ParameterizedTest
    @CsvSource({"update account set balance = balance - 1 where id < 0, from no row", "select missing, caught an SQL error"})
    void aMessageWhoseWorkIsMissingCanBeRefused(String sql, String reason) throws Exception {
        World.openAccount(POSTGRESQL); // creates the table
        try (ConfigurableApplicationContext context = StarterTest.start(OwnPool.class, "assent.nodes=" + World.NODES,
                "assent.outbox-resource=bank-a", "assent.refused=empty-effects,caught-errors")) {
            HikariDataSource pool = context.getBean(HikariDataSource.class);
            PlatformTransactionManager manager = new JdbcTransactionManager(pool);
            Outbox outbox = context.getBean(Outbox.class);
            AssentException refusal = assertThrows(AssentException.class, () -> commit(manager, () -> {
                outbox.send(url, key, -1);
                new FutureTask<>(() -> new JdbcTemplate(pool).update(sql)).run();
            }));
            assertTrue(refusal.getMessage().contains(reason), refusal.getMessage());
            commit(manager, () -> outbox.send(url, key, 1));
            assertDelivered(1);
            try (Connection connection = pool.getConnection()) {
                Connection physical = connection.unwrap(Connection.class);
                pool.evictConnection(connection);
                World.await("the pool has closed the connection", physical::isClosed);
            }
        }
    }

    private static void assertWarning(String text, Class<?> pool, String resource, BiConsumer<DataSource, Outbox> work) {
        String warnings = collectWarnings(pool, resource, work).toString();
        assertTrue(warnings.contains(text), warnings);
    }

    static final class Refund {
        public final int order = 7;
        @JsonIgnore
        final String password = "secret";
        final long count = 3;
        long cents;

        public long getPieces() {
            return count;
        }
    }

    static final class Basket extends ArrayList<Integer> {
        public final long discount = 5;
    }

    static final class Booked {
        final String order = UUID.randomUUID().toString();

        public String getType() {
            return "booked";
        }
    }

    record Price(long cents) {
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.CLASS)
    interface Line {
    }

    record Charge(long cents) implements Line {
    }

    static final class Bill {
        @JsonUnwrapped
        public final Price goods = new Price(30);
        @JsonUnwrapped
        public final Price delivery = new Price(5);
    }

    @Test
    void aPayloadWhoseJsonLacksAPartCausesAWarning() {
        Refund paid = new Refund();
        paid.cents = 30;
        List<Object> complete = List.of(new Refund(), Map.of("price", new Price(30)), List.of(1, 2), "text",
                new Line[] {new Charge(1)}, new Charge(1));
        List<Object> incomplete = List.of(Map.of("refunds", List.of(paid)), new Basket(), new Bill(),
                Map.of("cents", CompletableFuture.completedFuture(30)), List.of(new Charge(1)), Map.of("nights", new BitSet()));
        for (List<Object> payloads : List.of(complete, incomplete)) {
            List<String> warnings = collectWarnings(OwnPool.class, "bank-a", (pool, outbox) -> commit(
                    new JdbcTransactionManager(pool), () -> Stream.concat(complete.stream(), payloads.stream())
                            .forEach(payload -> outbox.send(url, key, payload))));
            assertEquals(payloads == complete ? "" : "field cents,field discount,name twice,Future has,type id,BitSet has",
                    String.join(",", warnings.stream().map(text -> text.replaceAll(
                            ".*(field \\w+|name twice|Future has|type id|BitSet has).*", "$1")).toList()));
        }
    }

    @Test
    void aPayloadWhoseOnlyGetterHasNoFieldIsExaminedToo() {
        assertWarning("lacks its field order", OwnPool.class, "bank-a", (pool, outbox) -> commit(new JdbcTransactionManager(pool),
                () -> outbox.send(url, key, new Booked())));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aMissedIncrementBesideAMessageIsRefusedUnderJta(boolean sendsFirst) throws Exception {
        int account = World.openAccount(POSTGRESQL);
        try (ConfigurableApplicationContext context = StarterTest.start(StarterTest.Bare.class, "assent.nodes=" + World.NODES,
                "assent.datasources.bank-a.url=" + POSTGRESQL + "?user=assent&password=" + World.PASSWORD,
                "assent.outbox-resource=bank-a", "assent.strict=pedantic")) {
            Outbox outbox = context.getBean(Outbox.class);
            JdbcTemplate jdbc = new JdbcTemplate(context.getBean(DataSource.class));
            IntConsumer debit = id -> commit(context.getBean(PlatformTransactionManager.class), () -> {
                List<Runnable> parts = new ArrayList<>(List.of(() -> outbox.send(url, key, id),
                        () -> jdbc.update("update account set balance = balance + 1 where id = ?", id)));
                Collections.rotate(parts, sendsFirst ? 0 : 1);
                parts.forEach(Runnable::run);
            });
            String refusal = assertThrows(RuntimeException.class, () -> debit.accept(-1)).getMessage();
            assertTrue(refusal.contains("from no row of account"), refusal);
            debit.accept(account);
            assertDelivered(account);
        }
    }

    @Test
    void anObjectWithinATreeOfJacksonIsExaminedToo() {
        Refund paid = new Refund();
        paid.cents = 30;
        assertWarning("lacks its field cents", OwnPool.class, "bank-a", (pool, outbox) -> commit(new JdbcTransactionManager(pool),
                () -> outbox.send(url, key, JsonNodeFactory.instance.objectNode().putPOJO("refund", paid))));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aMessageWithinTheTransactionOfAnotherDataSourceCausesAWarning(boolean hasTransaction) {
        DataSource other = World.plain(World.MARIADB);
        List<String> warnings = collectWarnings(OwnPool.class, "bank-a", (pool, outbox) -> commit(
                new JdbcTransactionManager(pool), () -> commit(new JdbcTransactionManager(hasTransaction ? other : pool), () -> {
                    new JdbcTemplate(other).execute("select 1");
                    outbox.send(url, key, 1);
                })));
        assertEquals(hasTransaction, warnings.toString().contains("another data source"), warnings.toString());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aSavepointInSqlUndoesAMissedIncrement(boolean rollsBack) {
        World.openAccount(World.MARIADB);
        List<String> warnings = collectWarnings(OwnMariadbPool.class, "bank-b",
                (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> {
                    JdbcTemplate jdbc = new JdbcTemplate(pool);
                    outbox.send(url, null, 1);
                    jdbc.execute("savepoint bike");
                    jdbc.update("update ignore account set balance = balance - 1 where false");
                    jdbc.execute(rollsBack ? "rollback to bike" : "release savepoint bike");
                }));
        assertEquals(!rollsBack, warnings.toString().contains("no row of account"), warnings.toString());
    }

    @Test
    void aCaughtErrorOfTheMetadataCausesAWarning() {
        assertWarning("has caught an SQL error", OwnPool.class, "bank-a",
                (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> {
                    outbox.send(url, null, 1);
                    assertThrows(SQLException.class,
                            () -> DataSourceUtils.getConnection(pool).getMetaData().getTables(null, null, "%\\", null));
                }));
    }

    @Test
    void aFailedIncrementBesideAMessageCausesAWarning() {
        assertWarning("a row of account has failed", OwnPool.class, "bank-a",
                (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> {
                    outbox.send(url, key, 1);
                    new FutureTask<>(() -> new JdbcTemplate(pool).update("update account set balance = balance - missing")).run();
                }));
    }

    @Test
    void anErrorThatAListenerCatchesCausesAWarning() {
        assertWarning("has caught an SQL error", OwnPool.class, "bank-a",
                (pool, outbox) -> commit(new JdbcTransactionManager(pool), () -> CommitTest.runBeforeCommit(() -> {
                    outbox.send(url, null, 1);
                    new FutureTask<>(() -> new JdbcTemplate(pool).update("delete from missing")).run();
                })));
    }
}
