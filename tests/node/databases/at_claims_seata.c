/* Rows that a Java service with Seata's client has changed: what such a client does in its database,
 * statement by statement, and who is kept away from its rows meanwhile. */
#include "at_claims.h"

#include <stdio.h>
#include <string.h>

static void make_log(void *conn)
{
    static bool made;
    if (made)
        return;
    made = true;
    at_do(conn, "create table undo_log (branch_id bigint not null, xid varchar(128) not null, context "
                "varchar(128) not null, rollback_info text not null, log_status int not null, "
                "unique (xid, branch_id))");
    at_enrol(conn, "undo_log");
}

/* A session of the service. */
static void *service(void)
{
    void *conn = at_db->connect();
    at_do(conn, at_db->seata);
    return conn;
}

/* What its client writes before it commits; the coordinator has locked the rows by then. */
static void log_branch(void *java, const char *xid, int branch)
{
    char sql[200];
    snprintf(sql, sizeof sql, "insert into undo_log values (%d, '%s', 'serializer=jackson', '{}', 0)", branch,
             xid);
    at_do(java, sql);
}

/* A local transaction of one statement. */
static void work(void *java, const char *xid, int branch, const char *sql)
{
    at_do(java, "begin");
    at_do(java, sql);
    log_branch(java, xid, branch);
    at_do(java, "commit");
}

static void forget(void *java, const char *xid, int branch)
{
    char sql[120];
    snprintf(sql, sizeof sql, "delete from undo_log where xid = '%s' and branch_id = %d", xid, branch);
    at_do(java, sql);
}

static void everybody_else_is_refused_its_rows(void **state)
{
    void *conn = *state, *java = service();
    at_accounts(conn);
    make_log(conn);
    at_do(java, "begin");
    at_do(java, "update acc set v = 1 where id = 1");
    at_do(java, "delete from acc where id = 2");
    at_do(java, "insert into acc values (20, 1, 'new')");
    log_branch(java, "10.0.0.5:8091:7", 17);
    at_do(java, "commit");
    const char *said = at_fails(conn, "update acc set v = 0 where id = 1", "55P03");
    assert_non_null(strstr(said, "seata:10.0.0.5:8091:7:17"));
    at_fails(conn, "insert into acc values (2, 0, 'z')", "55P03");
    at_fails(conn, "delete from acc where id = 20", "55P03");
    at_begin(conn, "assent:java-1");
    at_fails(conn, "update acc set v = 0 where id = 1", "55P03");
    at_do(conn, "rollback");
    at_do(conn, "update acc set v = 0 where id = 3"); /* other rows are free */
    assert_string_equal(at_do(conn, at_texts->verify), "");
    at_call_fails(conn, at_texts->drop, "undo_log", NULL, NULL, "55P03");
    forget(java, "10.0.0.5:8091:7", 17);
    at_do(conn, "update acc set v = 0 where id in (1, 20)");
    at_do(conn, "insert into acc values (2, 0, 'z')");
    assert_string_equal(at_call(conn, at_texts->scan, "10", NULL, NULL), "");
    at_db->disconnect(java);
}

/* Its client writes them as it does its work, and deletes its log in the same transaction. */
static void the_service_puts_its_rows_back(void **state)
{
    void *conn = *state, *java = service();
    at_accounts(conn);
    make_log(conn);
    const char *before = at_table(conn, "acc");
    work(java, "10.0.0.5:8091:8", 1, "update acc set v = v - 10 where id < 3");
    work(java, "10.0.0.5:8091:8", 2, "update acc set v = v - 10 where id = 2"); /* a row it holds */
    at_do(java, "begin");
    at_do(java, "update acc set v = 90 where id = 2");
    forget(java, "10.0.0.5:8091:8", 2);
    at_do(java, "commit");
    at_fails(conn, "update acc set v = 0 where id = 2", "55P03"); /* the first branch is still to come */
    at_do(java, "begin");
    at_do(java, "update acc set v = 100 where id < 3");
    forget(java, "10.0.0.5:8091:8", 1);
    at_do(java, "commit");
    assert_string_equal(at_table(conn, "acc"), before);
    at_do(conn, "update acc set v = 0");
    at_db->disconnect(java);
}

static void it_is_refused_the_rows_of_others(void **state)
{
    void *conn = *state, *java = service();
    at_accounts(conn);
    make_log(conn);
    at_begin(conn, "assent:java-2");
    at_do(conn, "update acc set v = 1 where id = 1");
    at_do(conn, "commit");
    at_do(java, "begin");
    assert_non_null(strstr(at_fails(java, "update acc set v = 2 where id = 1", "55P03"), "assent:java-2"));
    at_do(java, "rollback");
    at_call(conn, at_texts->restore, "assent:java-2", "b", NULL);
    work(java, "10.0.0.5:8091:9", 1, "update acc set v = 2 where id = 1");
    at_fails(conn, "update acc set v = 3 where id = 1", "55P03");
    forget(java, "10.0.0.5:8091:9", 1);
    at_db->disconnect(java);
}

/* The coordinator frees a row with the decision, and the next transaction may come before the log is
 * cleared. */
static void the_next_transaction_of_a_service_takes_a_row_over(void **state)
{
    void *conn = *state, *java = service(), *other = service();
    at_accounts(conn);
    make_log(conn);
    work(java, "10.0.0.5:8091:10", 1, "update acc set v = 2 where id < 3");
    work(other, "10.0.0.5:8091:11", 1, "update acc set v = 3 where id = 1");
    forget(java, "10.0.0.5:8091:10", 1);
    at_do(conn, "update acc set v = 4 where id = 2");
    assert_non_null(
        strstr(at_fails(conn, "update acc set v = 4 where id = 1", "55P03"), "seata:10.0.0.5:8091:11:1"));
    forget(other, "10.0.0.5:8091:11", 1);
    at_do(conn, "update acc set v = 4 where id = 1");
    at_db->disconnect(java);
    at_db->disconnect(other);
}

static void only_what_a_transaction_has_changed_is_held(void **state)
{
    void *conn = *state, *java = service();
    at_accounts(conn);
    make_log(conn);
    at_do(java, "update acc set v = 1 where id = 1"); /* no global transaction */
    at_do(java, "begin");
    at_do(java, "update acc set v = 1 where id = 2");
    at_do(java, "commit");
    at_do(java, "begin");
    at_do(java, "update acc set v = 1 where id = 3");
    log_branch(java, "10.0.0.5:8091:12", 1);
    at_do(java, "rollback");
    work(java, "10.0.0.5:8091:12", 2, "update acc set v = 1 where id = 4");
    at_do(conn, "update acc set v = 2 where id < 4");
    at_fails(conn, "update acc set v = 2 where id = 4", "55P03");
    at_do(java, "begin");
    log_branch(java, "10.0.0.5:8091:12", 3); /* it has changed other tables only */
    at_do(java, "commit");
    forget(java, "10.0.0.5:8091:12", 3);
    at_fails(conn, "update acc set v = 2 where id = 4", "55P03");
    /* it has died after the commit, and the leader has found that out */
    assert_non_null(strstr(at_call(conn, at_texts->scan, "10", NULL, NULL), "seata:10.0.0.5:8091:12:2|"));
    at_call(conn, at_texts->free, "seata:10.0.0.5:8091:12:2", NULL, NULL);
    assert_string_equal(at_call(conn, at_texts->scan, "10", NULL, NULL), "");
    at_do(conn, "update acc set v = 2 where id = 4");
    forget(java, "10.0.0.5:8091:12", 2);
    at_db->disconnect(java);
}

static void a_session_that_is_not_marked_is_told_so(void **state)
{
    void *conn = *state, *java = at_db->connect();
    at_accounts(conn);
    make_log(conn);
    at_do(java, "begin");
    at_do(java, "update acc set v = 1 where id = 1");
    const char *said = at_fails(
        java, "insert into undo_log values (1, '10.0.0.5:8091:13', 'serializer=jackson', '{}', 0)", "ZA004");
    assert_non_null(strstr(said, "seata"));
    at_do(java, "rollback");
    /* a rollback that comes before its branch leaves such a row, so that the branch fails */
    at_do(java, "insert into undo_log values (1, '10.0.0.5:8091:13', 'serializer=jackson', '{}', 1)");
    forget(java, "10.0.0.5:8091:13", 1);
    at_db->disconnect(java);
}

static void too_many_rows_are_refused(void **state)
{
    void *conn = *state, *java = service();
    at_accounts(conn);
    make_log(conn);
    at_do(conn, "create table crowd (id int primary key, name varchar(200))");
    at_enrol(conn, "crowd");
    at_do(java, "begin");
    at_do(java, "insert into crowd select a.id + 10 * b.id + 100 * c.id + 1000 * d.id, repeat('x', 200) from "
                "acc a, acc b, acc c, acc d");
    if (at_is_postgresql()) /* its limit is higher */
        at_do(java, "update crowd set id = -id");
    at_fails(java, "insert into undo_log values (1, '10.0.0.5:8091:14', 'serializer=jackson', '{}', 0)",
             "ZA004");
    at_do(java, "rollback");
    at_db->disconnect(java);
}

static void a_deleted_key_is_held_in_every_spelling(void **state)
{
    void *conn = *state, *java = service();
    make_log(conn);
    at_do(conn, AT_PG("create table spelt (k numeric primary key)",
                      "create table spelt (k varchar(9) primary key)"));
    at_enrol(conn, "spelt");
    at_do(conn, AT_PG("insert into spelt values (1.0), (2.0)", "insert into spelt values ('a'), ('b')"));
    work(java, "10.0.0.5:8091:16", 1,
         AT_PG("delete from spelt where k = 1", "delete from spelt where k = 'a'"));
    work(java, "10.0.0.5:8091:16", 2, "update spelt set k = '3'");
    const char *retake = AT_PG("insert into spelt values (1.00)", "insert into spelt values ('A')");
    at_fails(conn, retake, "55P03");
    at_fails(conn, AT_PG("insert into spelt values (2.00)", "insert into spelt values ('B')"), "55P03");
    forget(java, "10.0.0.5:8091:16", 2);
    forget(java, "10.0.0.5:8091:16", 1);
    at_do(conn, retake);
    at_db->disconnect(java);
}

static void any_part_of_a_changed_key_is_held(void **state)
{
    void *conn = *state, *java = service();
    make_log(conn);
    at_do(conn, "create table paired (a int, b int, primary key (a, b))");
    at_enrol(conn, "paired");
    at_do(conn, "insert into paired values (1, 1)");
    work(java, "10.0.0.5:8091:17", 1, "update paired set a = 2");
    at_fails(conn, "delete from paired", "55P03");
    at_fails(conn, "insert into paired values (1, 1)", "55P03");
    forget(java, "10.0.0.5:8091:17", 1);
    at_db->disconnect(java);
}

/* Tables that an earlier version has enrolled get new triggers with the log. */
static void older_triggers_are_renewed(void **state)
{
    void *conn = *state, *java = service();
    at_accounts(conn);
    make_log(conn);
    at_do(conn, at_db->older);
    at_enrol(conn, "undo_log");
    work(java, "10.0.0.5:8091:15", 1, "update acc set v = 1 where id = 1");
    at_fails(conn, "update acc set v = 2 where id = 1", "55P03");
    forget(java, "10.0.0.5:8091:15", 1);
    at_drop(conn, "undo_log");
    at_do(conn, "drop table undo_log");
    assert_string_equal(at_do(conn, at_texts->verify), "");
    at_db->disconnect(java);
}

int at_claims_seata_run(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(everybody_else_is_refused_its_rows),
        cmocka_unit_test(the_service_puts_its_rows_back),
        cmocka_unit_test(it_is_refused_the_rows_of_others),
        cmocka_unit_test(the_next_transaction_of_a_service_takes_a_row_over),
        cmocka_unit_test(only_what_a_transaction_has_changed_is_held),
        cmocka_unit_test(a_session_that_is_not_marked_is_told_so),
        cmocka_unit_test(too_many_rows_are_refused),
        cmocka_unit_test(a_deleted_key_is_held_in_every_spelling),
        cmocka_unit_test(any_part_of_a_changed_key_is_held),
        cmocka_unit_test(older_triggers_are_renewed),
    };
    return at_run("at: rows of Java services", tests);
}
