package assent.spring;

import assent.jta.internal.EscapeLog;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** What has happened within a transaction of a manager other than assent's. */
final class LocalScope implements TransactionSynchronization {
    private boolean usedOwnDatabase;
    private EscapeLog log;
    private String escape;

    private LocalScope() {
    }

    /** That of the thread's transaction, whose synchronization must be active. */
    static LocalScope find() {
        for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
            if (each instanceof LocalScope scope) {
                return scope;
            }
        }
        LocalScope scope = new LocalScope();
        TransactionSynchronizationManager.registerSynchronization(scope);
        return scope;
    }

    void noteOwnStatement() {
        usedOwnDatabase = true;
    }

    boolean hasUsedOwnDatabase() {
        return usedOwnDatabase;
    }

    /** Work has been committed outside the transaction, so a rollback is flagged. */
    void noteEscape(EscapeLog destination, String reason) {
        log = destination;
        escape = reason;
    }

    @Override
    public void afterCompletion(int status) {
        if (escape != null && status != STATUS_COMMITTED) {
            log.report(null, escape);
        }
    }
}
