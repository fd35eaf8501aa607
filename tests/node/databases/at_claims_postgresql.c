/* Exact rollbacks with what only PostgreSQL has: rules, row security, kinds of keys, partitions. */
#include "at_claims.h"

#include <string.h>

static void expect_refusal(void *conn, const char *table, const char *reason)
{
    assert_non_null(strstr(at_call_fails(conn, at_texts->enrol, table, NULL, NULL, "ZA004"), reason));
}

static void expect_failure(void *conn, const char *xid, const char *reason)
{
    const char *said = at_call_fails(conn, at_texts->restore, xid, "b", NULL, "ZA003");
    if (strstr(said, reason) == NULL)
        fail_msg("%s", said);
}

/* Each way to keep rows without an error, added after the enrolment. */
static void a_delete_that_does_nothing_is_noticed(void **state)
{
    void *conn = *state;
    at_do(conn, "create table kept (id int primary key)");
    at_enrol(conn, "kept");
    AT_BRANCH(conn, "assent:kept", "b", "insert into kept values (1)");
    at_do(conn, "create rule keep as on delete to kept do instead nothing");
    expect_failure(conn, "assent:kept", "the rule keep replaces DELETE");
    expect_refusal(conn, "kept", "the rule keep");
    at_do(conn, "drop rule keep on kept");
    at_trigger(conn, "skip_deletes", "before delete on kept", "return null");
    expect_failure(conn, "assent:kept", "row (1) of kept cannot be restored: a trigger");
    at_do(conn, "drop trigger skip_deletes on kept");
    at_restore(conn, "assent:kept");
    assert_string_equal(at_table(conn, "kept"), "");
}

/* Row security does not apply to the superuser of the other tests. */
static void forced_row_security_is_refused_and_noticed(void **state)
{
    void *conn = *state;
    at_do(conn, "create role keeper");
    at_do(conn, "create database secured owner keeper");
    void *own = at_db->connect_to("secured");
    at_do(own, "set role keeper");
    at_install(own);
    at_do(own, "create table secret (id int primary key)");
    at_do(own, "alter table secret enable row level security");
    at_enrol(own, "secret");
    AT_BRANCH(own, "assent:secret", "b", "insert into secret values (1)");
    at_do(own, "alter table secret force row level security");
    expect_refusal(own, "secret", "BYPASSRLS");
    expect_failure(own, "assent:secret", "hidden: row security");
    at_do(own, "create policy reads on secret for select using (true)");
    at_do(own, "create policy updates on secret for update using (true)");
    expect_failure(own, "assent:secret", "cannot be restored: row security");
    at_do(conn, "alter role keeper bypassrls");
    at_restore(own, "assent:secret");
    assert_string_equal(at_table(own, "secret"), "");
    at_enrol(own, "secret");
    at_db->disconnect(own);
}

static void every_kind_of_key_comes_back(void **state)
{
    static const char *const rows[][3] = {
        {"k int primary key deferrable, v int unique", "(1, 1), (2, 2), (3, 3)", "k = k % 3 + 1"},
        {"k int primary key deferrable initially deferred, v int", "(1, 1), (2, 2)", "k = k + 1"},
        {"k int, v json, primary key (k) include (v)", "(1, null), (2, '[]')", "v = '1'"},
        {"k ltree primary key, v int", "('a.b', 1), ('a', 2)", "k = k || 'c', v = 0"},
        {"k weekday primary key, v int", "('mon', 1)", "k = 'tue'"},
        {"k int[] primary key, v int", "('{1,2}', 1), ('{}', 2)", "k = k || 7"},
        {"k bit(3) primary key, v int", "('101', 1)", "k = ~k"},
        {"k char(3) primary key, v int", "('ab', 1), ('ac', 2)", "v = 0"},
        {"k int generated always as identity primary key", "(default), (default)", "k = default"},
        {"k int primary key, v int generated always as identity", "(1), (2)", "v = default"},
    };
    void *conn = *state;
    at_do(conn, "create extension ltree");
    at_do(conn, "create type day as enum ('mon', 'tue')");
    at_do(conn, "create domain weekday as day");
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const char *xid = at_format("assent:keyed-%zu", i);
        at_do(conn, at_format("create table keyed (%s)", rows[i][0]));
        at_enrol(conn, "keyed");
        at_do(conn, at_format("insert into keyed values %s", rows[i][1]));
        const char *before = at_table(conn, "keyed");
        AT_BRANCH(conn, xid, "b", at_format("update keyed set %s", rows[i][2]));
        at_restore(conn, xid);
        assert_string_equal(at_table(conn, "keyed"), before);
        at_drop(conn, "keyed");
        at_do(conn, "drop table keyed");
    }
}

/* The trigger of the first row changes the second one before the change of that is recorded. */
static void changes_that_are_recorded_out_of_order_come_back(void **state)
{
    void *conn = *state;
    at_do(conn, "create table nested (id int primary key, v int)");
    at_do(conn, "insert into nested values (1, 0), (2, 0)");
    at_trigger(conn, "carry", "after update on nested", "update nested set v = v + 10 where id = new.id + 1");
    at_enrol(conn, "nested");
    AT_BRANCH(conn, "assent:nested", "b", "update nested set v = v + 1");
    at_restore(conn, "assent:nested");
    assert_string_equal(at_table(conn, "nested"), "1|0\n2|0\n");
}

static void rows_that_deferred_triggers_write_are_removed(void **state)
{
    void *conn = *state;
    at_do(conn, "create table early (id int primary key)");
    at_do(conn, "create table late (id serial primary key)");
    at_do(conn, "create function write_late() returns trigger language plpgsql as "
                "'begin insert into late values (default); return null; end'");
    at_do(conn, "create constraint trigger write_late after insert or delete on early deferrable initially "
                "deferred for each row execute function write_late()");
    at_enrol(conn, "early");
    at_enrol(conn, "late");
    AT_BRANCH(conn, "assent:deferred", "b", "insert into early values (1)");
    at_restore(conn, "assent:deferred");
    assert_string_equal(at_table(conn, "late"), "");
}

static void a_partition_with_held_rows_cannot_be_truncated(void **state)
{
    void *conn = *state;
    at_do(conn, "create table days (id int primary key) partition by list (id)");
    at_do(conn, "create table day_1 partition of days for values in (1)");
    at_do(conn, "create table day_2 partition of days for values in (2)");
    at_enrol(conn, "days");
    at_do(conn, "create table day_3 partition of days for values in (3)");
    at_do(conn, "create table day_4 partition of days for values in (4)");
    AT_BRANCH(conn, "assent:days", "b", "insert into days values (1), (3)");
    at_fails(conn, "truncate day_1", "55P03");
    at_fails(conn, "truncate day_3", "55P03");
    at_do(conn, "truncate day_2");
    at_upgrade(conn);
    at_begin(conn, "assent:days-2");
    at_fails(conn, "truncate day_4", "ZA004");
    at_do(conn, "rollback");
    at_do(conn, "alter table days detach partition day_4");
    AT_BRANCH(conn, "assent:days", "c", "truncate day_4");
    at_restore(conn, "assent:days");
    assert_string_equal(at_table(conn, "days"), "");
    at_drop(conn, "days");
    assert_string_equal(at_do(conn, "select count(*) from pg_trigger where tgrelid = 'day_1'::regclass"),
                        "0\n");
}

static void begin_takes_every_form_of_call(void **state)
{
    static const char *const calls[] = {
        "select assent_at.begin('assent:form:a')",
        "select * from assent_at.begin('assent:form', 'b') as result",
        "select assent_at.begin(token => 3, branch => 'c', xid => 'assent:form')",
        "do 'begin perform assent_at.begin(''assent:form'', ''d'', null); end'"};
    void *conn = *state;
    at_accounts(conn);
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        at_do(conn, "begin");
        at_do(conn, calls[i]);
        at_do(conn, "update acc set v = v + 1 where id = 1");
        at_do(conn, "commit");
    }
    at_restore(conn, "assent:form");
    assert_string_equal(at_do(conn, "select v from acc where id = 1"), "100\n");
}

/* Otherwise any writer could undo what the table's triggers set. */
static void only_the_owner_can_pin_an_image(void **state)
{
    void *conn = *state, *app = at_db->connect();
    at_do(conn, "create table signed (id int primary key, author text)");
    at_trigger(conn, "sign", "before insert on signed", "new.author = current_user");
    at_enrol(conn, "signed");
    at_do(conn, "create role clerk");
    at_do(conn, "grant insert on signed to clerk");
    at_do(app, "set session authorization clerk");
    at_do(app, "set assent_at.image = '(1,other)'");
    at_do(app, "insert into signed values (1)");
    at_db->disconnect(app);
    assert_string_equal(at_table(conn, "signed"), "1|clerk\n");
}

int at_claims_postgresql_run(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_delete_that_does_nothing_is_noticed),
        cmocka_unit_test(forced_row_security_is_refused_and_noticed),
        cmocka_unit_test(every_kind_of_key_comes_back),
        cmocka_unit_test(changes_that_are_recorded_out_of_order_come_back),
        cmocka_unit_test(rows_that_deferred_triggers_write_are_removed),
        cmocka_unit_test(a_partition_with_held_rows_cannot_be_truncated),
        cmocka_unit_test(begin_takes_every_form_of_call),
        cmocka_unit_test(only_the_owner_can_pin_an_image),
    };
    return at_run("at: exact rollbacks on PostgreSQL", tests);
}
