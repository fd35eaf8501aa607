package assent.spring.diagnostics;

import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.POJONode;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Collection;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.stream.BaseStream;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import org.springframework.beans.BeanUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringUtils;

/** Finds a payload whose JSON lacks a part of it. Jackson silently skips a private field that has no getter. */
record PayloadCheck(DoubtPolicy doubts) {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final JsonFactory JSON = new JsonFactory();
    private static final int OBJECTS_MAX = 100;
    /** Jackson takes these for beans. Their properties show that. */
    private static final Map<Class<?>, List<String>> HOLDERS = Map.of(Future.class, List.of("done"), BitSet.class,
            List.of("empty"), Optional.class, List.of("empty", "present"), BaseStream.class, List.of("parallel"));
    private static final Set<String> DEFAULTS = Set.of("", "0", "0.0", "false");
    private static final ClassValue<List<Member>> MEMBERS = new ClassValue<>() {
        @Override
        protected List<Member> computeValue(Class<?> type) {
            List<Member> members = new ArrayList<>();
            ReflectionUtils.doWithFields(type,
                    field -> members.add(new Member(field, normalize(field.getName()), isOverlooked(type, field))),
                    field -> field.getDeclaringClass().getClassLoader() != null && !Modifier.isStatic(field.getModifiers())
                            && !Modifier.isTransient(field.getModifiers()) && !field.isSynthetic() && field.trySetAccessible());
            return members;
        }
    };

    private record Member(Field field, String name, boolean isOverlooked) {
    }

    void check(Object payload, String json) {
        Set<String> names = new HashSet<>();
        try (JsonParser parser = JSON.createParser(json).enable(JsonParser.Feature.STRICT_DUPLICATE_DETECTION)) {
            while (parser.nextToken() != null) {
                if (parser.hasToken(JsonToken.FIELD_NAME)) {
                    names.add(normalize(parser.getText()));
                }
            }
        } catch (IOException e) {
            if (String.valueOf(e.getMessage()).startsWith("Duplicate")) {
                warn(payload, "has a name twice, and most readers keep only its last value. Check @JsonUnwrapped and "
                        + "@JsonAnyGetter");
            }
            return;
        }
        List<Object> parts = new ArrayList<>(List.of(payload));
        try {
            for (int i = 0; i < Math.min(parts.size(), OBJECTS_MAX); i++) {
                checkPart(parts.get(i), json, names, parts);
                if (i == 0 && payload.getClass().getClassLoader() == null) {
                    parts.stream().skip(1).forEach(element -> checkTypeId(element, json));
                }
            }
        } catch (RuntimeException | LinkageError e) {
            LOG.log(Level.DEBUG, "Cannot examine a payload", e);
        }
    }

    /** Only a field or an array tells Jackson the declared type of its elements. */
    private void checkTypeId(Object element, String json) {
        JsonTypeInfo type = AnnotationUtils.findAnnotation(element.getClass(), JsonTypeInfo.class);
        String name = type == null ? null : type.property().isEmpty() ? type.use().getDefaultPropertyName() : type.property();
        if (name != null && type.include() == JsonTypeInfo.As.PROPERTY && !json.contains('"' + name + '"')) {
            warn(element, "lacks its type id, because the payload is a collection or map. Send a record or an array");
        }
    }

    /** Adds its members to {@code parts}. A library's collection stays unread, because that might load it. */
    private void checkPart(Object part, String json, Set<String> names, List<Object> parts) {
        if (HOLDERS.entrySet().stream().anyMatch(one -> one.getKey().isInstance(part) && names.containsAll(one.getValue()))) {
            warn(part, "has only the state of this object. Send its result or its elements");
        }
        boolean isPlain = part.getClass().getClassLoader() == null || extendsCollection(part.getClass());
        Collection<?> elements = !isPlain ? List.of() : part instanceof Map<?, ?> map ? map.values()
                : part instanceof Collection<?> all ? all : List.of();
        if (part instanceof JsonNode node) {
            elements = node instanceof POJONode holder ? Collections.singleton(holder.getPojo())
                    : StreamSupport.stream(node.spliterator(), false).limit(OBJECTS_MAX).toList();
        }
        elements.stream().limit(Math.max(0, OBJECTS_MAX - parts.size())).filter(Objects::nonNull).forEach(parts::add);
        List<Member> members = part instanceof JsonNode ? List.of() : MEMBERS.get(part.getClass());
        boolean lacksSerializer = extendsCollection(part.getClass()) || json.equals("{}")
                || members.stream().anyMatch(member -> names.contains(member.name))
                || !members.isEmpty() && Arrays.stream(BeanUtils.getPropertyDescriptors(part.getClass()))
                        .anyMatch(property -> names.contains(property.getName()));
        for (Member member : lacksSerializer ? members : List.<Member>of()) {
            Object value = ReflectionUtils.getField(member.field, part);
            if (value != null && names.contains(member.name)) {
                parts.add(value);
            } else if (value != null && member.isOverlooked && BeanUtils.isSimpleValueType(value.getClass())
                    && !DEFAULTS.contains(value.toString()) && !hasValue(json, value)) {
                warn(part, "lacks its field " + member.field.getName() + ". Add a getter, @JsonProperty or @JsonIgnore, and "
                        + "let no class with fields extend a collection");
            }
        }
    }

    /** A getter with another name may have written it. */
    private static boolean hasValue(String json, Object value) {
        return Stream.of(":" + value + ",", ":" + value + "}", ":\"" + value + "\"").anyMatch(json::contains);
    }

    /** Jackson writes only the elements. */
    private static boolean extendsCollection(Class<?> type) {
        Class<?> base = type.getSuperclass();
        return base != null && base.getClassLoader() == null && !Modifier.isAbstract(base.getModifiers())
                && (Collection.class.isAssignableFrom(base) || Map.class.isAssignableFrom(base));
    }

    /** An annotation shows that the application has thought of it, and so does a mapper that omits a visible field. */
    private static boolean isOverlooked(Class<?> type, Field field) {
        String suffix = StringUtils.capitalize(field.getName());
        boolean isVisible = type.isRecord() || Modifier.isPublic(field.getModifiers()) || Arrays.stream(type.getMethods())
                .anyMatch(method -> List.of("get" + suffix, "is" + suffix).contains(method.getName())
                        || method.getName().equals(field.getName()) && method.getAnnotations().length > 0);
        return field.getAnnotations().length == 0 && (!isVisible || extendsCollection(type))
                && Arrays.stream(type.getAnnotations()).noneMatch(one -> one.annotationType().getName().contains(".jackson."));
    }

    private void warn(Object part, String finding) {
        doubts.doubtCommit(DoubtfulWork.PAYLOADS, "the JSON of a payload's " + part.getClass().getName() + " " + finding);
    }

    /** A mapper may have another naming strategy. */
    private static String normalize(String name) {
        return StringUtils.deleteAny(name, "_.-").toLowerCase(Locale.ROOT);
    }
}
