/* Branches in AT mode as the coordinator calls them, against a real server. */
#include "databases_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/databases/prune.h"
#include "world_at.h"

#define TAKE "update account set balance = balance - :amount where id = 'anna' and balance >= :amount"

static struct branch debit(const char *xid)
{
    return (struct branch){
        .xid = xid, .branch = "debit", .payload = "{\"amount\": 1.5}", .statements = TAKE, .at = true};
}

static void expect(const struct got *got, enum sm_outcome outcome, const char *error)
{
    if (got->outcome != outcome || strstr(got->error, error) == NULL || (*error == 0 && got->error[0] != 0))
        fail_msg("outcome %d: %s", got->outcome, got->error);
}

static void balance_is(const char *wanted)
{
    const struct got *got = world_run("select balance from account where id = 'anna'");
    assert_string_equal(got->cell[0], wanted);
}

static void without_installation_the_try_says_so(void **state)
{
    (void)state;
    struct branch b = debit("absent");
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_FAILURE, "not installed");
    expect(world_call(SM_OP_CANCEL, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_ERROR, "not installed");
}

static void install(void **state)
{
    (void)state;
    world_enrol("account");
}

static void a_try_commits_at_once_and_can_be_taken_back(void **state)
{
    (void)state;
    struct branch commit = debit("at-1"), rollback = debit("at-2");
    for (int again = 0; again < 2; again++)
        expect(world_call(SM_OP_TRY, &commit), SM_OUTCOME_SUCCESS, "");
    balance_is("8.50");
    expect(world_call(SM_OP_TRY, &rollback), SM_OUTCOME_ERROR, "at-1");
    for (int again = 0; again < 2; again++)
        expect(world_call(SM_OP_CONFIRM, &commit), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_TRY, &rollback), SM_OUTCOME_SUCCESS, "");
    balance_is("7.00");
    for (int again = 0; again < 2; again++)
        expect(world_call(SM_OP_CANCEL, &rollback), SM_OUTCOME_SUCCESS, "");
    balance_is("8.50");
    expect(world_call(SM_OP_TRY, &rollback), SM_OUTCOME_FAILURE, "rolled back before");
}

static void a_refused_try_leaves_nothing(void **state)
{
    (void)state;
    struct branch b = debit("at-refused");
    b.payload = "{\"amount\": 1000}";
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_FAILURE, "changes no row");
    expect(world_call(SM_OP_CANCEL, &b), SM_OUTCOME_SUCCESS, "");
    balance_is("8.50");
}

static void what_ended_otherwise_is_told(void **state)
{
    (void)state;
    struct branch cleared = debit("at-cleared"), never = debit("at-never");
    expect(world_call(SM_OP_TRY, &cleared), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &cleared), SM_OUTCOME_SUCCESS, "");
    const struct got *got = world_call(SM_OP_CANCEL, &cleared);
    expect(got, SM_OUTCOME_SUCCESS, "cannot be restored");
    assert_int_equal(got->heuristic, DATABASES_COMMITTED_BEFORE);
    got = world_call(SM_OP_CONFIRM, &never);
    expect(got, SM_OUTCOME_SUCCESS, "never committed");
    assert_int_equal(got->heuristic, DATABASES_ROLLED_BACK_BEFORE);
}

/* Branches that have each changed a row of their own. */
#define MANY 12
static struct many {
    char xid[32], payload[96];
    struct branch b;
    struct got got;
} many[MANY];

static void many_begin(const char *name)
{
    for (int i = 0; i < MANY; i++) {
        struct many *m = &many[i];
        snprintf(m->xid, sizeof m->xid, "%s-%d", name, i);
        snprintf(m->payload, sizeof m->payload, "{\"id\": \"%s-%d\"}", name, i);
        m->b = (struct branch){.xid = m->xid, .branch = "debit", .payload = m->payload, .at = true};
        m->b.statements = "insert into account values (:id, 1)";
        expect(world_call(SM_OP_TRY, &m->b), SM_OUTCOME_SUCCESS, "");
    }
}

static long held(const char *name)
{
    char sql[160];
    snprintf(sql, sizeof sql, "select count(*) from %s xid like '%%:%s-%%'",
             world_mysql
                 ? "assent_at_undo where"
                 : PG("assent_at.lock where seq is not null and", "assent_at_lock where seq is not null and"),
             name);
    return world_number(sql);
}

/* Those that come while one is cleared share a statement, and so the time that it writes. */
static void many_are_cleared_by_few_statements(void **state)
{
    (void)state;
    char sql[160];
    many_begin("many");
    assert_int_equal(held("many"), MANY);
    for (int i = 0; i < MANY; i++)
        world_start(SM_OP_CONFIRM, &many[i].b, 20000, &many[i].got);
    for (int i = 0; i < MANY; i++)
        expect(world_wait(&many[i].got), SM_OUTCOME_SUCCESS, "");
    assert_int_equal(held("many"), 0);
    snprintf(sql, sizeof sql, "select count(distinct update_time) from %s where xid like '%%:many-%%'",
             PG("assent_at.branch", "assent_at_branch"));
    assert_in_range(world_number(sql), 1, 3);
}

/* Somebody else has locked what one of them needs. */
static void one_that_waits_holds_up_no_other(void **state)
{
    (void)state;
    char sql[320];
    struct got slow = {.done = false};
    many_begin("slow");
    snprintf(sql, sizeof sql,
             "%sselect state from %s where xid = 'assent:%012llx:slow-5' and branch = 'debit' for update; %s",
             PG("", "start transaction; "), PG("assent_at.branch", "assent_at_branch"), WORLD_TAG + 0ull,
             WORLD_SLEEP("slow"));
    const struct assent_bytes text = bytes_of(sql);
    databases_run(world_db, bytes_of("bank"), &text, 1, NULL, 0, 1, 60000, on_got, &slow);
    const long session = world_await_sleep("slow");
    for (int i = 0; i < MANY; i++)
        world_start(SM_OP_CONFIRM, &many[i].b, 20000, &many[i].got);
    for (int i = 0; i < MANY; i++)
        if (i != 5)
            expect(world_wait(&many[i].got), SM_OUTCOME_SUCCESS, "");
    assert_false(slow.done);
    assert_int_equal(held("slow"), 1);
    expect(world_wait(&many[5].got), SM_OUTCOME_ERROR, "ock");
    world_interrupt(session);
    world_wait(&slow);
    world_await_detach();
    expect(world_call(SM_OP_CONFIRM, &many[5].b), SM_OUTCOME_SUCCESS, "");
    assert_int_equal(held("slow"), 0);
}

/* Who waits for somebody else's statement is given back when that one is dropped. */
static void dropping_one_leaves_the_others(void **state)
{
    (void)state;
    struct databases_request *r[MANY];
    many_begin("drop");
    for (int turns = 0; turns < 3; turns++) {
        for (int i = 0; i < MANY; i++)
            r[i] = world_start(SM_OP_CONFIRM, &many[i].b, 20000, &many[i].got);
        for (int i = 0; i < turns; i++)
            world_turn();
        for (int i = 0; i < MANY; i += 3)
            if (!many[i].got.done)
                databases_drop(r[i]);
        for (int i = 0; i < MANY; i++)
            if (i % 3 != 0)
                expect(world_wait(&many[i].got), SM_OUTCOME_SUCCESS, "");
    }
    for (int i = 0; i < MANY; i++)
        world_start(SM_OP_CONFIRM, &many[i].b, 20000, &many[i].got);
    world_reopen();
    for (int i = 0; i < MANY; i++)
        expect(world_call(SM_OP_CONFIRM, &many[i].b), SM_OUTCOME_SUCCESS, "");
    assert_int_equal(held("drop"), 0);
}

static void conflicts_quote_no_encrypted_key(void **state)
{
    (void)state;
    struct branch holder = {"key-1", "debit", "{\"id\": \"DE02 of 12\"}",
                            "update account set balance = 2 where id = :id", .at = true};
    struct branch second = holder;
    second.xid = "key-2";
    second.statements = "update account set balance = 3 where id = :id";
    world_exec("insert into account values ('DE02 of 12', 1)");
    expect(world_call(SM_OP_TRY, &holder), SM_OUTCOME_SUCCESS, "");
    for (int redacts = 1; redacts >= 0; redacts--) {
        world_redacts = redacts;
        world_reopen();
        const struct got *got = world_call(SM_OP_TRY, &second);
        expect(got, SM_OUTCOME_ERROR, "account is held by the global transaction");
        assert_int_equal(strstr(got->error, "DE02") == NULL && strstr(got->error, " of 12") == NULL, redacts);
    }
    expect(world_call(SM_OP_CANCEL, &holder), SM_OUTCOME_SUCCESS, "");
}

/* As in a copy made by mysqldump without --routines.  test_at_upgrade.c covers the other servers. */
static void a_rollback_installs_missing_routines(void **state)
{
    (void)state;
    struct branch b = debit("at-copied");
    struct got got;
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    if (world_mysql)
        world_exec("drop procedure assent_at_restore_exactly");
    world_start(SM_OP_CANCEL, &b, 200000, &got);
    expect(world_wait(&got), SM_OUTCOME_SUCCESS, "");
    balance_is("7.00");
}

/* The last one catches the server's refusal, and so returns without its work. */
static void a_procedure_may_not_end_the_transaction(void **state)
{
    (void)state;
    static const char *const calls[] = {"?call ends()", "?call hides()"};
#define DEBIT "update account set balance = balance - 1 where id = 'anna';"
    world_exec("%s", PG("create procedure ends() language plpgsql as $$ begin commit; " DEBIT " end $$",
                        "create procedure ends() begin start transaction; " DEBIT " commit; end"));
    world_exec("%s", PG("create procedure plain() language plpgsql as $$ begin " DEBIT " end $$",
                        "create procedure plain() begin " DEBIT " end"));
    if (!world_postgresql)
        world_exec("create procedure hides() begin declare exit handler for sqlexception begin end; "
                   "start transaction; " DEBIT " commit; end");
    for (int at = 0; at < 2; at++) {
        struct branch b = {.xid = "procedure", .branch = "debit", .at = at};
        for (int i = 0; i < (world_postgresql ? 2 : 4); i++) { /* a repetition finds no guard row */
            b.statements = calls[i / 2];
            expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_FAILURE, "may not begin or end a transaction");
        }
        b.statements = "?call plain()";
        expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
        balance_is(at ? "6.00" : "7.00");
        assert_int_equal(world_finish(SM_OP_CANCEL, &b)->outcome, SM_OUTCOME_SUCCESS);
        balance_is("7.00");
    }
}

static void a_try_that_cannot_be_rolled_back_is_refused(void **state)
{
    (void)state;
    struct branch b = {.xid = "unrecorded", .branch = "debit", .at = true};
    struct branch sibling = {.xid = "unrecorded",
                             .branch = "sibling",
                             .at = true,
                             .statements = "insert into account values ('s', 1)"};
    world_exec("create table fee (id int primary key, v int)");
    world_exec("insert into fee values (1, 1)");
    expect(world_call(SM_OP_TRY, &sibling), SM_OUTCOME_SUCCESS, "");
    b.statements = "?update fee set v = 2";
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_FAILURE, "assentctl at enrol");

    world_enrol_table("fee");
    world_exec("create table copy (id int primary key, v int); insert into copy select * from fee; "
               "alter table fee rename to former; alter table copy rename to fee");
    b.statements = "update account set balance = 0 where id = 'anna';update fee set v = 2";
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_FAILURE,
           PG("fee, which has no triggers", "fee has lost its triggers"));
    assert_int_equal(world_number("select v from fee"), 1);
    balance_is("7.00");
    world_enrol_table("fee");

    expect(world_call(SM_OP_CONFIRM, &sibling), SM_OUTCOME_SUCCESS, ""); /* it leaves writes in the session */
    b.statements = "?update account set balance = 0 where id = 'nobody';?select id from account group by "
                   "balance + 1, id";
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
}

static void a_write_beside_recorded_ones_flags_only_a_rollback(void **state)
{
    (void)state;
    struct branch commit = {.xid = "logged-1", .branch = "debit", .at = true};
    commit.statements =
        "update account set balance = balance + 1 where id = 's';insert into attempt values (1)";
    struct branch rollback = commit;
    rollback.xid = "logged-2";
    world_exec("create table attempt (n int)");
    expect(world_call(SM_OP_TRY, &commit), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &commit), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_TRY, &rollback), SM_OUTCOME_SUCCESS, "");
    for (int again = 0; again < 2; again++) {
        const struct got *got = world_call(SM_OP_CANCEL, &rollback);
        expect(got, SM_OUTCOME_SUCCESS, "assent:no-rollback");
        assert_int_equal(got->heuristic, DATABASES_WITHOUT_TRACE);
    }
    assert_int_equal(world_number("select count(*) from account where id = 's' and balance = 2"), 1);
    assert_int_equal(world_number("select count(*) from attempt"), 2);
}

static void one_transaction_of_a_deadlock_gives_up(void **state)
{
    (void)state;
    static const char *const sql[] = {"update account set balance = 2 where id = 'many-0'",
                                      "update account set balance = 2 where id = 'many-1'"};
    struct branch first[2], second[2];
    for (int i = 0; i < 2; i++) {
        first[i] = (struct branch){i == 0 ? "east" : "west", "debit", .statements = sql[i], .at = true};
        second[i] = (struct branch){first[i].xid, "credit", .statements = sql[1 - i], .at = true};
        expect(world_call(SM_OP_TRY, &first[i]), SM_OUTCOME_SUCCESS, "");
    }
    for (int again = 0; again < 2; again++)
        expect(world_call(SM_OP_TRY, &second[0]), SM_OUTCOME_ERROR, "is held");
    expect(world_call(SM_OP_TRY, &second[1]), SM_OUTCOME_FAILURE, "deadlock between global transactions");
    expect(world_call(SM_OP_TRY, &second[0]), SM_OUTCOME_ERROR, "is held");
    expect(world_call(SM_OP_CANCEL, &first[1]), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_TRY, &second[0]), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CANCEL, &first[0]), SM_OUTCOME_SUCCESS, "");
}

static const struct got *prune(const struct prune_order *order)
{
    static struct got got;
    got.done = false;
    prune_resource(world_db, bytes_of("bank"), order, 600000, on_got, &got);
    expect(world_wait(&got), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(got.cell[PRUNE_CURSOR], "(null)");
    return &got;
}

/* The rows with the branch "kept" stay, and those with "other" unless the table is ours alone. */
static void pruning_deletes_only_expired_rows_of_this_cluster(void **state)
{
    (void)state;
    struct prune_order order = {.age_s = 30 * 86400, .tag = WORLD_TAG, .draw = 0xabcdef0000000021};
    const char *at_table = PG("assent_at.branch", "assent_at_branch");
    struct branch open = debit("pruned-open"), prepared = debit("abcdef00000000210000000000000000");
    prepared.at = false;
    prepared.statements = "update fee set v = 3";
    expect(world_call(SM_OP_TRY, &open), SM_OUTCOME_SUCCESS, "");
    world_exec("delete from assent_branch");
    world_exec(
        "insert into assent_branch (xid, branch, state, token) select 'abcdef00000000210000000000000001', "
        "concat('b', n), 1, 0 "
        "from (with recursive c (n) as (select 1 union all select n + 1 from c where n < 450) select "
        "n from c) c");
    world_exec("insert into assent_branch (xid, branch, state, token) values "
               "('it''s \xe8\x8c\xb6\x1f"
               "0001100000000007', 'ours', 4, 0), ('order\x1f"
               "0001200000000007', 'other', 2, 0), "
               "('order', 'other', 2, 1), ('abcdef00000000210000000000000002', 'kept', -1, 0), "
               "('shop@abcdef00000000210000000000000004', 'ours', 2, 1), "
               "('abcdef00000000210000000000000004\x1f@0123456789abcdef', 'ours', 5, 1), "
               "('ship-abcdef00000000210000000000000004', 'other', 2, 1), "
               "('abcdef00000000210000000000000004-ship', 'other', 2, 1), "
               "('abcdef00000000210000000000000004\x1f"
               "0001200000000007', 'other', 2, 1)");
    world_exec("insert into assent_branch (xid, branch, state, token) values "
               "('declared', 'consumer:a', 1, 86400), ('longer', 'consumer:a', 1, 3000000), "
               "('abcdef00000000210000000000000005', 'consumer:a', 1, 0)");
    world_exec("insert into %s (xid, branch, state, token) values ('assent:000000000001:x', 'kept', 2, 0)",
               at_table);
    for (int i = 0; i < 2; i++)
        world_exec("update %s set create_time = now() - interval '31' day",
                   i == 0 ? "assent_branch" : at_table);
    world_exec("update assent_branch set update_time = create_time; update %s set update_time = create_time",
               at_table);
    world_exec(
        "insert into assent_branch (xid, branch, state, token) values ('abcdef00000000210000000000000003', "
        "'kept', 2, 0)");
    expect(world_call(SM_OP_TRY, &prepared), SM_OUTCOME_SUCCESS, ""); /* its row is locked */

    assert_true(strtol(prune(&order)->cell[PRUNE_DELETED], NULL, 10) > 451);
    assert_int_equal(world_number("select count(*) from assent_branch"), 9);
    assert_int_equal(world_number("select count(*) from assent_branch where xid = 'declared'"), 0);
    order.exclusive = true;
    assert_string_equal(prune(&order)->cell[PRUNE_DELETED], "6");
    assert_int_equal(world_number("select count(*) from assent_branch where xid = 'longer'"), 1);
    assert_int_equal(world_number("select count(*) from assent_branch where branch = 'kept'"), 2);
    order.after = bytes_of("a..");
    assert_string_equal(prune(&order)->cell[PRUNE_EXAMINED], "2");
    assert_false(prune_is_cursor(bytes_of("g.00'.")) || prune_is_cursor(bytes_of("x..")) ||
                 prune_is_cursor(bytes_of("g.0.")));

    struct got listed = {.done = false};
    databases_scan_all(world_db, bytes_of("bank"), 10, 20000, on_got, &listed);
    assert_int_equal(world_wait(&listed)->rows, 2);
    assert_string_equal(listed.cell[4], "XA");
    assert_non_null(strstr(listed.cell[5], "pruned-open:debit"));
    assert_string_equal(listed.cell[9], "AT");
    assert_int_equal(world_finish(SM_OP_CANCEL, &prepared)->outcome, SM_OUTCOME_SUCCESS);
    expect(world_call(SM_OP_CANCEL, &open), SM_OUTCOME_SUCCESS, "");
    balance_is("7.00");
}

/* The trigger takes longer than the first attempt may, and longer than the account's own limit. */
static void a_slow_rollback_ends(void **state)
{
    (void)state;
    struct branch b = debit("at-slow");
    struct got got;
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    if (world_postgresql)
        world_exec("create function dawdle() returns trigger language plpgsql as "
                   "'begin perform pg_sleep(1.2); return null; end'");
    world_exec("create trigger dawdle after update on account for each row %s",
               PG("execute function dawdle()", "do sleep(1.2)"));
    world_exec(
        "%s", PG("alter role current_user set statement_timeout = 1000",
                 world_mysql ? "set global max_execution_time = 1000" : "set global max_statement_time = 1"));
    world_reopen();
    b.attempt = 10;
    world_start(SM_OP_CANCEL, &b, 100, &got);
    expect(world_wait(&got), SM_OUTCOME_SUCCESS, "");
    balance_is("7.00");
}

static int open_world(void **state)
{
    (void)state;
    world_open(TEST_KIND);
    world_exec("create table account (id varchar(20) primary key, balance decimal(10, 2) not null)");
    world_exec("insert into account values ('anna', 10)");
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_installation_the_try_says_so),
        cmocka_unit_test(install),
        cmocka_unit_test(a_try_commits_at_once_and_can_be_taken_back),
        cmocka_unit_test(a_refused_try_leaves_nothing),
        cmocka_unit_test(what_ended_otherwise_is_told),
        cmocka_unit_test(many_are_cleared_by_few_statements),
        cmocka_unit_test(one_that_waits_holds_up_no_other),
        cmocka_unit_test(dropping_one_leaves_the_others),
        cmocka_unit_test(conflicts_quote_no_encrypted_key),
        cmocka_unit_test(a_rollback_installs_missing_routines),
        cmocka_unit_test(a_procedure_may_not_end_the_transaction),
        cmocka_unit_test(a_try_that_cannot_be_rolled_back_is_refused),
        cmocka_unit_test(a_write_beside_recorded_ones_flags_only_a_rollback),
        cmocka_unit_test(one_transaction_of_a_deadlock_gives_up),
        cmocka_unit_test(pruning_deletes_only_expired_rows_of_this_cluster),
        cmocka_unit_test(a_slow_rollback_ends),
    };
    return cmocka_run_group_tests(tests, open_world, world_teardown);
}
