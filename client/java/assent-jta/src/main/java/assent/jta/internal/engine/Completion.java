package assent.jta.internal.engine;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.BranchId;
import assent.jta.internal.cluster.Children;
import assent.jta.internal.cluster.EscapeLog;
import assent.jta.internal.cluster.Nesting;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.engine.Branch.Ending;
import assent.jta.internal.sql.VoteQueries;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.security.SecureRandom;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeoutException;
import java.util.function.BiFunction;
import java.util.function.BooleanSupplier;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;

/**
 * The branches of one transaction, and the protocol that ends them.
 *
 * <pre>
 * at most one branch wrote:  it commits in one phase; but see {@link #needsTwoPhases}
 * several wrote, or another
 * service was called:        register, prepare, the cluster decides, commit, report
 * it is nested:              register, prepare, vote; the leader finishes the branches
 * it is nested and deferred: nothing; see {@link Nesting}
 * </pre>
 *
 * <p>Before the cluster is asked to commit, any error rolls back. Afterwards only its answer does.
 */
public final class Completion {
    /** From the decision until the leader finishes the branches that this process has not reported. */
    private static final int FINISH_MS = 500;
    /** Between the leader's checks of an unreported application branch; the third raises an alert. */
    private static final int APPLICATION_RETRY_MS = 10_000;
    private static final Set<String> REFUSALS = Set.of("TXN_DECIDED", "TXN_NOT_FOUND", "TXN_IN_DOUBT");
    private static final SecureRandom RANDOM = new SecureRandom();

    /** It usually fits a prepared id, so that branches can be named before the cluster knows them. */
    public final String xid;
    public final Duration timeout;
    public final boolean nested;
    /** Null unless it is nested. */
    public final Nesting nesting;
    public final Children children;
    public final List<Branch> branches = new CopyOnWriteArrayList<>();
    /** Null unless it is the local transaction of a step. */
    public volatile LocalStep step;
    /** Null unless a test stands in for the cluster. */
    public BiFunction<String, Map<String, Object>, JsonNode> simulation;
    private final TransactionEngine jta;
    private final GlobalTransaction transaction;
    private final AssentClient client;
    private final long deadline;
    /** Null unless it is the transaction of a guard. */
    private final GuardedCall guarded;
    private List<Branch> registered = List.of();
    private String incarnation = "";
    private boolean begun;
    /** The cluster has confirmed the begin. */
    private boolean known;
    /** The cluster's response to the decision, or a missing node. */
    private JsonNode decided = MissingNode.getInstance();

    Completion(TransactionEngine jta, GlobalTransaction transaction, Duration timeout, Nesting nesting, GuardedCall guarded) {
        this.jta = jta;
        this.transaction = transaction;
        this.client = jta.client;
        this.nesting = nesting;
        this.nested = nesting != null;
        this.xid = nested ? nesting.xid() : BranchId.fitXid(client.namespace(), makeXid());
        this.known = nested && nesting.begun() != null;
        this.begun = known;
        this.incarnation = known ? nesting.begun().path("incarnation").asText() : "";
        this.children = new Children(client, xid);
        this.timeout = timeout;
        this.deadline = System.nanoTime() + timeout.toNanos();
        this.guarded = guarded;
    }

    /** 32 bits of the time in seconds, so that the indexes of xids grow at one place, and 96 random bits. */
    public static String makeXid() {
        byte[] bytes = new byte[16];
        RANDOM.nextBytes(bytes);
        ByteBuffer.wrap(bytes).putInt((int) (System.currentTimeMillis() / 1000));
        return "xa-" + HexFormat.of().formatHex(bytes);
    }

    /** Whether it has begun at the cluster. */
    public boolean isKnown() {
        return known;
    }

    /** Whether it is nested, but has not needed a transaction at the cluster. */
    boolean isDeferred() {
        return nested && !known;
    }

    /** Begins the transaction at the cluster, unless that has happened. Returns its incarnation, which may be empty. */
    public String ensureBegun() {
        if (!known) {
            incarnation = begin(List.of()).path("incarnation").asText();
            known = true;
        }
        return incarnation;
    }

    /** Null unless it has a connection to this resource. */
    public Pool.Lease findLease(Resource resource) {
        for (Branch branch : branches) {
            if (branch.resource == resource && branch.lease != null && !branch.lease.isReleased()) {
                return branch.lease;
            }
        }
        return null;
    }

    public long remainingNanos() {
        return guarded != null ? timeout.toNanos() : deadline - System.nanoTime();
    }

    Branch enlist(Resource resource, XAResource xa, Pool.Lease lease) throws XAException {
        boolean mayAsk = step == null && simulation == null
                && (guarded == null || !branches.isEmpty() && guarded.mayBeInMethod());
        JsonNode registration = mayAsk ? resource.awaitRegistration() : resource.peekRegistration();
        boolean needsBegin = !known && (nested || BranchId.needsIncarnation(client.namespace(), xid));
        boolean local = step != null || registration.isMissingNode() || needsBegin && !mayAsk;
        if (!local && needsBegin) {
            ensureBegun();
        }
        String name = (branches.size() < 9 ? "0" : "") + (branches.size() + 1);
        String shown = nested || BranchId.needsIncarnation(client.namespace(), xid) ? incarnation : ""; // alike for all branches
        BranchId id = local ? BranchId.composeLocal(xid, name)
                : BranchId.compose(registration.path("tag").asText(), client.namespace(), xid, shown, name);
        Branch branch = new Branch(resource, Resource.isApplication(registration), id, xa, lease);
        branch.start();
        branches.add(branch);
        return branch;
    }

    /**
     * Throws the errors of a one-phase {@code XAResource.commit}.
     *
     * @param stopTimer called just before the decision; returns false if the timeout came first, and throws to refuse
     */
    void commit(BooleanSupplier stopTimer) throws XAException {
        List<Branch> writers = new ArrayList<>();
        List<Branch> readers = new ArrayList<>();
        List<Branch> order = List.of();
        Deque<Branch> late = new ArrayDeque<>();
        try {
            children.requireVotes();
            vote(writers, readers, late);
            if (needsTwoPhases(writers) && !isDeferred()) {
                order = nested ? writers : CommitOrder.arrange(writers, jta.diagnostics);
                register(writers);
                for (Branch branch : writers) {
                    branch.prepare();
                }
            } else if (known && writers.stream().anyMatch(Branch::hasEvidence)) {
                register(writers); // so that the cluster flags its rollback if this process dies after the commit
            }
            if (!stopTimer.getAsBoolean()) {
                throw new TimeoutException("the transaction has timed out");
            }
        } catch (XAException | SQLException | TimeoutException | RuntimeException e) {
            throw rollBack(e);
        }
        boolean committed = false;
        long decisionTime = System.nanoTime();
        List<Exception> refusals = new ArrayList<>();
        try {
            if (nested) {
                if (known) {
                    decide();
                }
                registered.forEach(this::leaveToLeader);
            } else if (needsTwoPhases(writers)) {
                decide();
                if (children.mustCommitFirst()) {
                    children.awaitDescendants(decisionTime);
                }
                commitPrepared(order);
            } else {
                commitAlone(writers);
            }
            while (!late.isEmpty()) {
                XAException failure = commitOnePhase(late.removeLast());
                if (failure != null) {
                    throw error(XAException.XA_HEURMIX, "may be partly committed", failure);
                }
            }
            committed = true;
        } finally { // the readers' locks outlive the commit
            late.forEach(branch -> branch.release(branch.finish(false) == Ending.AS_DECIDED));
            for (Branch branch : readers) {
                branch.release(committed ? commitReader(branch, refusals) : branch.finish(false) == Ending.AS_DECIDED);
            }
        }
        if (!refusals.isEmpty()) {
            throw error(XAException.XA_HEURMIX, "was committed, but a resource that seemed read-only refused", refusals.get(0));
        }
        if (ownsSteps() && !children.awaitEnd("/transaction/commit", decided, decisionTime).path("outcome").asText().isEmpty()) {
            throw error(XAException.XA_HEURMIX, "was committed, but the cluster reports that a branch may not have been", null);
        }
        // Requests that only ran steps have begun no nested transaction.
        if (!nested && children.hasCalls() && decided.path("nestedCount").asInt(1) > 0
                && !children.awaitCommit(decisionTime).isEmpty()) {
            throw error(XAException.XA_HEURMIX, "was committed, but a resource of another service may have rolled back", null);
        }
    }

    /** After the decision: whether the cluster has branches that this process has not registered as its resources. */
    private boolean ownsSteps() {
        return !nested && decided.path("branchCount").asInt() > registered.size();
    }

    public boolean spansServices() {
        return nested || !children.isEmpty();
    }

    private boolean isDistributed(List<Branch> writers) {
        return writers.size() > 1 || spansServices();
    }

    /**
     * A transaction that has begun at the cluster times out there if this process dies, so even an only writer prepares.
     * PostgreSQL cannot prepare after NOTIFY, a temporary table or a foreign one, and leaves evidence instead.
     */
    private boolean needsTwoPhases(List<Branch> writers) {
        return isDistributed(writers) || known && writers.stream().anyMatch(branch -> !branch.id.isLocal()
                && (branch.lease == null || !branch.lease.session.isPostgresql()) && branch.seemsToWrite());
    }

    /**
     * A rollback would lose what takes effect only at the commit, such as PostgreSQL's NOTIFY. An error other than a lost
     * connection shows that there was such an effect, and is added to {@code refusals}. So is any error of a branch that the
     * server has not confirmed as a reader.
     */
    private static boolean commitReader(Branch branch, List<Exception> refusals) {
        try {
            branch.commitOnePhase();
            return true;
        } catch (XAException | RuntimeException e) {
            JtaSupport.LOG.log(Level.WARNING, "Cannot commit the read-only {0}: {1}", branch, e);
            if (branch.lease.mayHaveWrittenUnseen()
                    || e.getCause() instanceof SQLException sql
                            && !String.valueOf(sql.getSQLState()).matches("08.*|57P.*|25P03")) {
                refusals.add(e);
            }
            return false;
        }
    }

    /** Rolls back all branches and returns the error that says so. */
    XAException rollBack(Exception cause) {
        Map<Branch, Ending> endings = new HashMap<>();
        Branch escaped = null;
        for (Branch branch : branches) {
            if (branch.lease != null) {
                escaped = branch.lease.wasEndedByApplication() ? branch : escaped;
            }
            endings.put(branch, branch.finish(false));
            if (branch.error == null && branch.lease != null && branch.lease.hasKeptChanges()) {
                children.outsideWrite = branch.resource.name + " has kept changes to a table whose engine, such as MyISAM, "
                        + "has no transactions";
            }
        }
        Set<Ending> found = EnumSet.noneOf(Ending.class);
        found.addAll(endings.values());
        found.removeAll(Set.of(Ending.AS_DECIDED, Ending.PENDING));
        String escape = escaped != null ? "the application had ended the local transaction at " + escaped.resource.name
                + " by itself, and may have committed part of the work"
                : children.escape != null ? "work outside it may have been committed: " + children.escape : null;
        String flag = escape != null ? escape : flagOutsideWrite();
        Runnable tell = () -> {
            decided = postRollback(flag);
            report(endings);
        };
        // Other services hold locks, or may still receive a request.
        boolean urgent = !found.isEmpty() || !children.isEmpty() || flag != null || nested && nesting.mayBeRepeated();
        if (begun && !urgent) {
            jta.sendLater(tell);
        }
        boolean recorded = !begun || !urgent || attempt(tell) || found.isEmpty();
        endings.forEach((branch, ending) -> {
            branch.forgetAfter(recorded ? branch.error : null);
            branch.release(branch.error == null);
        });
        if (nested && nesting.hasParentSteps()) {
            attempt(() -> client.post("/transaction/rollback", Map.of("xid", nesting.invitation.parent(),
                    "reason", "a request to another service ran steps and failed"), null));
        } else if (urgent && !nested) {
            String remainder = children.awaitRollback(decided, ownsSteps());
            if (remainder != null && flag == null && found.isEmpty()) {
                JtaSupport.LOG.log(Level.WARNING, "Transaction {1} was rolled back, but {0}", remainder, xid);
            }
        }
        if (escape != null) {
            return error(XAException.XA_HEURMIX, "was rolled back, but " + escape, cause);
        }
        return found.isEmpty() ? error(XAException.XA_RBROLLBACK, "was rolled back", cause)
                : error(XAException.XA_HEURMIX, "was rolled back, but a resource decided otherwise", cause);
    }

    /** The protocol was interrupted. The databases roll back what is not prepared, and the cluster finishes the rest. */
    void abandon() {
        branches.forEach(branch -> branch.release(false));
        if (begun) { // the cluster refuses this if it has decided to commit
            jta.sendLater(() -> postRollback(null));
        }
    }

    /** {@code escape} says why part of the work may have been committed, and makes the outcome heuristic; or it is null. */
    private JsonNode postRollback(String escape) {
        return escape != null ? EscapeLog.postHeuristicRollback(client, xid, escape)
                : client.post("/transaction/rollback", Map.of("xid", xid,
                        "reason", nested && nesting.declined ? Nesting.DECLINED : "the application rolled back"), null);
    }

    /** Returns the reason that the rollback is to report, or null. */
    private String flagOutsideWrite() {
        String reason = children.outsideWrite;
        if (reason != null && !begun) {
            EscapeLog.logLocally(xid, reason);
        }
        return reason != null && begun && jta.escapeLog.log(xid, reason) ? reason : null;
    }

    private void vote(List<Branch> writers, List<Branch> readers, Deque<Branch> late) throws XAException, SQLException {
        List<Branch> serializable = new ArrayList<>();
        boolean hasWriter = spansServices();
        for (Branch branch : branches) {
            hasWriter |= branch.lease == null || branch.lease.countsAsWriter();
        }
        for (Branch branch : branches) {
            boolean guard = !branch.application && (hasWriter || !writers.isEmpty())
                    && (guarded == null || guarded.mayHaveRunMethod());
            VoteQueries.Vote vote = branch.lease == null ? VoteQueries.Vote.WROTE : branch.lease.vote(guard, xid,
                    branch.id.bqual());
            (vote == VoteQueries.Vote.WROTE ? writers : vote == VoteQueries.Vote.READ ? readers : serializable).add(branch);
        }
        jta.diagnostics.checkVotes(transaction, writers);
        if (writers.isEmpty() && !readers.isEmpty() && !spansServices()) { // so that an error of its commit is reported
            writers.add(readers.remove(0));
        }
        if (guarded != null && !writers.isEmpty() && isDistributed(writers)) {
            late.addAll(guarded.selectLate(writers, branches.get(0)));
            writers.removeAll(late);
        }
        for (Branch branch : needsTwoPhases(writers) ? writers : List.<Branch>of()) {
            if (branch.id.isLocal()) {
                String reason = explainLocalWriter(branch, writers);
                throw nested ? new AssentException("UNSUPPORTED", reason, null) : new IllegalStateException(reason);
            }
            if (branch.lease != null && !branch.application) {
                branch.lease.ballot.verifyDatabase();
                branch.lease.ballot.writeGuardRow(xid, branch.id.bqual());
            }
        }
        for (Branch branch : branches) {
            branch.end();
        }
        for (Branch branch : serializable) { // its commit may fail although it only read
            branch.commitOnePhase();
            branch.release(true);
        }
    }

    private String explainLocalWriter(Branch branch, List<Branch> writers) {
        if (step != null) {
            return "a step and its callbacks write only to the database of their guard rows, but this one has written to "
                    + writers.stream().map(writer -> writer.resource.name).toList() + ". Give each database its own step, and "
                    + "name its bean in the annotation's dataSource";
        }
        return branch.resource.name + " cannot commit together with another resource, because "
                + branch.resource.explainMissingRegistration() + (!spansServices() ? ""
                : " Alternatively, move the write into a step, or give it Propagation.REQUIRES_NEW if it is to commit by itself");
    }

    private JsonNode begin(List<Map<String, Object>> plans) {
        long timeoutMs = Math.max(1, remainingNanos() / 1_000_000);
        if (nested) { // after a failure, the xid may be that of an earlier delivery of the request
            JsonNode response = nesting.begin(timeoutMs);
            begun = true;
            return response;
        }
        begun = true;
        return client.post("/transaction/begin",
                Map.of("xid", xid, "mode", jta.isLocal ? "TCC" : "XA", "timeoutMs", timeoutMs, "branches", plans), null);
    }

    /** The cluster must know the branches before any is prepared. */
    private void register(List<Branch> writers) {
        List<Map<String, Object>> plans = new ArrayList<>();
        for (Branch branch : writers) {
            Map<String, Object> plan = new HashMap<>();
            plan.put("branch", branch.id.bqual());
            plan.put("resource", branch.resource.name);
            if (branch.application) {
                plan.put("retryBaseMs", APPLICATION_RETRY_MS);
            } else if (branch.lease != null) {
                plan.put("payload", branch.lease.ballot.evidence);
            }
            plans.add(plan);
        }
        registered = writers;
        String expected = null;
        if (!known) {
            expected = begin(plans).path("preparedIds").path(writers.get(0).id.bqual()).asText();
        } else {
            for (Map<String, Object> plan : plans) {
                plan.put("xid", xid);
                expected = client.post("/transaction/branch", plan, null).path("preparedId").asText();
            }
        }
        for (Branch branch : writers) {
            if (!branch.id.isKnownAs(expected)) { // the cluster has been replaced
                writers.forEach(writer -> writer.resource.forgetRegistration());
                throw new IllegalStateException("the cluster would look for " + expected + ", not for " + branch);
            }
        }
    }

    /** Returns if the decision is to commit, or the vote of a nested transaction is recorded. */
    private void decide() throws XAException {
        AssentException failure;
        try {
            boolean finishes = !nested && !registered.isEmpty();
            decided = client.post("/transaction/commit" + (nested || finishes ? "" : Children.WAIT),
                    Map.of("xid", xid, "prepared", true, "finishMs", finishes ? FINISH_MS : 0), null);
            return;
        } catch (AssentException e) {
            failure = e;
        }
        String decision = failure instanceof OutcomeUnknownException ? "" : "ROLLBACK";
        if (REFUSALS.contains(failure.code())) { // an earlier attempt may have committed in a cluster that was lost
            try {
                JsonNode answer = client.post("/transaction/resolve", Map.of("xid", xid), null);
                decision = answer.path("presumed").asBoolean() ? "" : answer.path("decision").asText();
            } catch (AssentException e) {
                failure.addSuppressed(e);
                decision = "";
            }
        }
        if (decision.equals("ROLLBACK")) {
            throw rollBack(failure);
        }
        if (!decision.equals("COMMIT")) {
            registered.forEach(this::handOver);
            throw unknown("the cluster has not confirmed the commit", failure);
        }
    }

    private void commitPrepared(List<Branch> order) throws XAException {
        Map<Branch, Ending> endings = new HashMap<>();
        Exception cause = null;
        for (Branch branch : order) {
            Ending ending = branch.finish(true);
            if (branch.application && ending == Ending.PENDING && branch.hasVanished()) {
                ending = Ending.UNVERIFIED;
            } else if (!branch.application && branch.error != null) {
                ending = Ending.PENDING; // the leader may have been faster, and finds out
            }
            endings.put(branch, ending);
            cause = branch.error != null ? branch.error : cause;
        }
        if (cause == null) {
            registered.forEach(branch -> branch.release(true));
            if (!registered.isEmpty() && ownsSteps()) { // the wait for the steps ends only with the transaction
                attempt(() -> decided = client.post("/transaction/finished", Map.of("xid", xid), null));
            } else if (!registered.isEmpty()) {
                jta.sendLater(() -> client.post("/transaction/finished", Map.of("xid", xid), null));
            }
            return;
        }
        boolean recorded = attempt(() -> report(endings));
        boolean waitForLeader = false;
        for (Branch branch : registered) {
            if (endings.get(branch) == Ending.PENDING) {
                JtaSupport.LOG.log(Level.INFO, "Recovery will commit {0}: {1}", branch, branch.error);
                handOver(branch);
                waitForLeader |= !branch.application;
            } else {
                branch.forgetAfter(recorded ? branch.error : null);
                branch.release(branch.error == null);
            }
        }
        Set<Ending> found = EnumSet.copyOf(endings.values());
        if (found.equals(Set.of(Ending.OPPOSITE))) {
            throw error(XAException.XA_HEURRB, "was committed, but all resources rolled back", cause);
        }
        found.removeAll(Set.of(Ending.AS_DECIDED, Ending.PENDING));
        if (!found.isEmpty() || waitForLeader && !awaitOutcome().isEmpty()) {
            throw error(XAException.XA_HEURMIX, "was committed, but a resource may have rolled back", cause);
        }
    }

    /** Waits briefly for the leader, so that the effects are usually visible; returns the {@code outcome}. */
    private String awaitOutcome() {
        try {
            return client.post("/transaction/commit" + Children.WAIT, Map.of("xid", xid), null).path("outcome").asText();
        } catch (AssentException e) {
            JtaSupport.LOG.log(Level.WARNING, "A branch of {0} has not confirmed its commit, and the cluster cannot be asked for "
                    + "the outcome: {1}", xid, e.getMessage());
            return "";
        }
    }

    /** Leaves a prepared branch to recovery. MariaDB lets the leader finish it only after its session ends. */
    private void handOver(Branch branch) {
        if (branch.application && branch.lease != null) {
            jta.recovery.adopt(branch);
        } else {
            branch.release(false);
        }
    }

    /** After the vote of a nested transaction. A PostgreSQL session is free as soon as its branch is prepared. */
    private void leaveToLeader(Branch branch) {
        if (!branch.application && branch.lease != null && branch.lease.session.isPostgresql()) {
            branch.release(true);
        } else {
            handOver(branch);
        }
        if (branch.application) {
            jta.recovery.follow(xid, branch);
        }
    }

    private void commitAlone(List<Branch> writers) throws XAException {
        XAException failure = writers.isEmpty() ? null : commitOnePhase(writers.get(0));
        if (begun) { // only for its incarnation
            String doubt = failure == null || failure.errorCode == XAException.XA_RBROLLBACK ? null
                    : "its only writing resource may have committed in one phase";
            Runnable tell = failure == null ? this::reportCommit : () -> postRollback(doubt);
            if (failure != null && doubt == null || !attempt(tell)) { // or its timeout would record a clean rollback
                jta.sendLater(tell);
            }
        }
        if (failure != null && failure.errorCode == XAException.XA_RBROLLBACK && children.outsideWrite != null) {
            EscapeLog.logLocally(xid, children.outsideWrite);
        }
        if (failure != null) {
            throw failure;
        }
    }

    private void reportCommit() {
        client.post("/transaction/commit", Map.of("xid", xid, "prepared", true, "finishMs", registered.isEmpty() ? 0 : FINISH_MS),
                null);
        if (!registered.isEmpty()) {
            jta.sendLater(() -> client.post("/transaction/finished", Map.of("xid", xid), null));
        }
    }

    /** Returns the failure, or null. */
    private XAException commitOnePhase(Branch branch) {
        try {
            branch.commitOnePhase();
            branch.release(true);
            return null;
        } catch (XAException | RuntimeException e) {
            branch.forgetAfter(e);
            branch.release(false);
            return classify(e);
        }
    }

    /** What the error of a one-phase commit means; null if it has committed nevertheless. */
    private XAException classify(Exception e) {
        int code = e instanceof XAException xa ? xa.errorCode : XAException.XAER_RMFAIL;
        String state = e.getCause() instanceof SQLException sql && sql.getSQLState() != null ? sql.getSQLState() : "";
        if (code == XAException.XA_HEURCOM) {
            return null;
        }
        if (code == XAException.XA_HEURMIX || code == XAException.XA_HEURHAZ) {
            return error(XAException.XA_HEURMIX, "may be partly committed", e);
        }
        // XAER_RMERR means a rollback, but drivers also wrap the SQLException of a lost connection in it.
        if (Branch.isRollback(code) || code == XAException.XA_HEURRB || code == XAException.XAER_NOTA
                || code == XAException.XAER_RMERR && e.getCause() == null || state.matches("40(?!003).*|23.*|P0.*|ZA.*")) {
            return error(XAException.XA_RBROLLBACK, "was rolled back", e);
        }
        return unknown("its only writing resource has not confirmed the commit", e);
    }

    private void report(Map<Branch, Ending> endings) {
        List<Branch> ended = registered.stream().filter(each -> each.application && endings.get(each) != Ending.PENDING).toList();
        ended.forEach(branch -> jta.recovery.noteEnding(xid, branch.id.bqual(), branch, endings.get(branch)));
        ended.forEach(branch -> jta.recovery.report(xid, branch.id.bqual()));
    }

    private boolean attempt(Runnable request) {
        try {
            request.run();
            return true;
        } catch (AssentException e) {
            JtaSupport.LOG.log(Level.WARNING, "Cannot report the end of {0}: {1}", xid, e.getMessage());
            return false;
        }
    }

    private XAException unknown(String why, Exception cause) {
        return error(XAException.XAER_RMFAIL, "has an unknown outcome", new OutcomeUnknownException(why, xid, null, cause));
    }

    private XAException error(int code, String what, Exception cause) {
        XAException e = new XAException("transaction " + xid + " " + what);
        e.errorCode = code;
        e.initCause(cause);
        return e;
    }
}
