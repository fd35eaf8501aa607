package assent.spring.internal;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.concurrent.BlockingQueue;
import java.util.function.BiPredicate;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import javax.xml.datatype.XMLGregorianCalendar;
import org.springframework.beans.BeanUtils;
import org.springframework.util.CollectionUtils;
import org.springframework.util.ObjectUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Not part of the API. Compares a value with its copy field by field, because the application's {@code equals} may be missing or
 * use only an id.
 */
public final class Comparison {
    private static final int PROBED_KEYS = 8;
    /** What neither JSON nor {@code equals} covers. Only the first loss of a value is reported. */
    private static final List<Property> PROPERTIES = List.of(
            new Property((value, copy) -> findComparator(value) != null && findComparator(copy) == null,
                    "its comparator as JSON, so its callbacks get other lookups and another order. Pass a list or a plain map"),
            new Property((value, copy) -> ignoresCase(value) && !ignoresCase(copy),
                    "that its map or set ignores the case of keys, as a row of JdbcTemplate does, so a lookup in a callback may "
                            + "miss. Pass a record or a plain map"),
            new Property(Comparison::losesSubclass, value -> "its class " + value.getClass().getName() + ", whose own lookups "
                    + "its callbacks do not get. Declare that class, or pass a plain collection or map"),
            new Property(Comparison::losesOrder,
                    "the order of a map or set. Declare it as Map, Set or its own class, or pass a list"),
            new Property((value, copy) -> value instanceof Set && copy instanceof List,
                    "that it is a set, so its callbacks get a list, which accepts duplicates. Declare it as Set, or pass a list"),
            new Property(Comparison::losesFieldsOfKeys, "the fields of a map's key that its text lacks. Pass a list of records"),
            compare(ByteBuffer.class, bytes -> List.of(bytes.order(), bytes.position()),
                    "the byte order or position of a ByteBuffer. Pass its values, or a byte[]"),
            compare(XMLGregorianCalendar.class, XMLGregorianCalendar::getTimezone,
                    "the time zone of an XMLGregorianCalendar, and so its date and hour. Pass its text"),
            compare(BlockingQueue.class, BlockingQueue::remainingCapacity,
                    "the capacity of a queue. Pass a list and that number"),
            new Property((value, copy) -> Double.valueOf(-0.0).equals(value) && Double.valueOf(0).equals(copy)
                    || Float.valueOf(-0f).equals(value) && Float.valueOf(0).equals(copy), "the sign of -0.0. Add 0.0 to it"),
            new Property((value, copy) -> value instanceof Properties all && !all.keySet().containsAll(all.stringPropertyNames()),
                    "the defaults of its Properties. Pass a map with all values"));

    private final Consumer<Object> visitor;
    /** The pairs whose comparison is running, which ends a cycle. */
    private final Map<Object, Object> open = new IdentityHashMap<>();

    /** The visitor gets it instead of a difference, because a callback may not need that part. */
    public record Loss(String explanation) {
    }

    private record Property(BiPredicate<Object, Object> isLost, Function<Object, String> explanation) {
        Property(BiPredicate<Object, Object> isLost, String explanation) {
            this(isLost, value -> explanation);
        }
    }

    public Comparison(Consumer<Object> visitor) {
        this.visitor = visitor;
    }

    public static boolean isSame(Object value, Object copy) {
        return new Comparison(ignored -> { }).findDifference(value, copy) == null;
    }

    /** Returns the path and kind of the first difference, without the values; or null. */
    public String findDifference(Object value, Object copy) {
        for (Property property : PROPERTIES) {
            if (property.isLost.test(value, copy)) {
                visitor.accept(new Loss(property.explanation.apply(value)));
                break;
            }
        }
        if (value != copy && losesFields(value, copy)) {
            visitor.accept(new Loss("the fields of a class that is a collection or map. Pass a record that contains one"));
        }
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
        } else if (value instanceof JsonNode || value instanceof StringBuilder || value instanceof StringBuffer) {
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

    private static <T> Property compare(Class<T> type, Function<T, Object> reader, String explanation) {
        return new Property((value, copy) -> type.isInstance(value) && type.isInstance(copy)
                && !reader.apply(type.cast(value)).equals(reader.apply(type.cast(copy))), explanation);
    }

    /** A wrapper hides the class and the comparator, so this tries a key. */
    private static boolean ignoresCase(Object value) {
        Set<?> keys = value instanceof Map<?, ?> map ? map.keySet() : value instanceof Set<?> set ? set : Set.of();
        return keys.stream().limit(PROBED_KEYS).anyMatch(key -> key instanceof String text
                && Stream.of(text.toUpperCase(Locale.ROOT), text.toLowerCase(Locale.ROOT))
                        .anyMatch(other -> !other.equals(text) && keys.contains(other)));
    }

    /** Their {@code equals} may use only an id. */
    private static boolean losesFieldsOfKeys(Object value, Object copy) {
        return value != copy && value instanceof Map<?, ?> map && copy instanceof Map<?, ?> other
                && map.keySet().stream().limit(PROBED_KEYS).filter(key -> key != null && !isPlatformClass(key.getClass()))
                        .anyMatch(key -> other.keySet().stream().anyMatch(read -> key.equals(read) && !isSame(key, read)));
    }

    private static boolean losesOrder(Object value, Object copy) {
        if (value instanceof LinkedHashMap<?, ?> map && copy instanceof Map<?, ?> other) {
            return !new ArrayList<>(map.keySet()).equals(new ArrayList<>(other.keySet()))
                    || followsAccesses(map) && !(other instanceof LinkedHashMap<?, ?> linked && followsAccesses(linked));
        }
        return value instanceof LinkedHashSet<?> set && copy instanceof Set<?> other && set.equals(other)
                && !new ArrayList<>(set).equals(new ArrayList<>(other));
    }

    /** Whether a lookup moves its key to the end. */
    private static boolean followsAccesses(LinkedHashMap<?, ?> map) {
        if (map.size() < 2) {
            return false;
        }
        Map<?, ?> clone = (Map<?, ?>) map.clone();
        Object first = clone.keySet().iterator().next();
        clone.getOrDefault(first, null);
        return clone.keySet().iterator().next() != first;
    }

    /** A class that changes the lookups of a complete collection, such as a map with a default value. */
    private static boolean losesSubclass(Object value, Object copy) {
        Class<?> type = value instanceof Collection || value instanceof Map ? value.getClass() : Object.class;
        return copy != null && type != copy.getClass() && !isPlatformClass(type) && isPlatformClass(type.getSuperclass())
                && !Modifier.isAbstract(type.getSuperclass().getModifiers()) && type.getSuperclass() != Object.class
                && (value instanceof Map ? Stream.of("get", "getOrDefault", "containsKey") : Stream.of("get", "contains"))
                        .anyMatch(name -> Arrays.stream(type.getDeclaredMethods()).anyMatch(own -> own.getName().equals(name)));
    }

    /** Jackson writes only the elements. */
    private boolean losesFields(Object value, Object copy) {
        return (value instanceof Collection || value instanceof Map) && copy != null && value.getClass() == copy.getClass()
                && !isPlatformClass(value.getClass()) && open.get(value) != copy && mute().compareFields(value, copy) != null;
    }

    /** A comparison that reports nothing, and still knows which pairs are open. */
    private Comparison mute() {
        Comparison muted = new Comparison(ignored -> { });
        muted.open.putAll(open);
        return muted;
    }

    private static Object findComparator(Object value) {
        return value instanceof SortedMap<?, ?> map ? map.comparator()
                : value instanceof SortedSet<?> set ? set.comparator() : null;
    }

    private String compareElements(Collection<?> elements, Collection<?> others) {
        if (elements.size() != others.size()) {
            return " changes its size";
        }
        Iterator<?> inOrder = others.iterator();
        Map<Object, Object> copies = new IdentityHashMap<>();
        for (Object element : elements) {
            Object copy = inOrder.next();
            Object earlier = copies.put(element, copy);
            if (earlier != null && !Objects.deepEquals(earlier, copy)) {
                visitor.accept(new Loss("the identity of an element that occurs twice and has no equals(). Pass records or ids"));
            }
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
        visitor.accept(value);
        open.put(value, copy);
        try {
            for (Class<?> type = value.getClass(); !isPlatformClass(type); type = type.getSuperclass()) {
                for (Field field : type.getDeclaredFields()) {
                    String difference = Modifier.isStatic(field.getModifiers()) || !field.trySetAccessible() ? null
                            : compareField(field, ReflectionUtils.getField(field, value), ReflectionUtils.getField(field, copy));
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

    /** A transient field may hold a cached hash or a service, which no callback misses. */
    private String compareField(Field field, Object value, Object copy) {
        if (!Modifier.isTransient(field.getModifiers())) {
            return findDifference(value, copy);
        } else if (isData(value) && mute().findDifference(value, copy) != null
                && !field.getName().toLowerCase(Locale.ROOT).contains("hash")) {
            visitor.accept(new Loss("the value of its transient field " + field.getName() + ", which its callbacks do not get"));
        }
        return null;
    }

    private static boolean isData(Object value) {
        return !ObjectUtils.isEmpty(value) && (BeanUtils.isSimpleProperty(value.getClass()) || value instanceof Record
                || value instanceof Collection || value instanceof Map || value instanceof Optional);
    }

    public static boolean isPlatformClass(Class<?> type) {
        return type.getClassLoader() == null || type.getClassLoader() == ClassLoader.getPlatformClassLoader();
    }

    private static String prefix(String path, String difference) {
        return difference == null ? null : path + difference;
    }
}
