package assent.jta.internal.engine;

import assent.client.AssentException;
import assent.client.internal.OwnSql;
import assent.client.internal.RollbackWarnings;
import assent.client.internal.Warnings;
import assent.client.internal.XaTransaction;
import assent.client.internal.jdbc.Jdbc;
import assent.client.internal.jdbc.SqlText;
import assent.client.internal.jdbc.StatementWatch;
import assent.jta.internal.JtaSupport;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.sql.Catalog;
import assent.jta.internal.sql.Fence;
import assent.jta.internal.sql.Savepoints;
import assent.jta.internal.sql.ServerSession;
import assent.jta.internal.sql.VoteQueries;
import assent.jta.internal.sql.VoteQueries.Vote;
import assent.jta.internal.sql.WriteWatch;
import io.agroal.pool.ConnectionHandler;
import io.agroal.pool.wrapper.ConnectionWrapper;
import jakarta.transaction.SystemException;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;
import javax.sql.XADataSource;
import javax.transaction.xa.XAException;

/** Makes branches of the connections of one {@link PoolDataSource}, one connection per transaction. */
public final class Pool {
    private static final Map<Integer, String> ISOLATIONS = Map.of(
            Connection.TRANSACTION_READ_UNCOMMITTED, "read uncommitted", Connection.TRANSACTION_READ_COMMITTED, "read committed",
            Connection.TRANSACTION_REPEATABLE_READ, "repeatable read", Connection.TRANSACTION_SERIALIZABLE, "serializable");
    /** MariaDB refuses a commit and a rollback with the same error. These statements may have attempted the latter. */
    private static final Pattern MAY_ROLL_BACK = Pattern.compile("(?i)\\b(?:rollback|call|execute)\\b");
    private static final String REFUSED_IN_BRANCH = "a statement that would commit cannot run in a global transaction. The "
            + "server refuses DDL, TRUNCATE, LOCK TABLES, BEGIN, COMMIT and ROLLBACK, also those of a procedure. Use DELETE "
            + "instead of TRUNCATE, and run DDL outside the transaction";
    private static final String AFTER_DEADLOCK = "a deadlock has rolled back the entire branch, so the server refuses its "
            + "further statements. Repeat the entire transaction";

    public final TransactionEngine jta;
    public final Resource resource;
    public final Catalog catalog;
    /** Those that are in use. */
    final Set<Lease> leases = ConcurrentHashMap.newKeySet();
    private final XADataSource target;
    private final VoteQueries voteQueries;
    private final AtomicBoolean warnedOfDriver = new AtomicBoolean();

    Pool(TransactionEngine jta, Resource resource, XADataSource target) {
        this.jta = jta;
        this.resource = resource;
        this.target = target;
        this.voteQueries = new VoteQueries(resource);
        this.catalog = new Catalog(target);
    }

    public static boolean isIsolationLevel(int level) {
        return ISOLATIONS.containsKey(level);
    }

    /** Takes the connection. It returns to the pool when the branch ends, or at once after an error. */
    Lease enlist(GlobalTransaction transaction, ConnectionWrapper connection) throws SQLException {
        Lease lease = new Lease(transaction, connection.getHandler());
        try {
            lease.start(connection);
            return lease;
        } catch (SQLException | SystemException | RuntimeException e) {
            lease.release(false);
            throw e instanceof SQLException sql ? sql : new SQLException(e.getMessage(), e);
        } catch (Error e) {
            lease.release(false);
            throw e;
        }
    }

    Lease findLease(GlobalTransaction transaction) {
        return transaction == null ? null : transaction.completion.findLease(resource);
    }

    /** Closes a connection before Agroal restores auto-commit, which would commit what is still open. */
    void discard(ConnectionHandler handler) {
        handler.setFlushOnly();
        runQuietly(() -> handler.rawConnection().abort(Runnable::run));
        runQuietly(() -> handler.transactionBeforeCompletion(false));
        runQuietly(handler.rawConnection()::close);
    }

    private void runQuietly(AutoCloseable step) {
        try {
            step.close();
        } catch (Exception e) {
            JtaSupport.LOG.log(Level.DEBUG, "Ignored on a connection of " + resource.name, e);
        }
    }

    /** A connection for the duration of one branch. */
    public final class Lease {
        public final GlobalTransaction transaction;
        public final Session session;
        /** Null unless the branch is at MariaDB or MySQL. */
        final WriteWatch writeWatch;
        public final TableWatch tables;
        public final VoteQueries.Ballot ballot;
        Savepoints savepoints;
        /** After the vote: whether the server has counted a write that no statement shows. */
        boolean hasHiddenWrite;
        /** The application's statements have ended, and any further ones are this library's. */
        boolean voting;
        private final ConnectionHandler handler;
        private final Connection connection;
        private final Fence fence;
        private Branch branch;
        private boolean hasLostDeadlock;
        private boolean lacksFence;
        /** PostgreSQL: the application has had the driver's objects. The session forgets that when it is released. */
        private boolean exposed;
        private volatile SQLException deadlock;
        private volatile boolean released;

        private Lease(GlobalTransaction transaction, ConnectionHandler handler) {
            this.transaction = transaction;
            this.handler = handler;
            this.connection = handler.rawConnection();
            this.session = Session.of(connection);
            this.fence = new Fence(session);
            this.ballot = voteQueries.createBallot(session, connection, fence);
            this.writeWatch = session.isMysql() ? new WriteWatch(session) : null;
            this.tables = new TableWatch(this);
        }

        private void start(ConnectionWrapper borrowed) throws SQLException, SystemException {
            Integer isolation = transaction.isolation();
            if (isolation != null && !session.isPostgresql()) {
                borrowed.setTransactionIsolation(isolation);
            }
            handler.transactionStart();
            borrowed.close(); // an enlisted connection stays out of the pool
            handler.transactionCheckCallback(() -> jta.currentTransaction() == transaction);
            session.join(this);
            leases.add(this);
            branch = transaction.enlist(resource, handler.getXaResource(), this);
            savepoints = new Savepoints(session, transaction.completion.xid, branch.id.bqual());
            if (isolation != null && session.isPostgresql()) {
                session.executeWithoutSavepoint(composeIsolationSql(isolation));
            }
        }

        /** A handle for the application. Closing it does not end the branch. */
        synchronized Connection open() throws SQLException {
            if (released) {
                throw new SQLException("the transaction has timed out, and has lost its connection to " + resource.name);
            }
            return handler.connectionWrapper();
        }

        /** Call it before the application runs {@code sql}, which is null if it is unknown. */
        void protect(String sql) throws SQLException {
            if (session.isPostgresql() && !voting) {
                fence.declareBefore(sql);
            }
        }

        /** Makes {@link #serverId} known, if it may hold locks. */
        void identifySession() {
            try {
                if (lacksFence && !released) {
                    protect(null);
                }
            } catch (SQLException e) { // the transaction is aborted, which its vote reports
                JtaSupport.LOG.log(Level.DEBUG, "Cannot identify a session of " + resource.name, e);
            }
        }

        public Pool pool() {
            return Pool.this;
        }

        /** The application gets one of the driver's objects. */
        void noteExposure() throws SQLException {
            protect(null);
            savepoints.noteStatement(null);
            exposed = session.isPostgresql();
        }

        /** PostgreSQL: the fence takes the snapshot, also for a guard row or for one of the driver's objects. */
        public boolean hasFence() {
            return fence.backend() != 0;
        }

        /** The fence, if this prepared statement is to declare it; otherwise null. */
        Fence findCarriedFence() {
            return session.isPostgresql() && !voting && fence.isCarried() ? fence : null;
        }

        Object execute(String sql, Statement statement, ServerSession.Execution<Object, Throwable> execution) throws Throwable {
            Completion completion = transaction.completion;
            GlobalTransaction request = jta.findSuspendedRequest(transaction);
            boolean mayDeadlock = request != null || completion.spansServices()
                    || transaction.step() != null && transaction.step().caller() != null;
            if (mayDeadlock || !SqlText.of(sql).isPlain) {
                protect(sql);
            } else { // a plain statement cannot commit, so the fence can wait
                lacksFence = true;
            }
            LockWatch watch = mayDeadlock && OwnSql.find() != OwnSql.GUARD && (session.isPostgresql() || session.isMysql())
                    ? new LockWatch(jta, target, this, request) : null;
            try (watch) {
                if (writeWatch != null && !branch.id.isLocal() && completion.nested) {
                    writeWatch.noteStatement(sql);
                } else if (writeWatch != null
                        && (branch.id.isLocal() && (needsReadOnlyVote() || savepoints.mayExist()) || mayHideOnlyWrite(sql))) {
                    writeWatch.startCounting();
                }
                Object result = execution.run();
                boolean hasCount = Boolean.FALSE.equals(result) && Jdbc.startsWithWrite(sql) && sql.indexOf(';') < 0;
                noteStatement(sql, hasCount ? (Object) statement.getUpdateCount() : result);
                if (writeWatch != null) {
                    writeWatch.noteResult(sql, result);
                }
                return result;
            } catch (SQLException e) {
                noteStatement(sql, null);
                if (Fence.hasCaused(e)) { // further statements would begin a transaction without a fence
                    SQLException refusal = fail(new SQLException(Session.ONLY_MANAGER + ": remove COMMIT from the script. The "
                            + "transaction can only roll back", Fence.INVALID_TERMINATION, e));
                    release(false);
                    throw refusal;
                }
                hasLostDeadlock |= session.isMysql() && "40001".equals(e.getSQLState());
                if (session.isMysql() && "XAE07".equals(e.getSQLState())) {
                    SQLException refusal = explainRefusal(e);
                    throw sql == null || MAY_ROLL_BACK.matcher(sql).find() ? fail(refusal) : refusal;
                }
                throw deadlock != null ? deadlock : e;
            }
        }

        /** Logs and handlers often omit a suppressed exception. The error keeps its class, by which frameworks translate it. */
        private SQLException explainRefusal(SQLException error) {
            String reason = hasLostDeadlock ? AFTER_DEADLOCK : REFUSED_IN_BRANCH;
            SQLException explained;
            try {
                explained = error.getClass().getConstructor(String.class, String.class, int.class)
                        .newInstance(error.getMessage() + ": " + reason, error.getSQLState(), error.getErrorCode());
            } catch (ReflectiveOperationException e) { // that of a batch
                explained = error;
            }
            explained.addSuppressed(new SQLException(reason));
            return explained;
        }

        private void noteStatement(String sql, Object result) throws SQLException {
            if (!voting && OwnSql.find() != OwnSql.GUARD) {
                tables.noteStatement(sql, result);
            }
        }

        /** Whether the transaction could commit only if this branch, which cannot be prepared, has not written. */
        private boolean needsReadOnlyVote() {
            Completion completion = transaction.completion;
            return completion.spansServices() || transaction.step() != null && completion.branches.get(0) != branch;
        }

        /** An only writer that the cluster knows must prepare, so the server counts what its queries write. */
        private boolean mayHideOnlyWrite(String sql) {
            return transaction.cluster().isKnown() && !voting && !transaction.completion.spansServices()
                    && !tables.hasChangedRows() && !Jdbc.startsWithWrite(sql) && !StatementWatch.needsNeighbour(sql);
        }

        /** Makes the transaction rollback-only, because the application may catch the exception that this returns. */
        SQLException fail(SQLException cause) {
            transaction.markForRollback(cause);
            return cause;
        }

        /** Agroal only says that a connection or statement is closed. */
        SQLException explainClosure(SQLException error) {
            return !released || !transaction.isExpired() || error.getSQLState() != null ? error : new SQLException(
                    error.getMessage() + ", because its transaction has timed out", null, error.getErrorCode(), error);
        }

        /** The application wants its work undone, so that work must never commit. */
        SQLException refuseRollback() {
            return fail(new SQLException(Session.ONLY_MANAGER + ". After this attempt to roll back at " + resource.name
                    + ", the transaction can only roll back", Fence.INVALID_TERMINATION));
        }

        /** A step or a request takes effect, whatever becomes of the savepoints that the branch has now. */
        void markCall(Savepoints.Crossing kind) {
            if (released || !savepoints.mayExist()) {
                return;
            }
            try {
                if (writeWatch == null) {
                    savepoints.mark(kind);
                } else {
                    writeWatch.runUncounted(() -> savepoints.mark(kind));
                }
            } catch (SQLException e) {
                fail(e);
            }
        }

        private void checkSavepoints() throws SQLException {
            Savepoints.Crossing crossing = savepoints.finish();
            if (crossing == Savepoints.Crossing.NONE) {
                return;
            }
            String call = crossing == Savepoints.Crossing.STEP ? "step" : "request to another service";
            throw new AssentException("CONFLICT", "a rollback to a savepoint at " + resource.name + " cannot undo the " + call
                    + " that followed that savepoint. Move the " + call + " out of the savepoint", null);
        }

        /** From another thread: the running statement waits for a lock that is held until the transaction has ended. */
        void endDeadlock(String cause, GlobalTransaction request) {
            String reason = "deadlock at " + resource.name + ": " + cause;
            deadlock = new SQLException(reason, "40000");
            transaction.recordDeadlock(new AssentException("CONFLICT", reason, null));
            if (request != null) { // its response names the cause
                request.recordDeadlock(transaction.deadlock());
            }
            interrupt();
        }

        /** The number by which the server's lists of locks name this session. */
        long serverId() {
            return session.isPostgresql() ? fence.backend() : session.connectionId();
        }

        /** Drivers set the level of the session's next transaction, so a branch that has done nothing starts again. */
        void changeIsolation(int level) throws SQLException {
            if (session.isPostgresql()) {
                session.executeWithoutSavepoint(composeIsolationSql(level));
            } else if (level != session.driver.getTransactionIsolation()) {
                if (session.isUsed()) {
                    throw new SQLException("the isolation level must be set before the first statement at " + resource.name,
                            "25001");
                }
                try {
                    branch.abandon();
                    session.driver.setTransactionIsolation(level);
                    branch.start();
                } catch (XAException | SQLException | RuntimeException e) {
                    release(false); // the commit then fails
                    throw new SQLException("cannot change the isolation level of " + branch, e);
                }
            }
        }

        /** Whether the library knows the database's SQL. */
        public boolean isKnownProduct() {
            return session.isPostgresql() || session.isMysql();
        }

        /** Call it right after a successful rollback. */
        boolean hasKeptChanges() {
            return !released && session.isMysql() && session.isUsed() && RollbackWarnings.hasKeptChanges(session.driver);
        }

        XaTransaction identifyTransaction() {
            return new XaTransaction(transaction.completion.xid, transaction.step() == null
                    ? null : transaction.step().owner());
        }

        /** After it has voted as a reader. */
        boolean mayHaveWrittenUnseen() {
            return writeWatch != null && writeWatch.hasUncountedStatement();
        }

        /** Only PostgreSQL tells cheaply whether a transaction wrote. */
        boolean countsAsWriter() {
            return !session.isPostgresql();
        }

        /**
         * The question also fails after an error that the application caught, where pgjdbc would report a successful
         * prepare or commit of nothing. With {@code guard}, a writer may write its guard row in the same round trip.
         */
        Vote vote(boolean guard, String xid, String name) throws SQLException {
            Vote vote = determineVote(guard, xid, name);
            if (vote == Vote.READ && transaction.completion.nested && !branch.id.isLocal() && tables.holdsExplicitLock()) {
                vote = Vote.WROTE; // a prepared branch keeps the lock until the caller's end
            }
            tables.noteVote(vote);
            return vote;
        }

        private Vote determineVote(boolean guard, String xid, String name) throws SQLException {
            if (released) {
                throw new SQLException("the connection to " + resource.name + " has been closed");
            }
            handler.transactionBeforeCompletion(true);
            voting = true;
            if (session.hasUnsentBatch()) {
                throw new SQLException("a batch of statements at " + resource.name + " was never executed, so the commit lacks "
                        + "it. A StatelessSession loses its batch if it is closed before the commit, and MyBatis if it writes "
                        + "during it", "25000");
            }
            boolean onlyRead = writeWatch != null && branch.id.isLocal() && needsReadOnlyVote() && writeWatch.hasOnlyRead();
            checkSavepoints();
            if (!onlyRead && transaction.completion.nested && session.isMysql() && tables.hasIrreversibleChanges()) {
                String reason = "a table at " + resource.name + " has no transactions, so no rollback undoes its changes";
                Warnings.JTA.logOnce("In a joined request, {0}. Use InnoDB", reason);
                transaction.children().recordOutsideWrite(reason);
            }
            if (countsAsWriter()) {
                hasHiddenWrite = writeWatch != null && transaction.cluster().isKnown() && !transaction.completion.spansServices()
                        && !tables.hasChangedRows() && writeWatch.hasCountedWrite();
                return onlyRead ? Vote.READ : Vote.WROTE;
            }
            if (transaction.completion.branches.size() == 1 && !transaction.completion.spansServices()) {
                ballot.askOnlyBranch(transaction.cluster().isKnown());
                return Vote.WROTE; // it commits in one phase even if it only read
            }
            return ballot.ask(guard, xid, name);
        }

        /** Before a rollback: whether the application has ended the local transaction, and so may have committed work. */
        boolean wasEndedByApplication() {
            String removal = released || !session.isOpaque() ? "" : fence.takeRemoval();
            boolean known = !released;
            try {
                if (!removal.isEmpty()) {
                    session.execute(removal);
                }
            } catch (SQLException e) {
                known = fence.detectLoss(e);
            } catch (RuntimeException e) {
                known = false;
            }
            if (!known && exposed && !warnedOfDriver.getAndSet(true)) {
                JtaSupport.LOG.log(Level.WARNING, "Transaction {0} is rolled back, but it has used an unwrapped connection at "
                        + "{1}. If that has run a ROLLBACK in SQL, later statements may have been committed", transaction,
                        resource.name);
            }
            return fence.isLost();
        }

        boolean isReleased() {
            return released;
        }

        boolean isValid() {
            try {
                return connection.isValid(5);
            } catch (SQLException e) {
                return false;
            }
        }

        /** From another thread: ends the running statement and the session, which releases the locks. */
        synchronized void interrupt() {
            if (!released) {
                session.cancel();
                release(false);
            }
        }

        /** From another thread. A step that is busy elsewhere keeps its guard row locked, so that its compensation waits. */
        synchronized void stopStatements() {
            if (!released && session.refuseStatements()) {
                interrupt();
            }
        }

        synchronized void release(boolean reusable) {
            if (released) {
                return;
            }
            released = true;
            leases.remove(this);
            if (!reusable) {
                discard(handler);
            }
            runQuietly(handler::transactionEnd);
        }

        private String composeIsolationSql(int level) throws SQLException {
            if (!isIsolationLevel(level)) {
                throw new SQLException("there is no isolation level " + level);
            }
            return "set transaction isolation level " + ISOLATIONS.get(level);
        }
    }
}
