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
        if (step.listNames().stream().anyMatch(reviewed::contains)) {
            return;
        }
        String message = "the step " + step.name + " may have a wrong result: " + reason + ". If it is correct, list it in "
                + "assent.steps.reviewed";
        if (!reviewed.isEmpty()) {
            throw new AssentException("CONFLICT", message, null);
        } else if (warned.add(message)) {
            LOG.log(Level.WARNING, "Set assent.steps.reviewed=none to refuse this: {0}", message);
        }
    }
}
