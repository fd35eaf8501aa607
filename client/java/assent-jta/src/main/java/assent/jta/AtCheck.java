package assent.jta;

import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Finds the writes that no AT branch records, although a transaction of their thread is one. The application begins such a branch
 * in SQL. PostgreSQL reveals that at the vote, but a session of MariaDB or MySQL also remembers its earlier branches.
 */
final class AtCheck {
    private static final String REASON = "an AT branch writes in another database or transaction, as with REQUIRES_NEW. No "
            + "rollback restores those rows. Begin an AT branch there too";
    /** How often a thread has written outside an AT branch. */
    private static final ThreadLocal<AtomicLong> WRITES = ThreadLocal.withInitial(AtomicLong::new);

    private final AtomicLong writes = WRITES.get();
    private final long writesAtBegin = writes.get();

    static void noteAutoCommit() {
        WRITES.get().incrementAndGet();
    }

    /** Call it after the votes. It throws if a doubt is to be refused. */
    void verify(AssentJta jta, List<Branch> branches) throws SQLException {
        List<Pool.Lease> leases = branches.stream().map(branch -> branch.lease).filter(lease -> lease != null).toList();
        boolean isConfirmed = leases.stream().anyMatch(Pool.Lease::hasVotedAsAt);
        boolean isAt = isConfirmed || leases.stream().anyMatch(lease -> lease.tables().hasCalledAt());
        for (Pool.Lease lease : leases) {
            if (lease.tables().hasChangedRows() && !lease.hasVotedAsAt() && !lease.tables().hasCalledAt()
                    && !(isAt && lease.isMysqlAt())) {
                writes.incrementAndGet();
            }
        }
        if (isConfirmed && writes.get() != writesAtBegin) {
            jta.reportDoubt(DoubtfulWork.SEPARATE_WRITES, REASON);
        } else if (isAt && writes.get() != writesAtBegin) {
            jta.reportListedDoubt(DoubtfulWork.SEPARATE_WRITES, REASON);
        }
    }
}
