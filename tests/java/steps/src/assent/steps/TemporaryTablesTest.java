package assent.steps;

import static assent.steps.Service.CLIENT;
import static assent.steps.Service.MARIADB;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** MariaDB reports a temporary table like a change that no rollback undoes. */
class TemporaryTablesTest {
    @Test
    void onlyAWriteToATableWithoutTransactionsFlagsTheRollback() {
        CLIENT.post("/resource/bank-b/test", Map.of());
        Service.connect(MARIADB).batchUpdate("create table stall (n int) engine = MyISAM", "create table booth (n int)");
        try (Service s = new Service(MARIADB, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-b")) {
            for (String table : List.of("scratch", "booth", "stall")) {
                String xid = s.run(false, () -> s.call(s, () -> List.of("create or replace temporary table scratch (n int)",
                        "select * from stall", "insert into " + table + " values (1)").forEach(s.jdbc()::execute)));
                assertEquals(table.equals("stall") ? "HEURISTIC" : "", CLIENT.status(xid).outcome());
            }
        } finally {
            Service.connect(MARIADB).execute("drop table stall, booth");
        }
    }
}
