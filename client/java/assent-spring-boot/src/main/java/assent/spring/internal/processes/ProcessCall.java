package assent.spring.internal.processes;

import assent.client.OutcomeUnknownException;
import assent.client.internal.JsonLimits;
import assent.client.internal.global.CallerQuery;
import assent.spring.internal.steps.CallerRows;
import assent.spring.internal.steps.LocalDecision;
import assent.spring.internal.steps.LocalDecision.Proof;
import assent.spring.internal.steps.LocalEngine;
import assent.spring.internal.steps.StepDatabases;
import assent.spring.internal.steps.StepMethod;
import assent.spring.internal.steps.StepRunner;
import assent.spring.internal.steps.StepScope;
import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectWriter;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Type;
import java.lang.reflect.UndeclaredThrowableException;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.function.BiFunction;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.Assert;

/** The attempt of a call that is a caller: the row of its local transaction has the result, and decides. */
final class ProcessCall implements CallAttempt {
    /** MySQL's driver replaces the characters that its connection lacks. */
    private static final ObjectWriter ASCII =
            new JsonMapper(JsonLimits.createFactory()).writer().with(JsonWriteFeature.ESCAPE_NON_ASCII);

    private final StepRunner runner;
    private final LocalEngine engine;
    private final String name;
    private final Limits limits;
    private final Type type;
    private final Callable<?> work;
    /** Null until the cluster has begun the attempt. */
    private Decision decision;
    private Object value;
    private JsonNode result;
    private boolean isUnstorable;
    /** Once its row may exist, only the link knows its end. An exception does not, since a listener's may follow the commit. */
    private Proof proof = Proof.ROLLED_BACK;

    ProcessCall(StepRunner runner, String name, Limits limits, Type type, Callable<?> work) {
        this.runner = runner;
        this.engine = (LocalEngine) runner.engine;
        this.name = name;
        this.limits = limits;
        this.type = type;
        this.work = work;
    }

    @Override
    public End run(BiFunction<String, Map<String, Object>, JsonNode> advance) {
        DataSource source = runner.settings.findSource("");
        StepDatabases.Database database = Processes.prepareDatabase(runner, source);
        TransactionTemplate template = new TransactionTemplate(engine.findManager(source));
        template.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        if (limits.timeout() != null) {
            template.setTimeout(Math.clamp(Math.ceilDiv(limits.timeout().toMillis(), 1000), 1, Integer.MAX_VALUE));
        }
        Throwable error = null;
        try {
            template.executeWithoutResult(status -> {
                // A lazy proxy takes its connection only now, and the attempt's timeout must not include that wait.
                StepScope.translate(() -> DataSourceUtils.getConnection(source).getMetaData());
                begin(source, database, advance);
                value = runWork();
            });
        } catch (RuntimeException | Error e) {
            if (decision == null) {
                throw e;
            }
            error = e instanceof UndeclaredThrowableException wrapper ? Objects.requireNonNullElse(wrapper.getCause(), e) : e;
        }
        Map<String, Object> identity = Map.of("xid", decision.transaction.toString(), "branch", decision.branch());
        End end = switch (proof) {
            case COMMITTED -> End.ofCommit(identity, result);
            case ROLLED_BACK -> End.ofFailure(identity, decision.transaction, error, isUnstorable);
            default -> null;
        };
        CallAttempt.logError(name, decision.transaction, end, error);
        return end;
    }

    private void begin(DataSource source, StepDatabases.Database database,
            BiFunction<String, Map<String, Object>, JsonNode> advance) {
        Decision opening = new Decision();
        ObjectNode payload = runner.callerRows.describeCaller().put(CallerRows.HAS_RESULT, true);
        runner.callerRows.describeDatabase(payload, source, database.catalog(), database.identity());
        CallerQuery query = runner.callerRows.describeQuery(opening, payload);
        Map<String, Object> fields = limits.describe(name, engine.defaultTimeout());
        fields.putAll(query.describeDelegation());
        fields.put("xid", opening.transaction.toString());
        String incarnation = advance.apply("call", fields).path("incarnation").asText();
        decision = opening;
        decision.transaction.cluster().onDemand().recordCall(query, incarnation);
        engine.beginCall(decision, payload, database);
    }

    private Object runWork() {
        try {
            Object returned = work.call();
            isUnstorable = returned != null && StepMethod.isDeferred(returned.getClass());
            Assert.state(!isUnstorable, () -> "the call " + name + " has returned a " + returned.getClass().getSimpleName()
                    + " as its result, but its work must have ended when it returns");
            return returned;
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            throw new UndeclaredThrowableException(e);
        }
    }

    /** The run reports its end, in place of a conclusion or rollback. */
    private final class Decision extends LocalDecision {
        Decision() {
            super(engine.client(), engine.createTransaction(limits.timeout()));
        }

        /** It follows the last flush, which may generate the id of a returned entity. */
        @Override
        protected String encodeResult() {
            try {
                result = runner.json.encodeValue("result of the call " + name, type, value);
                proof = Proof.NONE;
                return ASCII.writeValueAsString(Map.of("value", result));
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            } finally {
                isUnstorable = result == null;
            }
        }

        @Override
        protected boolean needsDelegation() {
            return false;
        }

        @Override
        protected OutcomeUnknownException reportCommit() {
            transaction.recordEnd(true);
            proof = Proof.COMMITTED;
            return null;
        }

        @Override
        protected void reportRollback() {
            transaction.recordEnd(false);
            proof = Proof.ROLLED_BACK;
        }

        @Override
        protected OutcomeUnknownException reportDoubt() {
            transaction.recordEnd(false);
            return new OutcomeUnknownException("the local commit has not been confirmed, and its row cannot be read. The "
                    + "process will follow its result", transaction.toString(), null, null);
        }
    }
}
