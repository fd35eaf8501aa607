package assent.spring.steps;

import assent.spring.internal.processes.CallAttempt;
import assent.spring.internal.processes.Replay;
import java.lang.reflect.Type;
import java.time.Duration;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.stream.Stream;
import org.springframework.core.ParameterizedTypeReference;
import org.springframework.util.Assert;

/**
 * The operations of a process's function. Each has a position in the journal, and a later run gets its recorded outcome. When the
 * function cannot go on, an operation ends the run with an {@link Error}, which the function must let pass. A
 * {@code finally} block therefore runs at the end of each run.
 */
public final class ProcessRun {
    private final Replay replay;
    private final CallAttempt.Limits limits;

    /** The code of a call without a result. */
    @FunctionalInterface
    public interface Work {
        void run() throws Exception;
    }

    ProcessRun(Replay replay, CallAttempt.Limits limits) {
        this.replay = replay;
        this.limits = limits;
    }

    /** The id with which the process was started. */
    public String id() {
        return replay.xid;
    }

    /** The version that its declaration had at that time, or at its last restart. */
    public int version() {
        return replay.version;
    }

    /** The end of the last wait or sleep, or else the start. It is the same in every run. */
    public Instant now() {
        return replay.now();
    }

    /**
     * Runs the work in a new transaction, whose steps are compensated if the process rolls back. The call fails at once if
     * the work throws {@link assent.client.Guard.Refusal}, also as a cause, or if a step of any service does. After any other
     * exception its steps are compensated, and it is repeated. {@code @Transactional} methods join its transaction.
     *
     * @param name identifies the call in the journal
     * @throws CallFailedException after a refusal, or at the limit of {@link #withRetryLimit}
     */
    public void call(String name, Work work) {
        call(name, Void.class, () -> {
            work.run();
            return null;
        });
    }

    /** The same with a result, which the function gets from its stored JSON. */
    public <T> T call(String name, Class<T> type, Callable<T> work) {
        return replay.call(name, type, work, limits);
    }

    /** The same for a generic type, such as {@code List<String>}. */
    public <T> T call(String name, ParameterizedTypeReference<T> type, Callable<T> work) {
        return replay.call(name, type.getType(), work, limits);
    }

    /**
     * Calls one step, such as a charge at a payment provider. All attempts have the same {@link CurrentStep#id} and the
     * arguments of the first, and nothing is compensated between them. It fails and is repeated like {@link #call}.
     *
     * @param step code that calls exactly one {@link SagaStep} or {@link TccStep}, and does nothing else
     */
    public void step(String name, Work step) {
        step(name, Void.class, () -> {
            step.run();
            return null;
        });
    }

    /** The same with the step's result, which the function gets from its stored JSON. */
    public <T> T step(String name, Class<T> type, Callable<T> step) {
        return replay.callStep(name, type, step, limits);
    }

    /** The same for a generic type, such as {@code List<String>}. */
    public <T> T step(String name, ParameterizedTypeReference<T> type, Callable<T> step) {
        return replay.callStep(name, type.getType(), step, limits);
    }

    /** The same run, in which each attempt of a call has this timeout in place of {@code assent.transaction-timeout}. */
    public ProcessRun withTimeout(Duration timeout) {
        Assert.isTrue(timeout.toMillis() > 0, "timeout: it must be positive");
        return new ProcessRun(replay, new CallAttempt.Limits(timeout, limits.retry()));
    }

    /** The same run, in which a failing call is repeated only for this long, and not until it succeeds. */
    public ProcessRun withRetryLimit(Duration limit) {
        Assert.isTrue(!limit.isNegative(), "limit: it must not be negative");
        return new ProcessRun(replay, new CallAttempt.Limits(limits.timeout(), limit));
    }

    /** Returns the value of the oldest unused signal of this name, however long that takes. */
    public <V> V await(Signal<V> signal) {
        return awaitAny(signal).valueOf(signal);
    }

    /** The same, but it throws {@link SignalTimeoutException} after the timeout. */
    public <V> V await(Signal<V> signal, Duration timeout) {
        return awaitAny(timeout, signal).valueOf(signal);
    }

    /** The same, but it throws when the wall clock shows that time. */
    public <V> V await(Signal<V> signal, Instant limit) {
        return awaitAny(limit, signal).valueOf(signal);
    }

    /** Returns the oldest unused one of up to 16 signals, however long that takes. */
    public ReceivedSignal awaitAny(Signal<?>... signals) {
        return receive(signals, Map.of());
    }

    /** The same, but it throws {@link SignalTimeoutException} after the timeout. */
    public ReceivedSignal awaitAny(Duration timeout, Signal<?>... signals) {
        return receive(signals, describeTimeout(timeout));
    }

    /** The same, but it throws when the wall clock shows that time. */
    public ReceivedSignal awaitAny(Instant limit, Signal<?>... signals) {
        return receive(signals, describeDate(limit));
    }

    public void sleep(Duration duration) {
        replay.sleep(describeTimeout(duration));
    }

    /** Sleeps until the wall clock shows that time. */
    public void sleepUntil(Instant time) {
        replay.sleep(describeDate(time));
    }

    /** Makes the work so far final: its confirms run, and a later rollback of the process goes back only to here. */
    public void commit() {
        replay.commit(true);
    }

    /** The same, and the process can no longer be cancelled. A failure that the function does not catch then stops it. */
    public void commitIrrevocably() {
        replay.commit(false);
    }

    /**
     * Commits, and begins the function again with this input, the same id, the declared version and an empty journal. It does not
     * return, so write {@code return run.restart(input)}.
     */
    public <R> R restart(Object input) {
        throw replay.restart(input);
    }

    private ReceivedSignal receive(Signal<?>[] signals, Map<String, Object> limit) {
        Assert.notEmpty(signals, "signals: a wait needs at least one");
        Map<String, Type> types = new LinkedHashMap<>();
        Stream.of(signals).forEach(signal -> types.put(signal.name, signal.type));
        return replay.await(types, limit);
    }

    private static Map<String, Object> describeDate(Instant time) {
        return Map.of("untilMs", Math.max(1, time.toEpochMilli()));
    }

    /** A duration that is computed from a date may have passed. */
    private static Map<String, Object> describeTimeout(Duration timeout) {
        return Map.of("timeoutMs", Math.max(1, timeout.toMillis()));
    }
}
