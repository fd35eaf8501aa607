package assent.spring;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import org.springframework.transaction.support.TransactionSynchronization;

/**
 * Warns if a JTA transaction rolls back after a local manager has committed a write within it. Like one with
 * {@code REQUIRES_NEW}, that write may be meant to stay, so it is neither refused nor flagged.
 */
public record LocalWrite(AssentJta jta, String pool) implements TransactionSynchronization {
    @Override
    public void afterCommit() {
        if (!jta.isActive()) {
            return;
        }
        jta.putResource(LocalWrite.class, this);
        jta.registerInterposedSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
            }

            @Override
            public void afterCompletion(int status) {
                if (status == Status.STATUS_ROLLEDBACK) {
                    jta.doubtPolicy().warn(DoubtfulWork.SEPARATE_WRITES, "a transaction has rolled "
                            + "back after another transaction manager has committed a write to '" + pool + "', which stays. Use "
                            + "a pool of assent, or list the bean in assent.outside-datasources");
                }
            }
        });
    }
}
