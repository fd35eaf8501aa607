package assent.spring.web;

import assent.client.internal.ClassPattern;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.context.ApplicationEvent;
import org.springframework.context.event.ApplicationListenerMethodAdapter;
import org.springframework.core.SpringVersion;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalApplicationListener;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.AbstractTransactionStatus;
import org.springframework.transaction.support.ResourceHolderSynchronization;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Not part of the API. All that the starter assumes about Spring's private members. It verifies the fields at the start. */
public final class SpringInternals {
    private static final ClassLoader LOADER = SpringInternals.class.getClassLoader();
    private static final ClassPattern LIBRARIES =
            new ClassPattern("org\\.(?:springframework|mybatis)\\.|assent\\.(?:client|spring)\\.");
    /** In SpEL, a bean, a class or a constructor. With those, a condition may have another value after the commit. */
    private static final Pattern OUTSIDE_STATE = Pattern.compile("@|(?<!&)&(?!&)|\\bT\\s*\\(|\\b(?i:new)\\s");
    private static final String EVENTS = "org.springframework.transaction.event.";

    /** Only a subclass may ask for the innermost transactional method. */
    private abstract static class Aspect extends TransactionAspectSupport {
        static boolean isMarked() {
            TransactionInfo info = currentTransactionInfo();
            return info != null && info.getTransactionStatus() instanceof AbstractTransactionStatus status
                    && status.isLocalRollbackOnly();
        }
    }

    /** The fields of Spring's synchronizations that say what they belong to and would do. {@code jms} is null without JMS. */
    public record Hooks(Field listener, Field jms, Field resourceKey) {
        /** Throws if this version of Spring lacks one. */
        public static Hooks resolve() {
            return new Hooks(
                    findField(EVENTS + "TransactionalApplicationListenerSynchronization", "listener",
                            TransactionalApplicationListener.class),
                    !ClassUtils.isPresent("org.springframework.jms.connection.ConnectionFactoryUtils", LOADER) ? null
                            : findField("org.springframework.jms.connection.ConnectionFactoryUtils$JmsResourceSynchronization",
                                    "transacted", boolean.class),
                    findField(ResourceHolderSynchronization.class.getName(), "resourceKey", Object.class));
        }

        boolean hasLostResource(TransactionSynchronization synchronization) {
            return synchronization instanceof ResourceHolderSynchronization
                    && synchronization.getClass().getSimpleName().equals("TransactionalEntityManagerSynchronization")
                    && !TransactionSynchronizationManager.hasResource(ReflectionUtils.getField(resourceKey, synchronization));
        }

        /** Whether it is a listener or a class of the application, and not the resource of a library. */
        boolean isOfApplication(TransactionSynchronization synchronization) {
            return listener.getDeclaringClass().isInstance(synchronization) || !LIBRARIES.hasInstance(synchronization);
        }

        /** Whether the synchronization has work that may run only after a commit. */
        boolean needsCommit(TransactionSynchronization synchronization) {
            if (listener.getDeclaringClass().isInstance(synchronization)) {
                return mayRunIn(TransactionPhase.AFTER_COMMIT, synchronization);
            }
            if (jms != null && jms.getDeclaringClass().isInstance(synchronization)) { // it has a local transaction, or is in ours
                return (Boolean) ReflectionUtils.getField(jms, synchronization);
            }
            Class<?> type = synchronization.getClass();
            Class<?> owner = ReflectionUtils.findMethod(type, "afterCommit").getDeclaringClass();
            return owner != TransactionSynchronization.class && !type.getName().startsWith("org.springframework.orm.")
                    && !type.getName().startsWith("assent.spring."); // which only check the work
        }

        private boolean mayRunIn(TransactionPhase phase, TransactionSynchronization synchronization) {
            var found = (TransactionalApplicationListener<?>) ReflectionUtils.getField(listener, synchronization);
            return found.getTransactionPhase() == phase && !isExcludedByCondition(found, synchronization);
        }
    }

    private SpringInternals() {
    }

    /** Spring evaluates a listener's condition only in its phase. In doubt, as without one of these members, it is true. */
    private static boolean isExcludedByCondition(Object listener, TransactionSynchronization synchronization) {
        try {
            if (!(listener instanceof ApplicationListenerMethodAdapter)
                    || !(new DirectFieldAccessor(listener).getPropertyValue("condition") instanceof String condition)
                    || condition.isBlank() || OUTSIDE_STATE.matcher(condition).find()) {
                return false;
            }
            Class<?> type = ApplicationListenerMethodAdapter.class;
            Method resolve = type.getDeclaredMethod("resolveArguments", ApplicationEvent.class);
            Method decide = type.getDeclaredMethod("shouldHandle", ApplicationEvent.class, Object[].class);
            Method.setAccessible(new Method[] {resolve, decide}, true);
            Object event = new DirectFieldAccessor(synchronization).getPropertyValue("event");
            return !(Boolean) decide.invoke(listener, event, resolve.invoke(listener, event));
        } catch (ReflectiveOperationException | RuntimeException e) {
            return false;
        }
    }

    /** Whether the application has called {@code setRollbackOnly()} on the status of the innermost transactional method. */
    public static boolean isMethodMarked() {
        return Aspect.isMarked();
    }

    /** The event listeners and the synchronizations of the application in the thread's transaction. */
    public static long countCallbacks() {
        return TransactionSynchronizationManager.getSynchronizations().stream()
                .filter(each -> each.getClass().getName().startsWith(EVENTS) || !LIBRARIES.hasInstance(each)).count();
    }

    /** The first of these classes that is present, or null. */
    public static Class<?> findClass(String... names) {
        return Stream.of(names).filter(name -> ClassUtils.isPresent(name, LOADER)).findFirst()
                .map(name -> ClassUtils.resolveClassName(name, LOADER)).orElse(null);
    }

    /** Null if this version of its library lacks it. A {@code type} of null matches any. */
    public static Field findOptionalField(String className, String name, Class<?> type) {
        Class<?> owner = findClass(className);
        Field field = owner == null ? null : ReflectionUtils.findField(owner, name, type);
        return field != null && field.trySetAccessible() ? field : null;
    }

    public static Field findField(String className, String name, Class<?> type) {
        Field field = findOptionalField(className, name, type);
        if (field == null) {
            throw refuseVersion("has no accessible " + className + "." + name);
        }
        return field;
    }

    public static Method findMethod(Class<?> owner, String name, Class<?>... parameters) {
        Method method = ReflectionUtils.findMethod(owner, name, parameters);
        if (method == null || !method.trySetAccessible()) {
            throw refuseVersion("has no accessible " + owner.getName() + "." + name);
        }
        return method;
    }

    static IllegalStateException refuseVersion(String difference) {
        return new IllegalStateException("this version of assent's starter does not support Spring " + SpringVersion.getVersion()
                + ", which " + difference);
    }
}
