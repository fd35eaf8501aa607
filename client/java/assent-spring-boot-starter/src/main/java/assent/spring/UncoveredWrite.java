package assent.spring;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.spring.internal.pools.SpringFramework;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Warns if the transaction of a further manager rolls back after a write to a pool of assent has committed within it. The
 * application may mean to leave that write out, so it is neither refused nor flagged.
 */
public final class UncoveredWrite implements TransactionSynchronization {
    private final AssentJta jta;
    private boolean hasCommitted;

    private UncoveredWrite(AssentJta jta) {
        this.jta = jta;
    }

    /** Call it outside JTA. Null unless the thread has a transaction. */
    public static UncoveredWrite find(AssentJta jta) {
        if (!SpringFramework.hasSpringTransaction()) {
            return null;
        }
        for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
            if (each instanceof UncoveredWrite known) {
                return known;
            }
        }
        UncoveredWrite watch = new UncoveredWrite(jta);
        TransactionSynchronizationManager.registerSynchronization(watch);
        return watch;
    }

    public void noteCommit() {
        hasCommitted = true;
    }

    @Override
    public void afterCompletion(int status) {
        if (hasCommitted && status == STATUS_ROLLED_BACK) {
            jta.doubtPolicy().warn(DoubtfulWork.SEPARATE_WRITES, "the transaction of another manager has rolled back after a "
                    + "write to a pool of assent that it does not cover, and that write stays. Use assent's manager");
        }
    }
}
