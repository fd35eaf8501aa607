package assent.conformance;

import static com.fasterxml.jackson.databind.DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES;

import assent.client.AssentClient;
import assent.client.Guard;
import assent.client.OutcomeUnknownException;
import assent.client.Saga;
import assent.client.Step;
import assent.conformance.Journal.Entry;
import assent.spring.Outbox;
import assent.spring.steps.CurrentTransaction;
import assent.spring.steps.ListedProcess;
import assent.spring.steps.ProcessFilter;
import assent.spring.steps.ProcessStatus;
import assent.spring.steps.ProcessStop;
import assent.spring.steps.Signal;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.MissingNode;
import jakarta.servlet.http.HttpServletRequest;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Import;
import org.springframework.http.HttpStatus;
import org.springframework.http.ResponseEntity;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.StringUtils;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** The service of the conformance suite, whose README.md specifies it. */
@EnableAutoConfiguration
@Import({Journal.class, ScriptProcess.class, SecondPass.class})
@RestController
class Service {
    private static final System.Logger LOG = System.getLogger("service");
    static final JsonMapper JSON = JsonMapper.builder().disable(FAIL_ON_UNKNOWN_PROPERTIES).build();

    private final Journal journal;
    private final JdbcTemplate sql;
    private final TransactionTemplate transaction;
    private final AssentClient client;
    private final Guard guard;
    private final Guard receiver;
    private final Outbox outbox;
    private final CurrentTransaction current;
    private final ScriptProcess process;
    private final RestClient http;
    private final Set<String> seenKeys = ConcurrentHashMap.newKeySet();

    record Message(String id, Map<String, String> headers, String body, JsonNode actions, long keepSeconds) {
    }

    record Progress(String status, List<String> result, int position) {
    }

    Service(Journal journal, JdbcTemplate sql, TransactionTemplate transaction, AssentClient client, RestClient.Builder http,
            Outbox outbox, CurrentTransaction current, ScriptProcess process) {
        this.process = process;
        this.journal = journal;
        this.sql = sql;
        this.transaction = transaction;
        this.client = client;
        this.guard = Guard.unsigned(sql.getDataSource());
        this.receiver = Guard.receiving(sql.getDataSource(), client);
        this.outbox = outbox;
        this.current = current;
        this.http = http.requestFactory(
                new JdkClientHttpRequestFactory(HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build())).build();
    }

    public static void main(String[] args) {
        new SpringApplicationBuilder(Service.class).properties("server.address=127.0.0.1", "server.port=${PORT}",
                "spring.application.name=${ASSENT_APPLICATION}", "spring.main.banner-mode=off", "logging.level.root=warn",
                "spring.datasource.url=jdbc:${DATABASE_KIND}://127.0.0.1:${DATABASE_PORT}/${DATABASE_NAME}"
                        + (System.getenv("BEHIND_POOLER") == null ? "" : "?prepareThreshold=0"),
                "spring.datasource.username=${DATABASE_USER}", "spring.datasource.hikari.maximum-pool-size=4",
                "assent.nodes=${ASSENT_ENDPOINTS}", "assent.outbox-resource=${RESOURCE}", "assent.propagation.join=true",
                "assent.propagation.services=${SERVICES}").run();
    }

    @GetMapping("/health")
    void reportHealth() {
    }

    @PostMapping("/order")
    Map<String, String> order(@RequestBody JsonNode order) {
        Map<String, String> response = new HashMap<>(Map.of("outcome", "committed"));
        TransactionTemplate timed = createTemplate(TransactionDefinition.PROPAGATION_REQUIRED);
        if (order.has("timeoutMs") || order.has("deadlineMs")) {
            timed.setTimeout(Math.ceilDiv(order.path("deadlineMs").asInt(order.path("timeoutMs").asInt()), 1000));
        }
        try {
            timed.executeWithoutResult(status -> {
                response.put("xid", current.xid());
                journal.record(order.path("id").asText(), "order");
                runActions(order.path("actions"));
            });
        } catch (RuntimeException e) {
            LOG.log(System.Logger.Level.WARNING, e.toString());
            response.put("outcome", e instanceof OutcomeUnknownException ? "unknown" : "rolled back");
        }
        return response;
    }

    @PostMapping({"/work", "/work-twice"})
    ResponseEntity<Void> work(@RequestBody JsonNode work) {
        try {
            if (!work.hasNonNull("key") || seenKeys.add(work.get("key").asText())) {
                runActions(work.path("actions"));
            }
            return ResponseEntity.ok().build();
        } catch (RuntimeException e) {
            LOG.log(System.Logger.Level.WARNING, e.toString());
            return ResponseEntity.unprocessableEntity().build();
        }
    }

    @PostMapping("/process")
    ResponseEntity<Object> controlProcess(@RequestBody JsonNode command) {
        try {
            if (!command.path("do").asText().equals("status")) {
                process.runCommand(command.path("do").asText(), command);
                return ResponseEntity.ok(Map.of());
            }
            ProcessStatus<List<String>> status =
                    process.status(command.path("xid").asText(), Duration.ofMillis(command.path("waitMs").asLong()));
            return ResponseEntity.ok(new Progress(status.status(), status.result(), status.journal().size()));
        } catch (RuntimeException e) {
            return ResponseEntity.unprocessableEntity().body(Map.of("error", e.toString()));
        }
    }

    @GetMapping("/processes")
    List<String> listProcesses(String businessKey, String status, String signal) {
        ProcessFilter filter = new ProcessFilter();
        filter = StringUtils.hasLength(businessKey) ? filter.businessKey(businessKey) : filter;
        filter = StringUtils.hasLength(status) ? filter.status(status.split(",")) : filter;
        filter = StringUtils.hasLength(signal) ? filter.waitingFor(Signal.of(signal, String.class)) : filter;
        return process.list(filter).map(ListedProcess::id).toList();
    }

    @GetMapping("/check-processes")
    List<ProcessStop> checkProcesses() {
        return process.check();
    }

    @PostMapping("/consume")
    void consume(@RequestBody Message message) throws SQLException {
        Guard consumer = message.keepSeconds > 0 ? guard.keepMessages(Duration.ofSeconds(message.keepSeconds)) : guard;
        consumer.consumeMessage("journal", message.headers::get, (connection, call) -> {
            journal.record(message.id, "consumed");
            runActions(message.actions == null ? MissingNode.getInstance() : message.actions);
        });
    }

    @PostMapping("/receive")
    ResponseEntity<Void> receive(HttpServletRequest request, @RequestBody byte[] body) throws IOException, SQLException {
        JsonNode payload = JSON.readTree(body);
        String target = request.getRequestURI() + (request.getQueryString() == null ? "" : "?" + request.getQueryString());
        return ResponseEntity.status(receiver.handle("POST", target, request::getHeader, body, (connection, call) -> {
            boolean undoes = call.op().equals("compensate");
            if (!undoes && payload.path("fail").asBoolean()) {
                throw new Guard.Refusal("the action fails");
            }
            journal.record(payload.path("id").asText(), undoes ? "unreceived" : "received");
        })).build();
    }

    @PostMapping("/handle")
    void handle(@RequestBody Message message) throws SQLException {
        guard.handleStep(client, message.headers, message.body, (connection, step) -> {
            if (step.payload().path("fail").asBoolean()) {
                throw new Guard.Refusal("the action fails");
            }
            journal.record(step.payload().path("id").asText(), "action");
            return "done";
        }, (connection, step) -> journal.record(step.payload().path("id").asText(), "compensation"));
    }

    void runActions(Iterable<JsonNode> actions) {
        for (JsonNode action : actions) {
            try {
                runAction(action);
            } catch (RuntimeException e) {
                if (!action.path("catch").asBoolean()) {
                    throw e;
                }
            }
        }
    }

    private void runAction(JsonNode action) {
        String url = action.path("url").asText();
        switch (action.path("do").asText()) {
            case "book", "hold", "charge" -> runStep(action);
            case "note" -> journal.note(new Journal.Note(action.path("id").asText()));
            case "nested" -> describeSaga(action.path("steps")).option("parent", current.xid()).submit(Duration.ZERO);
            case "call" -> {
                if (action.path("outside").asBoolean()) {
                    createTemplate(TransactionDefinition.PROPAGATION_NOT_SUPPORTED).executeWithoutResult(status -> call(action));
                } else {
                    call(action);
                }
            }
            case "send" -> journal.send(url, action.path("id").asText(), "order");
            case "hook" -> http.get().uri(URI.create(url)).retrieve().toBodilessEntity();
            case "sql" -> sql.execute(action.path("sql").asText());
            case "saga" -> outbox.startSaga(describeSaga(action.path("steps")));
            case "savepoint" -> runUndone(action.path("actions"));
            case "commit" -> sql.execute((Connection connection) -> {
                connection.commit();
                return null;
            });
            case "process-start", "process-signal", "process-cancel" ->
                    process.runCommand(action.path("do").asText().substring("process-".length()), action);
            case "refuse" -> throw new Guard.Refusal("the action refuses");
            default -> throw new IllegalStateException("the action fails");
        }
    }

    /** Returns the result of {@code book}, or null. */
    String runStep(JsonNode action) {
        Entry entry = JSON.convertValue(action, Entry.class);
        switch (action.path("do").asText()) {
            case "hold" -> journal.hold(entry);
            case "charge" -> journal.charge(entry);
            default -> {
                return journal.book(entry);
            }
        }
        return null;
    }

    private void call(JsonNode action) {
        http.post().uri(URI.create(action.path("url").asText())).body(action).headers(headers -> {
            if (action.hasNonNull("key")) {
                headers.set("Idempotency-Key", action.get("key").asText());
            }
        }).retrieve().onStatus(status -> status != HttpStatus.OK, (request, response) -> {
            throw new IllegalStateException("the status is " + response.getStatusCode());
        }).toBodilessEntity();
    }

    private TransactionTemplate createTemplate(int propagation) {
        TransactionTemplate template = new TransactionTemplate(transaction.getTransactionManager());
        template.setPropagationBehavior(propagation);
        return template;
    }

    private Saga describeSaga(JsonNode steps) {
        Saga saga = client.saga(UUID.randomUUID().toString());
        for (int i = 0; i < steps.size(); i++) {
            String url = steps.get(i).path("url").asText();
            saga.step(Step.of("step-" + i, url, steps.get(i).get("payload")).compensate(url));
        }
        return saga;
    }

    private void runUndone(JsonNode actions) {
        createTemplate(TransactionDefinition.PROPAGATION_NESTED).executeWithoutResult(status -> {
            runActions(actions);
            status.setRollbackOnly();
        });
    }
}
