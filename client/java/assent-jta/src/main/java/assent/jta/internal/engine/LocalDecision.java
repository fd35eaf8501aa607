package assent.jta.internal.engine;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.Children;
import assent.jta.internal.engine.Statistics.Outcome;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Set;

/**
 * Not part of the API. A global transaction that the commit of a local one decides. It has no branch of its own, so the engine
 * only keeps its steps, requests and timeout. docs/reference/steps.md has the protocol.
 */
public final class LocalDecision {
    /** The name under which a service answers the cluster's query, as if it were a step. */
    public static final String CALLER = "assent-caller";

    private static final Set<String> PENDING = Set.of("PREPARING", "COMMITTING", "ROLLING_BACK");
    private static final Duration AWAIT = Duration.ofSeconds(10);
    /** Without a conclusion the cluster sends its query, so the caller need not insist. */
    private static final Duration CONCLUDE_TIMEOUT = Duration.ofSeconds(5);

    public final GlobalTransaction transaction;
    public final String branch = StepTransactions.makeBranch();
    private final TransactionEngine jta;
    /** That of a joined request, or null. */
    private final Transaction outer;
    private boolean mayBeDelegated;
    private boolean isDelegated;

    /** Begins it on this thread, without a request. */
    public LocalDecision(TransactionEngine jta, Duration timeout) throws NotSupportedException, SystemException {
        this.jta = jta;
        this.outer = jta.suspend();
        jta.begin(timeout, null);
        this.transaction = jta.requireTransaction();
        transaction.isDecidedByCaller = true;
    }

    /** Throws unless the local transaction may commit. Afterwards this process applies no timeout. */
    public void approve() {
        if (transaction.isDoomed() || !transaction.stopTimer()) {
            AssentException refusal = transaction.refuseWork("its local transaction does not commit");
            String reason = refusal.getMessage().substring(refusal.code().length() + 2);
            throw new AssentException(refusal.code(), reason, transaction.firstFailure);
        }
        transaction.completion.children.requireVotes();
    }

    /** Call it after the local transaction has written its row. If it throws, that transaction must not commit. */
    public void delegate(String queryUrl, String signingKey, JsonNode payload) {
        mayBeDelegated = true;
        try {
            jta.client.post("/transaction/delegate", Map.of("xid", transaction.toString(), "branch", branch,
                    "queryUrl", queryUrl, "signingKey", signingKey, "payload", payload), null);
            isDelegated = true;
        } catch (AssentException e) {
            throw StepTransactions.explain(e, "transaction " + transaction + " rolls back, because the cluster has not let its "
                    + "caller decide", "assent.jta=false needs feature level 27");
        }
    }

    /**
     * Call it once, after the local transaction has ended. Returns false if that has certainly not committed.
     *
     * @param committed whether its commit is proven
     * @throws OutcomeUnknownException if neither this process nor the cluster can tell
     */
    public boolean end(boolean committed) throws SystemException {
        try {
            String status = mayBeDelegated ? conclude(committed) : "";
            if (!committed && !isDelegated && status.isEmpty()) {
                jta.rollback();
                return false;
            }
            boolean stands = committed || status.startsWith("COMMIT");
            transaction.recordEnd(stands ? Outcome.COMMITTED : Outcome.ROLLED_BACK);
            if (!stands && isDelegated && !status.startsWith("ROLL")) {
                throw new OutcomeUnknownException("the local commit has not been confirmed, and the cluster has not found its "
                        + "result yet. The steps will follow that result", transaction.toString(), null, null);
            }
            return stands;
        } finally {
            jta.swap(outer);
        }
    }

    /** Waits for the callbacks for a limited time. Returns the latest status, which is empty if the cluster has given none. */
    private String conclude(boolean committed) {
        long start = System.nanoTime();
        JsonNode state = MissingNode.getInstance();
        try {
            do {
                state = jta.client.withTimeout(CONCLUDE_TIMEOUT).post("/transaction/conclude" + Children.WAIT,
                        Map.of("xid", transaction.toString(), "branch", branch, "committed", committed), null);
            } while (PENDING.contains(state.path("status").asText()) && System.nanoTime() - start < AWAIT.toNanos());
            if (state.path("nestedCount").asInt() > 0 && state.path("status").asText().startsWith("COMMIT")) {
                transaction.completion.children.awaitDescendants(start);
            }
        } catch (AssentException e) {
            JtaSupport.LOG.log(Level.DEBUG, "Cannot conclude " + transaction, e);
        }
        return state.path("status").asText();
    }
}
