/* Branches on PostgreSQL behind PgBouncer in transaction mode. */
#include "databases_world.h"

#include <stdio.h>
#include <string.h>

#include "client/servers/pooler.h"
#include "common/codec/bytes.h"
#include "world_at.h"

#define DEBIT  "update account set balance = balance - :amount where id = :id"
#define CREDIT "update account set balance = balance + :amount where id = :id"

static struct guard_server pooler;

static void use_pooler(const char *database, const char *parameters, const char *settings)
{
    pooler_start(&pooler, world_server.socket, (const char *const[]){"guard", NULL}, parameters, settings);
    world_resource.address = bytes_of(pooler.socket);
    world_resource.database = bytes_of(database);
    world_resource.revision++;
    while (world_run("select 1")->outcome != SM_OUTCOME_SUCCESS)
        guard_server_wait(&pooler);
}

static int stop_pooler(void **state)
{
    (void)state;
    guard_server_stop(&pooler);
    world_resource.address = bytes_of(world_server.socket);
    world_resource.database = bytes_of("postgres");
    world_resource.revision++;
    return 0;
}

static void expect(const struct got *got, enum sm_outcome outcome)
{
    if (got->outcome != outcome || got->heuristic != DATABASES_AS_DECIDED)
        fail_msg("outcome %d: %s", got->outcome, got->error);
}

static void run_branch(const char *statements, const char *payload, bool at, enum sm_op decision)
{
    static int count;
    char xid[24];
    snprintf(xid, sizeof xid, "pooled-%d", ++count);
    const struct branch b = {
        .xid = xid, .branch = "b", .payload = payload, .statements = statements, .at = at};
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS);
    expect(world_call(decision, &b), SM_OUTCOME_SUCCESS);
}

/* Three server sessions take turns, so consecutive transactions of a connection get different ones. */
static void use_rotating_sessions(void)
{
    struct got got[3] = {{.done = false}};
    const struct assent_bytes sql = bytes_of("select pg_sleep(0.2)");
    use_pooler("postgres", "", "server_round_robin = 1\ndefault_pool_size = 3");
    for (int round = 0;
         world_number("select count(*) from pg_stat_activity where application_name = 'assent'") < 3 ||
         round == 0;
         round++) {
        assert_true(round < 50);
        for (int i = 0; i < 3; i++) {
            got[i].done = false;
            databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 20000, on_got, &got[i]);
        }
        for (int i = 0; i < 3; i++)
            expect(world_wait(&got[i]), SM_OUTCOME_SUCCESS);
    }
}

static void each_branch_runs_its_own_statement(void **state)
{
    (void)state;
    use_rotating_sessions();
    for (int i = 0; i < 12; i++) {
        if (i % 4 == 0)
            world_reopen(); /* new connections meet the statements in another order */
        run_branch(i % 3 == 0 ? DEBIT : CREDIT, "{\"id\": \"anna\", \"amount\": 10}", false, SM_OP_CONFIRM);
    }
    run_branch(DEBIT, "{\"id\": \"anna\", \"amount\": 1}", false, SM_OP_CANCEL);
    assert_int_equal(world_number("select balance from account where id = 'anna'"), 140);
    for (int i = 0; i < 3; i++)
        assert_int_equal(world_number("select count(*) from pg_prepared_statements"), 0);
}

static void at_branches_commit_and_roll_back(void **state)
{
    (void)state;
    use_rotating_sessions();
    world_enrol("account");
    for (int i = 0; i < 4; i++)
        run_branch(DEBIT, "{\"id\": \"bert\", \"amount\": 10}", true, i % 2 ? SM_OP_CANCEL : SM_OP_CONFIRM);
    assert_int_equal(world_number("select balance from account where id = 'bert'"), 80);
}

/* With one server session, whatever a branch leaves or resets is visible to the next client. */
static void the_shared_session_stays_as_it_was(void **state)
{
    (void)state;
    const struct branch refused = {
        .xid = "refused", .branch = "b", .statements = "select pg_advisory_lock(1);select 1 / 0"};
    world_exec("create schema shop; create table shop.item (n int)");
    use_pooler("postgres", "connect_query='set search_path = shop, public'", "default_pool_size = 1");
    run_branch("?set work_mem = '7MB';select pg_advisory_lock(2);"
               "insert into item select 1 where current_setting('work_mem') = '7MB'",
               NULL, false, SM_OP_CONFIRM);
    expect(world_call(SM_OP_TRY, &refused), SM_OUTCOME_FAILURE);
    const struct got *got =
        world_run("select current_setting('search_path'), current_setting('work_mem'), "
                  "(select count(*) from pg_locks where locktype = 'advisory'), count(*) from item");
    expect(got, SM_OUTCOME_SUCCESS);
    assert_string_equal(got->cell[0], "shop, public");
    assert_string_equal(got->cell[1], "4MB");
    assert_string_equal(got->cell[2], "0");
    assert_string_equal(got->cell[3], "1");
}

/* The pooler sets the client's encoding with SET, which RESET ALL would undo. */
static void text_is_converted_for_a_database_in_another_encoding(void **state)
{
    (void)state;
    world_exec("create database chinese encoding 'EUC_CN' template template0");
    use_pooler("chinese", "", "");
    world_exec("create table note (body text)");
    for (int i = 0; i < 3; i++)
        run_branch("insert into note values (:body)", "{\"body\": \"转账\"}", false, SM_OP_CONFIRM);
    assert_int_equal(
        world_number("select count(*) from note where convert_to(body, 'EUC_CN') = '\\xd7aad5cb'"), 3);
}

static int open_world(void **state)
{
    (void)state;
    world_open("postgresql");
    world_exec("create table account (id text primary key, balance bigint); "
               "insert into account values ('anna', 100), ('bert', 100)");
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(each_branch_runs_its_own_statement, stop_pooler),
        cmocka_unit_test_teardown(at_branches_commit_and_roll_back, stop_pooler),
        cmocka_unit_test_teardown(the_shared_session_stays_as_it_was, stop_pooler),
        cmocka_unit_test_teardown(text_is_converted_for_a_database_in_another_encoding, stop_pooler),
    };
    if (!guard_server_installed(GUARD_SERVER_PGBOUNCER)) {
        fprintf(stderr, "SKIPPED: pgbouncer is not installed; to run this: apt-get install pgbouncer\n");
        return 77;
    }
    return cmocka_run_group_tests(tests, open_world, world_teardown);
}
