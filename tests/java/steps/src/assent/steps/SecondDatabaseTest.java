package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.CLIENT;
import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.StepSituations.runInSavepoint;
import static org.junit.jupiter.api.Assertions.assertEquals;

import assent.steps.Shop.Code;
import java.sql.Connection;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.core.JdbcTemplate;

/** A write to another database that outlives a rollback is reported. */
class SecondDatabaseTest {
    private static final String CREDIT = "update account set balance = balance + 1 where id = ?";

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aWriteThatARollbackLeavesIsReported(boolean isPostgresql) {
        List<String> databases = isPostgresql ? List.of(POSTGRESQL, MARIADB) : List.of(MARIADB, POSTGRESQL);
        List<String> names = isPostgresql ? List.of("bank-a", "bank-b") : List.of("bank-b", "bank-a");
        names.forEach(name -> CLIENT.post("/resource/" + name + "/test", Map.of()));
        int account = openAccount(POSTGRESQL, MARIADB);
        try (Service s = new Service(databases.get(0), new int[] {Service.findFreePort()}, "assent.strict=true",
                "assent.datasource-resource=" + names.get(0),
                "assent.datasources." + names.get(1) + ".url=" + databases.get(1))) {
            JdbcTemplate second = new JdbcTemplate(s.context.getBean(names.get(1), DataSource.class));
            Code first = () -> s.jdbc().update(CREDIT, account);
            Code other = () -> second.update(CREDIT, account);
            assertFinds(s, null, () -> s.run(true, () -> {
                other.run();
                runInSavepoint(s, () -> List.of(first, () -> second.execute("select 1")).forEach(Shop::run));
                try (Connection connection = s.jdbc().getDataSource().getConnection()) {
                    connection.setSavepoint();
                }
                List.of(other, first).forEach(Shop::run);
            }));
            assertFinds(s, "cannot undo the write", () -> s.run(true, () -> runInSavepoint(s, () -> {
                first.run();
                other.run();
            })));
            assertEquals(List.of(2L, 6L), databases.stream().map(database -> readBalance(database, account)).toList());
        }
    }
}
