package assent.spring.steps;

import assent.spring.internal.processes.Processes;
import java.lang.reflect.Type;
import java.util.Objects;
import org.springframework.core.ParameterizedTypeReference;

/**
 * The name of something for which a process can wait. Keep it in a constant, and declare it in each process that takes it.
 *
 * @param <V> the type of its value
 */
public final class Signal<V> {
    final String name;
    final Type type;

    private Signal(String name, Type type) {
        this.name = Processes.checkName("signal", name);
        this.type = Objects.requireNonNull(type, "type");
    }

    public static <V> Signal<V> of(String name, Class<V> type) {
        return new Signal<>(name, type);
    }

    /** The same for a generic type, such as {@code List<String>}. */
    public static <V> Signal<V> of(String name, ParameterizedTypeReference<V> type) {
        return new Signal<>(name, type.getType());
    }

    public String name() {
        return name;
    }

    @Override
    public String toString() {
        return name;
    }
}
