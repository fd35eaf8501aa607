/* The guard on a PostgreSQL of the test's own. */
#include <libpq-fe.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "captured_stderr.h"
#include "client/servers/guard_server.h"
#include "guard_sql.h"
#include "own_pq.h"

static struct guard_server server;

static void *connect_pq(void)
{
    return pq_open(&server);
}
static void disconnect_pq(void *conn)
{
    PQfinish(conn);
}
static long number_pq(void *conn, const char *text)
{
    return pq_number(conn, text);
}
static void exec_pq(void *conn, const char *text)
{
    (void)number_pq(conn, text);
}
static int create_pq(void *c, const char *barrier, const char *branch, struct assent_guard_result *result)
{
    return assent_guard_pq_create(c, barrier, branch, result);
}
static int enter_pq(void *c, struct assent_guard_call *call, struct assent_guard_result *result)
{
    return assent_guard_pq_enter(c, call, result);
}
static int branch_pq(void *c, const struct assent_guard_call *call, struct assent_guard_result *result)
{
    return assent_guard_pq_branch(c, call, result);
}
static int run_pq(void *c, const struct assent_guard_call *call, assent_guard_work_cb work, void *data,
                  struct assent_guard_result *result)
{
    return assent_guard_pq_run(c, call, work, data, result);
}
static int outcome_pq(void *c, const struct assent_guard_call *call, uint32_t ms,
                      struct assent_guard_result *r)
{
    return assent_guard_pq_outcome(c, call, ms, r);
}
static int prepared_pq(void *c, const struct assent_guard_call *call, uint32_t ms,
                       struct assent_guard_result *r)
{
    return assent_guard_pq_prepared(c, call, ms, r);
}

/* An error of the server keeps its SQLSTATE; a killed session is a lost connection. */
static void a_killed_session_is_unreachable(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    char text[96];
    PGconn *victim = connect_pq(), *killer = connect_pq();
    assert_int_equal(assent_guard_call_init(&call, "tcc", "killed", "01", "try"), ASSENT_OK);
    exec_pq(victim, "begin");
    snprintf(text, sizeof text, "select pg_terminate_backend(%d, 10000)::int", PQbackendPID(victim));
    assert_int_equal(number_pq(killer, text) >= 0, 1);
    assert_int_equal(assent_guard_pq_enter(victim, &call, &result), ASSENT_UNREACHABLE);
    assert_true(result.detail[0] != '\0');
    assert_int_equal(assent_guard_http(ASSENT_UNREACHABLE, &result), 503);
    PQfinish(victim);
    PQfinish(killer);
}

static void a_failed_transaction_is_not_entered(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    PGconn *conn = connect_pq();
    assert_int_equal(assent_guard_call_init(&call, "tcc", "failed", "01", "try"), ASSENT_OK);
    exec_pq(conn, "begin");
    PQclear(PQexec(conn, "select 1/0"));
    assert_int_equal(assent_guard_pq_enter(conn, &call, &result), ASSENT_INVALID);
    exec_pq(conn, "rollback");
    exec_pq(conn, "begin read only");
    assert_int_equal(assent_guard_pq_enter(conn, &call, &result), ASSENT_NOT_LEADER);
    assert_string_equal(result.sqlstate, "25006");
    PQfinish(conn);
}

static int require_durable_commit(void *conn, struct assent_guard_result *result)
{
    (void)result;
    return number_pq(conn, "select (current_setting('synchronous_commit') = 'on')::int") == 1 ? ASSENT_OK
                                                                                              : ASSENT_IO;
}

static void the_commit_is_not_asynchronous(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    PGconn *conn = connect_pq();
    assert_int_equal(create_pq(conn, NULL, NULL, &result), ASSENT_OK);
    assert_int_equal(assent_guard_call_init(&call, "tcc", "durable", "01", "try"), ASSENT_OK);
    exec_pq(conn, "set synchronous_commit = off");
    assert_int_equal(run_pq(conn, &call, require_durable_commit, conn, &result), ASSENT_OK);
    assert_int_equal(result.verdict, ASSENT_GUARD_RUN);
    assert_int_equal(require_durable_commit(conn, &result), ASSENT_IO);
    PQfinish(conn);
}

static void a_table_that_diverts_its_rows_is_refused(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    PGconn *conn = connect_pq();
    assert_int_equal(create_pq(conn, NULL, NULL, &result), ASSENT_OK);
    assert_int_equal(assent_guard_call_init(&call, "tcc", "diverted", "01", "try"), ASSENT_OK);
    exec_pq(conn, "begin");
    exec_pq(conn, "create function divert() returns trigger language plpgsql as 'begin return null; end'");
    exec_pq(conn, "create trigger divert before insert on " ASSENT_GUARD_BRANCH_TABLE
                  " for each row execute function divert()");
    assert_int_equal(assent_guard_pq_branch(conn, &call, &result), ASSENT_CORRUPT);
    assert_non_null(strstr(result.detail, "diverts its rows"));

    exec_pq(conn, "create table child () inherits (" ASSENT_GUARD_BARRIER_TABLE ")");
    exec_pq(conn, "create function move() returns trigger language plpgsql as "
                  "'begin insert into child select new.*; return null; end'");
    exec_pq(conn, "create trigger move before insert on " ASSENT_GUARD_BARRIER_TABLE
                  " for each row execute function move()");
    assert_int_equal(assent_guard_pq_enter(conn, &call, &result), ASSENT_CORRUPT);
    assert_non_null(strstr(result.detail, "diverts its rows"));
    exec_pq(conn, "rollback");
    PQfinish(conn);
}

static void an_unread_result_does_not_hide_the_transaction(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    PGconn *conn = connect_pq();
    assert_int_equal(assent_guard_call_init(&call, "tcc", "unread", "01", "try"), ASSENT_OK);
    assert_int_equal(PQsendQuery(conn, "begin"), 1);
    assert_int_equal(assent_guard_pq_outcome(conn, &call, 1000, &result), ASSENT_INVALID);
    assert_int_equal(PQsendQuery(conn, "select 1"), 1);
    assert_int_equal(assent_guard_pq_branch(conn, &call, &result), ASSENT_OK);
    assert_int_equal(result.verdict, ASSENT_GUARD_RUN);
    PQfinish(conn);
}

static enum assent_guard_verdict deliver_call(PGconn *conn, bool is_barrier, const char *id, const char *op)
{
    struct assent_guard_call call;
    struct assent_guard_result result;
    assert_int_equal(assent_guard_call_init(&call, "tcc", id, id, op), ASSENT_OK);
    exec_pq(conn, "begin");
    const int encoding = PQclientEncoding(conn);
    if ((is_barrier ? enter_pq(conn, &call, &result) : branch_pq(conn, &call, &result)) != ASSENT_OK)
        fail_msg("%s", result.detail);
    assert_string_equal(result.detail, "");
    assert_int_equal(PQclientEncoding(conn), encoding);
    exec_pq(conn, "commit");
    assert_int_equal(PQclientEncoding(conn), encoding);
    return result.verdict;
}

static void ids_do_not_depend_on_the_encoding_of_the_connection(void **state)
{
    static const struct {
        const char *utf8, *latin1; /* what the two connections deliver */
    } rows[] = {{"new-\xc3\xa9", "new-\xc3\xa9"},
                {"old-\xc3\x83\xc2\xa9", "old-\xc3\xa9"}, /* the key of an earlier release */
                {"own-\xc3\xa9", "own-\xe9"}};
    static const char *const databases[] = {"postgres", "latin1"};
    struct assent_guard_result result;
    PGconn *first = connect_pq();
    (void)state;
    exec_pq(first, "create database latin1 template template0 encoding 'LATIN1' locale 'C'");
    for (int i = 0; i < 4; i++) {
        PGconn *conn[2];
        for (int k = 0; k < 2; k++) {
            conn[k] =
                PQsetdbLogin(PQhost(first), NULL, PQoptions(first), NULL, databases[i / 2], "guard", NULL);
            assert_int_equal(PQsetClientEncoding(conn[k], k == 0 ? "UTF8" : "LATIN1"), 0);
        }
        assert_int_equal(create_pq(conn[0], NULL, NULL, &result), ASSENT_OK);
        for (size_t k = 0; k < sizeof rows / sizeof rows[0]; k++) {
            assert_int_equal(deliver_call(conn[0], i % 2, rows[k].utf8, "try"), ASSENT_GUARD_RUN);
            assert_int_equal(deliver_call(conn[1], i % 2, rows[k].latin1, "try"), ASSENT_GUARD_DUPLICATE);
            assert_int_equal(deliver_call(conn[1], i % 2, rows[k].latin1, "cancel"), ASSENT_GUARD_RUN);
            assert_int_equal(deliver_call(conn[0], i % 2, rows[k].utf8, "cancel"), ASSENT_GUARD_DUPLICATE);
        }
        /* LATIN1 lacks the euro sign. */
        assert_int_equal(deliver_call(conn[1], i % 2, "\xe2\x82\xac", "cancel"), ASSENT_GUARD_EMPTY);
        assert_int_equal(deliver_call(conn[1], i % 2, "\xe2\x82\xac", "try"), ASSENT_GUARD_LATE);
        PQfinish(conn[0]);
        PQfinish(conn[1]);
    }
    PQfinish(first);
}

static void count_warning(void *count, const char *message)
{
    *(int *)count += strstr(message, "assent_branch hides that of the schema public") != NULL;
}

static void a_table_that_hides_another_causes_a_warning(void **state)
{
    struct assent_guard_result result;
    int count = 0;
    PGconn *conn = connect_pq();
    (void)state;
    (void)PQsetNoticeProcessor(conn, count_warning, &count);
    exec_pq(conn, "create schema moved; set search_path = moved, public; set client_min_messages = warning");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(create_pq(conn, NULL, NULL, &result), ASSENT_OK);
        assert_int_equal(count, 1);
    }
    PQfinish(conn);
}

struct refusing_work {
    PGconn *conn;
    const char *sql;
};

static int run_and_refuse(void *data, struct assent_guard_result *result)
{
    const struct refusing_work *work = data;
    exec_pq(work->conn, work->sql);
    result->verdict = ASSENT_GUARD_REFUSED;
    return ASSENT_OK;
}

static void a_query_after_a_rollback_causes_one_warning(void **state)
{
    static const struct {
        const char *gid, *sql;
        bool warns;
    } rows[] = {{"query-0", "select note(); rollback", false},
                {"query-1", "savepoint s; rollback to s; select note()", false},
                {"query-2", "rollback; begin; select note()", false},
                {"query-3", "rollback; select note()", true},
                {"query-4", "rollback; select note()", false}};
    (void)state;
    struct assent_guard_result result;
    PGconn *conn = connect_pq();
    assert_int_equal(create_pq(conn, NULL, NULL, &result), ASSENT_OK);
    exec_pq(conn,
            "create table notes (n int); "
            "create function note() returns int language sql as 'insert into notes values (1) returning n'");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct assent_guard_call call;
        struct refusing_work work = {conn, rows[i].sql};
        assert_int_equal(assent_guard_call_init(&call, "tcc", rows[i].gid, "01", "try"), ASSENT_OK);
        const struct capture capture = capture_stderr();
        (void)run_pq(conn, &call, run_and_refuse, &work, &result);
        assert_int_equal(restore_stderr(capture) > 0, rows[i].warns);
        assert_int_equal(result.verdict, ASSENT_GUARD_REFUSED);
    }
    assert_int_equal(number_pq(conn, "select count(*) from notes"), 2);
    PQfinish(conn);
}

int main(void)
{
    const struct guard_sql pq = {
        .connect = connect_pq,
        .disconnect = disconnect_pq,
        .exec = exec_pq,
        .number = number_pq,
        .create = create_pq,
        .enter = enter_pq,
        .branch = branch_pq,
        .run = run_pq,
        .outcome = outcome_pq,
        .prepared = prepared_pq,
        .use_other = "set local search_path = other, public",
        .use_own = "reset search_path",
        .xa_begin = "begin",
        .xa_prepare = "prepare transaction 'guard'",
        .xa_commit = "commit prepared 'guard'",
        .xa_rollback = "rollback prepared 'guard'",
    };
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_killed_session_is_unreachable),
                                       cmocka_unit_test(a_failed_transaction_is_not_entered),
                                       cmocka_unit_test(an_unread_result_does_not_hide_the_transaction),
                                       cmocka_unit_test(a_table_that_diverts_its_rows_is_refused),
                                       cmocka_unit_test(the_commit_is_not_asynchronous),
                                       cmocka_unit_test(ids_do_not_depend_on_the_encoding_of_the_connection),
                                       cmocka_unit_test(a_table_that_hides_another_causes_a_warning)};
    /* Before any other test has caused the warning. */
    const struct CMUnitTest first[] = {cmocka_unit_test(a_query_after_a_rollback_causes_one_warning)};
    guard_server_start(&server, GUARD_SERVER_POSTGRESQL);
    int failures = cmocka_run_group_tests(first, NULL, NULL);
    failures += guard_sql_run(&pq);
    failures += cmocka_run_group_tests(tests, NULL, NULL);
    guard_server_stop(&server);
    return failures;
}
