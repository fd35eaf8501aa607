package assent.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashMap;
import java.util.Map;

/** Logical clocks, timestamps and sequences. {@link AssentClient#post} reaches their other routes. */
public final class Clocks {
    private final AssentClient client;

    /** A vector timestamp. Its epoch keeps it comparable after members have retired. */
    public record Stamp(Map<String, Long> vector, long epoch) {
    }

    /** How one event relates to another. */
    public enum Order { BEFORE, AFTER, EQUAL, CONCURRENT }

    Clocks(AssentClient client) {
        this.client = client;
    }

    /** A timestamp that is larger than all earlier ones. */
    public long timestamp() {
        return client.fetchTimestamp();
    }

    /** The next number of a sequence. No rollback returns it, so rows that are numbered with it may have gaps. */
    public long next(String sequence) {
        return client.post("/sequence/" + AssentClient.encode(sequence), Map.of()).path("last").longValue();
    }

    /** Advances a Lamport clock. */
    public long tick(String clock) {
        return client.post("/lamport/tick", Map.of("clock", clock)).path("value").longValue();
    }

    /** Advances a Lamport clock beyond a received value. */
    public long sync(String clock, long received) {
        return client.post("/lamport/sync", Map.of("clock", clock, "received", received)).path("value").longValue();
    }

    /** Counts an event of a member of a vector clock. */
    public Stamp tick(String clock, String member) {
        return parseStamp(client.post("/vector-clock/tick", Map.of("clock", clock, "node", member)));
    }

    /** Counts the event of receiving a stamp. */
    public Stamp sync(String clock, String member, Stamp received) {
        return parseStamp(client.post("/vector-clock/sync",
                Map.of("clock", clock, "node", member, "received", received.vector(), "epoch", received.epoch())));
    }

    /** How {@code a} relates to {@code b}. */
    public Order compare(String clock, Stamp a, Stamp b) {
        Map<String, Object> fields =
                Map.of("clock", clock, "a", a.vector(), "epochA", a.epoch(), "b", b.vector(), "epochB", b.epoch());
        return Order.valueOf(client.post("/vector-clock/compare", fields, null).path("order").asText());
    }

    private static Stamp parseStamp(JsonNode data) {
        Map<String, Long> vector = new HashMap<>();
        data.path("vector").properties().forEach(member -> vector.put(member.getKey(), member.getValue().longValue()));
        return new Stamp(Map.copyOf(vector), data.path("epoch").longValue());
    }
}
