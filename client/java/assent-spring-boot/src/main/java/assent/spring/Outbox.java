package assent.spring;

import assent.client.AssentClient;
import assent.client.OutboxWriter;
import assent.client.Payload;
import assent.client.Saga;
import assent.client.Step;
import assent.client.internal.OwnSql;
import assent.client.internal.Synchronizations;
import assent.client.internal.global.Engine;
import assent.spring.internal.BootClasses;
import assent.spring.internal.LocalManagers;
import assent.spring.internal.jpa.EntityManagers;
import assent.spring.internal.outbox.OutboxCommits;
import assent.spring.internal.outbox.OutboxEntityManagers;
import assent.spring.internal.outbox.OutboxJson;
import assent.spring.internal.outbox.ProcessRows;
import com.fasterxml.jackson.databind.util.RawValue;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import javax.sql.DataSource;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationContextAware;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.ConnectionProxy;
import org.springframework.jdbc.datasource.SimpleConnectionHandle;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.util.function.SingletonSupplier;

/**
 * Sends messages from inside a Spring transaction: each is delivered if and only if that transaction commits. The
 * property {@code assent.outbox-resource} defines this bean for the primary data source. It is thread-safe.
 *
 * <p>It works with the transaction managers of JDBC, JPA and Hibernate, and with assent's JTA manager. It needs the data source
 * of the transaction's own manager, so declare a further bean for another data source. Give {@code REQUIRES_NEW} to a method
 * that a transactional event listener calls, because the listener's transaction has ended.
 *
 * <p>The application's {@code ObjectMapper} bean writes the JSON of a payload, or the library's own mapper if there is none. A
 * {@code byte[]} or {@code ByteBuffer} is delivered as it is, as {@code application/octet-stream}. A key has up to 1,024 bytes: a
 * {@code byte[]} or {@code ByteBuffer} is delivered as it is, and any other object as its text in UTF-8.
 */
public class Outbox implements ApplicationContextAware, SmartInitializingSingleton, ProcessRows {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final String SEND = "Outbox.send()";

    private final OutboxWriter writer;
    private final DataSource dataSource;
    private final JdbcTemplate jdbc;
    /** The hooks of the transactions within which another has begun, by their connection holder if it is still bound. */
    private final ThreadLocal<Map<Object, Hooks>> suspended = ThreadLocal.withInitial(IdentityHashMap::new);
    private volatile ApplicationContext context;
    private volatile SingletonSupplier<Function<Object, String>> json = SingletonSupplier.of(() -> Payload::writeJson);

    /** {@code resource} is the name under which the database of {@code dataSource} is registered. */
    public Outbox(AssentClient client, String resource, DataSource dataSource) {
        this.writer = new OutboxWriter(client, resource, this::writePayload);
        this.dataSource = dataSource instanceof TransactionAwareDataSourceProxy proxy ? proxy.getTargetDataSource() : dataSource;
        this.jdbc = new JdbcTemplate(this.dataSource);
    }

    /** As a bean, it uses the application's {@code ObjectMapper}. */
    @Override
    public void setApplicationContext(ApplicationContext applicationContext) {
        context = applicationContext;
        json = SingletonSupplier.of(() -> OutboxJson.create(applicationContext));
    }

    @Override
    public void afterSingletonsInstantiated() {
        json.obtain();
        if (context != null) {
            OutboxCommits.watch(context);
        }
    }

    /**
     * Returns the message's xid.
     *
     * @param url such as {@code kafka://events/orders}
     * @param key messages with the same key are delivered in order: a {@code byte[]}, or an object whose {@code toString()}
     *        is the key; null for none
     * @param payload an object that is written as JSON, a {@code byte[]} or a {@link Payload}; null with a key is a tombstone
     */
    public String send(String url, Object key, Object payload) {
        return send(key, createStep(url, payload));
    }

    /** The same with headers. */
    public String send(String url, Object key, Object payload, Map<String, String> headers) {
        return send(key, createStep(url, payload).option("headers", headers));
    }

    /**
     * The same with any options of a step. With {@code independent}, it does not wait for the saga or TCC that it is sent in.
     * With {@code revocation}, a compensation's message is discarded with that of its step, although its URL differs.
     * An example is {@code send(key, Step.of("event", url, payload).option("independent", true))}. After {@code Guard.enter()},
     * name the transaction for which the message must wait with the option {@code parent}.
     */
    public String send(Object key, Step step) {
        Engine jta = Engine.findEngine(dataSource);
        checkTransaction(jta, SEND);
        Hooks hooks = findHooks();
        String xid = jdbc.execute((ConnectionCallback<String>) proxy -> hooks.batch.sendWithKey(unwrap(proxy), key, step));
        hooks.scheduleLastStep(jta);
        return xid;
    }

    /** Runs the saga if and only if the transaction commits. Describe it with {@link AssentClient#saga}, and do not submit it. */
    public void startSaga(Saga saga) {
        checkTransaction(Engine.findEngine(dataSource), SEND);
        Hooks hooks = findHooks();
        jdbc.execute((ConnectionCallback<Void>) proxy -> {
            hooks.batch.startSaga(unwrap(proxy), saga);
            return null;
        });
    }

    /** Not part of the API. */
    @Override
    public void writeProcessRow(String verb, String id, String request) {
        checkTransaction(null, "AssentProcess." + verb + "()");
        Hooks hooks = findHooks();
        jdbc.execute((ConnectionCallback<Void>) proxy -> {
            hooks.batch.writeProcessRow(unwrap(proxy), verb, id, request);
            return null;
        });
        hooks.scheduleLastStep(null);
    }

    /** Not part of the API. */
    @Override
    public BooleanSupplier watchLastRow() {
        Hooks hooks = findHooks();
        OwnSql.Work<Boolean> hasRow =
                jdbc.execute((ConnectionCallback<OwnSql.Work<Boolean>>) unused -> hooks.batch.watchLastRow());
        return () -> jdbc.execute((ConnectionCallback<Boolean>) unused -> hasRow.run());
    }

    private String writePayload(Object payload) {
        return json.obtain().apply(payload);
    }

    /** The application's mapper is the only one that sees the payload. */
    private Step createStep(String url, Object payload) {
        boolean isWritten = payload == null || payload instanceof byte[] || payload instanceof ByteBuffer
                || payload instanceof Payload;
        return Step.of("01", url, isWritten ? payload : new RawValue(writePayload(payload)));
    }

    /** The connection as the transaction has it, without the proxy of {@code JdbcTemplate}. */
    private static Connection unwrap(Connection proxy) {
        return ((ConnectionProxy) proxy).getTargetConnection();
    }

    private void checkTransaction(Engine jta, String method) {
        if (!TransactionSynchronizationManager.isActualTransactionActive()
                || !TransactionSynchronizationManager.isSynchronizationActive()) {
            throw new IllegalTransactionStateException(method + " needs a transaction: call it within @Transactional. "
                    + "A @TransactionalEventListener has one only in the phase BEFORE_COMMIT");
        }
        if (TransactionSynchronizationManager.isCurrentTransactionReadOnly()) {
            throw new IllegalTransactionStateException(method + " writes a row, but the transaction is read-only");
        }
        boolean isLocal = TransactionSynchronizationManager.getResource(dataSource) instanceof ConnectionHolder holder
                && LocalManagers.isManaged(holder);
        if (!isLocal && jta == null) {
            throw new IllegalTransactionStateException("the transaction is not on the data source of this outbox, so nothing "
                    + "would commit the message. Send it in a transaction of that data source's manager");
        }
        if (OutboxCommits.hasCommitted() || BootClasses.HAS_JPA && OutboxEntityManagers.hasEnded(dataSource)
                || jta != null && !jta.isActive() && !isLocal) { // a pool of assent may also serve a local manager
            throw new IllegalTransactionStateException("the transaction has already committed, so the message could not be part "
                    + "of it: call " + method + " before the commit, or in a new transaction");
        }
    }

    private Hooks findHooks() {
        Hooks own = Synchronizations.find(Hooks.class, hooks -> hooks.isOf(this));
        Hooks enclosing = suspended.get().get(TransactionSynchronizationManager.getResource(dataSource));
        if (own == null && enclosing != null && !enclosing.completing) { // one batch keeps the order of a transaction's sends
            return enclosing;
        }
        return own != null ? own : Synchronizations.obtain(Hooks.class, hooks -> hooks.isOf(this), Hooks::new);
    }

    /**
     * The messages of one transaction. Their last step must follow all its statements. JTA and Hibernate have a callback for
     * that, and a JDBC manager may have a listener. Otherwise it is {@code beforeCompletion()}, which follows all listeners.
     */
    private final class Hooks implements TransactionSynchronization {
        private final OutboxWriter.Batch batch = writer.batch();
        /** Whether its method has joined a transaction that has ended, as in a transactional event listener. */
        private boolean isLate = OutboxCommits.hasEnded(dataSource);
        /** Whether its first send is known to precede the commit of its connection. */
        private final boolean isInTime = OutboxCommits.isOpen(dataSource);
        private boolean scheduled;
        /** Whether the JDBC manager's listener stamps the rows. */
        private boolean defersStamp;
        private boolean completing;

        boolean isOf(Outbox outbox) {
            return outbox == Outbox.this;
        }

        @Override
        public void suspend() {
            Object resource = TransactionSynchronizationManager.getResource(dataSource);
            suspended.get().put(resource instanceof ConnectionHolder ? resource : this, this);
        }

        @Override
        public void resume() {
            suspended.get().values().remove(this);
        }

        void scheduleLastStep(Engine jta) {
            if (scheduled || !batch.needsStamp()) {
                return;
            }
            if (jta != null && jta.isActive() && !jta.activeTransaction().isRollbackOnly()) {
                // Behind the synchronizations that exist by then.
                jta.runAfterFlush(() -> jta.runAfterFlush(this::runLastStep));
                scheduled = true;
            } else if (BootClasses.HAS_JPA) {
                scheduled = OutboxEntityManagers.runBeforeCommit(dataSource, this::runLastStep);
            }
            if (!scheduled && !defersStamp) {
                defersStamp = OutboxCommits.runBeforeCommit(dataSource, this::stampRows);
            }
        }

        private void runLastStep() {
            scheduled = false;
            stampRows();
        }

        private void stampRows() {
            if (batch.needsStamp()) {
                jdbc.execute((ConnectionCallback<Void>) connection -> {
                    batch.stampRows(unwrap(connection)); // Spring's timeout applies neither to a commit nor to a rollback
                    return null;
                });
            }
        }

        @Override
        public void beforeCommit(boolean readOnly) {
            if (!scheduled && batch.needsStamp()) {
                TransactionSynchronizationUtils.triggerFlush(); // pending changes take their locks
                if (BootClasses.HAS_JPA) {
                    EntityManagers.flushJoined();
                }
            }
        }

        /** Spring only logs an exception from here. After a deadlock, it would then commit an empty transaction. */
        @Override
        public void beforeCompletion() {
            completing = true;
            try {
                if (!scheduled && !defersStamp) {
                    stampRows();
                }
            } catch (RuntimeException e) {
                jdbc.execute((ConnectionCallback<Void>) connection -> {
                    connection.abort(Runnable::run);
                    return null;
                });
                throw e;
            }
        }

        /** Only this tells a method that has joined a transaction of its success. */
        @Override
        public void afterCommit() {
            if (isLate) {
                isLate = false;
                commitLateRows();
            }
        }

        @Override
        public void afterCompletion(int status) {
            if (status == STATUS_COMMITTED && !completing && !isInTime && Engine.findEngine(dataSource) == null) {
                commitLateRows();
            }
            batch.afterCompletion();
        }

        /**
         * The first send came during or after the commit. Without a listener, the second case cannot be refused.
         */
        private void commitLateRows() {
            if (TransactionSynchronizationManager.getResource(dataSource) instanceof ConnectionHolder holder
                    && holder.getConnectionHandle() instanceof SimpleConnectionHandle) {
                try {
                    if (!holder.getConnection().getAutoCommit()) {
                        holder.getConnection().commit();
                    }
                } catch (SQLException e) {
                    LOG.log(Level.ERROR, "A message that was sent after its transaction's commit is lost", e);
                }
            }
        }
    }
}
