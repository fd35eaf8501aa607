package assent.spring.steps;

import jakarta.persistence.Entity;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Keeps the entities of a step apart from its caller's. This class is loaded only if JPA is present. */
final class StepEntities {
    private StepEntities() {
    }

    /** A change to the caller's entity would not be written with the step. */
    static void refuseManaged(StepMethod step, Object argument) {
        if (!argument.getClass().isAnnotationPresent(Entity.class)) {
            return;
        }
        for (Object bound : TransactionSynchronizationManager.getResourceMap().values()) {
            if (bound instanceof EntityManagerHolder holder && holder.getEntityManager().getMetamodel().getEntities().stream()
                    .anyMatch(entity -> entity.getJavaType() == argument.getClass())
                    && holder.getEntityManager().contains(argument)) {
                throw new IllegalArgumentException("the step " + step.name + " was given a " + argument.getClass().getName()
                        + " that its caller's entity manager manages. Pass the id, and load the entity within the step");
            }
        }
    }
}
