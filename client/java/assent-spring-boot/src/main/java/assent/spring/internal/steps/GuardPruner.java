package assent.spring.internal.steps;

import assent.client.AssentClient;
import assent.client.internal.Queries;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import javax.sql.DataSource;

/** Deletes the guard rows of one database that no cluster needs. spec/core-protocol.md has the rules. */
public record GuardPruner(AssentClient client, DataSource source) {
    private static final int PAGE_ROWS = 500;

    /** Does nothing if any instance has done so within the last day. */
    public void prune() throws SQLException {
        long age = StepDatabases.hasTable(source) ? claimTurn() : 0;
        if (age <= 0) {
            return;
        }
        String seconds = StepDatabases.runCommitted(source, GuardPruner::isPostgresql) ? "extract(epoch from now() - update_time)"
                : "timestampdiff(second, update_time, now())";
        String isExpired = " and state > 0 and update_time < now() - interval '" + age + "' second"
                + " and (branch not like 'consumer:%' or token > 0 and token < " + seconds + ")";
        for (String from = ""; from != null && !Thread.currentThread().isInterrupted();) {
            from = deletePage(from, isExpired);
        }
    }

    private static boolean isPostgresql(Connection connection) throws SQLException {
        return connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
    }

    /** Records which rows this cluster needs. Returns the age in seconds from which none does, or 0 if no pruning is due. */
    private long claimTurn() throws SQLException {
        String branch = StepDatabases.CLUSTER_ROW + client.clusterIdentity();
        StepDatabases.runCommitted(source, connection -> StepDatabases.findOrCreateToken(connection, branch, () -> 0));
        long neededAge = client.get("/service/prune-age").required("olderThanMs").asLong() / 1000;
        return StepDatabases.runCommitted(source, connection -> {
            // The rows are dated by the database's clock.
            String now = isPostgresql(connection) ? "cast(extract(epoch from now()) as bigint)" : "unix_timestamp()";
            if (Queries.change(connection, "update assent_branch set token = " + now + " - ?, update_time = now() where xid = ? "
                    + "and branch = ? and (token = 0 or update_time < now() - interval '1' day)", neededAge,
                    StepDatabases.OWN_XID, branch) == 0) {
                return 0L;
            }
            return Long.parseLong(Queries.findRow(connection, "select coalesce(" + now + " - nullif(min(token), 0), 0) from "
                    + "assent_branch where xid = ? and branch like ?", StepDatabases.OWN_XID,
                    StepDatabases.CLUSTER_ROW + "%").get(0));
        });
    }

    /**
     * Returns the xid at which the next page begins, or null. It reads without a lock and deletes by the primary key, because
     * MySQL would lock every row that a condition on the age examines.
     */
    private String deletePage(String from, String isExpired) throws SQLException {
        return StepDatabases.runCommitted(source, connection -> {
            List<List<String>> keys = Queries.listRows(connection, "select xid, branch from assent_branch where xid >= ?"
                    + isExpired + " order by xid, branch limit " + PAGE_ROWS, from);
            int deleted = 0;
            boolean autoCommit = connection.getAutoCommit();
            connection.setAutoCommit(false);
            try {
                for (List<String> key : keys) {
                    deleted += Queries.change(connection, "delete from assent_branch where xid = ? and branch = ?" + isExpired,
                            key.get(0), key.get(1));
                }
            } finally {
                connection.setAutoCommit(autoCommit);
            }
            return keys.size() < PAGE_ROWS || deleted == 0 ? null : keys.get(PAGE_ROWS - 1).get(0);
        });
    }
}
