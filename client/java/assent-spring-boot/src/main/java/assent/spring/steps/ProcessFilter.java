package assent.spring.steps;

import java.util.HashMap;
import java.util.Map;
import org.springframework.util.Assert;

/** Selects the processes that {@link AssentProcess#list} returns. Each method returns a new filter. */
public final class ProcessFilter {
    /** Those of the cluster's query. */
    final Map<String, String> parameters;

    /** It selects all. */
    public ProcessFilter() {
        this(Map.of());
    }

    private ProcessFilter(Map<String, String> parameters) {
        this.parameters = parameters;
    }

    public ProcessFilter businessKey(String key) {
        return add("businessKey", key);
    }

    /** Those with one of these statuses, such as {@code ACTIVE}. */
    public ProcessFilter status(String... statuses) {
        return add("status", String.join(",", statuses));
    }

    public ProcessFilter waitingFor(Signal<?> signal) {
        return add("signal", signal.name);
    }

    private ProcessFilter add(String name, String value) {
        Assert.hasLength(value, () -> name + ": an empty filter would select every process");
        Map<String, String> more = new HashMap<>(parameters);
        more.put(name, value);
        return new ProcessFilter(more);
    }
}
