package assent.client;

import assent.client.Guard.Verdict;
import assent.client.internal.ErrorTexts;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.BinaryNode;
import com.fasterxml.jackson.databind.util.RawValue;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Base64;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.function.Function;
import java.util.function.UnaryOperator;

/** One delivery of a step's message. Its acknowledgement only ever states what a committed guard row says. */
final class StepDelivery {
    private static final int RESULT_BYTES_MAX = 64 << 10;
    private static final int RESULT_DEPTH_MAX = 24;
    private static final Set<String> NOT_AWAITED = Set.of("CONFLICT", "TXN_DECIDED", "TXN_NOT_FOUND", "BRANCH_NOT_FOUND");
    private static final Set<String> UNACCEPTABLE = Set.of("INVALID", "MALFORMED", "TOO_LARGE");
    private static final String UNCONVERTED = "Pass the body as it has arrived. With a JSON converter of Spring AMQP, let the "
            + "listener take the org.springframework.amqp.core.Message, and pass its getBody()";
    /** The beginning of a refusal's reason that fits the cluster's 4 KiB. */
    private static final String REASON_LIMIT = "(?s)^(.{1000}).+";

    private final Call call;
    private final boolean isAction;
    private final JsonNode envelope;
    private final JsonNode payload;
    private GuardRows rows;
    /** The action's result as JSON, or null. */
    private String result;
    /** Why this delivery's effect has refused, or null. */
    private String refusal;

    /** Throws unless the message is a step that one of the keys, if there are any, has signed. */
    StepDelivery(List<byte[]> keys, UnaryOperator<String> headers, Object given) {
        String form = headers.apply("Assent-Body");
        require(form != null && form.matches("payload|binary|envelope"), "the message is no step of a saga, because "
                + (form == null ? "it has no header Assent-Body" : "its Assent-Body is not payload, binary or envelope"));
        require(!form.equals("binary") || !(given instanceof String), "the step has a binary payload: pass the body as byte[]");
        byte[] body = encodeBody(given);
        require(keys.isEmpty() || keys.stream().anyMatch(key -> Signature.isValid(key, "PUBLISH", form, headers, body, null)),
                "the message's Assent-Signature is missing or wrong");
        call = Call.of(headers);
        isAction = call.op().equals("action");
        require(isAction || call.op().equals("compensate"), "the message is no step of a saga: its Assent-Op is " + call.op());
        require(call.token() != 0, "the message is no step of a saga, because it has no header Assent-Token");
        envelope = Json.read(form.equals("envelope") ? body : new byte[0]);
        require(!form.equals("envelope") || envelope.isObject(), "the message's body is not the envelope that Assent-Body names");
        payload = switch (form) {
            case "binary" -> new BinaryNode(body);
            case "payload" -> Json.read(body);
            default -> !envelope.has("payloadBase64") ? envelope.path("payload")
                    : new BinaryNode(Base64.getDecoder().decode(envelope.get("payloadBase64").asText()));
        };
        require(body.length == 0 || !form.equals("payload") || !payload.isMissingNode(), "the body is not JSON. " + UNCONVERTED);
    }

    /** Clients of Kafka give the values as bytes or as a {@code Header}, and those of RabbitMQ as objects with that text. */
    static UnaryOperator<String> decodeHeaders(Function<String, ?> headers) {
        return name -> {
            Object value = unwrapHeader(headers.apply(name));
            return value instanceof byte[] bytes ? new String(bytes, StandardCharsets.UTF_8) : Objects.toString(value, null);
        };
    }

    private static Object unwrapHeader(Object header) {
        if (header == null || header instanceof byte[] || header instanceof String) {
            return header;
        }
        try {
            return header.getClass().getMethod("value").invoke(header);
        } catch (ReflectiveOperationException e) { // it is not Kafka's
            return header;
        }
    }

    /** A converter may have rounded the numbers, and the signature covers the bytes. */
    private static byte[] encodeBody(Object body) {
        if (body != null && !(body instanceof byte[]) && !(body instanceof String)) {
            throw new IllegalArgumentException("the body is a " + body.getClass().getName() + ". " + UNCONVERTED);
        }
        return body instanceof byte[] bytes ? bytes : Objects.toString(body, "").getBytes(StandardCharsets.UTF_8);
    }

    private static void require(boolean holds, String otherwise) {
        if (!holds) {
            throw new IllegalArgumentException(otherwise);
        }
    }

    void handle(Guard guard, AssentClient client, StepCall.Action action, StepCall.Compensation compensation)
            throws SQLException {
        client.checkNamespace(call);
        require((isAction ? action : compensation) != null, "the listener has no function for the Assent-Op " + call.op());
        Verdict verdict;
        try {
            verdict = runEffect(guard, action, compensation);
        } catch (SQLException | RuntimeException e) {
            if (isAwaited(client, e)) {
                throw e;
            }
            verdict = abandon(guard);
            Guard.LOG.log(Level.WARNING, "Branch {0} of {1} has failed, and its saga no longer waits for it: {2}", call.branch(),
                    call.xid(), e.toString());
        }
        acknowledge(client, verdict);
    }

    private Verdict runEffect(Guard guard, StepCall.Action action, StepCall.Compensation compensation) throws SQLException {
        Verdict verdict;
        try {
            verdict = guard.runRequest(call, (connection, same) -> apply(connection, action, compensation), this::readRows);
        } catch (Guard.Refusal e) {
            refusal = Objects.requireNonNullElse(e.getMessage(), "the step has been refused");
            verdict = isAction ? guard.recordRefusal(call, this::readRows) : Verdict.LATE;
        }
        if (verdict == Verdict.CONFLICT) {
            throw new SQLException("the guard row of branch " + call.branch() + " of " + call.xid() + " is not a saga's");
        }
        return verdict;
    }

    /** Reports the failure of this delivery. True unless the cluster says that nothing waits for the message. */
    private boolean isAwaited(AssentClient client, Exception failure) {
        try {
            client.postAcknowledgement(call, "error", "error", formatReason(ErrorTexts.describeWithClass(failure)));
            return true;
        } catch (AssentException e) {
            return !NOT_AWAITED.contains(e.code());
        }
    }

    /** An action may have committed although its commit has thrown, and the cluster must hear of that. */
    private Verdict abandon(Guard guard) throws SQLException {
        try {
            return isAction && guard.recordRefusal(call, this::readRows).isSuccess() ? Verdict.DUPLICATE : Verdict.STALE;
        } catch (GuardRows.Unfinished e) { // its row needs an operator, which another delivery would not change
            return Verdict.STALE;
        }
    }

    private static String formatReason(String reason) {
        return reason.replaceFirst(REASON_LIMIT, "$1").replaceAll("[\\p{Cntrl}\\p{Cs}]", " ");
    }

    private void acknowledge(AssentClient client, Verdict verdict) {
        try {
            if (verdict.isSuccess()) {
                client.acknowledge(call, isAction && result != null ? new RawValue(result) : null);
            } else if (verdict == Verdict.LATE && (!isAction || rows.isRefused())) {
                String reason = Objects.requireNonNullElse(refusal, "the step has been refused before");
                client.acknowledgeFailure(call, formatReason(reason));
            }
        } catch (AssentException e) {
            if (!NOT_AWAITED.contains(e.code()) && !UNACCEPTABLE.contains(e.code())) {
                throw e;
            }
            Guard.LOG.log(e.code().equals("CONFLICT") ? Level.ERROR : Level.WARNING,
                    "The cluster refuses the acknowledgement of branch {0} of {1}: {2}", call.branch(), call.xid(),
                    e.getMessage());
        }
    }

    /** The cluster would refuse the acknowledgement of such a result, when its work has committed. */
    private void checkResult(byte[] json) {
        String subject = "the result of branch " + call.branch();
        require(json.length <= RESULT_BYTES_MAX, subject + " has more than 64 KiB as JSON");
        try (JsonParser parser = Json.createParser(json).enable(JsonParser.Feature.STRICT_DUPLICATE_DETECTION)) {
            for (int depth = 0; parser.nextToken() != null;) {
                JsonToken token = parser.currentToken();
                String text = parser.getText();
                depth += token.isStructStart() ? 1 : token.isStructEnd() ? -1 : 0;
                require(depth <= RESULT_DEPTH_MAX, subject + " is nested more than " + RESULT_DEPTH_MAX + " levels deep");
                require(!token.isNumeric() || Double.isFinite(parser.getDoubleValue()), subject + " has too large a double");
                require(token != JsonToken.FIELD_NAME || text.indexOf(0) < 0, subject + " has a key with a NUL");
                require(StandardCharsets.UTF_8.newEncoder().canEncode(text), subject + " has half of a surrogate pair");
                require(!text.contains("assent-sealed:1:"), subject + " has a text that looks sealed");
            }
        } catch (IOException e) {
            throw new IllegalArgumentException(subject + " is not valid JSON: " + e.getMessage(), e);
        }
    }

    private void readRows(GuardRows entered, Verdict verdict) throws SQLException {
        rows = entered;
        result = verdict == (isAction ? Verdict.DUPLICATE : Verdict.RUN) ? rows.readResult() : null;
    }

    private void apply(Connection connection, StepCall.Action action, StepCall.Compensation compensation) throws SQLException {
        StepCall step = new StepCall(call, payload, envelope.path("results"),
                envelope.hasNonNull("result") ? envelope.get("result") : Json.read(encodeBody(result)));
        if (!isAction) {
            compensation.apply(connection, step);
            return;
        }
        byte[] json = Json.write(action.apply(connection, step));
        checkResult(json);
        if (!Json.read(json).isNull()) {
            result = new String(json, StandardCharsets.UTF_8);
            rows.storeResult(result);
        }
    }
}
