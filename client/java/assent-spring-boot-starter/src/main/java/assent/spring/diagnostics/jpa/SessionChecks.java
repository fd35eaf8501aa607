package assent.spring.diagnostics.jpa;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.BranchChecks;
import assent.jta.diagnostics.JtaChecks;
import assent.spring.internal.Routes;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.sql.DataSource;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.LoadEventListener;

/** Listeners for closed sessions, for Hibernate's post-commit listeners, and for lazy loads through a router. */
final class SessionChecks {
    private static final List<EventType<?>> POST_COMMIT =
            List.of(EventType.POST_COMMIT_INSERT, EventType.POST_COMMIT_UPDATE, EventType.POST_COMMIT_DELETE);

    private final JtaChecks checks;
    private final AssentJta jta;

    private record Sources(Map<Object, Set<DataSource>> bySession) {
    }

    SessionChecks(JtaChecks checks) {
        this.checks = checks;
        this.jta = checks.jta;
    }

    /** JPA keeps a session that is closed within a JTA transaction, and flushes it at the commit. */
    void watchFlushes(EventListenerRegistry events) {
        events.getEventListenerGroup(EventType.FLUSH).prependListener(event -> {
            if (event.getSession().isClosed() && jta.isActive()) {
                jta.putResource(SessionChecks.class, countStatements());
            }
        });
        events.getEventListenerGroup(EventType.FLUSH).appendListener(event -> {
            if (event.getSession().isClosed() && jta.isActive() && jta.getResource(SessionChecks.class) instanceof Long before
                    && countStatements() > before && BoundSessions.lacks(jta, event.getSession())) {
                checks.reportListedDoubt(DoubtfulWork.CLOSED_SESSIONS, "a session or EntityManager was closed with changes that "
                        + "were not flushed. A JTA transaction writes them at its commit, whereas a local one drops them. Call "
                        + "flush() or clear() before close()");
            }
            if (jta.isJoined() && POST_COMMIT.stream().anyMatch(type -> events.getEventListenerGroup(type).count() > 0)
                    && event.getSession().getActionQueue().hasAfterTransactionActions()) {
                checks.doubts.doubtCommit(DoubtfulWork.LOCAL_TRANSACTIONS, "a joined request ends before its caller's decision, "
                        + "so Hibernate's post-commit listeners do not learn of the commit. Use the outbox");
            }
        });
    }

    private long countStatements() {
        return checks.facts().listBranches().stream().mapToLong(BranchChecks::countStatements).sum();
    }

    void watchLazyLoads(EventListenerRegistry events, DataSource router) {
        events.getEventListenerGroup(EventType.POST_LOAD).appendListener(event -> noteLoad(router, event.getSession(), false));
        events.getEventListenerGroup(EventType.LOAD).prependListener((event, kind) -> {
            if (kind == LoadEventListener.IMMEDIATE_LOAD) {
                noteLoad(router, event.getSession(), true);
            }
        });
        events.getEventListenerGroup(EventType.INIT_COLLECTION)
                .prependListener(event -> noteLoad(router, event.getSession(), true));
        events.getEventListenerGroup(EventType.CLEAR).appendListener(event -> {
            if (jta.isActive() && jta.getResource(this) instanceof Sources sources) {
                sources.bySession.remove(event.getSession());
            }
        });
    }

    /** A lazy association belongs to a database that its session has read in the transaction. */
    private void noteLoad(DataSource router, Object session, boolean isLazy) {
        DataSource target = session != null && jta.isActive() ? Routes.findTarget(router) : null;
        if (target == null) {
            return;
        }
        if (jta.getResource(this) == null) {
            jta.putResource(this, new Sources(new IdentityHashMap<>()));
        }
        Set<DataSource> known = ((Sources) jta.getResource(this)).bySession.computeIfAbsent(session, same -> new HashSet<>());
        if (isLazy && !known.isEmpty() && !known.contains(target) && !Routes.isReplica(jta, target)
                && known.stream().noneMatch(source -> Routes.isReplica(jta, source))) {
            checks.doubts.doubtCommit(DoubtfulWork.SCHEMAS, "a routing data source has changed its target before a "
                    + "lazy association was loaded, so that comes from another database, and is written there. Keep the target "
                    + "until the transaction ends");
        }
        known.add(target);
    }
}
