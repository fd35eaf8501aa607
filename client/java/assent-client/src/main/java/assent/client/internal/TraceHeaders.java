package assent.client.internal;

import java.util.Map;
import java.util.regex.Pattern;

/** Not part of the API. The trace context that the cluster accepts. It often comes from a customer's request. */
public final class TraceHeaders {
    private static final Pattern TRACEPARENT = Pattern.compile("00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}");
    private static final Pattern TRACESTATE = Pattern.compile("[ -~]{1,512}");

    private TraceHeaders() {
    }

    /** Drops a {@code tracestate} that is malformed or too long, and both headers if {@code traceparent} is. */
    public static Map<String, String> keepValid(Map<String, String> headers) {
        String parent = headers.get("traceparent");
        String state = headers.get("tracestate");
        if (parent == null || !TRACEPARENT.matcher(parent).matches()) {
            return Map.of();
        }
        return state != null && TRACESTATE.matcher(state).matches() ? Map.of("traceparent", parent, "tracestate", state)
                : Map.of("traceparent", parent);
    }
}
