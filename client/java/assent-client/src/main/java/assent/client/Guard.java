package assent.client;

import assent.client.internal.GuardObserver;
import assent.client.internal.OwnSql;
import assent.client.internal.WaitingMessages;
import assent.client.internal.WaitingMessages.Running;
import assent.client.internal.Warnings;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLTimeoutException;
import java.sql.Statement;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import javax.sql.DataSource;

/**
 * Makes a participant idempotent with rows in the table {@code assent_branch}, which are written in the same
 * local transaction as the effect. It works on PostgreSQL, MariaDB and MySQL, and is thread-safe.
 *
 * <p>In a Spring application that transaction is a new one of the data source's transaction manager, so an effect may also use
 * {@code JdbcTemplate}, JPA and {@code @Transactional} methods.
 *
 * <h2>What belongs to an effect</h2>
 *
 * <p>With Spring, {@code handle}, {@code consume} and {@code submitWith} begin that transaction. Work in
 * {@code REQUIRES_NEW} and {@code NOT_SUPPORTED} is never undone, and any other write outside the transaction is refused.
 * Without Spring Boot, declare a {@code GuardContext} bean. Without Spring, only the effect's connection takes part.
 * <ul>
 * <li>Call the guard outside {@code @Transactional}. It suspends an enclosing transaction, because it would wait for that
 *     transaction's locks and not commit its entities. On a {@code TransactionAwareDataSourceProxy} it commits an
 *     enclosing JDBC transaction instead, before any listener, or rolls all of it back.
 * <li>If the data source has no transaction manager, the guard takes one of the same pool. It looks through
 *     {@code LazyConnectionDataSourceProxy}, {@code TransactionAwareDataSourceProxy} and {@code DelegatingDataSource} on
 *     both sides, but not through a subclass with its own {@code getConnection()}, which may choose a tenant.
 * <li>In an application with JTA, give the guard a pool of assent, because any other bean is refused. The effect is then
 *     an ordinary JTA transaction, with its timeout and joined requests. If it writes to several pools, their databases
 *     must be registered, and they commit atomically.
 * <li>Only one persistence unit takes part, unless JTA is used. Give each unit its own {@code DataSource} bean, because
 *     the guard otherwise takes the first of their managers.
 * <li>If a bean starts threads that call the guard before the application has started, inject the transaction manager into
 *     that bean. Spring 6.2.6 can deadlock if such a thread creates the manager.
 * <li>An effect may use {@code SET LOCAL ROLE}. If that role cannot update {@code assent_branch}, the process's first such
 *     call fails. Its repetition and all later calls then take three more round trips.
 * <li>A call that skips the effect also detaches the entities of open-in-view if any have changed.
 * </ul>
 *
 * <h2>How an effect ends</h2>
 *
 * <p>Decline by throwing {@link Refusal}, also from a {@code BEFORE_COMMIT} listener or {@code @PreUpdate}, or after
 * {@link #enter}. Spring MVC responds to it with 409. An effect can also end in these ways:
 * <ul>
 * <li>If it returns, even without a change, it is done, and a rollback runs its compensation.
 * <li>If it throws another exception, even for the violation of a constraint, it rolls back, and the call is repeated.
 * <li>If it calls {@code setRollbackOnly()}, which cannot be told from a caught failure, {@code handle} throws, and the
 *     call is repeated.
 * <li>If it catches the exception of a {@code @Transactional} method that has written or has had an SQL error, it rolls
 *     back.
 * <li>If a {@code BEFORE_COMMIT} listener or a JPA callback marks the transaction for a rollback, {@code handle} throws.
 *     It also throws if such a listener, or with the starter such a callback, catches an error that has ended the
 *     transaction.
 * <li>If an {@code afterCommit()} callback fails, {@code handle} logs an error and throws. The effect has committed, so a
 *     repetition skips both the effect and the callback.
 * <li>If it rolls back itself, which JTA refuses, {@code handle} throws.
 * <li>If it commits itself, which JTA refuses, and then fails, every call throws until an operator has repaired the
 *     branch.
 * </ul>
 *
 * <p>If a compensation finds no row although its action has succeeded, {@code handle} returns 410, and the saga ends as
 * {@code HEURISTIC}. At a broker, such a compensation fails until an operator settles it.
 */
public final class Guard {
    static final System.Logger LOG = System.getLogger("assent.client");
    private static final String FIND_HIDDEN_TABLE = "select nspname from pg_catalog.pg_class c join pg_catalog.pg_namespace n "
            + "on n.oid = relnamespace where c.oid = pg_catalog.to_regclass('assent_branch') and nspname <> current_schema()";
    private static final Runnable NOTHING = () -> { };
    private static final int KEY_BYTES_MIN = 16;
    private static final int QUERY_WAIT_SECONDS = 2;

    private final DataSource dataSource;
    private final List<byte[]> keys;
    /** Null unless it accepts the calls of the services that share a key. */
    private final SenderKeys senders;
    /** How long a consumer's rows are needed; 0 for ever. */
    private final long keepSeconds;

    /** What the guard rows say about a call. Only {@code RUN} lets the effect run. */
    public enum Verdict {
        RUN, DUPLICATE, EMPTY, LATE, STALE, NO_TRY, CONFLICT;

        /** Whether to respond 200 rather than 409. */
        public boolean isSuccess() {
            return this == RUN || this == DUPLICATE || this == EMPTY;
        }
    }

    /**
     * The business code of a call. It must not commit or roll back. If it commits and then fails, every later call of
     * its branch fails too, until an operator has repaired the data and the guard row.
     */
    @FunctionalInterface
    public interface Effect {
        void apply(Connection connection, Call call) throws SQLException;
    }

    /** Thrown by an effect that fails for good, such as a debit without funds. The response is 409. */
    public static final class Refusal extends RuntimeException {
        public Refusal(String message) {
            super(message);
        }
    }

    /** A compensation has found no row, although its action has succeeded. Roll back and respond with 410. */
    public static final class MissingRow extends RuntimeException {
        MissingRow(Call call) {
            super("the action of branch " + call.branch() + " of " + call.xid() + " has succeeded, but it has no guard row, so "
                    + "it is not compensated. Enter the guard in the action too, on the same database, and delete no guard row "
                    + "of an unfinished transaction");
        }
    }

    /** Follows the entry of a call, within its transaction. */
    interface RowsReader {
        RowsReader NONE = (rows, verdict) -> { };

        void read(GuardRows rows, Verdict verdict) throws SQLException;
    }

    private Guard(DataSource dataSource, List<byte[]> keys, SenderKeys senders, long keepSeconds) {
        this.dataSource = dataSource;
        this.keys = keys;
        this.senders = senders;
        this.keepSeconds = keepSeconds;
        LocalTransaction.listObservers().forEach(observer -> observer.checkSource(dataSource));
    }

    /**
     * A guard that accepts only calls signed with one of these keys; pass two while rotating them. A key is the
     * content of the nodes' key file, whose byte order mark and final line end are removed as the nodes do.
     */
    public static Guard signed(DataSource dataSource, byte[]... keys) {
        List<byte[]> copies = new ArrayList<>();
        for (byte[] key : keys) {
            copies.add(SecretFile.parseSecret(key));
        }
        if (copies.isEmpty() || copies.stream().anyMatch(key -> key.length < KEY_BYTES_MIN)) {
            throw new IllegalArgumentException("a signed guard needs keys of at least " + KEY_BYTES_MIN + " bytes");
        }
        return new Guard(dataSource, copies, null, 0);
    }

    /**
     * A guard for the HTTP messages and saga steps of the services that share the client's propagation key. It also accepts
     * the calls that are signed with one of {@code secrets}, as {@link #signed} does.
     */
    public static Guard receiving(DataSource dataSource, AssentClient client, byte[]... secrets) {
        if (client.senderKeys.keys().isEmpty()) {
            throw new IllegalArgumentException("the client has no key to verify calls with: set assent.propagation.key, or call "
                    + "propagationKeys() of its builder");
        }
        return new Guard(dataSource, secrets.length == 0 ? List.of() : signed(dataSource, secrets).keys, client.senderKeys, 0);
    }

    /**
     * The same guard for consumers whose broker repeats a message within {@code retention}. Older rows may be pruned.
     *
     * <p>An application that has {@code assent.steps.url} prunes those of its primary data source. Without a retention, the rows
     * stay.
     */
    public Guard keepMessages(Duration retention) {
        return new Guard(dataSource, keys, senders, countSeconds(retention));
    }

    private static long countSeconds(Duration retention) {
        if (retention.toSeconds() < 1) {
            throw new IllegalArgumentException("retention: it must be at least a second");
        }
        return retention.toSeconds();
    }

    /** A guard that verifies no signatures, for an application's own tries or otherwise authenticated calls. */
    public static Guard unsigned(DataSource dataSource) {
        return new Guard(dataSource, List.of(), null, 0);
    }

    /** Creates the table if it is missing. */
    public void createTable() throws SQLException {
        LocalTransaction.runOnConnection(dataSource, (connection, fenced) -> { // MariaDB refuses DDL in an XA branch
            List<String> hidden = GuardRows.isPostgresql(connection) ? OutboxTable.query(connection, FIND_HIDDEN_TABLE) : null;
            if (hidden != null) {
                Warnings.CLIENT.logOnce("The new table assent_branch hides that of the schema {0}, so the calls that it has "
                        + "recorded run again. Unless each schema is a tenant, replace the new table by the old one",
                        hidden.get(0));
            }
            try (Statement statement = connection.createStatement()) {
                return OwnSql.OTHER.run(() -> statement.execute(GuardRows.createTableSql(connection)));
            }
        });
    }

    /**
     * Verifies an HTTP request and runs the effect in a local transaction unless the guard rows forbid it. The
     * status query of a {@link Message} is answered without the effect.
     *
     * @param target the path and query as received, without decoding
     * @param headers returns a header by its name as the manual writes it or in lower case, or null
     * @return the status to respond with: 200, 400, 401, 409, 410 or 425
     * @throws SQLException respond 500, as to any other exception; the cluster then repeats the call
     */
    public int handle(String method, String target, UnaryOperator<String> headers, byte[] body, Effect effect)
            throws SQLException {
        return handleCall(method, target, ignoreCase(headers), body, effect);
    }

    /** The map of Spring's {@code @RequestHeader} has the names as its server or HTTP/2 writes them. */
    private static UnaryOperator<String> ignoreCase(UnaryOperator<String> headers) {
        return name -> Optional.ofNullable(headers.apply(name)).orElseGet(() -> headers.apply(name.toLowerCase(Locale.ROOT)));
    }

    private int handleCall(String method, String target, UnaryOperator<String> headers, byte[] body, Effect effect)
            throws SQLException {
        boolean isAccepted = senders == null ? keys.isEmpty() : senders.isSigned(method, target, headers, body);
        if (!isAccepted && keys.stream().noneMatch(key -> isSigned(key, method, target, headers, body))) {
            LOG.log(Level.WARNING, "Rejected a call whose {0} is missing, wrong or expired",
                    senders == null ? "Assent-Signature" : SenderKeys.HEADER);
            return 401;
        }
        Call call;
        try {
            call = Call.of(headers);
        } catch (IllegalArgumentException e) {
            LOG.log(Level.WARNING, "Rejected a call: {0}", e.getMessage());
            return 400;
        }
        if (call.op().equals("query")) {
            return answerQuery(call);
        }
        try {
            Verdict verdict = runRequest(call, effect, RowsReader.NONE);
            if (verdict == Verdict.CONFLICT) {
                LOG.log(Level.ERROR, "Branch {0} of {1} got both a confirm and a cancel", call.branch(), call.xid());
            }
            return verdict.isSuccess() ? 200 : 409;
        } catch (Refusal e) {
            LOG.log(Level.DEBUG, "Refused branch {0} of {1}: {2}", call.branch(), call.xid(), e.getMessage());
            return recordRefusal(call) ? 409 : 200;
        } catch (MissingRow e) {
            LOG.log(Level.ERROR, "A saga gets the outcome HEURISTIC: {0}", e.getMessage());
            return 410;
        }
    }

    /**
     * Not part of the API. After the rollback of a refused call, keeps its delayed copies from running. Returns false if one has
     * succeeded in the meantime.
     */
    public boolean recordRefusal(Call call) throws SQLException {
        return !call.mayBeRefused() || !recordRefusal(call, RowsReader.NONE).isSuccess();
    }

    /** After a refusal during the commit, only the guard rows show whether any work has stayed. */
    Verdict runRequest(Call call, Effect effect, RowsReader reader) throws SQLException {
        try {
            return run(call, effect, reader, NOTHING);
        } catch (SQLException e) {
            if (!(e.getCause() instanceof Refusal refusal) || LocalTransaction.isOfCallback(e)) {
                throw e;
            }
            return run(call, (connection, same) -> {
                throw refusal;
            }, reader, NOTHING);
        }
    }

    /**
     * Handles the step of a saga that a broker has delivered: verifies the message, runs the effect as {@link #handle} does, and
     * acknowledges after the commit. A repetition only acknowledges again, with the stored result. If this returns, the message
     * is finished; after an exception, let the broker deliver it again. Either function may be null.
     *
     * <p>A {@link Refusal} acknowledges a failure. The compensation returns nothing, and {@code step.results()} has the
     * results that {@code useResults} names. A signature on a message does not expire. A converter may round the numbers
     * of a body, so pass these arguments:
     * <ul>
     * <li>For Kafka's {@code ConsumerRecord}, pass {@code record.headers()::lastHeader} and {@code record.value()}.
     * <li>For Spring AMQP's {@code Message}, also with a JSON converter, pass
     *     {@code message.getMessageProperties().getHeaders()} and {@code message.getBody()}.
     * </ul>
     *
     * <p>A step whose payload is {@code Payload.of(bytes, type)} needs the body as {@code byte[]}, and finds the bytes in
     * {@code step.payload().binaryValue()}. For work that ends later, call the client's {@code acknowledge()} or
     * {@code acknowledgeFailure()}. Their forms with a {@code Call} name the attempt, and also acknowledge a compensation.
     *
     * @param headers returns a header by its name as text, as bytes or as Kafka's {@code Header}, or null
     * @param body a {@code byte[]} or {@code String}, as it has arrived
     * @throws IllegalArgumentException before any work, if the message is no step, lacks a valid signature, is of another
     *     namespace than the client, or has no function
     */
    public void handleStep(AssentClient client, Function<String, ?> headers, Object body, StepCall.Action action,
            StepCall.Compensation compensation) throws SQLException {
        if (senders != null && keys.isEmpty()) {
            throw new IllegalStateException("only HTTP calls have their sender's signature: give the guard the broker's secret, "
                    + "or use Guard.unsigned()");
        }
        new StepDelivery(keys, ignoreCase(StepDelivery.decodeHeaders(headers)), body)
                .handle(this, client, action, compensation);
    }

    /** The same with the map of Spring's {@code @Headers}. */
    public void handleStep(AssentClient client, Map<String, ?> headers, Object body, StepCall.Action action,
            StepCall.Compensation compensation) throws SQLException {
        handleStep(client, headers::get, body, action, compensation);
    }

    /** Keeps the copies of a refused action from running. One may have succeeded since the rollback, as the verdict then says. */
    Verdict recordRefusal(Call call, RowsReader reader) throws SQLException {
        return LocalTransaction.run(dataSource, (connection, fenced) -> {
            GuardRows rows = new GuardRows(connection, call, call.scopedKey(), 0);
            Verdict verdict = rows.enterRefused();
            reader.read(rows, verdict);
            return verdict;
        });
    }

    /** Whether the cluster has recently signed this request with the key, for code that uses {@link #enter}. */
    public static boolean isSigned(byte[] key, String method, String target, UnaryOperator<String> headers, byte[] body) {
        return Signature.isValid(key, method, target, headers, body, System.currentTimeMillis());
    }

    /**
     * Writes the guard rows in the caller's open transaction, for code that manages transactions itself. Run
     * the effect only on {@code RUN}. Commit on every verdict, but roll back if the effect fails or refuses.
     *
     * <p>This method cannot check how that transaction ends. If a {@code @Transactional} method of a controller calls a
     * static method of this class, writes nothing and returns an error status, the starter rolls its guard row back. Any
     * other transaction commits before the status is known, so a repetition is skipped and a compensation runs. Spring MVC
     * responds to {@link MissingRow} with 410 by itself.
     *
     * @throws MissingRow roll back, and respond with 410
     */
    public static Verdict enter(Connection connection, Call call) throws SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("the guard needs an open transaction, but this connection has auto-commit. Within "
                    + "@Transactional, pass DataSourceUtils.getConnection(dataSource)");
        }
        Verdict verdict = checkVerdict(call, new GuardRows(connection, call, call.scopedKey(), 0).enter());
        if (verdict == Verdict.RUN) {
            for (GuardObserver observer : LocalTransaction.listObservers()) {
                observer.noteOwnEntry(call, () -> SpringTransaction.findSource(connection));
            }
        }
        return verdict;
    }

    /** Not part of the API. Throws if the table could not guard a call. Later calls then do without this check. */
    public static void checkTable(Connection connection) throws SQLException {
        new GuardRows(connection, null, null, 0).checkTable();
    }

    /**
     * Runs the effect in a local transaction unless {@code consumer} has already handled the broker's message with these
     * headers. Its id is {@code Assent-Message-Id}, or {@code id} if another producer has sent it. Acknowledge it afterwards.
     *
     * @param headers returns a header by its name, or null
     * @return whether the effect has run
     */
    public boolean consumeMessage(String consumer, UnaryOperator<String> headers, Effect effect) throws SQLException {
        Call delivery = Call.ofDelivery(consumer, findMessageId(headers));
        delivery.keepSeconds = keepSeconds;
        return isFirst(run(delivery, effect, RowsReader.NONE, NOTHING), delivery);
    }

    /** The same in the caller's open transaction: do the work only if this returns true. */
    public static boolean consumeMessage(Connection connection, String consumer, UnaryOperator<String> headers)
            throws SQLException {
        Call delivery = Call.ofDelivery(consumer, findMessageId(headers));
        return isFirst(enter(connection, delivery), delivery);
    }

    /** The same with the retention of {@link #keepMessages}. */
    public static boolean consumeMessage(Connection connection, String consumer, UnaryOperator<String> headers,
            Duration retention) throws SQLException {
        Call delivery = Call.ofDelivery(consumer, findMessageId(headers));
        delivery.keepSeconds = countSeconds(retention);
        return isFirst(enter(connection, delivery), delivery);
    }

    /**
     * As {@link #consumeMessage(String, UnaryOperator, Effect)}, with an id that no other message of the consumer has. Pass the
     * header {@code Assent-Message-Id}, and not {@code id}, which distinct events of an outbox may share.
     */
    public boolean consume(String consumer, String id, Effect effect) throws SQLException {
        return consumeMessage(consumer, name -> id, effect);
    }

    /**
     * The same in the caller's open transaction: do the work only if this returns true. A {@code @Transactional} listener that
     * calls it needs {@code rollbackFor = Exception.class}, or a checked exception commits the record without the work.
     */
    public static boolean consume(Connection connection, String consumer, String id) throws SQLException {
        return consumeMessage(connection, consumer, name -> id);
    }

    private static String findMessageId(UnaryOperator<String> headers) {
        String id = headers.apply("Assent-Message-Id");
        return id != null ? id : headers.apply("id");
    }

    private static boolean isFirst(Verdict verdict, Call delivery) throws SQLException {
        if (!verdict.isSuccess()) {
            throw new SQLException("the guard row of the message " + delivery.xid() + " is not that of a delivery");
        }
        return verdict == Verdict.RUN;
    }

    /** {@code beforeCommit} follows the last statement of work that has succeeded, unless JTA commits it. */
    Verdict run(Call call, Effect effect, RowsReader reader, Runnable beforeCommit) throws SQLException {
        Running outer = WaitingMessages.swapCall(null);
        try {
            return LocalTransaction.run(dataSource, (connection, fenced) -> {
                WaitingMessages.swapCall(new Running(call, connection, false));
                GuardRows rows = new GuardRows(connection, call, call.scopedKey(), 0);
                Verdict verdict = checkVerdict(call, fenced ? rows.enter() : rows.enterUnfinished());
                reader.read(rows, verdict);
                if (verdict == Verdict.RUN) {
                    try {
                        effect.apply(connection, call);
                    } catch (Refusal e) { // without a repetition or compensation, nothing else would notice an early commit
                        if (!fenced && call.op().equals("action")) {
                            rows.checkRollback(e, dataSource);
                        }
                        throw e;
                    }
                    // If the effect swallows an error that ended the transaction, the commit would still succeed:
                    // PostgreSQL turns it into a rollback, and MariaDB has begun another after a deadlock.
                    if (!fenced && connection.isClosed()) {
                        throw new SQLException("the effect has closed the guard's connection, which rolls its work back");
                    }
                }
                if (!fenced && verdict.isSuccess()) {
                    LocalTransaction.runLast(connection, () -> {
                        if (verdict == Verdict.RUN) {
                            rows.markFinished();
                        }
                        beforeCommit.run();
                    });
                }
                return verdict;
            });
        } finally {
            WaitingMessages.swapCall(outer);
        }
    }

    static Verdict checkVerdict(Call call, Verdict verdict) {
        if (verdict == Verdict.EMPTY && call.followsSuccess) {
            throw new MissingRow(call);
        }
        return verdict;
    }

    boolean hasCommitted(Call call) throws SQLException {
        return LocalTransaction.run(dataSource,
                (connection, fenced) -> new GuardRows(connection, call, call.scopedKey(), QUERY_WAIT_SECONDS).hasCommitted());
    }

    private int answerQuery(Call call) throws SQLException {
        try {
            return hasCommitted(call) ? 200 : 409;
        } catch (SQLException e) {
            if (e instanceof SQLTimeoutException || "57014".equals(e.getSQLState())) {
                return 425; // the sender's transaction is still running
            }
            throw e;
        }
    }
}
