package assent.spring.diagnostics.steps;

import assent.spring.internal.Comparison;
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
import java.util.function.Function;
import java.util.stream.Stream;
import javax.xml.datatype.XMLGregorianCalendar;
import org.springframework.beans.BeanUtils;
import org.springframework.util.ObjectUtils;
import org.springframework.util.ReflectionUtils;

/** Finds what neither JSON nor {@code equals} covers, and what a step's callbacks therefore do not get. */
final class Losses {
    private static final int PROBED_KEYS = 8;
    private static final List<Property> PROPERTIES = List.of(
            new Property((value, copy) -> findComparator(value) != null && findComparator(copy) == null,
                    "its comparator as JSON, so its callbacks get other lookups and another order. Pass a list or a plain map"),
            new Property((value, copy) -> ignoresCase(value) && !ignoresCase(copy),
                    "that its map or set ignores the case of keys, as a row of JdbcTemplate does, so a lookup in a callback may "
                            + "miss. Pass a record or a plain map"),
            new Property(Losses::losesSubclass, value -> "its class " + value.getClass().getName() + ", whose own lookups "
                    + "its callbacks do not get. Declare that class, or pass a plain collection or map"),
            new Property(Losses::losesOrder,
                    "the order of a map or set. Declare it as Map, Set or its own class, or pass a list"),
            new Property((value, copy) -> value instanceof Set && copy instanceof List,
                    "that it is a set, so its callbacks get a list, which accepts duplicates. Declare it as Set, or pass a list"),
            new Property(Losses::losesFieldsOfKeys, "the fields of a map's key that its text lacks. Pass a list of records"),
            compare(ByteBuffer.class, bytes -> List.of(bytes.order(), bytes.position()),
                    "the byte order or position of a ByteBuffer. Pass its values, or a byte[]"),
            compare(XMLGregorianCalendar.class, XMLGregorianCalendar::getTimezone,
                    "the time zone of an XMLGregorianCalendar, and so its date and hour. Pass its text"),
            compare(BlockingQueue.class, queue -> queue.remainingCapacity(),
                    "the capacity of a queue. Pass a list and that number"),
            new Property((value, copy) -> Double.valueOf(-0.0).equals(value) && Double.valueOf(0).equals(copy)
                    || Float.valueOf(-0f).equals(value) && Float.valueOf(0).equals(copy), "the sign of -0.0. Add 0.0 to it"),
            new Property((value, copy) -> value instanceof Properties all && !all.keySet().containsAll(all.stringPropertyNames()),
                    "the defaults of its Properties. Pass a map with all values"));

    private record Property(BiPredicate<Object, Object> isLost, Function<Object, String> explanation) {
        Property(BiPredicate<Object, Object> isLost, String explanation) {
            this(isLost, value -> explanation);
        }
    }

    private Losses() {
    }

    /** Explains the first loss of this part of a value, or returns null. */
    static String find(Object value, Object copy) {
        for (Property property : PROPERTIES) {
            if (property.isLost.test(value, copy)) {
                return property.explanation.apply(value);
            }
        }
        if (value == copy || value == null || copy == null) {
            return null;
        } else if (value instanceof Collection<?> elements && copy instanceof Collection<?> others
                && losesIdentity(elements, others)) {
            return "the identity of an element that occurs twice and has no equals(). Pass records or ids";
        }
        boolean isCollection = value instanceof Collection || value instanceof Map;
        for (Class<?> type = value.getClass(); value.getClass() == copy.getClass() && !Comparison.isPlatformClass(type);
                type = type.getSuperclass()) {
            for (Field field : type.getDeclaredFields()) {
                if (losesField(field, value, copy, isCollection)) {
                    return isCollection ? "the fields of a class that is a collection or map. Pass a record that contains one"
                            : "the value of its transient field " + field.getName() + ", which its callbacks do not get";
                }
            }
        }
        return null;
    }

    private static boolean losesIdentity(Collection<?> elements, Collection<?> others) {
        Iterator<?> inOrder = others.iterator();
        Map<Object, Object> copies = new IdentityHashMap<>();
        return elements.size() == others.size() && elements.stream().anyMatch(element -> {
            Object copy = inOrder.next();
            Object earlier = copies.put(element, copy);
            return earlier != null && !Objects.deepEquals(earlier, copy);
        });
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
                && map.keySet().stream().limit(PROBED_KEYS)
                        .filter(key -> key != null && !Comparison.isPlatformClass(key.getClass()))
                        .anyMatch(key -> other.keySet().stream()
                                .anyMatch(read -> key.equals(read) && !Comparison.isSame(key, read)));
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
        return copy != null && type != copy.getClass() && !Comparison.isPlatformClass(type)
                && Comparison.isPlatformClass(type.getSuperclass())
                && !Modifier.isAbstract(type.getSuperclass().getModifiers()) && type.getSuperclass() != Object.class
                && (value instanceof Map ? Stream.of("get", "getOrDefault", "containsKey") : Stream.of("get", "contains"))
                        .anyMatch(name -> Arrays.stream(type.getDeclaredMethods()).anyMatch(own -> own.getName().equals(name)));
    }

    /** Jackson writes only the elements of a collection. A transient field may hold a hash or a service, which nobody misses. */
    private static boolean losesField(Field field, Object value, Object copy, boolean isCollection) {
        if (Modifier.isStatic(field.getModifiers()) || Modifier.isTransient(field.getModifiers()) == isCollection
                || !field.trySetAccessible()) {
            return false;
        }
        Object own = ReflectionUtils.getField(field, value);
        return (isCollection || isData(own) && !field.getName().toLowerCase(Locale.ROOT).contains("hash"))
                && !Comparison.isSame(own, ReflectionUtils.getField(field, copy));
    }

    private static Object findComparator(Object value) {
        return value instanceof SortedMap<?, ?> map ? map.comparator()
                : value instanceof SortedSet<?> set ? set.comparator() : null;
    }

    private static boolean isData(Object value) {
        return !ObjectUtils.isEmpty(value) && (BeanUtils.isSimpleProperty(value.getClass()) || value instanceof Record
                || value instanceof Collection || value instanceof Map || value instanceof Optional);
    }
}
