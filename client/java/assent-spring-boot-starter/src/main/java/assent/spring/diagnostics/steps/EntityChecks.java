package assent.spring.diagnostics.steps;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.Doubt;
import assent.jta.diagnostics.JtaChecks;
import assent.spring.internal.jpa.StepEntities;
import assent.spring.internal.jpa.StoredRows;
import jakarta.persistence.EntityManagerFactory;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostInsertEvent;
import org.hibernate.event.spi.PostInsertEventListener;
import org.hibernate.event.spi.PreUpdateEvent;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.BasicType;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.util.ReflectionUtils;

/** Compares the entities that a step or callback writes with those of its caller and of its result. It needs Hibernate. */
record EntityChecks(JtaChecks checks, AssentJta jta) {
    /** The fields of the entities in the result that a callback has got, and the entities that it has written. */
    record GivenResult(List<StepEntities.Value> values, Doubt doubt, Set<Object> written) {
        GivenResult(Object result, Doubt doubt) {
            this(StepEntities.listValues(new Object[] {StepEntities.unwrap(result)}, 0), doubt,
                    Collections.newSetFromMap(new IdentityHashMap<>()));
        }
    }

    /** The check of an update precedes the library's listener, which changes the returned entities. */
    void install(ListableBeanFactory beans) {
        for (EntityManagerFactory factory : beans.getBeansOfType(EntityManagerFactory.class).values()) {
            StoredRows.findListeners(factory).ifPresent(events -> {
                events.getEventListenerGroup(EventType.PRE_UPDATE).prependListener(event -> {
                    checkCaller(event);
                    if (event.getOldState() != null && jta.isActive()) {
                        checkMerge(event);
                        checkGivenResult(event, factory);
                        noteValues(event.getPersister(), event.getId(), event.getOldState(), event.getState());
                    }
                    return false;
                });
                events.getEventListenerGroup(EventType.POST_INSERT).appendListener(new PostInsertEventListener() {
                    @Override
                    public void onPostInsert(PostInsertEvent event) {
                        noteValues(event.getPersister(), event.getId(), null, event.getState());
                    }

                    @Override
                    public boolean requiresPostCommitHandling(EntityPersister persister) {
                        return false;
                    }
                });
                events.getEventListenerGroup(EventType.PRE_DELETE).appendListener(event -> {
                    checkDeletion(event.getPersister(), event.getId());
                    noteValues(event.getPersister(), event.getId(), event.getDeletedState(), null);
                    return false;
                });
            });
        }
    }

    /** A state is null if the row does not exist. A version changes with any other field. */
    private void noteValues(EntityPersister persister, Object id, Object[] before, Object[] after) {
        if (jta.isActive() && jta.getResource(ReplacedValues.class) instanceof ReplacedValues replaced) {
            if (before != null) {
                replaced.noteRow();
            }
            String[] names = persister.getPropertyNames();
            for (int i = 0; i < names.length; i++) {
                if (persister.getPropertyUpdateability()[i] && !StoredRows.isVersion(persister, names[i])) {
                    replaced.noteChange(new ReplacedValues.Cell(persister.getEntityName() + "." + names[i], id),
                            before == null ? ReplacedValues.NO_ROW : before[i], after == null ? ReplacedValues.NO_ROW : after[i]);
                }
            }
        }
    }

    private void checkDeletion(EntityPersister persister, Object id) {
        if (jta.isActive() && jta.getResource(CallerEntities.class) instanceof CallerEntities caller
                && noteChange(caller, persister, id)) {
            caller.doubt.doubtCommit("it deletes a " + persister.getEntityName() + " that its caller has loaded, and the "
                    + "caller's find() still returns it. Detach it there");
        }
    }

    /** A step is about to update this entity. */
    private void checkCaller(PreUpdateEvent event) {
        if (jta.isActive() && jta.getResource(CallerEntities.class) instanceof CallerEntities caller
                && noteChange(caller, event.getPersister(), event.getId())) {
            caller.doubt.warn("it changes a " + event.getPersister().getEntityName() + " that its caller has loaded, and the "
                    + "caller's entity keeps the old values. Return what the caller needs");
        }
    }

    /** Returns whether the caller has loaded the entity. */
    private static boolean noteChange(CallerEntities caller, EntityPersister persister, Object id) {
        caller.changedEntities.add(persister.getRootEntityName());
        return caller.sessions.stream().anyMatch(each -> each instanceof SharedSessionContractImplementor other
                && other.getPersistenceContextInternal().containsEntity(other.generateEntityKey(id, persister)));
    }

    /** Saving an entity that a step has returned copies all its old values onto the row as it is now. */
    private void checkMerge(PreUpdateEvent event) {
        EntityPersister persister = event.getPersister();
        if (!(jta.getResource(StepEntities.Returned.class) instanceof StepEntities.Returned returned)) {
            return;
        }
        List<String> names = List.of(persister.getPropertyNames());
        for (StepEntities.Value value : returned.findValues(event.getEntity().getClass(), event.getId())) {
            int index = names.indexOf(value.field.getName());
            if (index >= 0 && persister.getPropertyUpdateability()[index]
                    && persister.getPropertyTypes()[index] instanceof BasicType<?> type
                    && value.hasContentsOf(event.getEntity()) && !type.isSame(event.getOldState()[index], event.getState()[index])
                    && StoredRows.isComparable(type, event.getOldState()[index], event.getState()[index])) {
                checks.reportListedDoubt(DoubtfulWork.LOCKS, "the caller of a step sets " + value.field
                        + " back to its value in that step's result, and so overwrites a later change. Load the entity by its "
                        + "id instead");
            }
        }
    }

    /** A callback may save its step's result. That is harmless only while the row still has those values. */
    private void checkGivenResult(PreUpdateEvent event, EntityManagerFactory factory) {
        EntityPersister persister = event.getPersister();
        if (!(jta.getResource(GivenResult.class) instanceof GivenResult given) || !given.written.add(event.getEntity())) {
            return;
        }
        List<String> names = List.of(persister.getPropertyNames());
        for (StepEntities.Value value : given.values()) {
            int index = value.entity.getClass() == event.getEntity().getClass() ? names.indexOf(value.field.getName()) : -1;
            if (index >= 0 && persister.getPropertyUpdateability()[index] && StoredRows.isChanged(event, value.field.getName())
                    && persister.getPropertyTypes()[index] instanceof BasicType<?> type
                    && StoredRows.isComparable(type, event.getOldState()[index], value.before())
                    && !type.isSame(event.getOldState()[index], value.before())
                    && Objects.equals(event.getState()[index], ReflectionUtils.getField(value.field, value.entity))
                    && event.getId().equals(factory.getPersistenceUnitUtil().getIdentifier(value.entity))) {
                given.doubt().doubtCommit("its callback saves the entity of its result, and so overwrites a later change of "
                        + persister.getEntityName() + "." + value.field.getName() + ". Load the entity by its id");
            }
        }
    }
}
