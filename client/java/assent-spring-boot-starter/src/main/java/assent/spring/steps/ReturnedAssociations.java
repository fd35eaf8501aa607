package assent.spring.steps;

import assent.spring.internal.jpa.StepEntities;
import assent.spring.internal.jpa.StepEntities.Value;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Persistence;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import org.hibernate.Hibernate;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.util.ReflectionUtils;

/** The loaded collections of a step's result, and the entities that it refers to. They are detached like the result itself. */
public final class ReturnedAssociations {
    private static final int ENTITIES_MAX = 1000;

    private final ListableBeanFactory beans;
    /** Those of the associated entities. */
    private final List<Value> fields = new ArrayList<>();
    private final List<Members> collections = new ArrayList<>();
    private final Set<String> unloaded = new TreeSet<>();

    /** What a collection held when the step returned. */
    private record Members(Value owner, List<Object> before) {
    }

    public ReturnedAssociations(List<Value> result, ListableBeanFactory beans) {
        this.beans = beans;
        Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        result.forEach(value -> seen.add(value.entity()));
        result.forEach(value -> follow(value, seen));
        for (int i = 0; i < fields.size(); i++) { // it grows
            follow(fields.get(i), seen);
        }
    }

    private void follow(Value value, Set<Object> seen) {
        Object target = ReflectionUtils.getField(value.field(), value.entity());
        boolean isCollection = (target instanceof Collection || target instanceof Map)
                && target.getClass().getName().startsWith("org.hibernate.");
        if ((isCollection || isProxy(target)) && !Persistence.getPersistenceUtil().isLoaded(target)) {
            unloaded.add(value.entity().getClass().getSimpleName() + "." + value.field().getName());
            return;
        }
        List<Object> members = isCollection ? listMembers(value.field(), value.entity()) : Collections.singletonList(target);
        if (isCollection) {
            collections.add(new Members(value, members));
        }
        for (Object each : members) {
            Object member = unwrapProxy(each);
            if (isEntity(member) && seen.size() < ENTITIES_MAX && seen.add(member)) {
                fields.addAll(StepEntities.listValues(new Object[] {member}, 0));
            }
        }
    }

    /** Loading it for the caller instead would turn this error into the silent loss of a change to it. */
    public void explainLazyLoad(StepMethod step, Throwable error) {
        Throwable cause = NestedExceptionUtils.getMostSpecificCause(error);
        if (unloaded.isEmpty() || !cause.getClass().getName().equals("org.hibernate.LazyInitializationException")) {
            return;
        }
        String note = "the step " + step.name + " has returned an entity without loading " + String.join(", ", unloaded)
                + ". A step has its own entity manager, so its result is detached. Load that within the step, or load the "
                + "entity by its id in the caller";
        if (Arrays.stream(cause.getSuppressed()).noneMatch(earlier -> note.equals(earlier.getMessage()))) {
            cause.addSuppressed(new IllegalStateException(note));
        }
    }

    /** A field that has changed although its rows have not, or null. Call it just before the caller's commit. */
    public Field findLostChange() {
        for (Members collection : collections) {
            Value owner = collection.owner;
            List<Object> current = listMembers(owner.field(), owner.entity());
            // An entity's equals() may read a lazy association.
            boolean isSame = Arrays.equals(current.toArray(), collection.before.toArray(), (one, other) -> one == other ? 0 : 1);
            if (!isSame && isLost(collection, current)) {
                return owner.field();
            }
        }
        return fields.stream().filter(value -> value.isLost(beans)).map(Value::field).findFirst().orElse(null);
    }

    private boolean isLost(Members collection, List<Object> current) {
        Object entity = collection.owner.entity();
        EntityManagerFactory unit = StepEntities.findUnit(entity, beans).orElse(null);
        Map<List<Object>, Long> before = unit == null ? null : countMembers(collection.before, unit);
        if (before == null || before.equals(countMembers(current, unit))) {
            return false;
        }
        SharedEntityManagerCreator.createSharedEntityManager(unit).flush(); // the caller may have saved an element itself
        Object stored = StepEntities.findStored(entity, beans);
        return stored != null && stored.getClass() == entity.getClass()
                && before.equals(countMembers(listMembers(collection.owner.field(), stored), unit));
    }

    /** By their ids, or else by their contents. */
    private static Map<List<Object>, Long> countMembers(List<Object> members, EntityManagerFactory unit) {
        return members.stream().filter(Objects::nonNull).collect(Collectors.groupingBy(member -> Arrays.asList(
                isEntity(member) || isProxy(member) ? unit.getPersistenceUnitUtil().getIdentifier(member)
                        : StepEntities.copyContents(member, StepEntities.DEPTH_MAX)), Collectors.counting()));
    }

    private static List<Object> listMembers(Field field, Object entity) {
        Object value = ReflectionUtils.getField(field, entity);
        return new ArrayList<>(value instanceof Map<?, ?> map ? map.values()
                : value instanceof Collection<?> elements ? elements : List.of());
    }

    /** A proxy that is not loaded stays, because any use of it fails. */
    public static Object unwrapProxy(Object value) {
        return isProxy(value) && Hibernate.isInitialized(value) ? Hibernate.unproxy(value) : value;
    }

    private static boolean isProxy(Object value) {
        return value != null && value.getClass().getName().contains("$HibernateProxy");
    }

    private static boolean isEntity(Object value) {
        return value != null && value.getClass().isAnnotationPresent(Entity.class);
    }
}
