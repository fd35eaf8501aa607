package assent.spring.diagnostics;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.jta.diagnostics.SentRequests;
import assent.jta.diagnostics.TransactionFacts;
import assent.spring.internal.pools.SpringFramework;
import java.util.function.Consumer;
import org.springframework.beans.factory.BeanFactory;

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
        if (jta != null && jta.currentTransaction() != null) {
            TransactionFacts facts = TransactionFacts.of(jta.currentTransaction());
            facts.lastCheck = facts.lastCheck == null ? check : facts.lastCheck;
        } else if (SpringFramework.hasSpringTransaction()) {
            LocalChecks.find().addRefusal(check);
        }
    }
}
