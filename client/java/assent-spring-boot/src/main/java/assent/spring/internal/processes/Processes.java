package assent.spring.internal.processes;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Call;
import assent.client.Guard;
import assent.client.StepRow;
import assent.client.internal.global.FailedStep;
import assent.client.internal.global.Xids;
import assent.spring.internal.outbox.ProcessRows;
import assent.spring.internal.pools.SparePools;
import assent.spring.internal.steps.CallerLocale;
import assent.spring.internal.steps.LocalDecision;
import assent.spring.internal.steps.LocalEngine;
import assent.spring.internal.steps.StepCallbacks;
import assent.spring.internal.steps.StepDatabases;
import assent.spring.internal.steps.StepMethod;
import assent.spring.internal.steps.StepRunner;
import assent.spring.internal.steps.StepScope;
import assent.spring.steps.AssentProcess;
import assent.spring.steps.CurrentStep;
import assent.spring.steps.ProcessStatus;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import javax.sql.DataSource;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;
import org.springframework.util.function.SingletonSupplier;

/** The processes of an application: their requests to the cluster, and its callbacks to them. */
public final class Processes implements SmartInitializingSingleton {
    public static final String NAME = StepMethod.PROCESS_NAME;

    static final String LACKS_COLUMN = "processes need a column for their results. Run: alter table assent_branch add column "
            + "result text, or mediumtext on MariaDB and MySQL";
    private static final int DEFAULT_SLOTS = 10;
    private static final Pattern VALID_NAME = Pattern.compile("[A-Za-z0-9._-]{1,100}");
    private static final int ID_BYTES_MAX = 120;
    private static final int CONTEXT_BYTES_MAX = 4 << 10;
    /** The longest wait of one request, which stays below the timeout of an attempt. */
    private static final long WAIT_MS_MAX = 2500;
    private static final Duration START_PAUSE = Duration.ofMillis(20);

    public final ProcessQueries queries;
    private final StepRunner runner;
    private final AssentClient client;
    private final Map<String, ProcessDeclaration<?, ?>> declared = new ConcurrentHashMap<>();
    private final SingletonSupplier<ProcessRows> outbox;
    private final SingletonSupplier<Semaphore> slots;

    public Processes(StepRunner runner) {
        this.runner = runner;
        this.client = runner.engine.client().failFast(Long.MAX_VALUE);
        this.queries = new ProcessQueries(runner, client);
        this.slots = SingletonSupplier.of(() ->
                new Semaphore(SparePools.findSize(runner.settings.findSource(""), DEFAULT_SLOTS), true));
        this.outbox = SingletonSupplier.of(() -> runner.settings.beans.getBeanProvider(ProcessRows.class).getIfUnique(() -> {
            throw new IllegalStateException("within a transaction, a process is started, signalled and cancelled through the "
                    + "outbox: set assent.outbox-resource, or make one Outbox bean @Primary");
        }));
    }

    public static String checkName(String kind, String name) {
        Assert.isTrue(VALID_NAME.matcher(name).matches(),
                () -> "the name '" + name + "' of a " + kind + " must have 1 to 100 letters, digits and ._-");
        return name;
    }

    public boolean isEmpty() {
        return declared.isEmpty();
    }

    public void register(ProcessDeclaration<?, ?> process) {
        Function<String, RuntimeException> refusal =
                cause -> new IllegalStateException("cannot use " + process.beanClass.getName() + " as a process: " + cause);
        String defect = runner.engine.isXa() ? "its calls would be XA transactions, which hold their locks until the process "
                + "ends. Run it in an application without JTA" : runner.settings.findDefect();
        if (defect != null) {
            throw refusal.apply(defect);
        }
        runner.json.checkType("its input", process.inputType, refusal);
        runner.json.checkType("its result", process.resultType, refusal);
        process.signals.forEach((name, each) -> runner.json.checkType("its signal " + name, each.type(), refusal));
        if (declared.putIfAbsent(process.name, process) != null) {
            throw refusal.apply("another bean has its name '" + process.name + "' too. Each process needs its own name, and "
                    + "its bean must be a singleton");
        }
    }

    /** A new instance must know all processes for their callbacks, so lazy beans are created too. */
    @Override
    public void afterSingletonsInstantiated() {
        runner.settings.beans.getBeansOfType(AssentProcess.class);
    }

    /** {@code businessKey} may be null. */
    public <I> void start(ProcessDeclaration<I, ?> process, String id, I input, String businessKey, boolean takesSteps) {
        ObjectNode request = describeRequest(id).put("name", process.name).put("version", process.version)
                .put("url", runner.settings.findUrl() + StepRunner.PATH + NAME).put("hasUndo", process.undo != null)
                .put("signingKey", runner.transactions.deriveKeys(NAME, id).getFirst());
        request.set("input", runner.json.encodeValue("input of the process " + process.name, process.inputType, input));
        ArrayNode signals = request.putArray("signals");
        process.signals.values().forEach(each -> signals.addPOJO(each.describeDeclaration()));
        ObjectNode context = runner.callerRows.describeCaller();
        CallerLocale.store(context);
        if (countBytes(context.toString()) > CONTEXT_BYTES_MAX) {
            throw new AssentException("TOO_LARGE", "the values of the StepContext beans have more than 4 KiB", null);
        } else if (!context.isEmpty()) {
            request.set("context", context);
        }
        if (!client.application().isEmpty()) {
            request.put("owner", client.application());
        }
        if (businessKey != null) {
            request.put("businessKey", checkId("businessKey", businessKey));
        }
        if (takesSteps) {
            LocalDecision caller = ((LocalEngine) runner.engine).findOrdinaryCaller();
            if (caller == null || caller.handsOver()) {
                throw new IllegalTransactionStateException(caller != null ? "only one process can take the steps of a transaction"
                        : "a start can take the steps only of a transaction that decides them: call it within @Transactional, "
                                + "and not in a joined request, a step or the call of a process");
            }
            submit("start", request.put("takes", caller.transaction.toString()));
            caller.handOver(outbox.obtain().watchLastRow());
        } else {
            submit("start", request);
        }
    }

    public <V> void signal(ProcessDeclaration<?, ?> process, String id, String signal, V value, String signalId) {
        ProcessDeclaration.DeclaredSignal<?, ?> own = process.findSignal(signal);
        ObjectNode request = describeRequest(id);
        own.describe().forEach(request::putPOJO);
        request.set("value", runner.json.encodeValue("value of the signal " + signal, own.type(), value));
        if (signalId != null) {
            request.put("id", checkId("signalId", signalId));
        }
        submit("signal", request);
    }

    public void cancel(String id, String reason) {
        submit("cancel", describeRequest(id).put("reason", FailedStep.limitMessage(Objects.requireNonNull(reason, "reason"))));
    }

    private ObjectNode describeRequest(String id) {
        return runner.json.createObject().put("xid", checkId("id", id));
    }

    /** The cluster would refuse a row only after its transaction has committed. */
    private static String checkId(String parameter, String id) {
        Assert.isTrue(!Objects.requireNonNull(id, parameter).isEmpty() && countBytes(id) <= ID_BYTES_MAX
                && FailedStep.limitMessage(id).equals(id), () -> parameter + ": it needs 1 to " + ID_BYTES_MAX
                + " bytes without control characters");
        return id;
    }

    private static int countBytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8).length;
    }

    private void submit(String verb, ObjectNode request) {
        if (TransactionSynchronizationManager.isActualTransactionActive()) {
            outbox.obtain().writeProcessRow(verb, request.get("xid").asText(),
                    new String(runner.json.format(request), StandardCharsets.UTF_8));
        } else {
            client.post("/process/" + verb, request.propertyStream().collect(Collectors.toMap(Map.Entry::getKey,
                    field -> field.getValue().isTextual() ? field.getValue().asText() : field.getValue())));
        }
    }

    public <R> ProcessStatus<R> fetchStatus(ProcessDeclaration<?, R> process, String id, Duration wait) {
        String path = "/process/" + Xids.encode(checkId("id", id));
        for (long start = System.nanoTime();; LockSupport.parkNanos(START_PAUSE.toNanos())) {
            long waitMs = Math.min(WAIT_MS_MAX, wait.minusNanos(System.nanoTime() - start).toMillis());
            try {
                ProcessStatus<R> status = parseStatus(process, id, client.get(path + (waitMs > 0 ? "?waitMs=" + waitMs : "")));
                if (waitMs <= 0 || status.hasEnded() || status.status().equals("SUSPENDED")) {
                    return status;
                }
            } catch (AssentException e) {
                if (waitMs <= 0 || !e.code().equals("TXN_NOT_FOUND")) {
                    throw e;
                }
            }
        }
    }

    private <R> ProcessStatus<R> parseStatus(ProcessDeclaration<?, R> process, String id, JsonNode data) {
        Assert.isTrue(data.path("name").asText().equals(process.name),
                () -> "the process " + id + " has the name " + data.path("name").asText() + ", not " + process.name);
        R result = !data.hasNonNull("result") ? null
                : runner.json.decodeValue("result of the process " + process.name, process.resultType, data.get("result"));
        return new ProcessStatus<>(data.path("status").asText(), data.path("outcome").asText(""), result,
                data.path("journal").valueStream().map(entry -> parsePosition(entry, "atMs")).toList(),
                data.hasNonNull("current") ? parsePosition(data.get("current"), "untilMs") : null, data.path("reason").asText(""),
                data.path("error").asText(""));
    }

    private static ProcessStatus.Position parsePosition(JsonNode entry, String time) {
        return new ProcessStatus.Position(entry.path("kind").asText(), entry.path("name").asText(),
                entry.path("outcome").asText(), entry.hasNonNull(time) ? Instant.ofEpochMilli(entry.get(time).asLong()) : null);
    }

    /** Why this instance must not run the code of the callback with this body, or null. */
    static String findMismatch(ProcessDeclaration<?, ?> process, JsonNode body) {
        return process == null ? "this service has no process " + body.path("name").asText()
                : body.path("version").asInt() <= process.version ? null
                : "the process has the version " + body.path("version") + ", but this instance declares the version "
                        + process.version;
    }

    /** Returns false if the instance is too busy. After an exception the callback is to be repeated. */
    public boolean run(String xid, String incarnation, JsonNode body) {
        return runInContext(runner, body,
                () -> new Replay(runner, slots.obtain(), xid, incarnation, body).run(declared.get(body.path("name").asText())));
    }

    /** Runs the work with the tenant and the locale that the start has stored in {@code body}. */
    static <T> T runInContext(StepRunner runner, JsonNode body, Supplier<T> work) {
        Runnable resetLocale = CallerLocale.restore(body.path("context"));
        try {
            runner.settings.restoreContexts(NAME, body.path("context"));
            return work.get();
        } finally {
            resetLocale.run();
            runner.settings.clearContexts();
        }
    }

    /** Undoes a start or a signal, once. After an exception the callback is to be repeated. */
    public StepCallbacks.Outcome undo(Call call, JsonNode body) {
        ProcessDeclaration<?, ?> process = declared.get(body.path("name").asText());
        Assert.isTrue(call.op().equals("compensate"), () -> "a process has no " + call.op());
        Assert.state(findMismatch(process, body) == null, () -> findMismatch(process, body));
        return runInContext(runner, body, () -> {
            DataSource source = runner.settings.findSource("");
            prepareDatabase(runner, source);
            return runner.scope.runAsCaller(source, () -> StepScope.translate(() -> {
                StepRow row = runner.scope.enterGuard(source, call.xid(), call.branch(), "cancel", false);
                if (row.verdict() == Guard.Verdict.EMPTY) {
                    row.markCompensated();
                    StepScope.CURRENT.set(new CurrentStep(call.branch(), true));
                    runUndo(process, body);
                }
                return new StepCallbacks.Outcome(row.verdict(), row.isCompensated());
            }));
        });
    }

    private <I> void runUndo(ProcessDeclaration<I, ?> process, JsonNode body) {
        I input = runner.json.decodeValue("input of the process " + process.name, process.inputType, body.get("input"));
        if (body.hasNonNull("signal")) {
            undoSignal(process.findSignal(body.get("signal").asText()), input, body.get("value"));
        } else {
            Assert.state(process.undo != null, () -> "the process " + process.name + " no longer declares its undo");
            process.undo.accept(input);
        }
    }

    private <I, V> void undoSignal(ProcessDeclaration.DeclaredSignal<I, V> own, I input, JsonNode value) {
        Assert.state(own.undo() != null, () -> "the signal " + own.name() + " no longer declares its undo");
        own.undo().accept(input, runner.json.decodeValue("value of the signal " + own.name(), own.type(), value));
    }

    /** Precedes the guard row of a call or an undo. */
    static StepDatabases.Database prepareDatabase(StepRunner runner, DataSource source) {
        return StepScope.translate(() -> {
            StepDatabases.Database known = runner.databases.findPrepared(source);
            StepDatabases.Database database = runner.databases.prepareSource(source,
                    StepDatabases.mayBeRouted(source) || known != null && !known.hasResults());
            Assert.state(database.hasResults(), LACKS_COLUMN);
            runner.databases.recordCluster(source, database, runner.engine::client);
            return database;
        });
    }
}
