package assent.spring.internal.steps;

import assent.client.Call;
import assent.client.Guard;
import assent.client.SentMessage;
import assent.client.internal.Synchronizations;
import assent.client.internal.global.Simulation;
import assent.spring.steps.StepTester;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.BiFunction;
import org.springframework.core.Ordered;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** One run of a {@link StepTester}'s work. It delivers the callbacks of its steps, and collects the rows of its outbox. */
public final class StepTrial implements Simulation {
    public static final int NO_STEP = -1;

    private final StepRunner runner;
    private final StepCallbacks callbacks;
    /** The position of the step whose compensation precedes it. */
    private final int early;
    private final List<Branch> branches = new ArrayList<>();
    /** Those whose local transactions have committed. */
    private final List<Row> rows = new CopyOnWriteArrayList<>();
    /** That of the work itself, which is the first to be adopted. */
    private String outermostXid;
    /** Of a callback that has followed an inner transaction, where Spring would only log it; or null. */
    private AssertionError innerFailure;

    /** What the cluster stores of a step. */
    private record Branch(String xid, String name, String step, boolean confirms, ObjectNode body) {
    }

    public StepTrial(StepRunner runner, StepCallbacks callbacks, int early) {
        this.runner = runner;
        this.callbacks = callbacks;
        this.early = early;
    }

    public void run(TransactionTemplate template, Runnable work, boolean commits) {
        boolean committed = false;
        try {
            ScopedValue.where(CURRENT, this).run(() -> template.executeWithoutResult(status -> {
                runner.engine.prepareCall(false);
                work.run();
                if (!commits) {
                    status.setRollbackOnly();
                }
            }));
            committed = commits;
        } catch (RuntimeException e) {
            if (early == NO_STEP || branches.size() <= early) {
                throw e;
            }
        } finally {
            endTransaction(outermostXid, committed);
        }
        if (innerFailure != null) {
            throw innerFailure;
        }
    }

    public List<String> listSteps() {
        return branches.stream().map(Branch::step).toList();
    }

    public List<SentMessage> listRows() {
        return rows.stream().map(row -> row.message).toList();
    }

    @Override
    public BiFunction<String, Map<String, Object>, JsonNode> adoptTransaction() {
        String xid = "test-" + UUID.randomUUID();
        if (outermostXid == null) {
            outermostXid = xid;
        } else {
            Synchronizations.runAfterCompletion(Ordered.LOWEST_PRECEDENCE, status -> {
                try {
                    endTransaction(xid, status == TransactionSynchronization.STATUS_COMMITTED);
                } catch (AssertionError e) {
                    innerFailure = e;
                }
            });
        }
        return (path, fields) -> store(xid, fields);
    }

    @Override
    public void recordRow(SentMessage message, String parent) {
        TransactionSynchronizationManager.registerSynchronization(new Row(message, parent));
    }

    private void endTransaction(String xid, boolean committed) {
        List<Branch> own = branches.stream().filter(branch -> branch.xid.equals(xid)).toList();
        if (committed) {
            own.stream().filter(Branch::confirms).forEach(branch -> deliver(branch, "confirm"));
        } else {
            own.reversed().forEach(branch -> deliver(branch, "cancel"));
            rows.removeIf(row -> row.parent != null && row.parent.equals(xid));
        }
    }

    private JsonNode store(String xid, Map<String, Object> fields) {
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
            }, task -> new Thread(() -> ScopedValue.where(CURRENT, this).run(task), "assent-step-tester").start()).join();
        } catch (CompletionException e) {
            throw new AssertionError("the " + op + " of the step " + branch.step + " has failed: " + e.getCause(), e.getCause());
        }
    }

    /** It follows its local transaction, as a row in the database would. */
    private final class Row implements TransactionSynchronization {
        private final SentMessage message;
        private final String parent;
        private final Set<Object> laterSavepoints = Collections.newSetFromMap(new IdentityHashMap<>());
        private boolean isUndone;

        Row(SentMessage message, String parent) {
            this.message = message;
            this.parent = parent;
        }

        @Override
        public void savepoint(Object savepoint) {
            laterSavepoints.add(savepoint);
        }

        @Override
        public void savepointRollback(Object savepoint) {
            isUndone |= !laterSavepoints.contains(savepoint);
        }

        @Override
        public void afterCompletion(int status) {
            if (status == STATUS_COMMITTED && !isUndone) {
                rows.add(this);
            }
        }
    }
}
