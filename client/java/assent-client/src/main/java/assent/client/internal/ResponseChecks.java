package assent.client.internal;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.IntConsumer;

/** Not part of the API. Compares the status of the thread's request with its work. Each check warns by itself. */
public final class ResponseChecks {
    private static final ThreadLocal<ResponseChecks> CURRENT = new ThreadLocal<>();
    private static final int CHECKS_MAX = 100;
    private static final int ONGOING = 425;

    private final Map<String, Runnable> successChecks = new LinkedHashMap<>();
    private IntConsumer errorCheck = status -> { };

    private ResponseChecks() {
    }

    /** Watches the thread until {@link #checkStatus}. */
    public static ResponseChecks watchThread() {
        ResponseChecks request = new ResponseChecks();
        CURRENT.set(request);
        return request;
    }

    /** It replaces an earlier check with the same key. */
    public static void addSuccessCheck(String key, Runnable check) {
        ResponseChecks request = CURRENT.get();
        if (request != null && (request.successChecks.size() < CHECKS_MAX || request.successChecks.containsKey(key))) {
            request.successChecks.put(key, check);
        }
    }

    /** The check gets the status of an error response. */
    public static void setErrorCheck(IntConsumer check) {
        ResponseChecks request = CURRENT.get();
        if (request != null) {
            request.errorCheck = check;
        }
    }

    /** Whether a response with this status says that the work is done. 202 says only that it has begun. */
    public static boolean isDone(int status) {
        return status / 100 == 2 && status != 202;
    }

    /** {@code isFinal} is false if the request goes on in another thread. */
    public void checkStatus(int status, boolean isFinal) {
        CURRENT.remove();
        if (isFinal && isDone(status)) {
            successChecks.values().forEach(Runnable::run);
        } else if (status >= 400 && status != ONGOING) {
            errorCheck.accept(status);
        }
    }
}
