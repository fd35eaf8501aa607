/* Money between a PostgreSQL and a MariaDB server in mode AT, with three nodes: both commit at
 * once, and get their rows back when the transaction rolls back, whatever dies in between.
 * docs/modes/at.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <libpq-fe.h>
#include <mysql.h>

#include "client/servers/guard_server.h"
#include "cluster.h"
#include "own_my.h"
#include "own_pq.h"

#define SUM       20000 /* cents, of both banks together */
#define TRANSFERS 24

/* Of MariaDB: what has committed outlives the process. */
static const char *const written[] = {"--innodb-flush-log-at-trx-commit=2", NULL};
static struct cluster c;
static struct guard_server pg, my;
static bool failed = true;

/* ---- the databases ---- */

/* Run one or more statements, with a connection of their own.  The first value of the last answer; -1: none.
 * `refused`: they must fail, with this SQLSTATE or error number. */
static long pg_do(const char *sql, const char *refused)
{
    PGconn *conn = pq_open(&pg);
    PGresult *r = PQexec(conn, sql);
    const char *state = PQresultErrorField(r, PG_DIAG_SQLSTATE);
    if (strcmp(state != NULL ? state : "", refused != NULL ? refused : "") != 0)
        fail_msg("%s: %s", sql, PQerrorMessage(conn));
    long n = PQntuples(r) > 0 ? strtol(PQgetvalue(r, 0, 0), NULL, 10) : -1;
    PQclear(r);
    PQfinish(conn);
    return n;
}

static long my_do(const char *sql, unsigned refused)
{
    char text[600], *rest = text, *one;
    long n = -1;
    MYSQL *conn = my_open(&my, "bank");
    snprintf(text, sizeof text, "%s", sql);
    while ((one = strsep(&rest, ";")) != NULL) {
        if (mysql_query(conn, one) != 0 ? mysql_errno(conn) != refused : refused != 0 && rest == NULL)
            fail_msg("%s: %s", one, mysql_error(conn));
        MYSQL_RES *r = mysql_store_result(conn);
        if (r != NULL)
            n = mysql_num_rows(r) > 0 ? strtol(mysql_fetch_row(r)[0], NULL, 10) : -1;
        mysql_free_result(r);
    }
    mysql_close(conn);
    return n;
}

static long alice(void)
{
    return pg_do("select balance from account where id = 'alice'", NULL);
}

static long bob(void)
{
    return my_do("select balance from account where id = 'bob'", 0);
}

/* Rows that are held until a decision. */
static long held(void)
{
    return pg_do("select count(*) from assent_at.lock", NULL) +
           my_do("select count(*) from assent_at_lock where tbl > 0", 0);
}

/* ---- transactions ---- */

/* What an application does between begin and the decision: 1.00 goes from alice to bob. */
static void work(const char *xid, int timeout_ms)
{
    char sql[400];
    json_t *begun = cluster_must(&c, "POST", "/transaction/begin",
                                 json_pack("{s:s,s:s,s:i,s:[{s:s,s:s},{s:s,s:s}]}", "xid", xid, "mode", "AT",
                                           "timeoutMs", timeout_ms, "branches", "branch", "debit", "resource",
                                           "bank-a", "branch", "credit", "resource", "bank-b"));
    const json_t *ids = json_object_get(begun, "preparedIds");
    snprintf(sql, sizeof sql,
             "begin; select assent_at.begin('%s'); update account set balance = balance - 100 where id = "
             "'alice'; commit",
             json_string_value(json_object_get(ids, "debit")));
    pg_do(sql, NULL);
    snprintf(sql, sizeof sql,
             "begin; call assent_at_begin('%s', null, null); update account set balance = balance + 100 "
             "where id = 'bob'; "
             "commit",
             json_string_value(json_object_get(ids, "credit")));
    my_do(sql, 0);
    json_decref(begun);
}

static void decide(const char *how, const char *xid)
{
    json_decref(cluster_must(&c, "POST", how, json_pack("{s:s}", "xid", xid)));
}

/* ---- tests ---- */

static void changes_stay_or_are_taken_back(void **state)
{
    (void)state;
    work("kept", 60000);
    assert_int_equal(alice(), 9900); /* everybody sees it, nobody may change it */
    pg_do("update account set balance = 0", "55P03");
    my_do("update account set balance = 0", 1205);
    decide("/transaction/commit", "kept");
    assert_string_equal(cluster_end_of(&c, "kept"), "COMMITTED");
    work("undone", 60000);
    assert_int_equal(bob(), 10200);
    decide("/transaction/rollback", "undone");
    assert_string_equal(cluster_end_of(&c, "undone"), "ROLLED_BACK");
    assert_int_equal(alice(), 9900);
    assert_int_equal(bob(), 10100);
    assert_int_equal(held(), 0);
}

static void a_commit_with_a_branch_that_did_no_work_takes_the_others_back(void **state)
{
    struct http_answer answer;
    (void)state;
    work("partial", 60000);
    json_decref(
        cluster_must(&c, "POST", "/transaction/branch",
                     json_pack("{s:s,s:s,s:s}", "xid", "partial", "branch", "fee", "resource", "bank-b")));
    json_t *body = json_pack("{s:s}", "xid", "partial");
    cluster_ask(cluster_leader(&c), "POST", "/transaction/commit", NULL, body, PATIENCE_MS, &answer);
    assert_int_equal(answer.status, 409);
    http_answer_clear(&answer);
    json_decref(body);
    assert_string_equal(cluster_end_of(&c, "partial"), "ROLLED_BACK");
    assert_int_equal(alice(), 9900);
    assert_int_equal(bob(), 10100);
}

static void an_application_that_dies_before_the_decision_changes_nothing(void **state)
{
    (void)state;
    work("forsaken", 5000); /* the timeout must come after the work */
    assert_string_equal(cluster_end_of(&c, "forsaken"), "ROLLED_BACK");
    assert_int_equal(alice(), 9900);
    assert_int_equal(bob(), 10100);
    assert_int_equal(held(), 0);
}

/* Somebody went around the triggers.  The branch says which row it is, and comes back once that is
 * put right. */
static void a_row_that_somebody_changed_waits_for_an_operator(void **state)
{
    (void)state;
    char sql[300];
    bool told = false;
    work("dirty", 60000);
    json_t *shown = cluster_must(&c, "GET", "/transaction/dirty", NULL);
    const char *id = json_string_value(
        json_object_get(json_array_get(json_object_get(shown, "branches"), 0), "preparedId"));
    snprintf(
        sql, sizeof sql,
        "select set_config('assent_at.restoring', '%.*s', false); update account set balance = balance - 7",
        (int)(strrchr(id, ':') - id), id);
    json_decref(shown);
    pg_do(sql, NULL);
    decide("/transaction/rollback", "dirty");
    for (int ms = 0; ms < PATIENCE_MS && !told; ms += 50) {
        json_t *t = cluster_must(&c, "GET", "/transaction/dirty", NULL);
        char *text = json_dumps(t, 0);
        told = strstr(text, "row (alice) of account was changed after") != NULL;
        free(text);
        json_decref(t);
        usleep(50000);
    }
    assert_true(told);
    assert_int_equal(alice(), 9900 - 107);
    *strstr(sql, "- 7") = '+';
    pg_do(sql, NULL);
    assert_string_equal(cluster_end_of(&c, "dirty"), "ROLLED_BACK");
    assert_int_equal(alice(), 9900);
    assert_int_equal(held(), 0);
}

/* Run assentctl, which must print `expected`.  Its exit code. */
static int run_ctl(const char *expected, const char *group, const char *verb, const char *resource,
                   const char *a, const char *b)
{
    char endpoints[200], text[CLUSTER_SAID_BYTES];
    cluster_list(&c, false, endpoints, sizeof endpoints);
    int code = cluster_hear(&c, text, "client/ctl/assentctl", "--endpoints", endpoints, group, verb, resource,
                            a, b, NULL);
    if (strstr(text, expected) == NULL)
        fail_msg("no '%s' in:\n%s", expected, text);
    return code;
}

static void an_operator_releases_rows_that_cannot_be_restored(void **state)
{
    (void)state;
    char id[200];
    work("stuck", 600000);
    json_t *shown = cluster_must(&c, "GET", "/transaction/stuck", NULL);
    snprintf(id, sizeof id, "%s",
             json_string_value(
                 json_object_get(json_array_get(json_object_get(shown, "branches"), 0), "preparedId")));
    json_decref(shown);
    assert_int_equal(run_ctl("stuck", "resource", "prepared", "bank-a", NULL, NULL), 0);
    assert_int_equal(run_ctl("only the rows of", "at", "release", "bank-a", id, "reason=early"), 1);
    pg_do("alter table account rename balance to cents", NULL);
    decide("/transaction/rollback", "stuck");
    assert_int_not_equal(run_ctl("reason", "at", "release", "bank-a", id, NULL), 0);
    assert_int_not_equal(run_ctl("not the id", "at", "release", "bank-a", "assent:x", "reason=typo"), 0);
    assert_int_equal(run_ctl("bank-a", "at", "release", "bank-a", id, "reason=repaired"), 0);
    pg_do("alter table account rename cents to balance; update account set balance = balance + 100", NULL);
    assert_string_equal(cluster_end_of(&c, "stuck"), "ROLLED_BACK");
    assert_int_equal(run_ctl("HEURISTIC", "txn", "show", "stuck", NULL, NULL), 0);
    assert_int_equal(run_ctl("at_release", "audit", NULL, NULL, NULL, NULL), 0);
    assert_int_equal(alice() + bob(), SUM);
}

/* However low the age that is asked for, rows stay for the retention and two days. */
static void old_guard_rows_are_pruned(void **state)
{
    (void)state;
    pg_do("update assent_at.branch set create_time = now() - interval '10 days', update_time = now() - "
          "case when xid like '%:stuck/%' then interval '8 days' else interval '10 days' end",
          NULL);
    const long rows = pg_do("select count(*) from assent_at.branch", NULL);
    assert_int_equal(run_ctl("deleted", "resource", "prune", "bank-a", "exclusive=true", NULL), 0);
    assert_int_equal(pg_do("select count(*) from assent_at.branch", NULL), rows);
    assert_int_not_equal(run_ctl("not the cursor", "resource", "prune", "bank-a", "after=x", NULL), 0);
    assert_int_equal(run_ctl("deleted", "resource", "prune", "bank-a", "olderThanMs=1", NULL), 0);
    assert_int_equal(pg_do("select count(*) from assent_at.branch", NULL), 1);
}

/* Statements of the catalogue, while the leader and a database are killed. */
static void whatever_dies_the_sum_stays(void **state)
{
    (void)state;
    char xid[20];
    json_decref(cluster_must(&c, "PUT", "/business/transfer",
                             json_pack("{s:s,s:i,s:[{s:s,s:s,s:[{s:s}]},{s:s,s:s,s:[{s:s}]}]}", "mode", "AT",
                                       "retryCapMs", 2000, "branches", "branch", "debit", "resource",
                                       "bank-a", "statements", "sql",
                                       "update account set balance = balance - :amount where id = 'alice'",
                                       "branch", "credit", "resource", "bank-b", "statements", "sql",
                                       "update account set balance = balance + :amount where id = :to")));
    int committed = 0;
    for (int i = 0; i < TRANSFERS; i++) {
        bool possible = i % 3 != 0;
        snprintf(xid, sizeof xid, "t%d", i);
        json_decref(cluster_must(&c, "POST", "/transaction/at",
                                 json_pack("{s:s,s:s,s:{s:i,s:s}}", "xid", xid, "businessType", "transfer",
                                           "businessData", "amount", 10, "to", possible ? "bob" : "nobody")));
        if (i % 8 == 3) {
            struct cluster_node *leader = cluster_leader(&c);
            cluster_kill(leader);
            cluster_start(&c, leader);
        } else if (i % 8 == 7) {
            guard_server_crash(&my);
            guard_server_restart(&my, written);
        }
        committed += strcmp(cluster_end_of(&c, xid), "COMMITTED") == 0;
        assert_true(committed <= i - i / 3);
    }
    print_message("committed %d\n", committed);
    assert_int_equal(held(), 0);
    assert_int_equal(alice(), 9900 - 10 * committed);
    assert_int_equal(bob(), 10100 + 10 * committed);
    assert_true(committed > 0);
}

/* All want the same two rows at once: who meets a held row tries again, and nobody waits in a circle. */
static void transfers_of_the_same_rows_all_get_through(void **state)
{
    (void)state;
    char xid[20];
    long before = bob();
    for (int i = 0; i < TRANSFERS; i++) {
        snprintf(xid, sizeof xid, "hot%d", i);
        json_decref(
            cluster_must(&c, "POST", "/transaction/at",
                         json_pack("{s:s,s:s,s:i,s:{s:i,s:s}}", "xid", xid, "businessType", "transfer",
                                   "timeoutMs", 600000, "businessData", "amount", 1, "to", "bob")));
    }
    for (int i = 0; i < TRANSFERS; i++) {
        snprintf(xid, sizeof xid, "hot%d", i);
        assert_string_equal(cluster_end_of(&c, xid), "COMMITTED");
    }
    assert_int_equal(bob(), before + TRANSFERS);
    assert_int_equal(alice() + bob(), SUM);
}

/* What transactions of enrolled tables use is not touched again. */
static void another_table_is_enrolled_beside_an_open_branch(void **state)
{
    (void)state;
    my_do("create table stock (id int primary key, n int); insert into stock values (1, 5)", 0);
    MYSQL *open = my_open(&my, "bank");
    assert_int_equal(mysql_query(open, "begin"), 0);
    assert_int_equal(mysql_query(open, "call assent_at_begin('assent:x:open:b', null, null)"), 0);
    assert_int_equal(mysql_query(open, "update account set balance = balance + 1"), 0);
    json_decref(cluster_must(&c, "POST", "/resource/bank-b/at/enrol", json_pack("{s:s}", "table", "stock")));
    mysql_close(open); /* and rolls back */
    json_decref(cluster_must(&c, "POST", "/resource/bank-b/at/drop", json_pack("{s:s}", "table", "stock")));
}

/* The next check is minutes away, so it does not disturb the test that follows. */
static void a_new_leader_upgrades_the_databases(void **state)
{
    (void)state;
    static const char *const installed =
        "select count(*) from information_schema.routines where routine_name = 'assent_at_installed'";
    for (int i = 0; i < 3; i++)
        cluster_kill(&c.nodes[i]);
    my_do("drop function assent_at_installed", 0);
    cluster_start_all(&c);
    wait_until(my_do(installed, 0) != 0);
}

/* Somebody reads a table that the installation wants for itself.  The rows with tbl 0 are made before that:
 * one that is missing shows that the second call has not begun anew. */
static void an_enrolment_that_takes_too_long_is_continued(void **state)
{
    (void)state;
    static const char *const dividers = "select count(*) from assent_at_lock where tbl = 0";
    struct http_answer answer;
    json_t *table = json_pack("{s:s}", "table", "account");
    my_do("drop function assent_at_installed", 0);
    MYSQL *slow = my_open(&my, "bank");
    assert_int_equal(mysql_query(slow, "begin") + mysql_query(slow, "select count(*) from assent_at_undo"),
                     0);
    mysql_free_result(mysql_store_result(slow));
    cluster_ask(cluster_leader(&c), "POST", "/resource/bank-b/at/enrol", NULL, table, PATIENCE_MS, &answer);
    assert_int_equal(answer.status, 409);
    const json_t *error = json_object_get(answer.body, "error");
    assert_non_null(strstr(json_string_value(json_object_get(error, "message")), "to go on"));
    http_answer_clear(&answer);
    mysql_close(slow);
    long all = my_do(dividers, 0);
    my_do("delete from assent_at_lock where tbl = 0 limit 1", 0);
    json_decref(cluster_must(&c, "POST", "/resource/bank-b/at/enrol", json_incref(table)));
    assert_int_equal(my_do(dividers, 0), all - 1);
    my_do("drop function assent_at_installed", 0);
    json_decref(cluster_must(&c, "POST", "/resource/bank-b/at/enrol", table));
    assert_int_equal(my_do(dividers, 0), all);
}

/* Run `assentctl at enrol RESOURCE --all [SCHEMA]`, which must print `expected`.  Its exit code. */
static int enrol_all(const char *resource, const char *schema, const char *expected)
{
    return run_ctl(expected, "at", "enrol", resource, "--all", schema);
}

static void a_schema_is_enrolled_with_one_command(void **state)
{
    (void)state;
    pg_do("create schema shop; set search_path = shop; create table store (id int primary key, boss int); "
          "create table \"Staff\" (id int primary key, store int references store on update cascade); "
          "alter table store add foreign key (boss) references \"Staff\" on update cascade",
          NULL);
    assert_int_equal(enrol_all("bank-a", "shop", "enrolled shop.store\n2 of 2 tables are enrolled"), 0);
    assert_int_equal(enrol_all("bank-a", "nowhere", "no such schema"), 1);
    my_do("create table no_key (n int)", 0);
    assert_int_equal(enrol_all("bank-b", NULL, "enrolled stock\n2 of 3 tables are enrolled"), 1);
}

static void a_table_is_enrolled_verified_and_dropped(void **state)
{
    (void)state;
    struct http_answer answer;
    json_t *data = cluster_must(&c, "GET", "/resource/bank-a/at", NULL);
    assert_int_equal(json_array_size(json_object_get(data, "problems")), 0);
    json_decref(data);
    pg_do("alter table account disable trigger all", NULL);
    data = cluster_must(&c, "GET", "/resource/bank-a/at", NULL);
    assert_int_equal(json_array_size(json_object_get(data, "problems")), 1);
    json_decref(data);
    data = json_pack("{s:s}", "table", "nothere");
    cluster_ask(cluster_leader(&c), "POST", "/resource/bank-a/at/enrol", NULL, data, PATIENCE_MS, &answer);
    json_decref(data);
    assert_int_equal(answer.status, 409);
    http_answer_clear(&answer);
    for (int i = 0; i < 2; i++) {
        const char *path = i == 0 ? "/resource/bank-a/at/drop" : "/resource/bank-b/at/drop";
        json_decref(cluster_must(&c, "POST", path, json_pack("{s:s}", "table", "account")));
    }
    pg_do("truncate account", NULL);
    my_do("truncate account", 0);
    failed = false;
}

/* ---- the world ---- */

static void add_bank(const char *name, const char *kind, const char *address, const char *database,
                     const char *user)
{
    char path[64];
    snprintf(path, sizeof path, "/resource/%s", name);
    json_decref(cluster_must(&c, "PUT", path,
                             json_pack("{s:s,s:s,s:s,s:s,s:s}", "kind", kind, "address", address, "database",
                                       database, "user", user, "tls", "disable")));
    snprintf(path, sizeof path, "/resource/%s/at/enrol", name);
    json_decref(cluster_must(&c, "POST", path, json_pack("{s:s}", "table", "account")));
}

static int start(void **state)
{
    static const char *const flags[] = {"--orphan-after-ms", "4000", NULL};
    (void)state;
    guard_server_start(&pg, GUARD_SERVER_POSTGRESQL);
    guard_server_start(&my, GUARD_SERVER_MARIADB);
    pg_do("create table account (id text primary key, balance bigint); insert into account values ('alice', "
          "10000)",
          NULL);
    mysql_close(my_open(&my, NULL));
    guard_server_crash(&my);
    guard_server_restart(&my, written);
    MYSQL *conn = my_open(&my, NULL);
    assert_int_equal(mysql_query(conn, "create database bank"), 0);
    mysql_close(conn);
    my_do("create table account (id varchar(64) primary key, balance bigint); insert into account values "
          "('bob', 10000)",
          0);
    cluster_init(&c, 3, flags);
    cluster_start_all(&c);
    assert_true(cluster_upgraded(&c)); /* all nodes know resources */
    assert_true(cluster_agrees(&c));
    add_bank("bank-a", "postgresql", pg.socket, "postgres", "guard");
    add_bank("bank-b", "mariadb", my.socket, "bank", "root");
    return 0;
}

static int stop(void **state)
{
    (void)state;
    cluster_close(&c, failed);
    guard_server_stop(&pg);
    guard_server_stop(&my);
    return 0;
}

int main(void)
{
    /* each goes on with what the one before has left */
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_stay_or_are_taken_back),
        cmocka_unit_test(a_commit_with_a_branch_that_did_no_work_takes_the_others_back),
        cmocka_unit_test(an_application_that_dies_before_the_decision_changes_nothing),
        cmocka_unit_test(a_row_that_somebody_changed_waits_for_an_operator),
        cmocka_unit_test(an_operator_releases_rows_that_cannot_be_restored),
        cmocka_unit_test(old_guard_rows_are_pruned),
        cmocka_unit_test(whatever_dies_the_sum_stays),
        cmocka_unit_test(transfers_of_the_same_rows_all_get_through),
        cmocka_unit_test(another_table_is_enrolled_beside_an_open_branch),
        cmocka_unit_test(a_new_leader_upgrades_the_databases),
        cmocka_unit_test(an_enrolment_that_takes_too_long_is_continued),
        cmocka_unit_test(a_schema_is_enrolled_with_one_command),
        cmocka_unit_test(a_table_is_enrolled_verified_and_dropped),
    };
    return cmocka_run_group_tests(tests, start, stop);
}
