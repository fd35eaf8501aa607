package assent.spring.internal.processes;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Guard;
import assent.client.internal.ErrorTexts;
import assent.client.internal.global.FailedStep;
import assent.spring.internal.steps.StepRunner;
import assent.spring.steps.CallFailedException;
import assent.spring.steps.SignalTimeoutException;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.lang.reflect.Type;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.springframework.util.Assert;

/** One run of a process. It gives the function the outcomes in its journal, and then adds to that. */
public final class Replay {
    private static final Duration RUN_TIME_MAX = Duration.ofSeconds(3);
    private static final Duration SLOT_WAIT_MAX = Duration.ofSeconds(2);

    public final String xid;
    public final int version;
    private final StepRunner runner;
    private final AssentClient client;
    private final String incarnation;
    private final JsonNode body;
    /** One for each connection of the calls' pool. */
    private final Semaphore slots;
    /** With the entries of this run. */
    private final List<JsonNode> journal = new ArrayList<>();
    private final Thread thread = Thread.currentThread();
    private final long startNanos = System.nanoTime();
    private ProcessDeclaration<?, ?> process;
    /** That of the function's next operation. */
    private int position;
    private long clockMs;
    /** The last call, if it has committed and the cluster has not been told so; or null. */
    private Map<String, Object> committed;
    private boolean isCalling;
    private boolean hasSlot;
    private boolean lacksSlot;
    private boolean isStopped;
    /** Why the run has stopped, if the cluster does not know that; or null. */
    private RuntimeException failure;

    /** Ends the run. It is no exception, so that the function's handlers let it pass. */
    private static final class Stop extends Error {
        Stop() {
            super("this run of the process has ended, and a later one will go on. Let this error pass", null, false, false);
        }
    }

    Replay(StepRunner runner, Semaphore slots, String xid, String incarnation, JsonNode body) {
        this.runner = runner;
        this.client = runner.engine.client().failFast(Long.MAX_VALUE);
        this.slots = slots;
        this.xid = xid;
        this.incarnation = incarnation;
        this.body = body;
        this.version = body.path("version").asInt();
        this.clockMs = body.required("startedMs").asLong();
        body.required("journal").forEach(journal::add);
    }

    /**
     * Returns false if the instance has no connection for the next call. After an exception the run is to be repeated.
     *
     * @param declared null if the service has no process of that name
     */
    boolean run(ProcessDeclaration<?, ?> declared) {
        process = declared;
        try {
            String mismatch = Processes.findMismatch(declared, body);
            if (mismatch != null) {
                throw reportChange(mismatch);
            }
            runFunction(declared);
        } catch (Stop e) {
            StepRunner.LOG.log(Level.TRACE, "A run of the process {0} ends at position {1}", xid, position);
        } finally {
            if (hasSlot) {
                slots.release();
            }
            reportCommit();
        }
        if (failure != null) {
            throw failure;
        }
        return !lacksSlot;
    }

    /** Only a decision undoes the process: a refusal, a failed call or the timeout of a wait. Any other error stops it. */
    private <I, R> void runFunction(ProcessDeclaration<I, R> declared) {
        I input = decode("input of the process " + declared.name, declared.inputType, body.get("input"));
        R result;
        try {
            result = declared.function.run(this, input);
        } catch (InterruptedException e) {
            throw stop(new IllegalStateException("the run was interrupted", e));
        } catch (Exception | Error e) {
            Throwable decision =
                    ErrorTexts.findCause(e, Guard.Refusal.class, CallFailedException.class, SignalTimeoutException.class);
            if (decision == null) {
                throw reportError(e);
            }
            requireEnd("throws: " + ErrorTexts.describe(decision));
            advance("end", Map.of("failure", FailedStep.limitMessage(ErrorTexts.describe(decision))));
            return;
        }
        requireEnd("returns");
        advance("end", Map.of("result", requireFit(() ->
                runner.json.encodeValue("result of the process " + declared.name, declared.resultType, result))));
    }

    private void requireEnd(String deed) {
        if (isStopped) {
            throw new Stop();
        } else if (position < journal.size()) {
            throw reportMismatch(deed);
        }
    }

    public Instant now() {
        return Instant.ofEpochMilli(clockMs);
    }

    public <T> T call(String name, Type type, Callable<T> work, CallAttempt.Limits limits) {
        return takeCall(name, type, new ProcessCall(runner, name, limits, type, work));
    }

    /** The step's id stays the same in all attempts, and after a restore. */
    public <T> T callStep(String name, Type type, Callable<T> work, CallAttempt.Limits limits) {
        int round = position == body.path("journal").size() ? body.path("round").asInt() : 0;
        String branch = "step-" + body.path("startId").asText() + "-" + position + "-" + round;
        return takeCall(name, type, new OneStepCall(runner, name, branch, limits, type, work));
    }

    private <T> T takeCall(String name, Type type, CallAttempt attempt) {
        if (!matchEntry("call", Processes.checkName("call", name))) {
            journal.add(runCall(name, attempt));
        }
        JsonNode entry = journal.get(position);
        if (entry.path("outcome").asText().equals("failure")) {
            position++;
            throw new CallFailedException(entry.path("message").asText(), entry.path("refused").asBoolean());
        }
        return takeValue("result", "result of the call " + name, type);
    }

    public <V> V await(String signal, Type type, Map<String, Object> limit) {
        if (!matchEntry("wait", signal)) {
            Map<String, Object> wait = new HashMap<>(limit);
            wait.putAll(requireFit(() -> process.findSignal(signal)).describe());
            beginWait(wait);
        }
        JsonNode entry = journal.get(position);
        clockMs = entry.path("atMs").asLong();
        if (entry.path("outcome").asText().equals("timeout")) {
            position++;
            throw new SignalTimeoutException(signal);
        }
        return takeValue("signal", "value of the signal " + signal, type);
    }

    public void sleep(Map<String, Object> limit) {
        if (!matchEntry("sleep", "")) {
            beginWait(limit);
        }
        clockMs = journal.get(position++).path("atMs").asLong();
    }

    /** Precedes each operation. Returns false beyond the journal. */
    private boolean matchEntry(String kind, String name) {
        if (isStopped) {
            throw new Stop();
        }
        Assert.state(Thread.currentThread() == thread && !isCalling,
                "only the function of a process may call, wait and sleep: neither one of its calls nor another thread");
        if (position == journal.size()) {
            return false;
        }
        JsonNode entry = journal.get(position);
        if (!entry.path("kind").asText().equals(kind) || !entry.path("name").asText().equals(name)) {
            throw reportMismatch("has " + describeOperation(kind, name));
        }
        return true;
    }

    private void beginWait(Map<String, Object> wait) {
        JsonNode response = advance("wait", wait);
        if (!response.hasNonNull("entry")) {
            throw stop(null);
        }
        journal.add(response.get("entry"));
    }

    /** Passes the current entry, which must have this outcome. */
    private <T> T takeValue(String outcome, String what, Type type) {
        JsonNode entry = journal.get(position);
        if (!entry.path("outcome").asText().equals(outcome)) {
            throw reportChange("position " + position + " has the unknown outcome " + entry.path("outcome"));
        }
        T value = decode(what, type, entry.get("value"));
        position++;
        return value;
    }

    /** Returns the call's entry if it has committed. The function learns of a failure from a later run's journal. */
    private JsonNode runCall(String name, CallAttempt attempt) {
        boolean hasAdvanced = journal.size() > body.path("journal").size();
        if (hasAdvanced && System.nanoTime() - startNanos > RUN_TIME_MAX.toNanos()) {
            throw stop(null);
        }
        takeSlot();
        long start = System.nanoTime();
        CallAttempt.End end;
        isCalling = true;
        try {
            end = attempt.run(this::advance);
        } catch (RuntimeException e) { // the function must not take it for a failure of the call
            throw reportError(e);
        } finally {
            isCalling = false;
        }
        runner.meters.recordTime("assent.calls", System.nanoTime() - start, "process", process.name, "name", name, "outcome",
                end != null && end.result() != null ? "success" : end != null && end.isRefused() ? "refusal" : "failure");
        if (end == null) { // the cluster sends the call's query
            throw stop(null);
        } else if (end.result() == null) {
            advance("failed", end.fields());
            throw stop(null);
        }
        committed = end.fields();
        return runner.json.createObject().put("outcome", "result").set("value", end.result());
    }

    /** Runs beyond the size of the pool wait in the cluster, where that costs neither a thread nor an attempt. */
    private void takeSlot() {
        try {
            hasSlot = hasSlot || slots.tryAcquire(SLOT_WAIT_MAX.toNanos(), TimeUnit.NANOSECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        if (!hasSlot) {
            lacksSlot = true;
            throw stop(null);
        }
    }

    private <T> T decode(String what, Type type, JsonNode value) {
        return requireFit(() -> runner.json.decodeValue(what, type, value));
    }

    /** A failure of the check is one that a deployment can correct. */
    private <T> T requireFit(Supplier<T> check) {
        try {
            return check.get();
        } catch (RuntimeException e) {
            throw reportChange("at position " + position + ": " + e.getMessage());
        }
    }

    /** Stops the run unless the cluster accepts the operation. */
    private JsonNode advance(String operation, Map<String, Object> fields) {
        if (isStopped) { // the code of a call has swallowed the stop
            throw new Stop();
        }
        try {
            return post(Map.of(operation, fields));
        } catch (AssentException e) {
            if (e.code().matches("LIMIT|TOO_LARGE|INVALID") && !operation.equals("stop")) {
                throw reportChange(e.getMessage());
            }
            throw stop(e.code().matches("CONFLICT|TXN_DECIDED") ? null : e);
        } catch (RuntimeException e) {
            throw stop(e);
        }
    }

    private JsonNode post(Map<String, Object> operation) {
        Map<String, Object> request = new HashMap<>(operation);
        request.putAll(Map.of("xid", xid, "incarnation", incarnation, "position", journal.size()));
        request.compute("committed", (name, none) -> committed);
        JsonNode response = client.post("/process/advance", request);
        committed = null;
        return response;
    }

    /** Spares the process the wait for the query of a call that has committed. */
    private void reportCommit() {
        try {
            if (committed != null) {
                post(Map.of());
            }
        } catch (AssentException e) {
            StepRunner.LOG.log(Level.DEBUG, "The last call of the process " + xid + " is left to its query", e);
        }
    }

    private Stop reportMismatch(String deed) {
        JsonNode entry = journal.get(position);
        return reportChange("at position " + position + ", the journal has "
                + describeOperation(entry.path("kind").asText(), entry.path("name").asText()) + ", but the code " + deed);
    }

    private Stop reportError(Throwable error) {
        return isStopped ? new Stop() : reportStop("at position " + position + ", the function has raised "
                + ErrorTexts.describeWithClass(error), error);
    }

    private Stop reportChange(String message) {
        return reportStop(message, null);
    }

    /** The process waits for code that fits it. {@code cause} may be null. */
    private Stop reportStop(String message, Throwable cause) {
        StepRunner.LOG.log(Level.ERROR, "The process " + xid + " cannot go on: " + message, cause);
        advance("stop", Map.of("message", FailedStep.limitMessage(message)));
        return stop(null);
    }

    private Stop stop(RuntimeException cause) {
        failure = isStopped ? failure : cause;
        isStopped = true;
        return new Stop();
    }

    private static String describeOperation(String kind, String name) {
        return name.isEmpty() ? "a " + kind : "the " + kind + (kind.equals("wait") ? " for " : " ") + name;
    }
}
