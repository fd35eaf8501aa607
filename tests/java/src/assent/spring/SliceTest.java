package assent.spring;

import static assent.test.World.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;

import assent.test.World;
import jakarta.persistence.EntityManager;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.AutoConfigurationPackage;
import org.springframework.boot.test.autoconfigure.jdbc.AutoConfigureTestDatabase;
import org.springframework.boot.test.autoconfigure.orm.jpa.DataJpaTest;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.transaction.TestTransaction;
import org.springframework.transaction.PlatformTransactionManager;

/** An application's own {@code @DataJpaTest}, with its database and with an embedded one. */
class SliceTest {
    private static final String NODES = "assent.nodes=${TEST_NODES}";
    private static final String URL = "assent.datasources.bank-a.url=${TEST_POSTGRESQL}";

    @AutoConfigurationPackage
    static class Application {
    }

    @Nested
    @DirtiesContext
    @DataJpaTest(showSql = false, properties = {NODES, URL, "assent.datasources.bank-a.username=assent",
        "spring.flyway.enabled=true", "spring.flyway.user=postgres", "spring.flyway.schemas=migrated"})
    @AutoConfigureTestDatabase(replace = AutoConfigureTestDatabase.Replace.NONE)
    @ContextConfiguration(classes = Application.class)
    class OwnDatabase {
        @Autowired
        EntityManager entities;

        @Test
        void theTestIsRolledBack(@Autowired PlatformTransactionManager manager) {
            assertInstanceOf(AssentTransactionManager.class, manager);
            int account = World.openAccount(POSTGRESQL);
            entities.find(StarterTest.Account.class, account).balance = 7;
            entities.flush();
            TestTransaction.end();
            assertEquals(0, World.balance(POSTGRESQL, account));
        }

        @Test
        void flywayMigratesWithItsOwnUser() {
            assertEquals("postgres", entities.createNativeQuery("select name from migrated.author").getSingleResult());
        }
    }

    @Nested
    @DirtiesContext
    @DataJpaTest(showSql = false, properties = {NODES, URL})
    @ContextConfiguration(classes = Application.class)
    class EmbeddedDatabase {
        @Test
        void itKeepsLocalTransactions(@Autowired PlatformTransactionManager manager) {
            assertInstanceOf(JpaTransactionManager.class, manager);
        }
    }
}
