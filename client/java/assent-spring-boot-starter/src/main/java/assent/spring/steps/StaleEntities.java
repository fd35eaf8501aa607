package assent.spring.steps;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.StepTransactions;
import jakarta.persistence.EntityManagerFactory;
import java.lang.reflect.Method;
import java.sql.Blob;
import java.sql.Clob;
import java.time.temporal.Temporal;
import java.util.Calendar;
import java.util.Collections;
import java.util.Date;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.hibernate.JDBCException;
import org.hibernate.StatelessSession;
import org.hibernate.annotations.DynamicUpdate;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PreUpdateEvent;
import org.hibernate.event.spi.PreUpdateEventListener;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.BasicType;
import org.hibernate.type.CompositeType;
import org.hibernate.type.Type;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * A caller's entity does not see what a step has committed, so its update would overwrite that. After a step, the row is
 * therefore compared with what the caller has loaded. The same comparison finds the {@link Overwrites} of steps and callbacks.
 * This class is loaded only if Hibernate is present, and is not part of the API.
 */
public final class StaleEntities {
    private static final Method GET_SESSION = ClassUtils.getMethod(PreUpdateEvent.class, "getSession");

    /** Both are null for the guard, which works with any transaction manager. */
    private final AssentJta jta;
    private final StepTransactions transactions;
    private final Set<EntityPersister> unlockable = ConcurrentHashMap.newKeySet();

    private record Written(Set<Object> entities) {
    }

    private StaleEntities(AssentJta jta, StepTransactions transactions) {
        this.jta = jta;
        this.transactions = transactions;
    }

    static void install(StepRunner runner, ListableBeanFactory beans) {
        StaleEntities check = new StaleEntities(runner.jta, runner.transactions);
        beans.getBeansOfType(EntityManagerFactory.class).values()
                .forEach(factory -> listen(factory, event -> check.checkUpdate(event, factory), check::noteFirstWrite));
    }

    /** {@code needsCheck} gets each entity that is about to be updated, and {@code report} each field that is overwritten. */
    public static void installForGuard(EntityManagerFactory factory, Predicate<Object> needsCheck, Consumer<String> report) {
        StaleEntities check = new StaleEntities(null, null);
        listen(factory, event -> {
            String field = needsCheck.test(event.getEntity()) && event.getOldState() != null
                    && !event.getPersister().isVersioned() ? check.findOverwrittenField(event, findSession(event), false) : null;
            if (field != null) {
                report.accept(event.getPersister().getEntityName() + "." + field);
            }
            return false;
        }, null);
    }

    private static void listen(EntityManagerFactory factory, PreUpdateEventListener onUpdate, Consumer<Object> onInsert) {
        Object unit = factory instanceof EntityManagerFactoryInfo info ? info.getNativeEntityManagerFactory() : factory;
        if (unit instanceof SessionFactoryImplementor hibernate) {
            EventListenerRegistry events = hibernate.getEventEngine().getListenerRegistry();
            events.getEventListenerGroup(EventType.PRE_UPDATE).appendListener(onUpdate);
            if (onInsert != null) {
                events.getEventListenerGroup(EventType.PRE_INSERT).appendListener(event -> {
                    onInsert.accept(event.getEntity());
                    return false;
                });
            }
        }
    }

    /** Its type differs between Hibernate's versions. */
    private static SharedSessionContractImplementor findSession(PreUpdateEvent event) {
        return (SharedSessionContractImplementor) ReflectionUtils.invokeMethod(GET_SESSION, event);
    }

    private <T> T read(boolean locks, Supplier<T> query) {
        return transactions == null ? query.get() : transactions.readLatest(locks, query);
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

    /** Returns false, which lets Hibernate proceed. */
    private boolean checkUpdate(PreUpdateEvent event, EntityManagerFactory factory) {
        Object[] loaded = event.getOldState();
        if (jta.isActive() && jta.getResource(StepScope.Caller.class) instanceof StepScope.Caller caller
                && caller.sessions().stream().anyMatch(each -> each instanceof SharedSessionContractImplementor other
                        && other.getPersistenceContextInternal().containsEntity(
                                other.generateEntityKey(event.getId(), event.getPersister())))) {
            caller.doubt().warn("it changes a " + event.getPersister().getEntityName() + " that its caller has loaded, and the "
                    + "caller's entity keeps the old values. Return what the caller needs");
        }
        if (!noteFirstWrite(event.getEntity()) || loaded == null) {
            return false;
        }
        EntityPersister persister = event.getPersister();
        SharedSessionContractImplementor session = findSession(event);
        checkMerge(event, session);
        if (transactions.hasCalledStep() || StepScope.CALLERS.contains(session)) {
            String field = findOverwrittenField(event, session, false);
            if (field != null) {
                throw new AssentException("CONFLICT", "the field " + field + " of a " + persister.getEntityName()
                        + " has changed since the caller of a step loaded it, and the caller's update would overwrite that. "
                        + "Change the entity within a step, or refresh it after the step with LockModeType.PESSIMISTIC_WRITE",
                        null);
            }
        } else if (jta.getResource(Overwrites.class) instanceof Overwrites overwrites && !persister.isVersioned()
                && !overwrites.holds(persister.getEntityName(), event.getId()) && !isLocked(event.getEntity(), session)
                && findOverwrittenField(event, session, overwrites.isCallback()) != null) {
            Object id = event.getId();
            overwrites.recordLoss(persister.getEntityName(), id, () -> readRow(persister, id, SharedEntityManagerCreator
                    .createSharedEntityManager(factory).unwrap(SharedSessionContractImplementor.class), true));
        }
        return false;
    }

    /** Saving an entity that a step has returned copies all its old values onto the row as it is now. */
    private void checkMerge(PreUpdateEvent event, SharedSessionContractImplementor session) {
        EntityPersister persister = event.getPersister();
        if (!(jta.getResource(StepEntities.Returned.class) instanceof StepEntities.Returned returned)) {
            return;
        }
        for (StepEntities.Value value : returned.values()) {
            int index = value.entity().getClass() != event.getEntity().getClass()
                    || !event.getId().equals(persister.getIdentifier(value.entity(), session)) ? -1
                    : List.of(persister.getPropertyNames()).indexOf(value.field().getName());
            if (index >= 0 && persister.getPropertyUpdateability()[index]
                    && persister.getPropertyTypes()[index] instanceof BasicType<?> type
                    && value.hasContentsOf(event.getEntity()) && !type.isSame(event.getOldState()[index], event.getState()[index])
                    && isComparable(type, event.getOldState()[index], event.getState()[index])) {
                jta.reportListedDoubt(DoubtfulWork.LOCKS, "the caller of a step sets " + value.field() + " back to its value in "
                        + "that step's result, and so overwrites a later change. Load the entity by its id instead");
            }
        }
    }

    private static boolean isLocked(Object entity, SharedSessionContractImplementor session) {
        EntityEntry entry = session.getPersistenceContextInternal().getEntry(entity);
        return entry == null || entry.getLockMode().name().matches("PESSIMISTIC.*|UPGRADE.*");
    }

    /** PostgreSQL cannot lock some views, which the cluster's next attempt then reads without a lock. */
    private Object[] readRow(EntityPersister persister, Object id, SharedSessionContractImplementor session, boolean locks) {
        try {
            return read(locks && !unlockable.contains(persister), () -> persister.getDatabaseSnapshot(id, session));
        } catch (JDBCException e) {
            if ("0A000".equals(e.getSQLState())) {
                unlockable.add(persister);
            }
            throw e;
        }
    }

    /** Null unless the update writes a field that has changed since the entity was loaded. */
    private String findOverwrittenField(PreUpdateEvent event, SharedSessionContractImplementor session, boolean locks) {
        EntityPersister persister = event.getPersister();
        Object[] loaded = event.getOldState();
        Object[] stored = readRow(persister, event.getId(), session, locks);
        int[] written = !event.getEntity().getClass().isAnnotationPresent(DynamicUpdate.class) ? null
                : persister.findDirty(event.getState(), loaded, event.getEntity(), session);
        int[] changed = stored == null ? null : persister.findModified(stored, loaded, event.getEntity(), session);
        for (int index : changed == null ? new int[0] : changed) {
            if ((written == null || IntStream.of(written).anyMatch(each -> each == index))
                    && (persister.getPropertyTypes()[index] instanceof CompositeType embedded
                            ? hasChanged(event, session, index, embedded)
                            : isComparable(persister.getPropertyTypes()[index], stored[index], loaded[index]))) {
                return persister.getPropertyNames()[index];
            }
        }
        return null;
    }

    /** Hibernate's snapshot lacks the values of an embedded field, so it takes a query. The session may be closed by now. */
    private boolean hasChanged(PreUpdateEvent event, SharedSessionContractImplementor session, int index, CompositeType type) {
        EntityPersister persister = event.getPersister();
        if (persister.getIdentifierPropertyName() == null || hasAssociation(type)) {
            return false;
        }
        String query = "select e." + persister.getPropertyNames()[index] + " from " + persister.getEntityName()
                + " e where e." + persister.getIdentifierPropertyName() + " = ?1";
        try (StatelessSession reader = session.getFactory()
                .openStatelessSession(session.getJdbcCoordinator().getLogicalConnection().getPhysicalConnection())) {
            List<?> rows = read(false,
                    () -> reader.createSelectionQuery(query, Object.class).setParameter(1, event.getId()).getResultList());
            return !rows.isEmpty() && differs(type, rows.get(0), event.getOldState()[index]);
        }
    }

    private static boolean hasAssociation(Type type) {
        return type.isAssociationType()
                || type instanceof CompositeType parts && Stream.of(parts.getSubtypes()).anyMatch(StaleEntities::hasAssociation);
    }

    private static boolean differs(Type type, Object stored, Object loaded) {
        if (!(type instanceof CompositeType parts)) {
            return isComparable(type, stored, loaded) && !type.isSame(stored, loaded);
        }
        Object[] none = new Object[parts.getSubtypes().length];
        Object[] storedParts = stored == null ? none : parts.getPropertyValues(stored);
        Object[] loadedParts = loaded == null ? none : parts.getPropertyValues(loaded);
        return IntStream.range(0, none.length).anyMatch(i -> differs(parts.getSubtypes()[i], storedParts[i], loadedParts[i]));
    }

    /**
     * Whether a difference that Hibernate sees counts. A mutable class may lack {@code equals}, and the database may have rounded
     * a time that this session wrote earlier.
     */
    private static boolean isComparable(Type type, Object stored, Object loaded) {
        if (type.isCollectionType() || stored == null || loaded == null) {
            return !type.isCollectionType();
        }
        return !(loaded instanceof Temporal || loaded instanceof Date || loaded instanceof Calendar || loaded instanceof Blob
                || loaded instanceof Clob)
                && (!type.isMutable() || type instanceof BasicType && !Comparison.isSame(stored, loaded));
    }
}
