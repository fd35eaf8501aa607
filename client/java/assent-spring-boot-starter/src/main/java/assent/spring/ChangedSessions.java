package assent.spring;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import org.hibernate.Session;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The sessions of open-in-view whose entities were changed before a transaction began. Such changes may be meant only for
 * display, so a session joins that transaction only when it is used. This class is loaded only if Hibernate is present.
 */
record ChangedSessions(List<EntityManagerHolder> holders) implements TransactionSynchronization {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final AtomicBoolean WARNED = new AtomicBoolean();

    /** Call it before the transaction begins, because the question would make a session join. Null if there are none. */
    static ChangedSessions find() {
        List<EntityManagerHolder> holders = new ArrayList<>();
        TransactionSynchronizationManager.getResourceMap().forEach((key, resource) -> {
            if (resource instanceof EntityManagerHolder holder && !holder.isSynchronizedWithTransaction()
                    && key instanceof EntityManagerFactoryInfo unit && EntityManagers.isJta(unit) && isChanged(holder)) {
                holders.add(holder);
            }
        });
        return holders.isEmpty() ? null : new ChangedSessions(holders);
    }

    private static boolean isChanged(EntityManagerHolder holder) {
        try {
            return holder.getEntityManager().getDelegate() instanceof Session session && session.isDirty();
        } catch (RuntimeException e) { // a change that could not be written, such as a reference to a new entity
            return true;
        }
    }

    @Override
    public void beforeCommit(boolean readOnly) {
        if (!holders.stream().allMatch(EntityManagerHolder::isSynchronizedWithTransaction) && !WARNED.getAndSet(true)) {
            LOG.log(Level.WARNING, "An entity was changed before a transaction that has not used JPA, so that transaction writes "
                    + "no entity (spring.jpa.open-in-view). Set assent.strict=true to write them as JpaTransactionManager does, "
                    + "and detach an entity before changing it for display");
        }
    }
}
