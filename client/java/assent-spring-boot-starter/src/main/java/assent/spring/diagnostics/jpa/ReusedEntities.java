package assent.spring.diagnostics.jpa;

import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.spring.internal.pools.SpringFramework;
import java.lang.ref.WeakReference;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.MergeContext;
import org.hibernate.event.spi.MergeEvent;
import org.hibernate.event.spi.MergeEventListener;
import org.hibernate.persister.entity.EntityPersister;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Finds a detached entity that is changed and merged again after a rollback, which does not restore its fields. This class is
 * loaded only if Hibernate is present.
 */
final class ReusedEntities implements MergeEventListener {
    private static final int MERGES_MAX = 100;

    private final DoubtPolicy doubts;
    /** Those of the thread's latest transaction that has merged an entity, unless that has committed. */
    private final ThreadLocal<Merges> latest = new ThreadLocal<>();

    private record Merge(WeakReference<Object> entity, List<Object> numbers) {
    }

    private final class Merges implements TransactionSynchronization {
        private final List<Merge> own = new ArrayList<>();
        /** Those of the transaction that has rolled back before this one. */
        private List<Merge> undone = List.of();
        private boolean hasEnded;

        @Override
        public void afterCompletion(int status) {
            hasEnded = true;
            if (status != STATUS_ROLLED_BACK) {
                latest.remove();
            }
        }
    }

    private ReusedEntities(DoubtPolicy doubts) {
        this.doubts = doubts;
    }

    static void install(EventListenerRegistry events, DoubtPolicy doubts) {
        events.getEventListenerGroup(EventType.MERGE).appendListener(new ReusedEntities(doubts));
    }

    @Override
    public void onMerge(MergeEvent event) {
        Object entity = event.getOriginal();
        if (entity == event.getResult() || entity != event.getEntity() || !SpringFramework.hasSpringTransaction()) {
            return;
        }
        Merges merges = findMerges();
        if (merges.own.size() < MERGES_MAX) {
            EntityPersister persister = event.getSession().getEntityPersister(event.getEntityName(), entity);
            List<Object> numbers = Stream.of(persister.getValues(entity)).map(each -> each instanceof Number ? each : 0).toList();
            if (merges.undone.stream().anyMatch(earlier -> earlier.entity.get() == entity && !earlier.numbers.equals(numbers))) {
                doubts.doubtCommit(DoubtfulWork.CACHES, "a transaction changes and merges a " + persister.getEntityName()
                        + " that still has its changes of a transaction that has rolled back. Load it within each transaction");
            }
            merges.own.add(new Merge(new WeakReference<>(entity), numbers));
        }
    }

    /** A cascade. Its root has been checked. */
    @Override
    public void onMerge(MergeEvent event, MergeContext context) {
    }

    private Merges findMerges() {
        Merges earlier = latest.get();
        if (earlier != null && !earlier.hasEnded) {
            return earlier;
        }
        Merges merges = new Merges();
        merges.undone = earlier == null ? List.of() : earlier.own;
        TransactionSynchronizationManager.registerSynchronization(merges);
        latest.set(merges);
        return merges;
    }
}
