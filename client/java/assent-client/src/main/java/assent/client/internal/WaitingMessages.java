package assent.client.internal;

import assent.client.Call;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.UUID;

/** Not part of the API. The guarded call for whose global transaction the thread's outbox messages wait. */
public final class WaitingMessages {
    private static final ThreadLocal<Running> RUNNING = new ThreadLocal<>();
    private static final String SENT = "!sent";
    private static final String UNDO = "!undo:";
    private static final String PARK = "!park:";
    private static final String IN_CALL = "!call:";
    private static final int HAS_SENT = 2;
    private static final int HAS_SENT_IN_CALL = 3;
    private static final int HAS_NOT_SENT = 4;
    /** The token of the first marker. A step that ran on release 0.7 has 0, and no marker of its destination. */
    private static final long HAS_DESTINATIONS = 1;
    private static final Marker NOT_SENT = new Marker(HAS_NOT_SENT, 0);
    private static final int BRANCH_LENGTH_MAX = 128;

    private WaitingMessages() {
    }

    /**
     * A guarded call.
     *
     * @param connection null unless the messages on it may wait for the call's transaction
     * @param isInCall whether that transaction is the call of a process, with whose commit those messages leave
     */
    public record Running(Call call, Connection connection, boolean isInCall) {
    }

    /**
     * The columns {@code parent} and {@code parent_branch} of a compensation's message, by which the leader decides about it.
     *
     * @param needsKey whether a message without a key needs no row, because no consumer has seen what it revokes
     */
    public record Undo(String parent, String branch, boolean needsKey) {
    }

    private record Marker(int state, long token) {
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

    /** Records in the guard's table that a message of this try or step waits. Returns the {@code parent_branch} of its row. */
    public static String recordMessage(Connection connection, Call call, String url, boolean isPostgresql) throws SQLException {
        boolean isInCall = RUNNING.get().isInCall;
        putMarker(connection, call, nameSentRow(call), new Marker(isInCall ? HAS_SENT_IN_CALL : HAS_SENT, HAS_DESTINATIONS),
                isPostgresql);
        putMarker(connection, call, nameDestinationRow(call, url), new Marker(HAS_SENT, 0), isPostgresql);
        return isInCall ? limitBranch(IN_CALL + call.branch()) : call.branch();
    }

    /**
     * What becomes of a message of the connection's call. Null unless that cancels a try or step which has sent messages.
     *
     * @param isRevocation whether the program has declared that it only takes those messages back
     */
    public static Undo findUndo(Connection connection, String url, boolean isRevocation, boolean isPostgresql)
            throws SQLException {
        Call call = findCall(connection);
        Marker sent = call == null || !call.op().equals("cancel") ? NOT_SENT
                : readMarker(connection, call, nameSentRow(call), isPostgresql);
        if (sent.state == HAS_NOT_SENT) {
            return null;
        }
        boolean revokes = isRevocation || sent.token != HAS_DESTINATIONS
                || readMarker(connection, call, nameDestinationRow(call, url), isPostgresql).state == HAS_SENT;
        return new Undo(call.xid(),
                limitBranch((revokes ? UNDO : PARK) + (sent.state == HAS_SENT_IN_CALL ? IN_CALL : "") + call.branch()),
                revokes && sent.state == HAS_SENT);
    }

    private static void putMarker(Connection connection, Call call, String branch, Marker marker, boolean isPostgresql)
            throws SQLException {
        OwnSql.OTHER.run(() -> Queries.change(connection, "insert into assent_branch (xid, branch, state, token) values (?, ?, "
                + marker.state + ", " + marker.token + ") "
                + (isPostgresql ? "on conflict do nothing" : "on duplicate key update calls = calls + 1"), call.xid(), branch));
    }

    /** A plain read would take the snapshot, and a locking read of a missing row would block other branches. */
    private static Marker readMarker(Connection connection, Call call, String branch, boolean isPostgresql) throws SQLException {
        putMarker(connection, call, branch, NOT_SENT, isPostgresql);
        List<String> row = OwnSql.OTHER.run(() -> Queries.findRow(connection,
                "select state, token from assent_branch where xid = ? and branch = ? for update", call.xid(), branch));
        return new Marker(Integer.parseInt(row.get(0)), Long.parseLong(row.get(1)));
    }

    private static String limitBranch(String branch) {
        int[] name = branch.codePoints().limit(BRANCH_LENGTH_MAX).toArray();
        return new String(name, 0, name.length);
    }

    private static String nameDestinationRow(Call call, String url) {
        return "!to:" + Hmac.computeSha256((call.branch() + "\n" + url).getBytes(StandardCharsets.UTF_8)).substring(0, 32);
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
