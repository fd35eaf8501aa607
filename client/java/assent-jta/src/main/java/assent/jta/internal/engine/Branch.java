package assent.jta.internal.engine;

import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.BranchId;
import assent.jta.internal.cluster.Resource;
import java.lang.System.Logger.Level;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;

/** The XA calls of one branch, and what their errors mean. */
public final class Branch {
    /** How a prepared branch stands after a commit or rollback. */
    enum Ending { AS_DECIDED, PENDING, OPPOSITE, MIXED, UNVERIFIED }

    public final Resource resource;
    final boolean application;
    public final BranchId id;
    /** Null unless it is a pooled JDBC connection. */
    public final Pool.Lease lease;
    /** The error of the last {@link #finish}, or null. */
    Exception error;
    private final XAResource xa;
    private boolean associated;
    private boolean prepared;
    private boolean over;

    Branch(Resource resource, boolean application, BranchId id, XAResource xa, Pool.Lease lease) {
        this.resource = resource;
        this.application = application;
        this.id = id;
        this.xa = xa;
        this.lease = lease;
    }

    void start() throws XAException {
        xa.start(id, XAResource.TMNOFLAGS);
        associated = true;
    }

    void end() throws XAException {
        associated = false;
        try {
            xa.end(id, XAResource.TMSUCCESS);
        } catch (RuntimeException e) { // the state of the session is unknown
            release(false);
            throw e;
        }
    }

    /** Rolls back a branch that has done nothing, so that it can start again. */
    void abandon() throws XAException {
        end();
        xa.rollback(id);
    }

    void prepare() throws XAException {
        prepared = true;
        try {
            over = xa.prepare(id) == XAResource.XA_RDONLY;
        } catch (XAException e) {
            over = isRollback(e.errorCode);
            throw e;
        } catch (RuntimeException e) {
            release(false);
            throw e;
        }
    }

    void commitOnePhase() throws XAException {
        over = true;
        xa.commit(id, true);
    }

    /** Commits the prepared branch, or rolls it back in any state. */
    Ending finish(boolean commit) {
        if (over || lease != null && lease.isReleased()) { // a prepared branch outlives its connection
            return prepared && !over ? Ending.PENDING : Ending.AS_DECIDED;
        }
        if (associated) {
            associated = false;
            try {
                xa.end(id, XAResource.TMFAIL);
            } catch (XAException | RuntimeException e) { // usual after a deadlock; the rollback must follow anyway
                JtaSupport.LOG.log(Level.DEBUG, "Cannot end " + this, e);
            }
        }
        try {
            if (commit) {
                xa.commit(id, false);
            } else {
                xa.rollback(id);
            }
            error = null;
            return Ending.AS_DECIDED;
        } catch (XAException | RuntimeException e) {
            error = e;
        }
        int code = errorCode();
        if (code == XAException.XA_HEURMIX || code == XAException.XA_HEURHAZ) {
            return code == XAException.XA_HEURMIX ? Ending.MIXED : Ending.UNVERIFIED;
        }
        if (code == XAException.XA_HEURCOM || code == XAException.XA_HEURRB || isRollback(code)) {
            return commit == (code == XAException.XA_HEURCOM) ? Ending.AS_DECIDED : Ending.OPPOSITE;
        }
        return !commit && code == XAException.XAER_NOTA ? Ending.AS_DECIDED : Ending.PENDING;
    }

    /** After its vote. Only PostgreSQL, MariaDB and MySQL can show that a branch has merely read. */
    boolean mayHaveWritten() {
        if (lease != null && lease.session.isPostgresql()) {
            return !lease.ballot.evidence.isEmpty();
        }
        return lease == null || !lease.session.isMysql() || lease.tables.hasChangedRows() || lease.hasHiddenWrite;
    }

    /** Whether the leader could find out how a commit in one phase has ended. */
    boolean hasEvidence() {
        return !application && !id.isLocal() && lease != null && lease.session.isPostgresql() && !lease.ballot.evidence.isEmpty();
    }

    /** Locks must outlast the work that they protect, and a broker's messages must not overtake the rows. */
    int rankForCommit() {
        return lease == null ? Integer.MAX_VALUE : lease.tables.rankLocks();
    }

    /** Whether a failed commit has left nothing to commit. Drivers use the same errors for a lost connection. */
    boolean hasVanished() {
        try {
            return (errorCode() == XAException.XAER_NOTA || errorCode() == XAException.XAER_RMERR)
                    && !BranchId.list(xa).contains(id);
        } catch (XAException | RuntimeException e) {
            return false;
        }
    }

    /** Whether a commit has found nothing. That usually means that another instance was faster, unless one has failed here. */
    boolean hasFailedForGood(boolean isRepeated) {
        return (isRepeated || errorCode() == XAException.XAER_RMERR) && hasVanished();
    }

    /** Lets the resource discard its record of a heuristic outcome, if {@code cause} reported one. */
    void forgetAfter(Exception cause) {
        if (cause instanceof XAException e && e.errorCode >= XAException.XA_HEURMIX
                && e.errorCode <= XAException.XA_HEURHAZ) {
            try {
                xa.forget(id);
            } catch (XAException | RuntimeException second) {
                JtaSupport.LOG.log(Level.WARNING, "Cannot forget " + this, second);
            }
        }
    }

    /** Returns the connection to its pool, or closes it. */
    void release(boolean reusable) {
        if (lease != null) {
            lease.release(reusable);
        }
    }

    static boolean isRollback(int code) {
        return code >= XAException.XA_RBBASE && code <= XAException.XA_RBEND;
    }

    int errorCode() {
        return error instanceof XAException e ? e.errorCode : XAException.XAER_RMFAIL;
    }

    @Override
    public String toString() {
        return "branch " + id + " at " + resource.name;
    }
}
