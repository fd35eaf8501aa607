package shop;

import assent.spring.Outbox;
import java.util.Map;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;

/** What customers see of their orders. */
@Component
class Customers {
    private final JdbcTemplate sql;
    private final Outbox outbox;

    Customers(JdbcTemplate sql, Outbox outbox) {
        this.sql = sql;
        this.outbox = outbox;
    }

    void announce(Order order, String news) {
        outbox.send("kafka://events/orders", order.id(), Map.of("news", news));
    }

    void refund(Order order, long cents) {
        sql.update("update orders set paid = paid - ? where id = ?", cents, order.id());
    }

    void closeOrder(Order order) {
        sql.update("update orders set closed = true where id = ?", order.id());
    }
}
