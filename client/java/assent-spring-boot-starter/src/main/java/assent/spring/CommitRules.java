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

/**
 * Reports each method that fails and asks for a commit by {@code noRollbackFor}. A local manager has no hook for the end of a
 * method that takes part in a transaction, but Spring then consults the method's rules.
 */
record CommitRules(TransactionAttributeSource target, Consumer<String> listener) implements TransactionAttributeSource {
    static void watch(ListableBeanFactory beans, Consumer<String> listener) {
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
        if (!(attribute instanceof RuleBasedTransactionAttribute rules) || rules.getRollbackRules().isEmpty()
                || rules.getRollbackRules().stream().noneMatch(NoRollbackRuleAttribute.class::isInstance)) {
            return attribute;
        }
        return new DelegatingTransactionAttribute(rules) {
            @Override
            public boolean rollbackOn(Throwable error) {
                boolean rollsBack = super.rollbackOn(error);
                if (!rollsBack) {
                    listener.accept(method.getDeclaringClass().getName() + "." + method.getName());
                }
                return rollsBack;
            }
        };
    }
}
