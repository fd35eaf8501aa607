package assent.client.internal;

import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import java.util.HashMap;
import java.util.Map;

/** Not part of the API. The thread's trace context, if the application has OpenTelemetry. */
public final class OpenTelemetryContext {
    private static final boolean IS_PRESENT =
            OpenTelemetryContext.class.getResource("/io/opentelemetry/api/trace/Span.class") != null;

    private OpenTelemetryContext() {
    }

    /** {@code traceparent} and perhaps {@code tracestate}; or none. */
    public static Map<String, String> readHeaders() {
        return IS_PRESENT ? Api.readHeaders() : Map.of();
    }

    /** This class is loaded only if OpenTelemetry is present. */
    private static final class Api {
        static Map<String, String> readHeaders() {
            Map<String, String> headers = new HashMap<>();
            W3CTraceContextPropagator.getInstance().inject(Context.current(), headers, Map::put);
            return headers;
        }
    }
}
