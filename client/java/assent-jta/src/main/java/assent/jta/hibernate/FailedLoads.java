package assent.jta.hibernate;

import assent.jta.AssentJta;
import java.util.ArrayList;
import java.util.List;
import org.hibernate.HibernateException;
import org.hibernate.JDBCException;
import org.hibernate.event.service.spi.EventListenerGroup;
import org.hibernate.event.spi.LoadEvent;
import org.hibernate.event.spi.LoadEventListener;

/**
 * In a transaction that can only roll back, {@code EntityManager.find()} returns null after a {@link JDBCException}, as if the
 * row did not exist. This listener encloses the others, and replaces that exception with one that {@code find()} lets pass.
 */
final class FailedLoads implements LoadEventListener {
    private final AssentJta jta;
    private final List<LoadEventListener> listeners = new ArrayList<>();

    private FailedLoads(AssentJta jta) {
        this.jta = jta;
    }

    static void install(AssentJta jta, EventListenerGroup<LoadEventListener> loads) {
        FailedLoads enclosing = new FailedLoads(jta);
        loads.fireEventOnEachListener(enclosing.listeners, (listener, list) -> list.add(listener));
        loads.clearListeners();
        loads.appendListener(enclosing);
    }

    @Override
    public void onLoad(LoadEvent event, LoadType type) {
        try {
            for (LoadEventListener listener : listeners) {
                listener.onLoad(event, type);
            }
        } catch (JDBCException e) {
            String reason = type == GET ? jta.explainRollbackOnly("no entity can be loaded") : null;
            throw reason == null ? e : new HibernateException(reason, e);
        }
    }
}
