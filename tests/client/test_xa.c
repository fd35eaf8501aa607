/* One transaction over a PostgreSQL and a MariaDB or MySQL of the test's own; the cluster is a script. */
#include <stdio.h>
#include <string.h>

#include "assent/guard.h"
#include "captured_stderr.h"
#include "skip.h"
#include "xa_cluster.h"
#include "xa_fixture.h"

static void both_are_prepared(const char *xid)
{
    char sql[256];
    snprintf(sql, sizeof sql,
             "select count(*) from pg_prepared_xacts where gid = 'assent:1f3a9c04b2d7:%s:01'", xid);
    assert_int_equal(pq_number(pg_other, sql), 1);
    assert_int_equal(prepared_in_my(), 1);
}

static void two_writers_commit_together(void **state)
{
    (void)state;
    cluster.at_commit = both_are_prepared;
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_balances(990, 1010);
    assert_free();
    assert_string_equal(cluster.xid, assent_xa_xid(xa));
    assert_int_equal(cluster.branches, 2);
    assert_string_equal(cluster.seen[0].branch, "01");
    assert_string_equal(cluster.seen[0].resource, "bank-a");
    assert_true(cluster.seen[0].number[0] != '\0');
    assert_string_equal(cluster.seen[0].guard, "assent_branch");
    assert_string_equal(cluster.seen[1].branch, "credit");
    assert_string_equal(cluster.seen[1].number, "");
    assert_string_equal(cluster.seen[1].guard, "assent_branch");
}

static void a_guard_row_tells_the_outcome_for_good(void **state)
{
    struct assent_guard_call call;
    struct assent_guard_result result;
    (void)state;
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_int_equal(assent_guard_call_init(&call, "xa", assent_xa_xid(xa), "01", "try"), ASSENT_OK);
    assert_int_equal(assent_guard_pq_outcome(pg_other, &call, 1000, &result), ASSENT_OK);
    assert_int_equal(result.outcome, ASSENT_GUARD_COMMITTED);
    assert_int_equal(assent_guard_call_init(&call, "xa", assent_xa_xid(xa), "credit", "try"), ASSENT_OK);
    assert_int_equal(assent_guard_mariadb_outcome(my_other, &call, 1000, &result), ASSENT_OK);
    assert_int_equal(result.outcome, ASSENT_GUARD_COMMITTED);
}

static void branches_and_the_guard_work_behind_a_pooler(void **state)
{
    struct assent_guard_call call;
    struct assent_guard_result result;
    (void)state;
    if (!guard_server_installed(GUARD_SERVER_PGBOUNCER))
        skip_because("pgbouncer is not installed");
    connect_through_pooler();
    assert_int_equal(assent_guard_pq_create(pg, NULL, NULL, &result), ASSENT_OK);
    for (int i = 0; i < 4; i++) {
        move_money();
        assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
        assert_int_equal(assent_guard_call_init(&call, "xa", assent_xa_xid(xa), "01", "try"), ASSENT_OK);
        assert_int_equal(assent_guard_pq_outcome(pg, &call, 1000, &result), ASSENT_OK);
        assert_int_equal(result.outcome, ASSENT_GUARD_COMMITTED);
    }
    move_money();
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    assert_balances(960, 1040);
    assert_free();
}

/* From the second transaction on the row goes with the prepare.  A row that is there, or a table that is not,
 * rolls back everything; the next transaction looks again. */
static void what_bars_a_guard_row_is_found_with_the_prepare(void **state)
{
    static const struct {
        bool pq;
        const char *branch, *hide, *show;
    } rows[] = {{true, "01", "alter table assent_branch rename to hidden",
                 "alter table hidden rename to assent_branch"},
                {false, "credit", "rename table bank.assent_branch to bank.hidden",
                 "rename table bank.hidden to bank.assent_branch"}};
    (void)state;
    for (int i = 0; i < 2; i++) {
        char sql[256];
        move_money();
        assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
        move_money();
        snprintf(sql, sizeof sql,
                 "insert into %sassent_branch (xid, branch, state, token) values ('%s', '%s', 4, 0)",
                 rows[i].pq ? "" : "bank.", assent_xa_xid(xa), rows[i].branch);
        (void)(rows[i].pq ? pq_number(pg_other, sql) : my_number(my_other, sql));
        assert_int_equal(assent_xa_commit(xa), ASSENT_TXN_DECIDED);
        assert_free();
        move_money();
        assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
        (void)(rows[i].pq ? pq_number(pg_other, rows[i].hide) : my_number(my_other, rows[i].hide));
        move_money();
        assert_int_equal(assent_xa_commit(xa), ASSENT_BUSY);
        assert_free();
        move_money();
        assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
        assert_string_equal(cluster.seen[i].guard, "");
        (void)(rows[i].pq ? pq_number(pg_other, rows[i].show) : my_number(my_other, rows[i].show));
    }
    assert_balances(940, 1060);
}

/* Whoever wrote alone needs no coordinator, whatever the others read. */
static void one_writer_commits_without_the_cluster(void **state)
{
    (void)state;
    join_both();
    (void)pq_number(pg, "update account set balance = balance - 1");
    (void)my_number(my, "select balance from account for update");
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    join_both();
    (void)pq_number(pg, "select balance from account");
    (void)my_number(my, "update account set balance = balance + 1");
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    join_both();
    (void)pq_number(pg, "set transaction isolation level serializable");
    (void)pq_number(pg, "select balance from account");
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_balances(999, 1001);
    assert_free();
    assert_int_equal(cluster.begins, 0);
}

/* The counters of MariaDB are read only where the last statement did not tell. */
static void a_reader_is_known_also_after_transactions_that_wrote(void **state)
{
    MYSQL_STMT *stmt = mysql_stmt_init(my);
    static const char sql[] = "select balance from account";
    (void)state;
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    join_both(); /* was expected to write again, so it was not counted */
    (void)pq_number(pg, "update account set balance = balance + 10");
    (void)my_number(my, "select balance from account");
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_int_equal(cluster.begins, 2);
    join_both();
    (void)pq_number(pg, "update account set balance = balance + 10");
    assert_int_equal(mysql_stmt_prepare(stmt, sql, sizeof sql - 1), 0);
    assert_int_equal(mysql_stmt_execute(stmt), 0);
    assert_int_equal(mysql_stmt_store_result(stmt), 0);
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    mysql_stmt_close(stmt);
    join_both();
    (void)my_number(my, "update account set balance = balance + 5");
    (void)my_number(my, "select balance from account");
    (void)pq_number(pg, "update account set balance = balance - 5");
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_int_equal(cluster.begins, 3);
    join_both();
    (void)pq_number(pg, "update account set balance = balance - 5");
    (void)my_number(my, "update account set balance = balance + 5");
    (void)mysql_next_result(my); /* forgets how many rows */
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_int_equal(cluster.begins, 4);
    assert_balances(1000, 1020);
    assert_free();
}

/* PostgreSQL needs no guard row, so it is no reason to fail. */
static void a_role_without_rights_on_the_table_leaves_no_row(void **state)
{
    (void)state;
    join_both();
    (void)pq_number(pg, "set local role plain");
    (void)pq_number(pg, "update account set balance = balance - 10");
    (void)my_number(my, "update account set balance = balance + 10");
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_string_equal(cluster.seen[0].guard, "");
    assert_string_equal(cluster.seen[1].guard, "assent_branch");
    assert_balances(990, 1010);
    assert_free();
}

static void a_failed_statement_rolls_everything_back(void **state)
{
    (void)state;
    move_money();
    PQclear(PQexec(pg, "select 1/0"));
    int rc = assent_xa_commit(xa);
    assert_int_not_equal(rc, ASSENT_OK);
    assert_int_not_equal(rc, ASSENT_UNKNOWN_OUTCOME);
    assert_non_null(strstr(assent_xa_detail(xa), "branch 01 (bank-a): "));
    assert_balances(1000, 1000);
    assert_free();
    assert_int_equal(cluster.begins, 0);
}

/* A constraint that is checked at the end fails the PREPARE, when the other may be prepared. */
static void a_refused_prepare_rolls_everything_back(void **state)
{
    (void)state;
    move_money();
    (void)pq_number(pg, "insert into late values (1), (1)");
    assert_int_equal(assent_xa_commit(xa), ASSENT_EXISTS);
    assert_balances(1000, 1000);
    assert_free();
    assert_int_equal(cluster.begins, 1);
    assert_int_equal(cluster.asked, 0);
    assert_int_equal(cluster.rollbacks, 1);
}

static void what_the_cluster_refuses_is_never_prepared(void **state)
{
    (void)state;
    cluster.begin = ASSENT_NO_LEADER;
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_NO_LEADER);
    assert_string_equal(assent_xa_detail(xa), "the script refuses");
    assert_balances(1000, 1000);
    assert_free();
}

static void what_the_cluster_could_not_finish_is_never_prepared(void **state)
{
    static const struct {
        struct xa_resource resource;
        const char *why;
    } rows[] = {{{"", "", "", "mariadb"}, "01 (bank-a): the resource is registered as mariadb"},
                {{"", "", "", "postgresql"}, "credit (bank-b): the resource is registered as postgresql"},
                {{"plain", "postgres", "", ""}, "cannot finish a branch of the role guard"},
                {{"guard", "template1", "", ""}, "the resource is template1"},
                {{"guard", "postgres", "1:5", ""}, "another server"}};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        cluster.resource = rows[i].resource;
        assent_xa_close(xa); /* it remembers the connections that have passed */
        assert_int_equal(assent_xa_open(&xa, NULL), ASSENT_OK);
        move_money();
        assert_int_equal(assent_xa_commit(xa), ASSENT_INVALID);
        assert_non_null(strstr(assent_xa_detail(xa), rows[i].why));
        assert_int_equal(cluster.begins, 0);
        assert_free();
    }
    snprintf(cluster.resource.location, sizeof cluster.resource.location, "%ld:%ld",
             pq_number(pg, "select system_identifier from pg_control_system()"),
             pq_number(pg, "select oid from pg_database where datname = 'postgres'"));
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_balances(990, 1010);
}

static void without_an_answer_the_cluster_is_asked_again(void **state)
{
    (void)state;
    cluster.commits[0] = ASSENT_UNKNOWN_OUTCOME;
    cluster.commits[1] = ASSENT_NO_LEADER; /* says nothing about the first time */
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNKNOWN_OUTCOME);
    assert_int_equal(prepared_in_pq(), 1);
    assert_int_equal(assent_xa_rollback(xa), ASSENT_INVALID);
    assert_int_equal(assent_xa_begin(xa), ASSENT_INVALID);
    assert_null(assent_xa_lost(xa));
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNKNOWN_OUTCOME);
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_balances(990, 1010);
    assert_free();
}

static void a_rollback_of_the_cluster_is_followed(void **state)
{
    (void)state;
    cluster.commits[0] = ASSENT_UNKNOWN_OUTCOME;
    cluster.commits[1] = ASSENT_TXN_DECIDED;
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNKNOWN_OUTCOME);
    assert_int_equal(assent_xa_commit(xa), ASSENT_TXN_DECIDED);
    assert_balances(1000, 1000);
    assert_free();
}

static void a_transaction_does_not_move_to_an_emptied_cluster(void **state)
{
    (void)state;
    cluster.identity = "1111111111111111";
    move_money();
    cluster.identity = "2222222222222222";
    assert_int_equal(assent_xa_commit(xa), ASSENT_FOREIGN);
    assert_int_equal(cluster.asked, 0);
    assert_free();
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_balances(990, 1010);
}

static void leader_is_faster(const char *xid)
{
    char sql[256];
    snprintf(sql, sizeof sql, "commit prepared 'assent:1f3a9c04b2d7:%s:01'", xid);
    (void)pq_number(pg_other, sql);
}

static void a_branch_that_the_leader_has_committed_is_no_error(void **state)
{
    (void)state;
    cluster.at_commit = leader_is_faster;
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_int_equal(cluster.finished, 0); /* a failover may as well have lost it: the leader has to verify */
    assert_balances(990, 1010);
    assert_free();
}

static void who_waits_for_the_decision_leaves_postgresql_to_the_leader(void **state)
{
    (void)state;
    assent_xa_set_wait(xa, ASSENT_XA_DECIDED);
    move_money();
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_int_equal(prepared_in_pq(), 1);
    assert_int_equal(PQtransactionStatus(pg), PQTRANS_IDLE);
    leader_is_faster(assent_xa_xid(xa));
    assert_balances(990, 1010);
    assert_free();
}

static void rollback_undoes_all_branches(void **state)
{
    (void)state;
    move_money();
    assert_int_equal(assent_xa_rollback(xa), ASSENT_OK);
    assert_balances(1000, 1000);
    assert_free();
    move_money();
    assent_xa_close(xa); /* rolls back too */
    xa = NULL;
    assert_balances(1000, 1000);
    assert_free();
}

static void an_ignored_error_on_mariadb_causes_one_warning(void **state)
{
    static const struct {
        const char *sql;
        bool warns;
    } rows[] = {{"insert into keyed values (1), (1)", false},
                {"update account set absent = 1", true},
                {"update account set absent = 1", false}};
    (void)state;
    (void)my_number(my, "create table keyed (n int primary key)");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        move_money();
        assert_int_not_equal(mysql_query(my, rows[i].sql), 0);
        const struct capture capture = capture_stderr();
        const int rc = assent_xa_commit(xa);
        assert_int_equal(restore_stderr(capture) > 0, rows[i].warns);
        assert_int_equal(rc, ASSENT_OK);
    }
}

int main(int argc, char **argv)
{
    start_servers(argc, argv);
    const struct CMUnitTest tests[] = {
        CLAIM(an_ignored_error_on_mariadb_causes_one_warning), /* before another test causes it */
        CLAIM(two_writers_commit_together),
        CLAIM(a_guard_row_tells_the_outcome_for_good),
        CLAIM(branches_and_the_guard_work_behind_a_pooler),
        CLAIM(what_bars_a_guard_row_is_found_with_the_prepare),
        CLAIM(one_writer_commits_without_the_cluster),
        CLAIM(a_reader_is_known_also_after_transactions_that_wrote),
        CLAIM(a_role_without_rights_on_the_table_leaves_no_row),
        CLAIM(a_failed_statement_rolls_everything_back),
        CLAIM(a_refused_prepare_rolls_everything_back),
        CLAIM(what_the_cluster_refuses_is_never_prepared),
        CLAIM(what_the_cluster_could_not_finish_is_never_prepared),
        CLAIM(without_an_answer_the_cluster_is_asked_again),
        CLAIM(a_rollback_of_the_cluster_is_followed),
        CLAIM(a_transaction_does_not_move_to_an_emptied_cluster),
        CLAIM(a_branch_that_the_leader_has_committed_is_no_error),
        CLAIM(who_waits_for_the_decision_leaves_postgresql_to_the_leader),
        CLAIM(rollback_undoes_all_branches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL) + run_fault_tests() + run_misuse_tests();
}
