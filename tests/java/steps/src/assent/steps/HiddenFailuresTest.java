package assent.steps;

import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.LockModeType;
import java.sql.Connection;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Failures and losses that a framework would hide reach the application or its log. */
class HiddenFailuresTest {
    private static Service s;
    private static EntityManager entities;

    private final int account = openAccount(POSTGRESQL);

    @BeforeAll
    static void start() {
        s = new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-a");
        entities = SharedEntityManagerCreator.createSharedEntityManager(s.context.getBean(EntityManagerFactory.class));
    }

    @AfterAll
    static void stop() {
        s.close();
    }

    private static void runUntilTimeout(Code work) {
        TransactionTemplate method = new TransactionTemplate(s.context.getBean(PlatformTransactionManager.class));
        method.setTimeout(4);
        method.executeWithoutResult(status -> {
            Shop.run(work);
            throw new AssertionError("find() has returned");
        });
    }

    private void assertNamesTimeout(Code work) {
        assertRefused("can only roll back, so no entity can be loaded.*it has timed out", () -> runUntilTimeout(work));
    }

    @Test
    void aClosedConnectionNamesTheTimeout() {
        assertRefused("closed, because its transaction has timed out", () -> runUntilTimeout(() -> {
            Connection connection = DataSourceUtils.getConnection(s.jdbc().getDataSource());
            Service.await("the loss of the connection", connection::isClosed);
            s.jdbc().update("update account set balance = 0 where id = ?", account);
        }));
    }

    @Test
    void aVoteNamesALostConnection() {
        assertRefused("the connection to a database has been lost", () -> s.run(true, () -> s.call(s, () -> {
            s.stock.add(account, 1, Way.JDBC);
            Service.connect(POSTGRESQL).execute("select pg_terminate_backend("
                    + s.jdbc().queryForObject("select pg_backend_pid()", Integer.class) + ", 60000)");
        })));
    }

    @Test
    void findThrowsAfterATimeout() {
        for (Code before : List.<Code>of(() -> { }, () -> s.stock.add(account, 1, Way.JDBC))) {
            assertNamesTimeout(() -> {
                before.run();
                Service.await("the timeout", s.jta::getRollbackOnly);
                Service.await("the loss of the connection", () -> {
                    entities.clear();
                    return entities.find(Shop.Account.class, account) == null;
                });
            });
        }
    }

    @Test
    void findThrowsIfItWaitsForALockUntilTheTimeout() {
        Service.connect(POSTGRESQL).execute("begin; select from account where id = " + account + " for update");
        try {
            assertNamesTimeout(() -> entities.find(Shop.Account.class, account, LockModeType.PESSIMISTIC_WRITE));
        } finally {
            Service.connect(POSTGRESQL).execute("rollback");
        }
    }

    @Test
    void findThrowsAfterAFailedStatement() {
        s.run(false, () -> {
            s.jta.setRollbackOnly();
            assertNull(entities.find(Shop.Account.class, -1));
            assertNotNull(entities.find(Shop.Account.class, account));
            entities.clear();
            assertThrows(RuntimeException.class, () -> s.jdbc().execute("select 1 / 0"));
            assertRefused("no entity can be loaded", () -> entities.find(Shop.Account.class, account));
        });
    }

    @Test
    void theCallerLearnsWhyTheLibraryHasFailedAStep() {
        assertRefused("cannot vote for the commit.*has changed its argument notes",
                () -> s.run(true, () -> s.call(s, () -> s.stock.amend(account, List.of(Shop.Note.of("a"))))));
        Code failure = () -> s.context.getBean(Shop.Plain.class).runPlain(store(() -> {
            throw new IllegalStateException("secret");
        }), 0);
        String error = Service.describe(assertThrows(RuntimeException.class, () -> s.run(true, () -> s.call(s, failure))));
        assertTrue(error.contains("has failed with IllegalStateException") && !error.contains("secret"), error);
    }
}
