package assent.spring.internal.steps;

import assent.client.AssentException;
import assent.client.internal.JsonLimits;
import assent.spring.internal.Comparison;
import assent.spring.internal.json.ValueMapper;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Type;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Predicate;
import org.springframework.util.ClassUtils;

/** The values of steps and processes as JSON. One that a callback would not get back as it is causes an exception. */
public final class StepJson {
    private static final int VALUE_BYTES_MAX = 64 << 10;

    /** For the documents around the values. No number passes through a double. */
    private final JsonMapper mapper = JsonMapper.builder(JsonLimits.createFactory())
            .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
            .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES).build();
    private final ValueMapper values;

    StepJson(ValueMapper values) {
        this.values = values;
    }

    public ObjectNode createObject() {
        return mapper.createObjectNode();
    }

    public JsonNode parse(byte[] text) throws IOException {
        return mapper.readTree(text);
    }

    /** As a request to the cluster has it. */
    public byte[] format(JsonNode document) {
        try {
            return mapper.writeValueAsBytes(document);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Refuses the types of which no value could be read. */
    void checkTypes(StepMethod step) {
        for (int i = 0; i < step.parameterTypes.size(); i++) {
            checkType("its parameter " + step.parameterKeys.get(i), step.parameterTypes.get(i), step::refuse);
        }
        if (step.keepsResult()) {
            checkType("its result", step.resultType, step::refuse);
        }
    }

    public void checkType(String what, Type declared, Function<String, RuntimeException> refusal) {
        try {
            values.checkReadable(declared);
        } catch (IOException e) {
            throw refusal.apply(what + " is stored as JSON, but " + e.getMessage());
        }
    }

    /** Returns the beginning of a payload. {@code visitor} gets each part of the arguments. */
    ObjectNode encodeArguments(StepMethod step, Object[] arguments, Consumer<Object> visitor) {
        ObjectNode payload = createObject();
        ObjectNode encoded = payload.putObject("arguments");
        for (int i = 0; i < arguments.length; i++) {
            String key = step.parameterKeys.get(i);
            encoded.set(key, encode(describe(step, "argument " + key), step.parameterTypes.get(i), arguments[i], visitor,
                    pointer -> payload.withObject("/sets").withArray("/" + key).add(pointer)));
        }
        return payload;
    }

    /** Call it after the step's method. {@code stored} has the arguments as they were encoded before it. */
    public void requireUnchanged(StepMethod step, Object[] arguments, JsonNode stored) {
        for (int i = 0; i < arguments.length; i++) {
            Object value = arguments[i];
            if (value == null || value instanceof String || ClassUtils.isPrimitiveWrapper(value.getClass())) {
                continue;
            }
            String key = step.parameterKeys.get(i);
            String difference = new Comparison((part, copy) -> { }).findDifference(value,
                    decode(describe(step, "argument " + key), step.parameterTypes.get(i), stored.get(key)));
            if (difference != null) {
                throw new IllegalStateException("the step " + step.name + " has changed its argument " + key
                        + difference.substring(0, difference.indexOf(' ')) + ", but its callbacks would get the original value. "
                        + "Change it before the call, or work on a copy and return what the callbacks need as the step's result");
            }
        }
    }

    /** The cluster cannot tell a bare null from no result. */
    public JsonNode encodeResult(StepMethod step, Object result) {
        ObjectNode stored = createObject();
        return stored.set("value", encode(describe(step, "result"), step.resultType, result, ignored -> { },
                pointer -> stored.withArray("/sets").add(pointer)));
    }

    /** The array has {@code size} elements, of which the first are the stored arguments. */
    public Object[] decodeArguments(StepMethod step, JsonNode payload, int size) {
        JsonNode stored = payload.path("arguments");
        if (stored.size() != step.parameterKeys.size() || !step.parameterKeys.stream().allMatch(stored::has)) {
            throw new IllegalArgumentException("the step " + step.name + " now has the parameters " + step.parameterKeys
                    + ", but was called with " + stored.properties().stream().map(Map.Entry::getKey).toList());
        }
        Object[] arguments = new Object[size];
        for (int i = 0; i < stored.size(); i++) {
            String key = step.parameterKeys.get(i);
            arguments[i] = restore(describe(step, "argument " + key), step.parameterTypes.get(i), stored.get(key),
                    payload.path("sets").path(key));
        }
        return arguments;
    }

    Object decodeResult(StepMethod step, JsonNode stored) {
        if (!stored.has("value")) {
            throw new IllegalArgumentException("a callback of the step " + step.name + " takes its result, but none was stored");
        }
        return restore(describe(step, "result"), step.resultType, stored.get("value"), stored.path("sets"));
    }

    /** A value of a process. It is plain JSON, which other programs read and write too. */
    public JsonNode encodeValue(String what, Type type, Object value) {
        JsonNode encoded = encode(what, type, value, ignored -> { }, pointer -> {
            throw new IllegalArgumentException("the " + what + " has a set that JSON would turn into a list. Declare it as Set");
        });
        if (!StandardCharsets.UTF_8.newEncoder().canEncode(encoded.toString())) {
            throw new IllegalArgumentException("the " + what + " has half of a surrogate pair, which UTF-8 cannot represent");
        } else if (format(encoded).length > VALUE_BYTES_MAX) {
            throw new AssentException("TOO_LARGE", "the " + what + " has more than 64 KiB. Store it, and pass its id", null);
        }
        return encoded;
    }

    /** An absent value is {@code null}. */
    @SuppressWarnings("unchecked")
    public <T> T decodeValue(String what, Type type, JsonNode value) {
        return (T) decode(what, type, value == null ? mapper.nullNode() : value);
    }

    private static String describe(StepMethod step, String part) {
        return part + " of the step " + step.name;
    }

    /** {@code sets} gets the pointers of the sets that are declared as {@code Collection}. */
    private JsonNode encode(String what, Type type, Object value, Consumer<Object> visitor, Consumer<String> sets) {
        JsonNode encoded;
        ArrayNode pointers = mapper.createArrayNode();
        try {
            Set<String> all = new HashSet<>();
            encoded = parse(values.write(type, value, all::add));
            List<String> hidden = new ArrayList<>();
            if (!all.isEmpty() && readWithSets(type, encoded, each -> all.contains(each) && hidden.add(each)) != null) {
                hidden.forEach(sets.andThen(pointers::add));
            }
        } catch (IOException e) {
            throw new IllegalArgumentException("cannot write the " + what + " as JSON: " + e.getMessage(), e);
        }
        String difference = new Comparison((part, copy) -> visitor.accept(part))
                .findDifference(value, restore(what, type, encoded, pointers));
        if (difference != null) {
            throw new IllegalArgumentException("the " + what + " would not reach its callbacks unchanged as JSON: the value"
                    + difference + ". Declare its exact type, remove annotations that hide or shorten it, or pass a record "
                    + "or list");
        }
        return encoded;
    }

    private Object restore(String what, Type type, JsonNode stored, JsonNode sets) {
        Set<String> pointers = new HashSet<>();
        sets.forEach(pointer -> pointers.add(pointer.asText()));
        Object value = pointers.isEmpty() ? null : readWithSets(type, stored, pointers::contains);
        return value != null ? value : decode(what, type, stored);
    }

    /** Null if the value's class accepts only a list at one of those pointers. */
    private Object readWithSets(Type type, JsonNode stored, Predicate<String> isSet) {
        try {
            return values.read(type, stored.toString(), isSet);
        } catch (IOException | RuntimeException e) {
            return null;
        }
    }

    private Object decode(String what, Type type, JsonNode stored) {
        try {
            String text = stored.isIntegralNumber() ? stored.asText() : stored.toString(); // an id needs no generator
            return values.read(type, text, null);
        } catch (IOException e) {
            throw new IllegalArgumentException("cannot read the " + what + " from JSON: " + e.getMessage()
                    + (stored.toString().contains("$$_hibernate") ? ". It has a lazy entity: use its id instead" : ""), e);
        }
    }
}
