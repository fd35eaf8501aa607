package assent.orders;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.IntConsumer;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ApplicationContext;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.client.RestClient;

/** Is the application that its argument names, and runs its loads; run.py describes the exchange. */
@EnableAutoConfiguration
final class Loads {
    /** Each thread moves money from the account with its number to the one that is this much higher. */
    static final int OFFSET = 100;
    static final String DATABASE = "jdbc:postgresql://127.0.0.1:${DATABASE_PORT}/${DATABASE_NAME}?user=${DATABASE_USER}";
    /** What a load counts besides its orders, by the name that is printed. */
    private static final Map<String, LongAdder> COUNTS = new ConcurrentHashMap<>();
    private static final int PAIRS = 10;
    private static final int ITEMS = 1000;

    private Loads() {
    }

    public static void main(String[] args) {
        try {
            if (args[0].endsWith("-service")) {
                Services.serve(args[0]);
                return;
            }
            Map<String, IntConsumer> loads = switch (args[0]) {
                case "plain" -> createPlainLoads(describe(Shop.Accounts.class).run());
                case "assent" -> createAssentLoads(describe(Shop.Steps.class).run());
                case "seata" -> createSeataLoads();
                case "assent-caller" -> Services.createAssentLoads();
                case "seata-caller" -> Services.createSeataLoads();
                case "requests" -> Transfers.createStepLoads();
                case "xa" -> Transfers.createXaLoads();
                case "by-hand" -> Transfers.createHandwrittenLoads();
                default -> Costs.createLoads(args[0]);
            };
            ExecutorService threads = Executors.newCachedThreadPool();
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] words = line.split(" ");
                measure(threads, loads.get(words[2]), Double.parseDouble(words[1]), Integer.parseInt(words[0]));
            }
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    /** An application with Spring Boot's default pool. Later properties replace these. */
    static SpringApplicationBuilder describe(Class<?>... beans) {
        return new SpringApplicationBuilder(Loads.class).sources(beans).properties("spring.datasource.url=" + DATABASE,
                "server.address=127.0.0.1", "server.port=${PORT}", "spring.application.name=shop", "spring.main.banner-mode=off",
                "logging.level.root=error", "assent.nodes=${ASSENT_ENDPOINTS}", "assent.propagation.join=true",
                "assent.propagation.services=${ASSENT_SERVICE_URL}");
    }

    /** A client with which the application calls itself. */
    static RestClient createClient(ApplicationContext context) {
        return context.getBean(RestClient.Builder.class).requestFactory(new SimpleClientHttpRequestFactory())
                .baseUrl(System.getenv("ASSENT_SERVICE_URL")).build();
    }

    static void count(String name, long amount) {
        COUNTS.computeIfAbsent(name, key -> new LongAdder()).add(amount);
    }

    private static Map<String, IntConsumer> createPlainLoads(ApplicationContext context) {
        Shop.Accounts accounts = context.getBean(Shop.Accounts.class);
        JdbcTemplate sql = context.getBean(JdbcTemplate.class);
        TransactionTemplate transaction = context.getBean(TransactionTemplate.class);
        return Map.of("order", thread -> {
            accounts.add(thread, -1);
            accounts.add(thread + OFFSET, 1);
            transaction.executeWithoutResult(status -> Shop.insertOrder(sql));
        });
    }

    /** Seata's server tells applications apart by their names. */
    static ApplicationContext startWithSeata(Class<?>... beans) {
        ApplicationContext context = describe(beans).properties("seata.application-id=${DATABASE_NAME}",
                "seata.service.vgroup-mapping.default_tx_group=default", "seata.enable-auto-data-source-proxy=false",
                "seata.service.grouplist.default=127.0.0.1:${COORDINATOR_PORT}").run();
        context.getBean(JdbcTemplate.class).execute(Shop.FENCE_TABLE);
        return context;
    }

    private static Map<String, IntConsumer> createSeataLoads() {
        ApplicationContext context = startWithSeata(Shop.Tcc.class, Shop.TccWithResult.class, Shop.GlobalOrders.class);
        Shop.Tcc tcc = context.getBean(Shop.Tcc.class);
        Shop.TccWithResult withResult = context.getBean(Shop.TccWithResult.class);
        Shop.GlobalOrders orders = context.getBean(Shop.GlobalOrders.class);
        IntConsumer transfer = thread -> {
            tcc.add(thread, -1);
            tcc.add(thread + OFFSET, 1);
        };
        return Map.of("order", thread -> orders.order(() -> transfer.accept(thread)),
                "results", thread -> orders.order(() -> {
                    withResult.add(thread, -1);
                    withResult.add(thread + OFFSET, 1);
                }),
                "rollback", ignoreDecline(thread -> orders.order(() -> {
                    transfer.accept(thread);
                    throw new Shop.Declined();
                })));
    }

    private static Map<String, IntConsumer> createAssentLoads(ApplicationContext context) {
        Shop.Steps steps = context.getBean(Shop.Steps.class);
        RestClient http = createClient(context);
        IntConsumer transfer = thread -> {
            steps.add(thread, -1);
            steps.add(thread + OFFSET, 1);
        };
        Map<String, IntConsumer> work = new HashMap<>();
        work.put("order", transfer);
        work.put("results", thread -> {
            steps.addAndRead(thread, -1);
            steps.addAndRead(thread + OFFSET, 1);
        });
        work.put("remote", thread -> {
            steps.add(thread, -1);
            http.post().uri("/add/{account}/1", thread + OFFSET).retrieve().toBodilessEntity();
        });
        work.put("rollback", transfer.andThen(thread -> {
            throw new Shop.Declined();
        }));
        work.put("steps", thread -> IntStream.range(0, PAIRS).forEach(turn -> transfer.accept(thread)));
        List<String> items = IntStream.range(0, ITEMS).mapToObj(item -> "item-" + item).toList();
        work.put("items", thread -> {
            steps.addItems(thread, -1, items);
            steps.addItems(thread + OFFSET, 1, items);
        });
        JdbcTemplate sql = context.getBean(JdbcTemplate.class);
        TransactionTemplate transaction = context.getBean(TransactionTemplate.class);
        work.replaceAll((name, calls) -> ignoreDecline(thread -> transaction.executeWithoutResult(status -> {
            calls.accept(thread);
            Shop.insertOrder(sql);
        })));
        return work;
    }

    private static IntConsumer ignoreDecline(IntConsumer load) {
        return thread -> {
            try {
                load.accept(thread);
            } catch (RuntimeException e) {
                if (!(e instanceof Shop.Declined || e.getCause() instanceof Shop.Declined)) {
                    throw e;
                }
            }
        };
    }

    /** Each thread runs the load at least once. */
    private static void measure(ExecutorService threads, IntConsumer load, double seconds, int count) throws Exception {
        COUNTS.clear();
        long begun = System.nanoTime();
        long compiled = ManagementFactory.getCompilationMXBean().getTotalCompilationTime();
        List<Callable<List<Long>>> loops = IntStream.rangeClosed(1, count).<Callable<List<Long>>>mapToObj(thread -> () -> {
            List<Long> own = new ArrayList<>();
            do {
                long start = System.nanoTime();
                load.accept(thread);
                own.add(System.nanoTime() - start);
            } while (System.nanoTime() - begun < seconds * 1e9);
            return own;
        }).toList();
        List<Long> times = new ArrayList<>();
        for (Future<List<Long>> done : threads.invokeAll(loops)) {
            times.addAll(done.get());
        }
        double elapsed = (System.nanoTime() - begun) / 1e9;
        compiled = ManagementFactory.getCompilationMXBean().getTotalCompilationTime() - compiled;
        Collections.sort(times);
        String counts = COUNTS.entrySet().stream().map(each -> '"' + each.getKey() + "\": " + each.getValue())
                .collect(Collectors.joining(", "));
        System.out.printf("{\"orders\": %s, \"seconds\": %s, \"p50Ms\": %s, \"compilingMs\": %s, \"counts\": {%s}}%n",
                times.size(), elapsed, times.get(times.size() / 2) / 1e6, compiled, counts);
    }
}
