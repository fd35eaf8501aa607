package assent.spring;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy.Refusal;
import assent.jta.internal.Jdbc;
import assent.jta.internal.WorkerWrites;
import assent.jta.internal.cluster.EscapeLog;
import assent.spring.web.SpringInternals;
import java.lang.reflect.Field;
import java.util.concurrent.ScheduledExecutorService;
import java.util.function.BooleanSupplier;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.core.task.TaskDecorator;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/**
 * A transaction that has handed work to other threads. Their writes fail it if it is that of a step, and otherwise flag its
 * rollback. A step that has committed lets them pass, because its compensation will assume that they have happened.
 */
public final class Handover implements WorkerWrites.Origin, TransactionSynchronization {
    private static final int OPEN = -2;
    private static final int ENDING = -1;
    private static final int REGISTRAR_FRAMES = 20;
    private static final String MISSED_WRITES = "a joined request hands work to another thread, whose statements cannot see what "
            + "the request has written, even in a method that has ended. Do that work on the request's thread";

    /** Null for an effect of the guard in a local transaction. */
    private final AssentJta jta;
    private final EscapeLog escapes;
    private final boolean isStep;
    /** In the end, one of Spring's {@code STATUS_} constants. */
    private int status = OPEN;
    /** These describe a worker's write that has happened, and one that was refused; or they are null. */
    private String write;
    private String refusal;
    private boolean reported;
    /** Null unless it is a joined request that had written when it handed work over. */
    private Runnable lateWarning;
    /** Whether that work has run a statement, and whether it is too late to refuse the request for that. */
    private boolean missedWrites;
    private boolean isPastCheck;

    /** The origin of a scheduler's task. It may be meant to outlive its call, so only {@code assent.refused} refuses it. */
    private record Scheduled(Handover call) implements WorkerWrites.Origin {
        @Override
        public boolean isOpen() {
            return call.isOpen();
        }

        @Override
        public boolean onlyWarns() {
            return call.jta == null || !call.jta.doubtPolicy().refuses(DoubtfulWork.SEPARATE_WRITES, Refusal.IF_LISTED);
        }

        @Override
        public boolean refusesWrites() {
            return call.refusesWrites();
        }

        @Override
        public void noteRefusal(String reason) {
            call.noteRefusal(reason);
        }

        @Override
        public void noteWrite(String reason) {
            call.noteWrite(reason);
        }
    }

    private Handover(AssentJta jta, EscapeLog escapes) {
        this.jta = jta;
        this.escapes = escapes;
        this.isStep = jta != null && jta.isInStep();
    }

    /** That of the thread's transaction, or null if Spring does not know the transaction. */
    public static Handover find(AssentJta jta, EscapeLog escapes) {
        if (!TransactionSynchronizationManager.isSynchronizationActive()) {
            return null;
        }
        for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
            if (each instanceof Handover handover) {
                return handover.noteTask();
            }
        }
        Handover handover = new Handover(jta, escapes);
        TransactionSynchronizationManager.registerSynchronization(handover);
        return handover.noteTask();
    }

    private synchronized Handover noteTask() {
        if (lateWarning == null && jta != null && jta.isJoined() && jta.hasChangedRows()) {
            lateWarning = jta.prepareLateWarning(MISSED_WRITES);
        }
        return this;
    }

    /** After the request's end, the statement races with the caller's commit. */
    @Override
    public synchronized void noteStatement() {
        if (lateWarning != null && !missedWrites) {
            missedWrites = true;
            if (isPastCheck) {
                lateWarning.run();
            }
        }
    }

    @Override
    public synchronized void beforeCommit(boolean readOnly) {
        isPastCheck = true;
        if (missedWrites) {
            jta.reportLateCommit(MISSED_WRITES);
        }
    }

    /**
     * If the bean is one of Spring's executors, its tasks get their origin. A full executor may run a task within its caller's
     * transaction, which {@code isInScope} shows.
     */
    public static void decorateExecutor(Object bean, WorkerWrites workers, BooleanSupplier isInScope) {
        if (bean instanceof TaskScheduler) {
            decorateScheduler(bean, task -> {
                WorkerWrites.Origin origin = captureScheduled(workers, isInScope);
                return origin == null ? task : bindOrigin(task, origin, workers, isInScope);
            });
        } else if (bean instanceof ThreadPoolTaskExecutor || bean instanceof SimpleAsyncTaskExecutor) {
            addDecorator(bean, bean instanceof ThreadPoolTaskExecutor ? ThreadPoolTaskExecutor.class
                    : SimpleAsyncTaskExecutor.class, task -> bindOrigin(task, workers.captureOrigin(), workers, isInScope));
        }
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
    private static WorkerWrites.Origin captureScheduled(WorkerWrites workers, BooleanSupplier isInScope) {
        if (!isInScope.getAsBoolean()) {
            return workers.getTaskOrigin() instanceof Scheduled earlier ? earlier : null;
        }
        return !Jdbc.isCalledBy(REGISTRAR_FRAMES, frame -> frame.getClassName().equals(ScheduledTaskRegistrar.class.getName()))
                && workers.captureOrigin() instanceof Handover handover ? new Scheduled(handover) : null;
    }

    private static Runnable bindOrigin(Runnable task, WorkerWrites.Origin origin, WorkerWrites workers,
            BooleanSupplier isInScope) {
        return () -> {
            if (isInScope.getAsBoolean()) {
                task.run();
                return;
            }
            WorkerWrites.Origin previous = workers.swapOrigin(origin);
            try {
                task.run();
            } finally {
                workers.swapOrigin(previous);
            }
        };
    }

    @Override
    public synchronized boolean isOpen() {
        return status == OPEN;
    }

    @Override
    public synchronized boolean refusesWrites() {
        return isStep && (status == OPEN || status == STATUS_ROLLED_BACK || refusal != null);
    }

    @Override
    public synchronized void noteRefusal(String reason) {
        refusal = refusesWrites() ? reason : null;
    }

    @Override
    public synchronized void noteWrite(String reason) {
        write = reason;
        reportRollback();
    }

    @Override
    public synchronized void beforeCompletion() {
        status = ENDING;
        if (jta != null && jta.isActive() && refusal != null) {
            jta.markForRollback(new AssentException("CONFLICT", refusal, null));
        } else if (jta != null && jta.isActive() && write != null) {
            jta.noteOutsideWrite(write);
            reported = true;
        }
    }

    @Override
    public synchronized void afterCompletion(int outcome) {
        status = outcome;
        reportRollback();
    }

    private void reportRollback() {
        if (write != null && status == STATUS_ROLLED_BACK && !reported) {
            reported = true;
            escapes.report(null, write);
        }
    }
}
