package assent.spring;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.Framework;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.Ordered;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.SimpleConnectionHandle;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Warns if a transaction rolls back after it has used a {@link DataSource} that is no bean, which {@link ForeignPools} cannot
 * watch. Its statements are unknown, but {@code JdbcTemplate} and MyBatis bind its connection to the transaction.
 */
final class UnwatchedSources implements TransactionSynchronization {
    private final AssentJta jta;
    private final ListableBeanFactory beans;
    /** The class of such a source, or null. */
    private String used;

    UnwatchedSources(AssentJta jta, ListableBeanFactory beans) {
        this.jta = jta;
        this.beans = beans;
    }

    /** Spring unbinds the connections in the same phase. */
    @Override
    public int getOrder() {
        return Ordered.HIGHEST_PRECEDENCE;
    }

    @Override
    public void beforeCompletion() {
        TransactionSynchronizationManager.getResourceMap().forEach((key, value) -> {
            if (key instanceof DataSource source && value instanceof ConnectionHolder holder && isUnwatched(source, holder)) {
                used = source.getClass().getSimpleName();
            }
        });
    }

    @Override
    public void afterCompletion(int status) {
        if (used != null && status != STATUS_COMMITTED) {
            jta.doubtPolicy().warn(DoubtfulWork.SEPARATE_WRITES, DoubtPolicy.Refusal.NEVER, "a transaction has rolled back after "
                    + "using a " + used + " that is no bean. If that has written, its work stays. Use a pool of assent, or make "
                    + "it a bean, whose writes are checked");
        }
    }

    /** A lazy proxy would open its connection to say what that wraps, so only an undelegated one is asked. */
    private boolean isUnwatched(DataSource source, ConnectionHolder holder) {
        try {
            return !Routes.isPool(source) && !(source instanceof DelegatingDataSource)
                    && holder.getConnectionHandle() instanceof SimpleConnectionHandle handle
                    && !handle.getConnection().isWrapperFor(Framework.Tracked.class)
                    && BeanFactoryUtils.beansOfTypeIncludingAncestors(beans, DataSource.class, false, false).values().stream()
                            .noneMatch(bean -> bean == source);
        } catch (SQLException e) { // the application has closed it
            return false;
        }
    }
}
