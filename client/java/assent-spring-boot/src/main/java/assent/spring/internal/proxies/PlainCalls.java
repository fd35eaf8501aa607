package assent.spring.internal.proxies;

import java.lang.StackWalker.StackFrame;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.Set;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import org.springframework.asm.Type;
import org.springframework.util.ClassUtils;

/**
 * Finds the method of a step on the stack that was not called as a step, because its object has no proxy. The check runs at each
 * statement, transaction, request and further step, so it does not matter how that object was created.
 */
public final class PlainCalls {
    private static final StackWalker WALKER = StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE);
    private static final ScopedValue<Boolean> SKIPPED = ScopedValue.newInstance();
    /** It finds only the classes, which is faster. */
    private static final StackWalker CLASS_WALKER = StackWalker.getInstance(
            Set.of(StackWalker.Option.RETAIN_CLASS_REFERENCE, StackWalker.Option.DROP_METHOD_INFO));

    /** The names and descriptors of the steps of a class. */
    private final ClassValue<Set<String>> signatures;
    private final Class<?> scope;

    /** {@code findSteps} returns the steps of a class. {@code scope} begins the transactions of steps and callbacks. */
    public PlainCalls(Function<Class<?>, Set<Method>> findSteps, Class<?> scope) {
        this.scope = scope;
        this.signatures = new ClassValue<>() {
            @Override
            protected Set<String> computeValue(Class<?> type) {
                return Proxy.isProxyClass(type) || ClassUtils.getUserClass(type) != type ? Set.of()
                        : findSteps.apply(type).stream().map(method -> method.getName() + Type.getMethodDescriptor(method))
                                .collect(Collectors.toSet());
            }
        };
    }

    /** For the library's own work below a callback, where no code of the application is on the stack. */
    public static <T> T skip(Supplier<T> work) {
        return ScopedValue.where(SKIPPED, true).call(work::get);
    }

    /** Null if there is none. */
    public String explain() {
        if (SKIPPED.isBound()) {
            return null;
        }
        boolean suspect = CLASS_WALKER.walk(
                frames -> mayHavePlainCall(frames.<Class<?>>map(StackFrame::getDeclaringClass).iterator()));
        StackFrame plain = suspect ? WALKER.walk(frames -> findPlainCall(frames.iterator())) : null;
        return plain == null ? null : "the step " + plain.getClassName() + "." + plain.getMethodName() + "() was called without "
                + "Spring's proxy, so nothing would confirm or compensate it. Call it on the injected bean, and not on an "
                + "object that reflection or a library has created";
    }

    /** Usually no frame has a class with steps, or only that of the step which an {@link Execution} has called. */
    private boolean mayHavePlainCall(Iterator<Class<?>> stack) {
        int count = 0;
        while (stack.hasNext()) {
            Class<?> type = stack.next();
            if (type == Execution.class || type == scope) {
                return count > (type == Execution.class ? 1 : 0);
            }
            count += signatures.get(type).isEmpty() ? 0 : 1;
        }
        return count > 0;
    }

    /** The frames below the innermost step were checked when it was called. */
    private StackFrame findPlainCall(Iterator<StackFrame> frames) {
        List<StackFrame> found = new ArrayList<>();
        while (frames.hasNext()) {
            StackFrame frame = frames.next();
            Class<?> type = frame.getDeclaringClass();
            if (type == Execution.class && !found.isEmpty()) { // it has called the last one, which may call what it overrides
                StackFrame step = found.get(found.size() - 1);
                found.removeIf(each -> each.getMethodName().equals(step.getMethodName())
                        && each.getDeclaringClass().isAssignableFrom(step.getDeclaringClass()));
            }
            if (type == Execution.class || type == scope) {
                break;
            }
            Set<String> steps = signatures.get(type);
            if (!steps.isEmpty() && steps.contains(frame.getMethodName() + frame.getDescriptor())) {
                found.add(frame);
            }
        }
        return found.isEmpty() ? null : found.get(0);
    }
}
