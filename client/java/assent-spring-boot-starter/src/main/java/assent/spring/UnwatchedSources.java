package assent.spring;

import assent.client.internal.DataSourceAlias;
import assent.client.internal.GuardScope;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.Framework;
import assent.spring.internal.Routes;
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
    private final DoubtPolicy doubts;
    private final ListableBeanFactory beans;
    /** The class of such a source, or null. */
    private String used;

    UnwatchedSources(DoubtPolicy doubts, ListableBeanFactory beans) {
        this.doubts = doubts;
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
                used = DataSourceAlias.findPool(source).getClass().getSimpleName();
            }
        });
    }

    @Override
    public void afterCompletion(int status) {
        if (used != null && status != STATUS_COMMITTED) {
            doubts.warn(DoubtfulWork.SEPARATE_WRITES, "a transaction has rolled back after "
                    + "using a " + used + " that is no bean. If that has written, its work stays. Use a pool of assent, or make "
                    + "it a bean, whose writes are checked");
        }
    }

    /** A lazy proxy would open its connection to say what that wraps, so it is asked last. */
    private boolean isUnwatched(DataSource source, ConnectionHolder holder) {
        if (Routes.isPool(source) || !(holder.getConnectionHandle() instanceof SimpleConnectionHandle handle)
                || GuardScope.isOf(handle.getConnection())) {
            return false;
        }
        DataSource pool = (DataSource) DataSourceAlias.findPool(source);
        try {
            return !Routes.isPool(pool) && !(pool instanceof DelegatingDataSource)
                    && BeanFactoryUtils.beansOfTypeIncludingAncestors(beans, DataSource.class, false, false).values().stream()
                            .noneMatch(bean -> DataSourceAlias.findPool(bean) == pool)
                    && !handle.getConnection().isWrapperFor(Framework.Tracked.class);
        } catch (SQLException e) { // the application has closed it
            return false;
        }
    }
}
