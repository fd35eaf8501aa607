package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;

import assent.jta.DoubtfulWork;
import assent.steps.LibraryTest.Scripts;
import assent.steps.Shop.Code;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.BeforeEach;

/** The service that {@link LibraryTest} starts, and an account for each test. */
abstract class LibraryFixture {
    static final ThreadLocal<long[]> FEE = ThreadLocal.withInitial(() -> new long[1]);
    static final List<String> UNSPLIT = new CopyOnWriteArrayList<>();
    static Service s;
    static EntityManagerFactory unit;
    static EntityManager entities;
    static Scripts steps;

    final int account = openAccount(POSTGRESQL);
    final Code write = () -> add(1);

    void add(int count) {
        s.jdbc().update("update account set balance = balance + ? where id = ?", count, account);
    }

    static void join(Code handler) {
        s.run(true, () -> s.call(s, handler));
    }

    static void runStep(Code work) {
        s.run(true, () -> steps.run(store(work), 0));
    }

    static void nest(Code work) {
        new UnseenWriteChecks(s, s).runApart(PROPAGATION_NESTED, work);
    }

    /** The work adds 1. It warns, can be refused and can be declared. */
    void checkListed(DoubtfulWork kind, String text, Code work) {
        assertFinds(s, text, () -> s.run(true, work));
        s.findPolicy().setRefused(Set.of(kind), true);
        assertRefused(text, () -> s.run(true, work));
        resetPolicy();
        s.jta.setIntendedWork(Set.of(kind));
        assertFinds(s, null, () -> s.run(true, work));
        assertEquals(4, readBalance(POSTGRESQL, account));
    }

    @BeforeEach
    void resetPolicy() {
        s.jta.setIntendedWork(Set.of());
        s.findPolicy().setRefused(Set.of(), true);
    }
}
