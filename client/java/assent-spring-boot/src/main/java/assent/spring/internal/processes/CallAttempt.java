package assent.spring.internal.processes;

import assent.client.Guard;
import assent.client.internal.ErrorTexts;
import assent.client.internal.global.FailedStep;
import assent.spring.internal.steps.CallerTransaction;
import assent.spring.internal.steps.StepRunner;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.function.BiFunction;

/** One attempt of a process's call. Its {@link Replay} reports the end. */
public interface CallAttempt {
    /** Each is null unless the program has set it. */
    record Limits(Duration timeout, Duration retry) {
        /** The fields that both kinds of call have in the request that begins an attempt. */
        Map<String, Object> describe(String name, Duration defaultTimeout) {
            Map<String, Object> fields = new HashMap<>(Map.of("name", name));
            fields.put("timeoutMs", Objects.requireNonNullElse(timeout, defaultTimeout).toMillis());
            fields.compute("retryMs", (field, none) -> retry == null ? null : Math.max(1, retry.toMillis()));
            return fields;
        }
    }

    /**
     * How an attempt has ended.
     *
     * @param fields those that identify it in {@code committed} or {@code failed}, and those of its failure
     * @param result null unless it has committed
     */
    record End(Map<String, Object> fields, JsonNode result) {
        static End ofCommit(Map<String, Object> identity, JsonNode result) {
            Map<String, Object> fields = new HashMap<>(identity);
            fields.put("result", result);
            return new End(fields, result);
        }

        /** With {@code stops}, only a deployment can help, so the attempt never becomes a failed call. */
        static End ofFailure(Map<String, Object> identity, CallerTransaction transaction, Throwable error, boolean stops) {
            Map<String, Object> fields = new HashMap<>(identity);
            Throwable refusal = ErrorTexts.findCause(error, Guard.Refusal.class);
            FailedStep step = transaction.children().failedStep();
            boolean hasStepRefused = step != null && step.isRefused();
            String message = refusal != null ? ErrorTexts.describe(refusal) : hasStepRefused ? step.message()
                    : error == null ? "the call was rolled back" : ErrorTexts.describe(error);
            fields.put("message", FailedStep.limitMessage(message));
            fields.put("refused", refusal != null || hasStepRefused);
            if (stops && refusal == null && !hasStepRefused) {
                fields.put("stop", true);
            }
            if (step != null) {
                fields.putAll(Map.of("failedBranch", step.branch(), "failure", step.message()));
            }
            if (transaction.flagRollback() != null) {
                fields.put("outcome", "HEURISTIC");
            }
            return new End(fields, null);
        }

        boolean isRefused() {
            return Boolean.TRUE.equals(fields.get("refused"));
        }
    }

    /**
     * Returns null if the cluster must find out whether it has committed. It throws only before the attempt has begun.
     *
     * @param advance sends an operation with its fields, and returns the response or ends the run
     */
    End run(BiFunction<String, Map<String, Object>, JsonNode> advance);

    static void logError(String name, Object transaction, End end, Throwable error) {
        if (error != null) {
            StepRunner.LOG.log(end != null && end.isRefused() ? Level.DEBUG : Level.WARNING, "The call " + name + " has "
                    + (end != null && end.result != null ? "thrown after its commit" : "failed") + " in transaction "
                    + transaction, error);
        }
    }
}
