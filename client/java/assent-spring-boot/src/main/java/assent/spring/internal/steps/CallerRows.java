package assent.spring.internal.steps;

import assent.client.Call;
import assent.client.Guard;
import assent.client.internal.OwnSql;
import assent.client.internal.Queries;
import assent.client.internal.global.CallerQuery;
import assent.spring.internal.pools.SparePools;
import assent.spring.internal.steps.LocalDecision.Proof;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.util.Assert;

/** Finds the table for each {@link CallerRow}, and answers the cluster's query for that row. */
public record CallerRows(StepRunner runner) {
    /** The member of a query's payload which says that the row has a result. */
    public static final String HAS_RESULT = "hasResult";
    private static final int STILL_RUNNING = 425;
    private static final int QUERY_ATTEMPTS = 5;
    private static final long QUERY_SECONDS = 10;

    /** The thread's state that the query needs to reach the same database. */
    public ObjectNode describeCaller() {
        ObjectNode payload = runner.json.createObject();
        runner.settings.storeContexts(payload);
        return payload;
    }

    /** The query for the decision's row. {@code payload} must be complete. */
    public CallerQuery describeQuery(LocalDecision decision, JsonNode payload) {
        return runner.transactions.describeQuery(decision.branch(),
                runner.settings.findUrl() + StepRunner.PATH + CallerQuery.NAME, payload);
    }

    /** Announces the query if the cluster can send it, and if the row's database is known without a statement. */
    void announce(LocalDecision decision, DataSource source, Connection connection, ObjectNode payload) {
        StepDatabases.Database database = runner.reachability.isReached() ? runner.databases.findPrepared(source) : null;
        if (database != null && StepScope.translate(() -> isUsual(database, source, connection))) {
            describeDatabase(payload, source, database.catalog(), database.identity());
            decision.announce(describeQuery(decision, payload));
        }
    }

    private static boolean isUsual(StepDatabases.Database database, DataSource source, Connection connection)
            throws SQLException {
        return !StepDatabases.mayBeRouted(source) && String.valueOf(connection.getCatalog()).equals(database.catalog())
                && Objects.equals(connection.getMetaData().getURL(), database.url());
    }

    public void describeDatabase(ObjectNode payload, DataSource source, String catalog, String identity) {
        payload.put("source", runner.settings.findName(source)).put("catalog", catalog).put("identity", identity);
    }

    /** Throws unless the connection has the table to which a stored query leads. */
    void requireDatabase(StepDatabases.Database database, DataSource source, Connection connection) {
        Assert.state(StepScope.translate(() -> isUsual(database, source, connection) || OwnSql.OTHER.run(() ->
                Queries.findRow(connection, "select 1 from " + database.table() + " where xid = ? and branch = 'database' and "
                        + "token = ?", StepDatabases.OWN_XID, Long.valueOf(database.identity()))) != null),
                "the call has got another database than its query would reach. Declare the tenant as a StepContext bean");
    }

    /**
     * Adds the database to the query's payload, unless that is announced: the table's qualified name then leads to it. Only a
     * data source that may be routed costs the transaction a query.
     */
    CallerRow openRow(LocalDecision decision, DataSource source, Connection connection, ObjectNode payload) {
        String xid = decision.transaction.toString();
        try {
            StepDatabases.Database database = runner.databases.prepareSource(source, false);
            boolean isUsual = decision.isAnnounced() || isUsual(database, source, connection);
            database = isUsual ? database : runner.databases.prepareTenant(source, connection, payload.path("context"));
            runner.databases.recordCluster(source, database, decision.transaction.cluster()::limitClient);
            if (!decision.isAnnounced()) {
                describeDatabase(payload, source, String.valueOf(connection.getCatalog()),
                        isUsual ? database.identity() : StepDatabases.findOrCreateIdentity(connection));
            }
            return CallerRow.open(connection, isUsual ? database.table() : StepDatabases.TABLE, xid, decision.branch(),
                    decision.transaction.countCalls());
        } catch (SQLException e) {
            throw StepScope.translate(e);
        }
    }

    /** Runs the query as the cluster would: on another thread, since it replaces the thread's contexts. */
    Proof runQuery(LocalDecision decision, JsonNode payload) {
        Call call = runner.scope.describeCall(decision.transaction.toString(), decision.branch(), "query");
        return CompletableFuture.supplyAsync(() -> {
            try {
                for (int attempt = 0; attempt < QUERY_ATTEMPTS; attempt++) {
                    int status = answerQuery(call, payload).status;
                    if (status != STILL_RUNNING) {
                        return status == 200 ? Proof.COMMITTED : Proof.ROLLED_BACK;
                    }
                }
            } catch (SQLException | RuntimeException e) {
                StepRunner.LOG.log(Level.DEBUG, "Cannot read the caller's row of " + call.xid(), e);
            }
            return Proof.NONE;
        }, task -> Thread.ofVirtual().name("assent-query").start(task)).completeOnTimeout(Proof.NONE, QUERY_SECONDS,
                TimeUnit.SECONDS).join();
    }

    /**
     * @param status 200 if the row has committed, 409 if it never will, and 425 while its transaction is running
     * @param result null unless it is the committed call of a process
     */
    public record Answer(int status, String result) {
    }

    public Answer answerQuery(Call call, JsonNode payload) throws SQLException {
        Assert.isTrue(call.op().equals("query"), "the caller has no " + call.op());
        DataSource source = runner.settings.findSource(payload.path("source").asText());
        int level = SparePools.selectLevel(1);
        try {
            runner.settings.restoreContexts(CallerQuery.NAME, payload);
            StepDatabases.createMissingTable(source);
            try (Connection connection = source.getConnection()) {
                if (String.valueOf(connection.getCatalog()).equals(payload.path("catalog").asText())
                        && StepDatabases.findOrCreateIdentity(connection).equals(payload.path("identity").asText())) {
                    // An ORM's manager might choose another schema than the one that has just been checked.
                    int status = Guard.unsigned(new SingleConnectionDataSource(connection, true)).handle("POST", "",
                            Map.of("Assent-Xid", call.xid(), "Assent-Branch", call.branch(), "Assent-Op", "query")::get,
                            new byte[0], null);
                    if (status != 200 || !payload.has(HAS_RESULT)) {
                        return new Answer(status, null);
                    }
                    if (!connection.getAutoCommit()) { // its snapshot may precede the caller's commit
                        connection.commit();
                    }
                }
                String column = payload.has(HAS_RESULT) ? "result" : "null";
                List<String> row = Queries.findRow(connection, "select " + column
                        + " from assent_branch where xid = ? and branch = ? and state = 1", call.xid(), call.branch());
                Assert.state(row != null, "the caller ran in another database than that of the service which its query has "
                        + "reached. Check assent.steps.url and the StepContext beans");
                return new Answer(200, row.getFirst());
            }
        } finally {
            SparePools.selectLevel(level);
            runner.settings.clearContexts();
        }
    }
}
