package assent.spring;

import assent.jta.AssentJta;
import assent.test.World;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import javax.sql.DataSource;
import javax.sql.XADataSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** An application on the starter that moves 5 between two databases, with each of the supported frameworks. */
final class Transfers implements AutoCloseable {
    static final List<String> KILL_STEPS = List.of("after first prepare", "before first commit");
    static final int EXIT_STATUS = 86;
    private static final ThreadLocal<Consumer<String>> LISTENER = ThreadLocal.withInitial(() -> call -> { });

    enum Framework { JTA, JDBC_TEMPLATE, HIBERNATE }

    /** A registered database and the URL that selects its driver. */
    record Database(String resource, String url) {
    }

    /** What happens between the two halves of a transfer. */
    @FunctionalInterface
    interface Interlude {
        void run() throws SQLException;
    }

    final List<DataSource> pools;
    private final ConfigurableApplicationContext context;
    private final List<EntityManagerFactory> units = new ArrayList<>();

    /** The first database is that of {@code spring.datasource}. */
    Transfers(Database first, Database second) throws SQLException {
        XADataSource observed =
                World.observe(XADataSource.class, World.xa(first.url), "first", call -> LISTENER.get().accept(call));
        String prefix = "assent.datasources." + second.resource;
        context = new SpringApplicationBuilder(StarterTest.Bare.class)
                .initializers((GenericApplicationContext c) -> c.registerBean("target", XADataSource.class, () -> observed))
                .properties("assent.nodes=" + World.NODES, "assent.datasource-resource=" + first.resource,
                        prefix + ".url=" + second.url, prefix + ".username=assent", prefix + ".password=" + World.PASSWORD)
                .run();
        pools = List.of(context.getBean(DataSource.class), context.getBean(second.resource, DataSource.class));
        pools.forEach(pool -> units.add(createUnit(factory -> factory.setJtaDataSource(pool), Map.of())));
    }

    /** A persistence unit as applications write it for Atomikos: it names no JTA platform. */
    static EntityManagerFactory createUnit(Consumer<LocalContainerEntityManagerFactoryBean> connector, Map<String, ?> settings) {
        LocalContainerEntityManagerFactoryBean factory = new LocalContainerEntityManagerFactoryBean();
        factory.setManagedTypes(PersistenceManagedTypes.of(StarterTest.Account.class.getName(),
                ScopeTest.Versioned.class.getName()));
        connector.accept(factory);
        factory.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
        factory.setJpaPropertyMap(settings);
        factory.afterPropertiesSet();
        return factory.getObject();
    }

    /** Changes the account in the database {@code side}, runs the interlude, and changes it in the other. */
    void transfer(Framework framework, int account, int side, int timeout, Interlude interlude) throws Exception {
        Runnable work = () -> {
            try {
                change(framework, account, side);
                if (interlude != null && framework == Framework.HIBERNATE) {
                    findEntityManager(side).flush();
                }
                if (interlude != null) {
                    interlude.run();
                }
                change(framework, account, 1 - side);
            } catch (SQLException e) {
                throw new IllegalStateException(e);
            }
        };
        if (framework != Framework.JTA) {
            TransactionTemplate template = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
            template.setTimeout(timeout);
            template.executeWithoutResult(status -> work.run());
            return;
        }
        AssentJta jta = context.getBean(AssentJta.class);
        jta.setTransactionTimeout(timeout);
        jta.begin();
        try {
            work.run();
        } catch (RuntimeException e) {
            jta.rollback();
            throw e;
        }
        jta.commit();
    }

    private void change(Framework framework, int account, int side) throws SQLException {
        int amount = side == 0 ? -5 : 5;
        if (framework == Framework.HIBERNATE) {
            findEntityManager(side).find(StarterTest.Account.class, account).balance += amount;
        } else if (framework == Framework.JDBC_TEMPLATE) {
            World.add(pools.get(side), account, amount);
        } else {
            try (Connection connection = pools.get(side).getConnection()) {
                connection.createStatement().execute(
                        "update account set balance = balance + " + amount + " where id = " + account);
            }
        }
    }

    private EntityManager findEntityManager(int side) {
        return SharedEntityManagerCreator.createSharedEntityManager(units.get(side));
    }

    @Override
    public void close() {
        units.forEach(EntityManagerFactory::close);
        context.close();
    }

    /**
     * Leaves a transfer of each framework at each of {@link #KILL_STEPS}, prints their xids and dies.
     * Arguments: resource and URL of both databases, and the first account.
     */
    public static void main(String[] args) {
        try {
            Transfers application = new Transfers(new Database(args[0], args[1]), new Database(args[2], args[3]));
            int account = Integer.parseInt(args[4]);
            for (String step : KILL_STEPS) {
                for (Framework framework : Framework.values()) {
                    System.out.println("xid " + application.runUntil(step, framework, account++).get());
                }
            }
            Runtime.getRuntime().halt(EXIT_STATUS);
        } catch (Exception e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private CompletableFuture<String> runUntil(String step, Framework framework, int account) {
        CompletableFuture<String> reached = new CompletableFuture<>();
        new Thread(() -> {
            LISTENER.set(call -> {
                while (call.equals(step)) {
                    reached.complete(context.getBean(AssentJta.class).getTransactionKey());
                    LockSupport.park();
                }
            });
            try {
                transfer(framework, account, 0, 300, null);
                throw new IllegalStateException("there is no step " + step);
            } catch (Exception e) {
                reached.completeExceptionally(e);
            }
        }).start();
        return reached;
    }
}
