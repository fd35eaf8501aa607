package assent.jta.internal.engine;

import assent.jta.DoubtfulWork;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;

/** Databases commit one after another, so each must keep its locks until the work that they protect is visible. */
final class CommitOrder {
    private CommitOrder() {
    }

    /** Call it before the first prepare. If no order is safe, it warns, or throws if that is to be refused. */
    static List<Branch> arrange(List<Branch> writers, UnseenWrites unseen) {
        List<Branch> waiting = new ArrayList<>(writers);
        waiting.sort(Comparator.comparing(Branch::rankForCommit));
        List<Branch> order = new ArrayList<>();
        while (!waiting.isEmpty() && waiting.get(0).lease != null) {
            Branch next = waiting.stream().filter(each -> each.lease != null && !guardsAny(each, waiting)).findFirst()
                    .orElse(null);
            if (next == null) {
                next = waiting.get(0);
                unseen.warn(DoubtfulWork.LOCKS, "a transaction reads and writes each of " + waiting.stream()
                        .filter(each -> each.lease != null).map(each -> each.resource.name()).sorted().toList()
                        + " while it holds locks in another. One of them commits first, so the next holder of its locks misses "
                        + "the other writes. Lock each row in its own database, with SELECT FOR UPDATE");
            }
            waiting.remove(next);
            order.add(next);
        }
        order.addAll(waiting);
        return order;
    }

    private static boolean guardsAny(Branch branch, List<Branch> others) {
        return others.stream().anyMatch(other -> other.lease != null && branch.lease.tables().guards(other.lease.tables()));
    }
}
