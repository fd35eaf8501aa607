package assent.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.Set;

/** The state of a transaction at the time of one response. */
public final class TransactionState {
    private static final Set<String> ENDED = Set.of("COMMITTED", "ROLLED_BACK", "STOPPED");

    /** Whether the application has asked for its status, outcome or reason. */
    volatile boolean isRead;
    private final JsonNode data;

    TransactionState(JsonNode data) {
        this.data = data;
    }

    public String xid() {
        return data.path("xid").asText();
    }

    /** For example {@code RUNNING}, {@code COMMITTED} or {@code ROLLED_BACK}. */
    public String status() {
        return readField("status");
    }

    public boolean hasEnded() {
        return ENDED.contains(status());
    }

    /** Whether it has committed, but the work of a nested transaction is not visible yet. */
    boolean hasUnfinishedNested() {
        return data.hasNonNull("unfinishedNested");
    }

    /** Empty, or {@code IN_DOUBT}, {@code HEURISTIC} or {@code UNVERIFIED}. */
    public String outcome() {
        return readField("outcome");
    }

    /** Why the transaction was rolled back. */
    public String reason() {
        return readField("reason");
    }

    /** The response of a step with {@link Step#keepResult()}, or a missing node. */
    public JsonNode result(String step) {
        return data.path("results").path(step);
    }

    private String readField(String name) {
        isRead = true;
        return data.path(name).asText();
    }

    @Override
    public String toString() {
        return (xid() + " " + status() + " " + outcome()).strip();
    }
}
