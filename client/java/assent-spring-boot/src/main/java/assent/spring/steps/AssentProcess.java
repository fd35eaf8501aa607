package assent.spring.steps;

import java.lang.reflect.Type;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.core.GenericTypeResolver;
import org.springframework.util.Assert;

/**
 * A function that may run for months. Extend this class in a singleton bean, and declare the signals and the undo in its
 * constructor.
 *
 * <p>Its work is undone if it is cancelled, or if the function throws {@link assent.client.Guard.Refusal},
 * {@link CallFailedException} or {@link SignalTimeoutException}, also as a cause. Any other exception stops it until its code is
 * corrected.
 *
 * <p>Within a transaction, {@link #start}, {@link #signal} and {@link #cancel} write a row of the outbox, and so take effect if
 * and only if that transaction commits. Otherwise they send a request to the cluster.
 *
 * @param <I> the type of the input, such as a record
 * @param <R> that of the result, or {@code Void}
 */
public abstract class AssentProcess<I, R> {
    final String name;
    final int version;
    final Type inputType = resolveParameter(0);
    final Type resultType = resolveParameter(1);
    final Map<String, Declared<I, ?>> signals = new LinkedHashMap<>();
    /** Null if there is none. */
    Consumer<I> undo;
    private Processes processes;

    /** {@code undo} is null if there is none. */
    record Declared<I, V>(Signal<V> signal, BiConsumer<I, V> undo, boolean isHarmless) {
        /** Its fields in a request to the cluster. */
        Map<String, Object> describe() {
            return isHarmless ? Map.of("name", signal.name, "hasUndo", false, "harmless", true)
                    : Map.of("name", signal.name, "hasUndo", undo != null);
        }
    }

    /** {@code name} is unique in the service, and has up to 100 letters, digits and {@code ._-}. */
    protected AssentProcess(String name) {
        this(name, 0);
    }

    /** New processes get this version, and {@link ProcessRun#version} tells them from earlier ones. */
    protected AssentProcess(String name, int version) {
        Assert.isTrue(version >= 0, "version: it must not be negative");
        this.name = Processes.checkName("process", name);
        this.version = version;
    }

    /**
     * The function. It runs again from its beginning whenever the process goes on, so it must do all its work, and read all that
     * may change, through {@code run}.
     */
    protected abstract R run(ProcessRun run, I input) throws Exception;

    /** Declares what undoes the work of the transaction that starts the process. It runs last, and may call steps. */
    protected final void declareUndo(Consumer<I> undoStart) {
        undo = Objects.requireNonNull(undoStart, "undoStart");
    }

    /** Declares a signal without an undo. If the process leaves one unused, its outcome is {@code HEURISTIC}. */
    protected final <V> void declareSignal(Signal<V> signal) {
        declareSignal(signal, null);
    }

    /** Declares a signal. Its undo runs if the process rolls back, or does not use it, and gets the input and the value. */
    protected final <V> void declareSignal(Signal<V> signal, BiConsumer<I, V> undoSignal) {
        addSignal(new Declared<>(signal, undoSignal, false));
    }

    /** Declares a signal that needs no undo, such as an approval. An unused one is discarded. */
    protected final <V> void declareHarmlessSignal(Signal<V> signal) {
        addSignal(new Declared<>(signal, null, true));
    }

    private void addSignal(Declared<I, ?> declared) {
        Assert.isNull(signals.putIfAbsent(declared.signal.name, declared),
                () -> "the process " + name + " declares the signal " + declared.signal + " twice");
    }

    /** Starts a process with an id of up to 120 bytes. Only a repetition of the same start may use that id again. */
    public void start(String id, I input) {
        requireBean().start(this, id, input);
    }

    /** Sends a signal, which the process keeps until it waits for it. */
    public <V> void signal(String id, Signal<V> signal, V value) {
        signal(id, signal, value, null);
    }

    /** The same, but signals with one {@code signalId}, such as the number of a payment, count once. */
    public <V> void signal(String id, Signal<V> signal, V value, String signalId) {
        requireBean().signal(this, id, signal, value, signalId);
    }

    /** Rolls the process back. If its function has returned, a request gets {@code TXN_DECIDED}, and a row flags it. */
    public void cancel(String id, String reason) {
        requireBean().cancel(id, reason);
    }

    /** The progress and the result. The error is {@code TXN_NOT_FOUND} unless its start has committed. */
    public ProcessStatus<R> status(String id) {
        return status(id, Duration.ZERO);
    }

    /** The same once the process has ended or needs an operator, or after {@code wait}. It also waits for its start. */
    public ProcessStatus<R> status(String id, Duration wait) {
        return requireBean().fetchStatus(this, id, wait);
    }

    /** Throws unless it is declared. */
    final Declared<I, ?> findSignal(String signal) {
        Declared<I, ?> declared = signals.get(signal);
        Assert.notNull(declared, () -> "the process " + name + " has no signal " + signal + "; it declares " + signals.keySet());
        return declared;
    }

    /** Spring injects the object itself, whatever proxy the application gets. */
    @Autowired
    private void register(ObjectProvider<Processes> provider) {
        processes = provider.getIfAvailable(() -> {
            throw new IllegalStateException("assent.steps.url: the application has processes, so set it to the URL at which the "
                    + "cluster reaches any of its instances, such as https://shop:8443");
        });
        processes.register(this);
    }

    private Processes requireBean() {
        Assert.state(processes != null, () -> "the process " + name + " must be a bean");
        return processes;
    }

    private Type resolveParameter(int position) {
        return GenericTypeResolver.resolveType(AssentProcess.class.getTypeParameters()[position], getClass());
    }
}
