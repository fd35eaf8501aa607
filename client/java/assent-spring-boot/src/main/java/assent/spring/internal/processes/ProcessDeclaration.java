package assent.spring.internal.processes;

import assent.client.internal.global.FailedStep;
import assent.spring.steps.AssentProcess;
import java.lang.reflect.Type;
import java.math.BigDecimal;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import org.springframework.core.GenericTypeResolver;
import org.springframework.util.Assert;

/** What the bean of a process declares. */
public final class ProcessDeclaration<I, R> {
    private static final int LABEL_BYTES_MAX = 128;
    private static final Map<Type, String> SHAPES = Map.of(String.class, "string", Boolean.class, "boolean", Void.class, "null",
            Integer.class, "number", Long.class, "number", BigDecimal.class, "number");

    public final String name;
    final int version;
    final Class<?> beanClass;
    final Type inputType;
    final Type resultType;
    final Body<I, R> function;
    final Map<String, DeclaredSignal<I, ?>> signals = new LinkedHashMap<>();
    /** Null if there is none. */
    public Consumer<I> undo;

    /** The function of the process. */
    public interface Body<I, R> {
        R run(Replay replay, I input) throws Exception;
    }

    /** {@code undo} is null if there is none. */
    public record DeclaredSignal<I, V>(String name, Type type, BiConsumer<I, V> undo, boolean isHarmless) {
        /** Its fields in a request to the cluster. */
        Map<String, Object> describe() {
            return isHarmless ? Map.of("name", name, "hasUndo", false, "harmless", true)
                    : Map.of("name", name, "hasUndo", undo != null);
        }

        /** The same in a start, with what tells an operator which value to send. A type of the application has no known shape. */
        Map<String, Object> describeDeclaration() {
            Map<String, Object> fields = new HashMap<>(describe());
            fields.put("type", FailedStep.limitText(type.getTypeName().replaceAll("(\\w+[.$])+", ""), LABEL_BYTES_MAX));
            fields.compute("shape", (field, none) -> SHAPES.get(type));
            return fields;
        }
    }

    public ProcessDeclaration(String name, int version, Class<?> beanClass, Body<I, R> function) {
        Assert.isTrue(version >= 0, "version: it must not be negative");
        this.name = Processes.checkName("process", name);
        this.version = version;
        this.beanClass = beanClass;
        this.inputType = GenericTypeResolver.resolveType(AssentProcess.class.getTypeParameters()[0], beanClass);
        this.resultType = GenericTypeResolver.resolveType(AssentProcess.class.getTypeParameters()[1], beanClass);
        this.function = function;
    }

    public void addSignal(DeclaredSignal<I, ?> signal) {
        Assert.isNull(signals.putIfAbsent(signal.name, signal),
                () -> "the process " + name + " declares the signal " + signal.name + " twice");
    }

    /** Throws unless it is declared. */
    DeclaredSignal<I, ?> findSignal(String signal) {
        DeclaredSignal<I, ?> declared = signals.get(signal);
        Assert.notNull(declared, () -> "the process " + name + " has no signal " + signal + "; it declares " + signals.keySet());
        return declared;
    }
}
