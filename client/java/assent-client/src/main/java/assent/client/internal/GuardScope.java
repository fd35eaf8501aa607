package assent.client.internal;

import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Not part of the API. Marks the Spring transaction in which a guard runs its effect. Spring suspends the mark with it. */
public final class GuardScope implements TransactionSynchronization {
    private boolean ended;

    private GuardScope() {
    }

    public static void open() {
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronizationManager.registerSynchronization(new GuardScope());
        }
    }

    public static boolean isOpen() {
        return TransactionSynchronizationManager.isSynchronizationActive() && TransactionSynchronizationManager
                .getSynchronizations().stream().anyMatch(each -> each instanceof GuardScope scope && !scope.ended);
    }

    @Override
    public void beforeCompletion() {
        ended = true;
    }
}
