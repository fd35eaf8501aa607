/* The wing of databases against a real server: connections, branches of applications, and
 * what became of branches that ended otherwise.  Built once for each kind of server. */
#include "databases_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "skip.h"

static struct branch branch_of(const char *xid)
{
    return (struct branch){.xid = xid, .branch = "debit"};
}

static void expect(const struct got *got, enum sm_outcome outcome, enum databases_heuristic heuristic)
{
    if (got->outcome != outcome || got->heuristic != heuristic)
        fail_msg("outcome %d, heuristic %d: %s", got->outcome, got->heuristic, got->error);
    assert_int_equal(got->error[0] == 0, outcome == SM_OUTCOME_SUCCESS && heuristic == DATABASES_AS_DECIDED);
}

static long rows_of(const char *xid)
{
    char sql[128];
    snprintf(sql, sizeof sql, "select count(*) from work where xid = '%s'", xid);
    return world_number(sql);
}

static void prepare(const struct branch *b)
{
    char work[256];
    snprintf(work, sizeof work, "insert into work values ('%s')", b->xid);
    world_prepare(b, work);
}

static void finish_by_hand(const struct branch *b, bool commit)
{
    char sql[512];
    snprintf(sql, sizeof sql, PG("%s prepared %s", "xa %s %s"), commit ? "commit" : "rollback",
             world_name(b));
    world_exec("%s", sql);
}

/* ---- connections ---- */

static const struct got *test_server(void)
{
    static struct got got;
    got = (struct got){.done = false};
    databases_test(world_db, bytes_of("bank"), 20000, on_got, &got);
    return world_wait(&got);
}

/* Change the definition, test, and change it back. */
static const struct got *test_with(struct sm_resource changed)
{
    struct sm_resource before = world_resource;
    changed.revision = before.revision + 1;
    world_resource = changed;
    const struct got *got = test_server();
    world_resource = before;
    world_resource.revision = changed.revision + 1;
    return got;
}

static void a_test_tells_the_version(void **state)
{
    (void)state;
    const struct got *got = test_server();
    expect(got, SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    assert_non_null(strstr(got->cell[0], PG("PostgreSQL", world_mysql ? "8." : "MariaDB")));
}

static void expect_advice(const char *user, bool wanted)
{
    struct sm_resource r = world_resource;
    r.user = bytes_of(user);
    const struct got *got = test_with(r);
    expect(got, SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    assert_int_equal(got->columns, 1);
    if (!wanted)
        assert_string_equal(got->cell[1], "(null)");
    else if (strstr(got->cell[1], "create table if not exists assent_branch (xid") == NULL)
        fail_msg("%s", got->cell[1]);
}

/* Only the guard's table tells the next leader that a branch has committed. */
static void a_test_makes_the_guards_table_or_says_how(void **state)
{
    (void)state;
    const char *user = PG("guard", "root");
    world_exec("%s", PG("create role clerk login", "create user clerk"));
    if (world_mysql)
        world_exec("grant xa_recover_admin on *.* to clerk");
    if (!world_postgresql)
        world_exec("grant select on bank.* to clerk");
    expect_advice("clerk", true); /* it may not write there */
    world_exec("alter table assent_branch rename to kept");
    expect_advice("clerk", true); /* nor create it */
    expect_advice(user, false);
    assert_int_equal(world_number("select count(result) from assent_branch"), 0); /* processes need it */
    world_exec("drop table assent_branch");
    world_exec("alter table kept rename to assent_branch");
}

static void rows_come_as_texts(void **state)
{
    (void)state;
    const struct got *got = world_run("select 1, null, 'x' union all select 2, 'b', '' order by 1");
    expect(got, SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    static const char *const cells[] = {"1", "(null)", "x", "2", "b", ""};
    assert_int_equal(got->rows * got->columns, 6);
    for (size_t i = 0; i < 6; i++)
        assert_string_equal(got->cell[i], cells[i]);
}

static void arguments_go_beside_the_statement(void **state)
{
    (void)state;
    struct got got = {.done = false};
    const struct assent_bytes statements[] = {bytes_of("select 1"),
                                              bytes_of(PG("select $1::text, $2::text, 12.50::numeric",
                                                          "select ?, ?, cast(12.50 as decimal(10,2))"))};
    const struct assent_bytes args[] = {bytes_of("o'\\\"; --"), {NULL, 0}};
    databases_run(world_db, bytes_of("bank"), statements, 2, args, 2, 16, 20000, on_got, &got);
    expect(world_wait(&got), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    assert_string_equal(got.cell[0], "o'\\\"; --");
    assert_string_equal(got.cell[1], "(null)");
    assert_string_equal(got.cell[2], "12.50");
}

static void more_rows_than_asked_for_are_told(void **state)
{
    (void)state;
    struct got got = {.done = false};
    const struct assent_bytes sql = bytes_of("select 1 union all select 2 union all select 3");
    databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 2, 20000, on_got, &got);
    world_wait(&got);
    assert_int_equal(got.rows, 2);
    assert_true(got.more);
}

static void a_connection_goes_on_after_an_error(void **state)
{
    (void)state;
    for (int i = 0; i < 3; i++) {
        const struct got *got = world_run(PG("begin; select nothing", "start transaction; select nothing"));
        assert_int_equal(got->outcome, SM_OUTCOME_FAILURE);
        assert_non_null(strstr(got->error, "nothing"));
        assert_int_equal(world_number("select 4"), 4);
    }
    struct databases_metrics m;
    databases_metrics(world_db, &m);
    assert_true(m.connections <= world_resource.pool);
}

static void an_unknown_resource_is_named(void **state)
{
    (void)state;
    struct got got = {.done = false};
    databases_test(world_db, bytes_of("bakn"), 20000, on_got, &got);
    world_wait(&got);
    assert_int_equal(got.outcome, SM_OUTCOME_ERROR);
    assert_string_equal(got.error, "there is no resource bakn");
}

static void nobody_at_the_address_is_unreachable(void **state)
{
    (void)state;
    struct sm_resource r = world_resource;
    r.address = bytes_of("/nonexistent/socket");
    const struct got *got = test_with(r);
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_true(got->unreachable);
    r.address = bytes_of("without-a-port");
    got = test_with(r);
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(got->error, "host:port"));
}

static void password_write(char path[128], const char *text)
{
    snprintf(path, 128, "%s/password", world_server.dir);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static void a_password_is_one_line_of_a_file(void **state)
{
    (void)state;
    char path[128];
    struct sm_resource r = world_resource;
    world_exec("%s", PG("create role teller login password 'se cret'",
                        "create user teller identified by 'se cret'; grant all on *.* to teller"));
    if (world_postgresql) { /* so far everybody is trusted */
        world_exec("copy (select 'local all teller scram-sha-256' union all select 'local all all trust') "
                   "to '%s/data/pg_hba.conf'; select pg_reload_conf()",
                   world_server.dir);
        while (world_number("select count(*) from pg_hba_file_rules where auth_method = 'scram-sha-256'") !=
               1)
            continue;
    }
    r.user = bytes_of("teller");
    password_write(path, "se cret\n");
    r.password_file = bytes_of(path);
    expect(test_with(r), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    password_write(path, "secret");
    const struct got *got = test_with(r);
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_false(got->unreachable);
    assert_non_null(strstr(got->error, "teller"));
    assert_null(strstr(got->error, "secret"));
    password_write(path, "se cret\nand more\n");
    assert_non_null(strstr(test_with(r)->error, "more than one line"));
    r.password_file = bytes_of(world_server.dir);
    assert_non_null(strstr(test_with(r)->error, "no regular file"));
    r.password_file = bytes_of("");
    r.password_variable = bytes_of("ASSENT_TEST_NO_SUCH_VARIABLE");
    assert_non_null(strstr(test_with(r)->error, "ASSENT_TEST_NO_SUCH_VARIABLE"));
}

static void a_slow_statement_ends_with_the_time(void **state)
{
    (void)state;
    struct got got = {.done = false};
    const struct assent_bytes sql = bytes_of(PG("select pg_sleep(30)", "select sleep(3600)"));
    /* A scan leaves an idle connection, so none of the time goes into a login or a reset. */
    databases_scan(world_db, bytes_of("bank"), 1, 60000, on_got, &got);
    assert_int_equal(world_wait(&got)->outcome, SM_OUTCOME_SUCCESS);
    got = (struct got){.done = false};
    databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 100, on_got, &got);
    world_wait(&got);
    assert_int_equal(got.outcome, SM_OUTCOME_ERROR);
    assert_true(got.unreachable);
    assert_non_null(strstr(got.error, "100 ms"));
    /* MariaDB would not notice before the statement has ended */
    if (!world_postgresql)
        wait_until(
            world_number(
                "select count(*) from information_schema.processlist where info like 'select sleep%'") == 0);
}

static void a_list_that_is_cut_short_tells_how_far_it_came(void **state)
{
    (void)state;
    const struct assent_bytes sql[] = {bytes_of("select 1"), bytes_of("select 2"),
                                       bytes_of(PG("select pg_sleep(30)", "select sleep(30)")),
                                       bytes_of("select 4")};
    struct got late = {.done = false}, wrong = late, whole = late;
    databases_run(world_db, bytes_of("bank"), sql, 4, NULL, 0, 1, 4000, on_got, &late);
    assert_int_equal(world_wait(&late)->outcome, SM_OUTCOME_ERROR);
    assert_false(late.unreachable);
    assert_int_equal(late.ran, 2);
    const struct assent_bytes two[] = {sql[0], bytes_of("select nothing")};
    databases_run(world_db, bytes_of("bank"), two, 2, NULL, 0, 1, 20000, on_got, &wrong);
    assert_int_equal(world_wait(&wrong)->outcome, SM_OUTCOME_FAILURE);
    assert_int_equal(wrong.ran, 1);
    databases_run(world_db, bytes_of("bank"), sql, 2, NULL, 0, 1, 20000, on_got, &whole);
    assert_int_equal(world_wait(&whole)->ran, 2);
}

static void a_dropped_request_has_no_answer(void **state)
{
    (void)state;
    struct got got = {.done = false};
    const struct assent_bytes sql = bytes_of(PG("select pg_sleep(30)", "select sleep(30)"));
    struct databases_request *r =
        databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 20000, on_got, &got);
    world_turn();
    databases_drop(r);
    assert_int_equal(world_number("select 5"), 5);
    assert_false(got.done);
}

/* Requests that connect, that run and that wait for a connection. */
static void closing_ends_what_is_under_way(void **state)
{
    (void)state;
    struct got got[10];
    const struct assent_bytes sql = bytes_of(PG("select pg_sleep(30)", "select sleep(30)"));
    for (int turns = 0; turns < 40; turns += 5) {
        for (int i = 0; i < 10; i++) {
            got[i] = (struct got){.done = false};
            databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 20000, on_got, &got[i]);
        }
        for (int i = 0; i < turns; i++) {
            uv_sleep(1); /* a turn that waits would wait for the time limit */
            uv_run(&world_loop, UV_RUN_NOWAIT);
        }
        world_reopen();
        for (int i = 0; i < 10; i++)
            if (got[i].done)
                fail_msg("request %d after %d turns: %s", i, turns, got[i].error);
    }
    assert_int_equal(world_number("select 6"), 6);
}

/* ---- branches of applications ---- */

static void a_prepared_branch_follows_the_decision(void **state)
{
    (void)state;
    struct branch commit = branch_of("follow-1"), rollback = branch_of("follow-2");
    prepare(&commit);
    prepare(&rollback);
    assert_int_equal(rows_of("follow-1"), 0);
    expect(world_call(SM_OP_CONFIRM, &commit), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    expect(world_call(SM_OP_CANCEL, &rollback), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    expect(world_call(SM_OP_CANCEL, &rollback), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    assert_int_equal(rows_of("follow-1"), 1);
    assert_int_equal(rows_of("follow-2"), 0);
}

/* MariaDB rolls such a branch back by itself, and tells so when it is committed. */
static void a_branch_without_changes_is_as_decided(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        struct branch b = branch_of(i == 0 ? "reads-1" : "reads-2");
        world_prepare(&b, "select count(*) from work");
        expect(world_call(i == 0 ? SM_OP_CONFIRM : SM_OP_CANCEL, &b), SM_OUTCOME_SUCCESS,
               DATABASES_AS_DECIDED);
    }
}

/* With a wrong password, or as a role that may not finish the branch (PostgreSQL), the branch stays and is
 * called again. */
static void a_branch_waits_for_who_may_finish_it(void **state)
{
    (void)state;
    char path[128];
    const struct sm_resource before = world_resource;
    struct branch b = branch_of("waits");
    prepare(&b);
    password_write(path, "wrong");
    world_resource.user = bytes_of("teller"); /* of a_password_is_one_line_of_a_file() */
    world_resource.password_file = bytes_of(path);
    world_resource.revision++;
    const struct got *got = world_call(SM_OP_CONFIRM, &b);
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(got->error, "teller"));
    password_write(path, "se cret");
    got = world_call(SM_OP_CONFIRM, &b);
    assert_int_equal(got->outcome, PG(SM_OUTCOME_ERROR, SM_OUTCOME_SUCCESS));
    if (world_postgresql)
        assert_non_null(strstr(got->error, "permission denied"));
    uint64_t revision = world_resource.revision;
    world_resource = before;
    world_resource.revision = revision + 1;
    if (world_postgresql)
        expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    assert_int_equal(rows_of("waits"), 1);
}

/* What an application may leave behind: its guard row, and the number of its transaction
 * (PostgreSQL). */
enum trace { NO_TRACE, GUARD_ROW, TRANSACTION };
enum fate { COMMITTED, ROLLED_BACK, NEVER_WAS };

static void leave_trace(struct branch *b, enum trace trace, char payload[128])
{
    char work[512];
    snprintf(work, sizeof work, "insert into work values ('%s')", b->xid);
    if (trace == GUARD_ROW) {
        snprintf(work + strlen(work), sizeof work - strlen(work),
                 "; insert into assent_branch (xid, branch, state, token) values ('%s', '%s', 1, 0)", b->xid,
                 b->branch);
        snprintf(payload, 128, "{\"guard\": \"assent_branch\"}");
    } else if (trace == TRANSACTION) {
        snprintf(work + strlen(work), sizeof work - strlen(work), "; select pg_current_xact_id()");
    }
    b->payload = trace == NO_TRACE ? NULL : payload;
    if (trace != TRANSACTION) {
        world_prepare(b, work);
        return;
    }
    char sql[1024];
    snprintf(sql, sizeof sql, "begin; %s; prepare transaction %s", work, world_name(b));
    snprintf(payload, 128, "{\"transaction\": \"%ld\"}", world_number(sql));
}

static void a_guard_row_of_unfinished_work_proves_nothing(void **state)
{
    (void)state;
    struct branch b = branch_of("unfinished");
    b.payload = "{\"guard\": \"assent_branch\"}";
    world_exec("insert into assent_branch (xid, branch, state, token) values ('%s', '%s', -1, 0)", b.xid,
               b.branch);
    assert_int_equal(world_call(SM_OP_CONFIRM, &b)->heuristic, DATABASES_WITHOUT_TRACE);
    assert_int_equal(world_call(SM_OP_CANCEL, &b)->heuristic, DATABASES_WITHOUT_TRACE);
}

static void what_ended_by_hand_is_told(void **state)
{
    (void)state;
    static const struct {
        enum trace trace;
        enum fate fate;
        enum databases_heuristic confirm, cancel;
    } rows[] = {
        {NO_TRACE, COMMITTED, DATABASES_WITHOUT_TRACE, DATABASES_AS_DECIDED},
        {NO_TRACE, ROLLED_BACK, DATABASES_WITHOUT_TRACE, DATABASES_AS_DECIDED},
        {NO_TRACE, NEVER_WAS, DATABASES_WITHOUT_TRACE, DATABASES_AS_DECIDED},
        {GUARD_ROW, COMMITTED, DATABASES_AS_DECIDED, DATABASES_COMMITTED_BEFORE},
        {GUARD_ROW, ROLLED_BACK, DATABASES_ROLLED_BACK_BEFORE, DATABASES_AS_DECIDED},
        {TRANSACTION, COMMITTED, DATABASES_AS_DECIDED, DATABASES_COMMITTED_BEFORE},
        {TRANSACTION, ROLLED_BACK, DATABASES_ROLLED_BACK_BEFORE, DATABASES_AS_DECIDED},
    };
    for (size_t i = 0; i < 2 * sizeof rows / sizeof rows[0]; i++) {
        char xid[32], payload[128];
        enum sm_op op = i % 2 == 0 ? SM_OP_CONFIRM : SM_OP_CANCEL;
        if (rows[i / 2].trace == TRANSACTION && !world_postgresql)
            continue;
        snprintf(xid, sizeof xid, "by-hand-%zu", i);
        struct branch b = branch_of(xid);
        if (rows[i / 2].fate != NEVER_WAS) {
            leave_trace(&b, rows[i / 2].trace, payload);
            finish_by_hand(&b, rows[i / 2].fate == COMMITTED);
        }
        for (int again = 0; again < 2; again++)
            expect(world_call(op, &b), SM_OUTCOME_SUCCESS,
                   op == SM_OP_CONFIRM ? rows[i / 2].confirm : rows[i / 2].cancel);
    }
}

static void a_transaction_that_still_runs_is_waited_for(void **state)
{
    (void)state;
    struct got slow = {.done = false};
    char payload[128], text[128];
    only_for(world_postgresql, "PostgreSQL");
    snprintf(text, sizeof text, "begin; insert into work values ('runs'); %s", WORLD_SLEEP("runs"));
    const struct assent_bytes sql = bytes_of(text);
    databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 60000, on_got, &slow);
    const long session = world_await_sleep("runs");
    snprintf(text, sizeof text, "select backend_xid from pg_stat_activity where pid = %ld", session);
    snprintf(payload, sizeof payload, "{\"transaction\": %ld}", world_number(text));
    struct branch b = branch_of("runs");
    b.payload = payload;
    const struct got *got = world_call(SM_OP_CANCEL, &b);
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(got->error, "still runs"));
    world_interrupt(session);
    world_wait(&slow);
}

/* The connection that prepared it is alive: MariaDB says "unknown" to all others.  MySQL lets them. */
static void a_branch_whose_session_lives_is_called_again(void **state)
{
    (void)state;
    struct got slow = {.done = false};
    struct branch b = branch_of("lives");
    char text[1024];
    only_for(!world_postgresql && !world_mysql, "MariaDB");
    const char *name = world_name(&b);
    snprintf(text, sizeof text,
             "xa start %s; insert into work values ('lives'); xa end %s; xa prepare %s; %s", name, name, name,
             WORLD_SLEEP("lives"));
    const struct assent_bytes sql = bytes_of(text);
    databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 60000, on_got, &slow);
    const long session = world_await_sleep("lives");
    const struct got *got = world_call(SM_OP_CONFIRM, &b);
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(got->error, "its connection"));
    world_interrupt(session);
    world_wait(&slow);
    world_await_detach();
    assert_int_equal(world_call(SM_OP_CONFIRM, &b)->outcome, SM_OUTCOME_SUCCESS);
    assert_int_equal(rows_of("lives"), 1);
}

static void a_scan_lists_names(void **state)
{
    (void)state;
    struct got got = {.done = false};
    struct branch b = branch_of("scan @1");
    prepare(&b);
    databases_scan(world_db, bytes_of("bank"), 10, 20000, on_got, &got);
    expect(world_wait(&got), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    assert_int_equal(got.columns, 4);
    bool found = false;
    for (uint32_t i = 0; i < got.rows; i++) {
        struct prepared_branch read;
        if (prepared_read(&read, bytes_of(got.cell[4 * i])) && read.xid_size == 7)
            found = memcmp(read.xid, "scan @1", 7) == 0 && read.tag == WORLD_TAG;
    }
    assert_true(found);
    expect(world_call(SM_OP_CANCEL, &b), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
}

/* ---- a server that dies ---- */

static void a_killed_server_keeps_branches_and_decisions(void **state)
{
    (void)state;
    struct branch commit = branch_of("killed-1"), rollback = branch_of("killed-2");
    prepare(&commit);
    prepare(&rollback);
    world_crash();
    const struct got *got = world_call(SM_OP_CONFIRM, &commit);
    if (got->outcome != SM_OUTCOME_ERROR || !got->unreachable)
        fail_msg("outcome %d: %s", got->outcome, got->error);
    world_restart(NULL);
    expect(world_call(SM_OP_CONFIRM, &commit), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    expect(world_call(SM_OP_CANCEL, &rollback), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    world_crash();
    world_restart(NULL);
    assert_int_equal(rows_of("killed-1"), 1);
    assert_int_equal(rows_of("killed-2"), 0);
    struct got listed = {.done = false};
    databases_scan(world_db, bytes_of("bank"), 10, 20000, on_got, &listed);
    assert_int_equal(world_wait(&listed)->rows, 0);
}

static void sessions_end(void)
{
    if (!world_mysql) {
        if (world_postgresql) /* with a timeout, it returns when the session has ended */
            world_exec(
                "select count(pg_terminate_backend(pid, 15000)) from pg_stat_activity "
                "where usename = 'guard' and backend_type = 'client backend' and pid <> pg_backend_pid()");
        world_run(PG("select pg_terminate_backend(pg_backend_pid())", "kill user root@localhost"));
        return;
    }
    const struct got got = *world_run("select id from information_schema.processlist where user = 'root' "
                                      "order by id = connection_id()"); /* its own comes last */
    for (uint32_t i = 0; i < got.rows; i++) {
        char sql[64];
        snprintf(sql, sizeof sql, "kill %.32s", got.cell[i]);
        world_run(sql);
    }
}

/* The server has ended the idle connections; the next request does not notice. */
static void a_dead_connection_is_replaced(void **state)
{
    (void)state;
    struct got got[2] = {{.done = false}, {.done = false}};
    struct branch b = branch_of("replaced");
    prepare(&b);
    for (int i = 0; i < 2; i++)
        databases_test(world_db, bytes_of("bank"), 20000, on_got, &got[i]);
    for (int i = 0; i < 2; i++)
        world_wait(&got[i]);
    sessions_end();
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, DATABASES_AS_DECIDED);
    assert_int_equal(rows_of("replaced"), 1);
}

static void without_two_phase_commit_the_error_says_what_to_set(void **state)
{
    (void)state;
    only_for(world_postgresql, "PostgreSQL");
    world_crash();
    world_restart((const char *const[]){"-c", "max_prepared_transactions=0", NULL});
    const struct got *got = test_server();
    assert_int_equal(got->outcome, SM_OUTCOME_FAILURE);
    assert_non_null(strstr(got->error, "set max_prepared_transactions"));
}

static int open_world(void **state)
{
    (void)state;
    world_open(TEST_KIND);
    world_exec("create table work (xid varchar(64))%s", PG("", " engine=InnoDB"));
    world_exec("%s", "create table assent_branch (xid varchar(128) not null, branch varchar(128) not null, "
                     "state smallint not null, token bigint not null, calls int not null default 1, "
                     "primary key (xid, branch))");
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_test_tells_the_version),
        cmocka_unit_test(a_test_makes_the_guards_table_or_says_how),
        cmocka_unit_test(rows_come_as_texts),
        cmocka_unit_test(arguments_go_beside_the_statement),
        cmocka_unit_test(more_rows_than_asked_for_are_told),
        cmocka_unit_test(a_connection_goes_on_after_an_error),
        cmocka_unit_test(an_unknown_resource_is_named),
        cmocka_unit_test(nobody_at_the_address_is_unreachable),
        cmocka_unit_test(a_password_is_one_line_of_a_file),
        cmocka_unit_test(a_slow_statement_ends_with_the_time),
        cmocka_unit_test(a_list_that_is_cut_short_tells_how_far_it_came),
        cmocka_unit_test(a_dropped_request_has_no_answer),
        cmocka_unit_test(closing_ends_what_is_under_way),
        cmocka_unit_test(a_prepared_branch_follows_the_decision),
        cmocka_unit_test(a_branch_waits_for_who_may_finish_it),
        cmocka_unit_test(a_branch_without_changes_is_as_decided),
        cmocka_unit_test(what_ended_by_hand_is_told),
        cmocka_unit_test(a_guard_row_of_unfinished_work_proves_nothing),
        cmocka_unit_test(a_transaction_that_still_runs_is_waited_for),
        cmocka_unit_test(a_branch_whose_session_lives_is_called_again),
        cmocka_unit_test(a_scan_lists_names),
        cmocka_unit_test(a_dead_connection_is_replaced),
        cmocka_unit_test(a_killed_server_keeps_branches_and_decisions),
        cmocka_unit_test(without_two_phase_commit_the_error_says_what_to_set),
    };
    return cmocka_run_group_tests(tests, open_world, world_teardown);
}
