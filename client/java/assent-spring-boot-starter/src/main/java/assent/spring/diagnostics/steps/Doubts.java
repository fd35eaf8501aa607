package assent.spring.diagnostics.steps;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.Doubt;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.DoubtPolicy.Refusal;
import assent.jta.diagnostics.JtaChecks;
import assent.spring.diagnostics.web.SentRequests;
import assent.spring.steps.StepMethod;
import java.util.List;
import java.util.function.BooleanSupplier;

/** Decides what becomes of a step whose work may be a mistake, but cannot be told from correct work. */
public final class Doubts {
    private static final String DECLARATION = ". If it is correct, list it in assent.steps.reviewed";

    private final JtaChecks checks;
    private final AssentJta jta;
    private final List<String> reviewed;
    private final BooleanSupplier hasContexts;

    /** If any names are {@code reviewed}, all other steps are refused. {@code hasContexts} says that a tenant is passed on. */
    Doubts(JtaChecks checks, List<String> reviewed, BooleanSupplier hasContexts) {
        this.checks = checks;
        this.jta = checks.jta;
        this.reviewed = reviewed;
        this.hasContexts = hasContexts;
    }

    /** The doubts of one call of a step or callback. */
    public final class Call implements Doubt {
        private final StepMethod step;
        private final boolean hasCallbacks;
        private final boolean compensates;
        private boolean expectsChange;
        private boolean hasReturnedValue;

        private Call(StepMethod step, boolean hasCallbacks, boolean expectsChange, boolean compensates) {
            this.step = step;
            this.hasCallbacks = hasCallbacks;
            this.expectsChange = expectsChange;
            this.compensates = compensates;
        }

        void setExpectsChange(boolean expected) {
            expectsChange = expected;
        }

        void noteResult(Object result) {
            hasReturnedValue = result != null && !result.getClass().getName().equals("org.springframework.http.ResponseEntity");
        }

        @Override
        public void report(String reason) {
            Doubts.this.report(step, reason);
        }

        @Override
        public void warn(String reason) {
            if (jta.framework().refusesAllDoubts()) {
                report(reason);
            } else {
                doubtCommit(reason);
            }
        }

        @Override
        public void doubtCommit(String reason) {
            if (!isReviewed(step)) {
                String mistake = describe(step, reason);
                DoubtPolicy.logFinding(mistake);
                checks.doubts.refuseCommitIfPedantic(mistake);
            }
        }

        @Override
        public void warnUnlessRefused(DoubtfulWork kind, String reason) {
            if (!isReviewed(step)) {
                checks.reportListedDoubt(kind, "the step " + step.name + " may be wrong: " + reason);
            }
        }

        void warnOfEmptyTry() {
            if (!isReviewed(step)) {
                checks.doubts.doubtCommit(DoubtfulWork.EMPTY_ACTIONS, "the TCC step " + step.name
                        + " has only read, so it has reserved nothing for the writes of its confirm, which runs after the locks "
                        + "of the step and its caller have ended. Write a reservation that the check of the next try counts, or "
                        + "list the step in assent.steps.reviewed if its confirm needs none, as with a credit");
            }
        }

        @Override
        public boolean expectsChange() {
            return expectsChange;
        }

        @Override
        public boolean compensates() {
            return compensates;
        }

        @Override
        public boolean losesSchema() {
            return hasCallbacks && !hasContexts.getAsBoolean();
        }

        @Override
        public boolean hasReturnedValue() {
            return hasReturnedValue;
        }

        @Override
        public void noteNoStatement() {
            if (!SentRequests.hasAny()) {
                checks.doubts.doubtCommit(DoubtfulWork.EMPTY_ACTIONS, "the step " + step.name + " has "
                        + "run no statement, but counts as done. Load an entity within the step, or its change is not written. "
                        + "Declare alwaysCompensate for an effect elsewhere");
            }
        }

        @Override
        public void noteOutsideCall(String origin) {
            if (compensates) {
                expectsChange = false; // one warning is enough
                warn("its compensation sends a request to " + origin + ". The rollback has already undone any request of the "
                        + "step to that service, so this may undo it twice");
            }
        }
    }

    /** Without a caller, nothing compensates it. */
    Call openStep(StepMethod step, boolean hasCaller) {
        return new Call(step, hasCaller,
                hasCaller && !step.alwaysCompensates && !step.cancel.takesResult() && !isReviewed(step), false);
    }

    Call openCallback(StepMethod step, boolean compensates) {
        return new Call(step, false, false, compensates);
    }

    void warnOfMissingConfirm(StepMethod step) {
        if (!isReviewed(step)) {
            checks.doubts.report(DoubtfulWork.EMPTY_ACTIONS, Refusal.BY_PEDANTIC, "the TCC step " + step.name + " runs "
                    + "without a transaction, so nothing calls its confirm. Call it within @Transactional");
        }
    }

    void warnOfKind(StepMethod step) {
        reportEarly(step, "the step " + step.name + " has changed between @SagaStep and @TccStep since an unfinished call, "
                + "whose callback may now undo other work. Check that transaction's rows, and give such a step a new name");
    }

    /** The thread's transaction may be that of the caller, whose rollback would run the compensation that is in doubt. */
    void reportEarly(StepMethod step, String mistake) {
        if (isReviewed(step)) {
            return;
        } else if (checks.doubts.isPedantic()) {
            throw new AssentException("CONFLICT", mistake + DECLARATION, null);
        }
        DoubtPolicy.logFinding(mistake);
    }

    private void report(StepMethod step, String reason) {
        if (isReviewed(step)) {
            return;
        } else if (jta.framework().refusesAllDoubts()) {
            AssentException refusal = new AssentException("CONFLICT", describe(step, reason), null);
            jta.markForRollback(refusal); // the application may catch the exception
            throw refusal;
        } else if (!reviewed.isEmpty()) {
            throw new AssentException("CONFLICT", describe(step, reason), null);
        }
        DoubtPolicy.logFinding(describe(step, reason));
    }

    private boolean isReviewed(StepMethod step) {
        return step.listNames().stream().anyMatch(reviewed::contains);
    }

    private static String describe(StepMethod step, String reason) {
        return "the step " + step.name + " may have a wrong result: " + reason + DECLARATION;
    }
}
