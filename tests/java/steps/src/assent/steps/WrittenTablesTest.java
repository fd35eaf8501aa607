package assent.steps;

import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.jta.AssentPropagation;
import assent.jta.AssentPropagation.UnseenWritePolicy;
import assent.steps.Shop.Code;
import java.util.List;
import java.util.Map;
import java.util.function.IntBinaryOperator;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.dao.DataAccessException;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.jdbc.core.JdbcTemplate;

/** The tables that requests and steps write, in a database of MariaDB or MySQL that has nothing but tables at first. */
class WrittenTablesTest {
    private static final String DEBIT = "update purse set n = n - 1";
    private static final String READ = "select n from shelf";

    private Service s;
    private JdbcTemplate admin;
    private int aliases;

    static Stream<String> listServers() {
        String port = System.getenv("TEST_MYSQL_PORT");
        return Stream.concat(Stream.of(System.getenv("TEST_MARIADB")),
                Stream.ofNullable(port == null ? null : "jdbc:mysql://127.0.0.1:" + port + "/bank"));
    }

    @ParameterizedTest
    @MethodSource("listServers")
    void onlyTheWrittenTablesCount(String server) throws Exception {
        String login = Service.LOGIN + "&allowPublicKeyRetrieval=true";
        String kind = server.split(":")[1];
        Service.connect(server + login).batchUpdate("create database tenant_plain", "create database tenant_beside");
        String database = server.replace("/bank", "/tenant_plain") + login;
        admin = Service.connect(database);
        Stream.of("purse", "shelf", "journal").forEach(table -> admin.batchUpdate(
                "create table " + table + " (id int primary key, n int)", "insert into " + table + " values (1, 0)"));
        Service.CLIENT.post("/resource/plain-" + kind, Map.of("kind", kind, "address", server.split("/")[2], "database",
                "tenant_plain", "user", "assent", "passwordFile",
                Service.CLIENT.get("/resource/bank-a").path("passwordFile").asText()));
        Service.CLIENT.post("/resource/plain-" + kind + "/test", Map.of());
        try (Service started = start(database, kind)) {
            assertAll(this::checkTables, this::checkSnapshot, this::checkCompensation,
                    this::checkTruncate, this::checkDuplicates,
                    this::checkRowCounts, this::checkOverwrite, this::checkObjects);
        }
        try (Service started = start(database, kind)) {
            checkNewTrigger();
        }
        try (Service started = start(database.replace("user=assent", "user=clerk"), kind)) {
            assertRefused("the database plain-.*privileges TRIGGER and EXECUTE", () -> send(DEBIT, READ));
        }
    }

    private Service start(String database, String kind) {
        s = new Service(database, new int[] {Service.findFreePort()}, "assent.datasource-resource=plain-" + kind,
                "assent.propagation.unseen-writes=refuse");
        return s;
    }

    private void checkTables() {
        send(DEBIT, READ, "update shelf set n = n + 1");
        s.run(true, () -> {
            s.jdbc().execute(DEBIT);
            s.call(s, () -> s.jdbc().execute(READ));
        });
        for (String write : List.of("update purse p, shelf s set s.n = s.n + 1", "update `tenant_plain`.`shelf` set n = 7",
                "delete s from purse p join shelf s on s.id = p.id", "/* it's new */ insert shelf values (2, 0)")) {
            assertRefused("the table shelf of plain-", () -> send(write, "select n from tenant_plain.`shelf`"));
        }
        admin.execute("create table label (shelf int)");
        send("insert into label (shelf) values (1)", "select n from shelf");
        admin.execute("create table crate (n int)");
        assertRefused("the table crate", () -> send("insert crate values (1)", "select n from crate"));
        Code batch = () -> s.jdbc().batchUpdate(DEBIT, DEBIT);
        assertRefused("the database plain-", () -> s.run(true, () -> {
            s.call(s, batch);
            s.call(s, () -> s.jdbc().execute("select n from purse"));
        }));
        assertRefused("the database plain-.*is unknown", () -> s.run(true, () -> {
            s.call(s, () -> s.jdbc().execute("insert into journal values (2, 0)"));
            s.call(s, batch);
        }));
    }

    /** The request makes the library read the catalog, between the caller's write and its first read. */
    private void checkSnapshot() {
        s.run(true, () -> {
            s.jdbc().execute("update purse as unheard_of set n = 0");
            s.call(s, () -> { });
            admin.update("update shelf set n = 42");
            assertEquals(42, s.jdbc().queryForObject(READ, Integer.class));
        });
    }

    private void checkObjects() {
        admin.execute("create view tenant_beside.funds as select n from tenant_plain.purse");
        assertRefused("the database plain-.*names the database tenant_beside",
                () -> send(DEBIT, "select n from `tenant_beside`.funds"));
        checkObject("view savings", " as select n from purse", "select n from savings");
        checkObject("function count_savings", "() returns int reads sql data return (select n from purse)",
                "select count_savings()");
        checkObject("trigger fill", " after update on purse for each row update shelf set n = 1", null);
        checkObject("table pouch", " (id int, foreign key (id) references purse (id) on update cascade)", null);
        checkObject("table `odd-name`", " (id int)", null);
        send("update purse as emptied set n = 0", READ);
    }

    private void checkObject(String object, String definition, String query) {
        admin.execute("create " + object + definition);
        try {
            assertRefused("the database plain-.* one table, because it has .*" + object.split(" ")[1].replace("`", ""),
                    () -> send(DEBIT, query != null ? query : composeNewQuery()));
        } finally {
            admin.execute("drop " + object);
        }
    }

    /** A new word makes the library read the catalog at once. */
    private String composeNewQuery() {
        return READ + " as alias" + aliases++;
    }

    /** No statement names it, so the warning may follow the transaction. */
    private void checkNewTrigger() throws Exception {
        new AssentPropagation(s.jta, List.of(Service.KEY)).setUnseenWritePolicy(UnseenWritePolicy.WARN);
        assertEquals(List.of(), Findings.collect("the database plain-", () -> send(DEBIT, READ)));
        admin.execute("create trigger refill after update on purse for each row update shelf set n = 2");
        Service.await("the catalog is read again",
                () -> !Findings.collect("the database plain-", () -> send(DEBIT, READ)).isEmpty());
    }

    private void checkCompensation() {
        String take = "update shelf set n = n - 1";
        Code audited = () -> run(take, "insert into journal values (3, 0)", "update journal set n = 1 where id = 3");
        Code both = () -> run(take, DEBIT);
        assertEquals(List.of(), rollBack(audited, () -> run(take)));
        assertEquals(List.of(), rollBack(both, both));
        assertEquals(List.of(), rollBack(both, () -> run("update shelf s, purse p set s.n = s.n + 1, p.n = p.n + 1")));
        assertTrue(rollBack(both, () -> run(take)).toString().contains("does not write a table other than shelf"));
        assertEquals(List.of(), rollBack(s.stock::delegateByResult, () -> run(take), both));
        assertEquals(List.of(), rollBack(s.stock::delegateByResult, both, both));
        assertTrue(rollBack(s.stock::delegateByResult, both, () -> run(take)).toString()
                .contains("not write a table other than shelf"));
    }

    /** Each case has the step, its compensation and the warning. Those come once, so they are last. */
    private void checkRowCounts() {
        admin.execute("create table seat (id int primary key, n int)");
        String first = "update seat set n = n + 1 where id = 1";
        String all = "update seat set n = n - 1";
        String added = "delete from seat where id > 2";
        for (List<String> each : List.of(List.of(first + ";" + first.replace("id = 1", "id = 2"), all, ""),
                List.of(first, first + ";" + first, ""), List.of("insert into seat values (3, 0), (4, 0)", added, ""),
                List.of("insert into seat (id) values (3), (4), (5), (6), (7), (8), (9)", added, ""),
                List.of(first, "delete from seat where id = 1;insert into seat values (1, 0)", ""),
                List.of(first, all, "updates more rows of seat"),
                List.of(first, "delete from seat where id = 1", "deletes more rows of seat"))) {
            admin.batchUpdate("delete from seat", "insert into seat values (1, 0), (2, 0)");
            List<String> warnings = rollBack(() -> run(each.get(0).split(";")), () -> run(each.get(1).split(";")));
            assertEquals(each.get(2).isEmpty() ? List.of() : List.of(true),
                    warnings.stream().map(warning -> warning.contains(each.get(2))).toList(), each + ": " + warnings);
        }
    }

    /** Each case has the compensation's query and update. Only the last may lose a concurrent change. */
    private void checkOverwrite() {
        admin.batchUpdate("create table tank (id int primary key, n int, status text)", "insert into tank values (1, 0, '')");
        String query = "select n, status from tank";
        String overwrite = "update tank set n = ? where id = 1";
        for (List<String> each : List.of(List.of(query + " for update", overwrite), List.of(query, overwrite + " and n > -9"),
                List.of(query, overwrite.replace("?", "? + n")), List.of(query, overwrite.replace("n =", "status =")),
                List.of(query, overwrite))) {
            assertEquals(each.equals(List.of(query, overwrite)), rollBack(() -> run("update tank set n = n - 1"), () -> {
                s.jdbc().execute(each.get(0));
                s.jdbc().update(each.get(1), 5);
            }).toString().contains("reads a number of tank without a lock"), each.toString());
        }
        for (String change : List.of("values(n) + n", "values(n)")) {
            assertEquals(change.equals("values(n)"), rollBack(s.stock::delegateSometimes, () -> {
                s.jdbc().execute(query);
                run("insert into tank (id, n) values (1, 9) on duplicate key update n = " + change);
            }, () -> run("update tank set n = n - 1")).toString().contains("reads a number of tank"), change);
        }
    }

    /** A step may go on with the row that exists, but neither end with the duplicate nor skip one of several rows. */
    private void checkDuplicates() {
        Code duplicate = () -> assertThrows(DuplicateKeyException.class, () -> run("insert into shelf values (1, 0)"));
        Code debit = () -> run(DEBIT);
        assertEquals(List.of(false, false, true, true), List.of(
                reportsError(s.stock::delegate, duplicate, () -> run("update shelf set n = n + 1")),
                reportsError(s.stock::delegate, duplicate, debit), reportsError(s.stock::delegate, debit, duplicate),
                reportsError(s.stock::delegateSometimes, duplicate, () -> run("insert into shelf values (9, 0)"))));
    }

    private boolean reportsError(IntBinaryOperator step, Code... parts) {
        int script = store(() -> List.of(parts).forEach(Shop::run));
        return Findings.collect(() -> s.run(true, () -> step.applyAsInt(script, 0)))
                .toString().contains("caught an SQL error");
    }

    private List<String> rollBack(Code step, Code undo) {
        return rollBack(s.stock::delegate, step, undo);
    }

    private List<String> rollBack(IntBinaryOperator method, Code step, Code undo) {
        return Findings.collect(() -> Service.awaitEnd(s.run(false, () -> method.applyAsInt(store(step), store(undo)))));
    }

    private void checkTruncate() {
        Throwable error = assertThrows(DataAccessException.class, () -> s.run(true, () -> run("truncate table journal")));
        assertTrue(error.getCause().getMessage().contains("would commit"));
        assertTrue(error.getCause().getSuppressed()[0].getMessage().contains("would commit"));
    }

    private void run(String... statements) {
        Stream.of(statements).forEach(s.jdbc()::update);
    }

    private void send(String... statements) {
        s.run(true, () -> Stream.of(statements).forEach(sql -> s.call(s, () -> s.jdbc().execute(sql))));
    }
}
