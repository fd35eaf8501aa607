package assent.spring.steps;

import assent.client.Call;
import assent.client.Guard;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Supplier;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Tests steps and their callbacks against the application's database, without a cluster. Add it to a test with
 * {@code @Import(StepTester.class)}.
 *
 * <p>Each method runs the work in a new transaction. All but {@link #check} return the names of the steps that it has called.
 * Every callback is delivered twice, from its stored JSON and on another thread. One that fails causes an
 * {@link AssertionError}. If the work throws, its steps are compensated and the exception is passed on.
 */
public final class StepTester {
    private static final int NO_STEP = -1;

    private final StepRunner runner;
    private final StepCallbacks callbacks;

    /** What the cluster stores of a step. */
    private record Branch(String xid, String name, String step, boolean confirms, ObjectNode body) {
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
        return run(work, true, NO_STEP);
    }

    /** Rolls back, and delivers the compensations in reverse order. */
    public List<String> rollBack(Runnable work) {
        return run(work, false, NO_STEP);
    }

    /** Delivers the compensation of the first step before that step begins, as after a timeout. The step is then refused. */
    public List<String> cancelEarly(Runnable work) {
        return run(work, false, 0);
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
        List<Branch> branches = new ArrayList<>();
        String xid = "test-" + UUID.randomUUID();
        boolean committed = false;
        try {
            createTemplate(TransactionDefinition.PROPAGATION_REQUIRES_NEW).executeWithoutResult(status -> {
                runner.transactions.simulate((path, fields) -> store(xid, branches, fields, early));
                work.run();
                if (!commits) {
                    status.setRollbackOnly();
                }
            });
            committed = commits;
        } catch (RuntimeException e) {
            if (early == NO_STEP || branches.size() <= early) {
                throw e;
            }
        } finally {
            for (int i = 0; i < branches.size(); i++) {
                Branch branch = branches.get(committed ? i : branches.size() - 1 - i);
                if (!committed || branch.confirms) {
                    deliver(branch, committed ? "confirm" : "cancel");
                }
            }
        }
        return branches.stream().map(Branch::step).toList();
    }

    private JsonNode store(String xid, List<Branch> branches, Map<String, Object> fields, int early) {
        String name = (String) fields.get("branch");
        if (fields.get("result") instanceof JsonNode result) {
            branches.stream().filter(branch -> branch.name.equals(name))
                    .forEach(branch -> branch.body.put("resultKind", "JSON").set("result", result));
        } else {
            Branch branch = new Branch(xid, name, (String) fields.get("step"), fields.containsKey("confirmUrl"),
                    runner.json.createObject().put("resultKind", "UNKNOWN").set("payload", (JsonNode) fields.get("payload")));
            branches.add(branch);
            if (branches.size() - 1 == early) {
                deliver(branch, "cancel");
            }
        }
        return runner.json.createObject().put("xid", xid);
    }

    private void deliver(Branch branch, String op) {
        Call call = Call.of(Map.of("Assent-Xid", branch.xid, "Assent-Branch", branch.name, "Assent-Op", op)::get);
        try {
            CompletableFuture.runAsync(() -> {
                try {
                    for (int i = 0; i < 2; i++) {
                        Guard.Verdict verdict = callbacks.run(branch.step, call, branch.body).verdict();
                        if (!verdict.isSuccess()) {
                            throw new IllegalStateException("the guard's verdict is " + verdict);
                        }
                    }
                } catch (Throwable e) {
                    throw new CompletionException(e);
                }
            }, task -> new Thread(task, "assent-step-tester").start()).join();
        } catch (CompletionException e) {
            throw new AssertionError("the " + op + " of the step " + branch.step + " has failed: " + e.getCause(), e.getCause());
        }
    }
}
