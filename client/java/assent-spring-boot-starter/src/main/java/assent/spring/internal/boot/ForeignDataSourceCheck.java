package assent.spring.internal.boot;

import assent.jta.OpenManagers;
import assent.spring.web.SpringInternals;
import java.lang.System.Logger.Level;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.env.Environment;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.jta.JtaTransactionManager;

/** Under a JTA manager, another library's pool commits each statement at once, whatever becomes of the transaction. */
public final class ForeignDataSourceCheck implements SmartInitializingSingleton {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    /** Other data sources may lead to assent's pools without saying so, as a routing one does. */
    private static final Class<?> HIKARI = SpringInternals.findClass("com.zaxxer.hikari.HikariDataSource");

    private final ListableBeanFactory beans;
    private final AssentProperties properties;
    /** With {@code assent.datasources}, the transactions may be meant only for those. */
    private final boolean refusesPrimary;

    public ForeignDataSourceCheck(ListableBeanFactory beans, Environment environment) {
        this.beans = beans;
        this.properties = AssentProperties.bind(environment);
        this.refusesPrimary = properties.isStrict() || properties.datasourceResource() != null
                || AssentProperties.bindDatabases(environment).isEmpty();
    }

    @Override
    public void afterSingletonsInstantiated() {
        if (!beans.getBeansOfType(TransactionManager.class).values().stream().allMatch(JtaTransactionManager.class::isInstance)) {
            return; // the application manages local transactions too
        }
        DataSource primary = beans.getBeanProvider(DataSource.class).getIfUnique();
        beans.getBeansOfType(DataSource.class, false, false).forEach((name, source) -> {
            if (properties.outsideDatasources().contains(name)) {
                return;
            }
            if (refusesPrimary && source == primary && HIKARI != null && HIKARI.isInstance(source)) {
                throw new IllegalStateException("the primary DataSource bean '" + name + "' is a HikariCP pool, whose statements "
                        + "would commit outside the JTA transactions. Remove the bean and set spring.datasource.url, or create "
                        + "it with AssentJta.dataSource()");
            }
            if (OpenManagers.findOwner(source) == null) {
                LOG.log(Level.WARNING, "The DataSource bean {0} takes no part in JTA transactions, unless it leads to "
                        + "a pool of assent", name);
            }
        });
    }
}
