package assent.bench;

import assent.client.AssentClient;
import assent.client.Guard;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Runs the loads that bench.py names. Each line of input is "LOAD SECONDS THREADS", and each line of output has the operations,
 * nanoseconds, CPU nanoseconds, requests to the cluster, round trips to the databases, CPU nanoseconds of {@link Costs} and
 * milliseconds of compilation. With the arguments "library" and "starter", it uses only what version 0.3 has.
 */
final class Worker {
    static final String POSTGRESQL = describe("TEST_POSTGRESQL");
    private static final LongAdder REQUESTS = new LongAdder();

    /** One operation of the thread with this number, which is also that of its account. */
    @FunctionalInterface
    interface Load {
        void run(int thread) throws Exception;
    }

    @EnableAutoConfiguration
    static class Application {
        @Bean
        AssentClient client() {
            return AssentClient.builder(System.getenv("TEST_NODES")).traceContext(() -> {
                REQUESTS.increment();
                return Map.of();
            }).build();
        }
    }

    private Worker() {
    }

    public static void main(String[] args) {
        try {
            Map<String, Load> loads = switch (args[0]) {
                case "library" -> createLibraryLoads();
                case "orders" -> Orders.createLoads();
                case "callers" -> Orders.createCallerLoads();
                default -> Costs.createLoads(args[0]);
            };
            ExecutorService threads = Executors.newCachedThreadPool();
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] words = line.split(" ");
                measure(threads, loads.get(words[0]), Double.parseDouble(words[1]), Integer.parseInt(words[2]));
            }
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private static String describe(String variable) {
        return System.getenv(variable) + "?user=assent&password=" + System.getenv("TEST_PASSWORD") + "&socketFactory="
                + CountingSockets.class.getName();
    }

    static SpringApplicationBuilder describeApplication(Class<?>... more) {
        return new SpringApplicationBuilder(Application.class).sources(more)
                .properties("spring.datasource.hikari.maximum-pool-size=20");
    }

    static void add(JdbcTemplate sql, int account, long amount) {
        sql.update("update account set balance = balance + ? where id = ?", amount, account);
    }

    private static Map<String, Load> createLibraryLoads() {
        ApplicationContext plain = describeApplication().web(WebApplicationType.NONE)
                .properties("spring.datasource.url=" + POSTGRESQL).run();
        ApplicationContext jta = describeApplication().web(WebApplicationType.NONE).properties(
                "assent.datasources.bank-a.url=" + POSTGRESQL, "assent.datasources.bank-a.max-connections=20",
                "assent.datasources.bank-b.url=" + describe("TEST_MARIADB"), "assent.datasources.bank-b.max-connections=20")
                .run();
        JdbcTemplate a = new JdbcTemplate(jta.getBean("bank-a", DataSource.class));
        JdbcTemplate b = new JdbcTemplate(jta.getBean("bank-b", DataSource.class));
        TransactionTemplate template = jta.getBean(TransactionTemplate.class);
        Map<String, Load> loads = new HashMap<>();
        loads.put("guard-hikari", createGuardLoad(plain.getBean(DataSource.class)));
        loads.put("guard-pool", createGuardLoad(a.getDataSource()));
        loads.put("xa", thread -> template.executeWithoutResult(status -> {
            add(a, thread, -1);
            add(b, thread, 1);
        }));
        return loads;
    }

    private static Load createGuardLoad(DataSource source) {
        Guard guard = Guard.unsigned(source);
        return thread -> {
            Map<String, String> headers = Map.of("Assent-Xid", UUID.randomUUID().toString(), "Assent-Branch", "01",
                    "Assent-Op", "action", "Assent-Token", "7");
            int status = guard.handle("POST", "/", headers::get, null, (connection, call) -> {
                try (var statement = connection.prepareStatement("update account set balance = balance + 0 where id = ?")) {
                    statement.setInt(1, thread);
                    statement.executeUpdate();
                }
            });
            if (status != 200) {
                throw new IllegalStateException("the guard has responded with " + status);
            }
        };
    }

    private static long[] readCounters() {
        Duration cpu = ProcessHandle.current().info().totalCpuDuration().orElseThrow();
        return new long[] {System.nanoTime(), cpu.toNanos(), REQUESTS.sum(), CountingSockets.WRITES.sum(),
            Costs.THREAD_CPU.sum(), ManagementFactory.getCompilationMXBean().getTotalCompilationTime()};
    }

    private static void measure(ExecutorService threads, Load load, double seconds, int count) throws Exception {
        long[] before = readCounters();
        List<Callable<Long>> loops = IntStream.rangeClosed(1, count).<Callable<Long>>mapToObj(thread -> () -> {
            long done = 0;
            for (; System.nanoTime() - before[0] < seconds * 1e9; done++) {
                load.run(thread);
            }
            return done;
        }).toList();
        long operations = 0;
        for (Future<Long> done : threads.invokeAll(loops)) {
            operations += done.get();
        }
        long elapsed = System.nanoTime() - before[0];
        Thread.sleep(100); // the library sends its last reports after 50 ms
        long[] after = readCounters();
        System.out.printf("result %d %d %d %d %d %d %d%n", operations, elapsed, after[1] - before[1], after[2] - before[2],
                after[3] - before[3], after[4] - before[4], after[5] - before[5]);
    }
}
