package assent.jta.internal.sql;

import assent.jta.internal.GuardedThread;
import assent.jta.internal.Jdbc;
import assent.jta.internal.SqlText;
import assent.jta.internal.WriteRule;
import assent.jta.internal.sql.ServerWrites.Execution;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/** Not part of the API. Applies {@link WriteRule}s to one statement of the application, whatever its pool. */
public final class StatementWatch {
    private static final Pattern QUERY = Pattern.compile(Jdbc.LEADING + "(?:\\(|(?:select|with|values)\\b)");
    /** These functions of MariaDB and MySQL describe the session's previous statement, which a count would replace. */
    private static final Pattern NEEDS_NEIGHBOUR = Pattern.compile("(?i)found_rows|row_count");

    private final Connection connection;
    private final Statement statement;
    /** The queries whose rows are still being fetched, and which may write until then. */
    private final List<Stream> streams = new ArrayList<>();

    /** {@code count} is the server's before the query. */
    private record Stream(WriteRule rule, Consumer<SQLException> failBranch, long count) {
    }

    /** Statements on {@code connection} must reach the server unobserved. */
    public StatementWatch(Connection connection, Statement statement) {
        this.connection = connection;
        this.statement = statement;
    }

    /** Whether a count of writes before or after it could change its result, or that of the next statement. */
    public static boolean needsNeighbour(String sql) {
        return NEEDS_NEIGHBOUR.matcher(sql).find();
    }

    /**
     * Runs an {@code execute} method of the statement.
     *
     * @param rule that of the connection, or null if it may write
     * @param ofThread the same for the thread
     * @param failBranch makes the connection's JTA transaction rollback-only; null if it has none
     */
    public Object execute(WriteRule rule, WriteRule ofThread, Consumer<SQLException> failBranch, Method method, String sql,
            Execution execution) throws Throwable {
        Object result = null;
        try {
            result = applyRule(rule, failBranch, method, sql,
                    ofThread == null ? execution : () -> applyRule(ofThread, failBranch, method, sql, execution));
            return result;
        } finally {
            if (GuardedThread.find() != null) {
                GuardedThread.find().noteStatement(sql, result);
            }
        }
    }

    private Object applyRule(WriteRule rule, Consumer<SQLException> failBranch, Method method, String sql, Execution execution)
            throws Throwable {
        if (rule == null || SqlText.of(sql).isControl) {
            return execution.run();
        }
        boolean refuses = rule.refusesWrites();
        boolean isWrite = Jdbc.isWrite(method, sql);
        boolean isQuery = !isWrite && sql != null && QUERY.matcher(sql).lookingAt();
        ServerWrites server = refuses || isQuery && rule.asksServer() ? ServerWrites.find(connection) : null;
        if (server != null && refuses && Jdbc.mayQuery(method) && isAutoCommit(failBranch) && server.beginReadOnly()) {
            return server.runReadOnly(execution, rule::refuseWrite);
        } else if (refuses && isWrite) {
            throw rule.refuseWrite(null);
        } else if (server != null && isQuery && (server.isPostgresql() || !needsNeighbour(sql))) {
            return observe(server, rule, failBranch, execution);
        }
        Object result;
        try {
            result = execution.run();
        } catch (SQLException e) {
            rule.noteResult(sql, null);
            throw e;
        }
        rule.noteResult(sql, isWrite && Boolean.FALSE.equals(result) ? (Object) statement.getUpdateCount() : result);
        if (Jdbc.seemsToWrite(sql, result)) {
            judgeWrite(rule, failBranch);
        }
        return result;
    }

    /** Whether only {@link #close} can tell if a query has written. */
    public boolean isStreaming() {
        return !streams.isEmpty();
    }

    /** Closes the statement, and returns null as a proxy does for that method. */
    public Object close() throws SQLException {
        statement.close();
        while (!streams.isEmpty() && !connection.isClosed()) {
            Stream stream = streams.remove(0);
            if (ServerWrites.find(connection).count() > stream.count) {
                judgeWrite(stream.rule, stream.failBranch);
            }
        }
        return null;
    }

    private Object observe(ServerWrites server, WriteRule rule, Consumer<SQLException> failBranch, Execution execution)
            throws Throwable {
        boolean[] wrote = {false};
        Object result;
        if (server.isPostgresql() && isAutoCommit(failBranch) && !server.hasPostgresqlTransaction()) {
            result = server.runInTransaction(() -> {
                Object rows = execution.run();
                wrote[0] = server.count() > 0;
                return rows;
            });
        } else {
            long before = server.count();
            boolean streamed = statement.getFetchSize() != 0;
            result = execution.run();
            wrote[0] = (!streamed || server.isPostgresql()) && server.count() > before; // elsewhere it would end the stream
            if (streamed && !wrote[0] && streams.stream().noneMatch(stream -> stream.rule.getClass() == rule.getClass())) {
                streams.add(new Stream(rule, failBranch, before));
            }
        }
        if (wrote[0]) {
            judgeWrite(rule, failBranch);
        }
        return result;
    }

    /** The statement has written. A refusal undoes that, unless it has already been committed. */
    private void judgeWrite(WriteRule rule, Consumer<SQLException> failBranch) throws SQLException {
        boolean refuses = rule.refusesWrites();
        if (!refuses || isAutoCommit(failBranch)) {
            rule.noteWrite();
        }
        if (refuses) {
            SQLException refusal = rule.refuseWrite(null);
            if (failBranch != null) {
                failBranch.accept(refusal);
            } else if (!connection.getAutoCommit()) {
                connection.rollback();
            }
            throw refusal;
        }
    }

    private boolean isAutoCommit(Consumer<SQLException> failBranch) throws SQLException {
        return failBranch == null && connection.getAutoCommit();
    }
}
