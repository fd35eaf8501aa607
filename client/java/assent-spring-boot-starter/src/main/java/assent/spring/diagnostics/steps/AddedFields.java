package assent.spring.diagnostics.steps;

import assent.jta.diagnostics.Doubt;
import assent.spring.steps.StepJson;
import assent.spring.steps.StepMethod;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;

/** Finds the fields that a class has gained since a value of it was stored. */
final class AddedFields {
    private AddedFields() {
    }

    /**
     * {@code current} is the value that was read from {@code stored}, written again, so both omit the same nulls and defaults.
     * The result has names instead of paths, which may contain the keys of maps.
     */
    static List<String> list(JsonNode stored, JsonNode current) {
        Set<List<String>> known = collectPaths(stored, List.of(), new LinkedHashSet<>());
        return collectPaths(current, List.of(), new LinkedHashSet<>()).stream()
                .filter(path -> !known.contains(path) && known.contains(path.subList(0, path.size() - 1)))
                .map(path -> path.get(path.size() - 1)).distinct().toList();
    }

    /** The elements of an array share its path, because a set may change its order. */
    private static Set<List<String>> collectPaths(JsonNode node, List<String> path, Set<List<String>> paths) {
        paths.add(path);
        if (node.isArray()) {
            node.forEach(element -> collectPaths(element, path, paths));
        }
        node.properties().forEach(field -> {
            List<String> longer = new ArrayList<>(path);
            longer.add(field.getKey());
            collectPaths(field.getValue(), longer, paths);
        });
        return paths;
    }

    /** Call it before a callback, with the values that it is to get. {@code result} is null if it gets none. */
    static void check(Doubt doubt, StepJson json, StepMethod step, Object[] values, JsonNode arguments, JsonNode result) {
        for (int i = 0; i < step.parameterKeys.size(); i++) {
            String key = step.parameterKeys.get(i);
            checkValue(doubt, json, step, "argument " + key, step.parameterTypes.get(i), values[i], arguments.get(key));
        }
        if (result != null) {
            checkValue(doubt, json, step, "result", step.resultType, values[step.parameterKeys.size()], result.get("value"));
        }
    }

    private static void checkValue(Doubt doubt, StepJson json, StepMethod step, String what, Type type, Object value,
            JsonNode stored) {
        List<String> fields;
        try {
            fields = !stored.isContainerNode() ? List.of()
                    : list(stored, json.writeTree(type, value));
        } catch (IOException e) { // the callback may not need what has failed, such as the getter of an added field
            fields = e instanceof JsonMappingException failure && !failure.getPath().isEmpty()
                    ? List.of(String.valueOf(failure.getPath().get(failure.getPath().size() - 1).getFieldName())) : List.of();
        }
        if (!fields.isEmpty()) {
            doubt.reportEarly("the stored " + what + " of the step " + step.name + " lacks "
                    + "the field " + String.join(", ", fields) + ", so a callback gets its initial value, such as 0 or null. "
                    + "Unless that suits the calls of the earlier release, check the rows of their transactions");
        }
    }
}
