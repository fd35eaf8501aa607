package shop;

import java.time.Instant;

/** What a customer has ordered. */
record Order(int id, String item, long cents, Instant delivery) {
    String processId() {
        return "order-" + id;
    }
}
