package assent.client.internal;

import java.util.LinkedHashMap;
import java.util.Map;

/** Not part of the API. What must hold if the thread's request responds with success. Each check warns by itself. */
public final class SuccessChecks implements AutoCloseable {
    private static final ThreadLocal<SuccessChecks> CURRENT = new ThreadLocal<>();
    private static final int CHECKS_MAX = 100;

    private final Map<String, Runnable> checks = new LinkedHashMap<>();

    private SuccessChecks() {
    }

    /** Watches the thread until the result is closed. */
    public static SuccessChecks watchThread() {
        SuccessChecks request = new SuccessChecks();
        CURRENT.set(request);
        return request;
    }

    /** It replaces an earlier check with the same key. */
    public static void addCheck(String key, Runnable check) {
        SuccessChecks request = CURRENT.get();
        if (request != null && (request.checks.size() < CHECKS_MAX || request.checks.containsKey(key))) {
            request.checks.put(key, check);
        }
    }

    /** Whether a response with this status says that the work is done. 202 says only that it has begun. */
    public static boolean isDone(int status) {
        return status / 100 == 2 && status != 202;
    }

    public void checkStatus(int status) {
        if (isDone(status)) {
            checks.values().forEach(Runnable::run);
        }
    }

    @Override
    public void close() {
        CURRENT.remove();
    }
}
