package assent.client.internal;

import java.util.Set;
import javax.sql.DataSource;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/** Not part of the API. Spring finds a transaction's connection by its data source, so a pool and its wrapper have two. */
public final class DataSourceAlias implements TransactionSynchronization {
    /** Any other wrapper may choose a user or a tenant's schema. */
    private static final Set<Class<?>> TRANSPARENT =
            Set.of(DelegatingDataSource.class, LazyConnectionDataSourceProxy.class, TransactionAwareDataSourceProxy.class);

    private final DataSource alias;
    private Object holder;

    private DataSourceAlias(DataSource alias, Object holder) {
        this.alias = alias;
        this.holder = holder;
    }

    /** Removes the wrappers that leave a connection as it is. */
    public static Object findPool(Object source) {
        Object target = AopProxyUtils.getSingletonTarget(source);
        if (target == null && source instanceof DelegatingDataSource wrapper
                && TRANSPARENT.contains(ClassUtils.getMethod(wrapper.getClass(), "getConnection").getDeclaringClass())) {
            target = wrapper.getTargetDataSource();
        }
        return target == null ? source : findPool(target);
    }

    /** Within the thread's transaction, {@code alias} gets the connection of {@code source}. */
    public static void bind(DataSource alias, DataSource source) {
        Object holder = TransactionSynchronizationManager.getResource(source);
        if (holder != null && holder != TransactionSynchronizationManager.getResource(alias)
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            DataSourceAlias binding = new DataSourceAlias(alias, holder);
            TransactionSynchronizationManager.registerSynchronization(binding);
            binding.swapHolders();
        }
    }

    private void swapHolders() {
        Object next = holder;
        holder = TransactionSynchronizationManager.unbindResourceIfPossible(alias);
        if (next != null) {
            TransactionSynchronizationManager.bindResource(alias, next);
        }
    }

    /** It ends before the after-commit listeners begin their own transactions. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void suspend() {
        swapHolders();
    }

    @Override
    public void resume() {
        swapHolders();
    }

    @Override
    public void afterCompletion(int status) {
        swapHolders();
    }
}
