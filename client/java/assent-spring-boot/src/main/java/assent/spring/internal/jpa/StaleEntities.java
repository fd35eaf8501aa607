package assent.spring.internal.jpa;

import assent.client.AssentException;
import assent.client.internal.global.Engine;
import jakarta.persistence.EntityManagerFactory;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;
import org.hibernate.LockMode;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PreUpdateEvent;
import org.hibernate.persister.entity.EntityPersister;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.ObjectOptimisticLockingFailureException;
import org.springframework.orm.jpa.SharedEntityManagerCreator;

/**
 * A caller's entity does not see what a step has committed, so its update would overwrite that. After a step, the row is
 * therefore compared with what the caller has loaded. The same comparison finds the {@link Overwrites} of callbacks.
 * This class is loaded only if Hibernate is present.
 */
public final class StaleEntities {
    private final Engine engine;
    private final StoredRows rows = new StoredRows();

    private record Written(Set<Object> entities) {
    }

    private StaleEntities(Engine engine) {
        this.engine = engine;
    }

    public static void install(Engine engine, ListableBeanFactory beans) {
        StaleEntities check = new StaleEntities(engine);
        for (EntityManagerFactory factory : beans.getBeansOfType(EntityManagerFactory.class).values()) {
            StoredRows.findListeners(factory).ifPresent(events -> {
                events.getEventListenerGroup(EventType.PRE_UPDATE).appendListener(event -> {
                    check.checkUpdate(event, factory);
                    check.updateResults(event);
                    return false;
                });
                events.getEventListenerGroup(EventType.POST_LOAD).appendListener(event -> {
                    if (check.engine.isActive() && check.engine.getResource(Overwrites.class) instanceof Overwrites overwrites) {
                        StoredRows.noteLoad(event, overwrites.unlockedLoads);
                    }
                });
                events.getEventListenerGroup(EventType.PRE_INSERT).appendListener(event -> {
                    check.noteFirstWrite(event.getEntity());
                    return false;
                });
            });
        }
    }

    /** No step can change a row after the transaction has written it. */
    private boolean noteFirstWrite(Object entity) {
        if (!engine.isActive()) {
            return false;
        }
        if (engine.getResource(Written.class) == null) {
            engine.putResource(Written.class, new Written(Collections.newSetFromMap(new IdentityHashMap<>())));
        }
        return ((Written) engine.getResource(Written.class)).entities.add(entity);
    }

    /** The results that the callers hold wait for the step's commit. */
    private void updateResults(PreUpdateEvent event) {
        StepEntities.Returned own = event.getOldState() == null ? null : StepEntities.Returned.find(engine);
        for (StepEntities.Returned each = own; each != null; each = each.callers()) {
            for (StepEntities.Value value : each.findValues(event.getEntity().getClass(), event.getId())) {
                if (each == own && StoredRows.isChanged(event, value.field.getName())) {
                    value.copyFrom(event.getEntity());
                } else if (StoredRows.isChanged(event, value.field.getName())) {
                    own.copies().add(() -> value.copyFrom(event.getEntity()));
                }
            }
        }
    }

    private void checkUpdate(PreUpdateEvent event, EntityManagerFactory factory) {
        Object[] loaded = event.getOldState();
        if (!noteFirstWrite(event.getEntity()) || loaded == null) {
            return;
        }
        EntityPersister persister = event.getPersister();
        SharedSessionContractImplementor session = StoredRows.findSession(event);
        if (!engine.isXa() && session.getPersistenceContext().getEntry(event.getEntity()).getLockMode() == LockMode.WRITE) {
            return; // the transaction wrote it before its first step
        }
        if (engine.activeTransaction().hasCalledStep() || StepEntities.CALLER_SESSIONS.contains(session)) {
            String field = rows.findOverwrittenField(event, session, false);
            if (field != null) {
                throw new AssentException("CONFLICT", "the field " + field + " of a " + persister.getEntityName()
                        + " has changed since the caller of a step loaded it, and the caller's update would overwrite that. "
                        + "Change the entity within a step, or refresh it after the step with LockModeType.PESSIMISTIC_WRITE",
                        !persister.isVersioned() ? null // the cause lets the application's retry recognize it
                                : new ObjectOptimisticLockingFailureException(persister.getEntityName(), event.getId()));
            }
        } else if (engine.getResource(Overwrites.class) instanceof Overwrites overwrites && !persister.isVersioned()
                && !overwrites.holds(persister.getEntityName(), event.getId())
                && (overwrites.unlockedLoads.contains(event.getEntity()) || !StoredRows.isLocked(event.getEntity(), session))
                && rows.findOverwrittenField(event, session, true) != null) {
            Object id = event.getId();
            overwrites.recordLoss(persister.getEntityName(), id, () -> rows.readRow(persister, id, SharedEntityManagerCreator
                    .createSharedEntityManager(factory).unwrap(SharedSessionContractImplementor.class), true));
        }
    }
}
