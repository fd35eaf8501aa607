package assent.spring.internal.jpa;

import assent.client.internal.global.Engine;
import assent.spring.internal.BootClasses;
import org.springframework.beans.factory.ListableBeanFactory;

/** Not part of the API. What a step does about its caller's entities. The defaults, which do nothing, apply without JPA. */
public interface EntityChecks {
    /** Keeps the entity managers of a step or callback apart from those of its thread, until it is closed. */
    interface Separation extends AutoCloseable {
        /** Call it once the step's transaction has begun. */
        default void enterTransaction() {
        }

        /** Call it after the commit. It updates the entities that earlier steps have returned to the callers. */
        default void updateResults() {
        }

        @Override
        default void close() {
        }
    }

    static EntityChecks create(Engine engine, ListableBeanFactory beans) {
        return BootClasses.HAS_JPA ? new JpaChecks(engine, beans) : new EntityChecks() { };
    }

    /** Throws if the caller's entity manager manages this argument. */
    default void refuseManaged(String step, Object argument) {
    }

    /** The result throws if the work since this call has changed an entity among the arguments in vain. */
    default Runnable watchArguments(String step, Object[] arguments) {
        return () -> { };
    }

    /** The caller's commit then fails if it has changed a returned entity in vain. */
    default void watchResult(String step, Object result) {
    }

    /** Call it before the transaction of a step or callback begins. */
    default Separation separate(boolean hasCaller) {
        return new Separation() { };
    }
}
