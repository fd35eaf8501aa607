package assent.steps;

import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.spring.steps.SagaStep;
import assent.spring.steps.StepContext;
import assent.spring.steps.StepTester;
import assent.spring.steps.TccStep;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import javax.sql.DataSource;
import org.hibernate.Session;
import org.hibernate.context.spi.CurrentTenantIdentifierResolver;
import org.hibernate.engine.jdbc.connections.spi.MultiTenantConnectionProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.SpringVersion;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;

/** Steps behind a data source that chooses a tenant's schema. */
class TenantSchemasTest {
    private static final ThreadLocal<String> TENANT = new ThreadLocal<>();
    private static final List<String> UNDONE = new ArrayList<>();

    static class Seats {
        @TccStep(confirm = "confirm", cancel = "cancel", requiresTransaction = false)
        public void hold(String tenant) {
        }

        void confirm(String tenant) {
        }

        void cancel(String tenant) {
            UNDONE.add(tenant);
        }
    }

    /** Its guard row is in the login's schema. */
    static class Gear {
        private final DataSource pool;

        Gear(DataSource pool) {
            this.pool = pool;
        }

        @SagaStep(compensate = "takeBack")
        public void lend(String tenant, boolean isPostgresql) {
            new JdbcTemplate(route(pool, isPostgresql, tenant)).update("update gear set n = n - 1");
        }

        void takeBack(String tenant, boolean isPostgresql) {
            new JdbcTemplate(route(pool, isPostgresql, tenant)).update("update gear set n = n + 1");
        }
    }

    private static DataSource route(DataSource pool, boolean isPostgresql, String home) {
        DataSource router = new DelegatingDataSource(pool) {
            @Override
            public Connection getConnection() throws SQLException {
                Connection connection = super.getConnection();
                String schema = TENANT.get() == null ? home : TENANT.get();
                if (isPostgresql) {
                    connection.setSchema(schema);
                } else {
                    connection.setCatalog(schema);
                }
                return connection;
            }
        };
        // The proxy of Spring 6.0 turns auto-commit on, which a connection in a JTA transaction refuses.
        return SpringVersion.getVersion().startsWith("6.0.") ? router : new LazyConnectionDataSourceProxy(router);
    }

    private static String createSchema(String url) {
        String name = "tenant_" + UUID.randomUUID().toString().substring(0, 8);
        Service.connect(url).execute("create schema " + name);
        return name;
    }

    /** The signatures of these interfaces differ between the versions of Hibernate. */
    private static Object implement(Class<?> type, InvocationHandler handler) {
        return Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, args) -> {
            if (method.getDeclaringClass() == Object.class) {
                return method.invoke(handler, args);
            }
            return method.isDefault() ? InvocationHandler.invokeDefault(self, method, args)
                    : method.getReturnType() == boolean.class ? false : handler.invoke(self, method, args);
        });
    }

    /** Its provider chooses a schema in SQL. Its resolver throws without a tenant. */
    private static EntityManagerFactory createUnit(DataSource pool, String choice) {
        Object provider = implement(MultiTenantConnectionProvider.class, (self, method, args) -> {
            if (method.getName().startsWith("release")) {
                ((Connection) args[args.length - 1]).close();
                return null;
            }
            Connection connection = pool.getConnection();
            if (args != null) {
                connection.createStatement().execute(choice + args[0]);
            }
            return connection;
        });
        LocalContainerEntityManagerFactoryBean unit = new LocalContainerEntityManagerFactoryBean();
        unit.setJtaDataSource(pool);
        unit.setPackagesToScan("assent.none");
        unit.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
        unit.setJpaPropertyMap(Map.of("hibernate.multi_tenant_connection_provider", provider,
                "hibernate.tenant_identifier_resolver",
                implement(CurrentTenantIdentifierResolver.class, (self, method, args) -> TENANT.get().strip())));
        unit.afterPropertiesSet();
        return unit.getObject();
    }

    /** As with a provider for tenants, whose type differs between the versions, Hibernate calls the code that chooses it. */
    @Test
    void aStatementBeforeHibernatesChoiceOfASchemaIsReported() throws Exception {
        try (Service s = new Service(POSTGRESQL, new int[] {Service.findFreePort()})) {
            EntityManager entities =
                    SharedEntityManagerCreator.createSharedEntityManager(s.context.getBean(EntityManagerFactory.class));
            Shop.Code choose = () -> entities.unwrap(Session.class).doWork(connection -> connection.setSchema("tenant"));
            Shop.Code query = () -> s.jdbc().execute("select 1");
            LateCommitChecks.assertFinds(s, null, () -> s.run(true, choose));
            LateCommitChecks.assertFinds(s, "before Hibernate",
                    () -> s.run(true, () -> List.of(query, choose).forEach(Shop::run)));
            List<Connection> kept = new ArrayList<>();
            s.run(true, () -> kept.add(s.jdbc().getDataSource().getConnection()));
            assertDoesNotThrow(() -> kept.get(0).setSchema("public"));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aStepMayWorkInASchemaWithoutAGuardTable(boolean isPostgresql) {
        String url = isPostgresql ? POSTGRESQL : MARIADB;
        String tenant = createSchema(url);
        Service.connect(url).execute("create table " + tenant + ".gear as select 10 as n");
        try (ConfigurableApplicationContext context = DeclarationTest.start(c -> {
            c.registerBean(Gear.class, () -> new Gear(c.getBean(DataSource.class)));
            c.registerBean(StepTester.class);
        }, "spring.datasource.url=" + url, "assent.refused=schemas")) {
            context.getBean(StepTester.class).commit(() -> context.getBean(Gear.class).lend(tenant, isPostgresql));
            assertEquals(9, Service.connect(url).queryForObject("select n from " + tenant + ".gear", Integer.class));
        } finally {
            Service.connect(url).execute("drop schema " + tenant + (isPostgresql ? " cascade" : ""));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void eachTenantGetsItsGuardTableAndNoCallbackUsesAnother(boolean isPostgresql) {
        String url = isPostgresql ? POSTGRESQL : MARIADB;
        List<String> tenants = List.of(createSchema(url), createSchema(url));
        try (ConfigurableApplicationContext context = DeclarationTest.start(c -> {
            c.registerBean(Seats.class);
            c.registerBean(StepTester.class);
            c.registerBean(StepContext.class, () -> StepContext.of(new ThreadLocal<>()));
            c.registerBean(DataSource.class, () -> route(c.getBean("bank", DataSource.class), isPostgresql, tenants.get(0)),
                    definition -> definition.setPrimary(true));
        }, "assent.datasources.bank.url=" + url)) {
            Seats seats = context.getBean(Seats.class);
            StepTester tester = context.getBean(StepTester.class);
            UNDONE.clear();
            tester.rollBack(() -> seats.hold("first"));
            TENANT.set(tenants.get(1));
            String error = assertThrows(AssertionError.class, () -> tester.rollBack(() -> seats.hold("second"))).getMessage();
            assertTrue(error.contains("ran in the schema " + tenants.get(1)), error);
            assertEquals(List.of("first"), UNDONE);
            assertTrue(Findings.collect(() -> seats.hold("alone")).toString()
                    .contains("nothing calls its confirm"));
        } finally {
            TENANT.remove();
            tenants.forEach(name -> Service.connect(url).execute("drop schema " + name + (isPostgresql ? " cascade" : "")));
        }
    }
}
