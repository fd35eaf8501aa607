package assent.client.internal.global;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.Guard;
import assent.client.OutcomeUnknownException;
import assent.client.internal.ErrorTexts;
import assent.client.internal.Hmac;
import com.fasterxml.jackson.databind.JsonNode;
import java.nio.charset.StandardCharsets;
import java.security.SecureRandom;
import java.sql.Connection;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/** Not part of the API. Connects declared steps to global transactions; see spec/core-protocol.md. */
public final class StepTransactions {
    private static final SecureRandom RANDOM = new SecureRandom();

    private final Engine engine;
    private final List<byte[]> keys;

    /** {@code keys} are those of {@code HttpPropagation}. */
    public StepTransactions(Engine engine, List<String> keys) {
        this.engine = engine;
        this.keys = Invitation.parseKeys(keys);
    }

    public static String makeBranch() {
        return makeBranch("step-");
    }

    public static String makeBranch(String prefix) {
        return prefix + HexFormat.of().toHexDigits(RANDOM.nextLong());
    }

    /** The keys with which a step's callbacks may be signed. A new step uses the first. */
    public List<String> deriveKeys(String step, String branch) {
        return keys.stream().map(key -> deriveKey(key, step, branch)).toList();
    }

    static String deriveKey(byte[] key, String step, String branch) {
        return Hmac.compute(key, ("assent-step\n" + step + "\n" + branch).getBytes(StandardCharsets.UTF_8));
    }

    /** The query for the caller's row with this branch. */
    public CallerQuery describeQuery(String branch, String url, JsonNode payload) {
        return new CallerQuery(keys.getFirst(), branch, url, payload, null);
    }

    /** The transaction rolls back, so no outcome is unknown. */
    public static AssentException explain(AssentException e, String failure) {
        return new AssentException(e instanceof OutcomeUnknownException ? "UNREACHABLE" : e.code(),
                failure + ": " + e.getMessage(), null, e.isRetryable());
    }

    /** Begins a call of a step in the thread's transaction. Returns null if there is none. */
    public Attempt begin(String step) {
        BaseTransaction transaction = engine.prepareCall(false);
        if (transaction != null && transaction.isRollbackOnly()) {
            throw transaction.refuseWork("the step " + step + " does not run");
        }
        if (transaction == null) {
            return null;
        }
        Nesting nesting = transaction.cluster().nesting();
        Attempt attempt = new Attempt(transaction, step, nesting != null && nesting.needsClaim() ? nesting.xid() : makeBranch());
        if (transaction.simulation() == null) {
            transaction.children().addStep(attempt.branch);
        }
        return attempt;
    }

    /** The same for a step that a process has registered as its call, which is the thread's transaction. */
    public Attempt beginRegistered(String step, String branch) {
        Attempt attempt = new Attempt(engine.activeTransaction(), step, branch);
        attempt.owner = attempt.cluster.xid();
        attempt.isInCall = true;
        return attempt;
    }

    /** Makes the thread's new transaction the local one of a step. {@code attempt} is null for a callback. */
    public void enter(Attempt attempt) {
        engine.activeTransaction().setStep(attempt == null ? new LocalStep(null, null, null)
                : new LocalStep(attempt.transaction, attempt.enclosing, attempt.owner));
    }

    /** One call of a step. The transaction cannot commit unless it ends with {@link #succeed}. */
    public final class Attempt {
        public final String branch;
        private final BaseTransaction transaction;
        /** The thread's transaction: {@link #transaction}, or the local one of an enclosing step. */
        private final BaseTransaction enclosing = engine.activeTransaction();
        private final ClusterTransaction cluster;
        private final String step;
        private String owner;
        private boolean isInCall;

        private Attempt(BaseTransaction transaction, String step, String branch) {
            this.transaction = transaction;
            this.cluster = transaction.cluster();
            this.step = step;
            enclosing.prepareCall();
            enclosing.markCall(true);
            this.branch = branch;
        }

        /** Whether a test stands in for the cluster. */
        public boolean isSimulated() {
            return transaction.simulation() != null;
        }

        /** The JDBC isolation level that its caller has chosen if that is at least REPEATABLE READ, or {@code otherwise}. */
        public int findIsolation(int otherwise) {
            Integer level = enclosing.isolation();
            return level != null && level >= Connection.TRANSACTION_REPEATABLE_READ ? level : otherwise;
        }

        /** The client for a request on which the step waits. */
        public AssentClient limitClient() {
            return cluster.limitClient();
        }

        /** The remaining time of the transaction, rounded up. */
        public int countRemainingSeconds() {
            long seconds = TimeUnit.NANOSECONDS.toSeconds(cluster.remainingNanos()) + 1;
            return (int) Math.max(1, Math.min(Integer.MAX_VALUE, seconds));
        }

        /** {@code plan} has the URLs and the payload. Returns the xid of the outermost transaction. */
        public String register(Map<String, Object> plan) {
            Map<String, Object> fields = new HashMap<>(plan);
            fields.putAll(Map.of("xid", cluster.xid(), "branch", branch, "step", step,
                    "signingKey", deriveKey(keys.getFirst(), step, branch)));
            try {
                JsonNode response = isSimulated() ? post("/transaction/step", fields) : cluster.registerStep(fields);
                owner = response.path("xid").asText();
                isInCall = response.path("inCall").asBoolean();
                return owner;
            } catch (AssentException e) {
                throw explain(e, "cannot register the step " + step);
            }
        }

        /** After its registration: whether its transaction is the call of a process. */
        public boolean isInCall() {
            return isInCall;
        }

        public void keepResult(JsonNode result) {
            try {
                post("/transaction/branch/change", Map.of("xid", owner, "branch", branch, "result", result));
            } catch (AssentException e) {
                throw explain(e, "cannot store the result of the step " + step);
            }
        }

        public void succeed() {
            cluster.children().recordVote(branch);
        }

        /** The calling application learns of {@code detail}, and operators of the message of {@code cause}. */
        public void fail(String detail, Throwable cause) {
            if (owner != null) {
                Throwable refusal = ErrorTexts.findCause(cause, Guard.Refusal.class);
                cluster.children().recordFailedStep(
                        new FailedStep(branch, ErrorTexts.describe(refusal != null ? refusal : cause), refusal != null));
            }
            transaction.markForRollback(new AssentException("CONFLICT", "the step " + step + " has failed" + detail, cause));
        }

        private JsonNode post(String path, Map<String, Object> fields) {
            return transaction.simulation() != null ? transaction.simulation().apply(path, fields)
                    : limitClient().post(path, fields);
        }
    }
}
