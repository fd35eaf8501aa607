package assent.spring;

import assent.jta.AssentJta;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.SystemException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.jta.JtaTransactionObject;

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
}
