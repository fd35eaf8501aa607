package assent.spring;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.DoubtPolicy.Refusal;
import assent.spring.internal.jpa.ChangedSessions;
import assent.spring.steps.StaleEntities;
import jakarta.persistence.EntityManagerFactory;
import java.util.ArrayList;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Set;
import java.util.function.Supplier;
import org.springframework.orm.jpa.AbstractEntityManagerFactoryBean;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;

/**
 * Reports an effect of the guard or a JTA transaction that overwrites another transaction's change of an entity, and an effect
 * that changes one in a persistence unit which does not take part. This class is loaded only if Hibernate is present.
 */
final class LostUpdates {
    private final DoubtPolicy doubts;
    /** The entities that precede the thread's effect or their lock, until their first update. Null outside an effect. */
    private final Supplier<Set<Object>> unlockedLoads;
    private final List<EntityManagerFactory> newUnits = new ArrayList<>();
    private final Set<Object> watchedUnits = createIdentitySet();
    private volatile boolean hasNewUnits;
    private boolean hasLateUnit;
    /** Null without JTA. */
    private volatile AssentJta jta;

    private record RequestLoads(Set<Object> entities) {
    }

    LostUpdates(DoubtPolicy doubts, Supplier<Set<Object>> unlockedLoads) {
        this.unlockedLoads = unlockedLoads;
        this.doubts = doubts;
    }

    synchronized void noteBean(Object bean) {
        hasLateUnit |= bean instanceof AbstractEntityManagerFactoryBean factory && factory.getBootstrapExecutor() != null;
        if (bean instanceof EntityManagerFactory unit) {
            hasNewUnits = newUnits.add(unit);
        }
    }

    /** If a persistence unit may still be starting in the background, only the next effect adds the listeners. */
    synchronized void start(AssentJta manager) {
        jta = manager;
        if (!hasLateUnit) {
            addListeners();
        }
    }

    /** Call it before an effect. Returns the entities that precede it. */
    Set<Object> beginEffect() {
        if (hasNewUnits) {
            addListeners();
        }
        Set<Object> entities = createIdentitySet();
        entities.addAll(ChangedSessions.listEntities());
        return entities;
    }

    /** Call it before the commit. */
    void checkUnits() {
        if (ChangedSessions.hasUnjoinedChanges()) {
            doubts.report(DoubtfulWork.CLOSED_SESSIONS, Refusal.IF_LISTED, "an effect of the guard has changed an entity of "
                    + "another persistence unit than that of its transaction, which does not write it. Give each unit its own "
                    + "DataSource bean, and pass that of the entity to the guard");
        }
    }

    /** Hibernate permits this while other threads flush. */
    private synchronized void addListeners() {
        for (EntityManagerFactory unit : newUnits) {
            if (watchedUnits.add(unit instanceof EntityManagerFactoryInfo info ? info.getNativeEntityManagerFactory() : unit)) {
                StaleEntities.installForGuard(unit, this::findUnlockedLoads, this::report).ifPresent(events -> {
                    ClearedEntities.install(events, doubts);
                    ReusedEntities.install(events, doubts);
                });
            }
        }
        newUnits.clear();
        hasNewUnits = false;
    }

    /** The steps have a check of their own. */
    private Set<Object> findUnlockedLoads() {
        Set<Object> ofEffect = unlockedLoads.get();
        if (ofEffect != null || jta == null || !jta.isActive() || !(jta.isJoined() || doubts.isPedantic()) || jta.isInStep()) {
            return ofEffect;
        }
        if (jta.getResource(RequestLoads.class) == null) {
            jta.putResource(RequestLoads.class, new RequestLoads(createIdentitySet()));
        }
        return ((RequestLoads) jta.getResource(RequestLoads.class)).entities;
    }

    private void report(String field) {
        if (unlockedLoads.get() == null) {
            jta.reportListedDoubt(DoubtfulWork.LOCKS, (jta.isJoined() ? "a joined request" : "a transaction") + " overwrites "
                    + field + ", which has changed since the entity was loaded. Load it with LockModeType.PESSIMISTIC_WRITE, "
                    + "or give it a @Version");
            return;
        }
        doubts.report(DoubtfulWork.LOCKS, Refusal.IF_LISTED, "an effect of the guard overwrites " + field + ", which has changed "
                + "since the entity was loaded. Load it only within the effect, and with LockModeType.PESSIMISTIC_WRITE");
    }

    private static Set<Object> createIdentitySet() {
        return Collections.newSetFromMap(new IdentityHashMap<>(2));
    }
}
