package assent.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.Set;

/** The state of a transaction at the time of one response. */
public final class TransactionState {
    private static final Set<String> ENDED = Set.of("COMMITTED", "ROLLED_BACK", "STOPPED");

    private final JsonNode data;

    TransactionState(JsonNode data) {
        this.data = data;
    }

    public String xid() {
        return data.path("xid").asText();
    }

    /** For example {@code RUNNING}, {@code COMMITTED} or {@code ROLLED_BACK}. */
    public String status() {
        return data.path("status").asText();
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
        return data.path("outcome").asText();
    }

    /** Why the transaction was rolled back. */
    public String reason() {
        return data.path("reason").asText();
    }

    /** The response of a step with {@link Step#keepResult()}, or a missing node. */
    public JsonNode result(String step) {
        return data.path("results").path(step);
    }

    @Override
    public String toString() {
        return (xid() + " " + status() + " " + outcome()).strip();
    }
}
