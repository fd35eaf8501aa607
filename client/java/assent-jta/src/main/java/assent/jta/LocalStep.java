package assent.jta;

import java.util.HashSet;
import java.util.Set;

/**
 * Marks the local transaction of a step or of its callback, which writes to one database and needs no cluster. For a callback,
 * and for a step without a transaction, all members are null.
 *
 * @param caller the transaction to which further steps and requests belong
 * @param enclosing the transaction that this one has suspended
 * @param owner the xid of the outermost transaction
 */
record LocalStep(GlobalTransaction caller, GlobalTransaction enclosing, String owner) {
    /** The server's ids of the sessions at this resource that cannot proceed until the step has ended. */
    Set<Long> listSuspendedSessions(Resource resource) {
        Set<Long> ids = new HashSet<>();
        for (GlobalTransaction each = enclosing; each != null;) {
            for (Branch branch : each.completion.branches()) {
                if (branch.resource == resource && branch.lease != null && !branch.lease.isReleased()) {
                    ids.add(branch.lease.serverId());
                }
            }
            each = each.completion.step() == null ? null : each.completion.step().enclosing;
        }
        ids.remove(0L);
        return ids;
    }
}
