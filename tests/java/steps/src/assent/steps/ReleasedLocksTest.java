package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.CLIENT;
import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Shop.store;

import assent.jta.DoubtfulWork;
import assent.steps.Shop.Code;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.LockModeType;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.orm.jpa.SharedEntityManagerCreator;

/** A step's lock ends with the step, so it does not protect a later write. */
class ReleasedLocksTest {
    private static final String WARNING = "a step locks rows of ";

    @ParameterizedTest
    @ValueSource(strings = {"bank-a", "bank-b"})
    void aWriteThatReliesOnTheLockOfAnEarlierStepCausesAWarning(String resource) {
        var database = resource.equals("bank-a") ? POSTGRESQL : MARIADB;
        CLIENT.post("/resource/" + resource + "/test", Map.of());
        Service.connect(database).batchUpdate("create table trolley (id int primary key, n int)",
                "insert into trolley values (1, 0)", "create table trolley_item (trolley int references trolley (id))");
        try (Service s = new Service(database, new int[] {Service.findFreePort()}, "assent.datasource-resource=" + resource,
                "shop.scripts=true")) {
            s.findPolicy().setRefused(Set.of(DoubtfulWork.LOCKS), true);
            int account = openAccount(database);
            Code lock = () -> s.jdbc().queryForList("select n from trolley where id = 1 for update");
            Code update = () -> s.jdbc().update("update trolley set n = n + 1 where id = 1");
            Code insert = () -> s.jdbc().update("insert into trolley select max(id) + 1, 0 from trolley");
            Code refer = () -> {
                s.jdbc().queryForList("select * from account where id = ? for update", account);
                s.jdbc().update("insert into trolley_item values (1)");
            };
            Code hold = createStep(s, account, lock);
            for (Code write : List.of(update, createStep(s, account, update))) {
                assertFinds(s, WARNING + "trolley", () -> s.run(true, combine(hold, write)));
            }
            for (Code work : List.of(combine(hold, lock, update), combine(hold, createStep(s, account, lock, update)),
                    combine(createStep(s, account, lock, update), update), combine(createStep(s, account, update), hold),
                    combine(hold, insert), combine(createStep(s, account, refer), update), update)) {
                assertFinds(s, null, () -> s.run(true, work));
            }
            if (resource.equals("bank-a")) {
                checkEntities(s, account);
            }
        } finally {
            Service.connect(database).execute("drop table trolley_item, trolley");
        }
    }

    private static void checkEntities(Service s, int account) {
        EntityManager entities =
                SharedEntityManagerCreator.createSharedEntityManager(s.context.getBean(EntityManagerFactory.class));
        Code hold = () -> s.context.getBean(LibraryTest.Scripts.class).run(store(() -> {
            entities.find(Shop.Account.class, account, LockModeType.PESSIMISTIC_WRITE);
            s.jdbc().update("insert into trolley_item values (1)");
        }), 0);
        assertFinds(s, WARNING + "account",
                () -> s.run(true, combine(hold, () -> entities.find(Shop.Account.class, account).balance++)));
    }

    private static Code createStep(Service s, int account, Code... parts) {
        return () -> s.stock.runScripted(account, store(combine(parts)), 0);
    }

    private static Code combine(Code... parts) {
        return () -> List.of(parts).forEach(Shop::run);
    }
}
