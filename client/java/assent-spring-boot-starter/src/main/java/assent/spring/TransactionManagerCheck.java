package assent.spring;

import assent.jta.AssentJta;
import assent.jta.OpenManagers;
import assent.spring.internal.BootClasses;
import assent.spring.internal.Routes;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.internal.jpa.RoutedEntities;
import assent.spring.internal.pools.GuardSupport;
import assent.spring.internal.pools.SpringFramework;
import assent.spring.web.SpringInternals;
import java.lang.System.Logger.Level;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.env.Environment;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.util.Assert;

/**
 * An application's own transaction manager replaces the starter's. That is correct as long as each transaction writes only to
 * the database of its manager, so the pools flag or refuse the other writes; see {@link SpringFramework}.
 */
record TransactionManagerCheck(ListableBeanFactory beans, AssentJta jta, Environment environment)
        implements SmartInitializingSingleton {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    /** Other data sources may lead to assent's pools without saying so, as a routing one does. */
    private static final Class<?> HIKARI = SpringInternals.findClass("com.zaxxer.hikari.HikariDataSource");

    @Override
    public void afterSingletonsInstantiated() {
        AssentProperties properties = AssentProperties.bind(environment);
        Map<String, TransactionManager> managers = beans.getBeansOfType(TransactionManager.class);
        String localManager = null;
        if (managers.values().stream().noneMatch(JtaTransactionManager.class::isInstance)) {
            localManager = String.join("' or '", managers.keySet());
            LOG.log(Level.WARNING, "The transaction manager ''{0}'' replaces that of assent, so a @Transactional method covers "
                    + "neither a second database nor a call to another service. Remove the bean, or add a @Primary bean "
                    + "new AssentTransactionManager(jta)", localManager);
        } else if (BootClasses.HAS_JPA && managers.values().stream().noneMatch(AssentTransactionManager.class::isInstance)) {
            LOG.log(Level.WARNING, "The application''s JtaTransactionManager loses changes to entities that were loaded before "
                    + "a transaction (spring.jpa.open-in-view), and ignores readOnly in joined requests. Remove the bean, or use "
                    + "{0}", AssentTransactionManager.class.getName());
        }
        DataSource primary = beans.getBeanProvider(DataSource.class).getIfUnique();
        if (managers.values().stream().allMatch(JtaTransactionManager.class::isInstance)) {
            checkPrimary(primary, properties);
        }
        boolean side = managers.values().stream().allMatch(manager -> isSideManager(manager, primary));
        jta.framework = new SpringFramework(jta, localManager, side, properties.stickyRouting(), properties.isStrict(),
                properties.refusesAllDoubts());
        if (BootClasses.HAS_HIBERNATE) {
            beans.getBean(GuardSupport.class).foreignUnits = RoutedEntities.install(jta, beans, properties.stickyRouting());
        }
    }

    /** With {@code assent.datasources}, the transactions may be meant only for those. */
    private void checkPrimary(DataSource primary, AssentProperties properties) {
        if (HIKARI != null && HIKARI.isInstance(primary) && (properties.isStrict() || properties.datasourceResource() != null
                || AssentProperties.bindDatabases(environment).isEmpty())) {
            beans.getBeansOfType(DataSource.class, false, false).forEach((name, source) -> Assert.state(
                    source != primary || properties.outsideDatasources().contains(name),
                    "the primary DataSource bean '" + name + "' is a HikariCP pool, whose statements would commit outside the "
                            + "JTA transactions. Remove the bean and set spring.datasource.url, or create it with "
                            + "AssentJta.dataSource()"));
        }
    }

    private static boolean isSideManager(TransactionManager manager, DataSource primary) {
        DataSource source = Routes.findDataSource(manager);
        return source != null && source != primary && OpenManagers.findOwner(source) == null;
    }
}
