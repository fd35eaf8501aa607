package assent.spring.steps;

import assent.client.AssentException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Decides what becomes of a step whose work may be a mistake, but cannot be told from correct work. */
final class Doubts {
    private static final System.Logger LOG = System.getLogger("assent.spring");

    private final List<String> reviewed;
    private final Set<String> warned = ConcurrentHashMap.newKeySet();

    /** If any names are {@code reviewed}, all other steps are refused. Otherwise each doubt causes one warning. */
    Doubts(List<String> reviewed) {
        this.reviewed = reviewed;
    }

    void report(StepMethod step, String reason) {
        if (isReviewed(step)) {
            return;
        } else if (!reviewed.isEmpty()) {
            throw new AssentException("CONFLICT", describe(step, reason), null);
        } else if (warned.add(describe(step, reason))) {
            LOG.log(Level.WARNING, "Set assent.steps.reviewed=none to refuse this: {0}", describe(step, reason));
        }
    }

    /** For a doubt that arises only after the step has committed. */
    void warn(StepMethod step, String reason) {
        if (!isReviewed(step) && warned.add(describe(step, reason))) {
            LOG.log(Level.WARNING, "This may be a mistake: {0}", describe(step, reason));
        }
    }

    private boolean isReviewed(StepMethod step) {
        return step.listNames().stream().anyMatch(reviewed::contains);
    }

    private static String describe(StepMethod step, String reason) {
        return "the step " + step.name + " may have a wrong result: " + reason + ". If it is correct, list it in "
                + "assent.steps.reviewed";
    }
}
