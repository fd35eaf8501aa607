/* The guard on a MariaDB or MySQL of the test's own. */
#include <mysql.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "captured_stderr.h"
#include "client/servers/guard_server.h"
#include "guard_sql.h"
#include "own_my.h"

static struct guard_server server;

static void *connect_mariadb(void)
{
    MYSQL *conn = my_open(&server, NULL);
    (void)mysql_query(conn, "create database if not exists guard");
    assert_int_equal(mysql_select_db(conn, "guard"), 0);
    return conn;
}
static void disconnect_mariadb(void *conn)
{
    mysql_close(conn);
}
static long number_mariadb(void *conn, const char *text)
{
    return my_number(conn, text);
}
static void exec_mariadb(void *conn, const char *text)
{
    (void)number_mariadb(conn, text);
}
static int create_mariadb(void *c, const char *barrier, const char *branch,
                          struct assent_guard_result *result)
{
    return assent_guard_mariadb_create(c, barrier, branch, result);
}
static int enter_mariadb(void *c, struct assent_guard_call *call, struct assent_guard_result *result)
{
    return assent_guard_mariadb_enter(c, call, result);
}
static int branch_mariadb(void *c, const struct assent_guard_call *call, struct assent_guard_result *result)
{
    return assent_guard_mariadb_branch(c, call, result);
}
static int run_mariadb(void *c, const struct assent_guard_call *call, assent_guard_work_cb work, void *data,
                       struct assent_guard_result *result)
{
    return assent_guard_mariadb_run(c, call, work, data, result);
}
static int outcome_mariadb(void *c, const struct assent_guard_call *call, uint32_t ms,
                           struct assent_guard_result *r)
{
    return assent_guard_mariadb_outcome(c, call, ms, r);
}
static int prepared_mariadb(void *c, const struct assent_guard_call *call, uint32_t ms,
                            struct assent_guard_result *r)
{
    return assent_guard_mariadb_prepared(c, call, ms, r);
}

static void a_killed_session_is_unreachable(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    char text[64];
    MYSQL *victim = connect_mariadb(), *killer = connect_mariadb();
    assert_int_equal(assent_guard_call_init(&call, "tcc", "killed", "01", "try"), ASSENT_OK);
    exec_mariadb(victim, "begin");
    snprintf(text, sizeof text, "kill connection %lu", mysql_thread_id(victim));
    exec_mariadb(killer, text);
    assert_int_equal(assent_guard_mariadb_enter(victim, &call, &result), ASSENT_UNREACHABLE);
    assert_true(result.native != 0);
    mysql_close(victim);
    mysql_close(killer);
}

/* The library would make the session anew, without the transaction, and store the guard's row. */
static void a_session_made_anew_is_not_trusted(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    char text[64];
    my_bool on = 1, after = 0;
    MYSQL *victim = connect_mariadb(), *killer = connect_mariadb();
    assert_int_equal(mysql_optionsv(victim, MYSQL_OPT_RECONNECT, &on), 0);
    exec_mariadb(victim, "set autocommit=0"); /* the next statement begins a transaction */
    snprintf(text, sizeof text, "kill connection %lu", mysql_thread_id(victim));
    exec_mariadb(killer, text);
    while (number_mariadb(killer, "select count(*) from information_schema.processlist where db = 'guard'") >
           1)
        ; /* until the session is gone */
    assert_int_equal(assent_guard_call_init(&call, "tcc", "anew", "01", "try"), ASSENT_OK);
    assert_int_equal(assent_guard_mariadb_enter(victim, &call, &result), ASSENT_UNREACHABLE);
    assert_int_equal(number_mariadb(killer, "select count(*) from dtm_barrier.barrier where gid = 'anew'"),
                     0);
    assert_int_equal(mysql_get_optionv(victim, MYSQL_OPT_RECONNECT, &after), 0);
    assert_int_equal(after, 1); /* the application's choice stays */
    mysql_close(victim);
    mysql_close(killer);
}

static void a_copy_without_its_key_is_refused(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    MYSQL *conn = connect_mariadb();
    exec_mariadb(conn,
                 "create table copied_branch as select * from " ASSENT_GUARD_BRANCH_TABLE " where false");
    exec_mariadb(conn,
                 "create table copied_barrier as select * from " ASSENT_GUARD_BARRIER_TABLE " where false");
    exec_mariadb(conn,
                 "alter table copied_branch add txid int unique, add unique key (xid, branch, create_time)");
    exec_mariadb(
        conn, "alter table copied_barrier add made_at datetime default now(), add unique key (gid, made_at)");
    for (int has_keys = 0; has_keys <= 1; has_keys++) {
        const int expected = has_keys ? ASSENT_OK : ASSENT_CORRUPT;
        assert_int_equal(assent_guard_call_init(&call, "tcc", "copied", "01", "try"), ASSENT_OK);
        exec_mariadb(conn, "begin");
        call.table = "copied_branch";
        assert_int_equal(assent_guard_mariadb_branch(conn, &call, &result), expected);
        assert_true(has_keys || strstr(result.detail, "copied_branch lacks its unique key") != NULL);
        call.table = "guard.copied_barrier";
        assert_int_equal(assent_guard_mariadb_enter(conn, &call, &result), expected);
        exec_mariadb(conn, "rollback");
        exec_mariadb(conn, "alter table copied_branch add unique key (xid, branch)");
        exec_mariadb(conn, "alter table copied_barrier add unique key (gid, branch_id, op, barrier_id)");
    }
    mysql_close(conn);
}

static void a_table_without_transactions_is_refused(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    MYSQL *conn = connect_mariadb();
    exec_mariadb(conn,
                 "create table myisam_branch (xid varchar(64), branch varchar(64), state int, token bigint, "
                 "calls int default 1, primary key (xid, branch)) engine = MyISAM");
    assert_int_equal(assent_guard_call_init(&call, "tcc", "myisam", "01", "try"), ASSENT_OK);
    exec_mariadb(conn, "set sql_mode = 'ANSI' /*M! ',NO_TABLE_OPTIONS' */");
    for (int has_schema = 0; has_schema <= 1; has_schema++) {
        call.table = has_schema ? "guard.myisam_branch" : "myisam_branch";
        exec_mariadb(conn, "begin");
        assert_int_equal(assent_guard_mariadb_branch(conn, &call, &result), ASSENT_CORRUPT);
        assert_non_null(strstr(result.detail, "an engine without transactions"));
    }
    assert_int_equal(number_mariadb(conn, "select count(*) from myisam_branch"), 0);
    assert_int_equal(number_mariadb(conn, "select find_in_set('ANSI', @@sql_mode) > 0"), 1);
    mysql_close(conn);
}

static int enter_table(MYSQL *conn, bool is_barrier, const char *gid, const char *op,
                       struct assent_guard_result *result)
{
    struct assent_guard_call call;
    assert_int_equal(assent_guard_call_init(&call, "tcc", gid, "01", op), ASSENT_OK);
    call.table = is_barrier ? "lax_barrier" : "lax_branch";
    exec_mariadb(conn, "begin");
    const int rc = is_barrier ? assent_guard_mariadb_enter(conn, &call, result)
                              : assent_guard_mariadb_branch(conn, &call, result);
    exec_mariadb(conn, rc == ASSENT_OK ? "commit" : "rollback");
    return rc;
}

static void a_table_that_takes_two_ids_for_one_is_refused(void **state)
{
    static const struct {
        const char *gid, *op;
        enum assent_guard_verdict verdict; /* 0: refused */
    } rows[] = {{"\xc3\xa9t\xc3\xa9", "try", ASSENT_GUARD_RUN},
                {"\xc3\xa9t\xc3\xa9", "try", ASSENT_GUARD_DUPLICATE},
                {"\xc3\x89T\xc3\x89", "try", 0},
                {"\xc3\xa9t\xc3\xa9 ", "try", 0},
                {"\xc3\xa9t\xc3\xa9", "confirm", ASSENT_GUARD_RUN},
                {"\xc3\x89T\xc3\x89", "confirm", 0}};
    (void)state;
    MYSQL *conn = connect_mariadb();
    exec_mariadb(conn, "create table lax_branch like " ASSENT_GUARD_BRANCH_TABLE);
    exec_mariadb(conn, "create table lax_barrier like " ASSENT_GUARD_BARRIER_TABLE);
    exec_mariadb(conn, "alter table lax_branch convert to character set utf8mb4 collate utf8mb4_general_ci");
    exec_mariadb(conn, "alter table lax_barrier convert to character set latin1");
    for (size_t i = 0; i < 2 * (sizeof rows / sizeof rows[0]); i++) {
        struct assent_guard_result result;
        const int rc = enter_table(conn, i % 2, rows[i / 2].gid, rows[i / 2].op, &result);
        assert_int_equal(result.verdict, rows[i / 2].verdict);
        assert_int_equal(rc, rows[i / 2].verdict != 0 ? ASSENT_OK : ASSENT_CORRUPT);
        assert_true(rc == ASSENT_OK || strstr(result.detail, "takes different ids for one") != NULL);
    }
    mysql_close(conn);
}

static time_t skipped_s;

/* It replaces the C library's. */
time_t time(time_t *timer)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (timer != NULL)
        *timer = now.tv_sec + skipped_s;
    return now.tv_sec + skipped_s;
}

static void a_key_that_is_dropped_is_noticed_within_a_minute(void **state)
{
    (void)state;
    struct assent_guard_result result;
    MYSQL *conn = connect_mariadb();
    exec_mariadb(conn, "drop table if exists lax_branch");
    exec_mariadb(conn, "create table lax_branch like " ASSENT_GUARD_BRANCH_TABLE);
    assert_int_equal(enter_table(conn, false, "dropped", "try", &result), ASSENT_OK);
    exec_mariadb(conn, "alter table lax_branch drop primary key");
    skipped_s += 60;
    assert_int_equal(enter_table(conn, false, "dropped", "try", &result), ASSENT_CORRUPT);
    assert_non_null(strstr(result.detail, "lacks its unique key"));
    mysql_close(conn);
}

struct statement_work {
    MYSQL *conn;
    const char *sql;
};

static int write_and_refuse(void *data, struct assent_guard_result *result)
{
    const struct statement_work *work = data;
    result->verdict = ASSENT_GUARD_REFUSED;
    return mysql_query(work->conn, work->sql) == 0 ? ASSENT_OK : ASSENT_IO;
}

static void a_write_that_no_rollback_undoes_causes_one_warning(void **state)
{
    static const struct {
        const char *gid, *sql;
        bool warns;
    } rows[] = {{"kept-0", "insert ignore into undone values (1), (1)", false},
                {"kept-1", "insert into kept values (1)", true},
                {"kept-2", "insert into kept values (2)", false}};
    (void)state;
    struct assent_guard_result result;
    MYSQL *conn = connect_mariadb();
    assert_int_equal(assent_guard_mariadb_create(conn, NULL, NULL, &result), ASSENT_OK);
    exec_mariadb(conn, "create table undone (n int primary key) engine = InnoDB");
    exec_mariadb(conn, "create table kept (n int) engine = MyISAM");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct assent_guard_call call;
        struct statement_work work = {conn, rows[i].sql};
        assert_int_equal(assent_guard_call_init(&call, "tcc", rows[i].gid, "01", "try"), ASSENT_OK);
        const struct capture capture = capture_stderr();
        (void)assent_guard_mariadb_run(conn, &call, write_and_refuse, &work, &result);
        assert_int_equal(restore_stderr(capture) > 0, rows[i].warns);
        assert_int_equal(result.verdict, ASSENT_GUARD_REFUSED);
    }
    mysql_close(conn);
}

static int ignore_error(void *data, struct assent_guard_result *result)
{
    const struct statement_work *work = data;
    (void)result;
    (void)mysql_query(work->conn, work->sql);
    return ASSENT_OK;
}

static void an_ignored_error_causes_one_warning(void **state)
{
    static const struct {
        const char *gid, *sql;
        bool warns;
    } rows[] = {{"ignored-0", "insert into checked values (1)", false},
                {"ignored-1", "insert into checked values (1)", false},
                {"ignored-2", "update checked set n = n - 2", true},
                {"ignored-3", "update checked set n = n - 2", false}};
    (void)state;
    struct assent_guard_result result;
    MYSQL *conn = connect_mariadb();
    assert_int_equal(assent_guard_mariadb_create(conn, NULL, NULL, &result), ASSENT_OK);
    exec_mariadb(conn, "create table checked (n int primary key, check (n >= 0))");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct assent_guard_call call;
        struct statement_work work = {conn, rows[i].sql};
        assert_int_equal(assent_guard_call_init(&call, "tcc", rows[i].gid, "01", "try"), ASSENT_OK);
        const struct capture capture = capture_stderr();
        (void)assent_guard_mariadb_run(conn, &call, ignore_error, &work, &result);
        assert_int_equal(restore_stderr(capture) > 0, rows[i].warns);
        assert_int_equal(result.verdict, ASSENT_GUARD_RUN);
    }
    mysql_close(conn);
}

/* Otherwise a compensation that waits for its action's row would miss what that action has written. */
static void the_first_call_on_a_table_takes_no_snapshot(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    MYSQL *conn = connect_mariadb(), *other = connect_mariadb();
    exec_mariadb(conn, "create table first_branch like " ASSENT_GUARD_BRANCH_TABLE);
    exec_mariadb(conn, "create view viewed_branch as select * from first_branch");
    for (int is_view = 0; is_view <= 1; is_view++) {
        assert_int_equal(assent_guard_call_init(&call, "tcc", "first", "01", "try"), ASSENT_OK);
        call.table = is_view ? "viewed_branch" : "first_branch";
        exec_mariadb(conn, "begin");
        assert_int_equal(assent_guard_mariadb_branch(conn, &call, &result), ASSENT_OK);
        exec_mariadb(other, "update account set balance = balance + 1");
        assert_int_equal(number_mariadb(conn, "select balance from account"),
                         number_mariadb(other, "select balance from account"));
        exec_mariadb(conn, "rollback");
    }
    mysql_close(conn);
    mysql_close(other);
}

/* It leaves the results of a query unread. */
static int run_statement(void *data, struct assent_guard_result *result)
{
    (void)result;
    return mysql_query(data, "call settle()") == 0 ? ASSENT_OK : ASSENT_IO;
}

static void the_status_of_the_transaction_comes_from_the_server(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    MYSQL *conn = connect_mariadb();
    /* It ends the transaction and fails, as a deadlock does. */
    exec_mariadb(conn, "create procedure give_up() begin rollback; signal sqlstate '40001'; end");
    exec_mariadb(
        conn,
        "create procedure settle() begin select 1; if @fails then signal sqlstate '45000'; end if; end");
    assert_int_equal(assent_guard_call_init(&call, "tcc", "status", "01", "try"), ASSENT_OK);
    exec_mariadb(conn, "begin");
    assert_int_not_equal(mysql_query(conn, "call give_up()"), 0);
    assert_int_equal(assent_guard_mariadb_branch(conn, &call, &result), ASSENT_INVALID);
    assert_int_equal(assent_guard_mariadb_run(conn, &call, run_statement, conn, &result), ASSENT_OK);
    assert_int_equal(result.verdict, ASSENT_GUARD_RUN);
    exec_mariadb(conn, "set @fails = true");
    assert_int_equal(assent_guard_call_init(&call, "tcc", "status", "02", "try"), ASSENT_OK);
    assert_int_not_equal(assent_guard_mariadb_run(conn, &call, run_statement, conn, &result), ASSENT_OK);
    assert_int_equal(result.native, 1644); /* that of SIGNAL */
    exec_mariadb(conn, "set completion_type = 'CHAIN'");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(assent_guard_mariadb_outcome(conn, &call, 1000, &result), ASSENT_OK);
        assert_int_equal(result.outcome, ASSENT_GUARD_ABORTED);
    }
    mysql_close(conn);
}

static void the_answer_is_right_within_an_old_snapshot(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    MYSQL *old = connect_mariadb(), *other = connect_mariadb();
    assert_int_equal(assent_guard_call_init(&call, "tcc", "snapshot", "01", "cancel"), ASSENT_OK);
    exec_mariadb(old, "start transaction with consistent snapshot");
    exec_mariadb(other, "begin");
    assert_int_equal(assent_guard_mariadb_enter(other, &call, &result), ASSENT_OK);
    exec_mariadb(other, "commit");
    assert_int_equal(assent_guard_call_init(&call, "tcc", "snapshot", "01", "try"), ASSENT_OK);
    /* The default since MariaDB 11.6: the server refuses the row, and the repeated call has the answer. */
    if (server.kind == GUARD_SERVER_MARIADB &&
        number_mariadb(other,
                       "select count(*) from information_schema.session_variables "
                       "where variable_name = 'innodb_snapshot_isolation' and variable_value = 'ON'") > 0) {
        assert_int_equal(assent_guard_mariadb_enter(old, &call, &result), ASSENT_BUSY);
        exec_mariadb(old, "rollback");
        exec_mariadb(old, "begin");
    }
    assert_int_equal(assent_guard_mariadb_enter(old, &call, &result), ASSENT_OK);
    assert_int_equal(result.verdict, ASSENT_GUARD_LATE);
    exec_mariadb(old, "rollback");
    mysql_close(old);
    mysql_close(other);
}

/* A table that is newer than the transaction's snapshot cannot be read in it. */
static void a_table_rebuilt_meanwhile_is_busy(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    MYSQL *old = connect_mariadb(), *other = connect_mariadb();
    assert_int_equal(assent_guard_call_init(&call, "tcc", "rebuilt", "01", "cancel"), ASSENT_OK);
    exec_mariadb(other, "begin");
    assert_int_equal(assent_guard_mariadb_enter(other, &call, &result), ASSENT_OK);
    exec_mariadb(other, "commit");
    exec_mariadb(old, "start transaction with consistent snapshot");
    exec_mariadb(other, "alter table dtm_barrier.barrier force, algorithm = copy");
    assert_int_equal(assent_guard_call_init(&call, "tcc", "rebuilt", "01", "try"), ASSENT_OK);
    assert_int_equal(assent_guard_mariadb_enter(old, &call, &result), ASSENT_BUSY);
    assert_int_equal(result.native, 1412);
    mysql_close(old);
    mysql_close(other);
}

/* On MySQL the guard has to change it meanwhile. */
static void the_session_keeps_its_lock_wait_timeout(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    MYSQL *conn = connect_mariadb(), *holder = connect_mariadb();
    exec_mariadb(conn, "set innodb_lock_wait_timeout = 777");
    assert_int_equal(assent_guard_call_init(&call, "xa", "limit", "01", "try"), ASSENT_OK);
    exec_mariadb(holder, "begin");
    assert_int_equal(assent_guard_mariadb_branch(holder, &call, &result), ASSENT_OK);
    for (int ended = 0; ended < 2; ended++) {
        assert_int_equal(assent_guard_mariadb_outcome(conn, &call, 1000, &result), ASSENT_OK);
        assert_int_equal(result.outcome, ended ? ASSENT_GUARD_COMMITTED : ASSENT_GUARD_UNDECIDED);
        assert_int_equal(number_mariadb(conn, "select @@innodb_lock_wait_timeout"), 777);
        exec_mariadb(holder, "commit");
    }
    mysql_close(conn);
    mysql_close(holder);
}

static void a_hidden_table_without_its_key_is_refused(void **state)
{
    static const struct {
        const char *branch, *barrier;
        int rc;
    } rows[] = {{"bare_branch_view", "bare_barrier_view", ASSENT_CORRUPT},
                {"bare_branch", "bare_barrier", ASSENT_CORRUPT},
                {"keyed_branch", "keyed_barrier", ASSENT_OK}};
    static const char *const statements[] = {
        "create table bare_branch as select * from assent_branch where false",
        "create table bare_barrier as select * from dtm_barrier.barrier where false",
        "create table keyed_branch like assent_branch",
        "create table keyed_barrier like dtm_barrier.barrier",
        "create view bare_branch_view as select * from bare_branch",
        "create view bare_barrier_view as select * from bare_barrier",
        "create user clerk@localhost"};
    MYSQL *root = connect_mariadb(), *conn = mysql_init(NULL);
    (void)state;
    for (size_t i = 0; i < sizeof statements / sizeof statements[0]; i++)
        exec_mariadb(root, statements[i]);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char sql[512];
        const char *branch = "(xid, branch, state, token, calls, update_time)";
        const char *barrier = "(trans_type, gid, branch_id, op, barrier_id, reason)";
        snprintf(sql, sizeof sql, "grant select %s, insert %s, update %s on %s to clerk@localhost", branch,
                 branch, branch, rows[i].branch);
        exec_mariadb(root, sql);
        snprintf(sql, sizeof sql, "grant select %s, insert %s on %s to clerk@localhost", barrier, barrier,
                 rows[i].barrier);
        exec_mariadb(root, sql);
    }
    assert_non_null(mysql_real_connect(conn, NULL, "clerk", "", "guard", 0, server.socket, 0));
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct assent_guard_call call;
        struct assent_guard_result result;
        MYSQL *user = i == 0 ? root : conn;
        assert_int_equal(assent_guard_call_init(&call, "tcc", "hidden", "01", "try"), ASSENT_OK);
        exec_mariadb(user, "begin");
        call.table = rows[i].branch;
        assert_int_equal(assent_guard_mariadb_branch(user, &call, &result), rows[i].rc);
        call.table = rows[i].barrier;
        assert_int_equal(assent_guard_mariadb_enter(user, &call, &result), rows[i].rc);
        assert_int_equal(result.verdict, rows[i].rc == ASSENT_OK ? ASSENT_GUARD_RUN : 0);
        exec_mariadb(user, "rollback");
    }
    mysql_close(conn);
    mysql_close(root);
}

int main(int argc, char **argv)
{
    const struct guard_sql mariadb = {
        .connect = connect_mariadb,
        .disconnect = disconnect_mariadb,
        .exec = exec_mariadb,
        .number = number_mariadb,
        .create = create_mariadb,
        .enter = enter_mariadb,
        .branch = branch_mariadb,
        .run = run_mariadb,
        .outcome = outcome_mariadb,
        .prepared = prepared_mariadb,
        .holds_late_writes = true,
        .use_other = "use other",
        .use_own = "use guard",
        .xa_begin = "xa start 'guard'",
        .xa_prepare = "xa end 'guard';xa prepare 'guard'",
        .xa_commit = "xa commit 'guard'",
        .xa_rollback = "xa rollback 'guard'",
    };
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_killed_session_is_unreachable),
                                       cmocka_unit_test(a_session_made_anew_is_not_trusted),
                                       cmocka_unit_test(a_copy_without_its_key_is_refused),
                                       cmocka_unit_test(a_table_without_transactions_is_refused),
                                       cmocka_unit_test(a_table_that_takes_two_ids_for_one_is_refused),
                                       cmocka_unit_test(a_key_that_is_dropped_is_noticed_within_a_minute),
                                       cmocka_unit_test(a_write_that_no_rollback_undoes_causes_one_warning),
                                       cmocka_unit_test(the_first_call_on_a_table_takes_no_snapshot),
                                       cmocka_unit_test(the_status_of_the_transaction_comes_from_the_server),
                                       cmocka_unit_test(a_table_rebuilt_meanwhile_is_busy),
                                       cmocka_unit_test(the_session_keeps_its_lock_wait_timeout),
                                       cmocka_unit_test(the_answer_is_right_within_an_old_snapshot),
                                       cmocka_unit_test(a_hidden_table_without_its_key_is_refused)};
    /* Before any other test has caused the warning. */
    const struct CMUnitTest first[] = {cmocka_unit_test(an_ignored_error_causes_one_warning)};
    guard_server_start(&server, my_kind(argc, argv));
    int failures = cmocka_run_group_tests(first, NULL, NULL);
    failures += guard_sql_run(&mariadb);
    failures += cmocka_run_group_tests(tests, NULL, NULL);
    guard_server_stop(&server);
    mysql_library_end();
    return failures;
}
