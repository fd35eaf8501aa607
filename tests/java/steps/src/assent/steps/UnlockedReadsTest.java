package assent.steps;

import static assent.steps.LateCommitChecks.assertWarns;
import static assent.steps.Service.CLIENT;
import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A joined request that reads without a lock misses the change of a prepared transaction. */
class UnlockedReadsTest {
    /** MariaDB would otherwise refuse the update itself. */
    private static final String LIKE_MYSQL = "&sessionVariables=innodb_snapshot_isolation=OFF";
    private static final String READ = "select balance from account where id = ?";
    private static final String CREDIT = "update account set balance = balance + 1 where id = ?";
    private static final String OVERWRITE = "update account set balance = %d + 1 where id = ?";

    @ParameterizedTest
    @ValueSource(strings = {"bank-a", "bank-b"})
    void aWriteThatDependsOnSuchAReadCausesAWarning(String resource) {
        String database = resource.equals("bank-a") ? POSTGRESQL : MARIADB;
        CLIENT.post("/resource/" + resource + "/test", Map.of());
        try (Service s = new Service(database, new int[] {Service.findFreePort()}, "assent.datasource-resource=" + resource,
                "spring.datasource.url=" + database + (database.equals(MARIADB) ? LIKE_MYSQL : ""))) {
            int account = openAccount(database);
            int other = openAccount(database);
            assertWarns(s, null, () -> credit(s, account, READ, OVERWRITE, 0));
            for (List<String> form : List.of(List.of(READ + " for update", OVERWRITE),
                    List.of("select id, balance from account where id = ?", CREDIT),
                    List.of(READ, OVERWRITE + " and balance = %<d"), List.of("select id from account where id = ?", OVERWRITE))) {
                assertWarns(s, null, () -> credit(s, account, form.get(0), form.get(1), other));
            }
            for (String query : List.of(READ, "SELECT a.* FROM account a WHERE id = ?")) {
                long before = readBalance(database, account);
                assertWarns(s, "changes a row of account", () -> credit(s, account, query, OVERWRITE, account));
                assertEquals(before + 2, readBalance(database, account));
            }
            String debit = "update account set balance = balance - 1 where id = ?";
            assertWarns(s, "changes a row of account", () -> credit(s, account, READ, debit, account));
            assertWarns(s, "changes a row of account", () -> credit(s, account, READ, CREDIT, account));
            assertWarns(s, null, () -> credit(s, account, READ, debit + " and balance > 0", other));
            String insert = "insert into account select min(id) - ?, 0 from account";
            assertWarns(s, null, () -> credit(s, account, READ, insert, other));
            assertWarns(s, "inserts a row of account",
                    () -> credit(s, account, "select count(*) from account where balance = ?", insert, other));
            Service.connect(database).update("delete from account where id <= 0");
        }
    }

    /** Another transaction adds 100 to {@code rival}, unless that is 0, and commits between the two statements. */
    private static void credit(Service s, int account, String query, String update, int rival) {
        String change = "update account set balance = balance + 100 where id = " + rival;
        String name = "'" + UUID.randomUUID() + "'";
        boolean isPostgresql = s.database.equals(POSTGRESQL);
        List<String> preparation = rival == 0 ? List.of() : isPostgresql ? List.of("begin", change, "prepare transaction " + name)
                : List.of("xa start " + name, change, "xa end " + name, "xa prepare " + name);
        preparation.forEach(Service.connect(s.database)::execute);
        s.run(true, () -> s.call(s, () -> s.run(true, () -> {
            Object balance = s.jdbc().queryForMap(query, account).getOrDefault("balance", 0);
            if (rival != 0) {
                Service.connect(s.database).execute((isPostgresql ? "commit prepared " : "xa commit ") + name);
            }
            assertEquals(1, s.jdbc().update(update.formatted(balance), account));
        })));
    }
}
