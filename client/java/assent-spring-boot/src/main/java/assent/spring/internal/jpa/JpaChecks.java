package assent.spring.internal.jpa;

import assent.client.internal.global.Engine;
import assent.spring.internal.jpa.StepEntities.Returned;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The checks of an application that has JPA. */
record JpaChecks(Engine engine, ListableBeanFactory beans) implements EntityChecks {
    @Override
    public void refuseManaged(String step, Object argument) {
        StepEntities.refuseManaged(step, argument);
    }

    @Override
    public Runnable watchArguments(String step, Object[] arguments) {
        return StepEntities.watchChanges(step, arguments, beans);
    }

    @Override
    public void watchResult(String step, Object result) {
        StepEntities.watchResult(step, result, beans, engine);
    }

    @Override
    public Separation separate(boolean hasCaller) {
        if (hasCaller) {
            StepEntities.CALLER_SESSIONS.addAll(EntityManagers.listSessions());
        }
        Returned returned = hasCaller ? Returned.find(engine) : null;
        // The work must neither read the stale entities of open-in-view nor commit changes that no compensation knows.
        Map<Object, Object> views = EntityManagers.unbindViews();
        List<Runnable> copies = new ArrayList<>();
        return new Separation() {
            @Override
            public void enterTransaction() {
                if (returned != null) {
                    engine.putResource(Returned.class, new Returned(new HashMap<>(), returned, copies));
                }
            }

            @Override
            public void updateResults() {
                copies.forEach(Runnable::run);
            }

            @Override
            public void close() {
                views.forEach(TransactionSynchronizationManager::bindResource);
            }
        };
    }
}
