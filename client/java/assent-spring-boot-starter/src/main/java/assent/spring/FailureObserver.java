package assent.spring;

import org.springframework.transaction.support.TransactionSynchronization;

/** Not part of the API. A synchronization that sees each exception which leaves a transactional method of its transaction. */
public interface FailureObserver extends TransactionSynchronization {
    void noteFailure(Throwable error);
}
