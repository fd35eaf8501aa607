package assent.spring.internal.steps;

import assent.client.Call;
import assent.client.Guard;
import assent.client.StepRow;
import assent.spring.internal.jpa.Overwrites;
import assent.spring.internal.proxies.Execution;
import assent.spring.steps.CurrentStep;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/** Runs the confirms and compensations. The caller has verified that the request is the cluster's. */
public record StepCallbacks(StepRunner runner, StepPostProcessor steps) {
    private static final int STALE_ATTEMPTS = 3;

    /** Those whose key may sign a call of this name. An operator's correction of a URL keeps the key. */
    public List<String> listNames(String name) {
        BoundStep step = steps.findStep(name);
        return step == null ? List.of(name) : step.method.listNames();
    }

    /** {@code isUndone}: it is a cancel, and the compensation has run now or earlier. */
    public record Outcome(Guard.Verdict verdict, boolean isUndone) {
    }

    /** After an exception the call is to be repeated. */
    public Outcome run(String name, Call call, JsonNode body) throws Throwable {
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
        Runnable resetLocale = CallerLocale.restore(payload);
        try {
            runner.settings.restoreContexts(name, payload);
            StepDatabases.Database database = runner.databases.prepareDatabase(step, false);
            String resource = database.resource();
            if (payload.has("database") && !payload.path("database").asText().equals(resource)) {
                throw new IllegalStateException("the step " + name + " ran at " + payload.path("database").asText() + ", but its "
                        + "routing data source now chooses " + resource + ". Declare the router's key as a StepContext bean");
            }
            Overwrites overwrites = new Overwrites();
            for (int attempt = 1;; attempt++) {
                try {
                    return (Outcome) runner.measure(() -> runGuarded(step, call, payload, body.path("result"), database,
                            overwrites), StepRunner.STEP_METER, "name", step.method.name, "op", call.op());
                } catch (RuntimeException e) {
                    if (!overwrites.isStale || attempt == STALE_ATTEMPTS) {
                        throw e;
                    }
                }
            }
        } finally {
            resetLocale.run();
            runner.settings.clearContexts();
        }
    }

    private Outcome runGuarded(BoundStep step, Call call, JsonNode payload, JsonNode result,
            StepDatabases.Database database, Overwrites overwrites) throws Throwable {
        StepMethod method = step.method;
        StepMethod.Callback callback = call.op().equals("cancel") ? method.cancel : method.confirm;
        int isolation = callback.isolation() != TransactionDefinition.ISOLATION_DEFAULT ? callback.isolation()
                : payload.path("isolation").asInt(TransactionDefinition.ISOLATION_DEFAULT);
        return (Outcome) runner.scope.run(step.dataSource, null, isolation, true, () -> {
            StepRow row = runner.scope.enterGuard(step.dataSource, call.xid(), call.branch(), call.op(), false);
            Guard.Verdict verdict = row.verdict();
            boolean isCancel = call.op().equals("cancel");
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
                return new Outcome(verdict, isCancel && StepScope.translate(row::isCompensated));
            } else if (!committed) {
                StepScope.translate(() -> {
                    row.markCompensated();
                    return null;
                });
            }

            overwrites.lockRows();
            runner.engine.putResource(Overwrites.class, overwrites);
            CurrentStep current = new CurrentStep(call.branch(), committed);
            Object[] arguments = runner.json.decodeArguments(method, payload, callback.method().getParameterCount());
            if (callback.takesResult() && committed) {
                arguments[method.parameterKeys.size()] = runner.json.decodeResult(method, findResult(result, row));
            }
            if (callback.takesStep()) {
                arguments[arguments.length - 1] = current;
            }
            StepScope.CURRENT.set(current);
            Execution execution = new Execution(runner.engine, callback.method(), arguments);
            Runnable checkEntities = runner.entities.watchArguments(method.name, arguments);
            Object returned = step.invoke(callback, arguments, execution);
            if (callback.method().getReturnType() != void.class && !Boolean.TRUE.equals(returned)) {
                throw new IllegalStateException(callback.method().getName() + "() has returned " + returned);
            }
            if (!runner.isRollbackOnly()) {
                execution.verify();
                TransactionSynchronizationUtils.triggerFlush();
                checkEntities.run();
                overwrites.requireFresh(); // the same failure within the commit is logged
                runner.engine.runAfterFlush(overwrites::requireFresh);
            }
            return new Outcome(verdict, isCancel);
        });
    }

    /** That of the call, or else that of the row. */
    private JsonNode findResult(JsonNode sent, StepRow row) throws IOException {
        String stored = sent.has("value") ? null : StepScope.translate(row::readResult);
        return stored == null ? sent : runner.json.parse(stored.getBytes(StandardCharsets.UTF_8));
    }
}
