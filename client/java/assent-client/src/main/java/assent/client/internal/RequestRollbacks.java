package assent.client.internal;

import java.util.function.BooleanSupplier;

/** Not part of the API. Warns of a request that responds with success and has ignored the rollback of its saga or TCC. */
public final class RequestRollbacks implements AutoCloseable {
    private static final ThreadLocal<RequestRollbacks> CURRENT = new ThreadLocal<>();

    private String xid;
    private BooleanSupplier isRead = () -> true;

    private RequestRollbacks() {
    }

    /** Watches the thread until the result is closed. */
    public static RequestRollbacks watchThread() {
        RequestRollbacks request = new RequestRollbacks();
        CURRENT.set(request);
        return request;
    }

    /** A request remembers only its first unread rollback. */
    public static void noteRollback(String xid, BooleanSupplier isRead) {
        RequestRollbacks request = CURRENT.get();
        if (request != null && request.isRead.getAsBoolean()) {
            request.xid = xid;
            request.isRead = isRead;
        }
    }

    public void checkStatus(int status) {
        if (status / 100 == 2 && status != 202 && !isRead.getAsBoolean()) {
            Warnings.CLIENT.logOnce("A request responds with success although its saga or TCC {0} has rolled back. Check the "
                    + "status that submit() returns, and end a Tcc with commit() or rollback()", xid);
        }
    }

    @Override
    public void close() {
        CURRENT.remove();
    }
}
