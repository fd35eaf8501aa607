package assent.conformance;

import assent.spring.Outbox;
import assent.spring.steps.CurrentStep;
import assent.spring.steps.SagaStep;
import assent.spring.steps.TccStep;
import java.util.Locale;
import java.util.Map;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.web.client.RestTemplate;

/** The steps of the {@link Service}. */
class Journal {
    private final JdbcTemplate sql;
    private final Outbox outbox;

    /** {@code send} and {@code hook} are URLs, or null. */
    record Entry(String id, String send, String hook, boolean fail) {
    }

    Journal(JdbcTemplate sql, Outbox outbox) {
        this.sql = sql;
        this.outbox = outbox;
    }

    void record(String id, String event) {
        sql.update("insert into journal (id, event) values (?, ?)", id, event);
    }

    void send(String url, String id, String event) {
        outbox.send(url, "journal", Map.of("id", id, "event", event));
    }

    @SagaStep(name = "book", formerNames = "reserve", compensate = "unbook")
    String book(Entry entry) {
        runStep(entry, "book");
        return entry.id.toUpperCase(Locale.ROOT);
    }

    void unbook(Entry entry, String result) {
        report(entry, "unbook:" + result);
    }

    @TccStep(name = "hold", confirm = "confirm", cancel = "cancel")
    void hold(Entry entry) {
        runStep(entry, "hold");
    }

    void confirm(Entry entry) {
        report(entry, "confirm");
    }

    void cancel(Entry entry) {
        report(entry, "cancel");
    }

    @SagaStep(name = "charge", compensate = "refund", alwaysCompensate = true)
    void charge(Entry entry) {
        runStep(entry, "charge");
    }

    void refund(Entry entry, CurrentStep step) {
        report(entry, "refund:" + step.hasCommitted());
    }

    private void runStep(Entry entry, String event) {
        report(entry, event);
        if (entry.fail) {
            throw new IllegalStateException("the step was told to fail");
        }
    }

    private void report(Entry entry, String event) {
        record(entry.id, event);
        if (entry.send != null) {
            send(entry.send, entry.id, event);
        }
        if (entry.hook != null) {
            new RestTemplate().getForEntity(entry.hook, Void.class);
        }
    }
}
