/* Connections that are cut after a message was sent and before its answer came, and servers killed
 * between any two steps of mode AT.  Whatever is called again in the end has its effect once. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/codec/bytes.h"
#include "databases_world.h"
#include "skip.h"
#include "wire.h"
#include "world_at.h"

#define TAKE  "update account set balance = balance - 1 where id = 'anna'"
#define STEPS 10

static struct branch debit(const char *xid, bool at)
{
    return (struct branch){.xid = xid, .branch = "debit", .payload = "{}", .statements = TAKE, .at = at};
}

/* Until it succeeds, as the coordinator does. */
static void again(enum sm_op op, const struct branch *b)
{
    const struct got *got = world_call(op, b);
    for (int i = 0; got->outcome != SM_OUTCOME_SUCCESS; i++) {
        if (i == 500 || got->outcome == SM_OUTCOME_FAILURE)
            fail_msg("%s: %s", b->xid, got->error);
        guard_server_wait(&world_server); /* the session that was cut may still be at work */
        got = world_call(op, b);
    }
    if (got->heuristic != DATABASES_AS_DECIDED)
        fail_msg("%s: %s", b->xid, got->error);
}

/* Nothing is prepared, and anybody may write to the row. */
static void expect_free(long balance)
{
    struct got got = {.done = false};
    databases_scan(world_db, bytes_of("bank"), 10, 20000, on_got, &got);
    world_wait(&got);
    if (got.rows != 0)
        fail_msg("%s is still prepared", got.cell[0]);
    assert_int_equal(world_number("select balance from account where id = 'anna'"), balance);
    world_exec("update account set balance = 100 where id = 'anna'");
}

/* ---- an answer that nobody hears ---- */

static void a_lost_answer_changes_nothing_twice(void **state)
{
    (void)state;
    static const struct {
        bool at;
        enum sm_op op;
        const char *postgresql, *mariadb; /* part of the message whose answer is lost */
    } rows[] = {
        {false, SM_OP_TRY, "assent_branch", "assent_branch"},
        {false, SM_OP_TRY, "update account", "update account"},
        {false, SM_OP_TRY, "prepare transaction", "xa prepare"},
        {false, SM_OP_CONFIRM, "commit prepared", "xa commit"},
        {false, SM_OP_CANCEL, "rollback prepared", "xa rollback"},
        {false, SM_OP_CANCEL, "assent_branch", "assent_branch"},
        {true, SM_OP_TRY, "assent_at.begin", "assent_at_enter"},
        {true, SM_OP_TRY, "update account", "update account"},
        {true, SM_OP_TRY, "commit; ", "\003commit"}, /* COM_QUERY, so that "committed" does not match */
        {true, SM_OP_CONFIRM, "assent_at.clear", "assent_at_clear"},
        {true, SM_OP_CANCEL, "assent_at.restore", "assent_at_restore"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char xid[32];
        int cuts = wire_cuts();
        struct got got;
        if (rows[i].at && world_mysql)
            continue;
        snprintf(xid, sizeof xid, "cut-%zu", i);
        struct branch b = debit(xid, rows[i].at);
        if (rows[i].op != SM_OP_TRY)
            again(SM_OP_TRY, &b);
        wire_cut_at(PG(rows[i].postgresql, rows[i].mariadb));
        world_start(rows[i].op, &b, 20000, &got);
        world_wait(&got);
        if (wire_cuts() != cuts + 1)
            fail_msg("row %zu: no such message", i);
        again(rows[i].op, &b);
        if (rows[i].op == SM_OP_TRY)
            again(SM_OP_CONFIRM, &b);
        expect_free(rows[i].op == SM_OP_CANCEL ? 100 : 99);
    }
}

/* The application has left no trace, and the answer to the commit is lost: the coordinator's own row tells
 * that it has committed.  Nobody has made the table for it. */
static void a_lost_commit_without_a_trace_is_known(void **state)
{
    (void)state;
    struct branch b = {.xid = "traceless", .branch = "debit"};
    struct got got;
    world_exec("drop table assent_branch");
    world_prepare(&b, TAKE);
    wire_cut_at(PG("commit prepared", "xa commit"));
    world_start(SM_OP_CONFIRM, &b, 20000, &got);
    world_wait(&got);
    again(SM_OP_CONFIRM, &b); /* and it is as decided */
    expect_free(99);
}

/* ---- a server that is killed ---- */

/* Kill the server after so many turns of the loop; afterwards the operation is repeated. */
static void through_crash(enum sm_op op, const struct branch *b, int turns)
{
    struct got got;
    world_start(op, b, 20000, &got);
    while (turns-- > 0 && !got.done)
        world_turn();
    world_crash();
    world_wait(&got);
    world_restart(NULL);
    again(op, b);
}

static void mode_at_outlives_a_server_killed_at_any_step(void **state)
{
    (void)state;
    only_for(!world_mysql, "PostgreSQL and MariaDB");
    for (int turns = 0; turns < STEPS; turns += 2) {
        char xid[2][32];
        for (int i = 0; i < 2; i++)
            snprintf(xid[i], sizeof xid[i], "crash-%d-%d", turns, i);
        struct branch commit = debit(xid[0], true), rollback = debit(xid[1], true);
        through_crash(SM_OP_TRY, &commit, turns);
        through_crash(SM_OP_CONFIRM, &commit, turns / 2);
        expect_free(99);
        again(SM_OP_TRY, &rollback);
        through_crash(SM_OP_CANCEL, &rollback, turns / 2);
        expect_free(100);
    }
}

/* ---- connections that are used again ---- */

static void a_try_finds_nothing_of_the_one_before(void **state)
{
    (void)state;
    for (int i = 0; i < 6; i++) {
        char xid[32];
        snprintf(xid, sizeof xid, "session-%d", i);
        struct branch b = debit(xid, i % 2 == 1 && !world_mysql);
        b.statements = PG("select 1 where coalesce(current_setting('app.user', true), '') = '';"
                          "select set_config('app.user', 'anna', false);" TAKE,
                          "select 1 from dual where @app_user is null;select @app_user := 'anna';" TAKE);
        again(SM_OP_TRY, &b);
        again(SM_OP_CONFIRM, &b);
        expect_free(99);
    }
}

/* Every place for a prepared branch is taken: it is an error that passes, and no refusal. */
static void a_full_server_is_called_again(void **state)
{
    (void)state;
    struct branch first = debit("full-1", false), second = debit("full-2", false);
    only_for(world_postgresql, "PostgreSQL");
    world_exec("insert into account values ('otto', 100)");
    second.statements = "update account set balance = balance - 1 where id = 'otto'";
    world_crash();
    world_restart((const char *const[]){"-c", "max_prepared_transactions=1", NULL});
    again(SM_OP_TRY, &first);
    const struct got *got = world_call(SM_OP_TRY, &second);
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(got->error, "prepared transactions"));
    again(SM_OP_CONFIRM, &first);
    again(SM_OP_TRY, &second);
    again(SM_OP_CONFIRM, &second);
    expect_free(99);
}

/* ---- the world ---- */

static int open_world(void **state)
{
    static char server[160], place[160], socket[192];
    (void)state;
    world_open(TEST_KIND);
    world_exec("create table account (id varchar(20) primary key, balance bigint not null)");
    world_exec("insert into account values ('anna', 100)");
    if (!world_mysql) /* it has no mode AT */
        world_enrol("account");
    snprintf(place, sizeof place, "%s/wire", world_server.dir);
    assert_int_equal(mkdir(place, 0755), 0);
    snprintf(server, sizeof server, PG("%s/.s.PGSQL.5432", "%s"), world_server.socket);
    snprintf(socket, sizeof socket, "%s/.s.PGSQL.5432", place);
    wire_open(server, socket);
    world_resource.address = bytes_of(PG(place, socket));
    world_resource.tls = bytes_of("disable"); /* or the wire could not read */
    world_resource.revision++;
    return 0;
}

static int close_world(void **state)
{
    world_teardown(state);
    wire_close();
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_answer_changes_nothing_twice),
        cmocka_unit_test(a_lost_commit_without_a_trace_is_known),
        cmocka_unit_test(mode_at_outlives_a_server_killed_at_any_step),
        cmocka_unit_test(a_try_finds_nothing_of_the_one_before),
        cmocka_unit_test(a_full_server_is_called_again),
    };
    return cmocka_run_group_tests(tests, open_world, close_world);
}
