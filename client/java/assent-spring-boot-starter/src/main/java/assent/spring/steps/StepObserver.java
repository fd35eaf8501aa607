package assent.spring.steps;

import assent.client.Call;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.Map;
import javax.sql.DataSource;

/** Not part of the API. The points at which the diagnostics observe steps and callbacks. Each may throw a refusal. */
public interface StepObserver {
    StepObserver NONE = new StepObserver() { };

    /** A part of an argument or result, and what a callback will get for it. */
    default void checkCopy(StepMethod step, String what, Object value, Object copy) {
    }

    /** Whether every step stores a result, for the sake of {@link Run#listRecords}. */
    default boolean storesResults() {
        return false;
    }

    /** Precedes the step's transaction. {@code branch} is null if it has no caller. */
    default Run openStep(StepMethod step, DataSource source, String branch) {
        return Run.NONE;
    }

    /** Precedes a callback's transactions. */
    default Run openCallback(StepMethod step, DataSource source, Call call, JsonNode payload, JsonNode result, StepJson json) {
        return Run.NONE;
    }

    /** One call of a step or callback. */
    interface Run extends AutoCloseable {
        Run NONE = new Run() { };

        /** Its transaction has the guard row of {@code xid}, and its method is about to run. */
        default void begin(String xid, Object[] arguments, boolean hasStepCommitted) {
        }

        /** The method has returned, and its transaction can commit. */
        default void end(Object result) {
        }

        /** What the step's callbacks are to get beside its result. */
        default Map<String, String> listRecords() {
            return Map.of();
        }

        /** The step has committed, and the thread has its caller's transaction again. */
        default void noteCommit(Object result) {
        }

        @Override
        default void close() {
        }
    }
}
