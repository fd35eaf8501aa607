package assent.spring;

import assent.client.internal.HandlerWatch;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.DoubtPolicy.Refusal;
import assent.spring.steps.StaleEntities;
import jakarta.persistence.EntityManagerFactory;
import java.util.ArrayList;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Set;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Reports an effect of the guard that loses a change of an entity: that of another transaction, or its own in a persistence unit
 * that does not take part. This class is loaded only if Hibernate is present.
 */
final class LostUpdates {
    private final DoubtPolicy doubts;
    /** Set within the guard: the entities that precede it or their lock, until their first update. */
    private final ThreadLocal<Set<Object>> earlierEntities = new ThreadLocal<>();
    private final List<EntityManagerFactory> newUnits = new ArrayList<>();
    private final Set<Object> watchedUnits = createIdentitySet();
    private volatile boolean hasNewUnits;

    private final class Effect implements HandlerWatch, TransactionSynchronization {
        private final Set<Object> outer = earlierEntities.get();

        @Override
        public void prepareCommit(Runnable flush) {
            if (TransactionSynchronizationManager.isSynchronizationActive()) {
                TransactionSynchronizationManager.registerSynchronization(this);
            }
        }

        @Override
        public void beforeCommit(boolean readOnly) {
            if (ChangedSessions.hasUnjoinedChanges()) {
                doubts.report(DoubtfulWork.CLOSED_SESSIONS, Refusal.IF_LISTED, "an effect of the guard has changed an entity of "
                        + "another persistence unit than that of its transaction, which does not write it. Give each unit its "
                        + "own DataSource bean, and pass that of the entity to the guard");
            }
        }

        @Override
        public void leaveGuard() {
            earlierEntities.set(outer);
        }
    }

    LostUpdates(DoubtPolicy doubts) {
        this.doubts = doubts;
    }

    /** A persistence unit may still be starting in the background, so only the next effect adds the listener. */
    synchronized void noteBean(Object bean) {
        if (bean instanceof EntityManagerFactory unit) {
            hasNewUnits = newUnits.add(unit);
        }
    }

    HandlerWatch watchEffect() {
        if (hasNewUnits) {
            addListeners();
        }
        Effect effect = new Effect();
        Set<Object> entities = createIdentitySet();
        entities.addAll(ChangedSessions.listEntities());
        earlierEntities.set(entities);
        return effect;
    }

    /** Hibernate permits this while other threads flush. */
    private synchronized void addListeners() {
        for (EntityManagerFactory unit : newUnits) {
            if (watchedUnits.add(unit instanceof EntityManagerFactoryInfo info ? info.getNativeEntityManagerFactory() : unit)) {
                StaleEntities.installForGuard(unit, earlierEntities::get, this::report);
            }
        }
        newUnits.clear();
        hasNewUnits = false;
    }

    private void report(String field) {
        doubts.report(DoubtfulWork.LOCKS, Refusal.IF_LISTED, "an effect of the guard overwrites " + field + ", which has changed "
                + "since the entity was loaded. Load it only within the effect, and with LockModeType.PESSIMISTIC_WRITE");
    }

    private static Set<Object> createIdentitySet() {
        return Collections.newSetFromMap(new IdentityHashMap<>(2));
    }
}
