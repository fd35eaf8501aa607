package assent.orders;

import io.seata.core.context.RootContext;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.IntConsumer;
import org.springframework.context.ApplicationContext;
import org.springframework.http.HttpHeaders;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** The order whose two steps are in two other services. */
final class Services {
    private static final String[] URLS = System.getenv("SERVICES").split(",");

    /** Seata's starter binds the request to the transaction of its header. */
    @RestController
    static class TccController {
        private final Shop.Tcc tcc;

        TccController(Shop.Tcc tcc) {
            this.tcc = tcc;
        }

        @PostMapping("/add/{account}/{amount}")
        void add(@PathVariable int account, @PathVariable long amount) {
            tcc.add(account, amount);
        }
    }

    private Services() {
    }

    static void serve(String application) {
        if (application.equals("assent-service")) {
            Loads.describe(Shop.Steps.class).run();
        } else {
            Loads.startWithSeata(Shop.Tcc.class, TccController.class);
        }
    }

    static Map<String, IntConsumer> createAssentLoads() {
        ApplicationContext context = Loads.describe().properties("assent.propagation.services=${SERVICES}").run();
        RestClient http = Loads.createClient(context);
        JdbcTemplate sql = context.getBean(JdbcTemplate.class);
        TransactionTemplate transaction = context.getBean(TransactionTemplate.class);
        return Map.of("order", thread -> transaction.executeWithoutResult(status -> {
            transfer(http, thread, headers -> { });
            Shop.insertOrder(sql);
        }));
    }

    static Map<String, IntConsumer> createSeataLoads() {
        ApplicationContext context = Loads.startWithSeata(Shop.GlobalOrders.class);
        RestClient http = Loads.createClient(context);
        Shop.GlobalOrders orders = context.getBean(Shop.GlobalOrders.class);
        return Map.of("order", thread -> orders.order(
                () -> transfer(http, thread, headers -> headers.set(RootContext.KEY_XID, RootContext.getXID()))));
    }

    private static void transfer(RestClient http, int account, Consumer<HttpHeaders> headers) {
        http.post().uri(URLS[0] + "/add/{account}/-1", account).headers(headers).retrieve().toBodilessEntity();
        http.post().uri(URLS[1] + "/add/{account}/1", account).headers(headers).retrieve().toBodilessEntity();
    }
}
