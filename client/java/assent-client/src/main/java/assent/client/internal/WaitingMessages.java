package assent.client.internal;

import static assent.client.internal.Slots.hash;

import assent.client.Call;
import java.sql.Connection;
import java.util.Arrays;
import java.util.Objects;

/** Not part of the API. The recent outbox messages of this process that a rollback of their global transaction deletes. */
public final class WaitingMessages {
    /** Two for each message: the hashes of its transaction with its URL, and with its key. */
    private static final long[] HASHES = new long[4096];
    /** The resources of the messages with a key. */
    private static final Slots<String> SENT = new Slots<>();
    private static final ThreadLocal<Running> RUNNING = new ThreadLocal<>();
    private static int next;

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
        return call != null && (call.op().equals("try") || call.op().equals("action") && !GuardEntry.isDelivery(call)) ? call
                : null;
    }

    public static synchronized void add(String xid, String url, String key) {
        HASHES[next] = hash(xid, url);
        HASHES[next + 1] = hash(xid, Objects.requireNonNullElse(key, url));
        next = (next + 2) % HASHES.length;
    }

    /** Records a message. Returns whether its transaction has sent the previous one with this URL and key at another resource. */
    public static boolean switchesResource(String xid, String url, String key, String resource) {
        String previous = SENT.swap(xid, url + " " + key, resource);
        return previous != null && !previous.equals(resource);
    }

    /** Whether the thread undoes a transaction that has had a message with this URL or key. */
    public static boolean isUndoing(String url, String key) {
        Call call = RUNNING.get() == null ? null : RUNNING.get().call;
        if (call == null || !call.op().equals("compensate") && !call.op().equals("cancel")) {
            return false;
        }
        long ofUrl = hash(call.xid(), url);
        long ofKey = hash(call.xid(), Objects.requireNonNullElse(key, url));
        synchronized (WaitingMessages.class) {
            return Arrays.stream(HASHES).anyMatch(hash -> hash == ofUrl || hash == ofKey);
        }
    }
}
