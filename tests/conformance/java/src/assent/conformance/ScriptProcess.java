package assent.conformance;

import assent.client.Guard;
import assent.spring.steps.AssentProcess;
import assent.spring.steps.CallFailedException;
import assent.spring.steps.ProcessRun;
import assent.spring.steps.ReceivedSignal;
import assent.spring.steps.Signal;
import assent.spring.steps.SignalTimeoutException;
import assent.spring.steps.StartOptions;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import org.springframework.beans.factory.ObjectProvider;

/** The process of the {@link Service}. */
class ScriptProcess extends AssentProcess<ScriptProcess.Input, List<String>> {
    private static final boolean HAS_CHANGED = "1".equals(System.getenv("CHANGED_CODE"));

    private final Journal journal;
    private final ObjectProvider<Service> service;

    @JsonIgnoreProperties("retired")
    @JsonInclude(JsonInclude.Include.NON_NULL)
    record Input(String id, List<JsonNode> script, List<JsonNode> undoActions) {
    }

    ScriptProcess(Journal journal, ObjectProvider<Service> service) {
        super("script", 1);
        this.journal = journal;
        this.service = service;
        declareUndo(input -> {
            journal.record(input.id, "unstart");
            service.getObject().runActions(input.undoActions == null ? List.of() : input.undoActions);
        });
        declareSignal(Signal.of("paid", String.class), (input, value) -> journal.record(input.id, "refund:" + value));
        declareHarmlessSignal(Signal.of("nudge", String.class));
        declareSignal(Signal.of("approval", String.class));
    }

    void runCommand(String verb, JsonNode command) {
        String xid = command.path("xid").asText();
        switch (verb) {
            case "start" -> {
                StartOptions options =
                        command.path("takeSteps").asBoolean() ? new StartOptions().takeSteps() : new StartOptions();
                start(xid, Service.JSON.convertValue(command.get("input"), Input.class),
                        command.has("businessKey") ? options.businessKey(command.get("businessKey").asText()) : options);
            }
            case "signal" -> signal(xid, findSignal(command), command.path("value").textValue(),
                    command.path("signalId").textValue());
            default -> cancel(xid, "the test cancels it");
        }
    }

    @Override
    protected List<String> run(ProcessRun run, Input input) {
        List<String> texts = new ArrayList<>();
        for (JsonNode operation : input.script) {
            try {
                texts.add(runOperation(run, input.id, operation));
            } catch (Throwable e) {
                if (operation.path("swallow").asBoolean()) {
                    texts.add("swallowed");
                } else if (operation.path("catch").asBoolean() && e instanceof CallFailedException) {
                    texts.add("failed");
                } else if (operation.path("catch").asBoolean() && e instanceof SignalTimeoutException) {
                    texts.add("timeout");
                } else {
                    throw e;
                }
            }
        }
        return texts;
    }

    private String runOperation(ProcessRun run, String id, JsonNode operation) {
        return switch (operation.path("op").asText()) {
            case "call" -> runCall(run, id, operation);
            case "step" -> Objects.requireNonNullElse(limitRun(run, operation).step(operation.path("name").asText(), String.class,
                    () -> service.getObject().runStep(operation.get("action"))), "stepped");
            case "refuse" -> throw new Guard.Refusal("the process was told to refuse");
            case "wait" -> (String) awaitAny(run, operation, findSignal(operation)).value();
            case "waitAny" -> {
                ReceivedSignal received = awaitAny(run, operation, operation.path("names").valueStream()
                        .map(name -> Signal.of(name.asText(), String.class)).toArray(Signal<?>[]::new));
                yield received.name() + ":" + received.value();
            }
            case "commit" -> {
                if (operation.path("cancellable").asBoolean(true)) {
                    run.commit();
                } else {
                    run.commitIrrevocably();
                }
                yield "committed";
            }
            case "restart" -> run.restart(new Input(id, operation.path("script").valueStream().toList(), null));
            case "sleep" -> {
                if (operation.has("untilMs")) {
                    run.sleepUntil(Instant.ofEpochMilli(operation.get("untilMs").asLong()));
                } else {
                    run.sleep(readDuration(operation, "ms"));
                }
                yield "slept";
            }
            default -> throw new IllegalStateException("the process was told to throw");
        };
    }

    private static ReceivedSignal awaitAny(ProcessRun run, JsonNode operation, Signal<?>... signals) {
        return operation.has("timeoutMs") ? run.awaitAny(readDuration(operation, "timeoutMs"), signals)
                : operation.has("untilMs") ? run.awaitAny(Instant.ofEpochMilli(operation.get("untilMs").asLong()), signals)
                : run.awaitAny(signals);
    }

    private String runCall(ProcessRun run, String id, JsonNode operation) {
        String name = HAS_CHANGED ? "second" : operation.path("name").asText();
        return limitRun(run, operation).call(name, String.class, () -> {
            journal.record(id, "call:" + name);
            service.getObject().runActions(operation.path("actions"));
            return operation.has("resultBytes") ? "x".repeat(operation.get("resultBytes").asInt())
                    : operation.path("result").asText("done:" + name);
        });
    }

    private static ProcessRun limitRun(ProcessRun run, JsonNode operation) {
        ProcessRun timed = operation.has("timeoutMs") ? run.withTimeout(readDuration(operation, "timeoutMs")) : run;
        return operation.has("retryMs") ? timed.withRetryLimit(readDuration(operation, "retryMs")) : timed;
    }

    private static Signal<String> findSignal(JsonNode fields) {
        return Signal.of(fields.path("name").asText(), String.class);
    }

    private static Duration readDuration(JsonNode fields, String name) {
        return Duration.ofMillis(fields.get(name).asLong());
    }
}
