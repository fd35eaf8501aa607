package assent.spring.steps;

import assent.spring.steps.StepEntities.Value;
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
import java.util.stream.Collectors;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.util.ReflectionUtils;

/** The loaded collections of a step's result, and the entities that it refers to. They are detached like the result itself. */
final class ReturnedAssociations {
    private static final int ENTITIES_MAX = 1000;

    private final ListableBeanFactory beans;
    /** Those of the associated entities. */
    private final List<Value> fields = new ArrayList<>();
    private final List<Members> collections = new ArrayList<>();

    /** What a collection held when the step returned. */
    private record Members(Value owner, List<Object> before) {
    }

    ReturnedAssociations(List<Value> result, ListableBeanFactory beans) {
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
                && target.getClass().getName().startsWith("org.hibernate.") && Persistence.getPersistenceUtil().isLoaded(target);
        List<Object> members = isCollection ? listMembers(value.field(), value.entity()) : Collections.singletonList(target);
        if (isCollection) {
            collections.add(new Members(value, members));
        }
        for (Object member : members) {
            if (isEntity(member) && seen.size() < ENTITIES_MAX && seen.add(member)) {
                fields.addAll(StepEntities.listValues(new Object[] {member}, 0));
            }
        }
    }

    /** A field that has changed although its rows have not, or null. Call it just before the caller's commit. */
    Field findLostChange() {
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
                isEntity(member) || member.getClass().getName().contains("$HibernateProxy")
                        ? unit.getPersistenceUnitUtil().getIdentifier(member)
                        : StepEntities.copyContents(member, StepEntities.DEPTH_MAX)), Collectors.counting()));
    }

    private static List<Object> listMembers(Field field, Object entity) {
        Object value = ReflectionUtils.getField(field, entity);
        return new ArrayList<>(value instanceof Map<?, ?> map ? map.values()
                : value instanceof Collection<?> elements ? elements : List.of());
    }

    private static boolean isEntity(Object value) {
        return value != null && value.getClass().isAnnotationPresent(Entity.class);
    }
}
