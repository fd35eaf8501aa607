package assent.orders;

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
import java.util.function.IntConsumer;
import org.springframework.boot.WebApplicationType;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.support.TransactionTemplate;

/** Ordinary work on one database, which uses no feature of assent. It runs without the starter, and with it in each mode. */
final class Costs {
    private static final ThreadMXBean THREADS = ManagementFactory.getThreadMXBean();
    private static final String QUERY = "select balance from account where id = ?";
    private static final int ENTITIES = 100;
    private static final int STATEMENTS = 20;

    @Entity(name = "Account")
    @Table(name = "account")
    static class Account {
        @Id
        int id;
        long balance;
    }

    private Costs() {
    }

    static Map<String, IntConsumer> createLoads(String mode) {
        String url = Loads.DATABASE + "&options=-c%20synchronous_commit=off&socketFactory=" + CountingSockets.class.getName();
        String[] properties = switch (mode) {
            case "work-jta" -> new String[] {"assent.datasource-resource=${RESOURCE}"};
            case "work-starter" -> new String[] {"assent.jta=false", "assent.steps.served-elsewhere=true"};
            default -> new String[0];
        };
        ApplicationContext context = Loads.describe().web(WebApplicationType.NONE)
                .properties("spring.datasource.url=" + url, "assent.propagation.join=false").properties(properties).run();
        EntityManager entities =
                SharedEntityManagerCreator.createSharedEntityManager(context.getBean(EntityManagerFactory.class));
        JdbcTemplate sql = context.getBean(JdbcTemplate.class);
        TransactionTemplate template = context.getBean(TransactionTemplate.class);
        Executor executor = context.getBean("applicationTaskExecutor", Executor.class);
        Runnable changeEntity = () -> template.executeWithoutResult(status -> {
            List<Account> all = entities.createQuery("select a from Account a where id < " + ENTITIES, Account.class)
                    .getResultList();
            all.get(0).balance++;
        });
        Runnable runStatements = () -> template.executeWithoutResult(status -> {
            for (int i = 0; i < STATEMENTS / 2; i++) {
                sql.queryForObject(QUERY, Long.class, i);
                Shop.addAmount(sql, i, 0);
            }
        });
        return Map.of("entities", thread -> measure(changeEntity), "statements", thread -> measure(runStatements),
                "update", thread -> measure(() -> template.executeWithoutResult(status -> Shop.addAmount(sql, thread, 0))),
                "async", thread -> template.executeWithoutResult(status -> CompletableFuture.runAsync(
                        () -> measure(() -> sql.queryForObject(QUERY, Long.class, thread)), executor).join()));
    }

    private static void measure(Runnable work) {
        long start = THREADS.getCurrentThreadCpuTime();
        work.run();
        Loads.count("us on its thread", (THREADS.getCurrentThreadCpuTime() - start + 500) / 1000);
    }
}
