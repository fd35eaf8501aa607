package assent.client;

import java.time.Duration;
import java.util.Map;

/** The plan of a saga. Nothing is sent before {@link #submit}. */
public final class Saga {
    private final AssentClient client;
    private final StepList list = new StepList();
    private final Map<String, Object> fields;

    Saga(AssentClient client, String xid) {
        this.client = client;
        this.fields = Json.object("xid", xid, "steps", list.steps);
    }

    public Saga step(Step step) {
        list.addStep(step);
        return this;
    }

    /** Sets any field of a saga in the HTTP API, such as {@code timeoutMs}. */
    public Saga option(String field, Object value) {
        fields.put(field, value);
        return this;
    }

    /** Submits the saga and waits up to {@code wait} for its end. A rollback is a state, not an exception. */
    public TransactionState submit(Duration wait) {
        return client.postAndWait("/transaction/saga", fields, wait);
    }
}
