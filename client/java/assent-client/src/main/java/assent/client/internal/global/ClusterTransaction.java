package assent.client.internal.global;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/** What the cluster knows of one global transaction, and the requests that begin and decide it. */
public final class ClusterTransaction {
    static final System.Logger LOG = System.getLogger("assent.client");
    private static final Set<String> REFUSALS = Set.of("TXN_DECIDED", "TXN_NOT_FOUND", "TXN_IN_DOUBT");
    private static final String ROLLBACK_PATH = "/transaction/rollback";
    /** A transaction that only its claims begin has had no time limit, and must outlast those claims. */
    private static final long CLAIMS_TIMEOUT_MS = 60_000;
    private static final String REQUEST_FAILED = "a request to another service ran steps and failed";

    private final AssentClient client;
    private final String xid;
    private final String mode;
    private final Duration timeout;
    private final long deadline;
    private final Nesting nesting;
    private final Children children;
    /** The requests whose responses have shown no work, by their ids, and whether they may change data. */
    private final Map<String, Boolean> idleRequests = new LinkedHashMap<>();
    /** Null unless its steps and requests go straight to a transaction that begins on demand. */
    private Registrar onDemand;
    /** Whether its timeout counts from that begin. */
    private boolean isTimedFromBegin;
    private int requestCount;
    private String businessKey;

    private String incarnation = "";
    private boolean mayHaveBegun;
    private boolean isKnown;
    /** The cluster's response to the decision, or a missing node. */
    private JsonNode decided = MissingNode.getInstance();

    /** The cluster has not accepted a commit. */
    public static final class NotCommitted extends Exception {
        private final boolean isRolledBack;

        NotCommitted(AssentException cause, boolean isRolledBack) {
            super(cause);
            this.isRolledBack = isRolledBack;
        }

        /** Otherwise the outcome is unknown. */
        public boolean isRolledBack() {
            return isRolledBack;
        }

        public AssentException failure() {
            return (AssentException) getCause();
        }
    }

    /** An outermost transaction. It begins at the cluster only when it needs that. */
    public ClusterTransaction(AssentClient client, String xid, String mode, Duration timeout) {
        this(client, xid, mode, timeout, null);
    }

    /** The transaction of a joined request. */
    public ClusterTransaction(AssentClient client, Nesting nesting, Duration timeout) {
        this(client, nesting.xid(), "XA", timeout, nesting);
        if (nesting.begun() != null) {
            incarnation = nesting.begun().path("incarnation").asText();
            mayHaveBegun = true;
            isKnown = true;
        }
    }

    private ClusterTransaction(AssentClient client, String xid, String mode, Duration timeout, Nesting nesting) {
        this.client = client;
        this.xid = xid;
        this.mode = mode;
        this.timeout = timeout;
        this.deadline = System.nanoTime() + timeout.toNanos();
        this.nesting = nesting;
        this.children = new Children(client, xid);
    }

    /** An outermost transaction that its first step begins. Unless {@code isTimedFromNow}, it has no limit before that. */
    public static ClusterTransaction createOnDemand(AssentClient client, Duration timeout, boolean isTimedFromNow) {
        ClusterTransaction created =
                new ClusterTransaction(client.failFast(Registrar.NO_LIMIT), Xids.makeOnDemandXid(), "TCC", timeout);
        created.onDemand = new Registrar(created.client, created.xid, "");
        created.isTimedFromBegin = !isTimedFromNow;
        if (!client.application().isEmpty()) {
            created.onDemand.setLabel("owner", client.application());
        }
        return created;
    }

    /** The transaction that the cluster has begun for a process's call of one step. */
    public static ClusterTransaction createForCall(AssentClient client, String xid, String incarnation, Duration timeout) {
        ClusterTransaction created = new ClusterTransaction(client.failFast(Registrar.NO_LIMIT), xid, "TCC", timeout);
        created.onDemand = new Registrar(created.client, xid, incarnation);
        created.onDemand.recordCall(null, incarnation);
        return created;
    }

    /** That of a joined request without XA branches. Within a transaction that begins on demand, it never begins itself. */
    public static ClusterTransaction createForSteps(AssentClient client, Nesting nesting, Duration timeout) {
        if (!nesting.registrar.isOnDemand()) {
            return new ClusterTransaction(client, nesting, timeout);
        }
        ClusterTransaction created = new ClusterTransaction(client.failFast(Registrar.NO_LIMIT), nesting,
                Duration.ofMillis(nesting.invitation.timeoutMs()));
        created.onDemand = nesting.registrar;
        created.isTimedFromBegin = true;
        return created;
    }

    /** Null unless its steps and requests go straight to a transaction that begins on demand. */
    public Registrar onDemand() {
        return onDemand;
    }

    public String xid() {
        return xid;
    }

    /** Empty before the begin, and for some xids. */
    public String incarnation() {
        return isOutermostOnDemand() ? onDemand.incarnation() : incarnation;
    }

    private boolean isOutermostOnDemand() {
        return onDemand != null && nesting == null;
    }

    public Duration timeout() {
        return timeout;
    }

    public long remainingNanos() {
        return isTimedFromBegin ? timeout.toNanos() - onDemand.measureAgeNanos() : deadline - System.nanoTime();
    }

    /** How long a step or the commit may wait for the cluster. */
    private long limitRequest() {
        return isOutermostOnDemand() && isTimedFromBegin && !onDemand.isKnown() ? Registrar.NO_LIMIT : remainingNanos();
    }

    /** The nanoseconds that remain of the timeout of a caller without XA, or {@code Long.MAX_VALUE} if it has set none. */
    public long findOwnLimit() {
        return isOutermostOnDemand() && !isTimedFromBegin ? remainingNanos() : Registrar.NO_LIMIT;
    }

    /** The client for a request on which a step or the commit waits. */
    public AssentClient limitClient() {
        return client.failFast(limitRequest());
    }

    /** Whether the application's own timeout leaves time to wait for callbacks. */
    public boolean mayAwaitCallbacks() {
        return findOwnLimit() > Children.AWAIT_NS + TimeUnit.MILLISECONDS.toNanos(Children.WAIT_MS);
    }

    /** Reports its end, and waits a moment for the callbacks. If the cluster is not reached, it goes on in the background. */
    public JsonNode reportEnd(String path, Map<String, Object> fields) {
        long limit = findOwnLimit();
        long waitMs = Math.min(Children.WAIT_MS, TimeUnit.NANOSECONDS.toMillis(limit / 2));
        if (limit <= 0) {
            client.postLater(path, fields);
            return MissingNode.getInstance();
        }
        try {
            return client.failFast(limit).post(path + (nesting == null ? "?waitMs=" + waitMs : ""), fields, null);
        } catch (AssentException e) {
            if (e.isRetryable() || e.code().equals("CLOSED")) {
                client.postLater(path, fields);
            }
            throw e;
        }
    }

    private long countRemainingMs() {
        return Math.max(1, remainingNanos() / 1_000_000);
    }

    /** Whether nothing has been registered, or is being, so that no timeout of the cluster concerns it. */
    public boolean isUnused() {
        return onDemand != null && !onDemand.mayHaveRegistered();
    }

    /** Returns false if it comes too late. In a joined request it has an effect only if that begins the transaction. */
    public boolean setBusinessKey(String key) {
        Registrar registrar = nesting != null ? nesting.registrar : onDemand;
        if (registrar != null) {
            registrar.setLabel(Registrar.BUSINESS_KEY, key);
        }
        businessKey = key;
        return nesting != null || !mayHaveBegun();
    }

    /** Null unless it is nested. */
    public Nesting nesting() {
        return nesting;
    }

    public Children children() {
        return children;
    }

    public boolean mayHaveBegun() {
        return isOutermostOnDemand() ? onDemand.mayHaveRegistered() : mayHaveBegun;
    }

    /** Whether the cluster has confirmed its begin. */
    public boolean isKnown() {
        return isOutermostOnDemand() ? onDemand.isKnown() : isKnown;
    }

    /** Whether it is nested, but has not needed a transaction at the cluster. */
    public boolean isDeferred() {
        return nesting != null && !isKnown;
    }

    /** Begins the transaction at the cluster, unless that has happened. Returns its incarnation, which may be empty. */
    public String ensureBegun() {
        return ensureBegun(client);
    }

    private String ensureBegun(AssentClient sender) {
        if (!isKnown) {
            incarnation = begin(sender, List.of()).path("incarnation").asText();
            isKnown = true;
        }
        return incarnation;
    }

    /** Begins it together with its branches. */
    public JsonNode begin(List<Map<String, Object>> branches) {
        return begin(client, branches);
    }

    private JsonNode begin(AssentClient sender, List<Map<String, Object>> branches) {
        long timeoutMs = countRemainingMs();
        if (nesting != null) { // after a failure, the xid may be that of an earlier delivery of the request
            JsonNode response = nesting.begin(timeoutMs);
            mayHaveBegun = true;
            return response;
        }
        mayHaveBegun = true;
        Map<String, Object> fields = new HashMap<>(Map.of("xid", xid, "mode", mode, "timeoutMs", timeoutMs));
        fields.put("branches", branches);
        fields.compute(Registrar.BUSINESS_KEY, (name, none) -> businessKey);
        return sender.post("/transaction/begin", fields, null);
    }

    /** Registers a step, and begins the transaction if need be. */
    JsonNode registerStep(Map<String, Object> fields) {
        if (isDeferred()) {
            return nesting.registerStep(fields, limitRequest());
        } else if (onDemand != null) {
            return onDemand.register(fields, countRemainingMs(), limitRequest());
        }
        ensureBegun(limitClient());
        return limitClient().postShared(Registrar.STEP_PATH, fields);
    }

    /** Permits a request to another service. Only a transaction that cannot begin on demand begins for that. */
    public Invitation inviteRequest() {
        boolean isDerived = onDemand != null && nesting != null;
        String id = isDerived ? Xids.deriveRequestId(xid, ++requestCount) : client.markXid(Xids.makeXid());
        return onDemand != null ? new Invitation(id, onDemand.xid(), onDemand.incarnation(), countRemainingMs(), id)
                : new Invitation(id, xid, ensureBegun(), countRemainingMs(), id);
    }

    /** The cluster refuses this if the request has run a step, and afterwards refuses such a step. */
    public void claimRequest(String id) {
        if (onDemand != null) {
            onDemand.register(Map.of("branch", id), nesting == null ? Math.max(CLAIMS_TIMEOUT_MS, countRemainingMs())
                    : countRemainingMs(), limitRequest());
        } else {
            limitClient().postShared(Registrar.STEP_PATH, Map.of("xid", xid, "branch", id));
        }
    }

    /** The response to this request has shown no work, which says nothing about its other copies. */
    public void recordIdleRequest(String id, boolean mayChangeData) {
        idleRequests.put(id, mayChangeData);
    }

    /** In a test without a cluster, the requests have gone to mocks. */
    public void waiveClaims() {
        idleRequests.clear();
    }

    /** Before its commit or vote: keeps the other copies of those requests from running a step, or throws if one has. */
    public void claimRequests() {
        boolean isIdle = nesting != null && nesting.formatBegun(children.hasAnyStep()).equals(Registrar.NOT_BEGUN);
        if (isIdle && !(nesting.isSafe() && idleRequests.containsValue(true))) {
            return; // the caller's claim of this request bars them too, but no caller claims a GET
        }
        boolean claimsLookups = onDemand == null || onDemand.isKnown();
        try {
            idleRequests.forEach((id, mayChangeData) -> {
                if (mayChangeData || claimsLookups) {
                    claimRequest(id);
                }
            });
            idleRequests.clear();
        } catch (AssentException e) {
            throw StepTransactions.explain(e, e.code().equals("BRANCH_EXISTS")
                    ? "another copy of a request in transaction " + xid + " has run a step"
                    : "the cluster has not confirmed that no copy of a request in transaction " + xid + " has run a step. Send a "
                            + "request that runs none with Propagation.NOT_SUPPORTED");
        }
    }

    /**
     * The application is about to begin a transaction with this parent. If that is the one which a caller's row decides, it
     * counts like a step that has not confirmed the announcement, and this returns true.
     */
    public boolean recordNested(String parent) {
        Registrar registrar = nesting != null ? nesting.registrar : onDemand;
        if (registrar == null || !registrar.xid().equals(parent)) {
            return false;
        }
        registrar.recordWork(null, false);
        if (nesting != null) {
            nesting.claim();
        }
        if (!registrar.isKnown()) { // only a branch begins it
            registrar.register(Map.of("branch", StepTransactions.makeBranch()), countRemainingMs(), limitRequest());
        }
        return true;
    }

    /**
     * Returns if the decision is to commit, or the vote of a nested transaction is recorded.
     *
     * @param finishMs how long the leader leaves the branches to this process; 0 if that finishes none
     */
    public void commit(int finishMs) throws NotCommitted {
        try {
            decided = client.post("/transaction/commit" + (nesting != null || finishMs > 0 ? "" : Children.WAIT),
                    Map.of("xid", xid, "prepared", true, "finishMs", finishMs), null);
        } catch (AssentException e) {
            String decision = findDecision(e);
            if (!decision.equals("COMMIT")) {
                throw new NotCommitted(e, decision.equals("ROLLBACK"));
            }
        }
    }

    /** Empty if it is unknown. Despite a refusal, an earlier attempt may have committed in a cluster that was lost. */
    private String findDecision(AssentException failure) {
        if (!REFUSALS.contains(failure.code())) {
            return failure instanceof OutcomeUnknownException ? "" : "ROLLBACK";
        }
        try {
            JsonNode answer = client.post("/transaction/resolve", Map.of("xid", xid), null);
            return answer.path("presumed").asBoolean() ? "" : answer.path("decision").asText();
        } catch (AssentException e) {
            failure.addSuppressed(e);
            return "";
        }
    }

    /** This process has committed its branches. */
    public void reportFinished() {
        decided = client.post("/transaction/finished", Map.of("xid", xid), null);
    }

    /** After the decision: whether the cluster has more branches than the resources that this process has registered. */
    public boolean ownsSteps(int resources) {
        return nesting == null && decided.path("branchCount").asInt() > resources;
    }

    /** Waits for the steps and the nested transactions. Returns why their commit is in question, or null. */
    public String awaitCommit(int resources, long decisionNanos) {
        if (ownsSteps(resources)
                && !children.awaitEnd("/transaction/commit", decided, decisionNanos).path("outcome").asText().isEmpty()) {
            return "the cluster reports that a branch may not have been";
        }
        // Requests that only ran steps have begun no nested transaction.
        boolean hasNested = nesting == null && children.hasCalls() && decided.path("nestedCount").asInt(1) > 0;
        return hasNested && !children.awaitCommit(decisionNanos).isEmpty() ? "a resource of another service may have rolled back"
                : null;
    }

    /** {@code escape} says why part of the work may have been committed, and makes the outcome heuristic; or it is null. */
    public void postRollback(String escape) {
        String reason = nesting != null && nesting.isDeclined() ? Nesting.DECLINED : "the application rolled back";
        AssentClient sender = children.hasAnyStep() && escape == null ? client.failFast(Registrar.NO_LIMIT) : client;
        decided = sender.post(ROLLBACK_PATH, describeRollback(xid, reason, escape, nesting == null), null);
    }

    private Map<String, Object> describeRollback(String target, String reason, String escape, boolean hasSteps) {
        Map<String, Object> fields = new HashMap<>(escape != null ? EscapeLog.describeHeuristicRollback(target, escape)
                : Map.of("xid", target, "reason", reason));
        if (hasSteps && children.failedStep() != null) {
            fields.put("failedBranch", children.failedStep().branch());
            fields.put("failure", children.failedStep().message());
        }
        return fields;
    }

    /**
     * The rollback if it is {@link #onDemand}. A joined request leaves that to its caller, unless it has a flag to set.
     *
     * @param callerBranch that of the caller's row, which will never commit; or null
     */
    public void rollBackOnDemand(String escape, String callerBranch) {
        if (!onDemand.mayHaveRegistered() || nesting != null && escape == null) {
            return;
        }
        onDemand.claimUnansweredRequest(countRemainingMs(), findOwnLimit());
        Map<String, Object> fields =
                describeRollback(onDemand.xid(), nesting == null ? "the application rolled back" : REQUEST_FAILED, escape, true);
        fields.compute("callerBranch", (name, none) -> callerBranch);
        try {
            decided = reportEnd(ROLLBACK_PATH, fields);
        } catch (AssentException e) {
            if (!e.code().equals("TXN_NOT_FOUND")) { // then there is nothing to undo
                throw e;
            }
        }
    }

    /** Before a rollback: logs a write that it leaves. Returns the reason that the rollback is to report, or null. */
    public String flagOutsideWrite(EscapeLog log) {
        String reason = children.outsideWrite();
        if (reason != null && !mayHaveBegun()) {
            EscapeLog.logLocally(xid, reason);
        }
        return reason != null && mayHaveBegun() && log.log(xid, reason) ? reason : null;
    }

    /** Follows the rollback: has the steps undone, and waits for that. Unless {@code isFlagged}, it logs what remains. */
    public void undoSteps(int resources, boolean isFlagged) {
        if (nesting == null && mayAwaitCallbacks()) {
            String remainder = children.awaitRollback(decided, ownsSteps(resources));
            if (remainder != null && !isFlagged) {
                EscapeLog.logLocally(xid, remainder);
            }
        } else if (onDemand == null && nesting.hasParentSteps()) {
            attempt(() -> client.failFast(Registrar.NO_LIMIT).post(ROLLBACK_PATH,
                    describeRollback(nesting.invitation.parent(), REQUEST_FAILED, null, true), null));
        }
    }

    /** Sends a report that the cluster can do without, and returns whether it has arrived. */
    public boolean attempt(Runnable report) {
        try {
            report.run();
            return true;
        } catch (AssentException e) {
            LOG.log(Level.WARNING, "Cannot report the end of {0}: {1}", xid, e.getMessage());
            return false;
        }
    }
}
