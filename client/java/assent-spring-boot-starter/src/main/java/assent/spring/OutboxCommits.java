package assent.spring;

import java.util.Map;
import java.util.WeakHashMap;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Marks a JDBC transaction when its connection commits. Spring still calls it active in {@code afterCommit()}, and lets methods
 * join it in {@code afterCompletion()}. This class is loaded only with Spring 6.1 or later.
 */
final class OutboxCommits implements TransactionExecutionListener {
    private static final TransactionSynchronization MARK = new TransactionSynchronization() { };
    /** The connection holders of the thread's transactions that have ended. */
    private static final ThreadLocal<Map<Object, Boolean>> ENDED = ThreadLocal.withInitial(WeakHashMap::new);

    private final DataSourceTransactionManager manager;

    private OutboxCommits(DataSourceTransactionManager manager) {
        this.manager = manager;
    }

    static void watch(ListableBeanFactory beans) {
        for (var manager : beans.getBeansOfType(DataSourceTransactionManager.class, false, false).values()) {
            if (manager.getTransactionExecutionListeners().stream().noneMatch(OutboxCommits.class::isInstance)) {
                manager.addListener(new OutboxCommits(manager));
            }
        }
    }

    static boolean hasCommitted() {
        return TransactionSynchronizationManager.getSynchronizations().contains(MARK);
    }

    static boolean hasEnded(DataSource dataSource) {
        return ENDED.get().containsKey(TransactionSynchronizationManager.getResource(dataSource));
    }

    @Override
    public void beforeCommit(TransactionExecution transaction) {
        markEnd(transaction, true);
        if (transaction.isNewTransaction() && TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronizationManager.registerSynchronization(MARK);
        }
    }

    @Override
    public void beforeRollback(TransactionExecution transaction) {
        markEnd(transaction, true);
    }

    /** The application may bind one holder for several transactions. */
    @Override
    public void afterBegin(TransactionExecution transaction, Throwable failure) {
        markEnd(transaction, false);
    }

    private void markEnd(TransactionExecution transaction, boolean hasEnded) {
        Object holder = TransactionSynchronizationManager.getResource(manager.getResourceFactory());
        if (transaction.isNewTransaction() && holder != null) {
            ENDED.get().compute(holder, (key, old) -> hasEnded ? Boolean.TRUE : null);
        }
    }
}
