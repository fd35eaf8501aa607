package assent.test;

import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.Guard;
import assent.jta.AssentJta;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.RollbackException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.sql.DataSource;
import javax.sql.XADataSource;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * An unchecked exception interrupts each call to the database in turn, before or after the server has seen it. The rows must
 * match the outcome, and the next borrower of the pool's only connection must be able to commit.
 */
class InterruptionTest {
    private static final Set<String> CALLS = Set.of("execute", "executeUpdate", "executeQuery", "start", "end", "prepare",
            "commit", "rollback");
    private static final int STEPS_MAX = 60;

    private final Thread thread = Thread.currentThread();
    private Supplier<Throwable> fault;
    /** The steps until the fault; negative if none is due. */
    private int countdown = -1;

    static Stream<Arguments> faults() {
        return Stream.of(POSTGRESQL, MARIADB).flatMap(url -> Stream.<Supplier<Throwable>>of(StackOverflowError::new,
                ArrayIndexOutOfBoundsException::new).map(fault -> Arguments.of(url, fault)));
    }

    @ParameterizedTest
    @MethodSource("faults")
    void aTransfer(String url, Supplier<Throwable> given) throws Exception {
        fault = given;
        try (AssentJta jta = new AssentJta(World.CLIENT, Duration.ofMinutes(2), Duration.ofHours(1))) {
            List<DataSource> pools = List.of(openPool(jta, "bank-a", POSTGRESQL, url), openPool(jta, "bank-b", MARIADB, url));
            for (int step = 0; countdown < 0; step++) {
                assertTrue(step < STEPS_MAX);
                int account = World.openAccount(POSTGRESQL, MARIADB);
                countdown = step;
                List<List<Long>> allowed = transfer(jta, pools, account);
                int left = countdown;
                countdown = -1;
                pools.forEach(pool -> World.add(pool, account, 100));
                List<Long> found = World.balances(account).stream().map(balance -> balance - 100).toList();
                assertTrue(allowed.contains(found), "step " + step + ": " + found + " is not among " + allowed);
                countdown = left;
            }
        }
    }

    @ParameterizedTest
    @MethodSource("faults")
    void aGuardedCall(String url, Supplier<Throwable> given) throws Exception {
        fault = given;
        Guard.unsigned(World.plain(url)).createTable();
        try (HikariDataSource pool = new HikariDataSource()) {
            pool.setDataSource(disturb(DataSource.class, World.plain(url)));
            pool.setMaximumPoolSize(1);
            for (int step = 0; countdown < 0; step++) {
                assertTrue(step < STEPS_MAX);
                int account = World.openAccount(url);
                String id = UUID.randomUUID().toString();
                Guard.Effect credit = (connection, call) -> World.add(pool, account, 1);
                World.add(pool, account, 0);
                countdown = step;
                boolean returned = false;
                try {
                    returned = Guard.unsigned(pool).consume("interrupted", id, credit);
                } catch (Exception | StackOverflowError e) {
                    assertTrue(countdown < 0, e.toString());
                }
                int left = countdown;
                countdown = -1;
                World.await("the pool has a connection that works", () -> isUsable(pool));
                World.add(pool, account, 100);
                assertFalse(Guard.unsigned(pool).consume("interrupted", id, credit) && returned);
                assertEquals(101, World.balance(url, account), "step " + step);
                countdown = left;
            }
        }
    }

    private static boolean isUsable(DataSource pool) throws Exception {
        try (Connection connection = pool.getConnection()) {
            return connection.isValid(60);
        }
    }

    /** Returns the balances that the outcome allows. */
    private static List<List<Long>> transfer(AssentJta jta, List<DataSource> pools, int account) throws Exception {
        List<Long> moved = List.of(-5L, 5L);
        List<Long> unmoved = List.of(0L, 0L);
        jta.begin();
        try {
            World.add(pools.get(0), account, -5);
            World.add(pools.get(1), account, 5);
        } catch (RuntimeException | StackOverflowError e) {
            jta.rollback();
            return List.of(unmoved);
        }
        try {
            jta.commit();
            return List.of(moved);
        } catch (RollbackException e) {
            return List.of(unmoved);
        } catch (Exception | StackOverflowError e) {
            return List.of(moved, unmoved);
        }
    }

    private DataSource openPool(AssentJta jta, String name, String url, String disturbed) throws Exception {
        Guard.unsigned(World.plain(url)).createTable();
        return jta.dataSource(name, url.equals(disturbed) ? disturb(XADataSource.class, World.xa(url)) : World.xa(url), 1);
    }

    private <T> T disturb(Class<T> type, Object target) {
        return type.cast(Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {type}, (self, method, args) -> {
            pass(method.getName());
            Object result;
            try {
                result = method.invoke(target, args);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
            pass(method.getName());
            Class<?> returned = method.getReturnType();
            return returned.getSimpleName().matches("XAResource|.*Connection|.*Statement") ? disturb(returned, result) : result;
        }));
    }

    private void pass(String call) throws Throwable {
        if (CALLS.contains(call) && Thread.currentThread() == thread && countdown >= 0 && countdown-- == 0) {
            throw fault.get();
        }
    }
}
