package assent.spring.internal.endpoint;

import assent.client.Call;
import assent.client.Guard;
import assent.client.internal.ErrorTexts;
import assent.client.internal.global.CallerQuery;
import assent.spring.internal.processes.Processes;
import assent.spring.internal.steps.CallerRows;
import assent.spring.internal.steps.StepCallbacks;
import assent.spring.internal.steps.StepRunner;
import assent.spring.internal.steps.UrlProbe;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.io.InputStream;
import java.lang.System.Logger.Level;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/** Not part of the API. Verifies the cluster's callbacks and responds to them, for any HTTP server. */
public final class StepEndpoint {
    private static final int BODY_BYTES_MAX = 4 << 20;
    private static final int ERROR_CHARACTERS_MAX = 1000;
    private static final String DONE = "{\"step\":\"done\"}";
    private static final String ABSENT = "{\"step\":\"absent\"}";

    /** The path of the callbacks as the cluster sends it, which a gateway may change. */
    final String publicPath;
    private final StepRunner runner;
    private final StepCallbacks callbacks;
    private final Processes processes;
    /** The keys of guard rows. A repetition would only occupy a connection while it waits for its row. */
    private final Set<List<String>> running = ConcurrentHashMap.newKeySet();

    /** {@code headers} returns null for an absent one. */
    public record Request(String method, String path, UnaryOperator<String> headers, InputStream body) {
        String findHeader(String name) {
            return Objects.requireNonNullElse(headers.apply(name), "");
        }

        /** A malformed one stays as it is, and so has no valid signature. */
        String decodeXid() {
            String xid = findHeader("Assent-Xid");
            try {
                return findHeader("Assent-Encoding").isEmpty() ? xid : URLDecoder.decode(xid, StandardCharsets.UTF_8);
            } catch (IllegalArgumentException e) {
                return xid;
            }
        }
    }

    /** {@code work} is the value of {@code Assent-Work}, or null. */
    public record Response(int status, String body, String work) {
        Response(int status, String body) {
            this(status, body, null);
        }

        public Map<String, String> listHeaders() {
            String type = body.startsWith("{") ? "application/json" : "text/plain;charset=UTF-8";
            return work == null ? Map.of("Content-Type", type) : Map.of("Content-Type", type, "Assent-Work", work);
        }
    }

    StepEndpoint(StepCallbacks callbacks, Processes processes) {
        this.runner = callbacks.runner();
        this.callbacks = callbacks;
        this.processes = processes;
        this.publicPath = runner.settings.path() + StepRunner.PATH;
    }

    /** {@code name} is what follows {@code /assent/steps/} in the path. */
    public Response handle(String name, Request request) throws IOException {
        if (name.equals(UrlProbe.NAME)) {
            return new Response(200, "{\"service\":\"" + UrlProbe.nameService(callbacks) + "\"}");
        }
        byte[] body = request.findHeader("Assent-Signature").isEmpty() ? new byte[0] : request.body.readNBytes(BODY_BYTES_MAX);
        if (!isSigned(name, request, body)) {
            return new Response(401, "Assent-Signature is missing, wrong or expired. Check the clocks, and that "
                    + "assent.propagation.key still includes the key with which the "
                    + (name.equals(Processes.NAME) ? "process was started" : "step ran"));
        }
        try {
            return dispatch(name, request, runner.json.parse(body));
        } catch (Throwable e) {
            StepRunner.LOG.log(Level.ERROR, "The " + request.findHeader("Assent-Op") + " of the "
                    + (name.equals(Processes.NAME) ? "process" : "step " + name) + " has failed in transaction "
                    + request.findHeader("Assent-Xid") + ", and the cluster will repeat it", e);
            String text = ErrorTexts.describeWithClass(e);
            return new Response(500, text.substring(0, Math.min(text.length(), ERROR_CHARACTERS_MAX)));
        }
    }

    private boolean isSigned(String name, Request request, byte[] body) {
        String subject = name.equals(Processes.NAME) ? request.decodeXid() : request.findHeader("Assent-Branch");
        return callbacks.listNames(name).stream().flatMap(each -> runner.transactions.deriveKeys(each, subject).stream())
                .anyMatch(key -> Stream.of(publicPath + name, request.path).anyMatch(target ->
                        Guard.isSigned(key.getBytes(StandardCharsets.US_ASCII), request.method, target, request.headers, body)));
    }

    private Response dispatch(String name, Request request, JsonNode body) throws Throwable {
        if (name.equals(Processes.NAME) && request.findHeader("Assent-Op").equals("callback")) {
            return processes.run(request.decodeXid(), request.findHeader("Assent-Incarnation"), body) ? new Response(200, DONE)
                    : new Response(429, "all connections for the calls of processes are in use");
        }
        Call call = Call.of(request.headers);
        List<String> row = List.of(call.xid(), call.branch());
        if (!running.add(row)) {
            return new Response(425, "an earlier call of this branch is still running");
        }
        try {
            if (name.equals(CallerQuery.NAME)) {
                return describeAnswer(runner.callerRows.answerQuery(call, body));
            }
            StepCallbacks.Outcome outcome =
                    name.equals(Processes.NAME) ? processes.undo(call, body) : callbacks.run(name, call, body);
            String work = call.op().equals("confirm") ? null : outcome.isUndone() ? "undone" : "none";
            return outcome.verdict().isSuccess() ? new Response(200, DONE, work)
                    : new Response(409, "the guard of the step " + name + " refuses the call: " + outcome.verdict());
        } finally {
            running.remove(row);
        }
    }

    /** The column's escapes would make a result larger than the cluster accepts. */
    private Response describeAnswer(CallerRows.Answer answer) throws IOException {
        return new Response(answer.status(), switch (answer.status()) {
            case 200 -> answer.result() == null ? DONE : new String(runner.json.format(runner.json.createObject()
                    .put("step", "done").set("result", runner.json.parse(answer.result().getBytes(StandardCharsets.UTF_8)))),
                    StandardCharsets.UTF_8);
            case 409 -> ABSENT;
            default -> "its transaction is still running";
        });
    }
}
