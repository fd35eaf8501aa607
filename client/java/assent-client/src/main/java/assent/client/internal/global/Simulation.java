package assent.client.internal.global;

import assent.client.SentMessage;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.Map;
import java.util.function.BiFunction;

/** A test that takes what the steps and the outbox of its thread would give to the cluster. No other service takes part. */
public interface Simulation {
    ScopedValue<Simulation> CURRENT = ScopedValue.newInstance();

    /** The thread's transaction is about to make its first call. Returns what gets the path and fields of its steps' requests. */
    BiFunction<String, Map<String, Object>, JsonNode> adoptTransaction();

    /** The thread's local transaction would write this row. {@code parent} is the xid for which it would wait, or null. */
    void recordRow(SentMessage row, String parent);
}
