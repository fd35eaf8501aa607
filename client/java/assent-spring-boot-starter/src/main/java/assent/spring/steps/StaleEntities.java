package assent.spring.steps;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.internal.engine.StepTransactions;
import assent.spring.internal.jpa.DirtyValues;
import assent.spring.internal.jpa.StepEntities;
import assent.spring.internal.jpa.StoredRows;
import jakarta.persistence.EntityManagerFactory;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostInsertEvent;
import org.hibernate.event.spi.PostInsertEventListener;
import org.hibernate.event.spi.PostLoadEvent;
import org.hibernate.event.spi.PreUpdateEvent;
import org.hibernate.event.spi.PreUpdateEventListener;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.BasicType;
import org.hibernate.type.Type;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.ObjectOptimisticLockingFailureException;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.util.ReflectionUtils;

/**
 * A caller's entity does not see what a step has committed, so its update would overwrite that. After a step, the row is
 * therefore compared with what the caller has loaded. The same comparison finds the {@link Overwrites} of steps and callbacks.
 * This class is loaded only if Hibernate is present, and is not part of the API.
 */
public final class StaleEntities {
    private static final Pattern LOCKED = Pattern.compile("PESSIMISTIC.*|UPGRADE.*|WRITE");
    /** A batch may clear its session to save memory. */
    private static final int NOTED_LOADS_MAX = 10_000;

    private final AssentJta jta;
    private final StepTransactions transactions;
    private final StoredRows rows = new StoredRows();

    private record Written(Set<Object> entities) {
    }

    private StaleEntities(AssentJta jta, StepTransactions transactions) {
        this.jta = jta;
        this.transactions = transactions;
    }

    static void install(StepRunner runner, ListableBeanFactory beans) {
        StaleEntities check = new StaleEntities(runner.jta, runner.transactions);
        for (EntityManagerFactory factory : beans.getBeansOfType(EntityManagerFactory.class).values()) {
            StoredRows.findListeners(factory).ifPresent(events -> {
                events.getEventListenerGroup(EventType.PRE_UPDATE).appendListener(event -> {
                    check.checkUpdate(event, factory);
                    check.updateResults(event);
                    if (event.getOldState() != null) {
                        check.noteValues(event.getPersister(), event.getId(), event.getOldState(), event.getState());
                    }
                    return false;
                });
                events.getEventListenerGroup(EventType.POST_LOAD).appendListener(event -> {
                    if (check.jta.isActive() && check.jta.getResource(Overwrites.class) instanceof Overwrites overwrites) {
                        noteLoad(event, overwrites.unlockedLoads);
                    }
                });
                events.getEventListenerGroup(EventType.PRE_INSERT).appendListener(event -> {
                    check.noteFirstWrite(event.getEntity());
                    return false;
                });
                events.getEventListenerGroup(EventType.POST_INSERT).appendListener(new PostInsertEventListener() {
                    @Override
                    public void onPostInsert(PostInsertEvent event) {
                        check.noteValues(event.getPersister(), event.getId(), null, event.getState());
                    }

                    @Override
                    public boolean requiresPostCommitHandling(EntityPersister persister) {
                        return false;
                    }
                });
                events.getEventListenerGroup(EventType.PRE_DELETE).appendListener(event -> {
                    check.checkDeletion(event.getPersister(), event.getId());
                    check.noteValues(event.getPersister(), event.getId(), event.getDeletedState(), null);
                    return false;
                });
            });
        }
    }

    /**
     * Finds the lost updates of the guard's effects and of joined requests, and passes each field to {@code report}.
     *
     * @param unlockedLoads the entities that were loaded before the thread's work or without a lock; null outside such work
     * @return the unit's listeners, if it is one of Hibernate
     */
    public static Optional<EventListenerRegistry> installForGuard(EntityManagerFactory factory,
            Supplier<Set<Object>> unlockedLoads, Consumer<String> report) {
        StoredRows rows = new StoredRows();
        PreUpdateEventListener listener = event -> {
            EntityPersister persister = event.getPersister();
            if (unlockedLoads.get() == null || event.getOldState() == null || persister.isVersioned()) {
                return false;
            }
            SharedSessionContractImplementor session = StoredRows.findSession(event);
            if (unlockedLoads.get().remove(event.getEntity()) || !isLocked(event.getEntity(), session)) {
                Optional.ofNullable(rows.findOverwrittenField(event, session, !rows.isView(persister, session)))
                        .ifPresent(field -> report.accept(persister.getEntityName() + "." + field));
            }
            return false;
        };
        StoredRows.findListeners(factory).ifPresent(events -> {
            events.getEventListenerGroup(EventType.PRE_UPDATE).appendListener(listener);
            events.getEventListenerGroup(EventType.POST_LOAD).appendListener(event -> noteLoad(event, unlockedLoads.get()));
        });
        return StoredRows.findListeners(factory);
    }

    private static void noteLoad(PostLoadEvent event, Set<Object> unlockedLoads) {
        if (unlockedLoads != null && unlockedLoads.size() < NOTED_LOADS_MAX && event.getSession() != null
                && !isLocked(event.getEntity(), event.getSession())) {
            unlockedLoads.add(event.getEntity());
        }
    }

    /** No step can change a row after the transaction has written it. */
    private boolean noteFirstWrite(Object entity) {
        if (!jta.isActive()) {
            return false;
        }
        if (jta.getResource(Written.class) == null) {
            jta.putResource(Written.class, new Written(Collections.newSetFromMap(new IdentityHashMap<>())));
        }
        return ((Written) jta.getResource(Written.class)).entities.add(entity);
    }

    /** A state is null if the row does not exist. A version changes with any other field. */
    private void noteValues(EntityPersister persister, Object id, Object[] before, Object[] after) {
        if (jta.isActive() && jta.getResource(ReplacedValues.class) instanceof ReplacedValues replaced) {
            if (before != null) {
                replaced.noteRow();
            }
            String[] names = persister.getPropertyNames();
            for (int i = 0; i < names.length; i++) {
                if (persister.getPropertyUpdateability()[i] && !isVersion(persister, names[i])) {
                    replaced.noteChange(new ReplacedValues.Cell(persister.getEntityName() + "." + names[i], id),
                            before == null ? ReplacedValues.NO_ROW : before[i], after == null ? ReplacedValues.NO_ROW : after[i]);
                }
            }
        }
    }

    private static boolean isVersion(EntityPersister persister, String field) {
        return persister.isVersioned() && persister.getVersionMapping().getPartName().equals(field);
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

    /** The results that the callers hold wait for the step's commit. */
    private void updateResults(PreUpdateEvent event) {
        StepEntities.Returned own = event.getOldState() == null ? null : StepEntities.Returned.find(jta);
        for (StepEntities.Returned each = own; each != null; each = each.callers()) {
            for (StepEntities.Value value : each.findValues(event.getEntity().getClass(), event.getId())) {
                if (each == own && isChanged(event, value.field().getName())) {
                    value.copyFrom(event.getEntity());
                } else if (isChanged(event, value.field().getName())) {
                    own.copies().add(() -> value.copyFrom(event.getEntity()));
                }
            }
        }
    }

    /** The version does not count: with it, saving a returned entity could overwrite others' changes to its remaining fields. */
    private static boolean isChanged(PreUpdateEvent event, String field) {
        EntityPersister persister = event.getPersister();
        int index = List.of(persister.getPropertyNames()).indexOf(field);
        if (index < 0 || isVersion(persister, field)) {
            return false;
        }
        Type type = persister.getPropertyTypes()[index];
        Object loaded = event.getOldState()[index];
        Object value = event.getState()[index];
        return !type.isCollectionType() && loaded != value
                && !(DirtyValues.isFetched(loaded, value) && type.isSame(loaded, value));
    }

    /** Returns whether the caller has loaded the entity. */
    private static boolean noteChange(CallerEntities caller, EntityPersister persister, Object id) {
        caller.changedEntities.add(persister.getRootEntityName());
        return caller.sessions.stream().anyMatch(each -> each instanceof SharedSessionContractImplementor other
                && other.getPersistenceContextInternal().containsEntity(other.generateEntityKey(id, persister)));
    }

    private void checkUpdate(PreUpdateEvent event, EntityManagerFactory factory) {
        Object[] loaded = event.getOldState();
        checkCaller(event);
        if (!noteFirstWrite(event.getEntity()) || loaded == null) {
            return;
        }
        EntityPersister persister = event.getPersister();
        SharedSessionContractImplementor session = StoredRows.findSession(event);
        checkMerge(event);
        checkGivenResult(event, factory);
        if (transactions.hasCalledStep() || CallerEntities.SESSIONS.contains(session)) {
            String field = rows.findOverwrittenField(event, session, false);
            if (field != null) {
                throw new AssentException("CONFLICT", "the field " + field + " of a " + persister.getEntityName()
                        + " has changed since the caller of a step loaded it, and the caller's update would overwrite that. "
                        + "Change the entity within a step, or refresh it after the step with LockModeType.PESSIMISTIC_WRITE",
                        !persister.isVersioned() ? null // the cause lets the application's retry recognize it
                                : new ObjectOptimisticLockingFailureException(persister.getEntityName(), event.getId()));
            }
        } else if (jta.getResource(Overwrites.class) instanceof Overwrites overwrites && !persister.isVersioned()
                && !overwrites.holds(persister.getEntityName(), event.getId())
                && (overwrites.unlockedLoads.contains(event.getEntity()) || !isLocked(event.getEntity(), session))
                && rows.findOverwrittenField(event, session,
                        overwrites.isCallback() || !rows.isView(persister, session)) != null) {
            Object id = event.getId();
            overwrites.recordLoss(persister.getEntityName(), id, () -> rows.readRow(persister, id, SharedEntityManagerCreator
                    .createSharedEntityManager(factory).unwrap(SharedSessionContractImplementor.class), true));
        }
    }

    /** Saving an entity that a step has returned copies all its old values onto the row as it is now. */
    private void checkMerge(PreUpdateEvent event) {
        EntityPersister persister = event.getPersister();
        if (!(jta.getResource(StepEntities.Returned.class) instanceof StepEntities.Returned returned)) {
            return;
        }
        List<String> names = List.of(persister.getPropertyNames());
        for (StepEntities.Value value : returned.findValues(event.getEntity().getClass(), event.getId())) {
            int index = names.indexOf(value.field().getName());
            if (index >= 0 && persister.getPropertyUpdateability()[index]
                    && persister.getPropertyTypes()[index] instanceof BasicType<?> type
                    && value.hasContentsOf(event.getEntity()) && !type.isSame(event.getOldState()[index], event.getState()[index])
                    && StoredRows.isComparable(type, event.getOldState()[index], event.getState()[index])) {
                jta.reportListedDoubt(DoubtfulWork.LOCKS, "the caller of a step sets " + value.field() + " back to its value in "
                        + "that step's result, and so overwrites a later change. Load the entity by its id instead");
            }
        }
    }

    /** A callback may save its step's result. That is harmless only while the row still has those values. */
    private void checkGivenResult(PreUpdateEvent event, EntityManagerFactory factory) {
        EntityPersister persister = event.getPersister();
        if (!(jta.getResource(StepEntities.GivenResult.class) instanceof StepEntities.GivenResult given)) {
            return;
        }
        List<String> names = List.of(persister.getPropertyNames());
        for (StepEntities.Value value : given.values()) {
            int index = value.entity().getClass() == event.getEntity().getClass() ? names.indexOf(value.field().getName()) : -1;
            if (index >= 0 && persister.getPropertyUpdateability()[index] && isChanged(event, value.field().getName())
                    && persister.getPropertyTypes()[index] instanceof BasicType<?> type
                    && StoredRows.isComparable(type, event.getOldState()[index], value.before())
                    && !type.isSame(event.getOldState()[index], value.before())
                    && Objects.equals(event.getState()[index], ReflectionUtils.getField(value.field(), value.entity()))
                    && event.getId().equals(factory.getPersistenceUnitUtil().getIdentifier(value.entity()))) {
                given.doubt().doubtCommit("its callback saves the entity of its result, and so overwrites a later change of "
                        + persister.getEntityName() + "." + value.field().getName() + ". Load the entity by its id");
            }
        }
    }

    private static boolean isLocked(Object entity, SharedSessionContractImplementor session) {
        EntityEntry entry = session.getPersistenceContextInternal().getEntry(entity);
        return entry == null || LOCKED.matcher(entry.getLockMode().name()).matches();
    }
}
