package assent.spring.steps;

import assent.client.SentMessage;
import assent.spring.internal.steps.StepCallbacks;
import assent.spring.internal.steps.StepRunner;
import assent.spring.internal.steps.StepTrial;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Tests steps and their callbacks against the application's database, without a cluster. Add it to a test with
 * {@code @Import(StepTester.class)}.
 *
 * <p>Each method runs the work in a new transaction. All but {@link #check} return the names of the steps that it has called.
 * Every callback is delivered twice, from its stored JSON and on another thread. One that fails causes an
 * {@link AssertionError}. If the work throws, its steps are compensated and the exception is passed on. The outbox only records
 * what the work sends. A transaction that the work opens with {@code REQUIRES_NEW} decides its own steps and messages.
 *
 * <p>The work's requests carry no transaction, so {@link #commit} can run a caller against a mocked service. If a test calls it
 * in another way, as over HTTP, import this class all the same, and let the mock add the header {@code Assent-Begun: false} to
 * its responses. Without that header, a success looks like that of a service that has committed without joining. Outside these
 * methods, a caller that also runs steps of its own service needs a cluster.
 *
 * <p>An application with this bean neither has its URL probed nor prunes its table.
 */
public final class StepTester {
    private final StepRunner runner;
    private final StepCallbacks callbacks;
    /** Null before the first work. */
    private volatile StepTrial lastTrial;

    /** A process that the work has started. Its function does not run. */
    public record StartedProcess(String name, String id, JsonNode input) {
    }

    StepTester(StepRunner runner, StepCallbacks callbacks) {
        this.runner = runner;
        this.callbacks = callbacks;
    }

    /**
     * Throws an {@link AssertionError} unless every rollback of the work restores the value of {@code observe}. The work is
     * rolled back at its end, and then at each step by an early cancel. Finally it commits, which must change the value.
     *
     * @param observe reads the data that the steps change, and returns a new array or a value that has {@code equals}
     * @return the value after the commit
     */
    public <T> T check(Runnable work, Supplier<T> observe) {
        T before = readState(observe);
        List<String> steps = rollBack(work);
        if (steps.isEmpty()) {
            throw new AssertionError("the work has called no step");
        }
        requireState(before, readState(observe), "the compensation of " + String.join(", ", steps));
        for (int i = 0; i < steps.size(); i++) {
            run(work, false, i);
            requireState(before, readState(observe), "an early cancel of the step " + steps.get(i));
        }
        commit(work);
        T after = readState(observe);
        if (Objects.deepEquals(before, after)) {
            throw new AssertionError("the work has committed, and observe sees no change: it would notice no fault");
        }
        return after;
    }

    /** Commits, and delivers the confirms. */
    public List<String> commit(Runnable work) {
        return run(work, true, StepTrial.NO_STEP);
    }

    /** Rolls back, and delivers the compensations in reverse order. */
    public List<String> rollBack(Runnable work) {
        return run(work, false, StepTrial.NO_STEP);
    }

    /** Delivers the compensation of the first step before that step begins, as after a timeout. The step is then refused. */
    public List<String> cancelEarly(Runnable work) {
        return run(work, false, 0);
    }

    /** The messages and sagas that the last work, with its steps and callbacks, would have sent through the outbox. */
    public List<SentMessage> listMessages() {
        return listRows().filter(row -> !row.url().startsWith("process:")).toList();
    }

    /** The processes that the last work would have started. */
    public List<StartedProcess> listStarts() {
        return listRows().filter(row -> row.url().equals("process:start")).map(SentMessage::payload)
                .map(start -> new StartedProcess(start.path("name").asText(), start.path("xid").asText(), start.path("input")))
                .toList();
    }

    private Stream<SentMessage> listRows() {
        return lastTrial == null ? Stream.empty() : lastTrial.listRows().stream();
    }

    /** A transaction of the test itself would show its snapshot, and the entities that it has loaded. */
    private <T> T readState(Supplier<T> observe) {
        return createTemplate(TransactionDefinition.PROPAGATION_NOT_SUPPORTED).execute(status -> observe.get());
    }

    private static void requireState(Object expected, Object found, String event) {
        if (!Objects.deepEquals(expected, found)) {
            throw new AssertionError("after " + event + ", the state is " + describeState(found) + " instead of "
                    + describeState(expected));
        }
    }

    private static String describeState(Object state) {
        String list = Arrays.deepToString(new Object[] {state});
        return list.substring(1, list.length() - 1);
    }

    private TransactionTemplate createTemplate(int propagation) {
        TransactionTemplate template = new TransactionTemplate(runner.findManager());
        template.setPropagationBehavior(propagation);
        return template;
    }

    /** {@code early} is the position of the step whose compensation precedes it. */
    private List<String> run(Runnable work, boolean commits, int early) {
        StepTrial trial = new StepTrial(runner, callbacks, early);
        lastTrial = trial;
        trial.run(createTemplate(TransactionDefinition.PROPAGATION_REQUIRES_NEW), work, commits);
        return trial.listSteps();
    }
}
