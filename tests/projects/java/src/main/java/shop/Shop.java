package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;

/** Takes orders and their payments. */
@SpringBootApplication
class Shop {
    private final JdbcTemplate sql;
    private final Customers customers;
    private final Fulfilment fulfilment;

    Shop(JdbcTemplate sql, Customers customers, Fulfilment fulfilment) {
        this.sql = sql;
        this.customers = customers;
        this.fulfilment = fulfilment;
    }

    @Transactional
    void place(Order order) {
        customers.announce(order, "placed");
        fulfilment.start(order.processId(), order);
        sql.update("insert into orders (id) values (?)", order.id());
    }

    @Transactional
    void pay(Order order) {
        sql.update("update orders set paid = paid + ? where id = ?", order.cents(), order.id());
        fulfilment.signal(order.processId(), Fulfilment.PAID, order.cents());
    }

    public static void main(String[] args) {
        SpringApplication.run(Shop.class, args);
    }
}
