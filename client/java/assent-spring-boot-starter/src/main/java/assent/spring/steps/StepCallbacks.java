package assent.spring.steps;

import assent.client.Call;
import assent.client.Guard;
import assent.client.internal.CallThreads;
import assent.client.internal.WaitingMessages;
import assent.spring.internal.BootClasses;
import assent.spring.internal.jpa.StepEntities;
import assent.spring.web.SentRequests;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/** Runs the confirms and compensations. The caller has verified that the request is the cluster's. */
final class StepCallbacks {
    private static final int STALE_ATTEMPTS = 3;

    private final StepRunner runner;
    private final StepPostProcessor steps;

    StepCallbacks(StepRunner runner, StepPostProcessor steps) {
        this.runner = runner;
        this.steps = steps;
    }

    /** Returns the guard's verdict. After an exception the call is to be repeated. */
    Guard.Verdict run(String name, Call call, JsonNode body) throws Throwable {
        CallThreads.noteArrival();
        BoundStep step = steps.findStep(name);
        if (step == null) {
            throw new IllegalArgumentException("this service has no step " + name + ". If it was renamed, add that name to "
                    + "the formerNames of its annotation");
        }
        runner.prepare(step);
        if (!call.op().equals("cancel") && (!call.op().equals("confirm") || step.method.confirm == null)) {
            throw new IllegalArgumentException("the step " + name + " has no " + call.op());
        }
        JsonNode payload = body.has("resultKind") ? body.path("payload") : body;
        if (payload.path("confirms").asBoolean(step.method.confirm != null) != (step.method.confirm != null)) {
            runner.doubts.warnOfKind(step.method);
        }
        Map<String, StepContext> contexts = runner.settings().contexts();
        Runnable resetLocale = CallerLocale.restore(payload);
        WaitingMessages.Running outer = WaitingMessages.swapCall(new WaitingMessages.Running(call, null));
        SentRequests requests = SentRequests.watchThread(); // a refusal would repeat them
        try (requests) {
            payload.path("context").properties().forEach(stored -> {
                if (!contexts.containsKey(stored.getKey())) {
                    throw new IllegalArgumentException("the step " + name + " has stored a value for the StepContext bean '"
                            + stored.getKey() + "', which no longer exists");
                }
                contexts.get(stored.getKey()).setter().accept(stored.getValue().textValue());
            });
            StepScope.Database database = runner.scope.prepareDatabase(step);
            String resource = database.resource();
            if (payload.has("database") && !payload.path("database").asText().equals(resource)) {
                throw new IllegalStateException("the step " + name + " ran at " + payload.path("database").asText() + ", but its "
                        + "routing data source now chooses " + resource + ". Declare the router's key as a StepContext bean");
            }
            Overwrites overwrites = new Overwrites(null);
            for (int attempt = 1;; attempt++) {
                try {
                    Guard.Verdict verdict = runGuarded(step, call, payload, body.path("result"), database, overwrites);
                    if (runner.committed.swap(call.branch(), name, null) != null && verdict == Guard.Verdict.EMPTY) {
                        runner.doubts.warnOfDeletedRow(step.method);
                    }
                    return verdict;
                } catch (RuntimeException e) {
                    if (!overwrites.isStale() || attempt == STALE_ATTEMPTS) {
                        throw e;
                    }
                }
            }
        } finally {
            WaitingMessages.swapCall(outer);
            resetLocale.run();
            contexts.values().forEach(context -> context.setter().accept(null));
        }
    }

    /** Without a result, only the process that has run the step has them. */
    private Map<String, String> findRecords(StepMethod step, Call call, JsonNode result) {
        Map<String, String> records = new HashMap<>(Objects.requireNonNullElse(runner.committed.get(call.branch(), step.name),
                Map.of()));
        result.path("replaced").properties().forEach(record -> records.put(record.getKey(), record.getValue().asText()));
        return records;
    }

    private Guard.Verdict runGuarded(BoundStep step, Call call, JsonNode payload, JsonNode result,
            StepScope.Database database, Overwrites overwrites) throws Throwable {
        StepMethod method = step.method;
        StepMethod.Callback callback = call.op().equals("cancel") ? method.cancel : method.confirm;
        int isolation = callback.isolation() != TransactionDefinition.ISOLATION_DEFAULT ? callback.isolation()
                : payload.path("isolation").asInt(TransactionDefinition.ISOLATION_DEFAULT);
        Doubts.Call doubt = runner.doubts.openCallback(method, call.op().equals("cancel"));
        return runner.scope.runCallback(isolation, doubt, () -> {
            Guard.Verdict verdict = StepScope.enterGuard(step, call.xid(), call.branch(), call.op());
            boolean committed = verdict == Guard.Verdict.RUN;
            boolean lacksRow = verdict == Guard.Verdict.EMPTY || verdict == Guard.Verdict.NO_TRY;
            if (lacksRow && !(payload.path("catalog").asText(database.catalog()).equals(database.catalog())
                    && payload.path("identity").asText(database.identity()).equals(database.identity()))) {
                throw new IllegalStateException("the step " + method.name + " ran in another database than that of the service "
                        + "which its callback has reached. Check assent.steps.url");
            }
            String schema = payload.path("guardSchema").asText(null);
            if (lacksRow && schema != null && !schema.equals(StepScope.locateTable(step))) {
                throw new IllegalStateException("the step " + method.name + " ran in the schema " + schema + ", but its callback "
                        + "has got another. Declare the tenant as a StepContext bean");
            }
            if (!committed && !(verdict == Guard.Verdict.EMPTY && method.alwaysCompensates)) {
                return verdict;
            }
            overwrites.lockRows();
            runner.jta.putResource(Overwrites.class, overwrites);
            long token = committed ? runner.compensations.prepareCallback(step, call, doubt) : 0;
            CurrentStep current = new CurrentStep(call.branch(), committed);
            Object[] arguments = runner.json.decodeArguments(method, payload, callback.method().getParameterCount());
            if (callback.takesResult() && committed) {
                arguments[method.parameterKeys.size()] = runner.json.decodeResult(method, result);
            }
            if (callback.takesResult() && BootClasses.HAS_JPA) {
                StepEntities.watchGivenResult(arguments[method.parameterKeys.size()], doubt, runner.jta);
            }
            ReplacedValues replaced = runner.createValueWatch(call.branch());
            runner.jta.putResource(ReplacedValues.class, replaced);
            if (callback.takesStep()) {
                arguments[arguments.length - 1] = current;
            }
            runner.json.checkAddedFields(method, arguments, payload.path("arguments"),
                    callback.takesResult() && committed ? result : null);
            CurrentStep.CURRENT.set(current);
            Execution execution = new Execution(runner.jta, callback.method(), arguments);
            Runnable checkEntities = runner.watchEntities(method, arguments);
            Object returned = step.invoke(callback, arguments, execution);
            if (callback.method().getReturnType() != void.class && !Boolean.TRUE.equals(returned)) {
                throw new IllegalStateException(callback.method().getName() + "() has returned " + returned);
            }
            if (!runner.jta.getRollbackOnly()) {
                execution.verify();
                TransactionSynchronizationUtils.triggerFlush();
                checkEntities.run();
                overwrites.requireFresh(); // the same failure within the commit is logged
                runner.transactions.inspectChanges(changes -> {
                    overwrites.requireFresh();
                    if (committed) {
                        runner.compensations.checkCallback(step, call, token, changes, doubt);
                    }
                    if (committed && doubt.compensates()) {
                        replaced.checkCompensation(findRecords(method, call, result), changes.countModified(),
                                doubt::doubtCommit);
                    } else if (committed) {
                        replaced.checkConfirm(findRecords(method, call, result), doubt::doubtCommit);
                    }
                });
            }
            return verdict;
        });
    }
}
