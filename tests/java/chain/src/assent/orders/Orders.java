package assent.orders;

import assent.spring.steps.SagaStep;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Import;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** The Spring service of steps.py. It begins each transfer with an XA branch, and its saga step ends the chain. */
@EnableAutoConfiguration
@RestController
@Import(Orders.Credits.class)
class Orders {
    private final JdbcTemplate sql;
    private final TransactionTemplate transactions;
    private final RestClient http;

    @RestController
    static class Credits {
        private final JdbcTemplate sql;

        Credits(@Qualifier("bank-b") DataSource source) {
            this.sql = new JdbcTemplate(source);
        }

        @PostMapping("/first/credit")
        @SagaStep(compensate = "undo", dataSource = "bank-b")
        void credit(@RequestParam int id) {
            sql.update("update account set balance = balance + 1 where id = ?", id + 3);
        }

        void undo(int id) {
            sql.update("update account set balance = balance - 1 where id = ?", id + 3);
        }
    }

    Orders(JdbcTemplate sql, TransactionTemplate transactions, RestClient.Builder http, @Value("${assent.nodes}") String proxy) {
        this.sql = sql;
        this.transactions = transactions;
        this.http = http.baseUrl(proxy).requestFactory(new SimpleClientHttpRequestFactory()).build();
    }

    public static void main(String[] args) {
        SpringApplication.run(Orders.class, args);
    }

    @PostMapping("/transfer")
    String transfer(@RequestParam int id, @RequestParam int timeout) {
        TransactionTemplate template = new TransactionTemplate(transactions.getTransactionManager());
        template.setTimeout(timeout);
        try {
            template.executeWithoutResult(status -> {
                sql.update("update account set balance = balance - 3 where id = ?", id);
                http.post().uri("/middle/credit?id={id}", id).retrieve().toBodilessEntity();
            });
            return "committed";
        } catch (RuntimeException e) {
            return e.toString();
        }
    }
}
