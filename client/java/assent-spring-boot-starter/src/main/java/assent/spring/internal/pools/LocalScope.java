package assent.spring.internal.pools;

import assent.client.internal.Warnings;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** What has happened within a transaction of a manager other than assent's. */
public final class LocalScope implements TransactionSynchronization {
    boolean hasUsedOwnDatabase;
    /** Why work has been committed outside the transaction, or null. */
    public String escape;

    private LocalScope() {
    }

    /** That of the thread's transaction, whose synchronization must be active. */
    public static LocalScope find() {
        for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
            if (each instanceof LocalScope scope) {
                return scope;
            }
        }
        LocalScope scope = new LocalScope();
        TransactionSynchronizationManager.registerSynchronization(scope);
        return scope;
    }

    @Override
    public void afterCompletion(int status) {
        if (escape != null && status != STATUS_COMMITTED) {
            Warnings.JTA.warn("A local transaction was rolled back, but {0}", escape);
        }
    }
}
