package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.spring.steps.SagaStep;
import assent.spring.steps.StepTester;
import assent.spring.steps.TccStep;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import com.fasterxml.jackson.annotation.JsonInclude;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.LockModeType;
import java.sql.Connection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.springframework.http.ResponseEntity;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClientResponseException;
import org.springframework.web.client.RestTemplate;

/** Failures and losses that a framework would hide reach the application or its log. */
class HiddenFailuresTest {
    private static volatile boolean isOldRelease;
    private static Service s;
    private static EntityManager entities;

    private final int account = openAccount(POSTGRESQL);

    /** Omits a field that the old release lacked. */
    static class AddedField {
        @Override
        public boolean equals(Object value) {
            return isOldRelease;
        }

        @Override
        public int hashCode() {
            return 0;
        }
    }

    static class Line {
        @JsonInclude(JsonInclude.Include.NON_NULL)
        String note;
        @JsonInclude(value = JsonInclude.Include.CUSTOM, valueFilter = AddedField.class)
        int packSize;
    }

    @RestController
    static class Desk {
        @PostMapping("/run/respond")
        public ResponseEntity<Void> respond(@RequestParam("status") int status, @RequestParam("script") int script) {
            Shop.runScript(script);
            return ResponseEntity.status(status).build();
        }

        @TccStep(confirm = "grant", cancel = "forget")
        public int check(int script, int confirmScript) {
            Shop.runScript(script);
            return 1;
        }

        void grant(int script, int confirmScript, int result) {
            Shop.runScript(confirmScript);
        }

        void forget(int script, int confirmScript, int result) {
        }

        @SagaStep(compensate = "unpack")
        public Line pack(Map<String, List<Line>> lines) {
            return new Line();
        }

        void unpack(Map<String, List<Line>> lines, Line result) {
        }
    }

    @BeforeAll
    static void start() {
        s = new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-a",
                "spring.main.sources=" + Desk.class.getName());
        s.jta.setIntendedWork(Set.of());
        entities = SharedEntityManagerCreator.createSharedEntityManager(s.context.getBean(EntityManagerFactory.class));
    }

    @AfterAll
    static void stop() {
        s.close();
    }

    private static void runUntilTimeout(Code work) {
        TransactionTemplate method = new TransactionTemplate(s.context.getBean(PlatformTransactionManager.class));
        method.setTimeout(1);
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
    void aRepetitionThatChangesTheEntityOfAFailedTransactionIsReported() {
        for (int again : List.of(0, 1)) {
            assertEquals(again != 0, Findings.collect(() -> {
                Shop.Account detached = entities.find(Shop.Account.class, account);
                for (boolean commits : List.of(false, true)) {
                    detached.balance += commits ? again : 1;
                    s.run(commits, () -> entities.merge(detached));
                }
            }).toString().contains("still has its changes"));
        }
        assertEquals(3, readBalance(POSTGRESQL, account));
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

    private static Code respond(int status, Code handler) {
        return () -> s.run(false, () -> assertEquals(status, assertThrows(RestClientResponseException.class,
                () -> s.context.getBean(RestTemplate.class).postForEntity(s.url + "/run/respond?status=" + status + "&script="
                        + store(handler), null, String.class)).getStatusCode().value()));
    }

    @Test
    void aConfirmThatWritesAfterATryThatHasOnlyReadCausesAWarning() {
        Desk desk = s.context.getBean(Desk.class);
        int read = store(() -> s.stock.load(account));
        int write = store(() -> s.stock.add(account, 1, Way.JDBC));
        assertFinds(s, "has reserved nothing", () -> Service.awaitEnd(s.run(true, () -> desk.check(read, write))));
        assertFinds(s, null, () -> Service.awaitEnd(s.run(true, () -> desk.check(write, write))));
        assertFinds(s, null, () -> Service.awaitEnd(s.run(true, () -> desk.check(read, read))));
    }

    private static List<String> compensate(boolean afterDeployment) {
        Line noted = new Line();
        noted.note = "fragile";
        return Findings.collect(() -> s.context.getBean(StepTester.class).rollBack(() -> {
            isOldRelease = afterDeployment;
            s.context.getBean(Desk.class).pack(Map.of("secret", List.of(new Line(), noted)));
            isOldRelease = false;
        }));
    }

    @Test
    void aFieldThatTheStoredValueLacksCausesAWarning() {
        assertEquals(List.of(), compensate(false));
        List<String> warnings = compensate(true);
        assertEquals(2, warnings.size(), warnings.toString());
        assertTrue(warnings.get(0).matches("the stored argument lines .* lacks the field packSize,.*"), warnings.get(0));
        assertTrue(warnings.get(1).matches("the stored result .* lacks the field packSize,.*"), warnings.get(1));
        assertFalse(warnings.toString().contains("secret"));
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
