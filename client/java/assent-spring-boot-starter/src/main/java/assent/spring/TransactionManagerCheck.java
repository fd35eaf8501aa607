package assent.spring;

import assent.jta.AssentJta;
import assent.jta.OpenManagers;
import assent.spring.internal.BootClasses;
import assent.spring.internal.TransactionManagers;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.internal.jpa.RoutedEntities;
import assent.spring.internal.pools.GuardSupport;
import assent.spring.internal.pools.SpringFramework;
import java.lang.System.Logger.Level;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.jta.JtaTransactionManager;

/**
 * An application's own transaction manager replaces the starter's. That is correct as long as each transaction writes only to
 * the database of its manager, so the pools flag or refuse the other writes; see {@link SpringFramework}.
 */
final class TransactionManagerCheck implements SmartInitializingSingleton {
    private static final System.Logger LOG = System.getLogger("assent.spring");

    private final ListableBeanFactory beans;
    private final AssentJta jta;
    private final AssentProperties properties;

    TransactionManagerCheck(ListableBeanFactory beans, AssentJta jta, AssentProperties properties) {
        this.beans = beans;
        this.jta = jta;
        this.properties = properties;
    }

    @Override
    public void afterSingletonsInstantiated() {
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
        boolean side = managers.values().stream().allMatch(manager -> isSideManager(manager, primary));
        jta.setFramework(new SpringFramework(jta, localManager, side, properties.stickyRouting(), properties.isStrict(),
                properties.refusesAllDoubts()));
        if (BootClasses.HAS_HIBERNATE) {
            beans.getBean(GuardSupport.class).foreignUnits = RoutedEntities.install(jta, beans, properties.stickyRouting());
        }
    }

    private static boolean isSideManager(TransactionManager manager, DataSource primary) {
        DataSource source = TransactionManagers.findDataSource(manager);
        return source != null && source != primary && OpenManagers.findOwner(source) == null;
    }
}
