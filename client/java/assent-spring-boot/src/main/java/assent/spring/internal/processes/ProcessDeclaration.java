package assent.spring.internal.processes;

import assent.spring.steps.AssentProcess;
import java.lang.reflect.Type;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import org.springframework.core.GenericTypeResolver;
import org.springframework.util.Assert;

/** What the bean of a process declares. */
public final class ProcessDeclaration<I, R> {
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
