package assent.spring.internal.processes;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Guard;
import assent.client.internal.ErrorTexts;
import assent.client.internal.global.FailedStep;
import assent.spring.internal.steps.StepRunner;
import assent.spring.steps.CallFailedException;
import assent.spring.steps.ReceivedSignal;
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
import java.util.Set;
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
    /** One for each connection of the calls' pool. Null in a check. */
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
    /** Null unless the process cannot go on with this code. */
    private String stopMessage;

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

    /** Replays the journal of this state without any effect. Returns why the process would stop, or null. */
    static String check(StepRunner runner, ProcessDeclaration<?, ?> declared, JsonNode state) {
        Replay replay = new Replay(runner, null, state.path("xid").asText(), "", state);
        replay.run(declared);
        return replay.stopMessage;
    }

    private boolean isCheck() {
        return slots == null;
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
        } else if (findEntry() != null) {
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
        if (!matchEntry("call", Set.of(Processes.checkName("call", name)))) {
            journal.add(runCall(name, attempt));
        }
        JsonNode entry = journal.get(position);
        if (entry.path("outcome").asText().equals("failure")) {
            position++;
            throw new CallFailedException(entry.path("message").asText(), entry.path("refused").asBoolean());
        }
        return takeValue("result", "result of the call " + name, type);
    }

    /** {@code signals} has the types of their values by their names. */
    public ReceivedSignal await(Map<String, Type> signals, Map<String, Object> limit) {
        if (!matchEntry("wait", signals.keySet())) {
            List<Map<String, Object>> declared =
                    requireFit(() -> signals.keySet().stream().map(name -> process.findSignal(name).describe()).toList());
            Map<String, Object> wait = new HashMap<>(limit);
            wait.putAll(declared.size() == 1 ? declared.getFirst() : Map.of("any", declared));
            addEntry("wait", wait);
        }
        JsonNode entry = journal.get(position);
        String name = entry.path("name").asText();
        clockMs = entry.path("atMs").asLong();
        if (entry.path("outcome").asText().equals("timeout")) {
            position++;
            throw new SignalTimeoutException(String.join(" or ", signals.keySet()));
        }
        return new ReceivedSignal(name, takeValue("signal", "value of the signal " + name, signals.get(name)));
    }

    public void sleep(Map<String, Object> limit) {
        if (!matchEntry("sleep", Set.of(""))) {
            addEntry("wait", limit);
        }
        clockMs = journal.get(position++).path("atMs").asLong();
    }

    public void commit(boolean isCancellable) {
        if (!matchEntry("commit", Set.of(""))) {
            addEntry("commit", Map.of("cancellable", isCancellable));
        }
        position++;
    }

    /** Returns the error that ends the run. */
    public Error restart(Object input) {
        matchEntry("restart", Set.of("")); // no journal has such an entry
        JsonNode encoded =
                requireFit(() -> runner.json.encodeValue("input of the process " + process.name, process.inputType, input));
        advance("restart", Map.of("input", encoded, "version", process.version));
        return stop(null);
    }

    /** Precedes each operation. Returns false beyond the journal. */
    private boolean matchEntry(String kind, Set<String> names) {
        if (isStopped) {
            throw new Stop();
        }
        Assert.state(Thread.currentThread() == thread && !isCalling,
                "only the function of a process may call, wait and sleep: neither one of its calls nor another thread");
        JsonNode entry = findEntry();
        if (entry != null && !(entry.path("kind").asText().equals(kind) && names.contains(entry.path("name").asText()))) {
            throw reportMismatch("has " + describeOperation(kind, String.join(" or ", names)));
        }
        return position < journal.size();
    }

    /** What the next operation must match, or null. A check has no cluster to compare it with the open wait. */
    private JsonNode findEntry() {
        return position < journal.size() ? journal.get(position)
                : isCheck() && body.at("/current/kind").asText().matches("wait|sleep") ? body.get("current") : null;
    }

    /** The run ends unless the operation has its outcome at once. */
    private void addEntry(String operation, Map<String, Object> fields) {
        JsonNode response = advance(operation, fields);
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
        if (isCheck() || hasAdvanced && System.nanoTime() - startNanos > RUN_TIME_MAX.toNanos()) {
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
        if (isStopped || isCheck()) { // the code of a call may have swallowed the stop
            throw stop(null);
        }
        try {
            return post(Map.of(operation, fields));
        } catch (AssentException e) {
            if (e.code().matches("LIMIT|TOO_LARGE|INVALID") && !operation.equals("stop")) {
                throw reportChange(e.getMessage());
            }
            throw stop(e.code().matches("CONFLICT|TXN_DECIDED|TXN_NOT_FOUND") ? null : e);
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
        JsonNode entry = findEntry();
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
        stopMessage = isStopped ? stopMessage : message;
        StepRunner.LOG.log(isCheck() ? Level.DEBUG : Level.ERROR, "The process " + xid + " cannot go on: " + message, cause);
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
