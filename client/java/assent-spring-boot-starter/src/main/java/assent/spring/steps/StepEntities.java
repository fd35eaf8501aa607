package assent.spring.steps;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Transient;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/** Keeps the entities of a step apart from its caller's. This class is loaded only if JPA is present. */
final class StepEntities {
    /** What a field held before the method ran. */
    private record Value(Object entity, Field field, Object before) {
        boolean isIn(Object other) {
            return other != null && other.getClass() == entity.getClass()
                    && Objects.deepEquals(before, ReflectionUtils.getField(field, other));
        }
    }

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

    /** An entity among the arguments is detached. The result throws if it has changed, but its row has not. */
    static Runnable watchChanges(StepMethod step, Object[] arguments, ListableBeanFactory beans) {
        List<Value> values = listValues(arguments);
        return () -> requireSaved(values, "a method of the step " + step.name, "was given", beans);
    }

    /** So is an entity that a step returns, although the caller may expect that its commit writes it. */
    static void watchResult(StepMethod step, Object result, ListableBeanFactory beans) {
        List<Value> values = listValues(new Object[] {result instanceof Optional<?> optional ? optional.orElse(null) : result});
        if (!values.isEmpty() && TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void beforeCommit(boolean readOnly) {
                    if (!readOnly) {
                        requireSaved(values, "the caller of the step " + step.name, "got from that step", beans);
                    }
                }
            });
        }
    }

    private static List<Value> listValues(Object[] arguments) {
        List<Value> values = new ArrayList<>();
        for (Object argument : arguments) {
            for (Object each : argument instanceof Collection<?> elements ? elements : Collections.singleton(argument)) {
                if (each != null && each.getClass().isAnnotationPresent(Entity.class)) {
                    ReflectionUtils.doWithFields(each.getClass(), field -> values.add(new Value(each, field, field.get(each))),
                            field -> (field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0
                                    && !field.isAnnotationPresent(Transient.class) && field.trySetAccessible());
                }
            }
        }
        return values;
    }

    private static void requireSaved(List<Value> values, String author, String origin, ListableBeanFactory beans) {
        values.stream().filter(value -> !value.isIn(value.entity) && value.isIn(findStored(value.entity, beans)))
                .findFirst().ifPresent(value -> {
                    throw new IllegalStateException(author + " has changed the field " + value.field.getName() + " of a "
                            + value.entity.getClass().getName() + " that it " + origin + ", but that entity is detached, so the "
                            + "change is lost. Load the entity by its id, or save it");
                });
    }

    /** Null if it has no row. */
    private static Object findStored(Object entity, ListableBeanFactory beans) {
        for (EntityManagerFactory unit : beans.getBeansOfType(EntityManagerFactory.class).values()) {
            if (unit.getMetamodel().getEntities().stream().anyMatch(type -> type.getJavaType() == entity.getClass())) {
                Object id = unit.getPersistenceUnitUtil().getIdentifier(entity);
                return id == null ? null : SharedEntityManagerCreator.createSharedEntityManager(unit).find(entity.getClass(), id);
            }
        }
        return null;
    }
}
