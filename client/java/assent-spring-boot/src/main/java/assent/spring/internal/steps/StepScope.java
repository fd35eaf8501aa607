package assent.spring.internal.steps;

import assent.client.Call;
import assent.client.StepRow;
import assent.client.internal.GuardScope;
import assent.client.internal.OwnSql;
import assent.client.internal.Queries;
import assent.client.internal.WaitingMessages;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.Engine;
import assent.client.internal.global.StepTransactions;
import assent.client.internal.jdbc.ServerWrites;
import assent.spring.internal.Mappers;
import assent.spring.internal.jpa.EntityChecks;
import assent.spring.internal.pools.SparePools;
import assent.spring.internal.proxies.PlainCalls;
import assent.spring.steps.CurrentStep;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import java.util.Objects;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.CannotGetJdbcConnectionException;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.support.SQLExceptionSubclassTranslator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** The local transactions in which steps and their callbacks commit with their guard rows. */
public final class StepScope {
    /** What {@link CurrentStep#get} returns. */
    public static final ThreadLocal<CurrentStep> CURRENT = new ThreadLocal<>();
    private static final SQLExceptionSubclassTranslator TRANSLATOR = new SQLExceptionSubclassTranslator();

    private final Engine engine;
    private final StepTransactions transactions;
    /** Exactly one of these two is null. */
    private final PlatformTransactionManager jtaManager;
    private final LocalEngine local;
    private final StepDatabases databases;
    private final EntityChecks entities;

    /** This is the first step in a tenant's schema. It has been neither registered nor run. */
    private static final class MissingTable extends CannotGetJdbcConnectionException {
        MissingTable(SQLException cause) {
            super("the step's connection has no table assent_branch", cause);
        }
    }

    StepScope(Engine engine, StepTransactions transactions, StepDatabases databases, EntityChecks entities,
            PlatformTransactionManager jtaManager) {
        this.engine = engine;
        this.databases = databases;
        this.entities = entities;
        this.transactions = transactions;
        this.jtaManager = jtaManager;
        this.local = engine instanceof LocalEngine own ? own : null;
    }

    /** Runs the work in a new transaction, which commits unless the work throws. {@code attempt} is null without a caller. */
    public Object runStep(BoundStep step, StepTransactions.Attempt attempt, int isolation, ServerWrites.Execution work)
            throws Throwable {
        try {
            return run(step.dataSource, attempt, isolation, false, work);
        } catch (MissingTable e) {
            databases.prepareDatabase(step, true);
            return run(step.dataSource, attempt, isolation, false, work);
        }
    }

    /** One attempt of {@link #runStep}, or of a callback. */
    Object run(DataSource source, StepTransactions.Attempt attempt, int isolation, boolean isCallback,
            ServerWrites.Execution work) throws Throwable {
        PlatformTransactionManager manager = local == null ? jtaManager : local.findManager(source);
        DefaultTransactionDefinition definition = new DefaultTransactionDefinition();
        definition.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        definition.setIsolationLevel(isolation);
        definition.setTimeout(attempt == null ? TransactionDefinition.TIMEOUT_DEFAULT : attempt.countRemainingSeconds());
        CurrentStep enclosing = CURRENT.get();
        WaitingMessages.Running waiting = WaitingMessages.swapCall(null);
        int level = SparePools.selectLevel(databases.findSpareLevel());
        try (EntityChecks.Separation separation = entities.separate(attempt != null)) {
            TransactionStatus status = isCallback ? PlainCalls.skip(() -> manager.getTransaction(definition))
                    : manager.getTransaction(definition);
            Object result;
            try {
                if (local != null) {
                    local.beginStep();
                }
                SparePools.selectLevel(level);
                transactions.enter(attempt);
                separation.enterTransaction();
                result = work.run();
            } catch (Throwable e) {
                rollBack(manager, status, e);
                throw e;
            }
            BaseTransaction own = engine.activeTransaction();
            try {
                manager.commit(status);
            } catch (RuntimeException e) {
                boolean hasCommitted = own != null && own.mayHaveCommitted();
                throw !isCallback || e instanceof TransactionException || !hasCommitted ? e : new IllegalStateException(
                        "an afterCommit callback has failed after the work had committed, so the repetition skips this and later "
                        + "callbacks. Do their work by hand, and send such work through the outbox", e);
            }
            Mappers.clearCaches();
            separation.updateResults();
            return result;
        } finally {
            CURRENT.set(enclosing);
            SparePools.selectLevel(level);
            WaitingMessages.swapCall(waiting);
        }
    }

    /** Runs a callback in a new transaction that decides its own steps and requests, like one of the application. */
    public <T> T runAsCaller(DataSource source, Supplier<T> work) {
        TransactionTemplate template = new TransactionTemplate(local.findManager(source));
        template.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        CurrentStep enclosing = CURRENT.get();
        WaitingMessages.Running waiting = WaitingMessages.swapCall(null);
        try {
            return template.execute(status -> work.get());
        } finally {
            CURRENT.set(enclosing);
            WaitingMessages.swapCall(waiting);
        }
    }

    /** The name of a step's branch is random, so its guard row needs no scope. */
    Call describeCall(String xid, String branch, String op) {
        return Call.of(Map.of("Assent-Namespace", engine.client().namespace(), "Assent-Xid", xid, "Assent-Branch", branch,
                "Assent-Op", op)::get);
    }

    /** Writes the guard row, as the first work of {@link #run}. Only a pool of assent notices if its transaction ends early. */
    public StepRow enterGuard(DataSource source, String xid, String branch, String op, boolean isInCall) {
        Call call = describeCall(xid, branch, op);
        Connection connection = DataSourceUtils.getConnection(source);
        try {
            connection.getMetaData(); // a lazy proxy reports auto-commit until it has its connection
            WaitingMessages.swapCall(new WaitingMessages.Running(call, connection, isInCall));
            StepRow row = StepRow.enter(connection, call, local == null);
            if (local != null) {
                GuardScope.open(connection); // a write through any other connection is refused from now on
                local.finishWith(row);
            }
            return row;
        } catch (SQLException e) {
            throw translate(e);
        } finally {
            DataSourceUtils.releaseConnection(connection, source);
        }
    }

    /** Within {@link #run}: the schema of the table that its guard rows go to. */
    static String locateTable(BoundStep step) {
        Connection connection = DataSourceUtils.getConnection(step.dataSource);
        try {
            String sql = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL")
                    ? "select (pg_identify_object('pg_class'::regclass, cast(cast(? as text) as regclass), 0)).schema"
                    : "select database(), ?, (select 1 from assent_branch where 1 = 0)";
            return OwnSql.GUARD.run(() -> Queries.findRow(connection, sql, "assent_branch")).get(0);
        } catch (SQLException e) {
            throw StepDatabases.isMissingTable(e) ? new MissingTable(e) : translate(e);
        } finally {
            DataSourceUtils.releaseConnection(connection, step.dataSource);
        }
    }

    /** Runs the library's own statements, and throws what Spring would for their errors. */
    public static <T> T translate(OwnSql.Work<T> statements) {
        try {
            return statements.run();
        } catch (SQLException e) {
            throw translate(e);
        }
    }

    public static DataAccessException translate(SQLException e) {
        return Objects.requireNonNullElseGet(TRANSLATOR.translate("the guard", null, e),
                () -> new UncategorizedSQLException("the guard", null, e));
    }

    /** A rollback fails only if the application has ended the transaction by itself, and so may have committed work. */
    private static void rollBack(PlatformTransactionManager manager, TransactionStatus status, Throwable cause) {
        try {
            manager.rollback(status);
        } catch (RuntimeException e) {
            e.addSuppressed(cause);
            throw e;
        }
    }
}
