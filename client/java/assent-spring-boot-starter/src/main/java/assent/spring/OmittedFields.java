package assent.spring;

import java.lang.System.Logger.Level;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Warns of a payload whose class has accessors such as {@code amount()}. Jackson ignores those, except in a record. */
final class OmittedFields {
    private static final System.Logger LOG = System.getLogger("assent.spring");

    private final Set<Class<?>> checked = ConcurrentHashMap.newKeySet();

    /** Only the first payload of each class is examined. Returns {@code json}. */
    String check(Object payload, String json) {
        Class<?> type = payload.getClass();
        if (type.getClassLoader() != null && !type.isRecord() && json.startsWith("{") && checked.add(type)) {
            String names = normalize(json);
            ReflectionUtils.doWithFields(type, field -> {
                if (isExposed(type, field) && field.trySetAccessible() && field.get(payload) != null
                        && !names.contains('"' + normalize(field.getName()) + '"')) {
                    LOG.log(Level.WARNING, "This may be a mistake: {0}", "the JSON of a payload of " + type.getName()
                            + " lacks its field " + field.getName() + ". Add a getter, @JsonProperty or @JsonIgnore");
                }
            }, field -> !Modifier.isStatic(field.getModifiers()) && !Modifier.isTransient(field.getModifiers()));
        }
        return json;
    }

    /** An annotation shows that the application has thought of it. */
    private static boolean isExposed(Class<?> type, Field field) {
        Method accessor = ClassUtils.getMethodIfAvailable(type, field.getName(), new Class<?>[0]);
        return accessor != null && accessor.getAnnotations().length + field.getAnnotations().length == 0;
    }

    /** A mapper may have another naming strategy. */
    private static String normalize(String text) {
        return text.replaceAll("[_.-]", "").toLowerCase(Locale.ROOT);
    }
}
