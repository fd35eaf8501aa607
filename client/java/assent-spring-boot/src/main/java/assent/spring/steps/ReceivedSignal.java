package assent.spring.steps;

import org.springframework.util.Assert;

/** The signal that has ended a wait for several, and its value. */
public record ReceivedSignal(String name, Object value) {
    public boolean is(Signal<?> signal) {
        return name.equals(signal.name);
    }

    /** The value with its type. Throws if another signal has arrived. */
    @SuppressWarnings("unchecked")
    public <V> V valueOf(Signal<V> signal) {
        Assert.state(is(signal), () -> "the signal " + name + " has arrived, and not " + signal);
        return (V) value;
    }
}
