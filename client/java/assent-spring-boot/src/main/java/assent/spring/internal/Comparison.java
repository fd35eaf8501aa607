package assent.spring.internal;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.Collection;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.function.BiConsumer;
import org.springframework.util.CollectionUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Not part of the API. Compares a value with its copy field by field, because the application's {@code equals} may be missing or
 * use only an id.
 */
public final class Comparison {
    /** It gets each part of the value with its copy. */
    private final BiConsumer<Object, Object> visitor;
    /** The pairs whose comparison is running, which ends a cycle. */
    private final Map<Object, Object> open = new IdentityHashMap<>();

    public Comparison(BiConsumer<Object, Object> visitor) {
        this.visitor = visitor;
    }

    public static boolean isSame(Object value, Object copy) {
        return new Comparison((part, same) -> { }).findDifference(value, copy) == null;
    }

    /** Returns the path and kind of the first difference, without the values; or null. */
    public String findDifference(Object value, Object copy) {
        visitor.accept(value, copy);
        if (value == copy) {
            return null;
        } else if (value == null || copy == null) {
            return value == null ? " is no longer null" : " is lost";
        } else if (value instanceof Map<?, ?> entries && copy instanceof Map<?, ?> others) {
            return !entries.keySet().equals(others.keySet()) ? " has other keys" : entries.entrySet().stream()
                    .map(entry -> prefix("[key]", findDifference(entry.getValue(), others.get(entry.getKey()))))
                    .filter(Objects::nonNull).findFirst().orElse(null);
        } else if (value instanceof Collection<?> elements && copy instanceof Collection<?> others) {
            return compareElements(elements, others);
        } else if (isJsonTree(value) || value instanceof StringBuilder || value instanceof StringBuffer) {
            return value.toString().equals(copy.toString()) ? null : " changes";
        } else if (value.getClass() != copy.getClass()) {
            return " changes from " + value.getClass().getName() + " to " + copy.getClass().getName();
        } else if (value instanceof Object[] || value instanceof double[] || value instanceof float[]) {
            return compareElements(CollectionUtils.arrayToList(value), CollectionUtils.arrayToList(copy));
        } else if (value instanceof Optional<?> optional) {
            return findDifference(optional.orElse(null), ((Optional<?>) copy).orElse(null));
        } else if (value instanceof Double || value instanceof Float) { // -0.0 loses its sign
            return value.equals(copy) || ((Number) value).doubleValue() == ((Number) copy).doubleValue() ? null : " changes";
        } else if (value instanceof Enum || value.getClass().isArray() || isPlatformClass(value.getClass())) {
            return Objects.deepEquals(value, copy) ? null : " changes";
        }
        return open.get(value) == copy ? null : compareFields(value, copy);
    }

    /** Of Jackson 2 or 3. The classes of its numbers depend on their size. */
    private static boolean isJsonTree(Object value) {
        return value instanceof JsonNode || value.getClass().getPackageName().equals("tools.jackson.databind.node");
    }

    private String compareElements(Collection<?> elements, Collection<?> others) {
        if (elements.size() != others.size()) {
            return " changes its size";
        }
        Iterator<?> inOrder = others.iterator();
        for (Object element : elements) {
            Object copy = inOrder.next();
            String difference = findDifference(element, copy);
            if (difference != null && !(others instanceof Set<?> set
                    && (element == null || isPlatformClass(element.getClass()) ? set.contains(element)
                            : set.stream().anyMatch(other -> findDifference(element, other) == null)))) {
                return "[element]" + difference;
            }
        }
        return null;
    }

    private String compareFields(Object value, Object copy) {
        open.put(value, copy);
        try {
            for (Class<?> type = value.getClass(); !isPlatformClass(type); type = type.getSuperclass()) {
                for (Field field : type.getDeclaredFields()) {
                    String difference = Modifier.isStatic(field.getModifiers()) || Modifier.isTransient(field.getModifiers())
                            || !field.trySetAccessible() ? null
                            : findDifference( ReflectionUtils.getField(field, value), ReflectionUtils.getField(field, copy));
                    if (difference != null) {
                        return "." + field.getName() + difference;
                    }
                }
            }
            return null;
        } finally {
            open.remove(value);
        }
    }

    public static boolean isPlatformClass(Class<?> type) {
        return type.getClassLoader() == null || type.getClassLoader() == ClassLoader.getPlatformClassLoader();
    }

    private static String prefix(String path, String difference) {
        return difference == null ? null : path + difference;
    }
}
