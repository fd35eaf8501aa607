package assent.client;

import assent.client.internal.ResponseChecks;
import assent.client.internal.Warnings;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.lang.ref.Cleaner;
import java.util.AbstractList;
import java.util.ArrayList;
import java.util.Collection;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;

/** The fields of the steps of a saga or message. The application may refill one payload for each of them. */
final class StepList extends AbstractList<Map<String, Object>> {
    private static final Cleaner CLEANER = Cleaner.create();

    private final List<Map<String, Object>> steps = new ArrayList<>();
    private final AtomicBoolean isUnsent = new AtomicBoolean();
    private final Cleaner.Cleanable check;
    /** By payload, the steps that share its present values. */
    private final Map<Object, Use> uses = new IdentityHashMap<>();

    /** {@code values} is a shallow copy of a map, and otherwise stands for the payload's values. */
    private record Use(Object values, List<Integer> steps) {
    }

    StepList(String xid) {
        AtomicBoolean unsent = isUnsent; // the action must not refer to this list
        check = CLEANER.register(this, () -> {
            if (unsent.get()) {
                System.getLogger("assent.client").log(Level.WARNING, "The saga or message {0} was built but not submitted, so "
                        + "none of its steps has run. Call submit() where you build it", xid);
            }
        });
        ResponseChecks.addSuccessCheck("plan " + xid, check::clean);
    }

    void markSubmitted() {
        isUnsent.set(false);
        check.clean();
    }

    void addStep(Step step) {
        Map<String, Object> fields = step.checkFields();
        Object payload = fields.get("payload");
        Object values = payload instanceof Map<?, ?> map ? new LinkedHashMap<>(map)
                : payload == null || payload instanceof Collection || payload instanceof JsonNode ? String.valueOf(payload)
                : CallSites.listValues(payload);
        Use earlier = uses.get(payload);
        if (earlier == null || !earlier.values.equals(values)) {
            if (earlier != null && payload instanceof Map) {
                earlier.steps.forEach(index -> steps.get(index).put("payload", earlier.values));
            } else if (earlier != null) {
                Warnings.CLIENT.reportMistake("two steps have one " + payload.getClass().getName() + " as their payload, which "
                        + "has been changed in between, but both get its last values. Create a payload for each");
            }
            uses.put(payload, new Use(values, new ArrayList<>()));
        }
        uses.get(payload).steps.add(steps.size());
        steps.add(new LinkedHashMap<>(fields));
        isUnsent.set(true);
    }

    @Override
    public Map<String, Object> get(int index) {
        return steps.get(index);
    }

    @Override
    public int size() {
        return steps.size();
    }
}
