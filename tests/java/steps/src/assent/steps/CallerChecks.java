package assent.steps;

import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.listEvents;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static assent.steps.StepsTest.failInsert;
import static org.junit.jupiter.api.Assertions.assertEquals;

import assent.client.Guard;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import jakarta.persistence.EntityManagerFactory;
import java.sql.Connection;
import java.util.List;
import java.util.UUID;
import javax.sql.DataSource;
import org.postgresql.PGConnection;
import org.springframework.orm.jpa.SharedEntityManagerCreator;

/** A caller and its step that use the same tables. */
final class CallerChecks {
    private CallerChecks() {
    }

    /** Only the step "take" of this service is reviewed. PostgreSQL knows each one's tables, and reads no older snapshot. */
    static void checkDoubts(Service s, boolean isPostgresql) throws Exception {
        int account = openAccount(s.database);
        int fresh = -account;
        String insert = "insert into account values (" + fresh + ", 20)";
        Code lookUp = () -> s.stock.pay(account, store(() -> s.jdbc().queryForList("select * from account where id < 0")));
        Code debit = () -> s.stock.runScripted(account, 0, 0);
        Code read = () -> s.jdbc().queryForList("select * from account where id = ?", account);
        String shared = "to which its caller may write";
        for (Code work : List.<Code>of(() -> {
            s.jdbc().update(insert);
            lookUp.run();
        }, () -> {
            Shop.Account unflushed = new Shop.Account();
            unflushed.id = fresh;
            SharedEntityManagerCreator.createSharedEntityManager(s.context.getBean(EntityManagerFactory.class))
                    .persist(unflushed);
            lookUp.run();
        }, () -> {
            read.run();
            debit.run();
            s.jdbc().update("update account set balance = -5 where id = ?", account);
        }, () -> s.stock.runScripted(account, store(lookUp), 0))) {
            assertRefused(shared, () -> s.run(true, work));
        }
        assertRefused(shared, () -> s.run(true, () -> s.call(s, () -> {
            s.jdbc().update(insert);
            lookUp.run();
        })));
        Service.await("all are compensated", () -> listEvents(account).size() == 5);
        s.run(true, () -> {
            debit.run();
            s.stock.add(account, 1, Way.JDBC);
        });
        if (isPostgresql) {
            Service.connect(s.database).execute("create table entry (id int)");
            Code work = () -> {
                read.run();
                s.jdbc().update("insert into entry values (1)");
                debit.run();
                read.run();
            };
            s.run(true, work);
            assertRefused("older snapshot", () -> s.run(true, () -> {
                s.jta.setTransactionIsolation(Connection.TRANSACTION_REPEATABLE_READ);
                work.run();
            }));
            checkEarlySnapshot(s);
        } else {
            assertRefused("caught an SQL error", () -> s.run(true, () -> s.stock.runScripted(account,
                    store(() -> assertRefused("missing", () -> s.jdbc().update("delete from missing"))), 0)));
            for (int checks : List.of(1, 0)) {
                Service.connect(s.database).execute("create or replace table card (id int primary key)");
                LateCommitChecks.assertFinds(s, checks == 0 ? "unique_checks" : null,
                        () -> s.run(true, () -> failInsert(s.jdbc()::execute, checks)));
            }
        }
        Service.await("the rows match", () -> readBalance(s.database, account) == (isPostgresql ? -1 : 0));
        assertEquals(List.of(), s.jdbc().queryForList("select * from account where id = ?", fresh));
    }

    /** The caller's first statement follows the step. A guard row or the driver's connection has taken its snapshot before. */
    private static void checkEarlySnapshot(Service s) {
        DataSource pool = s.jdbc().getDataSource();
        for (String use : List.of("connection", "guard", "driver")) {
            boolean isStale = !use.equals("connection");
            assertEquals(isStale ? 1 : 0, Findings.collect("older snapshot", () -> s.run(true, () -> {
                int account = openAccount(s.database);
                s.jta.setTransactionIsolation(Connection.TRANSACTION_REPEATABLE_READ);
                try (Connection connection = pool.getConnection()) {
                    if (use.equals("guard")) {
                        Guard.consume(connection, "snapshots", UUID.randomUUID().toString());
                    } else if (use.equals("driver")) {
                        connection.unwrap(PGConnection.class);
                    }
                }
                s.stock.runScripted(account, 0, 0);
                assertEquals(isStale ? 0 : -1,
                        s.jdbc().queryForObject("select balance from account where id = ?", Integer.class, account), use);
            })).size(), use);
        }
    }
}
