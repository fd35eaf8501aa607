package assent.spring;

import assent.jta.AssentJta;
import jakarta.persistence.EntityManagerFactory;
import java.lang.ref.Reference;
import java.lang.ref.ReferenceQueue;
import java.lang.ref.WeakReference;
import java.lang.reflect.Proxy;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.HibernateException;
import org.hibernate.Version;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.AbstractEvent;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PersistContext;
import org.hibernate.event.spi.PersistEvent;
import org.hibernate.event.spi.PersistEventListener;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;

/**
 * Under JTA, Hibernate asks a routing data source for each statement, and so writes an entity to the database that is chosen
 * at the flush. This refuses to write it to another one than that of its origin. It is loaded only if Hibernate is present.
 */
final class RoutedEntities implements PersistEventListener {
    private final AssentJta jta;
    private final DataSource router;
    /** The target at which each entity was loaded or persisted. */
    private final Map<Identity, DataSource> origins = new ConcurrentHashMap<>();
    private final ReferenceQueue<Object> collected = new ReferenceQueue<>();

    /** Entities of different databases may be equal. */
    private static final class Identity extends WeakReference<Object> {
        private final int hash;

        Identity(Object entity, ReferenceQueue<Object> queue) {
            super(entity, queue);
            this.hash = System.identityHashCode(entity);
        }

        @Override
        public boolean equals(Object other) {
            return other == this || other instanceof Identity identity && get() != null && identity.get() == get();
        }

        @Override
        public int hashCode() {
            return hash;
        }
    }

    private RoutedEntities(AssentJta jta, DataSource router) {
        this.jta = jta;
        this.router = router;
    }

    static void install(AssentJta jta, ListableBeanFactory beans) {
        for (EntityManagerFactory factory : beans.getBeansOfType(EntityManagerFactory.class).values()) {
            if (factory instanceof EntityManagerFactoryInfo unit && unit.getDataSource() != null
                    && !Routes.isPool(unit.getDataSource()) && Routes.findTarget(unit.getDataSource()) != unit.getDataSource()
                    && EntityManagers.isJta(unit)
                    && unit.getNativeEntityManagerFactory() instanceof SessionFactoryImplementor hibernate) {
                new RoutedEntities(jta, unit.getDataSource()).listen(hibernate.getEventEngine().getListenerRegistry());
            }
        }
    }

    /** Before version 6.4, Hibernate keeps the connection of a query for the next statement, which would ignore the router. */
    private static <T> void releaseConnectionBefore(EventType<T> type, EventListenerRegistry events) {
        Class<T> listener = type.baseListenerInterface();
        events.getEventListenerGroup(type).prependListener(listener.cast(Proxy.newProxyInstance(listener.getClassLoader(),
                new Class<?>[] {listener}, (self, method, args) -> {
                    if (method.getDeclaringClass() == Object.class) {
                        return method.invoke(type, args);
                    }
                    ((AbstractEvent) args[0]).getSession().getJdbcCoordinator().afterStatementExecution();
                    return null;
                })));
    }

    private void listen(EventListenerRegistry events) {
        if (Version.getVersionString().matches("6\\.[0-3]\\..*")) {
            Stream.of(EventType.LOAD, EventType.AUTO_FLUSH, EventType.FLUSH, EventType.INIT_COLLECTION, EventType.PERSIST,
                    EventType.SAVE, EventType.SAVE_UPDATE, EventType.MERGE, EventType.REFRESH, EventType.LOCK)
                    .forEach(type -> releaseConnectionBefore(type, events));
        }
        events.getEventListenerGroup(EventType.PERSIST).prependListener(this);
        events.getEventListenerGroup(EventType.POST_LOAD).appendListener(event -> recordOrigin(event.getEntity()));
        events.getEventListenerGroup(EventType.PRE_INSERT).appendListener(event -> checkTarget(event.getEntity()));
        events.getEventListenerGroup(EventType.PRE_UPDATE).appendListener(event -> checkTarget(event.getEntity()));
        events.getEventListenerGroup(EventType.PRE_DELETE).appendListener(event -> checkTarget(event.getEntity()));
        events.getEventListenerGroup(EventType.PRE_COLLECTION_UPDATE)
                .appendListener(event -> checkTarget(event.getAffectedOwnerOrNull()));
        events.getEventListenerGroup(EventType.PRE_COLLECTION_REMOVE)
                .appendListener(event -> checkTarget(event.getAffectedOwnerOrNull()));
        events.getEventListenerGroup(EventType.PRE_COLLECTION_RECREATE)
                .appendListener(event -> checkTarget(event.getAffectedOwnerOrNull()));
    }

    /** A detached entity may be copied to another database. A managed one keeps its origin. */
    @Override
    public void onPersist(PersistEvent event) {
        if (!event.getSession().contains(event.getObject())) {
            recordOrigin(event.getObject());
        }
    }

    @Override
    public void onPersist(PersistEvent event, PersistContext visited) {
        onPersist(event);
    }

    private void recordOrigin(Object entity) {
        for (Reference<?> gone = collected.poll(); gone != null; gone = collected.poll()) {
            origins.remove(gone);
        }
        DataSource target = Routes.findTarget(router);
        if (target != null) {
            origins.put(new Identity(entity, collected), target);
        }
    }

    /** Returns false, which lets Hibernate proceed. */
    private boolean checkTarget(Object entity) {
        DataSource origin = entity == null ? null : origins.get(new Identity(entity, null));
        DataSource target = origin == null ? null : Routes.findTarget(router);
        if (target == null || target == origin) {
            return false;
        }
        if (!Routes.isReplica(jta, origin)) {
            throw new HibernateException("a routing data source has changed its target since a " + entity.getClass().getName()
                    + " was loaded or persisted, so Hibernate would write it to another database. Call flush() and clear() "
                    + "before changing the target, or give each database its own persistence unit");
        }
        recordOrigin(entity);
        return false;
    }
}
