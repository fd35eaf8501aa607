/* The types and values of the parameters of a try's statements, against a real server. */
#include "try_world.h"

#include <stdlib.h>

#include "skip.h"

static void a_migration_changes_the_types_of_parameters(void **state)
{
    (void)state;
    only_for(world_postgresql, "PostgreSQL");
    const uint32_t pool = world_resource.pool;
    world_resource.pool = 1;
    world_resource.revision++;
    world_exec("create table prices (id text, price real); create table codes (code int, made timestamptz)");
    for (int i = 0; i < 3; i++) {
        char xid[32];
        snprintf(xid, sizeof xid, "migrated-%d", i);
        /* In the same session, whose statements keep their names. */
        struct branch b = {
            xid, "debit", "{\"price\": 1234567.89, \"code\": \"01234\"}",
            i == 1
                ? "alter table prices alter price type numeric(12, 2);alter table codes alter code type text"
                : "insert into prices values ('x', :price);insert into codes values (:code);"
                  "insert into codes values (null, 'now')",
            .at = false};
        expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
        expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    }
    assert_int_equal(world_number("select count(*) from prices where price = 1234567.89"), 1);
    assert_int_equal(world_number("select count(*) from codes where code = '01234'"), 1);
    assert_int_equal(world_number("select count(distinct made) from codes"), 2);
    world_resource.pool = pool;
    world_resource.revision++;
}

static void parameters_and_procedures_follow_the_same_rules_everywhere(void **state)
{
    (void)state;
    static const struct {
        const char *statements, *payload, *error;
    } rows[] = {
        {TAKE " and :amount <= :limit", "\"amount\": 1000, \"limit\": 200", "statement 1: it changes no row"},
        {TAKE " and :amount <= :limit", "\"amount\": 9, \"limit\": 200.5", ""},
        {TAKE " and :amount <= (:limit)", "\"amount\": 1000, \"limit\": 200",
         "statement 1: it changes no row"},
        {TAKE " and :amount <= coalesce(:limit, :limit)", "\"amount\": 1000, \"limit\": 200",
         "statement 1: "},
        {TAKE " and :amount between :low and :high", "\"amount\": 9, \"low\": 2, \"high\": 10", ""},
        {TAKE " and :a < :b", "\"amount\": 1, \"a\": \"x\", \"b\": \"y\"", ""},
        {"call take(:from, :amount)", "\"amount\": 1", ""},
        {"?call take(:from, :amount)", "\"amount\": 9000", ""},
        {"call take(:from, 1);call take(:from, :amount)", "\"amount\": 9000",
         "statement 2: it changes no row"},
        {"call take(:from, 1);selekt 1", "\"amount\": 1", "statement 2: "},
    };
    account("limit", "5000");
    world_exec("create procedure take(who varchar(20), n int) %supdate account set balance = balance - n "
               "where id = who and balance >= n%s",
               PG("language sql as $$", ""), PG("$$", ""));
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char xid[32], payload[128];
        snprintf(xid, sizeof xid, "rule-%zu", i);
        snprintf(payload, sizeof payload, "{\"from\": \"limit\", %s}", rows[i].payload);
        struct branch b = {xid, "debit", payload, rows[i].statements, .at = false};
        expect(world_call(SM_OP_TRY, &b), rows[i].error[0] == 0 ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE,
               rows[i].error);
        if (rows[i].error[0] == 0)
            expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    }
    assert_string_equal(balance("limit"), "4980.0000000000");
}

static void numbers_are_compared_as_numbers_in_any_expression(void **state)
{
    (void)state;
    /* Each holds for 9, 10 and 11, and for the same as texts it does not. */
    static const char *const conditions[] = {
        "(:a) <= :b",
        "coalesce(:a, :none) < coalesce(:b, :c)",
        "greatest(:a, :b) = :b",
        "(:b) between :a and :c",
        "(:a, :c) < (:b, :c)",
        "case when price = 0 then :a else :c end < :b",
        "exists (select 1 from (select :a as a, :b as b, :c as c) p where a < b and b < c)",
        "(:a) < :b and code = :c and (:a) < :c and (:x) < :y",
    };
    world_exec("create table compared (code varchar(20), note text, price int)");
    world_exec("insert into compared values ('11', '', 0)");
    for (size_t i = 0; i < 3 * (sizeof conditions / sizeof conditions[0]); i++) {
        const bool holds = i % 3 != 2; /* the second and third try find the types known */
        char xid[32], sql[256], payload[128];
        snprintf(xid, sizeof xid, "compared-%zu", i);
        snprintf(sql, sizeof sql, "select 1;update compared set note = :n where code = :c and %s;select 2",
                 conditions[i / 3]);
        snprintf(
            payload, sizeof payload,
            "{\"a\": %d, \"b\": 10, \"c\": 11, \"n\": %zu.50, \"none\": null, \"x\": \"10\", \"y\": \"9\"}",
            holds ? 9 : 100, i);
        struct branch b = {xid, "debit", payload, sql, .at = false};
        expect(world_call(SM_OP_TRY, &b), holds ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE,
               holds ? "" : "statement 2: it changes no row");
        if (!holds)
            continue;
        expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
        snprintf(sql, sizeof sql, "select count(*) from compared where note = '%zu.50'", i);
        assert_int_equal(world_number(sql), 1);
    }
}

static void the_types_of_parameters_are_found_within_the_branch(void **state)
{
    (void)state;
    only_for(world_postgresql, "PostgreSQL");
    static const struct {
        const char *statements, *payload, *error;
    } rows[] = {
        {"?set local search_path = tenant;insert into limits select :a where (:a) < :b;"
         "call expect(greatest(:a, :b) = :b)",
         "{\"a\": 9, \"b\": 10}", "statement 3: procedure expect"},
        {"?set local search_path = tenant;insert into limits select :a where (:a) < :b;"
         "?call public.expect(greatest(:a, :b) = :b)",
         "{\"a\": 9, \"b\": 10}", ""},
        {"select where false;select where (:a) > :b", "{\"a\": 10, \"b\": 9}",
         "statement 1: it changes no row"},
        /* A text stays a text, also in a statement that has had numbers. */
        {"select where (:a) < :b", "{\"a\": 9, \"b\": 10}", ""},
        {"select where (:a) < :b", "{\"a\": 9, \"b\": \"x\"}", ""},
        {"select where :a in (:b, :c)", "{\"a\": 9, \"b\": 9, \"c\": \"x\"}", ""},
        {"select where :a || :b = '910' and length(:b) = 2 and (:b)::text < (:a)::text",
         "{\"a\": 9, \"b\": 10}", ""},
        {"select where case when false then :a else '007' end = '007' and :b || '' = '10'",
         "{\"a\": 9, \"b\": 10}", ""},
    };
    world_exec("create schema tenant");
    world_exec("create table tenant.limits (n text)");
    world_exec("grant usage on schema tenant to public");
    world_exec("grant all on tenant.limits to public");
    world_exec("create procedure expect(holds boolean) language plpgsql as $$begin assert holds; end$$");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char xid[32];
        snprintf(xid, sizeof xid, "typed-%zu", i);
        struct branch b = {xid, "debit", rows[i].payload, rows[i].statements, .at = false};
        expect(world_call(SM_OP_TRY, &b), rows[i].error[0] == 0 ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE,
               rows[i].error);
        if (rows[i].error[0] == 0)
            expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    }
    nothing_is_prepared();
}

static void numbers_keep_every_digit(void **state)
{
    (void)state;
    struct branch b = debit("digits", "{\"from\": \"rich\", \"amount\": 9007199254740993.0000000001}");
    account("rich", "12345678901234567890.0123456789");
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
    assert_string_equal(balance("rich"), "12336671701979826897.0123456788");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_migration_changes_the_types_of_parameters),
        cmocka_unit_test(parameters_and_procedures_follow_the_same_rules_everywhere),
        cmocka_unit_test(numbers_are_compared_as_numbers_in_any_expression),
        cmocka_unit_test(the_types_of_parameters_are_found_within_the_branch),
        cmocka_unit_test(numbers_keep_every_digit),
    };
    return cmocka_run_group_tests(tests, open_world, world_teardown);
}
