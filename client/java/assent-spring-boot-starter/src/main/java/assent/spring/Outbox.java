package assent.spring;

import assent.client.AssentClient;
import assent.client.OutboxWriter;
import assent.client.Step;
import assent.jta.internal.OpenManagers;
import assent.spring.web.SpringInternals;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/**
 * Sends messages from inside a Spring transaction: each is delivered if and only if that transaction commits. The
 * property {@code assent.outbox-resource} defines this bean for the primary data source. It is thread-safe.
 */
public class Outbox {
    private final OutboxWriter writer;
    private final DataSource dataSource;
    private final JdbcTemplate jdbc;

    /** {@code resource} is the name under which the database of {@code dataSource} is registered. */
    public Outbox(AssentClient client, String resource, DataSource dataSource) {
        SpringInternals.verifyBeforeCommit();
        this.writer = new OutboxWriter(client, resource);
        this.dataSource = dataSource instanceof TransactionAwareDataSourceProxy proxy ? proxy.getTargetDataSource() : dataSource;
        this.jdbc = new JdbcTemplate(this.dataSource);
    }

    /**
     * Returns the message's xid.
     *
     * @param url such as {@code kafka://events/orders}
     * @param key messages with the same {@code toString()} of it are delivered in order; null for none
     * @param payload any object that Jackson can write
     */
    public String send(String url, Object key, Object payload) {
        return send(key, Step.of("01", url, payload));
    }

    /** The same with headers. */
    public String send(String url, Object key, Object payload, Map<String, String> headers) {
        return send(key, Step.of("01", url, payload).option("headers", headers));
    }

    /** The same with any options of a step. */
    public String send(Object key, Step step) {
        checkTransaction();
        if (key != null && isAfterOwnHook()) {
            flush();
        }
        OutboxWriter.Batch batch = findBatch();
        return jdbc.execute((ConnectionCallback<String>) connection -> write(batch, connection, key, step));
    }

    private static String write(OutboxWriter.Batch batch, Connection connection, Object key, Step step) throws SQLException {
        return batch.send(connection, key == null ? null : key.toString(), step);
    }

    private void checkTransaction() {
        if (!TransactionSynchronizationManager.isActualTransactionActive()
                || !TransactionSynchronizationManager.isSynchronizationActive()) {
            throw new IllegalTransactionStateException("Outbox.send() needs a transaction: call it within @Transactional");
        }
        if (TransactionSynchronizationManager.isCurrentTransactionReadOnly()) {
            throw new IllegalTransactionStateException("Outbox.send() writes a row, but the transaction is read-only");
        }
        if (!TransactionSynchronizationManager.hasResource(dataSource) && OpenManagers.findOwner(dataSource) == null) {
            throw new IllegalTransactionStateException("the transaction is not on the data source of this outbox");
        }
    }

    private OutboxWriter.Batch findBatch() {
        for (TransactionSynchronization registered : TransactionSynchronizationManager.getSynchronizations()) {
            if (registered instanceof Hooks hooks && hooks.owner == this) {
                return hooks.batch;
            }
        }
        Hooks hooks = new Hooks(this, writer.batch());
        TransactionSynchronizationManager.registerSynchronization(hooks);
        return hooks.batch;
    }

    /**
     * A listener of the phase BEFORE_COMMIT may send when it is too late for {@link Hooks#beforeCommit}. Spring does not
     * expose the phase. A flush from within one of Hibernate's callbacks would be re-entrant.
     */
    private static boolean isAfterOwnHook() {
        return BootClasses.HAS_JPA && StackWalker.getInstance().walk(frames -> frames
                .takeWhile(frame -> !frame.getClassName().startsWith("org.hibernate."))
                .anyMatch(frame -> frame.getMethodName().equals(SpringInternals.BEFORE_COMMIT_METHOD)));
    }

    /** Pending changes take their locks. */
    private static void flush() {
        TransactionSynchronizationUtils.triggerFlush();
        if (BootClasses.HAS_JPA) {
            EntityManagers.flushJoined();
        }
    }

    private record Hooks(Outbox owner, OutboxWriter.Batch batch) implements TransactionSynchronization {
        @Override
        public void beforeCommit(boolean readOnly) {
            if (batch.isOrdered()) {
                Outbox.flush();
                batch.beforeCommit();
            }
        }

        @Override
        public void afterCompletion(int status) {
            batch.afterCompletion();
        }
    }
}
