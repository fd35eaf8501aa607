package assent.jta.internal.engine;

import assent.jta.internal.cluster.Resource;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * Marks the local transaction of a step or of its callback, which writes to one database and needs no cluster. For a callback,
 * and for a step without a transaction, the members are null.
 *
 * @param caller the transaction to which further steps and requests belong
 * @param enclosing the transaction that this one has suspended
 * @param owner the xid of the outermost transaction
 */
public record LocalStep(GlobalTransaction caller, GlobalTransaction enclosing, String owner) {
    /** The transactions that cannot proceed until the step has ended. */
    public List<GlobalTransaction> listSuspended() {
        List<GlobalTransaction> suspended = new ArrayList<>();
        for (LocalStep step = this; step != null && step.enclosing != null; step = step.enclosing.completion.step) {
            suspended.add(step.enclosing);
        }
        return suspended;
    }

    /** The server's ids of their sessions at this resource. */
    Set<Long> listSuspendedSessions(Resource resource) {
        Set<Long> ids = new HashSet<>();
        for (GlobalTransaction each : listSuspended()) {
            Pool.Lease lease = each.completion.findLease(resource);
            if (lease != null && lease.serverId() != 0) {
                ids.add(lease.serverId());
            }
        }
        return ids;
    }
}
