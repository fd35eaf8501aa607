/* One transaction over a PostgreSQL and a MariaDB or MySQL of the test's own; the cluster is a script. */
#include <assert.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <cmocka.h>
#include <libpq-fe.h>
#include <mysql.h>

#include "assent/guard.h"
#include "assent/xa.h"
#include "client/servers/guard_server.h"
#include "client/servers/pooler.h"
#include "client/servers/postgresql_pair.h"
#include "own_my.h"
#include "own_pq.h"
#include "skip.h"
#include "xa_cluster.h"
#include "xa_misuse.h"

static struct guard_server pq_server, my_server, pooler;
struct assent_xa *xa;
PGconn *pg, *pg_other;
MYSQL *my, *my_other;

/* ---- the databases ---- */

static MYSQL *connect_my(void)
{
    MYSQL *conn = my_open(&my_server, NULL);
    (void)mysql_query(conn, "use bank"); /* not there yet the first time */
    return conn;
}

void assert_balances(long in_pq, long in_my)
{
    assert_int_equal(pq_number(pg_other, "select balance from account"), in_pq);
    assert_int_equal(my_number(my_other, "select balance from bank.account"), in_my);
}

static long prepared_in_pq(void)
{
    return pq_number(pg_other, "select count(*) from pg_prepared_xacts");
}

static long prepared_in_my(void)
{
    if (mysql_query(my_other, "xa recover") != 0)
        fail_msg("%s", mysql_error(my_other));
    MYSQL_RES *r = mysql_store_result(my_other);
    long n = (long)mysql_num_rows(r);
    mysql_free_result(r);
    return n;
}

/* What a failed test left there would hold its rows against the next one. */
static void forget_prepared(void)
{
    PGresult *left = PQexec(pg_other, "select format('rollback prepared %L', gid) from pg_prepared_xacts");
    for (int i = 0; i < PQntuples(left); i++)
        (void)pq_number(pg_other, PQgetvalue(left, i, 0));
    PQclear(left);
    assert_int_equal(mysql_query(my_other, "xa recover"), 0);
    MYSQL_RES *r = mysql_store_result(my_other);
    for (MYSQL_ROW row = mysql_fetch_row(r); row != NULL; row = mysql_fetch_row(r)) {
        char sql[512];
        int gtrid = (int)strtol(row[1], NULL, 10);
        snprintf(sql, sizeof sql, "xa rollback '%.*s', '%s', %s", gtrid, row[3], row[3] + gtrid, row[0]);
        (void)my_number(my_other, sql);
    }
    mysql_free_result(r);
}

/* ---- faults: these names are wrapped by the linker ---- */

/* The next text with `cut` in it loses its answer.  PostgreSQL carries it out, but later than the library
 * has returned if the machine is busy.  With `cut_delayed` it first waits for advisory lock 1. */
static const char *cut;
static bool cut_delayed;
static int cut_backend;
int __real_PQsendQuery(PGconn *conn, const char *sql);
int __wrap_PQsendQuery(PGconn *conn, const char *sql);
int __wrap_PQsendQuery(PGconn *conn, const char *sql)
{
    char text[1024];
    if (cut == NULL || strstr(sql, cut) == NULL)
        return __real_PQsendQuery(conn, sql);
    cut = NULL;
    cut_backend = PQbackendPID(conn);
    (void)shutdown(PQsocket(conn), SHUT_RD);
    snprintf(text, sizeof text, "%s%s", cut_delayed ? "select pg_advisory_xact_lock(1); " : "", sql);
    return __real_PQsendQuery(conn, text);
}

/* The session that was cut ends when it has carried out the text. */
static void await_cut_session(struct guard_server *server, PGconn *conn)
{
    char sql[96];
    snprintf(sql, sizeof sql, "select count(*) from pg_stat_activity where pid = %d", cut_backend);
    while (pq_number(conn, sql) > 0)
        guard_server_wait(server);
}

/* The session dies before the next statement that begins with `killed`. */
static const char *killed;
int __real_mysql_send_query(MYSQL *conn, const char *sql, unsigned long size);
int __wrap_mysql_send_query(MYSQL *conn, const char *sql, unsigned long size);
int __wrap_mysql_send_query(MYSQL *conn, const char *sql, unsigned long size)
{
    if (killed != NULL && strncmp(sql, killed, strlen(killed)) == 0) {
        char text[64];
        killed = NULL;
        snprintf(text, sizeof text, "kill %lu", mysql_thread_id(conn));
        (void)my_number(my_other, text);
    }
    return __real_mysql_send_query(conn, sql, size);
}

/* ---- one transaction ---- */

void join_both(void)
{
    assert_int_equal(assent_xa_begin(xa), ASSENT_OK);
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", NULL, pg), ASSENT_OK);
    assert_int_equal(assent_xa_mariadb_join(xa, "bank-b", "credit", my), ASSENT_OK);
}

void move_money(void)
{
    join_both();
    (void)pq_number(pg, "update account set balance = balance - 10");
    (void)my_number(my, "update account set balance = balance + 10");
}

void assert_free(void)
{
    assert_int_equal(PQtransactionStatus(pg), PQTRANS_IDLE);
    assert_int_equal(my_number(my, "select 1"), 1);
    assert_int_equal(prepared_in_pq(), 0);
    assert_int_equal(prepared_in_my(), 0);
}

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
    pooler_start(&pooler, pq_server.socket, (const char *const[]){"guard", NULL}, "",
                 "server_round_robin = 1");
    PQfinish(pg);
    pg = pq_open_pooled(&pooler);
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

static void a_session_that_dies_in_prepare_rolls_everything_back(void **state)
{
    (void)state;
    move_money();
    killed = "xa prepare";
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNREACHABLE);
    assert_non_null(strstr(assent_xa_detail(xa), "branch credit (bank-b): "));
    assert_int_equal(cluster.rollbacks, 1);
    assert_int_equal(prepared_in_pq(), 0);
    assert_balances(1000, 1000);
}

/* The branch is prepared, and nobody heard of it: it is the leader's to roll back. */
static void a_prepare_whose_answer_is_lost_rolls_everything_back(void **state)
{
    char sql[256];
    (void)state;
    move_money();
    cut = "prepare transaction";
    int rc = assent_xa_commit(xa);
    assert_int_not_equal(rc, ASSENT_OK);
    assert_int_not_equal(rc, ASSENT_UNKNOWN_OUTCOME);
    assert_int_equal(cluster.rollbacks, 1);
    await_cut_session(&pq_server, pg_other);
    assert_int_equal(prepared_in_pq(), 1);
    assert_int_equal(prepared_in_my(), 0);
    snprintf(sql, sizeof sql, "rollback prepared 'assent:1f3a9c04b2d7:%s:01'", assent_xa_xid(xa));
    (void)pq_number(pg_other, sql);
    assert_balances(1000, 1000);
}

static void lose_answer_of_commit(void)
{
    join_both();
    (void)pq_number(pg, "update account set balance = balance - 5");
    cut = "commit";
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNKNOWN_OUTCOME);
    assert_string_equal(assent_xa_lost(xa), "01");
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNKNOWN_OUTCOME);
    assert_int_equal(assent_xa_mariadb_replace(xa, my_other), ASSENT_INVALID);
    PGconn *elsewhere = PQsetdbLogin(PQhost(pg), PQport(pg), NULL, NULL, "template1", PQuser(pg), NULL);
    assert_int_equal(assent_xa_pq_replace(xa, elsewhere), ASSENT_INVALID);
    PQfinish(elsewhere);
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNKNOWN_OUTCOME);
    assert_int_equal(assent_xa_pq_replace(xa, pg_other), ASSENT_OK);
}

static void assert_committed_by_cut_session(void)
{
    await_cut_session(&pq_server, pg_other);
    assert_int_equal(assent_xa_commit(xa), ASSENT_OK);
    assert_balances(995, 1000);
}

static void a_commit_whose_answer_is_lost_is_known_by_its_row(void **state)
{
    (void)state;
    lose_answer_of_commit();
    assert_committed_by_cut_session();
}

static void a_commit_whose_answer_is_lost_is_known_by_its_number(void **state)
{
    (void)state;
    assert_int_equal(assent_xa_set_guard(xa, ""), ASSENT_OK);
    lose_answer_of_commit();
    assert_committed_by_cut_session();
}

static void delay_commit(void)
{
    (void)pq_number(pg_other, "select pg_advisory_lock(1)");
    cut_delayed = true;
    lose_answer_of_commit();
}

/* The question leaves a tombstone, on which the guard row of the commit fails. */
static void a_commit_that_comes_after_the_question_is_rolled_back(void **state)
{
    (void)state;
    delay_commit();
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNREACHABLE);
    (void)pq_number(pg_other, "select pg_advisory_unlock(1)");
    await_cut_session(&pq_server, pg_other);
    assert_balances(1000, 1000);
}

static void without_a_row_a_late_commit_is_unknown_until_it_has_ended(void **state)
{
    (void)state;
    assert_int_equal(assent_xa_set_guard(xa, ""), ASSENT_OK);
    delay_commit();
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNKNOWN_OUTCOME);
    assert_non_null(strstr(assent_xa_detail(xa), "still at work"));
    (void)pq_number(pg_other, "select pg_advisory_unlock(1)");
    assert_committed_by_cut_session();
}

/* The standby has not received the commit, and gives its number to another transaction. */
static void a_commit_that_a_failover_has_lost_is_not_reported_as_committed(void **state)
{
    static const struct {
        const char *guard;
        int rc;
    } rows[] = {{"assent_branch", ASSENT_UNREACHABLE}, {"", ASSENT_UNKNOWN_OUTCOME}};
    struct postgresql_pair pair;
    struct assent_guard_result result;
    struct assent_xa *handles[2];
    (void)state;
    postgresql_pair_start(&pair, NULL);
    PGconn *conn = pq_open(&pair.server[0]);
    assert_int_equal(assent_guard_pq_create(conn, NULL, NULL, &result), ASSENT_OK);
    (void)pq_number(conn, "create table work (n int)");
    postgresql_pair_follow(&pair, false);
    postgresql_pair_cut(&pair);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(assent_xa_open(&handles[i], NULL), ASSENT_OK);
        assert_int_equal(assent_xa_set_guard(handles[i], rows[i].guard), ASSENT_OK);
        assert_int_equal(assent_xa_begin(handles[i]), ASSENT_OK);
        assert_int_equal(assent_xa_pq_join(handles[i], "bank-a", NULL, conn), ASSENT_OK);
        (void)pq_number(conn, "insert into work values (1)");
        cut = "commit";
        assert_int_equal(assent_xa_commit(handles[i]), ASSENT_UNKNOWN_OUTCOME);
        PQreset(conn);
        await_cut_session(&pair.server[0], conn);
    }
    assert_int_equal(pq_number(conn, "select sum(n) from work"), 2);
    PQfinish(conn);
    postgresql_pair_fail_over(&pair);
    conn = pq_open(&pair.server[1]);
    for (int i = 0; i < 8; i++)
        (void)pq_number(conn, "insert into work values (0)");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(assent_xa_pq_replace(handles[i], conn), ASSENT_OK);
        assert_int_equal(assent_xa_commit(handles[i]), rows[i].rc);
    }
    assert_non_null(strstr(assent_xa_detail(handles[1]), "failover"));
    assert_int_equal(pq_number(conn, "select sum(n) from work"), 0);
    for (int i = 0; i < 2; i++)
        assent_xa_close(handles[i]);
    PQfinish(conn);
    postgresql_pair_stop(&pair);
}

static void a_commit_that_never_came_is_rolled_back(void **state)
{
    (void)state;
    join_both();
    (void)my_number(my, "update account set balance = balance + 5");
    killed = "xa commit";
    assert_int_equal(assent_xa_commit(xa), ASSENT_UNKNOWN_OUTCOME);
    assert_string_equal(assent_xa_lost(xa), "credit");
    assert_int_equal(assent_xa_mariadb_replace(xa, my_other), ASSENT_OK);
    int rc = ASSENT_UNKNOWN_OUTCOME; /* until the killed session has released its guard row */
    for (int i = 0; i < 15 && rc == ASSENT_UNKNOWN_OUTCOME; i++)
        rc = assent_xa_commit(xa);
    assert_int_equal(rc, ASSENT_UNREACHABLE);
    assert_balances(1000, 1000);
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

/* ---- */

int fresh(void **state)
{
    (void)state;
    memset(&cluster, 0, sizeof cluster);
    cut = killed = NULL;
    cut_delayed = false;
    pg = pq_open(&pq_server);
    pg_other = pq_open(&pq_server);
    my = connect_my();
    my_other = connect_my();
    forget_prepared();
    (void)pq_number(pg, "update account set balance = 1000");
    (void)my_number(my, "update account set balance = 1000");
    return assent_xa_open(&xa, NULL) == ASSENT_OK ? 0 : -1;
}

int done(void **state)
{
    (void)state;
    assent_xa_close(xa);
    PQfinish(pg);
    PQfinish(pg_other);
    mysql_close(my);
    mysql_close(my_other);
    return 0;
}

static void stop(void)
{
    guard_server_stop(&pooler);
    if (pq_server.dir[0] != '\0')
        guard_server_stop(&pq_server);
    if (my_server.dir[0] != '\0')
        guard_server_stop(&my_server);
}

static void create(void)
{
    struct assent_guard_result result;
    pg = pq_open(&pq_server);
    assert(assent_guard_pq_create(pg, NULL, NULL, &result) == ASSENT_OK);
    (void)pq_number(pg, "create table account (balance bigint)");
    (void)pq_number(pg, "insert into account values (1000)");
    (void)pq_number(pg, "create table late (a int unique deferrable initially deferred)");
    (void)pq_number(pg, "create role plain");
    (void)pq_number(pg, "grant all on account to plain");
    PQfinish(pg);
    my = connect_my();
    (void)my_number(my, "create database bank");
    (void)my_number(my, "use bank");
    assert(assent_guard_mariadb_create(my, NULL, NULL, &result) == ASSENT_OK);
    (void)my_number(my, "create table account (balance bigint) engine=InnoDB");
    (void)my_number(my, "insert into account values (1000)");
    mysql_close(my);
}

int main(int argc, char **argv)
{
    atexit(stop);
    guard_server_start(&my_server, my_kind(argc, argv));
    guard_server_start(&pq_server, GUARD_SERVER_POSTGRESQL);
    create();
    const struct CMUnitTest tests[] = {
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
        CLAIM(a_session_that_dies_in_prepare_rolls_everything_back),
        CLAIM(a_prepare_whose_answer_is_lost_rolls_everything_back),
        CLAIM(a_commit_whose_answer_is_lost_is_known_by_its_row),
        CLAIM(a_commit_whose_answer_is_lost_is_known_by_its_number),
        CLAIM(a_commit_that_comes_after_the_question_is_rolled_back),
        CLAIM(without_a_row_a_late_commit_is_unknown_until_it_has_ended),
        CLAIM(a_commit_that_a_failover_has_lost_is_not_reported_as_committed),
        CLAIM(a_commit_that_never_came_is_rolled_back),
        CLAIM(rollback_undoes_all_branches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL) + run_misuse_tests();
}
