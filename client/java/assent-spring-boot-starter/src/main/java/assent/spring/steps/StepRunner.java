package assent.spring.steps;

import static org.springframework.transaction.TransactionDefinition.ISOLATION_DEFAULT;

import assent.client.AssentException;
import assent.client.Guard;
import assent.client.internal.Slots;
import assent.jta.AssentJta;
import assent.jta.internal.engine.StepTransactions;
import assent.spring.internal.BootClasses;
import assent.spring.internal.jpa.StepEntities;
import assent.spring.web.ErrorResponses;
import assent.spring.web.SentRequests;
import assent.spring.web.SpringInternals;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.util.ClassUtils;

/** Runs a call of a step: it registers the step, and then commits the method's work with its guard row. */
final class StepRunner {
    static final String PATH = "/assent/steps/";
    private static final String EXECUTION = Execution.class.getName();
    static final boolean HAS_WEB = ClassUtils.isPresent("org.springframework.http.ResponseEntity", null);

    final AssentJta jta;
    final StepTransactions transactions;
    final StepScope scope;
    final StepJson json;
    final Doubts doubts;
    final CompensationCheck compensations;
    /** The changes of recent steps that have committed and had no callback yet. The cluster does not learn of a step's commit. */
    final Slots<Map<String, String>> committed = new Slots<>();
    private final SpringInternals.Hooks hooks = SpringInternals.Hooks.resolve();
    private final StepSettings settings;

    /** Rolls the local transaction back, although the method has returned. */
    private static final class ErrorResult extends RuntimeException {
        private final transient Object result;

        ErrorResult(Object result) {
            super("it has returned a response that is not 2xx, an exception or false, or asked for a rollback",
                    null, true, false);
            this.result = result;
        }
    }

    StepRunner(AssentJta jta, StepSettings settings) {
        this.jta = jta;
        this.settings = settings;
        this.transactions = new StepTransactions(jta, settings.keys());
        this.doubts = new Doubts(jta, settings);
        this.compensations = new CompensationCheck(jta.doubtPolicy());
        this.scope = new StepScope(jta, transactions, settings.findManager());
        this.json = new StepJson(settings.listModules(), doubts::reportEarly);
        transactions.setCallerCheck(PlainCalls::explain);
    }

    StepSettings settings() {
        return settings;
    }

    /** Refuses a step that the application's other beans do not support. */
    void prepare(BoundStep step) {
        if (step.dataSource == null) {
            settings.checkApplication(step.method);
            json.checkTypes(step.method);
            step.dataSource = settings.findDataSource(step.method);
            transactions.noteStep();
        }
    }

    Object runStep(BoundStep step, MethodInvocation call) throws Throwable {
        StepMethod method = step.method;
        StepTransactions.Attempt attempt = transactions.begin(method.name);
        SentRequests requests = attempt == null ? null : SentRequests.watchStep();
        try (requests) {
            prepare(step);
            if (attempt == null) {
                return runAlone(step, call);
            }
            ObjectNode payload = json.encodeArguments(method, call.getArguments(), argument -> {
                if (BootClasses.HAS_JPA) {
                    StepEntities.refuseManaged(method, argument);
                }
            });
            describeCall(step, attempt, payload);
            String registered = step.mayBeRouted() ? null : register(method, attempt, payload);
            Doubts.Call doubt = doubts.openStep(method, true);
            int isolation = method.isolation != ISOLATION_DEFAULT ? method.isolation : attempt.findIsolation(ISOLATION_DEFAULT);
            List<Object> owners = new ArrayList<>();
            StepMethod outer = (StepMethod) jta.getResource(StepMethod.class);
            ReplacedValues replaced = createValueWatch(attempt.branch());
            Object result = scope.runStep(step, attempt, isolation, doubt, () -> {
                String owner = registered != null ? registered
                        : register(method, attempt, payload.put("guardSchema", StepScope.locateTable(step)));
                transactions.enter(attempt, doubt); // now with its owner
                if (StepScope.enterGuard(step, owner, attempt.branch(), "try") != Guard.Verdict.RUN) {
                    throw new AssentException("TXN_DECIDED", "the step " + method.name + " does not run, because transaction "
                            + owner + " has been rolled back", null);
                }
                jta.putResource(Overwrites.class, new Overwrites(doubt));
                jta.putResource(StepMethod.class, method);
                jta.putResource(ReplacedValues.class, replaced);
                Object value = runMethod(method, attempt.branch(), call);
                if (!jta.getRollbackOnly()) {
                    json.requireUnchanged(method, call.getArguments(), payload.get("arguments"));
                    if (doubt.expectsChange() || method.cancel.takesResult() && !method.alwaysCompensates) {
                        transactions.inspectChanges(changes -> {
                            if (!transactions.mayHaveChangedSchema()) {
                                compensations.recordStep(step, outer, owner, attempt.branch(), changes);
                            }
                        });
                    }
                    checkListeners(doubt::warn);
                    runAfterListeners(() -> checkListeners(doubt::doubtCommit)); // the checks of assent.strict=all are fixed
                    if (storesResult(method)) {
                        runAfterListeners(() -> {
                            Map<String, String> records = replaced.listRecords();
                            if (method.keepsResult() || !records.isEmpty()) {
                                attempt.keepResult(json.encodeResult(method, value, records));
                            }
                        });
                    }
                    if (BootClasses.HAS_JPA) {
                        owners.addAll(StepEntities.findOwners(value));
                    }
                }
                return value;
            });
            committed.swap(attempt.branch(), method.name, replaced.listRecords());
            requests.report(service -> doubts.warnOfRequest(method, service));
            if (BootClasses.HAS_JPA) {
                StepEntities.watchResult(method, result, owners, settings.beans(), jta);
            }
            attempt.succeed();
            return result;
        } catch (Throwable e) {
            if (attempt != null) {
                requests.report(service -> doubts.warnOfRequest(method, service));
                attempt.fail(describeFailure(e), e);
            }
            if (e instanceof ErrorResult error) {
                return error.result;
            }
            throw e;
        }
    }

    /** If a comparison may refuse, the records must reach each instance, or the cluster's next call could pass. */
    private boolean storesResult(StepMethod method) {
        return method.keepsResult() || BootClasses.HAS_HIBERNATE && jta.doubtPolicy().isPedantic();
    }

    ReplacedValues createValueWatch(String branch) {
        return new ReplacedValues(text -> transactions.deriveKeys("value " + text, branch).get(0));
    }

    /** The text of any other exception, or one that quotes a cause, may contain business data. */
    private static String describeFailure(Throwable error) {
        if (error instanceof UnexpectedRollbackException rollback && rollback.getRootCause() instanceof AssentException refusal) {
            return ": " + refusal.getMessage();
        }
        StackTraceElement[] frames = error.getStackTrace();
        boolean isOwn = error instanceof ErrorResult || error.getCause() == null && frames.length > 0
                && frames[0].getClassName().startsWith(StepRunner.class.getPackageName() + ".");
        return isOwn ? ": " + error.getMessage() : " with " + error.getClass().getSimpleName();
    }

    private void checkListeners(Consumer<String> reporter) {
        if (TransactionSynchronizationManager.getSynchronizations().stream().anyMatch(hooks::dependsOnOutcome)) {
            reporter.accept("it has an after-commit or after-rollback listener, which follows the step's own commit and not the "
                    + "caller's outcome. Use a confirm or the compensation");
        }
    }

    /** Those of the phase {@code BEFORE_COMMIT} are part of the step, and may change its result. */
    private static void runAfterListeners(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                work.run();
            }
        });
    }

    /** The interceptor next to the method. */
    Object observeMethod(MethodInvocation call) throws Throwable {
        return ((ProxyMethodInvocation) call).getUserAttribute(EXECUTION) instanceof Execution execution ? execution.invoke(call)
                : new Execution(jta, call.getMethod(), call.getArguments()).invoke(call);
    }

    /** The result throws if the work since this call has changed an entity among the arguments in vain. */
    Runnable watchEntities(StepMethod method, Object[] arguments) {
        return BootClasses.HAS_JPA ? StepEntities.watchChanges(method, arguments, settings.beans()) : () -> { };
    }

    /** Within a callback, or within another step without a transaction, it is part of that one's work. */
    private Object runAlone(BoundStep step, MethodInvocation call) throws Throwable {
        if (step.method.requiresTransaction) {
            throw new IllegalTransactionStateException("the step " + step.method.name + " requires a transaction, but this "
                    + "thread has none, so nothing could compensate it. Call it within @Transactional, or from a request that "
                    + "has joined its caller's transaction; or declare requiresTransaction = false");
        }
        if (step.method.confirm != null) {
            doubts.warnOfMissingConfirm(step.method);
        }
        return jta.isActive() ? call.proceed() : scope.runStep(step, null, step.method.isolation,
                doubts.openStep(step.method, false), () -> runMethod(step.method, StepTransactions.makeBranch(), call));
    }

    private Object runMethod(StepMethod method, String id, MethodInvocation call) throws Throwable {
        CurrentStep.CURRENT.set(new CurrentStep(id, false));
        Execution execution = new Execution(jta, method.method, call.getArguments());
        ((ProxyMethodInvocation) call).setUserAttribute(EXECUTION, execution);
        Runnable checkEntities = watchEntities(method, call.getArguments());
        boolean wasMarked = SpringInternals.isMethodMarked();
        Object result = call.proceed();
        if (!wasMarked && SpringInternals.isMethodMarked() // without @Transactional, it finds the status of a caller
                || result instanceof Throwable || Boolean.FALSE.equals(result) && !method.keepsResult()
                || HAS_WEB && ErrorResponses.isError(result)) {
            throw new ErrorResult(result);
        }
        if (result != null && StepMethod.isDeferred(result.getClass())) { // its declared type is Object
            throw new IllegalStateException("the step " + method.name + " has returned a " + result.getClass().getSimpleName()
                    + ", but its work must have ended when it returns");
        }
        if (!jta.getRollbackOnly()) {
            execution.verify();
            TransactionSynchronizationUtils.triggerFlush();
            checkEntities.run();
        }
        return result;
    }

    private void describeCall(BoundStep step, StepTransactions.Attempt attempt, ObjectNode payload) {
        StepMethod method = step.method;
        payload.put("confirms", method.confirm != null);
        settings.contexts().forEach((name, context) -> payload.withObject("/context").put(name, context.getter().get()));
        CallerLocale.store(payload);
        StepScope.Database database = scope.prepareDatabase(step);
        if (step.mayBeRouted()) {
            payload.put("database", database.resource()); // a router must choose it again for the callbacks
        }
        payload.put("catalog", database.catalog()).put("identity", database.identity());
        if (attempt.findIsolation(ISOLATION_DEFAULT) != ISOLATION_DEFAULT) {
            payload.put("isolation", attempt.findIsolation(ISOLATION_DEFAULT));
        }
    }

    /** Returns the xid of the outermost transaction. */
    private String register(StepMethod method, StepTransactions.Attempt attempt, ObjectNode payload) {
        String url = settings.url() + PATH + method.name;
        Map<String, Object> plan = new HashMap<>(
                Map.of("cancelUrl", url, "payload", payload, "keepResult", storesResult(method)));
        if (method.confirm != null) {
            plan.put("confirmUrl", url);
        }
        return attempt.register(plan);
    }
}
