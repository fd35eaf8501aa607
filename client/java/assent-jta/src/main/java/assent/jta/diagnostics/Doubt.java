package assent.jta.diagnostics;

import assent.client.AssentException;
import assent.jta.DoubtfulWork;
import java.util.List;

/** Decides what becomes of one call of a step or callback whose work may be a mistake, but cannot be told from correct work. */
public final class Doubt {
    private static final String DECLARATION = ". If it is correct, list it in assent.steps.reviewed";

    public final boolean isReviewed;
    public boolean compensates;
    /** Whether its compensation assumes that it has changed rows, or it compensates a step that has. */
    public boolean expectsChange;
    /** Whether it has callbacks, and nothing passes a tenant on to them. */
    public boolean losesSchema;
    /** After its method: whether that has returned a value, by which it may have declined. */
    public boolean hasReturnedValue;
    private final JtaChecks checks;
    private final String step;
    private final boolean needsReview;

    /** The first of {@code names} is the step's current one. If any are {@code reviewed}, all other steps are refused. */
    public Doubt(JtaChecks checks, List<String> names, List<String> reviewed) {
        this.checks = checks;
        this.step = names.get(0);
        this.isReviewed = names.stream().anyMatch(reviewed::contains);
        this.needsReview = !reviewed.isEmpty();
    }

    /** Throws if such work is to be refused. */
    void report(String reason) {
        if (isReviewed) {
            return;
        } else if (checks.jta.framework.refusesAllDoubts()) {
            AssentException refusal = new AssentException("CONFLICT", describe(reason), null);
            checks.jta.markForRollback(refusal); // the application may catch the exception
            throw refusal;
        } else if (needsReview) {
            throw new AssentException("CONFLICT", describe(reason), null);
        }
        DoubtPolicy.logFinding(describe(reason));
    }

    /** For work that is usually correct. It throws only with {@code assent.strict=all}. */
    public void warn(String reason) {
        if (checks.jta.framework.refusesAllDoubts()) {
            report(reason);
        } else {
            doubtCommit(reason);
        }
    }

    /** With {@code assent.strict=pedantic}, the commit of the thread's transaction fails. */
    public void doubtCommit(String reason) {
        if (!isReviewed) {
            DoubtPolicy.logFinding(describe(reason));
            checks.doubts.refuseCommitIfPedantic(describe(reason));
        }
    }

    /** Only {@code assent.refused} and {@code assent.strict=pedantic} make it throw. */
    public void warnUnlessRefused(DoubtfulWork kind, String reason) {
        if (!isReviewed) {
            checks.reportListedDoubt(kind, "the step " + step + " may be wrong: " + reason);
        }
    }

    /** The thread's transaction may be that of the caller, whose rollback would run the compensation that is in doubt. */
    public void reportEarly(String mistake) {
        if (!isReviewed && checks.doubts.isPedantic()) {
            throw new AssentException("CONFLICT", mistake + DECLARATION, null);
        } else if (!isReviewed) {
            DoubtPolicy.logFinding(mistake);
        }
    }

    public void warnOfEmptyTry() {
        if (!isReviewed) {
            checks.doubts.doubtCommit(DoubtfulWork.EMPTY_ACTIONS, "the TCC step " + step
                    + " has only read, so it has reserved nothing for the writes of its confirm, which runs after the locks "
                    + "of the step and its caller have ended. Write a reservation that the check of the next try counts, or "
                    + "list the step in assent.steps.reviewed if its confirm needs none, as with a credit");
        }
    }

    /** It {@link #expectsChange}, but has run no statement. */
    void noteNoStatement() {
        if (!SentRequests.hasAny()) {
            checks.doubts.doubtCommit(DoubtfulWork.EMPTY_ACTIONS, "the step " + step + " has run no statement, but counts as "
                    + "done. Load an entity within the step, or its change is not written. Declare alwaysCompensate for an "
                    + "effect elsewhere");
        }
    }

    /** It sends a request that may change data to a listed service, but without a transaction. */
    void noteOutsideCall(String service) {
        if (compensates) {
            expectsChange = false; // one finding is enough
            warn("its compensation sends a request to " + service + ". The rollback has already undone any request of the "
                    + "step to that service, so this may undo it twice");
        }
    }

    private String describe(String reason) {
        return "the step " + step + " may have a wrong result: " + reason + DECLARATION;
    }
}
