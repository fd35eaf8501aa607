package assent.spring;

import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Marks a JDBC transaction when its connection commits. Spring still calls it active in {@code afterCommit()}. This class is
 * loaded only with Spring 6.1 or later.
 */
final class OutboxCommits implements TransactionExecutionListener {
    private static final OutboxCommits LISTENER = new OutboxCommits();
    private static final TransactionSynchronization MARK = new TransactionSynchronization() { };

    private OutboxCommits() {
    }

    static void watch(ListableBeanFactory beans) {
        for (var manager : beans.getBeansOfType(DataSourceTransactionManager.class, false, false).values()) {
            if (!manager.getTransactionExecutionListeners().contains(LISTENER)) {
                manager.addListener(LISTENER);
            }
        }
    }

    static boolean hasCommitted() {
        return TransactionSynchronizationManager.getSynchronizations().contains(MARK);
    }

    @Override
    public void beforeCommit(TransactionExecution transaction) {
        if (transaction.isNewTransaction() && TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronizationManager.registerSynchronization(MARK);
        }
    }
}
