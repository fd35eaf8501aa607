package assent.spring.diagnostics;

import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.JtaChecks;
import java.lang.management.ManagementFactory;
import java.lang.management.MonitorInfo;
import java.lang.management.ThreadInfo;
import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.util.ReflectionUtils;

/**
 * Finds a {@code synchronized} block or a lock that ends before the work within it commits: a request, or a transactional method
 * that takes part in the transaction of a joined request, a step or the guard. The question pauses the JVM.
 */
public final class MonitorCheck {
    /** The classes that begin those transactions, and the classes that begin any. */
    static final String LIBRARY = "assent\\.(?:client\\.SpringTransaction|spring\\.(?:web\\.JoinFilter|steps\\.StepScope))";
    static final String CALLERS = LIBRARY + "|org\\.springframework\\.transaction\\..*";
    private static final int LOCKS_MAX = 1000;

    private final Pattern owners;
    /** Null if the manager is no bean. */
    private final ConfigurableListableBeanFactory beans;

    /** Where the findings go. {@code atCommit} takes a check that must wait for the transaction's commit. */
    private record Reporter(BiConsumer<DoubtfulWork, String> ofBlock, BiConsumer<DoubtfulWork, String> ofLock,
            BiConsumer<DoubtfulWork, String> late, Consumer<Runnable> atCommit) {
    }

    MonitorCheck(String owners, BeanFactory beans) {
        this.beans = beans instanceof ConfigurableListableBeanFactory all ? all : null;
        this.owners = Pattern.compile(owners);
    }

    /** Call it within the block. */
    void check(JtaChecks checks) {
        if (checks.doubts.needs(DoubtfulWork.SYNCHRONIZED_BLOCKS, DoubtPolicy.Refusal.BY_ALL)) {
            check(false, new Reporter(checks::reportDoubt, checks::reportListedDoubt, checks.doubts::doubtCommit,
                    checks.facts().commitChecks::add));
        }
    }

    /** A local manager does not announce a method that takes part, so a statement of that method calls this. */
    void checkStatement(DoubtPolicy doubts) {
        if (doubts.needs(DoubtfulWork.SYNCHRONIZED_BLOCKS, DoubtPolicy.Refusal.BY_PEDANTIC)) {
            check(true, new Reporter(doubts::doubtCommit, doubts::doubtCommit, null, tooLate -> { }));
        }
    }

    private void check(boolean isWithinMethod, Reporter reporter) {
        @SuppressWarnings("deprecation") // Java 17 has no threadId()
        long[] ids = {Thread.currentThread().getId()};
        ThreadInfo thread = ManagementFactory.getThreadMXBean().getThreadInfo(ids, true, false)[0];
        StackTraceElement[] stack = thread == null ? new StackTraceElement[0] : thread.getStackTrace(); // a virtual thread
        int owner = 0;
        while (owner < stack.length && !owners.matcher(stack[owner].getClassName()).matches()) {
            owner++;
        }
        if (owner == stack.length) {
            return;
        }
        int start = 0; // the locks within the method, also those of Hibernate and the driver, end before any commit
        while (isWithinMethod && start < owner && !stack[start].getClassName().startsWith("org.springframework.transaction.")) {
            start++;
        }
        for (MonitorInfo monitor : thread.getLockedMonitors()) {
            StackTraceElement frame = monitor.getLockedStackFrame();
            if (frame != null && monitor.getLockedStackDepth() >= start && monitor.getLockedStackDepth() < owner
                    && !frame.getClassName().startsWith("org.springframework.")) {
                report(reporter.ofBlock, "the synchronized block in " + frame.getClassName() + "." + frame.getMethodName());
            }
        }
        Set<String> classes = new HashSet<>();
        Arrays.stream(stack, start, owner).forEach(frame -> classes.add(frame.getClassName()));
        Set<String> enclosing = new HashSet<>();
        Arrays.stream(stack, owner, stack.length).map(StackTraceElement::getClassName).filter(classes::remove)
                .forEach(enclosing::add);
        listHeldLocks(classes).keySet().forEach(field -> report(reporter.ofLock, "the lock in " + field));
        // These may have taken their locks before the transaction, and then still hold them at its commit.
        listHeldLocks(enclosing).forEach((field, lock) -> reporter.atCommit.accept(() -> {
            if (!isHeld(lock)) {
                report(reporter.late, "the lock in " + field);
            }
        }));
    }

    private void report(BiConsumer<DoubtfulWork, String> reporter, String lock) {
        reporter.accept(DoubtfulWork.SYNCHRONIZED_BLOCKS, lock + " ends before the work within it commits, because that is part "
                + "of a joined request, a step or an effect of the guard. The next thread misses its writes. Lock the rows in "
                + "the database instead");
    }

    /** The JVM would walk its entire heap to list a thread's locks, so this reads the fields of the beans of these classes. */
    private Map<String, Object> listHeldLocks(Set<String> classes) {
        Map<String, Object> fields = new TreeMap<>();
        for (String name : beans == null || classes.isEmpty() ? new String[0] : beans.getBeanDefinitionNames()) {
            Object found = beans.containsSingleton(name) ? beans.getSingleton(name) : null; // it takes no lock
            Object target = AopProxyUtils.getSingletonTarget(found);
            Object bean = target != null ? target : found;
            if (bean != null && classes.contains(bean.getClass().getName())) {
                ReflectionUtils.doWithFields(bean.getClass(), field -> {
                    if (isHeld(field.get(bean))) {
                        fields.put(field.getDeclaringClass().getName() + "." + field.getName(), field.get(bean));
                    }
                }, MonitorCheck::mayHaveLock);
            }
        }
        return fields;
    }

    private static boolean mayHaveLock(Field field) {
        return !field.getDeclaringClass().getName().startsWith("org.springframework.")
                && (Map.class.isAssignableFrom(field.getType()) ? field.getGenericType() : field.getType()).getTypeName()
                        .contains("concurrent.locks.") && field.trySetAccessible();
    }

    private static boolean isHeld(Object value) {
        return value instanceof ReentrantLock lock && lock.isHeldByCurrentThread()
                || value instanceof ReentrantReadWriteLock pair && pair.isWriteLockedByCurrentThread()
                || (value instanceof ConcurrentHashMap<?, ?> map ? map.values().stream() : value instanceof Object[] array
                        ? Arrays.stream(array) : Stream.empty()).limit(LOCKS_MAX).anyMatch(MonitorCheck::isHeld);
    }
}
