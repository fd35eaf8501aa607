package assent.senders;

import assent.client.Step;
import assent.spring.Outbox;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import jakarta.persistence.PreUpdate;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.LockSupport;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.transaction.support.TransactionTemplate;

/** The Spring application of jepsen/senders/run.py, with the arguments of sender.py there after the framework. */
@EnableAutoConfiguration
public class OrderSender {
    private static final int THREADS = 3;
    private static Outbox outbox;
    private static String target;

    protected OrderSender() {
    }

    /** Hibernate calls the hook within the commit, before it locks the row. */
    @Entity(name = "orders")
    public static class Order {
        @Id
        int id;
        String token;

        @PreUpdate
        void announce() {
            outbox.send(id, Step.of("01", target, Map.of("id", id, "token", token))
                    .option("retryBaseMs", 100).option("retryCapMs", 500));
            pause(10); // so that another writer overtakes it
        }
    }

    private static void pause(int meanMs) {
        LockSupport.parkNanos(ThreadLocalRandom.current().nextLong(2_000_000L * meanMs + 1));
    }

    private static void write(ApplicationContext context, int orders, int pauseMs) {
        EntityManager entities = context.getBean(EntityManager.class);
        while (true) {
            boolean commits = ThreadLocalRandom.current().nextInt(10) > 0;
            try {
                context.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
                    Order order = entities.find(Order.class, ThreadLocalRandom.current().nextInt(orders));
                    order.token = UUID.randomUUID().toString().replace("-", "");
                    if (!commits) {
                        entities.flush();
                        status.setRollbackOnly();
                    }
                });
                System.out.println(commits ? "committed" : "rolled back");
            } catch (RuntimeException e) {
                System.err.println(e);
            }
            pause(pauseMs);
        }
    }

    public static void main(String[] arguments) {
        boolean postgresql = arguments[0].equals("postgresql");
        target = arguments[2];
        ApplicationContext context = SpringApplication.run(OrderSender.class, "--spring.main.web-application-type=none",
                "--spring.artemis.mode=native", "--spring.jmx.enabled=false", "--spring.flyway.enabled=false",
                "--logging.level.root=warn",
                "--assent.nodes=" + System.getenv("ASSENT_ENDPOINTS"), "--assent.request-timeout=5s",
                "--assent.outbox-resource=shop", "--spring.datasource.hikari.maximum-pool-size=" + THREADS,
                "--spring.datasource.url=" + (postgresql ? "jdbc:postgresql://127.0.0.1:%s/postgres?user=assent"
                        : "jdbc:mariadb://127.0.0.1:%s/bank?user=root").formatted(arguments[1]));
        outbox = context.getBean(Outbox.class);
        for (int i = 0; i < THREADS; i++) {
            new Thread(() -> write(context, Integer.parseInt(arguments[3]), Integer.parseInt(arguments[4]))).start();
        }
    }
}
