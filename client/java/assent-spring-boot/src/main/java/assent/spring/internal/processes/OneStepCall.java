package assent.spring.internal.processes;

import assent.client.AssentException;
import assent.client.Guard;
import assent.client.StepRow;
import assent.client.internal.global.StepTransactions;
import assent.spring.internal.steps.BoundStep;
import assent.spring.internal.steps.CallerTransaction;
import assent.spring.internal.steps.LocalEngine;
import assent.spring.internal.steps.StepMethod;
import assent.spring.internal.steps.StepRunner;
import assent.spring.internal.steps.StepScope;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.NullNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.lang.reflect.Array;
import java.lang.reflect.Type;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.function.BiFunction;
import java.util.stream.Stream;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.util.Assert;
import org.springframework.util.ReflectionUtils;

/**
 * The attempt of a call that is one step. The step's guard row has the result, and decides. All attempts have the same branch,
 * and nothing is compensated between them.
 */
final class OneStepCall implements CallAttempt, StepRunner.Substitute {
    private final StepRunner runner;
    private final LocalEngine engine;
    private final String name;
    private final String branch;
    private final Limits limits;
    private final Type type;
    private final Callable<?> work;
    private BiFunction<String, Map<String, Object>, JsonNode> advance;
    /** These two are null until the cluster has begun the attempt. */
    private CallerTransaction transaction;
    private Map<String, Object> identity;
    /** The content of the row's column {@code result}. */
    private JsonNode stored;
    /** Whether nothing but the local commit is left. */
    private boolean mayCommit;
    private Throwable stepError;
    /** Whether only a deployment can help. */
    private boolean stops;

    OneStepCall(StepRunner runner, String name, String branch, Limits limits, Type type, Callable<?> work) {
        this.runner = runner;
        this.engine = (LocalEngine) runner.engine;
        this.name = name;
        this.branch = branch;
        this.limits = limits;
        this.type = type;
        this.work = work;
    }

    @Override
    public End run(BiFunction<String, Map<String, Object>, JsonNode> operations) {
        advance = operations;
        Throwable error = null;
        try {
            ScopedValue.where(StepRunner.SUBSTITUTE, this).call(work::call);
            Assert.state(transaction != null, () -> "the code of step(\"" + name + "\") has called no step. Use call() for it");
        } catch (Exception | Error e) {
            if (transaction == null) {
                ReflectionUtils.rethrowRuntimeException(e);
            }
            stops |= stepError == null; // the step has committed, and the next attempt finds its row
            error = e;
        }
        error = stepError != null ? stepError : error;
        End end = error != null ? End.ofFailure(identity, transaction, error, stops)
                : End.ofCommit(identity, type == Void.class ? NullNode.getInstance() : stored.get("value"));
        CallAttempt.logError(name, transaction, end, error);
        return end;
    }

    @Override
    public Object runStep(BoundStep step, MethodInvocation call) throws Throwable {
        Assert.state(transaction == null, () -> "the code of step(\"" + name + "\") calls a second step. Use call() for it");
        runner.prepare(step);
        ObjectNode payload = runner.describeCall(step, call.getArguments(), engine::client);
        Assert.state(runner.databases.prepareDatabase(step, false).hasResults()
                || runner.databases.prepareDatabase(step, true).hasResults(), Processes.LACKS_COLUMN);
        Map<String, Object> fields = limits.describe(name, engine.defaultTimeout());
        fields.putAll(runner.describePlan(step.method, payload));
        fields.putAll(Map.of("branch", branch, "step", step.method.name,
                "signingKey", runner.transactions.deriveKeys(step.method.name, branch).getFirst()));
        JsonNode begun = advance.apply("step", fields);
        transaction = engine.createForCall(begun.path("callXid").asText(), begun.path("incarnation").asText(), limits.timeout());
        identity = Map.of("xid", transaction.toString(), "branch", branch, "attempt", begun.path("attempt").asLong());
        return engine.runInCall(transaction, () -> {
            StepTransactions.Attempt attempt = runner.transactions.beginRegistered(step.method.name, branch);
            try {
                JsonNode registered = begun.hasNonNull("payload") ? begun.get("payload") : payload;
                if (registered != payload) {
                    restoreArguments(step.method, call, registered, payload);
                }
                return runner.scope.runStep(step, attempt, step.method.isolation, () -> runGuarded(step, call, registered));
            } catch (Throwable e) {
                stepError = e;
                if (!mayCommit) {
                    attempt.fail("", e);
                }
                throw e;
            }
        });
    }

    /** Another system may have seen the arguments of an earlier attempt under this step's id. */
    private void restoreArguments(StepMethod method, MethodInvocation call, JsonNode registered, JsonNode own) {
        stops = true;
        Assert.state(Stream.of("catalog", "identity").allMatch(field -> own.path(field).equals(registered.path(field))),
                () -> "an earlier attempt of the step " + method.name + " ran in another database");
        ((ProxyMethodInvocation) call).setArguments(runner.json.decodeArguments(method, registered, call.getArguments().length));
        stops = false;
    }

    private Object runGuarded(BoundStep step, MethodInvocation call, JsonNode payload) throws Throwable {
        StepMethod method = step.method;
        StepRow row = runner.scope.enterGuard(step.dataSource, transaction.toString(), branch, "try", true);
        if (row.verdict() == Guard.Verdict.DUPLICATE) {
            mayCommit = true;
            stored = runner.json.parse(row.readResult().getBytes(StandardCharsets.UTF_8));
            return findZero(method);
        } else if (row.verdict() != Guard.Verdict.RUN) {
            throw new AssentException("TXN_DECIDED", "the step " + method.name + " does not run, because its call has been "
                    + "cancelled", null);
        }
        Object value = runner.runMethod(method, branch, call);
        if (!runner.isRollbackOnly()) {
            runner.json.requireUnchanged(method, call.getArguments(), payload.get("arguments"));
            engine.runAfterFlush(() -> {
                keepResult(method, row, value);
                transaction.approve(); // a later attempt that finds the row makes no claims
                mayCommit = true;
            });
        }
        return value;
    }

    private void keepResult(StepMethod method, StepRow row, Object value) {
        stops = true;
        stored = runner.json.createObject().set("value", type == Void.class ? NullNode.getInstance()
                : runner.json.encodeValue("result of the call " + name, type, value));
        if (method.keepsResult()) {
            stored = runner.json.encodeResult(method, value);
        }
        stops = false;
        StepScope.translate(() -> {
            row.keepResult(new String(runner.json.format(stored), StandardCharsets.UTF_8));
            return null;
        });
    }

    /** What the proxy returns without running the method. The function gets the journal's value instead. */
    private static Object findZero(StepMethod method) {
        Class<?> returned = method.method.getReturnType();
        return returned.isPrimitive() && returned != void.class ? Array.get(Array.newInstance(returned, 1), 0) : null;
    }
}
