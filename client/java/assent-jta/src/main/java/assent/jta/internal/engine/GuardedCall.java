package assent.jta.internal.engine;

import assent.client.internal.Warnings;
import java.util.List;
import java.util.function.BooleanSupplier;

/**
 * Marks the transaction of a guard, whose first branch has the guard rows. It stands for a local transaction, so it needs no
 * cluster, has no timeout and takes in no other service. A transactional method within the effect would have had a transaction
 * of its own, and keeps all that.
 */
public final class GuardedCall {
    /** Whether the latest outermost method still runs. Null if the framework does not report methods. */
    private BooleanSupplier method;
    private boolean hadMethod;

    /** Returns whether an outermost method begins. */
    boolean noteMethod(BooleanSupplier running) {
        if (method != null && method.getAsBoolean()) {
            return false;
        }
        method = running;
        hadMethod |= running.getAsBoolean();
        return running.getAsBoolean();
    }

    public boolean mayBeInMethod() {
        return method == null || method.getAsBoolean();
    }

    boolean mayHaveRunMethod() {
        return method == null || hadMethod;
    }

    /** The writers that commit one by one after the others. {@code first} is the branch with the guard rows. */
    List<Branch> selectLate(List<Branch> writers, Branch first) {
        if (mayHaveRunMethod() && writers.stream().noneMatch(branch -> branch.id.isLocal())) {
            return List.of();
        }
        if (writers.stream().anyMatch(branch -> branch != first && branch.seemsToWrite())) {
            Warnings.JTA.logOnce("An effect of the guard at {0} also writes elsewhere. That work commits before the guard rows, "
                    + "so a crash can repeat it. Set assent.strict=true to commit both together", first.resource.name);
        }
        return writers.stream().filter(branch -> branch == first || branch.id.isLocal() || !mayHaveRunMethod()).toList();
    }
}
