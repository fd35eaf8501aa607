package assent.client;

import assent.client.internal.Warnings;
import java.time.Duration;
import java.util.Map;

/** The plan of a saga. Nothing is sent before {@link #submit}. */
public final class Saga {
    private final AssentClient client;
    private final StepList steps;
    private final Map<String, Object> fields;

    Saga(AssentClient client, String xid) {
        this.client = client;
        this.steps = new StepList(xid);
        this.fields = Json.object("xid", xid, "steps", steps);
    }

    public Saga step(Step step) {
        steps.addStep(step);
        return this;
    }

    /** Sets any field of a saga in the HTTP API, such as {@code timeoutMs}. */
    public Saga option(String field, Object value) {
        fields.put(field, value);
        return this;
    }

    /** Submits the saga and waits up to {@code wait} for its end. A rollback is a state, not an exception. */
    public TransactionState submit(Duration wait) {
        steps.markSubmitted();
        int exposed = Boolean.TRUE.equals(fields.get("concurrent")) && steps.size() > 1 ? steps.size() : steps.size() - 1;
        if (!"retry".equals(fields.get("onFailure"))
                && steps.stream().limit(Math.max(0, exposed)).anyMatch(step -> step.get("compensateUrl") == null)) {
            Warnings.CLIENT.reportMistake("a step of a saga has no compensation, so its work stays if another step fails, "
                    + "although the saga is then ROLLED_BACK. If there is nothing to undo, declare compensate(\"\")");
        }
        return LocalTransaction.watchEnclosing(fields, client.submit("/transaction/saga", fields, wait));
    }
}
