package assent.spring.diagnostics.steps;

import assent.client.internal.Synchronizations;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.JtaChecks;
import assent.spring.diagnostics.jpa.Sessions;
import assent.spring.internal.Comparison;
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
import java.util.stream.Collectors;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/** The loaded collections of a step's result, and the entities that it refers to. They are detached like the result itself. */
public final class ReturnedAssociations {
    private static final int ENTITIES_MAX = 1000;

    private final ListableBeanFactory beans;
    /** Those of the associated entities. */
    private final List<Value> fields = new ArrayList<>();
    private final List<Members> collections = new ArrayList<>();

    /** What a collection held when the step returned. */
    private record Members(Value owner, List<Object> before) {
    }

    public ReturnedAssociations(List<Value> result, ListableBeanFactory beans) {
        this.beans = beans;
        Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        result.forEach(value -> seen.add(value.entity));
        result.forEach(value -> follow(value, seen));
        for (int i = 0; i < fields.size(); i++) { // it grows
            follow(fields.get(i), seen);
        }
    }

    private void follow(Value value, Set<Object> seen) {
        Object target = ReflectionUtils.getField(value.field, value.entity);
        boolean isCollection = (target instanceof Collection || target instanceof Map)
                && target.getClass().getName().startsWith("org.hibernate.");
        if ((isCollection || StepEntities.isProxy(target)) && !Persistence.getPersistenceUtil().isLoaded(target)) {
            return;
        }
        List<Object> members = isCollection ? listMembers(value.field, value.entity) : Collections.singletonList(target);
        if (isCollection) {
            collections.add(new Members(value, members));
        }
        for (Object each : members) {
            Object member = StepEntities.unwrapProxy(each);
            if (isEntity(member) && seen.size() < ENTITIES_MAX && seen.add(member)) {
                fields.addAll(StepEntities.listValues(new Object[] {member}, 0));
            }
        }
    }

    /** A field that has changed although its rows have not, or null. Call it just before the caller's commit. */
    public Field findLostChange() {
        for (Members collection : collections) {
            Value owner = collection.owner;
            List<Object> current = listMembers(owner.field, owner.entity);
            // An entity's equals() may read a lazy association.
            boolean isSame = Arrays.equals(current.toArray(), collection.before.toArray(), (one, other) -> one == other ? 0 : 1);
            if (!isSame && isLost(collection, current)) {
                return owner.field;
            }
        }
        return fields.stream().filter(value -> value.isLost(beans)).map(value -> value.field).findFirst().orElse(null);
    }

    private boolean isLost(Members collection, List<Object> current) {
        Object entity = collection.owner.entity;
        EntityManagerFactory unit = StepEntities.findUnit(entity, beans).orElse(null);
        Map<List<Object>, Long> before = unit == null ? null : countMembers(collection.before, unit);
        if (before == null || before.equals(countMembers(current, unit))) {
            return false;
        }
        SharedEntityManagerCreator.createSharedEntityManager(unit).flush(); // the caller may have saved an element itself
        Object stored = StepEntities.findStored(entity, beans);
        return stored != null && stored.getClass() == entity.getClass()
                && before.equals(countMembers(listMembers(collection.owner.field, stored), unit));
    }

    /** By their ids, or else by their contents. */
    private static Map<List<Object>, Long> countMembers(List<Object> members, EntityManagerFactory unit) {
        return members.stream().filter(Objects::nonNull).collect(Collectors.groupingBy(member -> Arrays.asList(
                isEntity(member) || StepEntities.isProxy(member) ? unit.getPersistenceUnitUtil().getIdentifier(member)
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

    /** Call it in the step's transaction. Returns its entities that have the result as an embedded, converted or JSON value. */
    static List<Object> findOwners(Object result) {
        Object part = StepEntities.unwrap(result);
        if (part == null || part instanceof Enum || part.getClass().isAnnotationPresent(Entity.class)
                || Comparison.isPlatformClass(part.getClass()) && !(part instanceof Map || part instanceof Collection)) {
            return List.of();
        }
        return Sessions.listEntities().stream()
                .filter(entity -> StepEntities.listValues(new Object[] {entity}, 0).stream()
                        .anyMatch(value -> value.before() == part)).toList();
    }

    /** Call it in the caller's transaction. The result and its {@code owners} are detached, so their changes are lost. */
    static void watch(String step, Object result, List<Object> owners, ListableBeanFactory beans, JtaChecks checks) {
        Object part = StepEntities.unwrap(result);
        List<Value> values = StepEntities.listValues(new Object[] {part}, StepEntities.DEPTH_MAX);
        StepEntities.listValues(owners.toArray(), StepEntities.DEPTH_MAX).stream().filter(value -> value.before() == part)
                .forEach(values::add);
        if (values.isEmpty() || !TransactionSynchronizationManager.isSynchronizationActive()) {
            return;
        }
        ReturnedAssociations associations = new ReturnedAssociations(values, beans);
        Synchronizations.runBeforeCommit(readOnly -> {
            values.stream().filter(value -> !readOnly && !value.hasContentsOf(value.entity)
                    && value.hasContentsOf(StepEntities.findStored(value.entity, beans))).findFirst().ifPresent(value ->
                    checks.reportListedDoubt(DoubtfulWork.CACHES, "the caller of the step " + step + " has changed the "
                            + "contents of " + value.field + " in its result. That entity is detached, so the change is "
                            + "lost. Load the entity by its id"));
            Field lost = readOnly ? null : associations.findLostChange();
            if (lost != null) {
                checks.doubts.doubtCommit(DoubtfulWork.CACHES, "the caller of the step " + step + " has changed " + lost
                        + " through its result. That entity is detached, so the change is lost. Load the entity by its id, "
                        + "or save it");
            }
        });
    }
}
