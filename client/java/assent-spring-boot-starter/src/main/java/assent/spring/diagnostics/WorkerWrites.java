package assent.spring.diagnostics;

import assent.client.internal.GuardScope;
import assent.jta.AssentPropagation;
import assent.jta.diagnostics.JtaChecks;
import assent.jta.internal.Jdbc;
import assent.jta.internal.WriteRule;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.web.SpringInternals;
import java.lang.System.Logger.Level;
import java.lang.reflect.Field;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.ScheduledExecutorService;
import java.util.regex.Pattern;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.core.task.TaskDecorator;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
import org.springframework.util.ReflectionUtils;

/**
 * Refuses the writes of worker threads, which no rollback of a call that has handed them the work undoes. If that call is known
 * and is a step, it decides. With a list of the threads that do independent work, the writes of all others are refused.
 */
public final class WorkerWrites implements BeanPostProcessor, WriteRule {
    /** The origin of work that belongs to no call. */
    private static final Origin INDEPENDENT = new Origin() { };
    private static final System.Logger LOG = System.getLogger("assent.diagnostics");
    private static final int REGISTRAR_FRAMES = 20;
    /** Such a thread gets its work from the network, a broker or a clock. */
    private static final Pattern SOURCES = Pattern.compile("org\\.apache\\.catalina\\.|org\\.eclipse\\.jetty\\.|io\\.undertow\\."
            + "|io\\.grpc\\.|org\\.quartz\\.|org\\.springframework\\.(?:scheduling\\.support|boot|(?:kafka|jms|amqp\\.rabbit)"
            + "\\.listener)\\.");
    private static final ThreadLocal<Boolean> IS_WORKER = ThreadLocal.withInitial(() -> !Jdbc.isCalledBy(Integer.MAX_VALUE,
            frame -> frame.getMethodName().equals("main") || SOURCES.matcher(frame.getClassName()).lookingAt()));

    /** Null without JTA. */
    volatile JtaChecks checks;
    private final List<String> prefixes;
    private final boolean failsSteps;
    private final boolean isOn;
    private final ThreadLocal<Origin> taskOrigin = new ThreadLocal<>();
    /** A pool may keep the thread for other work, so this counts only while that call is open. */
    private final ThreadLocal<Origin> threadOrigin = new InheritableThreadLocal<>() {
        @Override
        protected Origin childValue(Origin parent) {
            return findCall(findOrigin(parent));
        }
    };

    /** The call that has handed work to another thread. */
    interface Origin {
        default boolean isOpen() {
            return false;
        }

        default boolean refusesWrites() {
            return false;
        }

        /** Whether no list of threads refuses its writes either. */
        default boolean permitsWrites() {
            return false;
        }

        default void noteStatement() {
        }

        default void noteRefusal(String reason) {
        }
    }

    WorkerWrites(AssentProperties properties) {
        this.prefixes = properties.writingThreads();
        this.failsSteps = !prefixes.isEmpty() || properties.refusesAllDoubts();
        this.isOn = failsSteps || properties.propagation().unseenWrites() == AssentPropagation.UnseenWritePolicy.REFUSE;
    }

    /** A call has come from outside the process, so this thread is no worker. */
    public static void noteArrival() {
        IS_WORKER.set(false);
    }

    /** Only a thread that has read {@link #threadOrigin} passes a value on to new threads. */
    void noteTransaction() {
        findOrigin();
    }

    boolean watchesThread() {
        return findOrigin() != INDEPENDENT;
    }

    /** The rule for a statement of this thread, or null if it may write. */
    WriteRule findRule() {
        Origin origin = findOrigin();
        if (origin != null) {
            origin.noteStatement();
        }
        return refusesWrites() ? this : null;
    }

    @Override
    public boolean refusesWrites() {
        Origin origin = findOrigin();
        return origin != INDEPENDENT && (origin == null || !origin.permitsWrites())
                && (!prefixes.isEmpty() || origin != null && origin.refusesWrites());
    }

    @Override
    public SQLException refuseWrite(SQLException cause) {
        return new SQLException(refuse("changes data"), "25000");
    }

    @Override
    public void noteWrite() {
    }

    /** Returns the reason. It is logged too, because an executor keeps the exception in a future that nobody may read. */
    String refuse(String action) {
        String reason = "the worker thread '" + Thread.currentThread().getName() + "' " + action + ", which no rollback of a "
                + "call that has handed it the work could undo. Do a call's work on the call's own thread. If the work is "
                + "independent, submit it outside the transaction to a TaskExecutor bean, or list the thread in "
                + "assent.writing-threads, which refuses such writes of all others";
        Origin origin = findOrigin();
        if (origin != null) {
            origin.noteRefusal(reason);
        }
        LOG.log(Level.ERROR, "A write is refused: {0}", reason);
        return reason;
    }

    private boolean isInJta() {
        return checks != null && checks.jta.isActive();
    }

    private boolean isInScope() {
        return isInJta() || GuardScope.isOpen();
    }

    private Origin findCall(Origin own) {
        return own != null && own.isOpen() || !isInScope() ? own : Handover.find(isInJta() ? checks : null, failsSteps);
    }

    /** Null if it is unknown. */
    private Origin findOrigin() {
        return isOn ? findOrigin(threadOrigin.get()) : INDEPENDENT;
    }

    private Origin findOrigin(Origin creator) {
        Origin origin = taskOrigin.get();
        if (origin == null) {
            origin = !IS_WORKER.get() ? INDEPENDENT : creator != null && creator.isOpen() ? creator : null;
        }
        return origin != INDEPENDENT && prefixes.stream().anyMatch(Thread.currentThread().getName()::startsWith)
                ? INDEPENDENT : origin;
    }

    /** The tasks of Spring's executors get their origin, unless a queue of the application may need their own class. */
    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (isOn && bean instanceof TaskScheduler) {
            decorateScheduler(bean, task -> {
                Origin origin = captureScheduled();
                return origin == null ? task : bindOrigin(task, origin);
            });
        } else if (isOn && bean instanceof SimpleAsyncTaskExecutor) {
            addDecorator(bean, SimpleAsyncTaskExecutor.class, task -> bindOrigin(task, findCall(findOrigin())));
        } else if (isOn && bean instanceof ThreadPoolTaskExecutor && ThreadPoolTaskExecutor.class
                == ReflectionUtils.findMethod(bean.getClass(), "createQueue", int.class).getDeclaringClass()) {
            addDecorator(bean, ThreadPoolTaskExecutor.class, task -> bindOrigin(task, findCall(findOrigin())));
        }
        return bean;
    }

    private static void decorateScheduler(Object bean, TaskDecorator decorator) {
        if (bean instanceof SimpleAsyncTaskExecutor) { // it decorates a task only when that is due, on a thread of its timers
            addDecorator(bean, SimpleAsyncTaskExecutor.class, decorator);
            ReflectionUtils.doWithFields(bean.getClass(), field -> {
                Object timer = field.get(bean);
                field.set(bean, Jdbc.createProxy(ScheduledExecutorService.class, (self, method, args) -> {
                    if (args != null && args[0] instanceof Runnable task) {
                        args[0] = decorator.decorate(task);
                    }
                    return Jdbc.forward(timer, method, args);
                }));
            }, field -> field.getType() == ScheduledExecutorService.class
                    && field.getDeclaringClass().getSuperclass() == SimpleAsyncTaskExecutor.class && field.trySetAccessible());
        } else if (bean instanceof ThreadPoolTaskScheduler // Spring 6.2 has added the field
                && ReflectionUtils.findField(ThreadPoolTaskScheduler.class, "taskDecorator") != null
                // A decorated task would stay in the queue after its cancellation.
                && !(Boolean) new DirectFieldAccessor(bean).getPropertyValue("removeOnCancelPolicy")) {
            addDecorator(bean, ThreadPoolTaskScheduler.class, decorator);
        }
    }

    private static void addDecorator(Object bean, Class<?> type, TaskDecorator decorator) {
        Field field = SpringInternals.findField(type.getName(), "taskDecorator", TaskDecorator.class);
        TaskDecorator own = (TaskDecorator) ReflectionUtils.getField(field, bean);
        ReflectionUtils.setField(field, bean,
                (TaskDecorator) task -> decorator.decorate(own == null ? task : own.decorate(task)));
    }

    /** Null unless a transaction schedules the task. A lazy bean may register its {@code @Scheduled} methods within one. */
    private Origin captureScheduled() {
        if (!isInScope()) {
            return taskOrigin.get() instanceof Handover.Scheduled earlier ? earlier : null;
        }
        return !Jdbc.isCalledBy(REGISTRAR_FRAMES, frame -> frame.getClassName().equals(ScheduledTaskRegistrar.class.getName()))
                && findCall(findOrigin()) instanceof Handover handover ? new Handover.Scheduled(handover) : null;
    }

    /** A full executor may run a task within its caller's transaction. */
    private Runnable bindOrigin(Runnable task, Origin origin) {
        return () -> {
            Origin previous = taskOrigin.get();
            taskOrigin.set(isInScope() ? previous : origin);
            try {
                task.run();
            } finally {
                taskOrigin.set(previous);
            }
        };
    }
}
