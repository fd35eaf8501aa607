package assent.spring;

import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.Guard;
import assent.jta.AssentJta;
import assent.spring.StarterTest.Account;
import assent.spring.internal.boot.AssentProperties;
import assent.test.World;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.hibernate.context.spi.CurrentTenantIdentifierResolver;
import org.hibernate.engine.jdbc.connections.spi.MultiTenantConnectionProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.autoconfigure.jdbc.JdbcConnectionDetails;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** What the starter makes of an application that had a database before, and what it refuses. */
class ConfigurationTest {
    private final int account = World.openAccount(POSTGRESQL, MARIADB);

    /** PostgreSQL is the application's own database, and MariaDB has been added. */
    private static SpringApplicationBuilder describe(String... more) {
        return new SpringApplicationBuilder(StarterTest.Bare.class).properties("assent.nodes=" + World.NODES,
                "spring.datasource.url=" + POSTGRESQL, "spring.datasource.username=assent",
                "assent.datasources.bank-b.url=" + MARIADB, "assent.datasources.bank-b.username=assent",
                "assent.datasources.bank-b.password=" + World.PASSWORD).properties(more);
    }

    private static TransactionTemplate createTemplate(ConfigurableApplicationContext context) {
        return new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
    }

    private static void assertRefused(String cause, Executable action) {
        Throwable found = NestedExceptionUtils.getMostSpecificCause(assertThrows(Exception.class, action));
        assertTrue(found.getMessage().contains(cause), found.toString());
    }

    private void transfer(ConfigurableApplicationContext context) {
        createTemplate(context).executeWithoutResult(status -> {
            World.add(context.getBean(DataSource.class), account, -5);
            World.add(context.getBean("bank-b", DataSource.class), account, 5);
        });
    }

    @Test
    void anUnregisteredSpringDatasourceStaysTheDefaultAndCommitsAlone() throws Exception {
        try (ConfigurableApplicationContext context = describe().run()) {
            for (boolean commit : List.of(true, false)) {
                createTemplate(context).executeWithoutResult(status -> {
                    World.add(context.getBean(DataSource.class), account, 7);
                    if (!commit) {
                        status.setRollbackOnly();
                    }
                });
            }
            assertRefused("assentctl resource add dataSource", () -> transfer(context));
        }
        assertEquals(List.of(7L, 0L), World.balances(account));
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aRegisteredSpringDatasourceCommitsWithTheOthers(boolean listedTwice) throws Exception {
        try (ConfigurableApplicationContext context = (listedTwice
                ? describe("assent.datasources.bank-a.url=" + POSTGRESQL, "assent.datasources.bank-a.username=assent")
                : describe("assent.datasource-resource=bank-a")).run()) {
            transfer(context);
            assertEquals(2, context.getBeansOfType(DataSource.class).size());
            assertSame(context.getBean("dataSource"), context.getBean(DataSource.class));
            TransactionTemplate template = createTemplate(context);
            template.setIsolationLevel(TransactionDefinition.ISOLATION_REPEATABLE_READ);
            assertEquals("repeatable read", template.execute(status -> new JdbcTemplate(context.getBean(DataSource.class))
                    .queryForObject("show transaction_isolation", String.class)));
        }
        assertEquals(List.of(-5L, 5L), World.balances(account));
    }

    @ParameterizedTest
    @ValueSource(strings = {"BANK_B", "BANKB"})
    void variablesOverrideAndDefineDashedNames(String spelling) throws Exception {
        StandardEnvironment environment = new StandardEnvironment();
        String name = StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
        environment.getPropertySources().replace(name, new SystemEnvironmentPropertySource(name, Map.of(
                "ASSENT_DATASOURCES_" + spelling + "_PASSWORD", World.PASSWORD, "ASSENT_DATASOURCES_BANK_A_URL", POSTGRESQL,
                "ASSENT_DATASOURCES_BANK_A_USERNAME", "assent", "ASSENT_DATASOURCES_BANK_A_MAX_CONNECTIONS", "3")));
        try (ConfigurableApplicationContext context =
                describe("assent.datasources.bank-b.password=wrong").environment(environment).run()) {
            assertEquals(Set.of("bank-a", "bank-b"), context.getBeansOfType(DataSource.class).keySet());
            assertEquals(3, AssentProperties.bindDatabases(environment).get("bank-a").maxConnections());
            transfer(context);
        }
        assertEquals(List.of(-5L, 5L), World.balances(account));
    }

    @ParameterizedTest
    @CsvSource({"spring.datasource.hikari.schema, tenant", "spring.datasource.jndi-name, java:comp/env/shop"})
    void aSettingThatWouldBeIgnoredIsRefused(String name, String value) {
        assertRefused(name, () -> describe(name + "=" + value, "logging.level.root=off").run());
    }

    @ParameterizedTest
    @CsvSource({"assent.jms-resource=jms, true", "assent.datasource-resource=bank-a, true", "assent.jta=true, true",
        "assent.jta=false, false", "assent.namespace=, false"})
    void onlyXaEnablesJta(String setting, boolean expected) {
        try (ConfigurableApplicationContext context = StarterTest.start(StarterTest.Bare.class, "assent.nodes=" + World.NODES,
                "spring.datasource.url=" + POSTGRESQL, setting)) {
            assertEquals(expected, !context.getBeansOfType(AssentJta.class).isEmpty());
        }
    }

    @Test
    void aManagerThatReplacesThatOfJtaIsRefused() {
        assertRefused("manager 'own' replaces", () -> describe("logging.level.root=off").initializers(
                (GenericApplicationContext c) -> c.registerBean("own", PlatformTransactionManager.class,
                        () -> new JdbcTransactionManager(World.plain(POSTGRESQL)))).run());
    }

    @Test
    void aGuardOnAnotherPoolIsRefused() {
        assertRefused("bean 'own' is none", () -> describe("logging.level.root=off").initializers(
                (GenericApplicationContext c) -> {
                    c.registerBean("own", DataSource.class, () -> World.plain(POSTGRESQL));
                    c.registerBean(Guard.class, () -> Guard.unsigned(c.getBean("own", DataSource.class)));
                }).run());
    }

    @Test
    void aPrimaryPoolOutsideTheTransactionsIsRefused() {
        assertRefused("'own' is a HikariCP pool", () -> describe( "logging.level.root=off")
                .initializers((GenericApplicationContext context) -> context.registerBean("own", HikariDataSource.class,
                        () -> new HikariDataSource(), definition -> definition.setPrimary(true))).run());
    }

    @Test
    void aBeanThatIsNoCandidateDoesNotReplaceSpringDatasource() throws Exception {
        try (ConfigurableApplicationContext context = describe("assent.datasource-resource=bank-a")
                .initializers((GenericApplicationContext c) -> c.registerBean("reports", DataSource.class,
                        () -> World.plain(MARIADB), definition -> definition.setAutowireCandidate(false))).run()) {
            transfer(context);
        }
        assertEquals(List.of(-5L, 5L), World.balances(account));
    }

    /** As Testcontainers and Docker Compose supply them. */
    record Details(String getJdbcUrl, String getUsername, String getPassword) implements JdbcConnectionDetails {
    }

    @Test
    void connectionDetailsTakePrecedenceOverSpringDatasource() throws Exception {
        try (ConfigurableApplicationContext context =
                describe("assent.datasource-resource=bank-a", "spring.datasource.url=" + POSTGRESQL + "-missing")
                .initializers((GenericApplicationContext c) -> c.registerBean("details", JdbcConnectionDetails.class,
                        () -> new Details(POSTGRESQL, "assent", World.PASSWORD))).run()) {
            transfer(context);
        }
        assertEquals(List.of(-5L, 5L), World.balances(account));
    }

    @Test
    void aPersistenceUnitThatWouldNotJoinIsRefused() throws Exception {
        try (AssentJta jta = new AssentJta(World.CLIENT)) {
            DataSource pool = jta.dataSource("bank-a", World.xa(POSTGRESQL), 2);
            assertRefused("AtomikosJtaPlatform", () -> Transfers.createUnit(unit -> unit.setJtaDataSource(pool),
                    Map.of("hibernate.transaction.jta.platform", "Atomikos")));
            Transfers.createUnit(unit -> unit.setDataSource(World.plain(POSTGRESQL)), Map.of()).close();
        }
    }

    /** The interfaces differ between the versions of Hibernate. */
    private static EntityManagerFactory createTenantUnit(DataSource source) {
        InvocationHandler tenants = (self, method, args) -> switch (method.getName()) {
            case "getAnyConnection", "getConnection" -> source.getConnection();
            case "releaseAnyConnection", "releaseConnection" -> {
                ((Connection) args[args.length - 1]).close();
                yield null;
            }
            case "resolveCurrentTenantIdentifier" -> "acme";
            default -> method.isDefault() ? InvocationHandler.invokeDefault(self, method, args)
                    : method.getDeclaringClass() == Object.class ? method.invoke(source, args) : Boolean.FALSE;
        };
        Object both = Proxy.newProxyInstance(ConfigurationTest.class.getClassLoader(),
                new Class<?>[] {MultiTenantConnectionProvider.class, CurrentTenantIdentifierResolver.class}, tenants);
        return Transfers.createUnit(factory -> { },
                Map.of("hibernate.multi_tenant_connection_provider", both, "hibernate.tenant_identifier_resolver", both));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aResourceLocalUnitWorksUnlessACommitWouldLoseItsChanges(boolean hasTenants) throws Exception {
        try (ConfigurableApplicationContext context = describe("spring.datasource.password=" + World.PASSWORD).run();
                EntityManagerFactory unit = hasTenants ? createTenantUnit(context.getBean(DataSource.class))
                        : Transfers.createUnit(factory -> factory.setDataSource(context.getBean(DataSource.class)), Map.of());
                EntityManager older = unit.createEntityManager()) {
            EntityManager shared = SharedEntityManagerCreator.createSharedEntityManager(unit);
            TransactionTemplate jta = createTemplate(context);
            Consumer<Runnable> run = work -> jta.executeWithoutResult(status -> {
                World.add(context.getBean("bank-b", DataSource.class), account, 1);
                work.run();
            });
            new TransactionTemplate(new JpaTransactionManager(unit))
                    .executeWithoutResult(status -> shared.find(Account.class, account).balance += 5);
            run.accept(() -> assertEquals(5, shared.find(Account.class, account).balance));
            Account loaded = older.find(Account.class, account);
            Account added = new Account();
            added.id = -account;
            for (Runnable change : List.<Runnable>of(() -> shared.find(Account.class, account).balance++,
                    () -> shared.persist(added), () -> shared.remove(shared.getReference(Account.class, account)),
                    () -> loaded.balance++)) {
                assertRefused("resource-local", () -> run.accept(change));
            }
            older.clear();
            run.accept(() -> { });
            jta.setReadOnly(true);
            jta.executeWithoutResult(status -> shared.find(Account.class, account).balance++);
        }
        assertEquals(List.of(5L, 2L), World.balances(account));
    }

    @Test
    void theHealthIndicatorFollowsTheCluster() throws Exception {
        try (ConfigurableApplicationContext up = describe().run();
                ConfigurableApplicationContext down = describe("assent.nodes=127.0.0.1:" + World.findFreePort()).run()) {
            World.await("it is up", () -> up.getBean(HealthIndicator.class).health().getStatus().getCode().equals("UP"));
            assertEquals("DOWN", down.getBean(HealthIndicator.class).health().getStatus().getCode());
        }
    }
}
