package assent.jta.hibernate;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.OpenManagers;
import assent.jta.internal.TenantTables;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.HibernateException;
import org.hibernate.boot.Metadata;
import org.hibernate.boot.registry.StandardServiceInitiator;
import org.hibernate.boot.registry.StandardServiceRegistryBuilder;
import org.hibernate.boot.spi.BootstrapContext;
import org.hibernate.engine.config.spi.ConfigurationService;
import org.hibernate.engine.jdbc.connections.spi.MultiTenantConnectionProvider;
import org.hibernate.engine.spi.PersistenceContext;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.engine.transaction.jta.platform.internal.NoJtaPlatform;
import org.hibernate.engine.transaction.jta.platform.internal.StandardJtaPlatformResolver;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatformResolver;
import org.hibernate.event.service.spi.EventListenerGroup;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.FlushEvent;
import org.hibernate.event.spi.FlushEventListener;
import org.hibernate.integrator.spi.Integrator;
import org.hibernate.persister.collection.CollectionPersister;
import org.hibernate.resource.transaction.spi.TransactionCoordinatorBuilder;
import org.hibernate.service.ServiceRegistry;
import org.hibernate.service.spi.ServiceContributor;
import org.hibernate.service.spi.ServiceRegistryImplementor;
import org.hibernate.service.spi.SessionFactoryServiceRegistry;

/**
 * Not part of the API; Hibernate loads it as a service. It supplies the JTA platform, and refuses a persistence unit with
 * another one: Hibernate would never flush it, and its changes would be lost without an error.
 */
public final class HibernateSupport implements ServiceContributor, Integrator {
    private static final String PLATFORM = "hibernate.transaction.jta.platform";
    private static final String TENANT_PROVIDER = "hibernate.multi_tenant_connection_provider";
    private static final List<String> DATA_SOURCE_SETTINGS = List.of("hibernate.connection.datasource",
            "jakarta.persistence.jtaDataSource", "jakarta.persistence.nonJtaDataSource");
    private static final List<EventType<?>> POST_COMMIT =
            List.of(EventType.POST_COMMIT_INSERT, EventType.POST_COMMIT_UPDATE, EventType.POST_COMMIT_DELETE);

    @Override
    public void contribute(StandardServiceRegistryBuilder builder) {
        if (!OpenManagers.list().isEmpty() && !builder.getSettings().containsKey(PLATFORM + "_resolver")) {
            builder.addInitiator(new ResolverInitiator());
        }
    }

    @Override
    public void integrate(Metadata metadata, BootstrapContext context, SessionFactoryImplementor factory) {
        ServiceRegistry services = context.getServiceRegistry();
        Map<String, Object> settings = services.getService(ConfigurationService.class).getSettings();
        AssentJta jta = settings.get(TENANT_PROVIDER) != null && !OpenManagers.list().isEmpty()
                ? watchTenants(services, factory) : findManager(settings);
        if (jta == null) {
            return;
        }
        if (!services.getService(TransactionCoordinatorBuilder.class).isJta()) {
            LocalSession.install(jta, factory.getEventEngine().getListenerRegistry());
            return;
        }
        JtaPlatform platform = services.getService(JtaPlatform.class);
        if (!isAssent(platform, jta)) {
            throw new HibernateException("a persistence unit on an assent pool has the JTA platform "
                    + (platform == null ? null : platform.getClass().getName())
                    + ", which does not lead to assent's transaction manager. Remove the setting " + PLATFORM);
        }
        watchClosedSessions(jta, factory.getEventEngine().getListenerRegistry().getEventListenerGroup(EventType.FLUSH));
        watchPostCommitListeners(jta, factory.getEventEngine().getListenerRegistry());
        FailedLoads.install(jta, factory.getEventEngine().getListenerRegistry().getEventListenerGroup(EventType.LOAD));
        jta.addCache(() -> factory.isOpen() && factory.getSessionFactoryOptions().isSecondLevelCacheEnabled()
                && !Objects.requireNonNullElse(factory.getCache().getCacheRegionNames(), Set.of()).isEmpty());
    }

    /** JPA keeps a session that is closed within a JTA transaction, and flushes it at the commit. */
    private static void watchClosedSessions(AssentJta jta, EventListenerGroup<FlushEventListener> flushes) {
        flushes.prependListener(event -> {
            if (event.getSession().isClosed() && jta.isActive()) {
                jta.putResource(HibernateSupport.class, jta.countStatements());
            }
        });
        flushes.appendListener(event -> {
            jta.noteFlush(event.getSession(), () -> {
                if (event.getSession().isOpenOrWaitingForAutoClose()) { // flush() would refuse the latter
                    flushes.fireEventOnEachListener(new FlushEvent(event.getSession()), FlushEventListener::onFlush);
                }
            });
            if (event.getSession().isClosed() && jta.isActive() && jta.getResource(HibernateSupport.class) instanceof Long before
                    && jta.countStatements() > before && jta.framework().isApplicationSession(event.getSession())) {
                jta.reportListedDoubt(DoubtfulWork.CLOSED_SESSIONS, "a session or EntityManager was closed with changes that "
                        + "were not flushed. A JTA transaction writes them at its commit, whereas a local one drops them. Call "
                        + "flush() or clear() before close()");
            }
        });
    }

    /** An application may add them later, so the check follows each flush. */
    private static void watchPostCommitListeners(AssentJta jta, EventListenerRegistry events) {
        events.getEventListenerGroup(EventType.FLUSH).appendListener(event -> {
            if (jta.isJoined() && POST_COMMIT.stream().anyMatch(type -> events.getEventListenerGroup(type).count() > 0)
                    && event.getSession().getActionQueue().hasAfterTransactionActions()) {
                jta.doubtPolicy().doubtCommit(DoubtfulWork.LOCAL_TRANSACTIONS, "a joined request ends before its "
                        + "caller's decision, so Hibernate's post-commit listeners do not learn of the commit. Use the outbox");
            }
        });
    }

    @Override
    public void disintegrate(SessionFactoryImplementor factory, SessionFactoryServiceRegistry services) {
    }

    /** Whether it is a factory of Hibernate whose sessions have transactions of their own. */
    public static boolean isResourceLocal(Object factory) {
        return factory instanceof SessionFactoryImplementor hibernate
                && !hibernate.getServiceRegistry().getService(TransactionCoordinatorBuilder.class).isJta();
    }

    /** Not part of the API. Whether this is a session of Hibernate without any entity. The question does not make it join. */
    public static boolean isEmpty(Object session) {
        return session instanceof SharedSessionContractImplementor hibernate
                && hibernate.getPersistenceContextInternal().getNumberOfManagedEntities() == 0;
    }

    /** Not part of the API. The filters that are enabled in a session of Hibernate. The question does not make it join. */
    public static Set<String> listFilters(Object session) {
        return session instanceof SharedSessionContractImplementor hibernate
                ? hibernate.getLoadQueryInfluencers().getEnabledFilterNames() : Set.of();
    }

    /** Not part of the API. For each session, the role of one collection that it has loaded from these tables. */
    public static List<String> listLoadedCollections(List<Object> sessions, Set<String> tables) {
        return streamContexts(tables.isEmpty() ? List.of() : sessions).flatMap(context -> {
            Set<String> roles = new TreeSet<>();
            context.forEachCollectionEntry((collection, entry) -> {
                CollectionPersister persister = entry.getLoadedPersister();
                if (collection.wasInitialized() && persister != null && hasTable(listTables(persister), tables::contains)) {
                    roles.add(persister.getRole());
                }
            }, false);
            return roles.stream().limit(1);
        }).toList();
    }

    /** Not part of the API. The names of the entities that the sessions have loaded from the matching tables. */
    public static List<String> listLoadedEntities(List<Object> sessions, Predicate<String> tables) {
        return streamContexts(sessions).flatMap(context -> Stream.of(context.reentrantSafeEntityEntries()))
                .map(entry -> entry.getValue().getPersister()).distinct()
                .filter(persister -> hasTable(persister.getQuerySpaces(), tables))
                .map(persister -> persister.getRootEntityName()).distinct().sorted().toList();
    }

    private static Stream<PersistenceContext> streamContexts(List<Object> sessions) {
        return sessions.stream().filter(SharedSessionContractImplementor.class::isInstance)
                .map(session -> ((SharedSessionContractImplementor) session).getPersistenceContextInternal());
    }

    /** The method's return type differs in Hibernate 6.2. */
    private static Object[] listTables(CollectionPersister persister) {
        try {
            return (Object[]) CollectionPersister.class.getMethod("getCollectionSpaces").invoke(persister);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("assent does not support this version of Hibernate", e);
        }
    }

    private static boolean hasTable(Object[] spaces, Predicate<String> tables) {
        return Stream.of(spaces)
                .anyMatch(name -> tables.test(name.toString().replaceAll(".*\\.|\"", "").toLowerCase(Locale.ROOT)));
    }

    /** An application may decorate the manager, so only Hibernate's own platforms are known to lead elsewhere. */
    private static boolean isAssent(JtaPlatform platform, AssentJta jta) {
        if (platform == null || platform.getClass().getPackage() == NoJtaPlatform.class.getPackage()) {
            return false;
        }
        return !(platform.retrieveTransactionManager() instanceof AssentJta other) || other == jta;
    }

    private static AssentJta findManager(Map<?, ?> settings) {
        for (String name : DATA_SOURCE_SETTINGS) {
            if (settings.get(name) instanceof DataSource source) {
                return OpenManagers.findOwner(source);
            }
        }
        return null;
    }

    /** Returns the manager of a provider's pool, which only a connection shows. It may be unable to lend one at the start. */
    private static AssentJta watchTenants(ServiceRegistry services, SessionFactoryImplementor factory) {
        try {
            MultiTenantConnectionProvider<?> provider = services.getService(MultiTenantConnectionProvider.class);
            Connection connection = provider.getAnyConnection();
            try {
                AssentJta jta = OpenManagers.findOwner(connection);
                if (jta != null) {
                    connection.unwrap(TenantTables.class).setProvider(new TenantProvider(factory, provider));
                }
                return jta;
            } finally {
                provider.releaseAnyConnection(connection);
            }
        } catch (SQLException | RuntimeException e) {
            System.getLogger("assent.jta").log(Level.WARNING, "Cannot find the pool of a persistence unit for tenants. If it is "
                    + "one of assent, the unit must use JTA, or a transaction does not write its entities: {0}", e.toString());
            return null;
        }
    }

    /** A unit may hide its pools behind a routing data source or a connection provider for tenants. */
    private static JtaPlatform resolvePlatform(Map<String, Object> settings, ServiceRegistryImplementor services) {
        AssentJta owner = findManager(settings);
        if (owner != null) {
            return new AssentJtaPlatform(owner);
        }
        JtaPlatform standard = StandardJtaPlatformResolver.INSTANCE.resolveJtaPlatform(settings, services);
        if (standard != null && !(standard instanceof NoJtaPlatform)
                || !services.getService(TransactionCoordinatorBuilder.class).isJta()) {
            return standard;
        }
        List<AssentJta> managers = OpenManagers.list();
        if (managers.size() != 1) {
            throw new HibernateException("cannot tell which of " + managers.size() + " assent transaction managers this "
                    + "persistence unit belongs to. Set " + PLATFORM + " to an AssentJtaPlatform");
        }
        return new AssentJtaPlatform(managers.get(0));
    }

    private static final class ResolverInitiator implements StandardServiceInitiator<JtaPlatformResolver> {
        @Override
        public Class<JtaPlatformResolver> getServiceInitiated() {
            return JtaPlatformResolver.class;
        }

        @Override
        public JtaPlatformResolver initiateService(Map<String, Object> settings, ServiceRegistryImplementor registry) {
            return (same, services) -> resolvePlatform(settings, services);
        }
    }
}
