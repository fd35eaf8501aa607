package assent.orders;

import assent.client.AssentClient;
import assent.client.Guard;
import assent.client.Tcc;
import assent.spring.steps.SagaStep;
import assent.spring.steps.TccStep;
import com.fasterxml.jackson.databind.ObjectMapper;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Map;
import java.util.UUID;
import java.util.function.IntConsumer;
import javax.sql.DataSource;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** Applications that call themselves twice for each transfer: with declared steps, with handwritten TCC and with joined XA. */
final class Transfers {
    private static final int HOT_ROW = 0;
    private static final Duration WAIT = Duration.ofSeconds(10);

    record Hold(int account, long amount) {
    }

    /** The try adds the amount, and the confirm writes the row again. */
    @RestController
    static class Steps {
        private final JdbcTemplate sql;

        Steps(JdbcTemplate sql) {
            this.sql = sql;
        }

        @PostMapping("/hold/{account}/{amount}")
        @TccStep(confirm = "keep", cancel = "undo")
        void hold(@PathVariable int account, @PathVariable long amount) {
            Shop.addAmount(sql, account, amount);
        }

        @PostMapping("/add/{account}/{amount}")
        @SagaStep(compensate = "undo")
        void add(@PathVariable int account, @PathVariable long amount) {
            Shop.addAmount(sql, account, amount);
        }

        void keep(int account, long amount) {
            Shop.addAmount(sql, account, 0);
        }

        void undo(int account, long amount) {
            Shop.addAmount(sql, account, -amount);
        }
    }

    @RestController
    static class Handwritten {
        private final JdbcTemplate sql;
        private final ObjectMapper json = new ObjectMapper();
        private final Guard tries;
        private final Guard callbacks;

        Handwritten(JdbcTemplate sql, DataSource source) {
            this.sql = sql;
            this.tries = Guard.unsigned(source);
            this.callbacks = Guard.signed(source, System.getenv("ASSENT_PROPAGATION_KEY").getBytes(StandardCharsets.UTF_8));
        }

        @PostMapping("/hold/{account}/{amount}")
        void hold(@PathVariable int account, @PathVariable long amount, HttpServletRequest request, HttpServletResponse response)
                throws SQLException {
            response.setStatus(tries.handle("POST", request.getRequestURI(), request::getHeader, null,
                    (connection, call) -> Shop.addAmount(sql, account, amount)));
        }

        @PostMapping("/finish")
        void finish(HttpServletRequest request, HttpServletResponse response) throws IOException, SQLException {
            byte[] body = request.getInputStream().readAllBytes();
            Hold hold = json.readValue(body, Hold.class);
            response.setStatus(callbacks.handle("POST", request.getRequestURI(), request::getHeader, body,
                    (connection, call) -> Shop.addAmount(sql, hold.account, call.op().equals("cancel") ? -hold.amount : 0)));
        }
    }

    @RestController
    static class Joined {
        private final JdbcTemplate sql;

        Joined(JdbcTemplate sql) {
            this.sql = sql;
        }

        @PostMapping("/join/{account}/{amount}")
        @Transactional
        void add(@PathVariable int account, @PathVariable long amount) {
            Shop.addAmount(sql, account, amount);
        }
    }

    private record Service(ApplicationContext context, RestClient http) {
        void post(String path, int account, long amount, Map<String, String> headers) {
            http.post().uri(path + "/{account}/{amount}", account, amount).headers(all -> headers.forEach(all::set))
                    .retrieve().toBodilessEntity();
        }

        void order(int account) {
            context.getBean("transactionTemplate", TransactionTemplate.class).executeWithoutResult(status -> {
                Shop.insertOrder(context.getBean("jdbcTemplate", JdbcTemplate.class));
                transfer("/add", account, account + Loads.OFFSET);
            });
        }

        /** Moves 1 between two accounts with two requests. */
        void transfer(String path, int from, int to) {
            context.getBean("transactionTemplate", TransactionTemplate.class).executeWithoutResult(status -> {
                post(path, from, -1, Map.of());
                post(path, to, 1, Map.of());
            });
        }
    }

    private Transfers() {
    }

    static Map<String, IntConsumer> createStepLoads() {
        Service service = start("assent.jta=false", Steps.class);
        return Map.of("tcc", thread -> service.transfer("/hold", thread, thread + Loads.OFFSET),
                "hot", thread -> service.transfer("/add", HOT_ROW, thread), "order", service::order);
    }

    static Map<String, IntConsumer> createXaLoads() {
        Service service = start("assent.datasource-resource=${RESOURCE}", Steps.class, Joined.class);
        return Map.of("hot", thread -> service.transfer("/join", HOT_ROW, thread), "order", service::order);
    }

    static Map<String, IntConsumer> createHandwrittenLoads() {
        Service service = start("assent.propagation.services=", Handwritten.class);
        AssentClient client = service.context.getBean(AssentClient.class);
        return Map.of("tcc", thread -> transferByHand(client, service, thread, thread + Loads.OFFSET));
    }

    private static void transferByHand(AssentClient client, Service service, int from, int to) {
        String url = System.getenv("ASSENT_SERVICE_URL") + "/finish";
        try (Tcc tcc = client.beginTcc(UUID.randomUUID().toString(), Duration.ofMinutes(1))) {
            service.post("/hold", from, -1, tcc.branch("from", url, url, new Hold(from, -1)));
            service.post("/hold", to, 1, tcc.branch("to", url, url, new Hold(to, 1)));
            tcc.commit(WAIT);
        }
    }

    /** Each caller holds a connection while its request needs another. */
    private static Service start(String setting, Class<?>... controllers) {
        ApplicationContext context = Loads.describe(controllers)
                .properties(setting, "spring.datasource.hikari.maximum-pool-size=40").run();
        return new Service(context, Loads.createClient(context));
    }
}
