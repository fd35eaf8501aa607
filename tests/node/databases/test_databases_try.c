/* The coordinator's own tries, against a real server: statements with parameters, prepared
 * once. */
#include "try_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "skip.h"

static void a_long_chinese_error_is_cut_between_characters(void **state)
{
    (void)state;
    world_exec("%s", PG("create function sold_out() returns int language plpgsql as "
                        "$$ begin raise exception '%', repeat('库存不足', 1000); end $$",
                        "create function sold_out() returns int no sql begin "
                        "declare m varchar(120) character set utf8mb4 default repeat('库存不足', 30); "
                        "signal sqlstate '45000' set message_text = m; return 0; end"));
    const struct branch b = {.xid = "sold-out", .branch = "take", .statements = "select sold_out()"};
    const struct got *got = world_call(SM_OP_TRY, &b);
    if (strstr(got->error, "库存不足库存不足") == NULL || !text_is_utf8(bytes_of(got->error)) ||
        strlen(got->error) < PG(4096u, 360u))
        fail_msg("%s", got->error);
}

static void a_try_waits_for_the_decision(void **state)
{
    (void)state;
    struct branch commit = debit("plain-1", "{\"from\": \"anna\", \"amount\": 0.1}");
    struct branch rollback = debit("plain-2", "{\"from\": \"anna\", \"amount\": 0.1}");
    account("anna", "1");
    world_exec("%s", "drop table if exists assent_branch"); /* the first try makes it */
    for (int again = 0; again < 3; again++)
        expect(world_call(SM_OP_TRY, &commit), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(balance("anna"), "1.0000000000");
    for (int again = 0; again < 3; again++)
        expect(world_call(SM_OP_CONFIRM, &commit), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(balance("anna"), "0.9000000000");
    expect(world_call(SM_OP_TRY, &commit), SM_OUTCOME_SUCCESS, ""); /* late: it has no effect */
    assert_string_equal(balance("anna"), "0.9000000000");
    expect(world_call(SM_OP_TRY, &rollback), SM_OUTCOME_SUCCESS, "");
    for (int again = 0; again < 3; again++)
        expect(world_call(SM_OP_CANCEL, &rollback), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(balance("anna"), "0.9000000000");
    nothing_is_prepared();
}

/* A session keeps names for them until it is reset; a table that changes meanwhile does no harm. */
static void statements_are_prepared_once(void **state)
{
    (void)state;
    char xid[32];
    only_for(world_postgresql, "PostgreSQL");
    const uint32_t pool = world_resource.pool;
    world_resource.pool = 1; /* otherwise a slow reset lets the next request take another session */
    world_resource.revision++;
    account("anna", "10");
    for (int i = 0; i < 6; i++) {
        snprintf(xid, sizeof xid, "once-%d", i);
        struct branch b = debit(xid, "{\"from\": \"anna\", \"amount\": 1}");
        b.statements = "select * from account where id = :from;" TAKE;
        expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
        expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
        if (i == 2) /* on the same connection, which is reset afterwards */
            assert_int_equal(world_number("select count(*) from pg_prepared_statements"), 4);
    }
    struct got got = {.done = false};
    struct branch b = debit("once-altered", "{\"from\": \"anna\", \"amount\": 1}");
    b.statements = "select * from account where id = :from;" TAKE;
    databases_test(world_db, bytes_of("bank"), 20000, on_got, &got); /* no reset */
    world_wait(&got);
    world_exec("alter table account add column more int");
    for (int i = 0; i < 3 && world_call(SM_OP_TRY, &b)->outcome != SM_OUTCOME_SUCCESS; i++)
        continue;
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    world_exec("alter table account drop column more");
    world_resource.pool = pool;
    world_resource.revision++;
}

static void business_data_names_no_table_and_no_transaction(void **state)
{
    (void)state;
    struct branch b = debit("data", "{\"from\": \"anna\", \"amount\": 1, \"guard\": \"chosen\"}");
    account("anna", "1");
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    assert_int_equal(
        world_number("select count(*) from information_schema.tables where table_name = 'chosen'"), 0);
    /* Branches that a service never prepared; PostgreSQL counts transaction 2 as committed. */
    for (int i = 0; i < 2; i++) {
        struct got got = {.done = false};
        const struct sm_work work = {
            .xid = bytes_of(i == 0 ? "data-0" : "data-1"),
            .branch = bytes_of("b"),
            .op = SM_OP_CANCEL,
            .url = bytes_of("xa://bank"),
            .payload = bytes_of(i == 0 ? "{\"guard\": \"Mr. Li\"}" : "{\"transaction\": 2}"),
            .business_data = i == 0,
            .service_tries = true};
        databases_call(world_db, &work, 20000, on_got, &got);
        expect(world_wait(&got), SM_OUTCOME_SUCCESS, "");
    }
}

static void a_late_try_is_refused(void **state)
{
    (void)state;
    struct branch b = debit("late", "{\"from\": \"anna\", \"amount\": 0.1}");
    account("anna", "1");
    expect(world_call(SM_OP_CANCEL, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_FAILURE, "cancelled before");
    nothing_is_prepared();
}

static void commit_statements(const char *xid, const char *statements)
{
    struct branch b = {xid, "debit", "{\"text\": \"M\u00fcller \U0001F600\"}", statements, .at = false};
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
}

static void a_reused_session_is_like_a_new_one(void **state)
{
    (void)state;
    only_for(!world_postgresql, "MariaDB and MySQL");
    const uint32_t pool = world_resource.pool;
    world_exec("create table texts (t text) charset utf8mb4");
    world_exec("set global character_set_server = latin1, global character_set_client = latin1, "
               "global character_set_connection = latin1, global character_set_results = latin1");
    world_resource.pool = 1;
    world_resource.revision++;
    for (int i = 0; i < 4; i++) {
        char xid[32];
        snprintf(xid, sizeof xid, "reused-%d", i);
        commit_statements(xid, i == 1 && !world_mysql
                                   ? "?use information_schema"
                                   : "insert into texts values (replace(:text, 'x', 'y'))");
    }
    assert_int_equal(world_number("select count(*) from texts where hex(t) = '4DC3BC6C6C657220F09F9880'"),
                     world_mysql ? 4 : 3);
    world_resource.pool = pool;
    world_resource.revision++;
}

static void sessions_keep_their_time_zone_and_have_no_interactive_limits(void **state)
{
    (void)state;
    only_for(!world_postgresql, "MariaDB and MySQL");
    const struct sm_resource before = world_resource;
    world_exec("create table zones (zone text); create user zoned@localhost; "
               "grant select, insert, update on * to zoned@localhost");
    world_exec("set global init_connect = 'set time_zone = \\'+03:00\\'', global sql_safe_updates = 1, "
               "global sql_select_limit = 1");
    world_resource.user = bytes_of("zoned"); /* init_connect spares administrators */
    world_resource.pool = 1;
    world_resource.revision++;
    commit_statements("zone-1", "insert into zones values (@@time_zone);update zones set zone = zone");
    commit_statements("zone-2", "insert into zones values (@@time_zone);update zones set zone = zone");
    world_resource.user = before.user;
    world_resource.pool = before.pool;
    world_resource.revision++;
    assert_int_equal(world_run("select 1 from zones where zone = '+03:00'")->rows, 2);
    world_exec(
        "set global init_connect = '', global sql_safe_updates = 0, global sql_select_limit = default");
}

static void deferred_triggers_run_at_the_prepare(void **state)
{
    (void)state;
    only_for(world_postgresql, "PostgreSQL");
    world_exec("create table orders (id int); create table lines (id int); "
               "create function add_lines() returns trigger language plpgsql as "
               "$$ begin insert into lines values (1); insert into lines values (-1); return null; end $$; "
               "create function check_lines() returns trigger language plpgsql as "
               "$$ begin assert (select sum(id) = 0 from lines); return null; end $$; "
               "create constraint trigger t after insert on orders initially deferred "
               "for each row execute function add_lines(); "
               "create constraint trigger t after insert on lines initially deferred "
               "for each row execute function check_lines()");
    commit_statements("triggers", "insert into orders values (1)");
    assert_int_equal(world_number("select count(*) from lines"), 2);
}

static void a_branch_belongs_to_the_role_of_the_resource(void **state)
{
    (void)state;
    only_for(world_postgresql, "PostgreSQL");
    const struct assent_bytes user = world_resource.user;
    world_exec("create role tenant; create role teller login password 'secret' in role tenant; "
               "grant all on assent_branch to teller");
    world_resource.user = bytes_of("teller");
    world_resource.revision++;
    commit_statements("tenant", "?set local role tenant;select 1 where current_user = 'tenant'");
    world_resource.user = user;
    world_resource.revision++;
}

/* What is refused is refused with a reason, leaves nothing, and is refused again. */
static void refusals_leave_nothing(void **state)
{
    (void)state;
    static const struct {
        const char *statements, *payload, *error;
    } rows[] = {
        {TAKE, "{\"from\": \"anna\", \"amount\": 2}", "statement 1: it changes no row"},
        {TAKE, "{\"from\": \"anna\"}", "statement 1: the payload has no member \"amount\""},
        {TAKE, NULL, "statement 1: the payload has no member \"amount\""},
        {TAKE ";insert into account values (:from, 1)", "{\"from\": \"anna\", \"amount\": 1}",
         "statement 2: "},
        {"insert into account values (:id, -1)", "{\"id\": \"below\"}", "statement 1: "},
        {"insert into account values (:id, :amount)", "{\"id\": \"word\", \"amount\": \"much\"}",
         "statement 1: "},
        {"selekt 1", NULL, "statement 1: "},
        {"select 1 from missing", NULL, "statement 1: "},
        {"select * from account where id = 'nobody'", NULL, "statement 1: it changes no row"},
        {TAKE ";commit", "{\"from\": \"anna\", \"amount\": 1}",
         "statement 2: a statement may not begin or end"},
        {TAKE ";update account set balance = :balance:",
         "{\"from\": \"anna\", \"amount\": 1, \"balance\": 1}", "statement 2: "},
    };
    account("anna", "1");
    for (size_t i = 0; i < 2 * sizeof rows / sizeof rows[0]; i++) {
        char xid[32];
        snprintf(xid, sizeof xid, "refused-%zu", i / 2);
        struct branch b = {xid, "debit", rows[i / 2].payload, rows[i / 2].statements, .at = false};
        expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_FAILURE, rows[i / 2].error);
    }
    assert_string_equal(balance("anna"), "1.0000000000");
    assert_int_equal(world_number("select count(*) from assent_branch where xid like 'refused%'"), 0);
    nothing_is_prepared();
}

static void errors_quote_no_encrypted_parameter(void **state)
{
    (void)state;
    const struct {
        const char *statements, *error;
        bool quotes; /* without encryption */
    } rows[] = {
        {"insert into account values ('new', :iban)", PG("SQLSTATE 22P02", "SQLSTATE "), true},
        {"insert into account values (:iban, 1)", PG("account_pkey", "SQLSTATE 23000, error 1062"),
         !world_postgresql},
        {"update account set balance = -1 where id = :iban", PG("check constraint", "account"), false},
        {"select 1 from missing where 1 = :iban", "missing", false},
        {"select complain(:iban)", "SQLSTATE 23", true},
    };
    account("DE0212030000", "1");
    world_exec("%s", PG("create function complain(t text) returns int language plpgsql as "
                        "$$ begin raise exception 'no money at %', t using errcode = '23514'; end $$",
                        "create function complain(t varchar(40)) returns int no sql "
                        "begin signal sqlstate '23514' set message_text = t; return 0; end"));
    for (int redacts = 1; redacts >= 0; redacts--) {
        world_redacts = redacts;
        world_reopen();
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            char xid[32];
            snprintf(xid, sizeof xid, "quoted-%d-%zu", redacts, i);
            struct branch b = {xid, "debit", "{\"iban\": \"DE0212030000\"}", rows[i].statements, .at = false};
            const struct got *got = world_call(SM_OP_TRY, &b);
            expect(got, SM_OUTCOME_FAILURE, redacts ? rows[i].error : "statement 1: ");
            if ((strstr(got->error, "DE0212") != NULL) != (rows[i].quotes && !redacts))
                fail_msg("row %zu: %s", i, got->error);
        }
    }
}

/* The race with DDL is too rare to provoke, so a function raises its errors. */
static void concurrent_ddl_is_no_refusal(void **state)
{
    (void)state;
    struct branch prepare = {"ddl-1", "debit", NULL, "select meet_ddl(1615)", .at = false};
    struct branch snapshot = {"ddl-2", "debit", NULL, "select meet_ddl(1412)", .at = false};
    only_for(!world_postgresql, "MariaDB and MySQL");
    world_exec("create function meet_ddl(n int) returns int no sql "
               "begin signal sqlstate 'HY000' set mysql_errno = n; return 0; end");
    expect(world_call(SM_OP_TRY, &prepare), SM_OUTCOME_ERROR, "1615");
    expect(world_call(SM_OP_TRY, &snapshot), SM_OUTCOME_ERROR, "1412");
    nothing_is_prepared();
}

static void a_constraint_at_the_end_refuses(void **state)
{
    (void)state;
    struct branch b = {"deferred", "debit", NULL, "insert into twice values (1);insert into twice values (1)",
                       .at = false};
    only_for(world_postgresql, "PostgreSQL");
    world_exec("create table twice (id int unique deferrable initially deferred)");
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_FAILURE, "23505");
    nothing_is_prepared();
}

static void some_statements_may_change_nothing(void **state)
{
    (void)state;
    struct branch b = {"any", "debit", "{\"n\": null, \"b\": true, \"o\": {\"x\": [1.50]}}",
                       "?delete from account where id = 'nobody';insert into notes values (:n, :b, :o)",
                       .at = false};
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    const struct got *got = world_run("select * from notes");
    assert_string_equal(got->cell[0], "(null)");
    assert_string_equal(got->cell[1], PG("t", "1"));
    assert_string_equal(got->cell[2], "{\"x\": [1.50]}");
}

/* Another branch holds the row: ERROR, and the coordinator calls again. */
static void a_lock_is_waited_for_and_told(void **state)
{
    (void)state;
    struct branch first = debit("lock-1", "{\"from\": \"anna\", \"amount\": 1}");
    struct branch second = debit("lock-2", "{\"from\": \"anna\", \"amount\": 1}");
    struct got got;
    account("anna", "2");
    expect(world_call(SM_OP_TRY, &first), SM_OUTCOME_SUCCESS, "");
    world_start(SM_OP_TRY, &second, 7000, &got); /* the server waits for half of that */
    expect(world_wait(&got), SM_OUTCOME_ERROR, "ock");
    assert_false(got.unreachable);
    expect(world_call(SM_OP_CONFIRM, &first), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_TRY, &second), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CANCEL, &second), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(balance("anna"), "1.0000000000");
}

/* On MariaDB only the connection that prepared a branch can finish it, until it is closed. */
static void prepared_branches_outnumber_connections(void **state)
{
    (void)state;
    struct branch b[8];
    char xid[8][32], payload[8][64], id[8][32];
    for (int i = 0; i < 8; i++) {
        snprintf(id[i], sizeof id[i], "many-%d", i);
        snprintf(xid[i], sizeof xid[i], "held-%d", i);
        snprintf(payload[i], sizeof payload[i], "{\"from\": \"many-%d\", \"amount\": 1}", i);
        account(id[i], "1");
        b[i] = debit(xid[i], payload[i]);
    }
    for (int i = 0; i < 8; i++)
        expect(world_call(SM_OP_TRY, &b[i]), SM_OUTCOME_SUCCESS, "");
    for (int i = 0; i < 8; i++)
        expect(world_finish(i % 2 == 0 ? SM_OP_CONFIRM : SM_OP_CANCEL, &b[i]), SM_OUTCOME_SUCCESS, "");
    for (int i = 0; i < 8; i++)
        assert_string_equal(balance(id[i]), i % 2 == 0 ? "0.0000000000" : "1.0000000000");
    nothing_is_prepared();
}

/* The decision comes from another node: it is its turn after a second. */
static void a_branch_is_set_free_for_others(void **state)
{
    (void)state;
    struct branch b = debit("free", "{\"from\": \"anna\", \"amount\": 1}");
    char sql[256];
    account("anna", "1");
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    snprintf(sql, sizeof sql, PG("commit prepared %s", "xa commit %s"), world_name(&b));
    world_await_detach();
    world_exec("%s", sql);
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(balance("anna"), "0.0000000000");
}

/* The guard row is a part of the branch: without it the branch has not committed. */
static void a_branch_rolled_back_by_hand_is_told(void **state)
{
    (void)state;
    struct branch b = debit("by-hand", "{\"from\": \"anna\", \"amount\": 1}");
    char sql[256];
    account("anna", "1");
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    snprintf(sql, sizeof sql, PG("rollback prepared %s", "xa rollback %s"), world_name(&b));
    world_await_detach();
    world_exec("%s", sql);
    for (int again = 0; again < 2; again++) {
        const struct got *got = world_call(SM_OP_CONFIRM, &b);
        assert_int_equal(got->outcome, SM_OUTCOME_SUCCESS);
        assert_int_equal(got->heuristic, DATABASES_ROLLED_BACK_BEFORE);
        assert_non_null(strstr(got->error, "rolled back the branch"));
    }
}

/* More tries than connections, all for one row: who holds it is finished all the same. */
static void waiting_tries_leave_a_connection(void **state)
{
    (void)state;
#define TRIES 6
    static const char *const xids[TRIES] = {"row-0", "row-1", "row-2", "row-3", "row-4", "row-5"};
    struct got got[TRIES];
    int left = TRIES;
    account("anna", "6");
    for (int i = 0; i < TRIES; i++) {
        struct branch b = debit(xids[i], "{\"from\": \"anna\", \"amount\": 1}");
        world_start(SM_OP_TRY, &b, 60000, &got[i]);
    }
    while (left > 0) {
        world_turn();
        for (int i = 0; i < TRIES; i++) {
            struct branch b = debit(xids[i], NULL);
            if (!got[i].done)
                continue;
            expect(&got[i], SM_OUTCOME_SUCCESS, "");
            expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
            got[i].done = false;
            left--;
        }
    }
    assert_string_equal(balance("anna"), "0.0000000000");
    nothing_is_prepared();
}

static long count_lock_waits(void)
{
    if (world_postgresql)
        return world_number("select count(*) from pg_locks where not granted");
    return strtol(world_run("show global status like 'Innodb_row_lock_current_waits'")->cell[1], NULL, 10);
}

/* A third branch holds up both until each has its first row. */
static void a_deadlock_is_called_again(void **state)
{
    (void)state;
#define ADD(id) "update account set balance = balance + 1 where id = '" id "'"
    struct branch b[2] = {{.xid = "dead-1", .branch = "x"}, {.xid = "dead-2", .branch = "x"}};
    struct got got[2];
    const struct branch gate = {.xid = "gate", .branch = "x", .statements = ADD("gate-0") ";" ADD("gate-1")};
    b[0].statements = ADD("anna") ";" ADD("gate-0") ";" ADD("rich");
    b[1].statements = ADD("rich") ";" ADD("gate-1") ";" ADD("anna");
    account("anna", "1");
    account("rich", "1");
    account("gate-0", "1");
    account("gate-1", "1");
    expect(world_call(SM_OP_TRY, &gate), SM_OUTCOME_SUCCESS, "");
    for (int i = 0; i < 2; i++)
        world_start(SM_OP_TRY, &b[i], 60000, &got[i]);
    while (count_lock_waits() < 2)
        guard_server_wait(&world_server);
    expect(world_finish(SM_OP_CANCEL, &gate), SM_OUTCOME_SUCCESS, "");
    int lost = world_wait(&got[0])->outcome == SM_OUTCOME_SUCCESS;
    expect(world_wait(&got[1 - lost]), SM_OUTCOME_SUCCESS, "");
    expect(world_wait(&got[lost]), SM_OUTCOME_ERROR, "eadlock");
    expect(world_call(SM_OP_CONFIRM, &b[1 - lost]), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_TRY, &b[lost]), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b[lost]), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(balance("anna"), "3.0000000000");
}

/* The connection of a try is cut: it is not prepared, and the next one has no trace of it. */
static void a_cut_connection_is_called_again(void **state)
{
    (void)state;
    struct branch b = debit("cut", "{\"from\": \"anna\", \"amount\": 1}");
    struct got got;
    account("anna", "1");
    b.statements = PG(TAKE ";select pg_sleep(30) as cut", TAKE ";select sleep(30) as cut");
    world_start(SM_OP_TRY, &b, 60000, &got);
    world_exec(PG("select pg_terminate_backend(%ld)", "kill %ld"), world_await_sleep("cut"));
    expect(world_wait(&got), SM_OUTCOME_ERROR, "");
    b.statements = TAKE;
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(balance("anna"), "0.0000000000");
}

/* Kill the server after so many steps of an operation; afterwards it is repeated until it
 * succeeds. */
static void through_crash(enum sm_op op, const struct branch *b, int steps)
{
    struct got got;
    world_start(op, b, 2 * PATIENCE_MS, &got);
    while (steps-- > 0 && !got.done)
        world_turn();
    world_crash();
    const int64_t end_ms = real_time_ms() + PATIENCE_MS;
    world_wait(&got);
    assert_true(real_time_ms() < end_ms); /* it is noticed, and not only the time limit */
    world_restart(NULL);
    for (int again = 0; got.outcome != SM_OUTCOME_SUCCESS || again == 0; again++) {
        assert_true(again < 100);
        got = *world_call(op, b);
    }
}

static void a_server_killed_at_any_step_changes_nothing_twice(void **state)
{
    (void)state;
    account("anna", "100");
    int left = 100;
    for (int steps = 0; steps < 8; steps += world_mysql ? 3 : 1) { /* that one takes seconds to start */
        char xid[2][32];
        for (int i = 0; i < 2; i++)
            snprintf(xid[i], sizeof xid[i], "crash-%d-%d", steps, i);
        struct branch commit = debit(xid[0], "{\"from\": \"anna\", \"amount\": 1}");
        struct branch rollback = debit(xid[1], "{\"from\": \"anna\", \"amount\": 1}");
        through_crash(SM_OP_TRY, &commit, steps);
        through_crash(SM_OP_CONFIRM, &commit, steps / 2);
        expect(world_call(SM_OP_TRY, &rollback), SM_OUTCOME_SUCCESS, "");
        through_crash(SM_OP_CANCEL, &rollback, steps / 2);
        world_crash();
        world_restart(NULL);
        nothing_is_prepared();
        char wanted[32];
        snprintf(wanted, sizeof wanted, "%d.0000000000", --left);
        assert_string_equal(balance("anna"), wanted);
    }
}

static void without_two_phase_commit_the_error_says_what_to_set(void **state)
{
    (void)state;
    struct branch b = debit("off", "{\"from\": \"anna\", \"amount\": 1}");
    only_for(world_postgresql, "PostgreSQL");
    world_crash();
    world_restart((const char *const[]){"-c", "max_prepared_transactions=0", NULL});
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_ERROR, "max_prepared_transactions");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_try_waits_for_the_decision),
        cmocka_unit_test(statements_are_prepared_once),
        cmocka_unit_test(a_late_try_is_refused),
        cmocka_unit_test(business_data_names_no_table_and_no_transaction),
        cmocka_unit_test(a_long_chinese_error_is_cut_between_characters),
        cmocka_unit_test(a_reused_session_is_like_a_new_one),
        cmocka_unit_test(sessions_keep_their_time_zone_and_have_no_interactive_limits),
        cmocka_unit_test(deferred_triggers_run_at_the_prepare),
        cmocka_unit_test(a_branch_belongs_to_the_role_of_the_resource),
        cmocka_unit_test(refusals_leave_nothing),
        cmocka_unit_test(errors_quote_no_encrypted_parameter),
        cmocka_unit_test(concurrent_ddl_is_no_refusal),
        cmocka_unit_test(a_constraint_at_the_end_refuses),
        cmocka_unit_test(some_statements_may_change_nothing),
        cmocka_unit_test(a_lock_is_waited_for_and_told),
        cmocka_unit_test(prepared_branches_outnumber_connections),
        cmocka_unit_test(a_branch_is_set_free_for_others),
        cmocka_unit_test(a_branch_rolled_back_by_hand_is_told),
        cmocka_unit_test(waiting_tries_leave_a_connection),
        cmocka_unit_test(a_deadlock_is_called_again),
        cmocka_unit_test(a_cut_connection_is_called_again),
        cmocka_unit_test(a_server_killed_at_any_step_changes_nothing_twice),
        cmocka_unit_test(without_two_phase_commit_the_error_says_what_to_set),
    };
    return cmocka_run_group_tests(tests, open_world, world_teardown);
}
