package assent.bench;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import jakarta.persistence.Table;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.LongAdder;
import org.springframework.boot.WebApplicationType;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.support.TransactionTemplate;

/** Ordinary work on one database, which uses no feature of assent. It runs without the starter, and with it in each mode. */
final class Costs {
    /** The CPU time of the threads that run the work, in nanoseconds. */
    static final LongAdder THREAD_CPU = new LongAdder();
    private static final ThreadMXBean THREADS = ManagementFactory.getThreadMXBean();
    private static final String QUERY = "select balance from account where id = ?";
    private static final int ENTITIES = 100;
    private static final int STATEMENTS = 20;

    /** Its balance is not changed, because the balances must add up. */
    @Entity(name = "Account")
    @Table(name = "account")
    static class Account {
        @Id
        int id;
        long balance;
        long visits;
    }

    private Costs() {
    }

    static Map<String, Worker.Load> createLoads(String mode) {
        String url = Worker.POSTGRESQL + "&options=-c%20synchronous_commit=off";
        String[] properties = switch (mode) {
            case "starter" -> new String[] {"assent.datasources.bank-a.url=" + url};
            case "local" -> new String[] {"spring.datasource.url=" + url, "assent.jta=false",
                "assent.steps.url=http://127.0.0.1:1", "assent.steps.served-elsewhere=true",
                "assent.propagation.key=" + "k".repeat(32)};
            default -> new String[] {"spring.datasource.url=" + url,
                "spring.autoconfigure.exclude=assent.spring.AssentAutoConfiguration"};
        };
        ApplicationContext context = Worker.describeApplication().web(WebApplicationType.NONE).properties(properties).run();
        EntityManager entities =
                SharedEntityManagerCreator.createSharedEntityManager(context.getBean(EntityManagerFactory.class));
        JdbcTemplate sql = context.getBean(JdbcTemplate.class);
        TransactionTemplate template = context.getBean(TransactionTemplate.class);
        Executor executor = context.getBean("applicationTaskExecutor", Executor.class);
        Runnable changeEntity = () -> template.executeWithoutResult(status -> {
            List<Account> all = entities.createQuery("select a from Account a where id < " + ENTITIES, Account.class)
                    .getResultList();
            all.get(0).visits++;
        });
        Runnable runStatements = () -> template.executeWithoutResult(status -> {
            for (int i = 0; i < STATEMENTS / 2; i++) {
                sql.queryForObject(QUERY, Long.class, i);
                Worker.add(sql, i, 0);
            }
        });
        return Map.of("entities", thread -> measure(changeEntity), "statements", thread -> measure(runStatements),
                "update", thread -> measure(() -> template.executeWithoutResult(status -> Worker.add(sql, thread, 0))),
                "async", thread -> template.executeWithoutResult(status -> CompletableFuture.runAsync(
                        () -> measure(() -> sql.queryForObject(QUERY, Long.class, thread)), executor).join()));
    }

    private static void measure(Runnable work) {
        long start = THREADS.getCurrentThreadCpuTime();
        work.run();
        THREAD_CPU.add(THREADS.getCurrentThreadCpuTime() - start);
    }
}
