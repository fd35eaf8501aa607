package assent.jta.internal.engine;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.internal.Hmac;
import assent.jta.internal.cluster.Invitation;
import assent.jta.internal.sql.Savepoints;
import com.fasterxml.jackson.databind.JsonNode;
import java.nio.charset.StandardCharsets;
import java.security.SecureRandom;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.BiFunction;
import javax.sql.DataSource;

/** Not part of the API. Connects the starter's declared steps to JTA transactions; docs/reference/steps.md has the protocol. */
public final class StepTransactions {
    private static final SecureRandom RANDOM = new SecureRandom();
    private static final String NEEDS_LEVEL = "steps need a cluster at feature level 16";

    private final TransactionEngine jta;
    private final List<byte[]> keys;

    /** {@code keys} are those of {@code AssentPropagation}. */
    public StepTransactions(TransactionEngine jta, List<String> keys) {
        this.jta = jta;
        this.keys = Invitation.parseKeys(keys);
    }

    public static String makeBranch() {
        return "step-" + HexFormat.of().toHexDigits(RANDOM.nextLong());
    }

    /** The keys with which a step's callbacks may be signed. A new step uses the first. */
    public List<String> deriveKeys(String step, String branch) {
        byte[] text = ("assent-step\n" + step + "\n" + branch).getBytes(StandardCharsets.UTF_8);
        return keys.stream().map(key -> Hmac.compute(key, text)).toList();
    }

    /** The transaction rolls back, so no outcome is unknown. */
    static AssentException explain(AssentException e, String failure, String ifOld) {
        boolean old = e.code().equals("NO_ROUTE") || e.code().equals("UPGRADE_PENDING");
        return new AssentException(old ? "UPGRADE_PENDING" : e instanceof OutcomeUnknownException ? "UNREACHABLE" : e.code(),
                failure + ": " + (old ? ifOld : e.getMessage()), null);
    }

    /** The resource name of the pool to which {@code source} now leads, or null if that is not one of this manager. */
    public String findResource(DataSource source) throws SQLException {
        return source.isWrapperFor(PoolDataSource.class) && source.unwrap(jta.getClass()) == jta
                ? source.unwrap(PoolDataSource.class).name : null;
    }

    /** Begins a call of a step in the thread's transaction. Returns null if there is none. */
    public Attempt begin(String step) {
        jta.framework.prepareCall();
        GlobalTransaction transaction = jta.callingTransaction();
        if (transaction != null && transaction.delegate.getRollbackOnly()) {
            throw transaction.refuseWork("the step " + step + " does not run");
        }
        return transaction == null ? null : new Attempt(transaction, step);
    }

    /** Makes the thread's new transaction the local one of a step. {@code attempt} is null for a callback. */
    public void enter(Attempt attempt) {
        jta.activeTransaction().completion.step = attempt == null ? new LocalStep(null, null, null)
                : new LocalStep(attempt.transaction, attempt.enclosing, attempt.owner);
    }

    /** The steps of the thread's transaction send their requests to {@code cluster}, and no other service takes part. */
    public void simulate(BiFunction<String, Map<String, Object>, JsonNode> cluster) {
        jta.framework.prepareCall();
        jta.activeTransaction().completion.simulation = cluster;
    }

    /** One call of a step. The transaction cannot commit unless it ends with {@link #succeed}. */
    public final class Attempt {
        public final String branch;
        private final GlobalTransaction transaction;
        /** The thread's transaction: {@link #transaction}, or the local one of an enclosing step. */
        private final GlobalTransaction enclosing = jta.activeTransaction();
        private final Completion completion;
        private final String step;
        private String owner;

        private Attempt(GlobalTransaction transaction, String step) {
            this.transaction = transaction;
            this.completion = transaction.completion;
            this.step = step;
            enclosing.prepareCall();
            enclosing.markCall(Savepoints.Crossing.STEP);
            this.branch = completion.nesting != null && completion.nesting.needsClaim() ? completion.xid : makeBranch();
            if (completion.simulation == null) {
                completion.children.addStep(branch);
            }
        }

        /** The JDBC isolation level that its caller has chosen if that is at least REPEATABLE READ, or {@code otherwise}. */
        public int findIsolation(int otherwise) {
            Integer level = enclosing.isolation();
            return level != null && level >= Connection.TRANSACTION_REPEATABLE_READ ? level : otherwise;
        }

        /** The remaining time of the transaction, rounded up. */
        public int countRemainingSeconds() {
            long seconds = TimeUnit.NANOSECONDS.toSeconds(completion.remainingNanos()) + 1;
            return (int) Math.max(1, Math.min(Integer.MAX_VALUE, seconds));
        }

        /** {@code plan} has the URLs and the payload. Returns the xid of the outermost transaction. */
        public String register(Map<String, Object> plan) {
            Map<String, Object> fields = new HashMap<>(plan);
            fields.putAll(Map.of("xid", completion.xid, "branch", branch, "step", step,
                    "signingKey", deriveKeys(step, branch).get(0)));
            try {
                if (!completion.isDeferred() && completion.simulation == null) {
                    completion.ensureBegun();
                }
                JsonNode response = completion.isDeferred() ? completion.nesting.registerStep(fields)
                        : post("/transaction/step", fields);
                owner = response.path("xid").asText();
                return owner;
            } catch (AssentException e) {
                throw explain(e, "cannot register the step " + step, NEEDS_LEVEL);
            }
        }

        public void keepResult(JsonNode result) {
            try {
                post("/transaction/branch/change", Map.of("xid", owner, "branch", branch, "result", result));
            } catch (AssentException e) {
                throw explain(e, "cannot store the result of the step " + step, NEEDS_LEVEL);
            }
        }

        public void succeed() {
            completion.children.recordVote(branch);
        }

        /** The calling service learns of {@code detail}, but not of {@code cause}, which may be null. */
        public void fail(String detail, Throwable cause) {
            transaction.markForRollback(new AssentException("CONFLICT", "the step " + step + " has failed" + detail, cause));
        }

        private JsonNode post(String path, Map<String, Object> fields) {
            return completion.simulation != null ? completion.simulation.apply(path, fields) : jta.client.post(path, fields);
        }
    }
}
