package assent.jta.hibernate;

import assent.jta.AssentJta;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.UserTransaction;
import org.hibernate.engine.transaction.jta.platform.internal.AbstractJtaPlatform;

/** Connects Hibernate to an {@link AssentJta}. Hibernate finds it by itself for a unit whose data source is an assent pool. */
public final class AssentJtaPlatform extends AbstractJtaPlatform {
    private final transient AssentJta jta;

    public AssentJtaPlatform(AssentJta jta) {
        this.jta = jta;
    }

    @Override
    protected TransactionManager locateTransactionManager() {
        return jta;
    }

    @Override
    protected UserTransaction locateUserTransaction() {
        return jta;
    }
}
