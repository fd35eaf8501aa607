package assent.spring.internal.jpa;

import assent.client.internal.Warnings;
import assent.spring.internal.BootClasses;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.hibernate.engine.spi.SessionImplementor;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The entity managers of open-in-view for JTA units. {@code JpaTransactionManager} suspends them with its transaction, even after
 * the commit, whereas Spring's JTA support does so only while they take part. This class is loaded only if JPA is present.
 */
public record Views(Map<Object, EntityManagerHolder> holders) {
    /** Call it when Spring has unbound the transaction's own entity managers. */
    public static Views find() {
        Map<Object, EntityManagerHolder> holders = new HashMap<>();
        TransactionSynchronizationManager.getResourceMap().forEach((key, resource) -> {
            if (resource instanceof EntityManagerHolder holder && key instanceof EntityManagerFactoryInfo unit
                    && EntityManagers.isJta(unit)) {
                holders.put(key, holder);
            }
        });
        return new Views(holders);
    }

    /** Keeps them out of the thread's next scope, and returns what restores them. */
    public Runnable hide() {
        List<Runnable> undo = new ArrayList<>();
        holders.forEach((key, holder) -> {
            if (TransactionSynchronizationManager.getResource(key) == holder) {
                TransactionSynchronizationManager.unbindResource(key);
                undo.add(() -> TransactionSynchronizationManager.bindResource(key, holder));
            }
            // A lazy load would make the session join the scope's transaction, which would write all its changes.
            if (BootClasses.HAS_HIBERNATE && holder.getEntityManager().isOpen()
                    && holder.getEntityManager().getDelegate() instanceof Session session) {
                FlushMode mode = session.getHibernateFlushMode();
                session.setHibernateFlushMode(FlushMode.MANUAL);
                undo.add(() -> session.setHibernateFlushMode(mode));
                undo.add(HibernateInternals.stopJoining((SessionImplementor) session)); // the scope's rollback would clear it
            }
        });
        return () -> undo.forEach(Runnable::run);
    }

    /** For a listener's transaction, which cannot write the changes of these entities. */
    public Runnable hideAndWatch() {
        Runnable restore = hide();
        if (!BootClasses.HAS_HIBERNATE || holders.isEmpty()) {
            return restore;
        }
        BooleanSupplier hasChanged = ChangedSessions.watch(
                holders.values().stream().filter(holder -> holder.getEntityManager().isOpen()).toList());
        return () -> {
            restore.run();
            if (hasChanged.getAsBoolean()) {
                Warnings.SPRING.logOnce("A listener with REQUIRES_NEW has changed an entity of the request "
                        + "(spring.jpa.open-in-view), which its own transaction does not write. Load the entity there");
            }
        };
    }
}
