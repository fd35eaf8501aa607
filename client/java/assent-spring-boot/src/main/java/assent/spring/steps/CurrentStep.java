package assent.spring.steps;

import assent.spring.internal.steps.StepScope;

/**
 * The call of a step that is running, or for which a callback is running. A callback may take it as its last parameter.
 *
 * @param id unique, and the same in the step and its callbacks: use it as the idempotency key for another system
 * @param hasCommitted whether the step's work in the database has committed. A callback finds it false only with
 *     {@code alwaysCompensate}
 */
public record CurrentStep(String id, boolean hasCommitted) {
    /** Throws outside a step and its callbacks. */
    public static CurrentStep get() {
        CurrentStep current = StepScope.CURRENT.get();
        if (current == null) {
            throw new IllegalStateException("this thread runs neither a step nor one of its callbacks");
        }
        return current;
    }
}
