package assent.spring.steps;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.internal.global.FailedStep;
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
import java.util.function.Supplier;
import org.springframework.util.Assert;

/** One run of a process. It gives the function the outcomes in its journal, and then adds to that. */
final class Replay {
    private static final Duration RUN_TIME_MAX = Duration.ofSeconds(3);

    final String xid;
    final int version;
    private final StepRunner runner;
    private final AssentClient client;
    private final String incarnation;
    private final JsonNode body;
    /** With the entries of this run. */
    private final List<JsonNode> journal = new ArrayList<>();
    private final Thread thread = Thread.currentThread();
    private final long startNanos = System.nanoTime();
    private AssentProcess<?, ?> process;
    /** That of the function's next operation. */
    private int position;
    private long clockMs;
    /** The last call, if it has committed and the cluster has not been told so; or null. */
    private Map<String, Object> committed;
    private boolean isCalling;
    private boolean isStopped;
    /** Why the run has stopped, if the cluster does not know that; or null. */
    private RuntimeException failure;

    /** Ends the run. It is no exception, so that the function's handlers let it pass. */
    private static final class Stop extends Error {
        Stop() {
            super("this run of the process has ended, and a later one will go on. Let this error pass", null, false, false);
        }
    }

    Replay(StepRunner runner, String xid, String incarnation, JsonNode body) {
        this.runner = runner;
        this.client = runner.engine.client().failFast(Long.MAX_VALUE);
        this.xid = xid;
        this.incarnation = incarnation;
        this.body = body;
        this.version = body.path("version").asInt();
        this.clockMs = body.required("startedMs").asLong();
        body.required("journal").forEach(journal::add);
    }

    /** {@code declared} is null if the service has no process of that name. After an exception the run is to be repeated. */
    void run(AssentProcess<?, ?> declared) {
        process = declared;
        try {
            if (declared == null) {
                throw reportChange("this service has no process " + body.path("name").asText());
            }
            runFunction(declared);
        } catch (Stop e) {
            StepRunner.LOG.log(Level.TRACE, "A run of the process {0} ends at position {1}", xid, position);
        } finally {
            reportCommit();
        }
        if (failure != null) {
            throw failure;
        }
    }

    /** An error of the JVM, or its shutdown, is no reason to undo the process. Nor is a result that cannot be stored. */
    private <I, R> void runFunction(AssentProcess<I, R> declared) {
        I input = decode("input of the process " + declared.name, declared.inputType, body.get("input"));
        R result;
        try {
            result = declared.run(new ProcessRun(this, new ProcessCall.Limits(null, null)), input);
        } catch (InterruptedException e) {
            throw stop(new IllegalStateException("the run was interrupted", e));
        } catch (Exception e) {
            boolean isExpected = isStopped || e instanceof CallFailedException || e instanceof SignalTimeoutException
                    || ProcessCall.findRefusal(e) != null;
            StepRunner.LOG.log(isExpected ? Level.DEBUG : Level.WARNING, "The function of the process " + xid + " has thrown", e);
            requireEnd("throws: " + ProcessCall.describeError(e));
            advance("end", Map.of("failure", ProcessCall.describeError(e)));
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

    Instant now() {
        return Instant.ofEpochMilli(clockMs);
    }

    <T> T call(String name, Type type, Callable<T> work, ProcessCall.Limits limits) {
        if (!matchEntry("call", Processes.checkName("call", name))) {
            journal.add(runCall(name, type, work, limits));
        }
        JsonNode entry = journal.get(position);
        if (entry.path("outcome").asText().equals("failure")) {
            position++;
            throw new CallFailedException(entry.path("message").asText(), entry.path("refused").asBoolean());
        }
        return takeValue("result", "result of the call " + name, type);
    }

    <V> V await(Signal<V> signal, Map<String, Object> limit) {
        if (!matchEntry("wait", signal.name)) {
            Map<String, Object> wait = new HashMap<>(limit);
            wait.putAll(Map.of("name", signal.name, "hasUndo", requireFit(() -> process.findSignal(signal.name)).undo() != null));
            beginWait(wait);
        }
        JsonNode entry = journal.get(position);
        clockMs = entry.path("atMs").asLong();
        if (entry.path("outcome").asText().equals("timeout")) {
            position++;
            throw new SignalTimeoutException(signal.name);
        }
        return takeValue("signal", "value of the signal " + signal, signal.type);
    }

    void sleep(Map<String, Object> limit) {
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
    private <T> JsonNode runCall(String name, Type type, Callable<T> work, ProcessCall.Limits limits) {
        boolean hasAdvanced = journal.size() > body.path("journal").size();
        if (hasAdvanced && System.nanoTime() - startNanos > RUN_TIME_MAX.toNanos()) {
            throw stop(null);
        }
        ProcessCall call;
        try {
            call = ProcessCall.prepare(runner, name, limits);
        } catch (RuntimeException e) {
            throw stop(e);
        }
        JsonNode begun = advance("call", call.describeBegin());
        isCalling = true;
        try {
            call.run(begun.path("incarnation").asText(), type, work);
        } finally {
            isCalling = false;
        }
        switch (call.proof()) {
            case COMMITTED -> committed = call.describeCommit();
            case ROLLED_BACK -> {
                advance("failed", call.describeFailure());
                throw stop(null);
            }
            default -> throw stop(null); // the cluster sends the call's query
        }
        return runner.json.createObject().put("outcome", "result").set("value", call.result());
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
        try {
            return post(Map.of(operation, fields));
        } catch (AssentException e) {
            String message = FailedStep.limitMessage(e.getMessage());
            if (e.code().equals("LIMIT") && !operation.equals("stop") && !fields.containsKey("failure")) {
                advance("end", Map.of("failure", message));
            } else if (e.code().equals("INVALID") && !operation.equals("stop")) {
                throw reportChange(message);
            }
            throw stop(e.code().matches("LIMIT|CONFLICT|TXN_DECIDED") ? null : e);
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

    /** The process waits for code that fits it. */
    private Stop reportChange(String message) {
        StepRunner.LOG.log(Level.ERROR, "The process {0} cannot go on: {1}", xid, message);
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
