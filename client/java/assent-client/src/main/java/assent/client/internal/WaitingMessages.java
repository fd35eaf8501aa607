package assent.client.internal;

import assent.client.Call;
import java.sql.Connection;

/** Not part of the API. The guarded call for whose global transaction the thread's outbox messages wait. */
public final class WaitingMessages {
    private static final ThreadLocal<Running> RUNNING = new ThreadLocal<>();

    private WaitingMessages() {
    }

    /** A guarded call. {@code connection} is null unless the messages on it may wait for the call's transaction. */
    public record Running(Call call, Connection connection) {
    }

    /** The thread runs this call, or none. Returns the previous one. */
    public static Running swapCall(Running running) {
        Running outer = RUNNING.get();
        RUNNING.set(running);
        return outer;
    }

    /** Or null. A confirm or a compensation follows the decision, and a broker's message has no transaction. */
    public static Call findUndecidedCall(Connection connection) {
        Call call = RUNNING.get() == null || RUNNING.get().connection != connection ? null : RUNNING.get().call;
        return call != null && (call.op().equals("try") || call.op().equals("action") && !call.isDelivery()) ? call
                : null;
    }
}
