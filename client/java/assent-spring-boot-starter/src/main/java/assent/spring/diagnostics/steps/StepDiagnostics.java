package assent.spring.diagnostics.steps;

import assent.client.Call;
import assent.client.internal.Synchronizations;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.Changes;
import assent.jta.diagnostics.Doubt;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.JtaChecks;
import assent.jta.diagnostics.SentRequests;
import assent.jta.internal.engine.StepTransactions;
import assent.spring.diagnostics.WorkerWrites;
import assent.spring.diagnostics.web.CallbackRequests;
import assent.spring.internal.BootClasses;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.steps.StepContext;
import assent.spring.steps.StepJson;
import assent.spring.steps.StepMethod;
import assent.spring.steps.StepObserver;
import assent.spring.web.SpringInternals;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.env.Environment;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import org.springframework.util.function.SingletonSupplier;

/** Applies the checks of steps and callbacks to each of their calls. */
public final class StepDiagnostics implements StepObserver, SmartInitializingSingleton {
    private static final boolean HAS_WEB = ClassUtils.isPresent("org.springframework.web.context.request.WebRequest", null);

    private final JtaChecks checks;
    private final ListableBeanFactory beans;
    private final List<String> reviewed;
    private final SingletonSupplier<StepTransactions> keys;
    private final SpringInternals.Hooks hooks = SpringInternals.Hooks.resolve();

    public StepDiagnostics(JtaChecks checks, ListableBeanFactory beans, List<String> reviewed) {
        this.checks = checks;
        this.beans = beans;
        this.keys = SingletonSupplier.of(() -> new StepTransactions(checks.jta,
                AssentProperties.bind(beans.getBean(Environment.class)).propagation().key()));
        this.reviewed = reviewed;
    }

    @Override
    public void afterSingletonsInstantiated() {
        if (BootClasses.HAS_HIBERNATE) {
            new EntityChecks(checks, checks.jta).install(beans);
        }
    }

    @Override
    public void checkCopy(StepMethod step, String what, Object value, Object copy) {
        String loss = Losses.find(value, copy);
        if (loss != null) {
            createDoubt(step).reportEarly( "the " + what + " of the step " + step.name + " loses " + loss);
        }
    }

    /** The records must reach each instance, or the cluster's next call could pass. */
    @Override
    public boolean storesResults() {
        return BootClasses.HAS_HIBERNATE && checks.doubts.needsPedanticChecks();
    }

    @Override
    public Run openStep(StepMethod step, DataSource source, String branch) {
        if (branch == null && step.confirm != null && !createDoubt(step).isReviewed) {
            checks.doubts.report(DoubtfulWork.EMPTY_ACTIONS, DoubtPolicy.Refusal.BY_PEDANTIC, "the TCC step " + step.name
                    + " runs without a transaction, so nothing calls its confirm. Call it within @Transactional");
        }
        return new StepRun(new CompensationCheck.Target(step, source), branch);
    }

    @Override
    public Run openCallback(StepMethod step, DataSource source, Call call, JsonNode payload, JsonNode result, StepJson json) {
        WorkerWrites.noteArrival();
        if (payload.path("confirms").asBoolean(step.confirm != null) != (step.confirm != null)) {
            createDoubt(step).reportEarly("the step " + step.name + " has changed between @SagaStep and @TccStep since an "
                    + "unfinished call, whose callback may now undo other work. Check that transaction's rows, and give such a "
                    + "step a new name");
        }
        if (HAS_WEB) {
            CallbackRequests.watchReads(() -> checks.doubts.doubtCommit(DoubtfulWork.SCHEMAS, "a callback of the step "
                    + step.name + " reads the HTTP request, which is the cluster's and not that of its step. Pass the value "
                    + "as an argument, or declare a StepContext bean"));
        }
        return new CallbackRun(new CompensationCheck.Target(step, source), call, payload, result, json);
    }

    /** Its checksums have the key of the step's branch. */
    private ReplacedValues watchValues(String branch) {
        ReplacedValues replaced = new ReplacedValues(text -> keys.obtain().deriveKeys("value " + text, branch).get(0));
        checks.jta.putResource(ReplacedValues.class, replaced);
        return replaced;
    }

    private Doubt createDoubt(StepMethod step) {
        return new Doubt(checks, step.listNames(), reviewed);
    }

    private final class StepRun implements Run {
        private final CompensationCheck.Target step;
        /** Null without a caller. */
        private final String branch;
        private final Doubt doubt;
        private final CallerEntities caller;
        private final SentRequests requests;
        private String owner;
        private ReplacedValues replaced;
        private List<Object> owners = List.of();

        StepRun(CompensationCheck.Target step, String branch) {
            this.step = step;
            this.branch = branch;
            this.doubt = createDoubt(step.method());
            doubt.losesSchema = branch != null && !BootClasses.hasBean(beans, StepContext.class);
            doubt.expectsChange = branch != null && !step.method().alwaysCompensates && !step.method().cancel.takesResult()
                    && !doubt.isReviewed;
            this.caller = branch != null && BootClasses.HAS_HIBERNATE
                    ? new CallerEntities(checks, doubt, step.method().confirm != null) : null;
            this.requests = branch == null ? null : new SentRequests();
        }

        @Override
        public void begin(String xid, Object[] arguments, boolean hasStepCommitted) {
            owner = xid;
            checks.facts().doubt = doubt;
            checks.jta.putResource(CallerEntities.class, caller);
            replaced = branch == null ? null : watchValues(branch);
        }

        @Override
        public void end(Object result) {
            doubt.hasReturnedValue =
                    result != null && !result.getClass().getName().equals("org.springframework.http.ResponseEntity");
            if (branch == null) {
                return;
            }
            if (doubt.expectsChange || step.method().cancel.takesResult() && !step.method().alwaysCompensates) {
                checks.inspectChanges(changes -> {
                    if (!checks.facts().listBranches().get(0).session.mayHaveChangedSchema()) {
                        CompensationCheck.recordStep(step, owner, branch, changes);
                    }
                });
            }
            checkListeners(doubt::warn);
            // A listener may have added another. The checks of assent.strict=all are fixed.
            Synchronizations.runBeforeCommit(readOnly -> checkListeners(doubt::doubtCommit));
            if (caller != null) {
                owners = ReturnedAssociations.findOwners(result);
                caller.checkStep(checks);
            }
        }

        private void checkListeners(Consumer<String> reporter) {
            if (TransactionSynchronizationManager.getSynchronizations().stream().anyMatch(hooks::dependsOnOutcome)) {
                reporter.accept("it has an after-commit or after-rollback listener, which follows the step's own commit and "
                        + "not the caller's outcome. Use a confirm or the compensation");
            }
        }

        @Override
        public Map<String, String> listRecords() {
            return replaced.listRecords();
        }

        @Override
        public void noteCommit(Object result) {
            if (caller != null) {
                caller.reportStaleEntities();
                ReturnedAssociations.watch(step.method().name, result, owners, beans, checks);
            }
            RejectedResults.noteCommit(step.method(), checks);
        }

        @Override
        public void close() {
            Optional.ofNullable(requests).ifPresent(SentRequests::close);
        }
    }

    private final class CallbackRun implements Run {
        private final CompensationCheck.Target step;
        private final Call call;
        private final JsonNode payload;
        private final JsonNode result;
        private final StepJson json;
        /** A refusal would repeat them. */
        private final SentRequests requests = new SentRequests();
        /** Compares the changes of an attempt with those of the step. Null if that has not committed. */
        private Consumer<Changes> comparison;

        CallbackRun(CompensationCheck.Target step, Call call, JsonNode payload, JsonNode result, StepJson json) {
            this.step = step;
            this.call = call;
            this.payload = payload;
            this.result = result;
            this.json = json;
        }

        @Override
        public void begin(String xid, Object[] arguments, boolean hasStepCommitted) {
            StepMethod method = step.method();
            Doubt doubt = createDoubt(method);
            doubt.compensates = call.op().equals("cancel");
            checks.facts().doubt = doubt;
            long token = hasStepCommitted ? CompensationCheck.prepareCallback(step, call, doubt) : 0;
            boolean takesResult = (doubt.compensates ? method.cancel : method.confirm).takesResult();
            if (takesResult && BootClasses.HAS_HIBERNATE) {
                checks.jta.putResource(EntityChecks.GivenResult.class,
                        new EntityChecks.GivenResult(arguments[method.parameterKeys.size()], doubt));
            }
            ReplacedValues replaced = watchValues(call.branch());
            AddedFields.check(doubt, json, method, arguments, payload.path("arguments"),
                    takesResult && hasStepCommitted ? result : null);
            Map<String, String> records = new HashMap<>();
            result.path("replaced").properties().forEach(record -> records.put(record.getKey(), record.getValue().asText()));
            comparison = !hasStepCommitted ? null : changes -> {
                CompensationCheck.checkCallback(step, call, token, changes, doubt);
                if (doubt.compensates) {
                    replaced.checkCompensation(records, changes.countModified(), doubt::doubtCommit);
                } else {
                    replaced.checkConfirm(records, doubt::doubtCommit);
                }
            };
        }

        @Override
        public void end(Object none) {
            Optional.ofNullable(comparison).ifPresent(checks::inspectChanges);
        }

        @Override
        public void close() {
            requests.close();
        }
    }
}
