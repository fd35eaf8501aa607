package assent.spring;

import java.lang.reflect.Field;
import java.util.Collection;
import java.util.List;
import org.hibernate.action.internal.EntityIncrementVersionProcess;
import org.hibernate.action.spi.BeforeTransactionCompletionProcess;
import org.hibernate.engine.spi.SessionImplementor;
import org.springframework.util.ReflectionUtils;

/**
 * Hibernate defers the update for {@code OPTIMISTIC_FORCE_INCREMENT} until the commit, and omits it if the entity has been
 * detached by then. Its API can only run all deferred work at once, after which Envers would record no further changes. This
 * class is loaded only if Hibernate is present.
 */
final class VersionIncrements {
    /** The fields that lead from the action queue to that work. The first exists only since Hibernate 7.2. */
    private static final List<String> PATH = List.of("transactionCompletionCallbacks", "beforeTransactionProcesses", "processes");

    private VersionIncrements() {
    }

    /** Call it after a flush. */
    static void writePending(SessionImplementor session) {
        Object found = session.getActionQueue();
        for (String name : PATH) {
            Field field = found == null ? null : ReflectionUtils.findField(found.getClass(), name);
            found = field != null && field.trySetAccessible() ? ReflectionUtils.getField(field, found) : found;
        }
        if (found instanceof Collection<?> processes) {
            for (Object process : processes.toArray()) {
                if (process instanceof EntityIncrementVersionProcess && processes.remove(process)) {
                    ((BeforeTransactionCompletionProcess) process).doBeforeTransactionCompletion(session);
                }
            }
        }
    }
}
