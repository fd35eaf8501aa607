package assent.spring;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.spring.internal.pools.LocalScope;
import assent.spring.web.SentRequests;
import java.util.function.Consumer;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Makes the commit of the thread's transaction fail, whichever manager has begun it. */
public record CommitRefuser(BeanFactory beans) implements Consumer<AssentException> {
    @Override
    public void accept(AssentException refusal) {
        Runnable check = () -> {
            if (!SentRequests.hasAny()) { // no rollback undoes them, and a repetition would send them again
                throw refusal;
            }
        };
        AssentJta jta = beans.getBeanProvider(AssentJta.class).getIfUnique();
        if ((jta == null || !jta.addLastCheck(check)) && TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            LocalScope.find().addRefusal(check);
        }
    }
}
