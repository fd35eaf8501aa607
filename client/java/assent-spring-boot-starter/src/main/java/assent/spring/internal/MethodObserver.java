package assent.spring.internal;

import assent.jta.AssentJta;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.DefaultTransactionStatus;

/** The points at which the diagnostics observe the methods of assent's transaction manager. Each may throw a refusal. */
public interface MethodObserver {
    MethodObserver NONE = new MethodObserver() { };

    static MethodObserver find(AssentJta jta) {
        return jta.diagnostics instanceof MethodObserver observer ? observer : NONE;
    }

    /** A method has begun a transaction, or takes part in one. */
    default void noteMethod(DefaultTransactionStatus status, TransactionDefinition definition) {
    }

    /** It is also an outermost one of a joined request, a step or an effect. {@code timeout} is in seconds, or negative. */
    default void noteOutermostMethod(DefaultTransactionStatus status, String name, int timeout, boolean marksAtFailure) {
    }

    /** A method ends, and asks for a commit. */
    default void prepareCommit(DefaultTransactionStatus status) {
    }

    /** A joined request is about to drop the changes of this read-only method. {@code name} may be null. */
    default void leaveReadOnlyMethod(String name) {
    }

    /** An outermost method of a joined request has begun or ended. */
    default void noteBoundary(boolean isInMethod) {
    }

    /** The library is about to clear this session of Hibernate, as the end of a method's own transaction would. */
    default void prepareClear(Object session) {
    }
}
