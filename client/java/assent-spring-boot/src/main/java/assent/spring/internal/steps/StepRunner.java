package assent.spring.internal.steps;

import static org.springframework.transaction.TransactionDefinition.ISOLATION_DEFAULT;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Guard;
import assent.client.StepRow;
import assent.client.internal.ErrorTexts;
import assent.client.internal.Synchronizations;
import assent.client.internal.global.Engine;
import assent.client.internal.global.StepTransactions;
import assent.client.internal.jdbc.ServerWrites;
import assent.spring.internal.BootClasses;
import assent.spring.internal.Meters;
import assent.spring.internal.jpa.EntityChecks;
import assent.spring.internal.json.ValueMapper;
import assent.spring.internal.proxies.Execution;
import assent.spring.internal.proxies.PlainCalls;
import assent.spring.steps.CurrentStep;
import assent.spring.steps.StepTester;
import assent.spring.web.ErrorResponses;
import assent.spring.web.SpringInternals;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.StringUtils;

/** Runs a call of a step: it registers the step, and then commits the method's work with its guard row. */
public final class StepRunner implements SmartInitializingSingleton {
    public static final System.Logger LOG = System.getLogger("assent.spring");
    public static final String PATH = "/assent/steps/";
    public static final ScopedValue<Substitute> SUBSTITUTE = ScopedValue.newInstance();
    static final String STEP_METER = "assent.steps";
    private static final int RESULT_BYTES_MAX = 64 << 10;
    private static final String EXECUTION = Execution.class.getName();
    private static final PlainCalls PLAIN_CALLS = new PlainCalls(StepMethod::findAnnotated, StepScope.class);
    /** The classes whose exceptions quote no business data. */
    private static final Pattern OWN_CLASS =
            Pattern.compile("assent\\.spring\\.(steps|internal\\.(steps|processes|jpa|proxies))\\..*");
    private static final boolean HAS_WEB = ClassUtils.isPresent("org.springframework.http.ResponseEntity", null);

    public final Engine engine;
    public final StepTransactions transactions;
    public final StepDatabases databases;
    final EntityChecks entities;
    public final StepScope scope;
    public final CallerRows callerRows;
    public final StepJson json;
    public final Meters meters;
    public final StepSettings settings;
    public final Reachability reachability;

    /** Runs a step that is called without a global transaction, as a process does for its call of one step. */
    public interface Substitute {
        Object runStep(BoundStep step, MethodInvocation call) throws Throwable;
    }

    /** Rolls the local transaction back, although the method has returned. */
    private static final class ErrorResult extends RuntimeException {
        private final transient Object result;

        ErrorResult(Object result) {
            super("it has returned a response that is not 2xx, an exception or false, or asked for a rollback",
                    null, true, false);
            this.result = result;
        }
    }

    public StepRunner(Engine engine, StepSettings settings) {
        this.engine = engine;
        this.settings = settings;
        this.reachability = new Reachability(BootClasses.hasBean(settings.beans, StepTester.class));
        this.transactions = new StepTransactions(engine, settings.keys());
        this.callerRows = new CallerRows(this);
        this.databases = new StepDatabases(engine);
        this.entities = EntityChecks.create(engine, settings.beans);
        this.scope = new StepScope(engine, transactions, databases, entities, engine.isXa() ? settings.findManager() : null);
        this.json = new StepJson(ValueMapper.create(settings.beans));
        this.meters = settings.beans.getBeanProvider(Meters.class).getIfAvailable(() -> Meters.NONE);
        engine.watchNesting();
        if (engine instanceof LocalEngine local) {
            local.watchManagers(settings.beans, callerRows);
        }
    }

    /** Within a step or callback. */
    public boolean isRollbackOnly() {
        return engine.activeTransaction().isRollbackOnly();
    }

    /** The manager of a test's transactions. */
    public PlatformTransactionManager findManager() {
        return engine.isXa() ? settings.findManager() : settings.beans.getBean(PlatformTransactionManager.class);
    }

    /** On MariaDB and MySQL, a caller cannot use a table that is newer than its snapshot. */
    @Override
    public void afterSingletonsInstantiated() {
        if (!engine.isXa() && (engine.hasOnlySteps() || settings.callsServices())) {
            Assert.state(settings.findDefect() == null, () -> "assent.propagation.services: " + settings.findDefect());
            try {
                databases.prepareSource(settings.findSource(""), false);
            } catch (SQLException | RuntimeException e) {
                LOG.log(Level.DEBUG, "The table assent_branch is left to the first caller", e);
            }
        }
    }

    /** Refuses a step that the application's other beans do not support. */
    public void prepare(BoundStep step) {
        if (step.dataSource == null) {
            step.method.require(settings.findDefect() == null, settings.findDefect());
            json.checkTypes(step.method);
            step.dataSource = settings.findDataSource(step.method, !engine.isXa());
            engine.noteStep();
            engine.setCallerCheck(PLAIN_CALLS::explain); // an application without steps is spared its walks of the stack
        }
    }

    /** Records the time of work that may throw, with its {@code outcome} as a further tag. */
    Object measure(ServerWrites.Execution work, String meter, String... tags) throws Throwable {
        long start = System.nanoTime();
        String outcome = "success";
        try {
            return work.run();
        } catch (Throwable e) {
            outcome = ErrorTexts.findCause(e, Guard.Refusal.class) != null ? "refusal" : "failure";
            throw e;
        } finally {
            meters.recordTime(meter, System.nanoTime() - start,
                    StringUtils.concatenateStringArrays(tags, new String[] {"outcome", outcome}));
        }
    }

    Object runStep(BoundStep step, MethodInvocation call) throws Throwable {
        try {
            Substitute substitute = SUBSTITUTE.isBound() && !engine.isActive() ? SUBSTITUTE.get() : this::attemptStep;
            return measure(() -> substitute.runStep(step, call), STEP_METER, "name", step.method.name, "op", "step");
        } catch (ErrorResult e) {
            return e.result;
        }
    }

    private Object attemptStep(BoundStep step, MethodInvocation call) throws Throwable {
        StepMethod method = step.method;
        StepTransactions.Attempt attempt = transactions.begin(method.name);
        try {
            prepare(step);
            if (attempt == null) {
                return runAlone(step, call);
            }
            ObjectNode payload = describeCall(step, call.getArguments(), attempt.isSimulated() ? null : attempt::limitClient);
            if (attempt.findIsolation(ISOLATION_DEFAULT) != ISOLATION_DEFAULT) {
                payload.put("isolation", attempt.findIsolation(ISOLATION_DEFAULT));
            }
            String registered = step.mayBeRouted() ? null : attempt.register(describePlan(method, payload));
            Object result = runRegistered(step, call, attempt, payload, registered);
            entities.watchResult(method.name, result);
            attempt.succeed();
            return result;
        } catch (Throwable e) {
            if (attempt != null) {
                attempt.fail(describeFailure(e), e);
            }
            throw e;
        }
    }

    /**
     * {@code registered} is the xid of the outermost transaction, or null if the step's connection must precede its registration.
     */
    private Object runRegistered(BoundStep step, MethodInvocation call, StepTransactions.Attempt attempt, ObjectNode payload,
            String registered) throws Throwable {
        StepMethod method = step.method;
        int isolation = method.isolation != ISOLATION_DEFAULT ? method.isolation : attempt.findIsolation(ISOLATION_DEFAULT);
        return scope.runStep(step, attempt, isolation, () -> {
            String owner = registered != null ? registered
                    : attempt.register(describePlan(method, payload.put("guardSchema", StepScope.locateTable(step))));
            transactions.enter(attempt); // now with its owner
            StepRow row = scope.enterGuard(step.dataSource, owner, attempt.branch, "try", attempt.isInCall());
            if (row.verdict() != Guard.Verdict.RUN) {
                throw new AssentException("TXN_DECIDED", "the step " + method.name + " does not run, because transaction "
                        + owner + " has been rolled back", null);
            }
            Object value = runMethod(method, attempt.branch, call);
            if (!isRollbackOnly()) {
                json.requireUnchanged(method, call.getArguments(), payload.get("arguments"));
                if (method.keepsResult()) { // its listeners may change the result
                    Synchronizations.runBeforeCommit(readOnly ->
                            keepResult(step, attempt, row, payload, json.encodeResult(method, value)));
                }
            }
            return value;
        });
    }

    /** A tenant's table may lack the column that the default one has. */
    private void keepResult(BoundStep step, StepTransactions.Attempt attempt, StepRow row, JsonNode payload, JsonNode result) {
        if (step.mayBeRouted() || payload.has("context") || !databases.prepareDatabase(step, false).hasResults()) {
            attempt.keepResult(result);
            return;
        }
        String text = result.toString();
        if (text.getBytes(StandardCharsets.UTF_8).length > RESULT_BYTES_MAX) {
            throw new AssentException("TOO_LARGE", "cannot store the result of the step " + step.method.name
                    + ": it has more than 64 KiB", null);
        }
        StepScope.translate(() -> {
            row.keepResult(text);
            return null;
        });
    }

    /** The text of any other exception, or one that quotes a cause, may contain business data. */
    private static String describeFailure(Throwable error) {
        if (error instanceof UnexpectedRollbackException rollback && rollback.getRootCause() instanceof AssentException refusal) {
            return ": " + refusal.getMessage();
        }
        StackTraceElement[] frames = error.getStackTrace();
        boolean isOwn = error instanceof ErrorResult || error.getCause() == null && frames.length > 0
                && OWN_CLASS.matcher(frames[0].getClassName()).matches();
        return isOwn ? ": " + error.getMessage() : " with " + error.getClass().getSimpleName();
    }

    /** The interceptor next to the method. */
    Object observeMethod(MethodInvocation call) throws Throwable {
        return ((ProxyMethodInvocation) call).getUserAttribute(EXECUTION) instanceof Execution execution ? execution.invoke(call)
                : new Execution(engine, call.getMethod(), call.getArguments()).invoke(call);
    }

    /** Within a callback, or within another step without a transaction, it is part of that one's work. */
    private Object runAlone(BoundStep step, MethodInvocation call) throws Throwable {
        if (step.method.requiresTransaction) {
            throw new IllegalTransactionStateException("the step " + step.method.name + " requires a transaction, but this "
                    + "thread has none, so nothing could compensate it. Call it within @Transactional, or from a request that "
                    + "has joined its caller's transaction; or declare requiresTransaction = false");
        }
        return engine.isActive() ? call.proceed() : scope.runStep(step, null, step.method.isolation,
                () -> runMethod(step.method, StepTransactions.makeBranch(), call));
    }

    public Object runMethod(StepMethod method, String id, MethodInvocation call) throws Throwable {
        StepScope.CURRENT.set(new CurrentStep(id, false));
        Execution execution = new Execution(engine, method.method, call.getArguments());
        ((ProxyMethodInvocation) call).setUserAttribute(EXECUTION, execution);
        Runnable checkEntities = entities.watchArguments(method.name, call.getArguments());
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
        if (!isRollbackOnly()) {
            execution.verify();
            TransactionSynchronizationUtils.triggerFlush();
            checkEntities.run();
        }
        return result;
    }

    /** Returns the payload of the step's callbacks. {@code client} is null if a test stands in for the cluster. */
    public ObjectNode describeCall(BoundStep step, Object[] arguments, Supplier<AssentClient> client) {
        StepMethod method = step.method;
        ObjectNode payload = json.encodeArguments(method, arguments, argument -> entities.refuseManaged(method.name, argument));
        payload.put("confirms", method.confirm != null);
        settings.storeContexts(payload);
        CallerLocale.store(payload);
        StepDatabases.Database database = databases.prepareDatabase(step, false);
        try {
            if (client != null) {
                databases.recordCluster(step.dataSource, database, client);
            }
        } catch (AssentException e) {
            throw StepTransactions.explain(e, "cannot register the step " + method.name);
        } catch (SQLException e) {
            throw StepScope.translate(e);
        }
        if (step.mayBeRouted()) {
            payload.put("database", database.resource()); // a router must choose it again for the callbacks
        }
        return payload.put("catalog", database.catalog()).put("identity", database.identity());
    }

    /** The fields of its registration that lead to its callbacks. */
    public Map<String, Object> describePlan(StepMethod method, ObjectNode payload) {
        String url = settings.findUrl() + PATH + method.name;
        Map<String, Object> plan = new HashMap<>(
                Map.of("cancelUrl", url, "payload", payload, "keepResult", method.keepsResult()));
        if (method.confirm != null) {
            plan.put("confirmUrl", url);
        }
        return plan;
    }
}
