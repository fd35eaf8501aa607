package assent.client;

import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The fields of the steps of a saga or message. The application may refill one map as the payload for each of them. */
final class StepList {
    final List<Map<String, Object>> steps = new ArrayList<>();
    /** By payload, the steps that share its present values. */
    private final Map<Object, Use> uses = new IdentityHashMap<>();

    /** {@code values} is a shallow copy of the map. */
    private record Use(Map<?, ?> values, List<Integer> steps) {
    }

    void addStep(Step step) {
        Map<String, Object> fields = step.checkFields();
        if (fields.get("payload") instanceof Map<?, ?> payload) {
            Use earlier = uses.get(payload);
            if (earlier == null || !earlier.values.equals(payload)) {
                if (earlier != null) {
                    earlier.steps.forEach(index -> steps.get(index).put("payload", earlier.values));
                }
                uses.put(payload, new Use(new LinkedHashMap<>(payload), new ArrayList<>()));
            }
            uses.get(payload).steps.add(steps.size());
        }
        steps.add(new LinkedHashMap<>(fields));
    }
}
