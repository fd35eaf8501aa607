package assent.spring.diagnostics.jpa;

import assent.client.internal.OwnSql;
import assent.client.internal.Queries;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.DoubtPolicy.Refusal;
import assent.jta.diagnostics.JtaChecks;
import assent.spring.internal.Routes;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.internal.jpa.EntityManagers;
import assent.spring.internal.jpa.StoredRows;
import jakarta.persistence.EntityManagerFactory;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.hibernate.JDBCException;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PreUpdateEvent;
import org.hibernate.persister.entity.EntityPersister;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.env.Environment;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;

/**
 * Finds a step, an effect of the guard or a JTA transaction that overwrites another transaction's change of an entity, and
 * installs the other listeners of Hibernate. This class is loaded only if Hibernate is present.
 */
public final class LostUpdates {
    private static final String FIND_VIEW = "select 1 from information_schema.views where lower(table_name) = lower(?)";
    private final Map<EntityPersister, Boolean> views = new ConcurrentHashMap<>();
    private final StoredRows rows = new StoredRows();
    private final DoubtPolicy doubts;
    /** Null without JTA. */
    private final JtaChecks checks;
    /** The entities that precede the thread's effect or their lock, until their first update. Null outside an effect. */
    private final Supplier<Set<Object>> effectLoads;

    private record TransactionLoads(Set<Object> entities) {
    }

    private LostUpdates(DoubtPolicy doubts, JtaChecks checks, Supplier<Set<Object>> effectLoads) {
        this.doubts = doubts;
        this.checks = checks;
        this.effectLoads = effectLoads;
    }

    public static void install(ListableBeanFactory beans, DoubtPolicy doubts, JtaChecks checks,
            Supplier<Set<Object>> effectLoads) {
        LostUpdates check = new LostUpdates(doubts, checks, effectLoads);
        for (EntityManagerFactory unit : beans.getBeansOfType(EntityManagerFactory.class).values()) {
            StoredRows.findListeners(unit).ifPresent(events -> {
                events.getEventListenerGroup(EventType.PRE_UPDATE).appendListener(check::checkUpdate);
                events.getEventListenerGroup(EventType.POST_LOAD)
                        .appendListener(event -> StoredRows.noteLoad(event, check.findUnlockedLoads()));
                ClearedEntities.install(events, doubts);
                ReusedEntities.install(events, doubts);
                if (checks != null && unit instanceof EntityManagerFactoryInfo info && EntityManagers.isJta(info)) {
                    SessionChecks sessions = new SessionChecks(checks);
                    DataSource source = info.getDataSource();
                    sessions.watchFlushes(events);
                    if (source != null && !Routes.isPool(source) && Routes.findTarget(source) != source
                            && !AssentProperties.bind(beans.getBean(Environment.class)).stickyRouting()) {
                        sessions.watchLazyLoads(events, source);
                    }
                }
            });
        }
    }

    /** Call it before an effect. */
    public static Set<Object> listEarlierEntities() {
        Set<Object> entities = createIdentitySet();
        entities.addAll(Sessions.listEntities());
        return entities;
    }

    /** Call it before the commit. */
    public static void checkUnits(DoubtPolicy doubts) {
        if (Sessions.hasUnjoinedChanges()) {
            doubts.report(DoubtfulWork.CLOSED_SESSIONS, Refusal.IF_LISTED, "an effect of the guard has changed an entity of "
                    + "another persistence unit than that of its transaction, which does not write it. Give each unit its own "
                    + "DataSource bean, and pass that of the entity to the guard");
        }
    }

    /** Returns false, which lets Hibernate proceed. */
    private boolean checkUpdate(PreUpdateEvent event) {
        EntityPersister persister = event.getPersister();
        Set<Object> unlocked = findUnlockedLoads();
        if (unlocked == null || event.getOldState() == null || persister.isVersioned()) {
            return false;
        }
        SharedSessionContractImplementor session = StoredRows.findSession(event);
        if (unlocked.remove(event.getEntity()) || !StoredRows.isLocked(event.getEntity(), session)) {
            Optional.ofNullable(rows.findOverwrittenField(event, session, !isView(persister, session)))
                    .ifPresent(field -> report(persister.getEntityName(), persister.getEntityName() + "." + field));
        }
        return false;
    }

    /** Null unless the thread's work is checked. The library itself checks a callback, and the caller of a step. */
    private Set<Object> findUnlockedLoads() {
        AssentJta jta = checks == null ? null : checks.jta;
        if (!doubts.needs(DoubtfulWork.LOCKS, Refusal.IF_LISTED)) {
            return null;
        } else if (effectLoads.get() != null || jta == null || !jta.isActive()) {
            return effectLoads.get();
        } else if (jta.isInStep() ? jta.callingTransaction() == null || jta.activeTransaction().hasCalledStep
                : !jta.isJoined() && !doubts.isPedantic()) {
            return null;
        } else if (jta.getResource(TransactionLoads.class) == null) {
            jta.putResource(TransactionLoads.class, new TransactionLoads(createIdentitySet()));
        }
        return ((TransactionLoads) jta.getResource(TransactionLoads.class)).entities;
    }

    private void report(String entity, String field) {
        if (effectLoads.get() != null) {
            doubts.report(DoubtfulWork.LOCKS, Refusal.IF_LISTED, "an effect of the guard overwrites " + field + ", which has "
                    + "changed since the entity was loaded. Load it only within the effect, and with "
                    + "LockModeType.PESSIMISTIC_WRITE");
        } else if (checks.facts().doubt != null) {
            checks.facts().doubt.warnUnlessRefused(DoubtfulWork.LOCKS, "it overwrites a " + entity + " that another transaction, "
                    + "or an update query of its own, has changed since the step loaded it. Callbacks run outside the locks of "
                    + "their callers, so load it in the step with LockModeType.PESSIMISTIC_WRITE, and refresh it after such a "
                    + "query");
        } else {
            checks.reportListedDoubt(DoubtfulWork.LOCKS, (checks.jta.isJoined() ? "a joined request" : "a transaction")
                    + " overwrites " + field + ", which has changed since the entity was loaded. Load it with "
                    + "LockModeType.PESSIMISTIC_WRITE, or give it a @Version");
        }
    }

    /** A step cannot be repeated, so it must know beforehand whether a lock may fail. */
    private boolean isView(EntityPersister persister, SharedSessionContractImplementor session) {
        Boolean known = views.get(persister);
        if (known != null) {
            return known;
        }
        String table = persister.getQuerySpaces()[0].toString().replaceAll(".*\\.|[\"`]", "");
        Connection connection = session.getJdbcCoordinator().getLogicalConnection().getPhysicalConnection();
        try {
            views.put(persister, OwnSql.GUARD.run(() -> Queries.findRow(connection, FIND_VIEW, table)) != null);
        } catch (SQLException e) {
            throw new JDBCException("cannot tell whether " + table + " is a view", e);
        }
        return views.get(persister);
    }

    private static Set<Object> createIdentitySet() {
        return Collections.newSetFromMap(new IdentityHashMap<>(2));
    }
}
