package assent.spring.internal.pools;

import assent.client.internal.Synchronizations;
import assent.jta.internal.JtaSupport;
import java.lang.System.Logger.Level;
import org.springframework.transaction.support.TransactionSynchronization;

/** What has happened within a transaction of a manager other than assent's. */
public final class LocalScope implements TransactionSynchronization {
    boolean hasUsedOwnDatabase;
    /** Why work has been committed outside the transaction, or null. */
    public String escape;

    private LocalScope() {
    }

    /** That of the thread's transaction, whose synchronization must be active. */
    public static LocalScope find() {
        return Synchronizations.obtain(LocalScope.class, any -> true, LocalScope::new);
    }

    @Override
    public void afterCompletion(int status) {
        if (escape != null && status != STATUS_COMMITTED) {
            JtaSupport.LOG.log(Level.WARNING, "A local transaction was rolled back, but {0}", escape);
        }
    }
}
