/* Programs that break a rule of libassent-xa, or leave a connection in an unusual state. */
#include <stdio.h>
#include <string.h>

#include "patience.h"
#include "skip.h"
#include "xa_cluster.h"
#include "xa_fixture.h"

#define DEBIT "update account set balance = balance - 10"

/* The second round has the shortcuts for a connection whose last transaction wrote. */
static void a_transaction_that_the_program_has_ended_is_reported(void **state)
{
    static const struct {
        const char *sql;
        int committed, rolled_back;
        long kept;
    } rows[] = {{"rollback", ASSENT_INVALID, ASSENT_OK, 0},
                {"rollback; begin", ASSENT_INVALID, ASSENT_OK, 0},
                {"rollback; begin; update account set balance = 7", ASSENT_INVALID, ASSENT_OK, 0},
                {"rollback; select 1; delete from late", ASSENT_INVALID, ASSENT_OK, 0},
                {"savepoint s; rollback to s; " DEBIT "; rollback", ASSENT_INVALID, ASSENT_OK, 0},
                {"rollback; " DEBIT, ASSENT_CORRUPT, ASSENT_CORRUPT, 10},
                {"savepoint s; rollback; " DEBIT, ASSENT_CORRUPT, ASSENT_CORRUPT, 10},
                {"rollback; begin; " DEBIT "; commit; begin", ASSENT_CORRUPT, ASSENT_CORRUPT, 10},
                {"reset all; commit", ASSENT_CORRUPT, ASSENT_CORRUPT, 10},
                {"commit", ASSENT_CORRUPT, ASSENT_CORRUPT, 10},
                {"commit; begin; update account set balance = 7", ASSENT_CORRUPT, ASSENT_CORRUPT, 10}};
    long debited = 0, credited = 0;
    (void)state;
    for (size_t i = 0; i < 3 * (sizeof rows / sizeof rows[0]); i++) {
        if (i % 3 == 1) {
            move_money();
            (void)pq_number(pg, "savepoint s; rollback to s; reset all");
            assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
            debited += 10, credited += 10;
        }
        move_money();
        (void)pq_number(pg, rows[i / 3].sql);
        assert_int_equal(i % 3 < 2 ? assent_xa_commit(xa) : assent_xa_rollback(xa),
                         i % 3 < 2 ? rows[i / 3].committed : rows[i / 3].rolled_back);
        debited += rows[i / 3].kept;
        assert_balances(1000 - debited, 1000 + credited);
        assert_free();
    }
}

static void a_rollback_to_a_savepoint_leaves_the_branch_intact(void **state)
{
    (void)state;
    move_money();
    (void)pq_number(pg, "savepoint s; rollback to s; " DEBIT);
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    assert_balances(1000, 1000);
}

static void an_unread_write_or_one_in_a_new_session_is_reported(void **state)
{
    (void)state;
    move_money();
    assert_int_equal(PQsendQuery(pg, "rollback; " DEBIT), 1);
    assert_int_equal(assent_xa_rollback(xa), ASSENT_CORRUPT);
    move_money();
    PQreset(pg);
    (void)pq_number(pg, DEBIT);
    assert_int_equal(assent_xa_commit(xa), ASSENT_CORRUPT);
    assert_balances(980, 1000);
    assert_free();
}

static void mariadb_refuses_a_rollback_of_the_program(void **state)
{
    (void)state;
    move_money();
    assert_int_not_equal(mysql_query(my, "rollback"), 0);
    (void)my_number(my, DEBIT " - 1");
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    assert_balances(1000, 1000);
}

static void unread_results_do_not_keep_a_branch_open(void **state)
{
    (void)state;
    move_money();
    assert_int_equal(PQsendQuery(pg, "select 1"), 1);
    assert_int_equal(mysql_query(my, "select 1"), 0);
    MYSQL_RES *unread = mysql_use_result(my);
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    mysql_free_result(unread);
    assert_int_equal(PQtransactionStatus(pg), PQTRANS_IDLE);
    assert_int_not_equal(mysql_query(my, "update account set balance = 7"), 0);
    assert_balances(1000, 1000);
}

static void a_branch_that_has_lost_its_writes_is_no_reader(void **state)
{
    (void)state;
    move_money();
    assert_int_equal(mysql_reset_connection(my), 0);
    (void)my_number(my, "select 1");
    assert_int_not_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_balances(1000, 1000);
}

static void a_reader_that_fails_at_its_commit_is_reported(void **state)
{
    (void)state;
    join_both();
    /* As a write through a foreign table, this has no transaction id and takes effect at the commit. */
    (void)pq_number(pg, "declare late cursor with hold for select current_setting('no such setting')");
    (void)my_number(my, "update account set balance = balance + 10");
    assert_int_equal(assent_xa_commit(xa), ASSENT_CORRUPT);
    assert_non_null(strstr(assent_xa_detail(xa), "the other branches have committed"));
    assert_balances(1000, 1010);
    assert_free();
}

static void the_status_of_mariadb_is_that_of_the_server(void **state)
{
    (void)state;
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    (void)my_number(my, "create procedure give_up() begin rollback; signal sqlstate '40001'; end");
    (void)my_number(my, "set session transaction read only");
    (void)my_number(my, "start transaction");
    assert_int_not_equal(mysql_query(my, "call give_up()"), 0); /* as a deadlock */
    join_both();
    (void)pq_number(pg, "set transaction isolation level serializable; update account set balance = 7");
    (void)my_number(my, "select balance from account");
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_balances(7, 1010);
}

static void what_cannot_join_says_why(void **state)
{
    char name[80];
    (void)state;
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", NULL, pg), ASSENT_INVALID);
    assert_int_equal(assent_xa_commit(xa), ASSENT_INVALID);
    join_both();
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", "other", pg), ASSENT_EXISTS);
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", "credit", pg_other), ASSENT_EXISTS);
    assert_int_equal(assent_xa_pq_join(xa, "bank a", "other", pg_other), ASSENT_INVALID);
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", "", pg_other), ASSENT_INVALID);
    memset(name, 'x', sizeof name - 1);
    name[sizeof name - 1] = '\0';
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", name, pg_other), ASSENT_TOO_LARGE);
    (void)pq_number(pg_other, "begin");
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", "other", pg_other), ASSENT_INVALID);
    assert_non_null(strstr(assent_xa_detail(xa), "has a transaction already"));
    (void)pq_number(pg_other, "rollback");
    (void)my_number(my_other, "start transaction");
    assert_int_equal(assent_xa_mariadb_join(xa, "bank-b", "other", my_other), ASSENT_INVALID);
    (void)my_number(my_other, "rollback");
    assert_int_equal(assent_xa_set_guard(xa, "x"), ASSENT_INVALID);
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    assert_int_equal(assent_xa_set_guard(xa, "x; drop"), ASSENT_INVALID);
}

static void a_named_table_of_guard_rows_must_exist(void **state)
{
    (void)state;
    assert_int_equal(assent_xa_set_guard(xa, "nowhere"), ASSENT_OK);
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_NOT_FOUND);
    assert_int_equal(assent_xa_set_guard(xa, ""), ASSENT_OK);
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_string_equal(cluster.seen[0].guard, "");
    assert_string_equal(cluster.seen[1].guard, "");
    assert_balances(990, 1010);
    assert_free();
}

static void guard_rows_do_not_depend_on_the_encoding_of_the_connection(void **state)
{
    (void)state;
    assert_int_equal(PQsetClientEncoding(pg, "LATIN1"), 0);
    assert_int_equal(PQsetClientEncoding(pg_other, "UTF8"), 0);
    assert_int_equal(mysql_set_character_set(my, "latin1"), 0);
    assert_int_equal(mysql_set_character_set(my_other, "utf8mb4"), 0);
    for (int i = 1; i <= 2; i++) {
        move_money();
        assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
        assert_int_equal(assent_xa_begin(xa), ASSENT_OK);
        assert_int_equal(assent_xa_pq_join(xa, "bank-a", "d\xc3\xa9", pg), ASSENT_OK);
        assert_int_equal(assent_xa_mariadb_join(xa, "bank-b", "\xe2\x82\xac", my), ASSENT_OK);
        (void)pq_number(pg, "update account set balance = balance - 10");
        (void)my_number(my, "update account set balance = balance + 10");
        assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
        assert_int_equal(
            my_number(my_other, "select count(*) from assent_branch where branch = '\xe2\x82\xac'"), i);
        assert_int_equal(pq_number(pg_other, "select count(*) from assent_branch where branch = 'd\xc3\xa9'"),
                         i);
    }
    assert_balances(960, 1040);
}

static void a_commit_of_the_program_is_reported_behind_a_pooler(void **state)
{
    (void)state;
    if (!guard_server_installed(GUARD_SERVER_PGBOUNCER))
        skip_because("pgbouncer is not installed");
    connect_through_pooler();
    move_money();
    (void)pq_number(pg, "insert into late values (1), (1)");
    assert_int_equal(assent_xa_commit(xa), ASSENT_EXISTS);
    move_money();
    (void)pq_number(pg, "commit");
    assert_int_equal(assent_xa_rollback(xa), ASSENT_CORRUPT);
    assert_balances(990, 1000);
}

static void a_program_may_reconnect_before_its_rollback(void **state)
{
    (void)state;
    move_money();
    PQreset(pg);
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    assert_balances(1000, 1000);
}

static void a_write_that_no_rollback_undoes_is_reported(void **state)
{
    (void)state;
    (void)my_number(my, "create table kept (n int) engine = MyISAM");
    for (int is_prepared = 0; is_prepared < 2; is_prepared++) {
        move_money();
        (void)my_number(my, "insert into kept values (1)");
        (void)pq_number(pg, "insert into late values (1), (1)");
        assert_int_equal(is_prepared ? assent_xa_commit(xa) : assent_xa_rollback(xa), ASSENT_CORRUPT);
        assert_non_null(strstr(assent_xa_detail(xa), "MyISAM"));
        assert_free();
    }
    move_money();
    (void)my_number(my, "/*M! create temporary table scratch as select * from kept */");
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    assert_balances(1000, 1000);
}

static void a_role_that_changes_later_is_refused(void **state)
{
    (void)state;
    (void)pq_number(pg, "create role clerk; grant all on account, assent_branch to clerk");
    cluster.resource = (struct xa_resource){"clerk", "postgres", "", ""};
    for (int i = 0; i < 6; i++) { /* the first refusal comes with the guard row, the second with the vote */
        (void)pq_number(pg, i == 2 || i == 3 ? "reset role" : "set role clerk");
        move_money();
        assert_int_equal(assent_xa_commit(xa), i == 2 || i == 3 ? ASSENT_INVALID : ASSENT_OK);
        assert_true((i != 2 && i != 3) || strstr(assent_xa_detail(xa), "cannot finish a branch") != NULL);
    }
    (void)pq_number(pg, "reset role");
    assert_balances(960, 1040);
    /* One phase needs no cluster. */
    assert_int_equal(assent_xa_begin(xa), ASSENT_OK);
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", NULL, pg), ASSENT_OK);
    (void)pq_number(pg, "update account set balance = 1");
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_free();
}

static void kill_session(void)
{
    char sql[128];
    snprintf(sql, sizeof sql, "kill %lu", mysql_thread_id(my));
    (void)my_number(my_other, sql);
    snprintf(sql, sizeof sql, "select count(*) from information_schema.processlist where id = %lu",
             mysql_thread_id(my));
    wait_until(my_number(my_other, sql) == 0);
}

static void a_join_on_a_killed_connection_reconnects_or_says_so(void **state)
{
    char sql[64];
    const my_bool on = 1;
    (void)state;
    move_money();
    kill_session();
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    snprintf(sql, sizeof sql, "select pg_terminate_backend(%d, 10000)", PQbackendPID(pg));
    (void)pq_number(pg_other, sql);
    assert_int_equal(assent_xa_begin(xa), ASSENT_OK);
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", NULL, pg), ASSENT_UNREACHABLE);
    assert_int_equal(assent_xa_mariadb_join(xa, "bank-b", NULL, my), ASSENT_UNREACHABLE);
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    PQreset(pg);
    assert_int_equal(mysql_optionsv(my, MYSQL_OPT_RECONNECT, &on), 0);
    for (int i = 0; i < 3; i++) {
        move_money();
        assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
        kill_session();
    }
    assert_balances(970, 1030);
}

int run_misuse_tests(void)
{
    const struct CMUnitTest tests[] = {
        CLAIM(a_transaction_that_the_program_has_ended_is_reported),
        CLAIM(a_rollback_to_a_savepoint_leaves_the_branch_intact),
        CLAIM(an_unread_write_or_one_in_a_new_session_is_reported),
        CLAIM(mariadb_refuses_a_rollback_of_the_program),
        CLAIM(unread_results_do_not_keep_a_branch_open),
        CLAIM(a_branch_that_has_lost_its_writes_is_no_reader),
        CLAIM(a_reader_that_fails_at_its_commit_is_reported),
        CLAIM(the_status_of_mariadb_is_that_of_the_server),
        CLAIM(what_cannot_join_says_why),
        CLAIM(a_named_table_of_guard_rows_must_exist),
        CLAIM(guard_rows_do_not_depend_on_the_encoding_of_the_connection),
        CLAIM(a_commit_of_the_program_is_reported_behind_a_pooler),
        CLAIM(a_program_may_reconnect_before_its_rollback),
        CLAIM(a_write_that_no_rollback_undoes_is_reported),
        CLAIM(a_role_that_changes_later_is_refused),
        CLAIM(a_join_on_a_killed_connection_reconnects_or_says_so),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
