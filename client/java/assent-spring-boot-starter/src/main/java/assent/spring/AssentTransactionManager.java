package assent.spring;

import assent.jta.AssentJta;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.SystemException;
import java.util.Map;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.BeanFactoryAware;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.jta.JtaTransactionObject;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Spring's JTA transaction manager on an {@link AssentJta}. It also applies a transaction's isolation level, joins the entity
 * manager of open-in-view, and keeps the meaning of {@code readOnly} in a joined request.
 */
public class AssentTransactionManager extends JtaTransactionManager implements BeanFactoryAware {
    private final transient AssentJta jta;
    private final transient MonitorCheck monitors = new MonitorCheck(MonitorCheck.LIBRARY);
    private transient ListableBeanFactory beans;

    private record Suspended(Object transaction, Map<Object, Object> views) {
    }

    public AssentTransactionManager(AssentJta jta) {
        super(jta, jta);
        this.jta = jta;
        setTransactionSynchronizationRegistry(jta);
        setAllowCustomIsolationLevels(true);
    }

    @Override
    public void setBeanFactory(BeanFactory factory) {
        beans = factory instanceof ListableBeanFactory listable ? listable : null;
    }

    /** Every transactional method passes here, also one whose entities are written only at the commit. */
    @Override
    protected Object doGetTransaction() {
        jta.checkCaller();
        jta.framework().workerWrites().noteTransaction();
        return super.doGetTransaction();
    }

    @Override
    protected void doJtaBegin(JtaTransactionObject transaction, TransactionDefinition definition)
            throws NotSupportedException, SystemException {
        ChangedSessions changed = BootClasses.HAS_HIBERNATE && !definition.isReadOnly() && !jta.isStrict()
                ? ChangedSessions.find() : null;
        super.doJtaBegin(transaction, definition);
        if (changed != null) {
            jta.putResource(ChangedSessions.class, changed);
        }
        if (definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
            jta.setTransactionIsolation(definition.getIsolationLevel());
        }
    }

    /** In a joined request, the entity manager of open-in-view has joined by itself, so Spring would not suspend it. */
    @Override
    protected Object doSuspend(Object transaction) {
        Map<Object, Object> views = BootClasses.HAS_JPA && jta.isJoined() ? EntityManagers.unbindViews() : Map.of();
        return new Suspended(super.doSuspend(transaction), views);
    }

    @Override
    protected void doResume(Object transaction, Object suspended) {
        ((Suspended) suspended).views.forEach(TransactionSynchronizationManager::bindResource);
        super.doResume(transaction, ((Suspended) suspended).transaction);
    }

    /** Spring ignores the level of a method that takes part in a transaction, as all do in a joined request. */
    @Override
    protected void prepareSynchronization(DefaultTransactionStatus status, TransactionDefinition definition) {
        if (status.hasTransaction() && definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
            jta.setJoinedIsolation(definition.getIsolationLevel());
        }
        super.prepareSynchronization(status, definition);
        if (status.hasTransaction() && definition.getPropagationBehavior() != TransactionDefinition.PROPAGATION_SUPPORTS) {
            jta.noteMethod(() -> !status.isNewTransaction() && !status.isCompleted(), determineTimeout(definition));
        }
        if (status.hasTransaction() && !status.isNewTransaction() && !definition.isReadOnly() && jta.isLibraryTransaction()) {
            monitors.check(jta, definition.getName());
        }
        if (isInJoinedRequest(status)) {
            JoinedMethods.find(jta, beans).enter(status, definition);
        } else if (BootClasses.HAS_JPA && status.hasTransaction() && status.isNewSynchronization()) {
            joinEntityManagers();
        }
    }

    @Override
    protected void prepareForCommit(DefaultTransactionStatus status) {
        if (isInJoinedRequest(status)) {
            JoinedMethods.find(jta, beans).leave(status);
        }
    }

    private boolean isInJoinedRequest(DefaultTransactionStatus status) {
        return status.hasTransaction() && !status.isNewSynchronization() && jta.isJoined()
                && TransactionSynchronizationManager.isSynchronizationActive();
    }

    /** An exception from here would leave the transaction on its thread, since the caller has no status to roll back. */
    private void joinEntityManagers() {
        try {
            ChangedSessions changed = (ChangedSessions) jta.getResource(ChangedSessions.class);
            if (changed != null) {
                TransactionSynchronizationManager.registerSynchronization(changed);
            }
            EntityManagers.joinBound(changed);
        } catch (RuntimeException e) {
            logger.error("Cannot join an entity manager, so the transaction can only roll back", e);
            jta.setRollbackOnly();
        }
    }
}
