package assent.client.internal;

import assent.client.Call;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.UUID;

/** Not part of the API. The guarded call for whose global transaction the thread's outbox messages wait. */
public final class WaitingMessages {
    private static final ThreadLocal<Running> RUNNING = new ThreadLocal<>();
    private static final String SENT = "!sent";
    private static final String UNDO = "!undo:";
    private static final int HAS_SENT = 2;
    private static final int HAS_NOT_SENT = 4;
    private static final int BRANCH_LENGTH_MAX = 128;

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

    private static Call findCall(Connection connection) {
        return RUNNING.get() == null || RUNNING.get().connection != connection ? null : RUNNING.get().call;
    }

    /** Records in the guard's table that a message waits for the call's transaction. */
    public static void recordMessage(Connection connection, Call call, boolean isPostgresql) throws SQLException {
        putSentRow(connection, call, HAS_SENT, isPostgresql);
    }

    private static void putSentRow(Connection connection, Call call, int state, boolean isPostgresql) throws SQLException {
        OwnSql.OTHER.run(() -> Queries.change(connection, "insert into assent_branch (xid, branch, state, token) values (?, ?, "
                + state + ", 0) " + (isPostgresql ? "on conflict do nothing" : "on duplicate key update calls = calls + 1"),
                call.xid(), nameSentRow(call)));
    }

    /** The connection's call, if that cancels a try or step whose messages the rollback deletes; or null. */
    public static Call findCancelOfSender(Connection connection, boolean isPostgresql) throws SQLException {
        Call call = findCall(connection);
        if (call == null || !call.op().equals("cancel")) {
            return null;
        }
        // A plain read would take the snapshot, and a locking read of a missing row would block other branches.
        putSentRow(connection, call, HAS_NOT_SENT, isPostgresql);
        return OwnSql.OTHER.run(() -> Queries.findRow(connection, "select 1 from assent_branch where xid = ? and branch = ? "
                + "and state = " + HAS_SENT + " for update", call.xid(), nameSentRow(call))) != null ? call : null;
    }

    /** The {@code parent_branch} of that call's rows, which the leader may discard with those of the try or step. */
    public static String nameUndo(Call cancel) {
        int[] name = (UNDO + cancel.branch()).codePoints().limit(BRANCH_LENGTH_MAX).toArray();
        return new String(name, 0, name.length);
    }

    private static String nameSentRow(Call call) {
        byte[] branch = call.branch().getBytes(StandardCharsets.UTF_8);
        return (branch.length + SENT.length() > BRANCH_LENGTH_MAX ? UUID.nameUUIDFromBytes(branch) : call.branch()) + SENT;
    }

    /** Or null. A confirm or a compensation follows the decision, and a broker's message has no transaction. */
    public static Call findUndecidedCall(Connection connection) {
        Call call = findCall(connection);
        return call != null && (call.op().equals("try") || call.op().equals("action") && !call.isDelivery()) ? call
                : null;
    }
}
