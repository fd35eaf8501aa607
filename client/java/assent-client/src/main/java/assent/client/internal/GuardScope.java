package assent.client.internal;

import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Not part of the API. Marks the Spring transaction in which a guard runs its effect. Spring suspends the mark with it. */
public final class GuardScope implements TransactionSynchronization {
    private static final ThreadLocal<GuardScope> INNERMOST = new ThreadLocal<>();

    private final GuardScope outer = INNERMOST.get();
    private boolean suspended;
    private boolean ended;

    private GuardScope() {
    }

    public static void open() {
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            INNERMOST.set(new GuardScope());
            TransactionSynchronizationManager.registerSynchronization(INNERMOST.get());
        }
    }

    public static boolean isOpen() {
        return TransactionSynchronizationManager.isSynchronizationActive() && TransactionSynchronizationManager
                .getSynchronizations().stream().anyMatch(each -> each instanceof GuardScope scope && !scope.ended);
    }

    /** Whether an effect on this thread has left its transaction, as with {@code REQUIRES_NEW}. */
    public static boolean isSuspended() {
        GuardScope scope = INNERMOST.get();
        return scope != null && scope.suspended && !scope.ended;
    }

    @Override
    public void suspend() {
        suspended = true;
    }

    @Override
    public void resume() {
        suspended = false;
    }

    @Override
    public void afterCompletion(int status) {
        INNERMOST.set(outer);
    }

    @Override
    public void beforeCompletion() {
        ended = true;
    }
}
