/* Statements and migrations after which the records of a branch do not tell the whole truth. */
#include "at_claims.h"

#include <string.h>

#define FLAGGED "UNRECORDED\n"
#define DONE    "DONE\n"

static const char *roll_back(void *conn, const char *xid)
{
    if (at_is_postgresql())
        at_do(conn, "set assent_at.report_unrecorded = on");
    return at_call(conn, at_texts->restore, xid, "b", NULL) + strlen(xid) + strlen("|b|");
}

static void create_table(void *conn, const char *columns, const char *rows)
{
    at_do(conn, at_format("create table odd (%s)", columns));
    at_do(conn, at_format("insert into odd values %s", rows));
    at_enrol(conn, "odd");
}

static void remove_table(void *conn)
{
    at_drop(conn, "odd");
    at_do(conn, "drop table odd");
}

static void a_deleted_row_does_not_get_the_computed_value_of_the_last_one(void **state)
{
    void *conn = *state;
    create_table(conn, "id int primary key", "(1), (2)");
    AT_BRANCH(conn, "assent:lone", "b", "delete from odd where id = 1");
    at_do(conn, "alter table odd add kind int default 7");
    at_upgrade(conn);
    assert_string_equal(roll_back(conn, "assent:lone"), DONE);
    assert_string_equal(at_table(conn, "odd"), "1|7\n2|7\n");
    if (!at_is_mysql()) { /* which refuses such a default with a binary log */
        AT_BRANCH(conn, "assent:token", "b", "delete from odd where id = 1");
        at_do(conn, at_format("alter table odd add token float default (%s)", AT_PG("random()", "rand()")));
        at_upgrade(conn);
        at_call_fails(conn, at_texts->restore, "assent:token", "b", NULL, "ZA004");
        at_call(conn, at_texts->release, "assent:token:b", NULL, NULL);
    }
    remove_table(conn);
}

static void a_migration_that_keeps_the_shape_is_flagged(void **state)
{
    static const char *const migrations[][3] = {
        {"alter table odd alter v set default 1", "vacuum odd", DONE},
        {"alter table odd add more int default 1", "alter type plan add value 'gold'", DONE},
        {"alter table odd alter v type int using v * 100", "select 1", FLAGGED},
        {"alter type plan rename value 'pro' to 'legacy'", "alter type plan add value 'pro'", FLAGGED}};
    void *conn = *state;
    at_do(conn, "create type plan as enum ('basic', 'pro')");
    create_table(conn, "id int primary key, v int, p plan", "(1, 50, 'pro'), (2, 70, 'pro')");
    for (unsigned i = 0; i < sizeof migrations / sizeof migrations[0]; i++) {
        const char *xid = at_format("assent:shape-%u", i);
        AT_BRANCH(conn, xid, "b", "update odd set v = 0, p = 'basic' where id = 1");
        at_do(conn, migrations[i][0]);
        at_do(conn, migrations[i][1]);
        at_upgrade(conn);
        const char *result = roll_back(conn, xid);
        if (strcmp(result, migrations[i][2]) != 0)
            fail_msg("%s: %s", migrations[i][0], result);
    }
    remove_table(conn);
    at_do(conn, "drop type plan");
}

static void a_large_object_that_the_rollback_removes_is_flagged(void **state)
{
    void *conn = *state;
    create_table(conn, "id int primary key, body oid", "(1, null)");
    at_do(conn, "select lo_from_bytea(77001, 'x')");
    at_trigger(conn, "unlink", "after delete on odd", "perform lo_unlink(old.body)");
    AT_BRANCH(conn, "assent:object", "b", "insert into odd values (2, 77001)");
    assert_string_equal(roll_back(conn, "assent:object"), FLAGGED);
    remove_table(conn);
}

static void a_trigger_does_not_write_the_journal_of_another_tenant_unnoticed(void **state)
{
    static const char *const setup[] = {
        "create schema tenant", "create table tenant.odd (id int primary key, v int)",
        "insert into tenant.odd values (1, 100)", "create table tenant.daybook (v int)",
        "comment on table tenant.daybook is 'assent:no-rollback'"};
    void *conn = *state;
    for (size_t i = 0; i < sizeof setup / sizeof setup[0]; i++)
        at_do(conn, setup[i]);
    at_trigger(conn, "book_tenant", "after update on tenant.odd",
               "insert into daybook values (new.v - old.v)");
    at_enrol(conn, "tenant.odd");
    AT_BRANCH(conn, "assent:tenant", "b", "set local search_path = tenant, public", "update odd set v = 70");
    assert_string_equal(roll_back(conn, "assent:tenant"), DONE);
    assert_string_equal(at_table(conn, "tenant.daybook"), "-30\n30\n");
    at_do(conn, "create table daybook (v int)");
    at_do(conn, "comment on table daybook is 'assent:no-rollback'");
    AT_BRANCH(conn, "assent:hidden", "b", "set local search_path = tenant, public", "update odd set v = 70");
    assert_string_equal(roll_back(conn, "assent:hidden"), FLAGGED);
    at_drop(conn, "tenant.odd");
    at_do(conn, "drop schema tenant cascade");
    at_do(conn, "drop table daybook");
}

/* The total is restored first, and the trigger then subtracts from zero. */
static void a_trigger_that_fails_on_a_restored_total_gets_a_second_attempt(void **state)
{
    void *conn = *state;
    create_table(conn, AT_PG("id int primary key, n int", "id int primary key, n int unsigned"), "(1, 0)");
    at_do(conn, "create table review (id int primary key)");
    at_enrol(conn, "review");
    at_trigger(conn, "count_up", "after insert on review", "update odd set n = n + 1");
    at_trigger(conn, "count_down", "after delete on review",
               AT_PG("update odd set n = n - n / n", "update odd set n = n - 1"));
    AT_BRANCH(conn, "assent:total", "b", "insert into review values (1)");
    assert_string_equal(roll_back(conn, "assent:total"), DONE);
    assert_string_equal(at_do(conn, "select n, (select count(*) from review) from odd"), "0|0\n");
    at_drop(conn, "review");
    at_do(conn, "drop table review");
    remove_table(conn);
}

static void the_rows_that_an_update_has_skipped_stay(void **state)
{
    static const char *const branches[][3] = {
        {"update ignore odd set tag = 2 where tag = 1", "delete from odd where tag = 1", DONE},
        {"update ignore odd set tag = 2 where tag = 1", "do 0", FLAGGED},
        {"update ignore odd set code = 9 where tag = 1", "update odd set code = 8 where post = 2", DONE},
        {"update ignore odd set code = 9 where tag = 1", "do 0", DONE},
        {"update ignore odd set post = 1, tag = if(tag = 2, 1, 2) where post + tag = 3",
         "delete from odd where post + tag = 3", DONE}};
    void *conn = *state;
    create_table(conn, "post int, tag int, code int unique, primary key (post, tag)",
                 "(1, 1, null), (1, 2, null), (2, 1, null)");
    for (unsigned i = 0; i < sizeof branches / sizeof branches[0]; i++) {
        const char *xid = at_format("assent:ignore-%u", i);
        AT_BRANCH(conn, xid, "b", branches[i][0], branches[i][1]);
        const char *result = roll_back(conn, xid);
        assert_string_equal(at_do(conn, "select * from odd order by post, tag"),
                            "1|1|(null)\n1|2|(null)\n2|1|(null)\n");
        if (!at_is_mysql()) /* which fires no trigger for such a row, but counts the attempt */
            assert_string_equal(result, branches[i][2]);
    }
    remove_table(conn);
}

static void a_row_whose_failed_trigger_is_handled_is_flagged(void **state)
{
    void *conn = *state;
    at_do(conn, "create table odd (id int primary key)");
    at_trigger(conn, "refuse", "after insert on odd", "if new.id < 0 then signal sqlstate '45000'; end if");
    at_enrol(conn, "odd");
    at_do(conn, "create function try_add(n int) returns int reads sql data begin "
                "declare exit handler for sqlexception return 0; insert into odd values (n); return 1; end");
    AT_BRANCH(conn, "assent:handled", "b", "select try_add(1)");
    assert_string_equal(roll_back(conn, "assent:handled"), DONE);
    AT_BRANCH(conn, "assent:kept", "b", "insert into odd values (5)", "select try_add(-1)");
    assert_string_equal(roll_back(conn, "assent:kept"), FLAGGED);
    at_do(conn, "drop function try_add; drop trigger refuse");
    at_do(conn, "create table seen (id int) comment 'assent:no-rollback'");
    at_trigger(conn, "note", "after insert on odd",
               "declare continue handler for sqlexception do 0; insert into seen values (new.id)");
    AT_BRANCH(conn, "assent:inner", "b", "insert into odd values (6)");
    assert_string_equal(roll_back(conn, "assent:inner"), DONE);
    at_do(conn, "drop table seen");
    remove_table(conn);
}

static void a_cascade_through_exempt_tables_is_flagged(void **state)
{
    void *conn = *state;
    create_table(conn, "id int primary key", "(1)");
    at_do(conn, "create table top (id int primary key) comment 'assent:no-rollback'");
    at_do(conn, "create table middle (id int primary key, foreign key (id) references top (id) "
                "on delete cascade) comment 'assent:no-rollback'");
    at_do(conn, "insert into top values (1), (2); insert into middle values (1), (2)");
    AT_BRANCH(conn, "assent:exempt", "b", "insert into odd values (2)", "delete from top where id = 1");
    assert_string_equal(roll_back(conn, "assent:exempt"), DONE);
    at_do(conn, "create table bottom (id int primary key, foreign key (id) references middle (id) "
                "on delete cascade); insert into bottom values (2)");
    AT_BRANCH(conn, "assent:beyond", "b", "insert into odd values (2)", "delete from top where id = 2");
    assert_string_equal(roll_back(conn, "assent:beyond"), FLAGGED);
    at_do(conn, "drop table bottom, middle, top");
    remove_table(conn);
}

int at_claims_surprises_run(void)
{
    const struct CMUnitTest postgresql[] = {
        cmocka_unit_test(a_deleted_row_does_not_get_the_computed_value_of_the_last_one),
        cmocka_unit_test(a_trigger_that_fails_on_a_restored_total_gets_a_second_attempt),
        cmocka_unit_test(a_trigger_does_not_write_the_journal_of_another_tenant_unnoticed),
        cmocka_unit_test(a_migration_that_keeps_the_shape_is_flagged),
        cmocka_unit_test(a_large_object_that_the_rollback_removes_is_flagged),
    };
    const struct CMUnitTest mariadb[] = {
        cmocka_unit_test(a_deleted_row_does_not_get_the_computed_value_of_the_last_one),
        cmocka_unit_test(a_trigger_that_fails_on_a_restored_total_gets_a_second_attempt),
        cmocka_unit_test(the_rows_that_an_update_has_skipped_stay),
        cmocka_unit_test(a_row_whose_failed_trigger_is_handled_is_flagged),
        cmocka_unit_test(a_cascade_through_exempt_tables_is_flagged),
    };
    return at_is_postgresql() ? at_run("at: surprises", postgresql) : at_run("at: surprises", mariadb);
}
