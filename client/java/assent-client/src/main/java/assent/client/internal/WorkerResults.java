package assent.client.internal;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Not part of the API. What {@code Guard.handle} has returned on another thread than that of its {@link HandlerWatch}. */
public final class WorkerResults {
    private static final int CALLS_MAX = 10_000;
    private static final Map<String, Integer> STATUSES = new ConcurrentHashMap<>();
    private static volatile boolean hasReader;

    private WorkerResults() {
    }

    /** Until then, nothing is kept. */
    public static void enable() {
        hasReader = true;
    }

    public static void putStatus(UnaryOperator<String> headers, int status) {
        if (hasReader && headers.apply("Assent-Op") != null && !headers.apply("Assent-Op").equals("query")) {
            if (STATUSES.size() >= CALLS_MAX) { // their requests had ended, or were not watched
                STATUSES.clear();
            }
            STATUSES.put(identifyCall(headers), status);
        }
    }

    /** Null if there is none for the call with these headers. */
    public static Integer takeStatus(UnaryOperator<String> headers) {
        return STATUSES.isEmpty() ? null : STATUSES.remove(identifyCall(headers));
    }

    private static String identifyCall(UnaryOperator<String> headers) {
        return Stream.of("Assent-Xid", "Assent-Branch", "Assent-Op", "Assent-Attempt").map(headers)
                .collect(Collectors.joining("\n"));
    }
}
