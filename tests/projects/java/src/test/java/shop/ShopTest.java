package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import assent.junit.AssentTest;
import assent.junit.DevNode;
import assent.spring.steps.ProcessStatus;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.test.context.jdbc.Sql;

@SpringBootTest
@AssentTest
@Sql("/shop.sql")
class ShopTest {
    private final Order piano = new Order(1, "piano", 500_000, Instant.now().plus(Duration.ofDays(10)));
    @Autowired Shop shop;
    @Autowired Fulfilment fulfilment;
    @Autowired JdbcTemplate sql;

    private static List<String> listNews(DevNode node) {
        return node.listMessages().stream().map(message -> message.payload().path("news").asText()).toList();
    }

    private void assertState(long paid, boolean closed, int stock) {
        assertEquals(Map.of("paid", paid, "closed", closed), sql.queryForMap("select paid, closed from orders"));
        assertEquals(stock, sql.queryForObject("select sum(count) from stock", Integer.class));
    }

    @Test
    void anOrderSendsItsEventOnlyIfItCommits(DevNode node) {
        shop.place(piano);
        assertThrows(DuplicateKeyException.class, () -> shop.place(piano));
        assertEquals(List.of("placed"), listNews(node));
    }

    @Test
    void anOrderWithoutApprovalIsUndoneAfterThreeDays(DevNode node) {
        shop.place(piano);
        shop.pay(piano);
        node.skip(Duration.ofHours(71));
        assertEquals("approval", fulfilment.status("order-1").current().name());
        node.skip(Duration.ofHours(2));
        assertEquals("ROLLED_BACK", fulfilment.status("order-1").status());
        assertState(0, true, 1);
    }

    @Test
    void thePartnerDeliversWhatTheSupplierLacks(DevNode node) {
        approveOrder(node);
        node.skip(Duration.ofDays(10));
        ProcessStatus<String> end = fulfilment.status("order-1");
        assertEquals(List.of("COMMITTED", "partner"), List.of(end.status(), end.result()));
        assertEquals(List.of("placed", "needs approval", "arrives tomorrow"), listNews(node));
        assertState(500_000, false, 0);
    }

    @Test
    void aCancellationUndoesEverything(DevNode node) {
        approveOrder(node);
        assertState(500_000, false, 0);
        fulfilment.cancel("order-1", "the customer has cancelled");
        node.awaitIdle();
        assertState(0, true, 1);
    }

    private void approveOrder(DevNode node) {
        shop.place(piano);
        shop.pay(piano);
        node.awaitIdle();
        fulfilment.signal("order-1", Fulfilment.APPROVAL, true);
        node.awaitIdle();
    }
}
