package assent.steps;

import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.jta.AssentPropagation;
import assent.jta.AssentPropagation.UnseenWritePolicy;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.LockModeType;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Map;
import org.hibernate.boot.spi.SessionFactoryOptions;
import org.hibernate.cache.cfg.spi.DomainDataRegionBuildingContext;
import org.hibernate.cache.cfg.spi.DomainDataRegionConfig;
import org.hibernate.cache.spi.support.DomainDataStorageAccess;
import org.hibernate.cache.spi.support.RegionFactoryTemplate;
import org.hibernate.cache.spi.support.StorageAccess;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Work that misses a write of another request is reported. {@code reader} has not registered the database of {@code s}. */
record UnseenWriteChecks(Service s, Service reader) {
    private static final String CAUSE = "cannot see what another part";

    /** A second-level cache that keeps nothing. */
    public static final class Cache extends RegionFactoryTemplate {
        @Override
        protected DomainDataStorageAccess createDomainDataStorageAccess(DomainDataRegionConfig config,
                DomainDataRegionBuildingContext context) {
            return (DomainDataStorageAccess) Proxy.newProxyInstance(getClass().getClassLoader(),
                    new Class<?>[] {DomainDataStorageAccess.class}, (self, method, args) -> null);
        }

        @Override
        protected StorageAccess createQueryResultsRegionStorageAccess(String name, SessionFactoryImplementor factory) {
            return createDomainDataStorageAccess(null, null);
        }

        @Override
        protected StorageAccess createTimestampsRegionStorageAccess(String name, SessionFactoryImplementor factory) {
            return createDomainDataStorageAccess(null, null);
        }

        @Override
        @SuppressWarnings("rawtypes")
        protected void prepareForUse(SessionFactoryOptions options, Map settings) {
        }

        @Override
        protected void releaseFromUse() {
        }
    }

    void run() throws Exception {
        int account = openAccount(s.database);
        int other = openAccount(s.database);
        Code write = () -> s.stock.add(account, 1, Way.JDBC);
        Code read = () -> s.jdbc().queryForList("select * from account where id = ?", account);
        Code sequence = () -> s.run(true, () -> send(write, read));
        assertEquals(1, listWarnings(sequence, sequence).size());
        setPolicy(UnseenWritePolicy.ALLOW);
        sequence.run();
        assertRefused("REQUIRES_NEW needs a lock", () -> s.run(true, () -> send(() -> {
            write.run();
            runApart(TransactionDefinition.PROPAGATION_REQUIRES_NEW, write);
        })));
        setPolicy(UnseenWritePolicy.REFUSE);
        try {
            checkRefusals(write, read, account, other);
            assertEquals(List.of(3L, 0L), List.of(readBalance(s.database, account), readBalance(s.database, other)));
            s.run(true, () -> send(read, read, write, () -> s.stock.add(other, 1, Way.JDBC),
                    () -> s.jdbc().update("insert into account values (?, 0)", -other)));
            s.run(true, () -> {
                read.run();
                send(write);
            });
            s.run(true, () -> { // Spring's own meaning
                write.run();
                runApart(TransactionDefinition.PROPAGATION_REQUIRES_NEW, read);
            });
            if (s.database.startsWith("jdbc:postgresql")) {
                s.run(true, () -> send(() -> s.jdbc().update("insert into entry values (2)"), read));
            } else {
                assertRefused("from the snapshot", () -> s.run(true, () -> send(() -> s.run(true, () -> {
                    read.run();
                    runApart(TransactionDefinition.PROPAGATION_REQUIRES_NEW, () -> s.stock.add(other, 0, Way.JDBC));
                    read.run();
                    write.run();
                }))));
            }
            assertEquals(List.of(6L, 1L), List.of(readBalance(s.database, account), readBalance(s.database, other)));
        } finally {
            setPolicy(UnseenWritePolicy.WARN);
        }
    }

    /** A statement that locks a row by its key, and finds it, would have waited for any change of that row. */
    void checkCart() {
        Code locked = () -> take(openAccount(s.database), "select balance from account where id = ? for update");
        Code entity = () -> s.run(true, () -> SharedEntityManagerCreator
                .createSharedEntityManager(s.context.getBean(EntityManagerFactory.class))
                .find(Shop.Account.class, openAccount(s.database), LockModeType.PESSIMISTIC_WRITE).balance++);
        setPolicy(UnseenWritePolicy.REFUSE);
        try {
            s.run(true, () -> send(locked, locked, entity));
            for (String query : List.of("from account where id = ?", "from account where id = ? and balance < 0 for update",
                    "from account where id = ? and balance <= (select sum(balance) from account) for update",
                    "from account a, account b where a.id = ? and b.id = a.id for update",
                    ", abs(1) from account where id = ? for update")) {
                assertAll(query, () -> assertRefused(CAUSE, () -> s.run(true,
                        () -> send(locked, () -> take(openAccount(s.database), "select 1 " + query)))));
            }
        } finally {
            setPolicy(UnseenWritePolicy.WARN);
        }
    }

    private void take(int account, String query) {
        s.jdbc().queryForList(query, account);
        s.jdbc().update("update account set balance = balance - 1 where id = ?", account);
    }

    private void checkRefusals(Code write, Code read, int account, int other) {
        Code insert = () -> s.jdbc().update("insert into account values (?, 0)", -account);
        Code step = () -> reader.stock.pay(other, store(() -> reader.jdbc().queryForList("select sum(balance) from account")));
        for (Code work : List.<Code>of(() -> send(write, read),
                () -> send(write, () -> s.stock.load(account)),
                () -> send(write, () -> s.jdbc().queryForList("/* assent guard */ select id as assent_id from account")),
                () -> send(() -> s.jdbc().queryForList("select credit(?)", account), read),
                () -> send(() -> send(write), () -> send(read)),
                () -> send(() -> {
                    write.run();
                    send(read);
                }), () -> {
                    send(write);
                    read.run();
                }, () -> send(() -> {
                    write.run();
                    runApart(TransactionDefinition.PROPAGATION_REQUIRES_NEW, read);
                }), () -> send(() -> {
                    write.run();
                    runApart(TransactionDefinition.PROPAGATION_NOT_SUPPORTED, read);
                }))) {
            assertRefused(CAUSE, () -> s.run(true, work));
        }
        for (int propagation : List.of(TransactionDefinition.PROPAGATION_REQUIRES_NEW,
                TransactionDefinition.PROPAGATION_NOT_SUPPORTED)) {
            assertRefused("neither sees nor can change", () -> s.run(true, () -> {
                send(write);
                runApart(propagation, () -> send(read));
            }));
        }
        if (s.database.startsWith("jdbc:postgresql")) {
            Service.connect(s.database).execute("create table posting (id int); create function post() returns trigger language "
                    + "plpgsql as 'begin perform credit(new.id); return new; end'; "
                    + "create trigger post after insert on posting for each row execute function post()");
            assertRefused(CAUSE, () -> s.run(true,
                    () -> send(insert, () -> s.jdbc().update("insert into posting values (?)", -account))));
        }
        s.run(true, () -> s.call(reader, step));
        assertRefused(CAUSE + "|the step Stock.pay has failed", () -> s.run(true, () -> {
            send(write);
            s.call(reader, step);
        }));
        for (String change : List.of("where id = " + -account, "where id in (" + -account + ", " + other + ")")) {
            assertRefused(CAUSE + "|a lock that an earlier request", // InnoDB waits for the new row
                    () -> s.run(true, () -> send(insert, () -> s.jdbc().update("update account set balance = 1 " + change))));
        }
    }

    private void send(Code... requests) {
        for (Code request : requests) {
            s.call(s, request);
        }
    }

    void runApart(int propagation, Code work) {
        TransactionTemplate apart = new TransactionTemplate(s.context.getBean(PlatformTransactionManager.class));
        apart.setPropagationBehavior(propagation);
        apart.executeWithoutResult(status -> Shop.run(work));
    }

    private void setPolicy(UnseenWritePolicy policy) {
        List.of(s, reader).forEach(each -> new AssentPropagation(each.jta, List.of(Service.KEY)).setUnseenWritePolicy(policy));
    }

    private static List<String> listWarnings(Code... works) {
        List<String> warnings = Findings.collect("unseen-writes", () -> List.of(works).forEach(Shop::run));
        warnings.forEach(warning -> assertTrue(warning.contains(CAUSE), warning));
        return warnings;
    }
}
