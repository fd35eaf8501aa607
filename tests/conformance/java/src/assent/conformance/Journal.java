package assent.conformance;

import static java.lang.Boolean.TRUE;

import assent.client.Guard;
import assent.client.Step;
import assent.spring.Outbox;
import assent.spring.steps.CurrentStep;
import assent.spring.steps.SagaStep;
import assent.spring.steps.TccStep;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.RestTemplate;

/** The steps of the {@link Service}. */
class Journal {
    private final JdbcTemplate sql;
    private final Outbox outbox;
    private final ObjectProvider<Service> service;

    /** The texts after {@code id} are URLs, or null. */
    record Entry(String id, String send, String undoSend, String hook, String ask, String askUndo, List<JsonNode> actions,
            Boolean unkeyed, Boolean revocation, Boolean refuse, Boolean fail) {
    }

    record Note(String id) {
    }

    Journal(JdbcTemplate sql, Outbox outbox, ObjectProvider<Service> service) {
        this.service = service;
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
        runUndo(entry, "unbook:" + result);
    }

    @TccStep(name = "hold", confirm = "confirm", cancel = "cancel")
    void hold(Entry entry) {
        runStep(entry, "hold");
    }

    void confirm(Entry entry) {
        runCallback(entry, "confirm");
    }

    void cancel(Entry entry) {
        runUndo(entry, "cancel");
    }

    @SagaStep(name = "charge", compensate = "refund", alwaysCompensate = true)
    void charge(Entry entry) {
        runStep(entry, "charge");
    }

    void refund(Entry entry, CurrentStep step) {
        runUndo(entry, "refund:" + step.hasCommitted());
    }

    @SagaStep(name = "note", compensate = "unnote")
    void note(Note note) {
        record(note.id, "note");
    }

    void unnote(Note note) {
        record(note.id, "unnote");
    }

    private void runStep(Entry entry, String event) {
        report(entry, event, entry.send, false);
        ask(entry.ask);
        if (entry.actions != null) {
            service.getObject().runActions(entry.actions);
        }
        if (TRUE.equals(entry.refuse)) {
            throw new Guard.Refusal("the step was told to refuse");
        } else if (TRUE.equals(entry.fail)) {
            throw new IllegalStateException("the step was told to fail");
        }
    }

    private void runCallback(Entry entry, String event) {
        report(entry, event, entry.undoSend != null ? entry.undoSend : entry.send, TRUE.equals(entry.revocation));
    }

    private void runUndo(Entry entry, String event) {
        runCallback(entry, event);
        ask(entry.askUndo);
    }

    private void report(Entry entry, String event, String url, boolean isRevocation) {
        record(entry.id, event);
        if (url != null) {
            outbox.send(TRUE.equals(entry.unkeyed) ? null : "journal",
                    Step.of("01", url, Map.of("id", entry.id, "event", event)).option("revocation", isRevocation));
        }
        if (entry.hook != null) {
            new RestTemplate().getForEntity(entry.hook, Void.class);
        }
    }

    private static void ask(String url) {
        try {
            if (url != null) {
                new RestTemplate().getForEntity(url + "?stepId=" + CurrentStep.get().id(), Void.class);
            }
        } catch (HttpClientErrorException.Conflict e) {
            throw new Guard.Refusal("the provider refuses");
        }
    }
}
