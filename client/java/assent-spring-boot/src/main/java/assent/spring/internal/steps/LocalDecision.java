package assent.spring.internal.steps;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.internal.global.CallerQuery;
import assent.client.internal.global.ClusterTransaction;
import assent.client.internal.global.Engine;
import assent.client.internal.global.Registrar;
import assent.client.internal.global.StepTransactions;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.function.BooleanSupplier;

/** A global transaction that the commit of a local one decides. spec/core-protocol.md has the protocol. */
public class LocalDecision {
    private static final String CONCLUDE_PATH = "/transaction/conclude";
    private static final Set<String> PENDING = Set.of("PREPARING", "COMMITTING");
    private static final Duration AWAIT = Duration.ofSeconds(10);

    public final CallerTransaction transaction;
    private final AssentClient client;
    private final Registrar registrar;
    private String branch;
    private boolean mayHaveDelegated;
    private boolean hasConfirms;
    /** Whether the row of a start that takes its steps exists. */
    private BooleanSupplier hasTakingStart = () -> false;
    private boolean isHandedOver;

    /** What the caller's own database says about its commit. */
    public enum Proof { COMMITTED, ROLLED_BACK, NONE }

    public LocalDecision(AssentClient client, CallerTransaction transaction) {
        this.client = client;
        this.transaction = transaction;
        this.registrar = transaction.cluster().onDemand();
        transaction.markDecidedByCaller();
    }

    /** That of the caller's row. */
    public String branch() {
        if (branch == null) {
            branch = StepTransactions.makeBranch("caller-");
        }
        return branch;
    }

    void announce(CallerQuery query) {
        registrar.announce(query);
    }

    boolean isAnnounced() {
        return registrar.query() != null;
    }

    /** The content of the row's column {@code result}. Null unless it is the call of a process. */
    protected String encodeResult() {
        return null;
    }

    boolean needsRow() {
        return registrar.hasWork();
    }

    /** The steps pass to a process if the row of its start commits, which then proves the commit to the cluster. */
    public void handOver(BooleanSupplier hasStartRow) {
        hasTakingStart = hasStartRow;
    }

    public boolean handsOver() {
        return hasTakingStart.getAsBoolean();
    }

    /** Call it just before the commit. Whether a step may exist that does not know the query, or a process is to take them. */
    protected boolean needsDelegation() {
        isHandedOver = handsOver();
        return isHandedOver || !registrar.isConfirmed();
    }

    /** Call it after the local transaction has written its row. If it throws, that transaction must not commit. */
    void delegate(CallerQuery query) {
        Map<String, Object> fields = new HashMap<>(query.describeDelegation());
        fields.put("xid", transaction.toString());
        if (!registrar.incarnation().isEmpty()) {
            fields.put("incarnation", registrar.incarnation());
        }
        if (isHandedOver) {
            fields.put("handOver", true);
        }
        try {
            mayHaveDelegated = true;
            JsonNode delegation = transaction.cluster().limitClient().post("/transaction/delegate", fields, null);
            if (!delegation.path("status").asText().equals("PREPARING")) {
                throw new AssentException("TXN_DECIDED", "it is " + delegation.path("status").asText(), null);
            }
            hasConfirms = delegation.path("hasConfirms").asBoolean(true);
        } catch (AssentException e) {
            throw StepTransactions.explain(e, "transaction " + transaction + " rolls back, because the cluster has not let its "
                    + "caller decide");
        }
    }

    /** The local transaction has committed. It waits only for confirms, and returns the error for the application, or null. */
    protected OutcomeUnknownException reportCommit() {
        transaction.recordEnd(true);
        if (isHandedOver) {
            return null;
        } else if (hasConfirms || registrar.hasConfirms()) {
            String doubt = awaitConfirms();
            return doubt == null ? null : new OutcomeUnknownException("the local transaction has committed, but the cluster "
                    + "cannot vouch for its steps, as after a restore: " + doubt, transaction.toString(), null, null);
        } else if (registrar.isKnown()) {
            client.postLater(CONCLUDE_PATH, describeConclusion(true));
        }
        return null;
    }

    /** The local transaction has not committed, and never will. */
    protected void reportRollback() throws Engine.EndFailure {
        transaction.rollBack(isAnnounced() || mayHaveDelegated ? branch : null);
    }

    /** Nothing shows how the local transaction has ended, so the cluster is to send its query soon. */
    protected OutcomeUnknownException reportDoubt() {
        transaction.recordEnd(false);
        client.postLater(CONCLUDE_PATH, describeConclusion(false));
        return new OutcomeUnknownException("the local commit has not been confirmed, and its row cannot be read. The steps will "
                + "follow its result", transaction.toString(), null, null);
    }

    private Map<String, Object> describeConclusion(boolean committed) {
        return Map.of("xid", transaction.toString(), "branch", branch(), "committed", committed);
    }

    /** Returns why the steps may not follow the commit, or null. */
    private String awaitConfirms() {
        ClusterTransaction cluster = transaction.cluster();
        long start = System.nanoTime();
        try {
            JsonNode state;
            do {
                state = cluster.reportEnd(CONCLUDE_PATH, describeConclusion(true));
            } while (PENDING.contains(state.path("status").asText()) && System.nanoTime() - start < AWAIT.toNanos()
                    && cluster.mayAwaitCallbacks());
            String outcome = state.path("outcome").asText();
            if (!outcome.isEmpty() || state.path("status").asText().matches("ROLLING_BACK|ROLLED_BACK|STOPPED")) {
                return ("it is " + state.path("status").asText() + " " + outcome).strip();
            }
            if (state.path("nestedCount").asInt() > 0 && state.path("status").asText().startsWith("COMMIT")) {
                transaction.children().awaitDescendants(start);
            }
        } catch (AssentException e) {
            StepRunner.LOG.log(Level.DEBUG, "Cannot conclude " + transaction, e);
            return e.code().equals("TXN_NOT_FOUND") ? e.getMessage() : null;
        }
        return null;
    }
}
