package assent.shop;

import assent.spring.steps.SagaStep;
import assent.spring.steps.TccStep;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.LockSupport;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.HeuristicCompletionException;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** The caller of orders.py. It has an XA branch, a saga step and a TCC step in PostgreSQL. */
@SpringBootApplication
@RestController
class Shop {
    private final Books books;
    private final RestClient http;

    @Service
    static class Books {
        private final JdbcTemplate sql;

        Books(JdbcTemplate sql) {
            this.sql = sql;
        }

        @SagaStep(name = "redeem", compensate = "restore")
        void redeem(int order, int count, String failure) {
            move("coupons", "redeemed", count);
            record(order, "redeem", failure);
        }

        void restore(int order, int count, String failure) {
            move("redeemed", "coupons", count);
            recordCallback(order, "restore");
        }

        @TccStep(name = "promise", confirm = "award", cancel = "revoke")
        void promise(int order, int count, String failure) {
            move("points", "promised", count);
            record(order, "promise", failure);
        }

        void award(int order, int count, String failure) {
            move("promised", "awarded", count);
            recordCallback(order, "award");
        }

        void revoke(int order, int count, String failure) {
            move("promised", "points", count);
            recordCallback(order, "revoke");
        }

        void record(int order, String name, String failure) {
            sql.update("insert into event values (?, ?, ?)", order, name, System.nanoTime());
            if (name.equals(failure)) {
                throw new IllegalStateException("injected");
            }
        }

        private void recordCallback(int order, String name) {
            record(order, name, ThreadLocalRandom.current().nextInt(20) == 0 ? name : "");
        }

        private void move(String from, String to, int count) {
            sql.update("update shop set %1$s = %1$s - ?, %2$s = %2$s + ?".formatted(from, to), count, count);
        }
    }

    Shop(Books books, RestClient.Builder http) {
        this.books = books;
        this.http = http.build();
    }

    /** Waits before its decision while the file {@code gate} exists. */
    @PostMapping("/orders")
    @Transactional
    String order(@RequestParam int order, @RequestParam int count, @RequestParam String failure, @RequestParam String gate) {
        books.record(order, "open", failure);
        books.redeem(order, count, failure);
        String stock = System.getenv("TEST_STOCK");
        for (String url : List.of(stock + "/reservations", System.getenv("TEST_BANK") + "/payments", stock + "/shipments")) {
            // The shop ignores an error status. The transaction must roll back nevertheless.
            http.post().uri(url + "?order={order}&count={count}&failure={failure}", order, count, failure)
                    .exchange((request, response) -> response.getStatusCode());
        }
        books.promise(order, count, failure);
        while (!gate.isEmpty() && Files.exists(Path.of(gate))) {
            LockSupport.parkNanos(20_000_000);
        }
        books.record(order, "close", failure);
        return "committed";
    }

    @ExceptionHandler
    String describe(RuntimeException error) {
        boolean isUnknown = error instanceof TransactionSystemException || error instanceof HeuristicCompletionException;
        return (isUnknown ? "unknown: " : "rolled back: ") + error;
    }

    public static void main(String[] args) {
        SpringApplication.run(Shop.class, args);
    }
}
