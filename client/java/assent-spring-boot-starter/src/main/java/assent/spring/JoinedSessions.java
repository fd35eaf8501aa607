package assent.spring;

import assent.client.AssentException;
import assent.jta.AssentJta;
import jakarta.persistence.EntityManagerFactory;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Hibernate's sessions at the boundaries of {@link JoinedMethods}. This class is loaded only if Hibernate is present. */
final class JoinedSessions {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final AtomicBoolean WARNED = new AtomicBoolean();

    private final AssentJta jta;
    /** The sessions that must not be flushed now, with their usual flush mode. */
    private final Map<Session, FlushMode> held = new IdentityHashMap<>();
    /** Whether a method has opened the session. Without joining, its end would have closed it. */
    private final Map<Session, Boolean> openedByMethod = new IdentityHashMap<>();
    /** It has the persistence units, or is null. */
    private final ListableBeanFactory beans;

    JoinedSessions(AssentJta jta, ListableBeanFactory beans) {
        this.jta = jta;
        this.beans = beans;
    }

    void enterMethod(boolean readOnly) {
        EntityManagers.joinBound(null);
        List<Session> sessions = listSessions();
        sessions.forEach(session -> openedByMethod.putIfAbsent(session, false));
        if (!readOnly) { // as in any transaction, the session of open-in-view now writes all its changes
            List.copyOf(held.keySet()).forEach(this::release);
            return;
        }
        if (sessions.stream().anyMatch(this::isChangedOutside)) {
            noteOutsideChange();
            EntityManagers.flushJoined();
        }
        if (beans != null) { // a session that the method opened would flush before each query
            beans.getBeansOfType(EntityManagerFactory.class).values().forEach(EntityManagers::join);
        }
        for (Session session : listSessions()) {
            held.putIfAbsent(session, session.getHibernateFlushMode());
            session.setHibernateFlushMode(FlushMode.MANUAL);
        }
    }

    void leaveMethod(boolean readOnly) {
        for (Session session : listSessions()) {
            openedByMethod.putIfAbsent(session, true);
            if (readOnly) {
                held.putIfAbsent(session, session.getHibernateFlushMode());
                boolean changed = session.isDirty();
                if (changed && openedByMethod.get(session)) {
                    session.clear();
                }
                if (!changed || openedByMethod.get(session)) {
                    release(session);
                }
            }
        }
        if (!readOnly) {
            EntityManagers.flushJoined();
        }
    }

    /** Discards the changes of read-only methods. */
    void leaveHandler() {
        for (Session session : listSessions()) {
            if (held.containsKey(session)) {
                session.clear();
                release(session);
            } else if ((jta.isStrict() || !WARNED.get()) && isChangedOutside(session)) {
                noteOutsideChange();
            }
        }
    }

    private boolean isChangedOutside(Session session) {
        return session.getHibernateFlushMode() != FlushMode.MANUAL && session.isDirty();
    }

    /** A handler that relies on the request's transaction cannot be told from one that only prepares its response. */
    private void noteOutsideChange() {
        if (jta.isStrict()) {
            AssentException refusal = new AssentException("UNSUPPORTED", "a joined request has changed an entity outside any "
                    + "@Transactional method. Annotate the handler with @Transactional to write the change, or detach the entity",
                    null);
            jta.markForRollback(refusal);
            throw refusal;
        }
        if (!WARNED.getAndSet(true)) {
            LOG.log(Level.WARNING, "A joined request has changed an entity outside any @Transactional method. The change is "
                    + "written, unlike in a request without a transaction. Annotate the handler with @Transactional to keep "
                    + "it, or with @Transactional(readOnly = true) to discard it");
        }
    }

    private void release(Session session) {
        FlushMode mode = held.remove(session);
        if (session.isOpen()) {
            session.setHibernateFlushMode(mode);
        }
    }

    private static List<Session> listSessions() {
        List<Session> sessions = new ArrayList<>();
        for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
            if (resource instanceof EntityManagerHolder holder && holder.getEntityManager().isOpen()
                    && holder.getEntityManager().getDelegate() instanceof Session session && session.isJoinedToTransaction()) {
                sessions.add(session);
            }
        }
        return sessions;
    }
}
