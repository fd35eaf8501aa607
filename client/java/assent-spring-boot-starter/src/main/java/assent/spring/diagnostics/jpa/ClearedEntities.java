package assent.spring.diagnostics.jpa;

import assent.client.internal.Synchronizations;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.spring.internal.jpa.DirtyValues;
import assent.spring.internal.pools.SpringFramework;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.hibernate.FlushMode;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.engine.spi.Status;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.RefreshContext;
import org.hibernate.event.spi.RefreshEvent;
import org.hibernate.event.spi.RefreshEventListener;
import org.hibernate.type.BasicType;
import org.hibernate.type.Type;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Reports a transaction that commits after {@code EntityManager.clear()} has dropped a change, or without the change of an entity
 * that is read-only or needs a manual flush. Hibernate announces neither in time, so the entities are remembered when they are
 * loaded. This class is loaded only if Hibernate is present.
 */
public final class ClearedEntities implements TransactionSynchronization {
    private final DoubtPolicy doubts;
    private final SessionImplementor session;
    private final Map<Object, EntityEntry> loaded = new IdentityHashMap<>(4);
    /** Hibernate keeps no values of these. */
    private final Map<Object, Loaded> readOnlyLoads = new IdentityHashMap<>(0);
    private String dropped;
    private EntityEntry refreshed;

    private record Loaded(EntityEntry entry, Object[] values) {
    }

    private ClearedEntities(DoubtPolicy doubts, SessionImplementor session) {
        this.doubts = doubts;
        this.session = session;
    }

    static void install(EventListenerRegistry events, DoubtPolicy doubts) {
        events.getEventListenerGroup(EventType.POST_LOAD)
                .appendListener(event -> visit(event.getSession(), doubts, watch -> watch.noteLoad(event.getEntity())));
        events.getEventListenerGroup(EventType.EVICT).appendListener(event -> visit(event.getSession(), doubts, watch -> {
            watch.loaded.remove(event.getObject()); // the application means to drop the changes of this one
            watch.readOnlyLoads.remove(event.getObject());
        }));
        events.getEventListenerGroup(EventType.REFRESH).prependListener(new RefreshEventListener() {
            @Override
            public void onRefresh(RefreshEvent event) {
                visit(event.getSession(), doubts, watch -> {
                    if (isUnwritten(event.getObject(), watch.loaded.get(event.getObject()))) {
                        watch.refreshed = watch.loaded.get(event.getObject());
                    }
                });
            }

            /** A cascade. */
            @Override
            public void onRefresh(RefreshEvent event, RefreshContext context) {
                onRefresh(event);
            }
        });
        events.getEventListenerGroup(EventType.CLEAR)
                .appendListener(event -> visit(event.getSession(), doubts, ClearedEntities::checkEntities));
    }

    /** For the library, which imitates the end of a method's own transaction. */
    public static void forget(Object session) {
        ClearedEntities watch = Synchronizations.find(ClearedEntities.class, each -> each.session == session);
        if (watch != null) {
            watch.loaded.clear();
        }
    }

    /** Does nothing unless the thread has a transaction that may write. */
    private static void visit(SessionImplementor session, DoubtPolicy doubts, Consumer<ClearedEntities> visitor) {
        if (session != null && SpringFramework.hasSpringTransaction() && !(session.getHibernateFlushMode() == FlushMode.MANUAL
                && TransactionSynchronizationManager.isCurrentTransactionReadOnly())) {
            visitor.accept(Synchronizations.obtain(ClearedEntities.class, each -> each.session == session,
                    () -> new ClearedEntities(doubts, session)));
        }
    }

    private void noteLoad(Object entity) {
        EntityEntry entry = session.getPersistenceContextInternal().getEntry(entity);
        loaded.put(entity, entry);
        if (entry != null && entry.getStatus() == Status.READ_ONLY) {
            readOnlyLoads.put(entity, new Loaded(entry, entry.getPersister().getValues(entity)));
        }
    }

    private void checkEntities() {
        loaded.forEach((entity, entry) -> {
            if (isUnwritten(entity, entry)) {
                dropped = entry.getEntityName();
            }
        });
        loaded.clear();
        readOnlyLoads.clear();
    }

    private static boolean isUnwritten(Object entity, EntityEntry entry) {
        return entry != null && entry.getStatus() == Status.MANAGED && entry.getLoadedState() != null
                && hasChanged(entity, entry, entry.getLoadedState());
    }

    private void warnOfChange(EntityEntry entry, String cause) {
        doubts.doubtCommit(DoubtfulWork.READ_ONLY, "a transaction commits without the change of a "
                + entry.getEntityName() + ", because " + cause + ". Detach an entity before changing it for display");
    }

    /** Only plain attributes are compared, because the others could not be loaded any more. */
    private static boolean hasChanged(Object entity, EntityEntry entry, Object[] before) {
        Object[] now = entry.getPersister().getValues(entity);
        Type[] types = entry.getPersister().getPropertyTypes();
        return IntStream.range(0, now.length).anyMatch(i -> types[i] instanceof BasicType && !types[i].isMutable()
                && entry.getPersister().getPropertyUpdateability()[i] && DirtyValues.isFetched(before[i], now[i])
                && !types[i].isEqual(before[i], now[i]));
    }

    @Override
    public void beforeCommit(boolean readOnly) {
        readOnlyLoads.forEach((entity, load) -> {
            if (!readOnly && load.entry.getStatus() == Status.READ_ONLY && hasChanged(entity, load.entry, load.values)) {
                warnOfChange(load.entry, "it was loaded as read-only");
            }
        });
        if (!readOnly && session.isOpen() && session.getHibernateFlushMode() == FlushMode.MANUAL) {
            loaded.entrySet().stream().filter(each -> isUnwritten(each.getKey(), each.getValue())).findFirst()
                    .ifPresent(each -> warnOfChange(each.getValue(), "its session has FlushMode.MANUAL and was not flushed"));
        }
        if (refreshed != null) { // that is also the way to discard a change
            doubts.doubtCommit(DoubtfulWork.CLEARED_ENTITIES, "EntityManager.refresh() has dropped the "
                    + "change of a " + refreshed.getEntityName() + ", but the other work commits. Flush first");
        }
        if (dropped != null) {
            doubts.report(DoubtfulWork.CLEARED_ENTITIES, DoubtPolicy.Refusal.IF_LISTED, "EntityManager.clear() has dropped the "
                    + "change of a " + dropped + ", but the other work commits. Flush first, as with "
                    + "@Modifying(flushAutomatically = true), or detach that entity");
        }
    }
}
