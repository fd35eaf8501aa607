package assent.jta.internal.sql;

import assent.client.internal.Queries;
import assent.client.internal.jdbc.ServerWrites;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.Resource;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;

/** Asks the server of one pool whether a branch has written, and collects the evidence that the leader needs to finish it. */
public final class VoteQueries {
    /** What a branch has done. */
    public enum Vote { WROTE, READ, READ_SERIALIZABLE }

    /** A write to a foreign table gets no transaction id; only its lock shows it. */
    private static final String WROTE_FOREIGN = "case when pg_current_xact_id_if_assigned() is null "
            + "and exists (select from pg_catalog.pg_foreign_table) then exists (select from pg_catalog.pg_locks "
            + "join pg_catalog.pg_foreign_table on ftrelid = relation where pid = pg_backend_pid() "
            + "and mode not in ('AccessShareLock', 'RowShareLock')) end";
    private static final String SETTINGS = "select current_setting('search_path'), current_setting('role')";
    private static final String VOTE = SETTINGS + ", pg_current_xact_id_if_assigned()::text, "
            + "current_setting('transaction_isolation'), " + WROTE_FOREIGN + ", current_user, current_database()";
    private static final String NEW_ID = "select pg_current_xact_id()::text where not pg_is_in_recovery()";
    /** Deferred constraints may wait for locks, which the timeout can end only before the commit. */
    private static final String CHECK_CONSTRAINTS = "set constraints all immediate; ";
    /** A read-only transaction refuses the insert although it has no rows; the savepoint keeps that transaction alive. */
    private static final String GUARDED_VOTE = "savepoint assent_vote; with guard as (insert into %s"
            + " (xid, branch, state, token) select ?, ?, 1, 0 where pg_current_xact_id_if_assigned() is not null) ";
    private static final String NO_PRIVILEGE = "42501";
    /** MariaDB and MySQL: no such table, no privilege on it. */
    private static final Set<Integer> NO_GUARD_TABLE = Set.of(1146, 1142);
    private static final String NO_GUARD_ROWS = "The pool of {0} cannot write to assent_branch, so a commit that the leader "
            + "finishes may end as UNVERIFIED. Run `assentctl resource test {0}`, and grant INSERT on that table";

    private final Resource resource;
    private final RoleCheck roleCheck;
    private final IdentityCheck identityCheck;
    private final GuardTables guardTables = new GuardTables();
    private final AtomicBoolean hasWarned = new AtomicBoolean();
    /** Each refusal of {@link #GUARDED_VOTE} is an error in the database's log, so a pool causes only the first. */
    private volatile boolean metRefusal;

    public VoteQueries(Resource resource) {
        this.resource = resource;
        this.identityCheck = new IdentityCheck(resource);
        this.roleCheck = new RoleCheck(resource);
    }

    public Ballot createBallot(ServerSession session, Connection connection, Fence fence) {
        return new Ballot(session, connection, fence);
    }

    /** The queries and results of one branch. */
    public final class Ballot {
        /** The payload from which the leader learns how a branch ended that its database no longer knows. */
        public final Map<String, String> evidence = new HashMap<>();
        private final ServerSession session;
        private final Connection connection;
        private final Fence fence;
        private String role;
        private String database;

        private Ballot(ServerSession session, Connection connection, Fence fence) {
            this.session = session;
            this.connection = connection;
            this.fence = fence;
        }

        /** PostgreSQL: for the only branch of a transaction. */
        public void askOnlyBranch(boolean needsEvidence) throws SQLException {
            try (PreparedStatement statement = prepareVote(needsEvidence ? VOTE : SETTINGS)) {
                if (!needsEvidence) {
                    runVote(statement);
                } else {
                    completeEvidence(readVote(statement));
                }
            }
        }

        /** A branch that has written only to foreign tables has no id yet. */
        private Vote completeEvidence(Vote vote) throws SQLException {
            if (vote == Vote.WROTE && evidence.isEmpty()) {
                session.listRows(NEW_ID).forEach(row -> evidence.put("transaction", row.get(0)));
            }
            return vote;
        }

        /** PostgreSQL: for one of several. With {@code guard}, a writer may write its guard row in the same round trip. */
        public Vote ask(boolean guard, String xid, String name) throws SQLException {
            String table = guard && !metRefusal ? guardTables.find(session, connection, role) : null;
            if (table != null) {
                try (PreparedStatement statement = prepareVote(GUARDED_VOTE.formatted(table) + VOTE)) {
                    Vote vote = readVote(Queries.bind(statement, xid, name));
                    if (evidence.containsKey("transaction")) {
                        evidence.put("guard", GuardTables.nameForLeader(session, table));
                    }
                    return completeEvidence(vote);
                } catch (SQLException e) {
                    if (!ServerWrites.READ_ONLY_TRANSACTION.equals(e.getSQLState()) && !NO_PRIVILEGE.equals(e.getSQLState())) {
                        guardTables.expire();
                        throw e;
                    }
                    metRefusal = true;
                    guardTables.expire();
                    undoGuardedVote();
                }
            }
            try (PreparedStatement statement = prepareVote(VOTE)) {
                return completeEvidence(readVote(statement));
            }
        }

        private void undoGuardedVote() {
            try {
                session.execute("rollback to savepoint assent_vote");
            } catch (SQLException | RuntimeException e) { // pgjdbc's autosave may have done it; otherwise the vote fails
                JtaSupport.LOG.log(Level.DEBUG, "Ignored on a connection of " + resource.name, e);
            }
        }

        /** After the vote: throws unless the cluster could finish this branch if the process died. */
        public void verifyDatabase() throws SQLException {
            if (session.isPostgresql()) {
                roleCheck.verify(resource.registration(), connection, role, database);
            } else if (session.isMysql()) {
                identityCheck.verify(resource.registration(), connection, session.initialCatalog());
            }
        }

        /** The row commits with the branch, and so proves its outcome to the leader even after a failover. */
        public void writeGuardRow(String xid, String name) throws SQLException {
            String table = evidence.containsKey("guard") ? null : guardTables.find(session, connection, role);
            if (table == null) {
                return;
            }
            try {
                Queries.change(connection, "insert into " + table + " (xid, branch, state, token) values (?, ?, 1, 0)", xid,
                        name);
                evidence.put("guard", GuardTables.nameForLeader(session, table));
            } catch (SQLException e) {
                if (session.isPostgresql() || !NO_GUARD_TABLE.contains(e.getErrorCode())) {
                    guardTables.expire();
                    throw e;
                }
                guardTables.recordAbsence();
                if (!hasWarned.getAndSet(true)) {
                    JtaSupport.LOG.log(Level.WARNING, NO_GUARD_ROWS, resource.name);
                }
            }
        }

        private PreparedStatement prepareVote(String sql) throws SQLException {
            return session.driver.prepareStatement(fence.takeRemoval() + CHECK_CONSTRAINTS + sql);
        }

        private ResultSet runVote(PreparedStatement statement) throws SQLException {
            try {
                session.run(statement, statement::execute);
            } catch (SQLException e) {
                throw !fence.detectLoss(e) ? e : new SQLException("the application has ended the local transaction at "
                        + resource.name, Fence.INVALID_TERMINATION, e);
            }
            ResultSet row = Fence.findRows(statement);
            row.next();
            session.recordSettings(row.getString(1), row.getString(2));
            return row;
        }

        private Vote readVote(PreparedStatement statement) throws SQLException {
            ResultSet row = runVote(statement);
            role = row.getString(6);
            database = row.getString(7);
            if (row.getString(3) != null) {
                evidence.put("transaction", row.getString(3));
            } else if (!row.getBoolean(5)) {
                return row.getString(4).equals("serializable") ? Vote.READ_SERIALIZABLE : Vote.READ;
            }
            return Vote.WROTE;
        }
    }
}
