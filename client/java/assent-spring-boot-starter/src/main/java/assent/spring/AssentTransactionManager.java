package assent.spring;

import assent.jta.AssentJta;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.SystemException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.jta.JtaTransactionObject;
import org.springframework.transaction.support.DefaultTransactionStatus;

/** Spring's JTA transaction manager on an {@link AssentJta}, which also applies a transaction's isolation level. */
public class AssentTransactionManager extends JtaTransactionManager {
    private final transient AssentJta jta;

    public AssentTransactionManager(AssentJta jta) {
        super(jta, jta);
        this.jta = jta;
        setTransactionSynchronizationRegistry(jta);
        setAllowCustomIsolationLevels(true);
    }

    @Override
    protected void doJtaBegin(JtaTransactionObject transaction, TransactionDefinition definition)
            throws NotSupportedException, SystemException {
        super.doJtaBegin(transaction, definition);
        if (definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
            jta.setTransactionIsolation(definition.getIsolationLevel());
        }
    }

    /** Spring ignores the level of a method that takes part in a transaction, as all do in a joined request. */
    @Override
    protected void prepareSynchronization(DefaultTransactionStatus status, TransactionDefinition definition) {
        if (status.hasTransaction() && definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
            jta.setJoinedIsolation(definition.getIsolationLevel());
        }
        super.prepareSynchronization(status, definition);
    }
}
