package assent.spring.internal;

import assent.client.internal.OpenTelemetryContext;
import assent.spring.web.SpringInternals;
import io.micrometer.tracing.TraceContext;
import io.micrometer.tracing.Tracer;
import java.util.Map;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import org.springframework.beans.factory.ListableBeanFactory;

/** Not part of the API. The thread's trace context, if the application has Micrometer Tracing. */
public final class MicrometerContext implements Supplier<Map<String, String>> {
    private static final Pattern VALID = Pattern.compile("00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-0[01]");
    private static final int SHORT_ID_DIGITS = 16;

    private final Tracer tracer;

    private MicrometerContext(ListableBeanFactory beans) {
        tracer = beans.getBeanProvider(Tracer.class).getIfUnique(() -> Tracer.NOOP);
    }

    /** Returns the supplier of a client's trace headers. OpenTelemetry comes first, because it also has {@code tracestate}. */
    public static Supplier<Map<String, String>> createReader(ListableBeanFactory beans) {
        return SpringInternals.findClass("io.micrometer.tracing.Tracer") == null ? OpenTelemetryContext::readHeaders
                : new MicrometerContext(beans);
    }

    /** The application's propagator is not used, because it may write only B3, which the cluster does not read. */
    @Override
    public Map<String, String> get() {
        Map<String, String> standard = OpenTelemetryContext.readHeaders();
        TraceContext context = standard.isEmpty() ? tracer.currentTraceContext().context() : null;
        if (context == null) {
            return standard;
        }
        String padding = context.traceId().length() == SHORT_ID_DIGITS ? "0".repeat(SHORT_ID_DIGITS) : "";
        String parent = "00-" + padding + context.traceId() + "-" + context.spanId()
                + (Boolean.TRUE.equals(context.sampled()) ? "-01" : "-00");
        return VALID.matcher(parent).matches() ? Map.of("traceparent", parent) : Map.of();
    }
}
