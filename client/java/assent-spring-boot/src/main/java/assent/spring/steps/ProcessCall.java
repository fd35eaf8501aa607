package assent.spring.steps;

import assent.client.Guard;
import assent.client.OutcomeUnknownException;
import assent.client.internal.ErrorTexts;
import assent.client.internal.global.CallerQuery;
import assent.client.internal.global.FailedStep;
import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectWriter;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.System.Logger.Level;
import java.lang.reflect.Type;
import java.lang.reflect.UndeclaredThrowableException;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.Assert;

/** One attempt of a process's call: a caller whose transaction the {@link Replay} begins, and whose end that reports. */
final class ProcessCall extends LocalDecision {
    /** The member of a query's payload which says that the row has a result. */
    static final String HAS_RESULT = "hasResult";
    /** MySQL's driver replaces the characters that its connection lacks. */
    private static final ObjectWriter ASCII = new JsonMapper().writer().with(JsonWriteFeature.ESCAPE_NON_ASCII);

    /** That of the query. */
    final ObjectNode payload;
    final StepDatabases.Database database;
    private final StepRunner runner;
    private final DataSource source;
    private final String name;
    private final Limits limits;
    private final CallerQuery query;
    private Supplier<JsonNode> encoder;
    private JsonNode result;
    private Throwable error;
    /** Once its row may exist, only the link knows its end. */
    private Proof proof = Proof.ROLLED_BACK;

    /** Each is null for its default. */
    record Limits(Duration timeout, Duration retry) {
    }

    private ProcessCall(StepRunner runner, DataSource source, StepDatabases.Database database, String name, Limits limits) {
        super(runner.engine.client(), ((LocalEngine) runner.engine).createTransaction(limits.timeout));
        this.runner = runner;
        this.source = source;
        this.database = database;
        this.name = name;
        this.limits = limits;
        this.payload = runner.callerRows.describeCaller().put(HAS_RESULT, true);
        runner.callerRows.describeDatabase(payload, source, database.catalog(), database.identity());
        this.query = runner.callerRows.describeQuery(this, payload);
    }

    static ProcessCall prepare(StepRunner runner, String name, Limits limits) {
        DataSource source = runner.settings.findSource("");
        return new ProcessCall(runner, source, Processes.prepareDatabase(runner, source), name, limits);
    }

    /** The field {@code call} of its request. */
    Map<String, Object> describeBegin() {
        Map<String, Object> fields = new HashMap<>(query.describeDelegation());
        fields.putAll(Map.of("name", name, "xid", transaction.toString()));
        fields.put("timeoutMs", transaction.cluster().timeout().toMillis());
        fields.compute("retryMs", (field, none) -> limits.retry == null ? null : Math.max(1, limits.retry.toMillis()));
        return fields;
    }

    /** Afterwards {@link #proof} says how it has ended. An exception does not, since a listener's may follow the commit. */
    void run(String incarnation, Type type, Callable<?> work) {
        LocalEngine engine = (LocalEngine) runner.engine;
        try {
            transaction.cluster().onDemand().recordCall(query, incarnation);
            TransactionTemplate template = new TransactionTemplate(engine.findManager(source));
            template.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
            if (limits.timeout != null) {
                template.setTimeout(Math.clamp(Math.ceilDiv(limits.timeout.toMillis(), 1000), 1, Integer.MAX_VALUE));
            }
            template.executeWithoutResult(status -> {
                engine.beginCall(this);
                Object value = runWork(work);
                encoder = () -> runner.json.encodeValue("result of the call " + name, type, value);
            });
        } catch (RuntimeException | Error e) {
            error = e instanceof UndeclaredThrowableException wrapper ? Objects.requireNonNullElse(wrapper.getCause(), e) : e;
            StepRunner.LOG.log(proof == Proof.ROLLED_BACK && findRefusal(e) != null ? Level.DEBUG : Level.WARNING, "The call "
                    + name + " has " + (proof == Proof.COMMITTED ? "thrown after its commit" : "failed") + " in transaction "
                    + transaction, error);
        }
    }

    private Object runWork(Callable<?> work) {
        try {
            Object value = work.call();
            Assert.state(value == null || !StepMethod.isDeferred(value.getClass()), () -> "the call " + name + " has returned a "
                    + value.getClass().getSimpleName() + ", but its work must have ended when it returns");
            return value;
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            throw new UndeclaredThrowableException(e);
        }
    }

    /** It follows the last flush, which may generate the id of a returned entity. */
    @Override
    String encodeResult() {
        result = encoder.get();
        proof = Proof.NONE;
        try {
            return ASCII.writeValueAsString(Map.of("value", result));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Override
    boolean needsDelegation() {
        return false;
    }

    @Override
    OutcomeUnknownException reportCommit() {
        transaction.recordEnd(true);
        proof = Proof.COMMITTED;
        return null;
    }

    @Override
    void reportRollback() {
        transaction.recordEnd(false);
        proof = Proof.ROLLED_BACK;
    }

    @Override
    OutcomeUnknownException reportDoubt() {
        transaction.recordEnd(false);
        return new OutcomeUnknownException("the local commit has not been confirmed, and its row cannot be read. The process "
                + "will follow its result", transaction.toString(), null, null);
    }

    Proof proof() {
        return proof;
    }

    JsonNode result() {
        return result;
    }

    /** The field {@code committed}. */
    Map<String, Object> describeCommit() {
        return Map.of("xid", transaction.toString(), "branch", branch(), "result", result);
    }

    /** The field {@code failed}. */
    Map<String, Object> describeFailure() {
        Throwable refusal = findRefusal(error);
        Map<String, Object> fields = new HashMap<>(Map.of("xid", transaction.toString(), "branch", branch(),
                "message", error == null ? "the call was rolled back" : describeError(error), "refused", refusal != null));
        FailedStep step = transaction.children().failedStep();
        if (step != null) {
            fields.putAll(Map.of("failedBranch", step.branch(), "failure", step.message()));
        }
        if (transaction.flagRollback() != null) {
            fields.put("outcome", "HEURISTIC");
        }
        return fields;
    }

    /** The error or its cause that is a refusal, or null. */
    static Throwable findRefusal(Throwable error) {
        return ErrorTexts.listCauses(error).stream().filter(Guard.Refusal.class::isInstance).findFirst().orElse(null);
    }

    static String describeError(Throwable error) {
        return FailedStep.limitMessage(ErrorTexts.describe(Objects.requireNonNullElse(findRefusal(error), error)));
    }
}
