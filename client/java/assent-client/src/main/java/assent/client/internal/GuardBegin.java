package assent.client.internal;

import java.util.function.Supplier;

/** Not part of the API. Tells assent's transaction manager, through a framework, that the guard begins a transaction. */
public final class GuardBegin {
    private static final ThreadLocal<Boolean> RUNNING = new ThreadLocal<>();

    private GuardBegin() {
    }

    public static <T> T run(Supplier<T> begin) {
        RUNNING.set(true);
        try {
            return begin.get();
        } finally {
            RUNNING.remove();
        }
    }

    public static boolean isRunning() {
        return RUNNING.get() != null;
    }
}
