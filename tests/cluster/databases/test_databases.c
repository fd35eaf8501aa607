/* Money between a PostgreSQL and a MariaDB server, moved by three nodes: the commands of the manual, and what
 * is left when the leader, the application or a database dies in the middle.
 * docs/operate/databases.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <libpq-fe.h>
#include <mysql.h>

#include "assent/client.h"
#include "client/servers/guard_server.h"
#include "cluster.h"

#define SUM       20000 /* cents, of both banks together */
#define TRANSFERS 60

static struct cluster c;
static struct guard_server pg, my;
static bool failed = true;
static char manual[64 * 1024];

/* ---- the databases ---- */

static PGconn *pg_open(const char *database, const char *user)
{
    char info[300];
    snprintf(info, sizeof info, "host=%s dbname=%s user=%s", pg.socket, database, user);
    PGconn *conn = PQconnectdb(info);
    while (PQstatus(conn) != CONNECTION_OK) {
        guard_server_wait(&pg);
        PQreset(conn);
    }
    return conn;
}

static MYSQL *my_open(const char *database)
{
    for (;;) { /* a new handle each time: a failed login clears the options of the old one */
        MYSQL *conn = mysql_init(NULL);
        assert_non_null(conn);
        if (mysql_real_connect(conn, NULL, "root", NULL, database, 0, my.socket, 0) != NULL)
            return conn;
        mysql_close(conn);
        guard_server_wait(&my);
    }
}

static void pg_run(PGconn *conn, const char *sql, const char *expected_tag)
{
    PGresult *r = PQexec(conn, sql);
    if (strncmp(PQcmdStatus(r), expected_tag, strlen(expected_tag)) != 0)
        fail_msg("%s: %s%s", sql, PQcmdStatus(r), PQerrorMessage(conn));
    PQclear(r);
}

static void my_run(MYSQL *conn, const char *sql)
{
    if (mysql_query(conn, sql) != 0)
        fail_msg("%s: %s", sql, mysql_error(conn));
}

static long pg_number(const char *sql)
{
    PGconn *conn = pg_open("bank", "guard");
    PGresult *r = PQexec(conn, sql);
    assert_int_equal(PQntuples(r), 1);
    long n = strtol(PQgetvalue(r, 0, 0), NULL, 10);
    PQclear(r);
    PQfinish(conn);
    return n;
}

/* The first value; `rows`: how many rows there are instead. */
static long my_number(const char *sql, bool rows)
{
    MYSQL *conn = my_open("bank");
    my_run(conn, sql);
    MYSQL_RES *r = mysql_store_result(conn);
    assert_non_null(r);
    long n = (long)mysql_num_rows(r);
    if (!rows) {
        assert_int_equal(n, 1);
        n = strtol(mysql_fetch_row(r)[0], NULL, 10);
    }
    mysql_free_result(r);
    mysql_close(conn);
    return n;
}

static long alice(void)
{
    return pg_number("select balance from account where id = 'alice'");
}

static long bob(void)
{
    return my_number("select balance from account where id = 'bob'", false);
}

static long prepared(void)
{
    return pg_number("select count(*) from pg_prepared_xacts") + my_number("xa recover", true);
}

static void make_banks(void)
{
    PGconn *p = pg_open("postgres", "guard");
    pg_run(p, "create database bank", "CREATE");
    pg_run(p, "create role assent login password 'secret'", "CREATE");
    PQfinish(p);
    p = pg_open("bank", "guard");
    pg_run(p, "create table account (id text primary key, balance bigint)", "CREATE");
    pg_run(p, "insert into account values ('alice', 10000)", "INSERT");
    pg_run(p, "grant select, update on account to assent", "GRANT");
    pg_run(p, "grant create, usage on schema public to assent", "GRANT");
    PQfinish(p);
    MYSQL *m = my_open(NULL);
    my_run(m, "set global innodb_flush_log_at_trx_commit = 2"); /* it will be killed */
    my_run(m, "create database bank");
    my_run(m, "create table bank.account (id varchar(64) primary key, balance bigint) engine=innodb");
    my_run(m, "insert into bank.account values ('bob', 10000)");
    my_run(m, "create user assent identified by 'secret'");
    my_run(m, "create user assent@localhost identified by 'secret'");
    my_run(m, "grant select, insert, update, delete, create on bank.* to assent, assent@localhost");
    my_run(m, "grant process on *.* to assent, assent@localhost");
    mysql_close(m);
}

/* ---- the manual ---- */

static void read_manual(void)
{
    FILE *file = fopen(MANUAL, "r");
    assert_non_null(file);
    size_t size = fread(manual, 1, sizeof manual - 1, file);
    assert_true(size > 0 && size < sizeof manual - 1);
    fclose(file);
}

static void replace(char *text, size_t size, const char *from, const char *to)
{
    char *at = text;
    while ((at = strstr(at, from)) != NULL) {
        size_t rest = strlen(at + strlen(from)) + 1;
        assert_true((size_t)(at - text) + strlen(to) + rest <= size);
        memmove(at + strlen(to), at + strlen(from), rest);
        memcpy(at, to, strlen(to));
        at += strlen(to);
    }
}

/* Type the first commands below a heading, with the test's addresses; what they print. */
static void type(const char *heading, const struct cluster_node *node, char *out, size_t out_size)
{
    char text[8192], program[600], to[700];
    const char *at = strstr(manual, heading);
    assert_non_null(at);
    at = strstr(at, "```sh\n") + 6;
    snprintf(text, sizeof text, "%.*s", (int)(strstr(at, "\n```") - at), at);
    replace(text, sizeof text, "127.0.0.1:5432", pg.socket);
    replace(text, sizeof text, "127.0.0.1:3306", my.socket);
    snprintf(to, sizeof to, "127.0.0.1:%u", node->http);
    replace(text, sizeof text, "127.0.0.1:8080", to);
    snprintf(to, sizeof to, "%s/", c.dir);
    replace(text, sizeof text, "/etc/assent/", to);
    cluster_program(program, sizeof program, "client/ctl");
    snprintf(to, sizeof to, "%s:%s", program, getenv("PATH"));
    setenv("PATH", to, 1);
    snprintf(to, sizeof to, "127.0.0.1:%u", node->http);
    setenv("ASSENT_ENDPOINTS", to, 1);
    snprintf(to, sizeof to, "%s/commands", c.dir);
    FILE *file = fopen(to, "w");
    assert_non_null(file);
    assert_true(fprintf(file, "set -e\nexec 2>&1\n%s\n", text) > 0);
    assert_int_equal(fclose(file), 0);
    snprintf(text, sizeof text, "sh %s", to);
    file = popen(text, "r");
    assert_non_null(file);
    out[fread(out, 1, out_size - 1, file)] = 0;
    if (pclose(file) != 0)
        fail_msg("%s", out);
}

static void put_password(const char *name)
{
    char path[600];
    snprintf(path, sizeof path, "%s/%s", c.dir, name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs("secret\n", file) >= 0);
    assert_int_equal(fclose(file), 0);
}

/* ---- transactions ---- */

/* The branches that nobody needs any more are finished, sooner or later. */
static void until_nothing_is_prepared(void)
{
    wait_until(prepared() == 0);
}

static void execute(const char *business, const char *xid, int amount)
{
    json_decref(cluster_must(&c, "POST", "/xa-jta/xa/execute",
                             json_pack("{s:s,s:s,s:{s:s,s:s,s:i}}", "xid", xid, "businessType", business,
                                       "businessData", "from", "alice", "to", "bob", "amount", amount)));
}

/* What an application does between begin and commit. */
static void prepare_both(const char *xid, int timeout_ms)
{
    char sql[400];
    json_t *begun = cluster_must(&c, "POST", "/transaction/begin",
                                 json_pack("{s:s,s:s,s:i,s:[{s:s,s:s},{s:s,s:s}]}", "xid", xid, "mode", "XA",
                                           "timeoutMs", timeout_ms, "branches", "branch", "debit", "resource",
                                           "bank-a", "branch", "credit", "resource", "bank-b"));
    const json_t *ids = json_object_get(begun, "preparedIds");
    const char *debit = json_string_value(json_object_get(ids, "debit")),
               *credit = json_string_value(json_object_get(ids, "credit"));
    assert_non_null(debit);
    assert_non_null(credit);
    const int gtrid = (int)(strrchr(credit, ':') - credit);
    PGconn *p = pg_open("bank", "guard");
    pg_run(p, "begin", "BEGIN");
    pg_run(p, "set local role assent", "SET"); /* whose branch it shall be */
    pg_run(p, "update account set balance = balance - 100 where id = 'alice'", "UPDATE 1");
    snprintf(sql, sizeof sql, "prepare transaction '%s'", debit);
    pg_run(p, sql, "PREPARE TRANSACTION");
    PQfinish(p);
    MYSQL *m = my_open("bank");
    snprintf(sql, sizeof sql, "xa start '%.*s', 'credit', 1634956148", gtrid, credit);
    my_run(m, sql);
    my_run(m, "update account set balance = balance + 100 where id = 'bob'");
    snprintf(sql, sizeof sql, "xa end '%.*s', 'credit', 1634956148", gtrid, credit);
    my_run(m, sql);
    snprintf(sql, sizeof sql, "xa prepare '%.*s', 'credit', 1634956148", gtrid, credit);
    my_run(m, sql);
    mysql_close(m);
    json_decref(begun);
}

/* ---- tests ---- */

static void the_transfer_of_the_manual_moves_money(void **state)
{
    (void)state;
    char out[8192];
    type("### The first transfer", cluster_leader(&c), out, sizeof out);
    if (strstr(out, "\"status\":\"COMMITTED\"") == NULL)
        fail_msg("%s", out);
    assert_int_equal(alice(), 7500);
    assert_int_equal(bob(), 12500);
    assert_int_equal(prepared(), 0);
}

static void who_has_too_little_pays_nothing(void **state)
{
    (void)state;
    execute("transfer", "poor", 7501);
    assert_string_equal(cluster_end_of(&c, "poor"), "ROLLED_BACK");
    assert_int_equal(alice(), 7500);
    assert_int_equal(bob(), 12500);
    until_nothing_is_prepared();
}

/* Both branches are prepared and the decision is logged; the leader ends before it tells the second
 * database. */
static void a_leader_that_dies_between_prepare_and_commit_loses_nothing(void **state)
{
    (void)state;
    struct cluster_node *leader = cluster_leader(&c);
    json_decref(cluster_must(&c, "PUT", "/resource/bank-c",
                             json_pack("{s:s,s:s,s:s,s:s,s:s}", "kind", "mariadb", "address", my.socket,
                                       "database", "bank", "user", "root", "tls", "disable")));
    json_decref(
        cluster_must(&c, "PUT", "/business/fatal",
                     json_pack("{s:s,s:[{s:s,s:s,s:[{s:s}]},{s:s,s:s,s:[{s:s}]}]}", "mode", "XA", "branches",
                               "branch", "debit", "resource", "bank-a", "statements", "sql",
                               "update account set balance = balance - :amount where id = :from", "branch",
                               "credit", "resource", "bank-c", "statements", "sql",
                               "update account set balance = balance + :amount where id = :to")));
    execute("fatal", "fatal", 500);
    assert_int_equal(cluster_wait_exit(leader), 86);
    assert_string_equal(cluster_end_of(&c, "fatal"), "COMMITTED");
    assert_int_equal(alice(), 7000);
    assert_int_equal(bob(), 13000);
    until_nothing_is_prepared();
    cluster_start(&c, leader);
}

static void an_application_that_dies_after_prepare_holds_nothing_for_long(void **state)
{
    (void)state;
    prepare_both("forsaken", 5000); /* the timeout must come after the next line */
    assert_int_equal(prepared(), 2);
    assert_string_equal(cluster_end_of(&c, "forsaken"), "ROLLED_BACK");
    until_nothing_is_prepared();
    prepare_both("decided", 60000);
    json_decref(cluster_must(&c, "POST", "/transaction/commit", json_pack("{s:s}", "xid", "decided")));
    assert_string_equal(cluster_end_of(&c, "decided"), "COMMITTED"); /* without the application */
    until_nothing_is_prepared();
    assert_int_equal(alice(), 6900);
    assert_int_equal(bob(), 13100);
}

/* Prepared under a name of this cluster, but nobody ever began the transaction. */
static void a_branch_of_no_transaction_is_rolled_back(void **state)
{
    (void)state;
    char sql[200];
    json_t *list = cluster_must(&c, "GET", "/resources", NULL);
    PGconn *p = pg_open("bank", "guard");
    pg_run(p, "begin", "BEGIN");
    pg_run(p, "set local role assent", "SET");
    pg_run(p, "update account set balance = 0 where id = 'alice'", "UPDATE 1");
    snprintf(sql, sizeof sql, "prepare transaction 'assent:%s:ghost:b'",
             json_string_value(json_object_get(list, "tag")));
    pg_run(p, sql, "PREPARE TRANSACTION");
    PQfinish(p);
    json_decref(list);
    until_nothing_is_prepared();
    assert_int_equal(alice(), 6900);
    const struct cluster_node *leader = cluster_leader(&c);
    static const char finished[] = "assent_database_orphans_finished_total{decision=\"rollback\"}";
    /* the database has done it before the leader hears so */
    wait_until(cluster_metric(leader, finished) != 0);
    assert_int_equal(cluster_metric(leader, finished), 1);
    assert_int_equal(cluster_metric(leader, "assent_database_scan_failures_total"), 0);
}

/* The branch "debit" of `xid` ends in `spoil` before a commit that vouches for it, which nobody can
 * mend: the others
 * are finished, and it is told everywhere. */
static void spoilt_branch_is_told_of(const char *xid, void (*spoil)(PGconn *conn, const char *id), int told)
{
    char path[100];
    json_t *begun =
        cluster_must(&c, "POST", "/transaction/begin", json_pack("{s:s,s:s}", "xid", xid, "mode", "XA"));
    json_decref(begun);
    PGconn *p = pg_open("bank", "guard");
    pg_run(p, "begin", "BEGIN");
    pg_run(p, "set local role assent", "SET");
    pg_run(p, "update account set balance = balance - 1 where id = 'alice'", "UPDATE 1");
    PGresult *r = PQexec(p, "select pg_current_xact_id()");
    json_t *branch =
        cluster_must(&c, "POST", "/transaction/branch",
                     json_pack("{s:s,s:s,s:s,s:{s:s}}", "xid", xid, "branch", "debit", "resource", "bank-a",
                               "payload", "transaction", PQgetvalue(r, 0, 0)));
    const char *id = json_string_value(json_object_get(branch, "preparedId"));
    assert_non_null(id);
    spoil(p, id);
    PQclear(r);
    PQfinish(p);
    json_decref(branch);
    json_decref(
        cluster_must(&c, "POST", "/transaction/commit", json_pack("{s:s,s:b}", "xid", xid, "prepared", 1)));
    assert_string_equal(cluster_end_of(&c, xid), "COMMITTED");
    snprintf(path, sizeof path, "/transaction/%s", xid);
    json_t *t = cluster_must(&c, "GET", path, NULL);
    const char *error = json_string_value(json_object_get(t, "lastError"));
    assert_non_null(error);
    assert_non_null(strstr(error, "rolled back"));
    assert_string_equal(json_string_value(json_object_get(t, "outcome")), "HEURISTIC");
    json_decref(t);
    const struct cluster_node *leader = cluster_leader(&c);
    assert_true(cluster_log_gets(leader, "heuristic_outcome"));
    assert_int_equal(cluster_metric(leader, "assent_database_heuristics_total"), told);
    assert_int_equal(alice(), 6900);
}

static void roll_back_by_hand(PGconn *conn, const char *id)
{
    char sql[200];
    snprintf(sql, sizeof sql, "prepare transaction '%s'", id);
    pg_run(conn, sql, "PREPARE TRANSACTION");
    snprintf(sql, sizeof sql, "rollback prepared '%s'", id);
    pg_run(conn, sql, "ROLLBACK PREPARED");
}

static void a_branch_that_was_ended_by_hand_is_told_of(void **state)
{
    (void)state;
    spoilt_branch_is_told_of("by-hand", roll_back_by_hand, 1);
}

/* PostgreSQL calls it no error, and an application that does not look at the tag commits. */
static void prepare_after_an_error(PGconn *conn, const char *id)
{
    char sql[200];
    PQclear(PQexec(conn, "select 1 / 0"));
    snprintf(sql, sizeof sql, "prepare transaction '%s'", id);
    pg_run(conn, sql, "ROLLBACK");
}

static void a_prepare_in_a_failed_transaction_is_told_of(void **state)
{
    (void)state;
    spoilt_branch_is_told_of("failed", prepare_after_an_error, 2);
}

/* Post to a follower; the answer, followed by its HTTP status, must hold both texts. */
static void expect_answer(const char *path, const char *header, const char *body, const char *text,
                          const char *status)
{
    char command[512], out[2048];
    const struct cluster_node *follower = &c.nodes[cluster_leader(&c) == &c.nodes[0]];
    snprintf(command, sizeof command,
             "curl -s --noproxy '*' -w ' status %%{http_code}' -H '%s' -d '%s' http://127.0.0.1:%u/api/v1%s",
             header, body, follower->http, path);
    FILE *file = popen(command, "r");
    assert_non_null(file);
    out[fread(out, 1, sizeof out - 1, file)] = 0;
    if (pclose(file) != 0 || strstr(out, text) == NULL || strstr(out, status) == NULL)
        fail_msg("%s", out);
}

static void add_branch(const char *xid, const char *branch, const char *resource)
{
    json_decref(cluster_must(&c, "POST", "/transaction/branch",
                             json_pack("{s:s,s:s,s:s}", "xid", xid, "branch", branch, "resource", resource)));
}

static void a_commit_with_an_unprepared_branch_rolls_everything_back(void **state)
{
    struct assent_options options;
    struct assent_client *client;
    char endpoints[200];
    (void)state;
    prepare_both("unprepared", 60000);
    add_branch("unprepared", "fee", "bank-b");
    for (int i = 0; i < 2; i++)
        expect_answer("/transaction/commit", "", "{\"xid\":\"unprepared\"}",
                      "not prepared: branch fee at xa://bank-b", "status 409");
    assert_string_equal(cluster_end_of(&c, "unprepared"), "ROLLED_BACK");
    until_nothing_is_prepared();

    prepare_both("native", 60000);
    add_branch("native", "fee", "bank-a");
    cluster_list(&c, true, endpoints, sizeof endpoints);
    assent_options_init(&options);
    options.endpoints = endpoints;
    assert_int_equal(assent_open(&client, &options), ASSENT_OK);
    assert_int_equal(assent_txn_commit(client, "native"), ASSENT_TXN_DECIDED);
    assent_close(client);
    assert_string_equal(cluster_end_of(&c, "native"), "ROLLED_BACK");
    until_nothing_is_prepared();
    assert_int_equal(alice(), 6900);
    assert_int_equal(bob(), 13100);
}

static void the_branches_of_a_namespace_are_verified_too(void **state)
{
    static const char header[] = "X-Assent-Namespace: red";
    (void)state;
    expect_answer(
        "/transaction/begin", header,
        "{\"xid\":\"decided\",\"mode\":\"XA\",\"branches\":[{\"branch\":\"b\",\"resource\":\"bank-a\"}]}",
        "ACTIVE", "status 200");
    expect_answer("/transaction/commit", header, "{\"xid\":\"decided\"}", "not prepared: branch b",
                  "status 409");
}

static void a_commit_without_a_database_is_refused_only_on_request(void **state)
{
    static const char *const written[] = {"--innodb-flush-log-at-trx-commit=2", NULL};
    (void)state;
    prepare_both("away", 600000);
    guard_server_crash(&my);
    expect_answer("/transaction/commit", "", "{\"xid\":\"away\",\"prepared\":false}",
                  "cannot verify that branch credit at xa://bank-b is prepared", "status 503");
    guard_server_restart(&my, written);
    assert_int_equal(prepared(), 2);
    json_decref(cluster_must(&c, "POST", "/transaction/rollback", json_pack("{s:s}", "xid", "away")));
    assert_string_equal(cluster_end_of(&c, "away"), "ROLLED_BACK");
    until_nothing_is_prepared();

    const int64_t alice_before = alice(), bob_before = bob();
    prepare_both("voted", 600000);
    guard_server_crash(&my);
    expect_answer("/transaction/commit", "", "{\"xid\":\"voted\"}", "COMMITTING", "status 200");
    guard_server_restart(&my, written);
    assert_string_equal(cluster_end_of(&c, "voted"), "COMMITTED");
    until_nothing_is_prepared();
    assert_true(alice() < alice_before);
    assert_int_equal(alice() + bob(), alice_before + bob_before);
}

/* While transfers run, the leader and a database are killed. */
static void whatever_dies_the_sum_stays(void **state)
{
    (void)state;
    static const char *const written[] = {"--innodb-flush-log-at-trx-commit=2", NULL};
    const int64_t alice_before = alice(), bob_before = bob();
    char xid[20];
    for (int i = 0; i < TRANSFERS; i++) {
        snprintf(xid, sizeof xid, "t%d", i);
        execute("transfer", xid, 10);
        if (i == TRANSFERS / 3) {
            struct cluster_node *leader = cluster_leader(&c);
            cluster_kill(leader);
            cluster_start(&c, leader);
        } else if (i == 2 * TRANSFERS / 3) {
            guard_server_crash(&my);
            guard_server_restart(&my, written);
        }
    }
    int committed = 0;
    for (int i = 0; i < TRANSFERS; i++) {
        snprintf(xid, sizeof xid, "t%d", i);
        committed += strcmp(cluster_end_of(&c, xid), "COMMITTED") == 0;
    }
    until_nothing_is_prepared();
    assert_int_equal(alice(), alice_before - 10 * committed);
    assert_int_equal(bob(), bob_before + 10 * committed);
    assert_int_equal(alice() + bob(), SUM);
    assert_true(committed > 0);
    for (uint32_t i = 0; i < c.n; i++) /* with open connections, and nothing is left in memory */
        assert_int_equal(cluster_stop(&c.nodes[i]), 0);
    failed = false;
}

/* ---- the world ---- */

/* The first leader ends as soon as it shall commit at "bank-c"; the others are to live. */
static int start(void **state)
{
    static const char *const plain[] = {"--orphan-after-ms", "2000", NULL};
    static const char *const rules[] = {"--orphan-after-ms",
                                        "2000",
                                        "--allow-simulated-faults",
                                        "--simulate",
                                        "url=xa://bank-c,op=confirm,fault=crash-before,count=1",
                                        NULL};
    (void)state;
    guard_server_start(&pg, GUARD_SERVER_POSTGRESQL);
    guard_server_start(&my, GUARD_SERVER_MARIADB);
    read_manual();
    make_banks();
    cluster_init(&c, 3, rules);
    put_password("bank-a");
    put_password("bank-b");
    cluster_start_all(&c);
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    c.flags = plain;
    cluster_restart_followers(&c, leader);
    assert_ptr_equal(cluster_leader(&c), leader);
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
        cmocka_unit_test(the_transfer_of_the_manual_moves_money),
        cmocka_unit_test(who_has_too_little_pays_nothing),
        cmocka_unit_test(a_leader_that_dies_between_prepare_and_commit_loses_nothing),
        cmocka_unit_test(an_application_that_dies_after_prepare_holds_nothing_for_long),
        cmocka_unit_test(a_branch_of_no_transaction_is_rolled_back),
        cmocka_unit_test(a_branch_that_was_ended_by_hand_is_told_of),
        cmocka_unit_test(a_prepare_in_a_failed_transaction_is_told_of),
        cmocka_unit_test(a_commit_with_an_unprepared_branch_rolls_everything_back),
        cmocka_unit_test(the_branches_of_a_namespace_are_verified_too),
        cmocka_unit_test(a_commit_without_a_database_is_refused_only_on_request),
        cmocka_unit_test(whatever_dies_the_sum_stays),
    };
    return cmocka_run_group_tests(tests, start, stop);
}
