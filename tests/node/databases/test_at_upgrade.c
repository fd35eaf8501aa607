/* The node upgrades AT mode in a database by itself, and AT mode works behind a connection pooler. */
#include "databases_world.h"

#include <stdio.h>
#include <string.h>

#include "at_released.h"
#include "client/servers/pooler.h"
#include "common/codec/bytes.h"
#include "node/databases/at/at.h"
#include "node/databases/at_upgrade.h"
#include "skip.h"
#include "world_at.h"

#define TOGETHER 6

static struct branch debit(const char *xid, const char *payload)
{
    return (struct branch){.xid = xid,
                           .branch = "debit",
                           .payload = payload,
                           .statements = "update account set balance = balance - 25 where id = :id",
                           .at = true};
}

static void expect_success(const struct got *got)
{
    assert_string_equal(got->error, "");
    assert_int_equal(got->outcome, SM_OUTCOME_SUCCESS);
}

static const struct got *upgrade(void)
{
    static struct got got;
    got.done = false;
    at_upgrade_resource(world_db, bytes_of("bank"), 60000, on_got, &got);
    return world_wait(&got);
}

static long count_outdated_tables(void)
{
    return world_number(PG("select count(*) from assent_at.enrolled where number < 3",
                           "select count(*) from assent_at_enrolled where number < 3"));
}

static void expect_original_rows(void)
{
    assert_int_equal(world_number("select count(*) from account where balance = 100"), TOGETHER);
    assert_int_equal(world_number("select count(*) from journal"), 0);
}

/* Replace AT mode by that of release 2, whose rollbacks leave an entry in the journal. */
static void install_release_2(void)
{
    size_t n;
    const char *const *sql = at_released_statements(2, world_postgresql, &n);
    world_exec("%s", PG("drop schema if exists assent_at cascade", "drop table if exists assent_at_release"));
    if (!world_postgresql)
        world_exec("drop procedure if exists assent_at_restore_exactly");
    world_install(sql, (uint32_t)n);
    world_enrol_table("account");
    world_enrol_table("journal");
    assert_int_equal(count_outdated_tables(), 2);
}

static void a_database_without_at_mode_is_left_alone(void **state)
{
    (void)state;
    expect_success(upgrade());
    assert_int_equal(world_number("select count(*) from information_schema.tables where table_schema = "
                                  "'assent_at' or table_name like 'assent_at%'"),
                     0);
}

static void an_unfinished_first_installation_is_left_to_the_enrolment(void **state)
{
    (void)state;
    const struct at_sql *texts = at_sql(world_resource.kind);
    world_install(texts->install, 12);
    assert_int_equal(world_run(texts->present)->outcome, SM_OUTCOME_SUCCESS);
    expect_success(upgrade());
    assert_int_equal(world_run(texts->installed)->rows, 0);
}

/* On MariaDB it needs a routine that earlier releases lack.  That one stays for the tests that follow. */
static void a_try_is_not_committed_unchecked(void **state)
{
    (void)state;
    struct branch b = debit("first", "{\"id\": 0}");
    install_release_2();
    if (!world_postgresql) {
        world_exec("drop procedure if exists assent_at_check");
        assert_int_equal(world_call(SM_OP_TRY, &b)->outcome, SM_OUTCOME_ERROR);
        expect_original_rows();
    }
    expect_success(world_call(SM_OP_TRY, &b));
    expect_success(world_call(SM_OP_CANCEL, &b));
    expect_original_rows();
}

/* One of the rollbacks upgrades.  The others may have to be repeated, as the executor does. */
static void rollbacks_upgrade_the_database_first(void **state)
{
    (void)state;
    char xid[TOGETHER][32], payload[TOGETHER][32];
    struct branch b[TOGETHER];
    struct got got[TOGETHER];
    int succeeded = 0;
    install_release_2();
    for (int i = 0; i < TOGETHER; i++) {
        snprintf(xid[i], sizeof xid[i], "assent:open-%d", i);
        snprintf(payload[i], sizeof payload[i], "{\"id\": %d}", i);
        b[i] = debit(xid[i], payload[i]);
        expect_success(world_call(SM_OP_TRY, &b[i]));
    }
    for (int i = 0; i < TOGETHER; i++)
        world_start(SM_OP_CANCEL, &b[i], 60000, &got[i]);
    for (int i = 0; i < TOGETHER; i++)
        succeeded += world_wait(&got[i])->outcome == SM_OUTCOME_SUCCESS;
    assert_true(succeeded > 0);
    for (int i = 0; i < TOGETHER; i++)
        expect_success(world_call(SM_OP_CANCEL, &b[i]));
    expect_original_rows();
    expect_success(upgrade());
    assert_int_equal(count_outdated_tables(), 0);
}

static void wait_for_sleeper(void)
{
    const char *sql = PG("select count(*) from pg_stat_activity where wait_event = 'PgSleep'",
                         "select count(*) from information_schema.processlist where state = 'User sleep'");
    wait_until(world_number(sql) != 0);
}

/* Rollbacks need only the new routines, and these do not wait for the open transaction. */
static void an_upgrade_that_would_wait_gives_up_and_says_so(void **state)
{
    (void)state;
    const struct assent_bytes sql =
        bytes_of(PG("begin; select from assent_at.enrolled for update; select pg_sleep(300)",
                    "set transaction isolation level read committed; begin; do assent_at_turns(); "
                    "update account set balance = 0 where id = 1; select sleep(300)"));
    struct branch b = debit("meanwhile", "{\"id\": 0}");
    struct got open = {.done = false};
    install_release_2();
    expect_success(world_call(SM_OP_TRY, &b));
    databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 300000, on_got, &open);
    wait_for_sleeper();
    const struct got *got = upgrade();
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(got->error, "run assentctl at enrol"));
    expect_success(world_call(SM_OP_CANCEL, &b));
    expect_original_rows();
    world_exec("%s(%ld)", PG("select pg_terminate_backend", "kill "),
               world_number(PG("select pid from pg_stat_activity where wait_event = 'PgSleep'",
                               "select id from information_schema.processlist where state = 'User sleep'")));
    world_wait(&open);
    expect_success(upgrade());
    assert_int_equal(count_outdated_tables(), 0);
}

/* As in a copy made by mariadb-dump without --routines. */
static void missing_routines_do_not_mean_that_nothing_is_to_restore(void **state)
{
    (void)state;
    struct branch b = debit("copied", "{\"id\": 0}");
    expect_success(world_call(SM_OP_TRY, &b));
    world_exec("%s",
               PG("drop function assent_at.restore_exactly", "drop procedure assent_at_restore_exactly"));
    if (!world_postgresql)
        world_exec("drop function assent_at_installed");
    expect_success(world_call(SM_OP_CANCEL, &b));
    expect_original_rows();
}

static void a_rollback_that_fails_keeps_its_reason(void **state)
{
    (void)state;
    struct branch b = debit("referred", "{\"id\": 0}");
    expect_success(world_call(SM_OP_TRY, &b));
    world_exec("alter table account add constraint spent check (id > 0 or balance < 100)");
    const struct got *got = world_call(SM_OP_CANCEL, &b);
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(got->error, "of account cannot be restored"));
    world_exec("alter table account drop constraint spent");
    expect_success(world_call(SM_OP_CANCEL, &b));
    expect_original_rows();
}

/* Four connections of the node share one of the server, so each transaction finds what another has left. */
static void all_of_it_works_behind_a_pooler(void **state)
{
    (void)state;
    static struct guard_server pooler;
    char xid[TOGETHER][32], payload[TOGETHER][32];
    struct branch b[TOGETHER];
    struct got got[TOGETHER];
    only_for(world_postgresql, "PostgreSQL");
    pooler_start(&pooler, world_server.socket, (const char *const[]){"guard", NULL}, "pool_size=1", "");
    world_resource.address = bytes_of(pooler.socket);
    world_resource.revision++;
    world_ready();
    install_release_2();
    expect_success(upgrade());
    assert_int_equal(count_outdated_tables(), 0);
    for (int i = 0; i < TOGETHER; i++) {
        snprintf(xid[i], sizeof xid[i], "assent:pooled-%d", i);
        snprintf(payload[i], sizeof payload[i], "{\"id\": %d}", i);
        b[i] = debit(xid[i], payload[i]);
        world_start(SM_OP_TRY, &b[i], 60000, &got[i]);
    }
    for (int i = 0; i < TOGETHER; i++)
        expect_success(world_wait(&got[i]));
    assert_non_null(strstr(world_run("update account set balance = 0")->error, "is held"));
    for (int i = 0; i < TOGETHER; i++)
        world_start(i % 2 == 0 ? SM_OP_CONFIRM : SM_OP_CANCEL, &b[i], 60000, &got[i]);
    for (int i = 0; i < TOGETHER; i++)
        expect_success(world_wait(&got[i]));
    assert_int_equal(world_number("select count(*) from account where balance = 75 + 25 * (id % 2)"),
                     TOGETHER);
    assert_int_equal(world_number("select sum(amount) from journal"), -25 * TOGETHER / 2);
    world_exec("update account set balance = 100"); /* of no branch */
    assert_int_equal(world_number("select count(*) from assent_at.lock"), 0);
    guard_server_stop(&pooler);
}

static int open_world(void **state)
{
    (void)state;
    world_open(TEST_KIND);
    world_exec("create table account (id int primary key, balance int)");
    world_exec("create table journal (id serial primary key, amount int)");
    for (int i = 0; i < TOGETHER; i++)
        world_exec("insert into account values (%d, 100)", i);
    if (world_postgresql)
        world_exec("create function book() returns trigger language plpgsql as 'begin insert into journal "
                   "(amount) values (new.balance - old.balance); return null; end'");
    world_exec(
        "create trigger book after update on account for each row %s",
        PG("execute function book()", "insert into journal (amount) values (new.balance - old.balance)"));
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_database_without_at_mode_is_left_alone),
        cmocka_unit_test(an_unfinished_first_installation_is_left_to_the_enrolment),
        cmocka_unit_test(a_try_is_not_committed_unchecked),
        cmocka_unit_test(rollbacks_upgrade_the_database_first),
        cmocka_unit_test(an_upgrade_that_would_wait_gives_up_and_says_so),
        cmocka_unit_test(missing_routines_do_not_mean_that_nothing_is_to_restore),
        cmocka_unit_test(a_rollback_that_fails_keeps_its_reason),
        cmocka_unit_test(all_of_it_works_behind_a_pooler),
    };
    return cmocka_run_group_tests(tests, open_world, world_teardown);
}
