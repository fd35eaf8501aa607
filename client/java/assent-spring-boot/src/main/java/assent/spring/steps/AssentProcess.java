package assent.spring.steps;

import assent.spring.internal.processes.CallAttempt;
import assent.spring.internal.processes.ProcessDeclaration;
import assent.spring.internal.processes.Processes;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.annotation.Autowired;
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
 * and only if that transaction commits. That needs the property {@code assent.outbox-resource}. Otherwise they send a request to
 * the cluster, and throw {@link assent.client.AssentException} if it is refused. A step cannot call them, because its
 * compensation could not undo that.
 *
 * <p>The calls use the primary data source and its JDBC or JPA transaction manager. An instance runs as many processes at once as
 * its HikariCP pool has connections, or ten with another pool. The others wait in the cluster.
 *
 * <p>An undo runs in a transaction of its own, which commits once, and may call steps and listed services. It is repeated until
 * it succeeds, and {@link CurrentStep#id} is an idempotency key for another system. The function and the undos get the tenant,
 * the locale and the time zone of the start.
 *
 * <p>The input, the results and the values of signals are stored as JSON like the arguments of a step, with at most 64 KiB each.
 * A value that JSON would change is refused.
 *
 * @param <I> the type of the input, such as a record
 * @param <R> that of the result, or {@code Void}
 */
public abstract class AssentProcess<I, R> {
    private final ProcessDeclaration<I, R> declaration;
    private Processes processes;

    /** {@code name} is unique in the service, and has up to 100 letters, digits and {@code ._-}. */
    protected AssentProcess(String name) {
        this(name, 0);
    }

    /** New processes get this version, and {@link ProcessRun#version} tells them from earlier ones. */
    @SuppressWarnings("this-escape")
    protected AssentProcess(String name, int version) {
        declaration = new ProcessDeclaration<>(name, version, getClass(),
                (replay, input) -> run(new ProcessRun(replay, new CallAttempt.Limits(null, null)), input));
    }

    /**
     * The function. It runs again from its beginning whenever the process goes on, so it must do all its work, and read all that
     * may change, through {@code run}.
     */
    protected abstract R run(ProcessRun run, I input) throws Exception;

    /** Declares what undoes the work of the transaction that starts the process. It runs last, and may call steps. */
    protected final void declareUndo(Consumer<I> undoStart) {
        declaration.undo = Objects.requireNonNull(undoStart, "undoStart");
    }

    /** Declares a signal without an undo. If the process leaves one unused, its outcome is {@code HEURISTIC}. */
    protected final <V> void declareSignal(Signal<V> signal) {
        declareSignal(signal, null);
    }

    /** Declares a signal. Its undo runs if the process rolls back, or does not use it, and gets the input and the value. */
    protected final <V> void declareSignal(Signal<V> signal, BiConsumer<I, V> undoSignal) {
        declaration.addSignal(new ProcessDeclaration.DeclaredSignal<>(signal.name, signal.type, undoSignal, false));
    }

    /** Declares a signal that needs no undo, such as an approval. An unused one is discarded. */
    protected final <V> void declareHarmlessSignal(Signal<V> signal) {
        declaration.addSignal(new ProcessDeclaration.DeclaredSignal<>(signal.name, signal.type, null, true));
    }

    /** Starts a process with an id of up to 120 bytes. Only a repetition of the same start may use that id again. */
    public void start(String id, I input) {
        start(id, input, new StartOptions());
    }

    /** The same with options, such as that it takes over the steps of the thread's transaction. */
    public void start(String id, I input, StartOptions options) {
        requireBean().start(declaration, id, input, options.businessKey, options.takesSteps);
    }

    /** Sends a signal, which the process keeps until it waits for it. */
    public <V> void signal(String id, Signal<V> signal, V value) {
        signal(id, signal, value, null);
    }

    /** The same, but signals with one {@code signalId}, such as the number of a payment, count once. */
    public <V> void signal(String id, Signal<V> signal, V value, String signalId) {
        requireBean().signal(declaration, id, signal.name, value, signalId);
    }

    /** Rolls the process back. If it is too late for that, a request gets {@code TXN_DECIDED}, and a row flags it. */
    public void cancel(String id, String reason) {
        requireBean().cancel(id, reason);
    }

    /** The progress and the result. The error is {@code TXN_NOT_FOUND} unless its start has committed. */
    public ProcessStatus<R> status(String id) {
        return status(id, Duration.ZERO);
    }

    /** The same once the process has ended or needs an operator, or after {@code wait}. It also waits for its start. */
    public ProcessStatus<R> status(String id, Duration wait) {
        return requireBean().fetchStatus(declaration, id, wait);
    }

    /** The processes of this name that the cluster still has, the oldest first. The stream reads them in pages. */
    public Stream<ListedProcess> list(ProcessFilter filter) {
        return requireBean().queries.list(declaration, filter.parameters);
    }

    /**
     * Replays each open process of this name with this application's code, and returns those that would stop. It has no effect,
     * and runs no call. Use it in a test or a release pipeline, before the deployment.
     */
    public List<ProcessStop> check() {
        return requireBean().queries.check(declaration);
    }

    /** Spring injects the object itself, whatever proxy the application gets. */
    @Autowired
    private void register(ObjectProvider<Processes> provider) {
        processes = provider.getIfAvailable(() -> {
            throw new IllegalStateException("assent.steps.url: the application has processes, so set it to the URL at which the "
                    + "cluster reaches any of its instances, such as https://shop:8443");
        });
        processes.register(declaration);
    }

    private Processes requireBean() {
        Assert.state(processes != null, () -> "the process " + declaration.name + " must be a bean");
        return processes;
    }
}
