package assent.spring.diagnostics.jpa;

import assent.spring.internal.jpa.ChangedSessions;
import assent.spring.internal.jpa.DirtyValues;
import assent.spring.internal.jpa.EntityManagers;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.hibernate.engine.spi.PersistenceContext;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.persister.collection.CollectionPersister;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** What the thread's sessions of Hibernate hold. No question makes a session join. It needs Hibernate. */
public final class Sessions {
    private Sessions() {
    }

    /** Whether a session of the thread has changes that a commit would not write. */
    public static boolean hasUnflushedChanges() {
        return EntityManagers.streamOpenHolders().anyMatch(holder ->
                holder.getEntityManager().getDelegate() instanceof Session session
                && session.getHibernateFlushMode() == FlushMode.MANUAL && ChangedSessions.isChanged(holder,
                        DirtyValues::hasChanges));
    }

    /** Whether the transaction has changed a session that cannot join it, such as one of another resource-local unit. */
    public static boolean hasUnjoinedChanges() {
        return EntityManagers.streamOpenHolders().anyMatch(holder -> holder.isSynchronizedWithTransaction()
                // Spring's proxy knows only of the joins that it has made itself.
                && ChangedSessions.isChanged(holder, session -> !session.isJoinedToTransaction()
                        && DirtyValues.hasChanges(session)));
    }

    /** Those that the thread's sessions hold. */
    public static List<Object> listEntities() {
        return EntityManagers.listSessions().stream().filter(SessionImplementor.class::isInstance)
                .flatMap(each -> Stream.of(((SessionImplementor) each).getPersistenceContextInternal()
                        .reentrantSafeEntityEntries())).map(Map.Entry::getKey).toList();
    }

    /** The filters of Hibernate that each of the thread's entity managers has enabled, by its factory. */
    public static Map<Object, Set<String>> listFilters() {
        Map<Object, Set<String>> filters = new HashMap<>();
        TransactionSynchronizationManager.getResourceMap().forEach((factory, resource) -> {
            if (resource instanceof EntityManagerHolder holder
                    && holder.getEntityManager().isOpen()) {
                filters.put(factory, Set.copyOf(listFilters(holder.getEntityManager().getDelegate())));
            }
        });
        return filters;
    }

    /** Whether this is a session of Hibernate without any entity. */
    public static boolean isEmpty(Object session) {
        return session instanceof SharedSessionContractImplementor hibernate
                && hibernate.getPersistenceContextInternal().getNumberOfManagedEntities() == 0;
    }

    /** The filters that are enabled in a session of Hibernate. */
    public static Set<String> listFilters(Object session) {
        return session instanceof SharedSessionContractImplementor hibernate
                ? hibernate.getLoadQueryInfluencers().getEnabledFilterNames() : Set.of();
    }

    /** For each session, the role of one collection that it has loaded from these tables. */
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

    /** The names of the entities that the sessions have loaded from the matching tables. */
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
}
