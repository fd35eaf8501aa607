package assent.jta.internal.engine;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.internal.global.Children;
import assent.client.internal.global.ClusterTransaction;
import assent.client.internal.global.EscapeLog;
import assent.client.internal.global.Nesting;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.BranchId;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.engine.Branch.Ending;
import assent.jta.internal.sql.VoteQueries;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeoutException;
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

    /** It usually fits a prepared id, so that branches can be named before the cluster knows them. */
    public final String xid;
    public final boolean nested;
    /** Null unless it is nested. */
    public final Nesting nesting;
    public final Children children;
    public final List<Branch> branches = new CopyOnWriteArrayList<>();
    private final TransactionEngine jta;
    private final GlobalTransaction transaction;
    private final ClusterTransaction cluster;
    private final AssentClient client;
    private List<Branch> registered = List.of();

    Completion(TransactionEngine jta, GlobalTransaction transaction) {
        this.jta = jta;
        this.transaction = transaction;
        this.cluster = transaction.cluster();
        this.client = jta.client();
        this.nesting = cluster.nesting();
        this.nested = nesting != null;
        this.xid = cluster.xid();
        this.children = cluster.children();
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

    Branch enlist(Resource resource, XAResource xa, Pool.Lease lease) throws XAException {
        boolean mayAsk = transaction.step() == null && transaction.simulation() == null;
        JsonNode registration = mayAsk ? resource.awaitRegistration() : resource.peekRegistration();
        boolean needsBegin = !cluster.isKnown() && (nested || BranchId.needsIncarnation(client.namespace(), xid));
        boolean local = transaction.step() != null || registration.isMissingNode() || needsBegin && !mayAsk;
        if (!local && needsBegin) {
            cluster.ensureBegun();
        }
        String name = (branches.size() < 9 ? "0" : "") + (branches.size() + 1);
        String shown = nested || BranchId.needsIncarnation(client.namespace(), xid) ? cluster.incarnation() : "";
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
        try {
            children.requireVotes();
            cluster.claimRequests();
            vote(writers, readers);
            if (needsTwoPhases(writers) && !cluster.isDeferred()) {
                order = nested ? writers : CommitOrder.arrange(writers);
                register(writers);
                for (Branch branch : writers) {
                    branch.prepare();
                }
            } else if (cluster.isKnown() && writers.stream().anyMatch(Branch::hasEvidence)) {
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
                if (cluster.isKnown()) {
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
            committed = true;
        } finally { // the readers' locks outlive the commit
            for (Branch branch : readers) {
                branch.release(committed ? commitReader(branch, refusals) : branch.finish(false) == Ending.AS_DECIDED);
            }
        }
        if (!refusals.isEmpty()) {
            throw error(XAException.XA_HEURMIX, "was committed, but a resource that seemed read-only refused", refusals.get(0));
        }
        String doubt = cluster.awaitCommit(registered.size(), decisionTime);
        if (doubt != null) {
            throw error(XAException.XA_HEURMIX, "was committed, but " + doubt, null);
        }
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
        return isDistributed(writers)
                || cluster.isKnown() && writers.stream().anyMatch(branch -> branch.mayHaveWritten() && !branch.hasEvidence());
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
                children.recordOutsideWrite(branch.resource.name + " has kept changes to a table whose engine, such as MyISAM, "
                        + "has no transactions");
            }
        }
        Set<Ending> found = EnumSet.noneOf(Ending.class);
        found.addAll(endings.values());
        found.removeAll(Set.of(Ending.AS_DECIDED, Ending.PENDING));
        String escape = escaped != null ? "the application had ended the local transaction at " + escaped.resource.name
                + " by itself, and may have committed part of the work"
                : children.escape() != null ? "work outside it may have been committed: " + children.escape() : null;
        String flag = escape != null ? escape : cluster.flagOutsideWrite(jta.escapeLog());
        Runnable tell = () -> {
            cluster.postRollback(flag);
            report(endings);
        };
        // Other services hold locks, or may still receive a request.
        boolean urgent = !found.isEmpty() || !children.isEmpty() || flag != null || nested && nesting.mayBeRepeated();
        if (cluster.mayHaveBegun() && !urgent) {
            jta.sendLater(tell);
        }
        boolean recorded = !cluster.mayHaveBegun() || !urgent || cluster.attempt(tell) || found.isEmpty();
        endings.forEach((branch, ending) -> {
            branch.forgetAfter(recorded ? branch.error : null);
            branch.release(branch.error == null);
        });
        if (nested || urgent) {
            cluster.undoSteps(registered.size(), flag != null || !found.isEmpty());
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
        if (cluster.mayHaveBegun()) { // the cluster refuses this if it has decided to commit
            jta.sendLater(() -> cluster.postRollback(null));
        }
    }

    private void vote(List<Branch> writers, List<Branch> readers) throws XAException, SQLException {
        List<Branch> serializable = new ArrayList<>();
        boolean hasWriter = spansServices();
        for (Branch branch : branches) {
            hasWriter |= branch.lease == null || branch.lease.countsAsWriter();
        }
        for (Branch branch : branches) {
            boolean guard = !branch.application && (hasWriter || !writers.isEmpty());
            VoteQueries.Vote vote = branch.lease == null ? VoteQueries.Vote.WROTE : branch.lease.vote(guard, xid,
                    branch.id.bqual());
            (vote == VoteQueries.Vote.WROTE ? writers : vote == VoteQueries.Vote.READ ? readers : serializable).add(branch);
        }
        if (writers.isEmpty() && !readers.isEmpty() && !spansServices()) { // so that an error of its commit is reported
            writers.add(readers.remove(0));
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
        if (transaction.step() != null) {
            return "a step and its callbacks write only to the database of their guard rows, but this one has written to "
                    + writers.stream().map(writer -> writer.resource.name).toList() + ". Give each database its own step, and "
                    + "name its bean in the annotation's dataSource";
        }
        return branch.resource.name + " cannot commit together with another resource, because "
                + branch.resource.explainMissingRegistration() + (!spansServices() ? ""
                : " Alternatively, move the write into a step, or give it Propagation.REQUIRES_NEW if it is to commit by itself");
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
        if (!cluster.isKnown()) {
            expected = cluster.begin(plans).path("preparedIds").path(writers.get(0).id.bqual()).asText();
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
        try {
            cluster.commit(nested || registered.isEmpty() ? 0 : FINISH_MS);
        } catch (ClusterTransaction.NotCommitted e) {
            if (e.isRolledBack()) {
                throw rollBack(e.failure());
            }
            registered.forEach(this::handOver);
            throw unknown("the cluster has not confirmed the commit", e.failure());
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
            if (!registered.isEmpty() && cluster.ownsSteps(registered.size())) { // their wait ends only with the transaction
                cluster.attempt(cluster::reportFinished);
            } else if (!registered.isEmpty()) {
                jta.sendLater(() -> client.post("/transaction/finished", Map.of("xid", xid), null));
            }
            return;
        }
        boolean recorded = cluster.attempt(() -> report(endings));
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
            jta.recovery().adopt(branch);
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
            jta.recovery().follow(xid, branch);
        }
    }

    private void commitAlone(List<Branch> writers) throws XAException {
        XAException failure = writers.isEmpty() ? null : commitOnePhase(writers.get(0));
        if (cluster.mayHaveBegun()) { // only for its incarnation
            String doubt = failure == null || failure.errorCode == XAException.XA_RBROLLBACK ? null
                    : "its only writing resource may have committed in one phase";
            Runnable tell = failure == null ? this::reportCommit : () -> cluster.postRollback(doubt);
            if (failure != null && doubt == null || !cluster.attempt(tell)) { // or its timeout would record a clean rollback
                jta.sendLater(tell);
            }
        }
        if (failure != null && failure.errorCode == XAException.XA_RBROLLBACK && children.outsideWrite() != null) {
            EscapeLog.logLocally(xid, children.outsideWrite());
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
        ended.forEach(branch -> jta.recovery().noteEnding(xid, branch.id.bqual(), branch, endings.get(branch)));
        ended.forEach(branch -> jta.recovery().report(xid, branch.id.bqual()));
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
