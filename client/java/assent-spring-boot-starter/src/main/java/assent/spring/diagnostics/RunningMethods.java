package assent.spring.diagnostics;

import assent.jta.internal.Jdbc;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.interceptor.RuleBasedTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionAspectSupport;

/** The innermost transactional method of the thread. Only a subclass of Spring's aspect may ask for it. */
abstract class RunningMethods extends TransactionAspectSupport {
    /** From a synchronization to the transaction interceptor, with some to spare for a manager that delegates. */
    private static final int COMMIT_FRAMES = 10;

    /** A method with {@code @Transactional}. */
    record RunningMethod(String name, TransactionDefinition definition) {
    }

    /** Null if there is none. */
    static RunningMethod findRunning() {
        TransactionInfo info = currentTransactionInfo();
        return info == null || !info.hasTransaction() ? null
                : new RunningMethod(info.getJoinpointIdentification(), info.getTransactionAttribute());
    }

    /** Within a commit: its method, if that has thrown an exception and has no rule that asks for a commit. Otherwise null. */
    static String findFailed() {
        TransactionInfo info = currentTransactionInfo();
        return info != null
                && !String.valueOf(info.getTransactionAttribute())
                        .contains("," + RuleBasedTransactionAttribute.PREFIX_COMMIT_RULE)
                && Jdbc.isCalledBy(COMMIT_FRAMES, frame -> frame.getMethodName().equals("completeTransactionAfterThrowing"))
                ? info.getJoinpointIdentification() : null;
    }
}
