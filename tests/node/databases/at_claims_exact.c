/* A rollback restores every row exactly, or fails and says why: tables with triggers of their own, and keys
 * that are equal without being the same. */
#include "at_claims.h"

#include <string.h>

/* The trigger writes another entry while the balance is restored. */
static void rows_that_triggers_write_are_removed(void **state)
{
    void *conn = *state;
    at_do(conn, "create table booked (id int primary key, v int)");
    at_do(conn, "create table journal (id serial primary key, amount int)");
    at_do(conn, "create table audit (id serial primary key, entry int)");
    at_trigger(conn, "book", "after update on booked", "insert into journal (amount) values (new.v - old.v)");
    at_trigger(conn, "audit", "after delete on journal", "insert into audit (entry) values (old.id)");
    at_do(conn, "insert into booked values (1, 100), (2, 100)");
    at_do(conn, "update booked set v = 90 where id = 2");
    at_enrol(conn, "booked");
    at_enrol(conn, "journal");
    at_enrol(conn, "audit");
    AT_BRANCH(conn, "assent:journal", "b", "update booked set v = v - 25");
    at_restore(conn, "assent:journal");
    assert_string_equal(at_table(conn, "booked"), "1|100\n2|90\n");
    assert_string_equal(at_table(conn, "journal"), "1|-10\n");
    assert_string_equal(at_table(conn, "audit"), "");
}

static void rows_that_triggers_create_and_delete_come_back(void **state)
{
    void *conn = *state;
    at_do(conn, "create table customer (id int primary key)");
    at_do(conn, "create table wallet (id int primary key, v int, foreign key (id) references customer (id))");
    at_trigger(conn, "open_wallet", "after insert on customer", "insert into wallet values (new.id, 0)");
    at_trigger(conn, "close_wallet", "before delete on customer", "delete from wallet where id = old.id");
    at_enrol(conn, "customer");
    at_enrol(conn, "wallet");
    at_do(conn, "insert into customer values (1)");
    at_do(conn, "update wallet set v = 7");
    AT_BRANCH(conn, "assent:wallet", "b", "insert into customer values (2)",
              "delete from customer where id = 1");
    at_restore(conn, "assent:wallet");
    assert_string_equal(at_table(conn, "customer"), "1\n");
    assert_string_equal(at_table(conn, "wallet"), "1|7\n");
}

static void columns_that_triggers_set_come_back(void **state)
{
    void *conn = *state;
    at_do(conn, "create table stamped (id int primary key, v int, version int)");
    at_do(conn, "insert into stamped values (1, 100, 5), (2, 100, 5)");
    at_trigger(conn, "count_versions", "before update on stamped", AT_SET "new.version = old.version + 1");
    at_enrol(conn, "stamped");
    at_trigger(conn, "first_version", "before insert on stamped", AT_SET "new.version = 1");
    at_upgrade(conn); /* as the node does when a rollback fails */
    AT_BRANCH(conn, "assent:stamped", "b", "update stamped set v = 1", "delete from stamped where id = 2");
    at_restore(conn, "assent:stamped");
    assert_string_equal(at_table(conn, "stamped"), "1|100|5\n2|100|5\n");
    at_do(conn, "update stamped set v = 1 where id = 1");
    assert_string_equal(at_table(conn, "stamped"), "1|1|6\n2|100|5\n");
    at_drop(conn, "stamped");
    at_do(conn, "update stamped set v = 2 where id = 1");
}

static void an_append_only_table_fails_the_rollback(void **state)
{
    void *conn = *state;
    at_do(conn, "create table ledger (id int primary key, amount int)");
    at_trigger(
        conn, "keep_entries", "before delete on ledger",
        AT_PG("raise exception 'append only'", "signal sqlstate '45000' set message_text = 'append only'"));
    at_enrol(conn, "ledger");
    at_accounts(conn);
    AT_BRANCH(conn, "assent:ledger", "b", "insert into ledger values (41, 25)",
              "update acc set v = 75 where id = 1");
    const char *said = at_call_fails(conn, at_texts->restore, "assent:ledger", "b", NULL, "ZA003");
    assert_non_null(strstr(said, "41"));
    assert_non_null(strstr(said, "of ledger cannot be restored: append only"));
    assert_string_equal(at_do(conn, "select v from acc where id = 1"), "75\n");
    at_do(conn, AT_PG("drop trigger keep_entries on ledger", "drop trigger keep_entries"));
    at_restore(conn, "assent:ledger");
    assert_string_equal(at_table(conn, "ledger"), "");
    assert_string_equal(at_do(conn, "select v from acc where id = 1"), "100\n");
}

/* Each table counts the changes of the other, so no order of writes restores both. */
static void triggers_that_never_rest_fail_the_rollback(void **state)
{
    void *conn = *state;
    at_do(conn, "create table ping (id int primary key, n int)");
    at_do(conn, "create table pong (id serial primary key)");
    at_do(conn, "insert into ping values (1, 0)");
    at_trigger(conn, "to_pong", "after update on ping",
               "if new.n < old.n then insert into pong values (default); end if");
    at_trigger(conn, "to_ping", "after delete on pong", "update ping set n = n + 1");
    at_enrol(conn, "ping");
    at_enrol(conn, "pong");
    AT_BRANCH(conn, "assent:ping", "b", "update ping set n = 9");
    assert_non_null(
        strstr(at_call_fails(conn, at_texts->restore, "assent:ping", "b", NULL, "ZA003"), "trigger"));
    assert_string_equal(at_table(conn, "ping"), "1|9\n");
    at_call(conn, at_texts->clear, "[[\"assent:ping\", \"b\"]]", NULL, NULL);
}

static void any_part_of_a_key_may_change(void **state)
{
    void *conn = *state;
    at_do(conn, "create table line (a int, b int, v int, primary key (a, b))");
    at_enrol(conn, "line");
    at_do(conn, "insert into line values (1, 1, 1), (2, 2, 2)");
    AT_BRANCH(conn, "assent:line", "b", "update line set a = 5 where a = 1",
              "update line set b = 6 where a = 2");
    at_fails(conn, "update line set v = 0 where a = 5", "55P03");
    at_fails(conn, "insert into line values (1, 1, 0)", "55P03");
    at_restore(conn, "assent:line");
    assert_string_equal(at_table(conn, "line"), "1|1|1\n2|2|2\n");
}

static void a_row_may_refer_to_itself(void **state)
{
    void *conn = *state;
    at_do(conn,
          "create table tree (id int primary key, up int not null, foreign key (up) references tree (id))");
    at_enrol(conn, "tree");
    AT_BRANCH(conn, "assent:tree", "b", "insert into tree values (1, 1), (2, 1)");
    at_do(conn, "insert into tree values (3, 1)");
    at_call_fails(conn, at_texts->restore, "assent:tree", "b", NULL, "ZA003");
    at_do(conn, "delete from tree where id = 3");
    at_restore(conn, "assent:tree");
    assert_string_equal(at_table(conn, "tree"), "");
    at_fails(conn, "insert into tree values (4, 5)", AT_PG("23503", "23000"));
}

/* `first` and `second` are the same key in a table with these columns. */
static void check_equal_keys(void *conn, const char *columns, const char *first, const char *second)
{
    static unsigned round;
    const char *xid = at_format("assent:equal-%u", round++), *other = at_format("%s-other", xid);
    const char *retake = at_format("insert into equal values (%s, 2)", second);
    const char *move = at_format("update equal set k = %s", second);
    at_do(conn, at_format("create table equal (%s)", columns));
    at_enrol(conn, "equal");
    at_do(conn, at_format("insert into equal values (%s, 1)", first));
    const char *before = at_table(conn, "equal");
    AT_BRANCH(conn, xid, "b", "delete from equal");
    assert_non_null(strstr(at_fails(conn, retake, "55P03"), xid));
    at_begin(conn, other);
    at_fails(conn, retake, "55P03");
    at_do(conn, "rollback");
    at_do(conn, "insert into equal values ('7', 7)");
    at_fails(conn, move, "55P03");
    at_begin(conn, other);
    at_fails(conn, move, "55P03");
    at_do(conn, "rollback");
    at_do(conn, "delete from equal");
    AT_BRANCH(conn, xid, "c", retake);
    at_restore(conn, xid);
    assert_string_equal(at_table(conn, "equal"), before);
    AT_BRANCH(conn, other, "b", move, "update equal set v = null");
    at_restore(conn, other);
    assert_string_equal(at_table(conn, "equal"), before);
    at_drop(conn, "equal");
    at_do(conn, "drop table equal");
}

static void equal_keys_are_one_key(void **state)
{
    static const char *const postgresql[][3] = {
        {"k numeric primary key, v int", "1.0", "1.00"},
        {"k citext primary key, v int", "'anna'", "'Anna'"},
        {"k text collate any_case primary key, v int", "'anna'", "'ANNA'"},
        {"k interval primary key, v int", "'1 day'", "'24 hours'"},
        {"k float8 primary key, v int", "'0'", "'-0'"},
        {"k int, v int, primary key (k) include (v)", "1", "1"},
        {NULL}};
    static const char *const mariadb[][3] = {
        {"k varchar(20) primary key, v int", "'anna'", "'Anna'"},
        {"k varchar(20) collate utf8mb4_bin primary key, v int", "'anna'", "'anna '"},
        {"k varchar(20) collate utf8mb4_unicode_ci primary key, v int", "_utf8mb4 x'C39F'", "'SS '"},
        {"k text, v int, primary key (k(4))", "'annabel'", "'ANNAMARIA'"},
        {"k blob, v int, primary key (k(4))", "'annabel'", "'annamaria'"},
        {NULL}};
    void *conn = *state;
    if (at_is_postgresql()) {
        at_do(conn, "create extension if not exists citext");
        at_do(
            conn,
            "create collation any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false)");
    }
    for (const char *const(*row)[3] = AT_PG(postgresql, mariadb); (*row)[0] != NULL; row++)
        check_equal_keys(conn, (*row)[0], (*row)[1], (*row)[2]);
}

int at_claims_exact_run(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_that_triggers_write_are_removed),
        cmocka_unit_test(rows_that_triggers_create_and_delete_come_back),
        cmocka_unit_test(columns_that_triggers_set_come_back),
        cmocka_unit_test(an_append_only_table_fails_the_rollback),
        cmocka_unit_test(triggers_that_never_rest_fail_the_rollback),
        cmocka_unit_test(any_part_of_a_key_may_change),
        cmocka_unit_test(a_row_may_refer_to_itself),
        cmocka_unit_test(equal_keys_are_one_key),
    };
    return at_run("at: exact rollbacks", tests);
}
