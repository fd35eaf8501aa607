package assent.spring.internal.outbox;

import assent.client.Payload;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.lang.System.Logger.Level;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import org.springframework.context.ApplicationContext;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Writes payloads with the application's {@code ObjectMapper}, of Jackson 2 or 3. Version 0.3 ignored that mapper, and consumers
 * may rely on its JSON. So where the two differ, {@code assent.outbox-json} has to choose.
 */
public final class OutboxJson implements Function<Object, String> {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final ObjectMapper READER = new ObjectMapper();
    private static final List<String> MAPPERS = List.of("tools.jackson.databind.json.JsonMapper",
            "tools.jackson.databind.ObjectMapper", "com.fasterxml.jackson.databind.ObjectMapper");

    /** The values of the property. */
    public enum Choice { APPLICATION, LIBRARY }

    private final Set<Class<?>> reported = ConcurrentHashMap.newKeySet();
    private final Object mapper;
    private final Method write;
    private final Choice choice;

    private OutboxJson(Object mapper, Choice choice) {
        this.mapper = mapper;
        this.write = ReflectionUtils.findMethod(mapper.getClass(), "writeValueAsString", Object.class);
        this.choice = choice;
        ReflectionUtils.makeAccessible(write);
    }

    public static Function<Object, String> create(ApplicationContext context, Choice choice) {
        for (String name : choice == Choice.LIBRARY ? List.<String>of() : MAPPERS) {
            Object mapper = !ClassUtils.isPresent(name, context.getClassLoader()) ? null
                    : context.getBeanProvider(ClassUtils.resolveClassName(name, context.getClassLoader())).getIfUnique();
            if (mapper != null) {
                return new OutboxJson(mapper, choice);
            }
        }
        if (choice == Choice.APPLICATION) {
            throw new IllegalStateException("assent.outbox-json=application needs one ObjectMapper bean, or a primary one");
        }
        return Payload::writeJson;
    }

    @Override
    public String apply(Object payload) {
        if (choice == Choice.APPLICATION) {
            return writeOwn(payload);
        }
        String own;
        try {
            own = writeOwn(payload);
        } catch (IllegalArgumentException e) {
            return writeInstead(payload, e);
        }
        String released;
        try {
            released = Payload.writeJson(payload);
        } catch (IllegalArgumentException e) { // it needs a serializer of the application
            return own;
        }
        try {
            return choose(payload, own, released);
        } catch (JsonProcessingException e) {
            return writeInstead(payload, new IllegalArgumentException("the payload's JSON is malformed", e));
        }
    }

    private String writeInstead(Object payload, IllegalArgumentException failure) {
        try {
            String released = Payload.writeJson(payload);
            report(payload, "cannot write it, so assent's own JSON is sent");
            return released;
        } catch (IllegalArgumentException e) {
            throw failure;
        }
    }

    /** A value that the application hides is never published. */
    private String choose(Object payload, String own, String released) throws JsonProcessingException {
        if (own.equals(released)) {
            return own;
        }
        JsonNode ownTree = READER.readTree(own);
        JsonNode releasedTree = READER.readTree(released);
        if (countValues(ownTree) < countValues(releasedTree)) {
            report(payload, "hides a value that version 0.3 of assent has published; its JSON is sent");
            return own;
        }
        if (countValues(ownTree) > countValues(releasedTree) && isConsumed(payload, ownTree)) {
            return own;
        }
        if (!ownTree.equals(releasedTree)) {
            report(payload, "writes other JSON than version 0.3 of assent, whose JSON is still sent");
        }
        return released;
    }

    /** An iterator or stream can be read only once, so the second JSON lacks its elements. */
    private boolean isConsumed(Object payload, JsonNode first) throws JsonProcessingException {
        try {
            return countValues(READER.readTree(writeOwn(payload))) < countValues(first);
        } catch (IllegalArgumentException e) {
            return true;
        }
    }

    /** Without those that a mapper may omit as empty or default. */
    private static int countValues(JsonNode node) {
        int count = node.isValueNode() && !Set.of("", "null", "false", "0", "0.0").contains(node.asText()) ? 1 : 0;
        for (JsonNode member : node) {
            count += countValues(member);
        }
        return count;
    }

    private void report(Object payload, String finding) {
        if (reported.add(payload.getClass())) {
            LOG.log(Level.WARNING, "For a payload of {0}, the ObjectMapper of the application {1}. "
                    + "Set assent.outbox-json to application or library", payload.getClass().getName(), finding);
        }
    }

    private String writeOwn(Object payload) {
        try {
            return (String) write.invoke(mapper, payload);
        } catch (InvocationTargetException e) {
            throw new IllegalArgumentException("cannot write the payload as JSON: " + e.getCause().getMessage(), e.getCause());
        } catch (IllegalAccessException e) {
            throw new IllegalStateException(e);
        }
    }
}
