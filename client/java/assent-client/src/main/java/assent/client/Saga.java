package assent.client;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** The plan of a saga. Nothing is sent before {@link #submit}. */
public final class Saga {
    private final AssentClient client;
    private final List<Map<String, Object>> steps = new ArrayList<>();
    final Map<String, Object> fields;

    Saga(AssentClient client, String xid) {
        this.client = client;
        this.fields = Json.object("xid", xid, "steps", steps);
    }

    public Saga step(Step step) {
        steps.add(step.buildFields());
        return this;
    }

    /** Sets any field of a saga in the HTTP API, such as {@code timeoutMs}. */
    public Saga option(String field, Object value) {
        fields.put(field, Json.copy(value));
        return this;
    }

    /**
     * Submits the saga and waits up to {@code wait} for its end. A rollback is a state, not an exception.
     *
     * <p>If the wait ends first, {@link TransactionState#hasEnded} is false, and the saga goes on. Ask
     * {@link AssentClient#status} later. A saga does not share the outcome of a local transaction around it.
     */
    public TransactionState submit(Duration wait) {
        return client.postAndWait("/transaction/saga", client.senderKeys.addKey(fields), wait);
    }
}
