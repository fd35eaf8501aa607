package assent.spring;

import java.lang.reflect.Method;
import java.util.function.Consumer;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.transaction.interceptor.DelegatingTransactionAttribute;
import org.springframework.transaction.interceptor.NoRollbackRuleAttribute;
import org.springframework.transaction.interceptor.RuleBasedTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.transaction.interceptor.TransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Reports each method that fails and asks for a commit by {@code noRollbackFor}, and shows each exception to the transaction's
 * {@link FailureObserver}s. A manager sees neither, but Spring consults the rules of a method that has failed.
 */
public record CommitRules(TransactionAttributeSource target, Consumer<String> listener) implements TransactionAttributeSource {
    public static void watch(ListableBeanFactory beans, Consumer<String> listener) {
        for (TransactionInterceptor each : beans.getBeansOfType(TransactionInterceptor.class, false, false).values()) {
            if (each.getTransactionAttributeSource() != null) {
                each.setTransactionAttributeSource(new CommitRules(each.getTransactionAttributeSource(), listener));
            }
        }
    }

    @Override
    public boolean isCandidateClass(Class<?> type) {
        return target.isCandidateClass(type);
    }

    @Override
    public TransactionAttribute getTransactionAttribute(Method method, Class<?> type) {
        TransactionAttribute attribute = target.getTransactionAttribute(method, type);
        if (!(attribute instanceof RuleBasedTransactionAttribute rules)) {
            return attribute;
        }
        return new DelegatingTransactionAttribute(rules) {
            @Override
            public boolean rollbackOn(Throwable error) {
                boolean rollsBack = super.rollbackOn(error);
                if (!rollsBack && rules.getRollbackRules().stream().anyMatch(NoRollbackRuleAttribute.class::isInstance)) {
                    listener.accept(method.getDeclaringClass().getName() + "." + method.getName());
                }
                if (TransactionSynchronizationManager.isSynchronizationActive()) {
                    TransactionSynchronizationManager.getSynchronizations().stream().filter(FailureObserver.class::isInstance)
                            .forEach(each -> ((FailureObserver) each).noteFailure(error));
                }
                return rollsBack;
            }
        };
    }
}
