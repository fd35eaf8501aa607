package shop;

import assent.client.Guard;
import assent.spring.steps.AssentProcess;
import assent.spring.steps.CallFailedException;
import assent.spring.steps.ProcessRun;
import assent.spring.steps.Signal;
import java.time.Duration;
import org.springframework.stereotype.Component;

@Component
class Fulfilment extends AssentProcess<Order, String> {
    static final Signal<Long> PAID = Signal.of("paid", Long.class);
    static final Signal<Boolean> APPROVAL = Signal.of("approval", Boolean.class);

    private final Suppliers suppliers;
    private final Customers customers;

    Fulfilment(Suppliers suppliers, Customers customers) {
        super("fulfilment");
        this.suppliers = suppliers;
        this.customers = customers;
        declareUndo(customers::closeOrder);
        declareSignal(PAID, customers::refund);
        declareHarmlessSignal(APPROVAL);
    }

    @Override
    protected String run(ProcessRun run, Order order) {
        run.await(PAID, Duration.ofMinutes(15));  // a timeout throws, and so undoes the order
        if (order.cents() > 100_000) {
            run.call("ask", () -> customers.announce(order, "needs approval"));
            if (!run.await(APPROVAL, Duration.ofDays(3))) {
                throw new Guard.Refusal("the order was not approved");
            }
        }
        String source;
        try {
            source = run.step("supplier", String.class, () -> suppliers.reserve("supplier", order.item()));
        } catch (CallFailedException e) {
            source = run.step("partner", String.class, () -> suppliers.reserve("partner", order.item()));
        }
        run.sleepUntil(order.delivery().minus(Duration.ofDays(1)));
        run.call("remind", () -> customers.announce(order, "arrives tomorrow"));
        return source;
    }
}
