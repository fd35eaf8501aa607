/* Transactions of libassent-xa that lose a connection or a response. */
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "assent/guard.h"
#include "client/servers/postgresql_pair.h"
#include "xa_cluster.h"
#include "xa_fixture.h"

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

static int reset_faults(void **state)
{
    cut = killed = NULL;
    cut_delayed = false;
    return fresh(state);
}

#define FAULT(name) cmocka_unit_test_setup_teardown(name, reset_faults, done)

int run_fault_tests(void)
{
    const struct CMUnitTest tests[] = {
        FAULT(a_session_that_dies_in_prepare_rolls_everything_back),
        FAULT(a_prepare_whose_answer_is_lost_rolls_everything_back),
        FAULT(a_commit_whose_answer_is_lost_is_known_by_its_row),
        FAULT(a_commit_whose_answer_is_lost_is_known_by_its_number),
        FAULT(a_commit_that_comes_after_the_question_is_rolled_back),
        FAULT(without_a_row_a_late_commit_is_unknown_until_it_has_ended),
        FAULT(a_commit_that_a_failover_has_lost_is_not_reported_as_committed),
        FAULT(a_commit_that_never_came_is_rolled_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
