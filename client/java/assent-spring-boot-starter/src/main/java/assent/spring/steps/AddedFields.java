package assent.spring.steps;

import com.fasterxml.jackson.databind.JsonNode;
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
}
