package assent.client.internal;

import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.function.Consumer;
import java.util.function.IntConsumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/** Not part of the API. Finds and adds the synchronizations of the thread's transaction. It needs Spring. */
public final class Synchronizations {
    private Synchronizations() {
    }

    /** Null if the transaction has no such one, or if there is no transaction. */
    public static <T> T find(Class<T> type, Predicate<T> condition) {
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
                if (type.isInstance(each) && condition.test(type.cast(each))) {
                    return type.cast(each);
                }
            }
        }
        return null;
    }

    /** Registers a new one unless {@link #find} returns one. */
    public static <T extends TransactionSynchronization> T obtain(Class<T> type, Predicate<T> condition, Supplier<T> creator) {
        T found = find(type, condition);
        if (found == null) {
            found = creator.get();
            TransactionSynchronizationManager.registerSynchronization(found);
        }
        return found;
    }

    /** The work follows the listeners that the transaction has so far, and learns whether that is read-only. */
    public static void runBeforeCommit(Consumer<Boolean> work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                work.accept(readOnly);
            }
        });
    }

    /**
     * Runs the work between the last flush and the commit of an active {@code EntityTransaction}. Returns false unless that is
     * Hibernate's. Neither Hibernate nor JTA's {@code Synchronization} is a dependency.
     */
    public static boolean runAfterFlush(Object orm, Runnable work) {
        Method add = ReflectionUtils.findMethod(orm.getClass(), "registerSynchronization", (Class[]) null);
        if (add == null || !add.trySetAccessible()) {
            return false;
        }
        ReflectionUtils.invokeMethod(add, orm, Proxy.newProxyInstance(orm.getClass().getClassLoader(), add.getParameterTypes(),
                (self, method, args) -> {
                    if (method.getName().equals("beforeCompletion")) {
                        work.run();
                    }
                    return method.getDeclaringClass() == Object.class ? method.invoke(work, args) : null;
                }));
        return true;
    }

    /** The work gets one of Spring's {@code STATUS_} constants. */
    public static void runAfterCompletion(int order, IntConsumer work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public int getOrder() {
                return order;
            }

            @Override
            public void afterCompletion(int status) {
                work.accept(status);
            }
        });
    }
}
