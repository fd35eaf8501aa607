package assent.spring.internal.pools;

import assent.client.internal.DataSourceAlias;
import assent.client.internal.GuardScope;
import assent.jta.AssentJta;
import assent.jta.internal.Framework;
import assent.jta.internal.GuardedThread;
import assent.spring.internal.Routes;
import java.lang.System.Logger.Level;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.RawTargetAccess;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.DelegatingIntroductionInterceptor;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.InfrastructureProxy;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.SimpleConnectionHandle;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Watches the {@link DataSource} beans that are no pools of assent. A write through one of them commits by itself, although it
 * is made within a JTA transaction or an effect of the guard. It is refused, or a rollback is flagged.
 */
public final class ForeignPools implements BeanPostProcessor, SmartInitializingSingleton {
    private static final System.Logger LOG = System.getLogger("assent.spring");

    private final ListableBeanFactory beans;
    private final boolean isStrict;
    private final List<String> outsideSources;
    private final Set<String> warned = ConcurrentHashMap.newKeySet();
    private final Set<String> warnedOfBare = ConcurrentHashMap.newKeySet();
    /** Those that are watched already, or must not be. A bean of another scope than singleton may come and go. */
    private final Set<DataSource> knownSources = Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));
    /** Null without JTA. */
    private volatile AssentJta jta;
    private volatile boolean hasStarted;
    /** Null without the diagnostics. */
    private volatile Watcher watcher;

    /** A proxy returns itself instead of its target, unless a {@link RawTargetAccess} declares the method. */
    public interface PoolIdentity extends InfrastructureProxy, RawTargetAccess {
        @Override
        Object getWrappedObject();
    }

    /** Lets the diagnostics see the statements of connections. */
    public interface Watcher {
        /** Whether they need the connection that the thread is taking, although the library does not. */
        boolean watchesThread(boolean isHikari);

        ForeignConnection watch(Connection target, ForeignPools pools, String name, boolean outside);
    }

    public ForeignPools(ListableBeanFactory beans, boolean isStrict, List<String> outsideSources) {
        this.beans = beans;
        this.isStrict = isStrict;
        this.outsideSources = outsideSources;
    }

    @Override
    public void afterSingletonsInstantiated() {
        for (String name : outsideSources) {
            if (!beans.containsBean(name) || !beans.isTypeMatch(name, DataSource.class)) {
                throw new IllegalArgumentException("assent.outside-datasources: there is no DataSource bean '" + name + "'");
            }
        }
        jta = beans.getBeanProvider(AssentJta.class).getIfUnique();
        watcher = beans.getBeanProvider(Watcher.class).getIfUnique();
        hasStarted = true;
    }

    /** Spring's delegating data sources may lend a transaction's own connection, so only their targets are watched. */
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (!(bean instanceof DataSource source)) {
            return bean;
        }
        DataSource result = outsideSources.contains(name) ? source : watchSource(source, name, false);
        knownSources.add(result);
        return result;
    }

    /** A subclass may choose a target for each call. */
    private void watchTarget(DelegatingDataSource wrapper, String name) {
        Class<?> chooser = ClassUtils.getMethod(wrapper.getClass(), "getTargetDataSource").getDeclaringClass();
        DataSource target = chooser == DelegatingDataSource.class ? wrapper.getTargetDataSource() : null;
        if (target != null && !knownSources.contains(target)) {
            wrapper.setTargetDataSource(watchSource(target, name, true));
            knownSources.add(wrapper.getTargetDataSource());
        }
    }

    private DataSource watchSource(DataSource source, String name, boolean isTarget) {
        if (Routes.isPool(source)) {
            return source;
        } else if (source instanceof DelegatingDataSource wrapper) {
            watchTarget(wrapper, name);
            return source;
        }
        try {
            return (DataSource) createProxy(source, name, isTarget);
        } catch (RuntimeException | LinkageError e) {
            LOG.log(Level.WARNING, "A write through the DataSource bean ''{0}'' commits by itself, and cannot be noticed "
                    + "within a transaction: {1}. Use a pool of assent, or list the bean in assent.outside-datasources",
                    name, e.getMessage());
            return source;
        }
    }

    /** The proxy has the bean's class. Spring Boot's metrics read the fields of a pool, which starts at its first use. */
    private Object createProxy(Object bean, String name, boolean isTarget) {
        boolean subclass = !Proxy.isProxyClass(bean.getClass());
        boolean copies = subclass && !AopUtils.isAopProxy(bean);
        if (copies && hasFinalMethod(bean)) {
            throw new IllegalArgumentException("its class has a final method");
        }
        ProxyFactory factory = new ProxyFactory(bean);
        Object[] proxy = new Object[1];
        AtomicBoolean copied = new AtomicBoolean(!copies);
        factory.setProxyTargetClass(subclass);
        if (isTarget) { // the application may have kept the pool, so both must identify the same transaction
            PoolIdentity identity = () -> TransactionSynchronizationUtils.unwrapResourceIfNecessary(bean);
            factory.addAdvice(new DelegatingIntroductionInterceptor(identity));
        }
        factory.addAdvice((MethodInterceptor) call -> {
            if (jta != null && call.getMethod().getName().equals("getConnection")) {
                jta.checkCaller();
            }
            if (call.getMethod().getName().equals("evictConnection")) { // HikariCP ignores a connection of another class
                call.getArguments()[0] = ForeignConnection.findTarget(call.getArguments()[0]);
            }
            Object result = call.proceed();
            if (!(result instanceof Connection connection) || !call.getMethod().getName().equals("getConnection")) {
                return result;
            }
            if (!copied.get() && !copied.getAndSet(true)) {
                ReflectionUtils.shallowCopyFieldState(bean, proxy[0]);
            }
            return watch(connection, name, bean);
        });
        proxy[0] = factory.getProxy(bean.getClass().getClassLoader());
        if (copies) {
            ReflectionUtils.shallowCopyFieldState(bean, proxy[0]);
        }
        return proxy[0];
    }

    /** A lazy wrapper takes the connection of a local manager's transaction only at its first statement. */
    private static boolean hasLazyTransaction(Object pool) {
        return TransactionSynchronizationManager.getResourceMap().entrySet().stream().anyMatch(bound ->
                bound.getKey() instanceof DelegatingDataSource wrapper && mayLeadTo(wrapper, DataSourceAlias.findPool(pool))
                        && bound.getValue() instanceof ConnectionHolder holder && holder.getConnectionHandle() != null
                        && hasManager(holder));
    }

    private static boolean hasManager(ConnectionHolder holder) {
        return !(holder.getConnectionHandle() instanceof SimpleConnectionHandle) // that of JPA's manager
                || (Boolean) new DirectFieldAccessor(holder).getPropertyValue("transactionActive");
    }

    /**
     * Runs the check before the JTA transaction commits, if Spring then keeps the connection only to close it afterwards. It does
     * so if JPA's flush has taken it from a transaction-aware proxy. The application could still commit any other one.
     */
    void checkIfReleased(Connection target, BooleanSupplier isNeeded, Runnable check) {
        if (!isInJta()) {
            return;
        }
        jta.runAfterFlush(() -> {
            if (isNeeded.getAsBoolean() && TransactionSynchronizationManager.getResourceMap().values().stream().anyMatch(
                    bound -> bound instanceof ConnectionHolder holder && !holder.isOpen() && !hasManager(holder)
                            && ForeignConnection.findTarget(DataSourceUtils.getTargetConnection(
                                    holder.getConnection())) == target)) {
                check.run();
            }
        });
    }

    private static boolean mayLeadTo(DelegatingDataSource wrapper, Object pool) {
        Object target = DataSourceAlias.findPool(wrapper);
        return target == pool || target instanceof DelegatingDataSource || target instanceof AbstractRoutingDataSource;
    }

    /** A proxy could not pass such a call on. */
    public static boolean hasFinalMethod(Object bean) {
        return Stream.of(bean.getClass().getMethods()).anyMatch(method -> method.getDeclaringClass() != Object.class
                && Modifier.isFinal(method.getModifiers()) && !Modifier.isStatic(method.getModifiers()));
    }

    /** A local manager suspends the synchronizations before it takes the connection of its own transaction. */
    private Connection watch(Connection connection, String name, Object pool) throws SQLException {
        if (!hasStarted) {
            return connection;
        }
        // No program has a reason to cast a connection of HikariCP to its class, unlike that of a driver.
        boolean isHikari = connection.getClass().getName().startsWith("com.zaxxer.hikari.");
        boolean isBare = !TransactionSynchronizationManager.isSynchronizationActive() && isInJta() && !isBeginningTransaction();
        if (isBare && !isHikari && !connection.isWrapperFor(Framework.Tracked.class) && warnedOfBare.add(name)) {
            LOG.log(Level.WARNING, "A connection of the DataSource bean ''{0}'' takes no part in the JTA transaction, and its "
                    + "writes commit by themselves. Use a pool of assent, or list the bean in assent.outside-datasources", name);
        }
        boolean outside = TransactionSynchronizationManager.isSynchronizationActive()
                ? GuardScope.isOpen() ? !isGeneratingId() : isInJta() && !hasLazyTransaction(pool) : isBare && isHikari;
        boolean isNeeded = outside || hasLocalManager() || GuardedThread.find() != null
                || watcher != null && watcher.watchesThread(isHikari);
        if (!isNeeded || connection.isWrapperFor(Framework.Tracked.class)) {
            return connection;
        }
        outside &= !ForeignScope.isConnecting();
        return (watcher == null ? new ForeignConnection(connection, this, name, outside)
                : watcher.watch(connection, this, name, outside)).open();
    }

    /** Hibernate deliberately advances a table of ids in a transaction of its own. */
    public static boolean isGeneratingId() {
        return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getClassName()
                .startsWith("org.hibernate.") && frame.getClassName().endsWith("IsolationDelegate")));
    }

    /** A JTA transaction that the application has begun itself has no synchronizations either. */
    private static boolean isBeginningTransaction() {
        return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getMethodName().equals("doBegin")));
    }

    private boolean isInJta() {
        return jta != null && jta.isActive();
    }

    boolean hasLocalManager() {
        return jta != null && jta.framework instanceof SpringFramework spring && spring.hasLocalManager();
    }

    boolean isInScope() {
        return isInJta() || GuardScope.isOpen();
    }

    boolean refusesWrites() {
        return isStrict || isInJta() && jta.refusesOutsideWrites();
    }

    Framework framework() {
        return isInJta() ? jta.framework : Framework.NONE;
    }

    /** Makes a JTA transaction rollback-only, and returns the cause. */
    SQLException fail(SQLException cause) {
        if (isInJta()) {
            jta.markForRollback(cause);
        }
        return cause;
    }

    /** A step that catches the refusal must not count as done. */
    SQLException refuseWrite(String name, SQLException cause) {
        SQLException refusal = new SQLException(explain(name), "25000", cause);
        return isInJta() && jta.isInStep() ? fail(refusal) : refusal;
    }

    private static String explain(String name) {
        return "a write through the DataSource bean '" + name + "' commits by itself, outside the transaction. Use a pool of "
                + "assent, or JdbcTemplate in an effect of the guard. If the write is meant to be outside, use "
                + "Propagation.NOT_SUPPORTED or list the bean in assent.outside-datasources";
    }

    /** An effect without JTA is not failed, because it may have committed with SQL, or meant to discard the write. */
    void noteLostWrite(String name) {
        String reason = "a write through the DataSource bean '" + name + "' was never committed, because its connection has no "
                + "auto-commit and takes no part in the transaction. Use a pool of assent, or JdbcTemplate in an effect";
        if (isInJta()) {
            fail(new SQLException(reason, "25000"));
        }
    }

    void noteCommittedWrite(String name) {
        if (warned.add(name)) {
            LOG.log(Level.WARNING, "Set assent.strict=true to refuse this: {0}", explain(name));
        }
        if (isInJta()) {
            jta.noteOutsideWrite(explain(name));
        } else if (GuardScope.isOpen()) {
            LocalScope.find().escape = explain(name);
        }
    }
}
