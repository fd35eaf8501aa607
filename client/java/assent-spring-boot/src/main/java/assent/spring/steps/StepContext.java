package assent.spring.steps;

import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * A value of the thread, such as the tenant, that a step's callbacks need. Declare it as a bean. Each step stores the value
 * under the bean's name. A callback sets it before it uses the database, and sets null when it ends.
 *
 * <p>A callback must reach the guard table in which its step has written. It fails if a routing data source gives it another pool
 * than the step had, or if its schema has another guard table. The first step in a schema creates that schema's table. A
 * {@code CurrentTenantIdentifierResolver} bean without any {@code StepContext} is refused at the start.
 *
 * <p>If a data source other than {@code LazyConnectionDataSourceProxy} wraps the pool, the library cannot know in advance to
 * which database a connection leads. Each step and caller then reads the database's identity again, a step holds its connection
 * while it is registered, and a caller asks the cluster before it commits.
 */
public record StepContext(Supplier<String> getter, Consumer<String> setter) {
    public static StepContext of(ThreadLocal<String> variable) {
        return new StepContext(variable::get, value -> {
            if (value == null) {
                variable.remove();
            } else {
                variable.set(value);
            }
        });
    }
}
