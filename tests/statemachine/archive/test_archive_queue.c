/* The archive's queue and cursor: nothing leaves the state before the archive has it. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "archive_case.h"
#include "statemachine/shared/sm.h"

static void shorten_retention(struct sm_harness *h)
{
    run_command(h, COMMAND_SETTINGS_PUT,
                "{'by':'a','reason':'r','retentionMs':60000,'auditRetentionMs':86400000}");
}

static void pass_time(struct sm_harness *h, int64_t ms)
{
    sm_advance(h, ms);
    fire_timers(h);
}

static uint32_t count_rows(struct sm_harness *h, uint32_t query, const char *list)
{
    assert_int_equal(sm_ask(h, query, "{}"), ASSENT_OK);
    return sm_count(h, list);
}

static void only_a_postgresql_resource_is_an_archive(void **state)
{
    struct sm_harness *h = *state;
    static const char mysql[] = "{'resource':'%s','kind':'mysql','address':'h:1','database':'d','user':'u'}";
    static const char *const schemas[] = {"", "A", "1a", "pg_x", "a b", "a;b", "归档"};
    run_command(h, COMMAND_RESOURCE_PUT, mysql, "my");
    assert_int_equal(try_command(h, COMMAND_ARCHIVE_PUT, "{'resource':'none'}"), ASSENT_NOT_FOUND);
    assert_int_equal(try_command(h, COMMAND_ARCHIVE_PUT, "{'resource':'my'}"), ASSENT_INVALID);
    for (size_t i = 0; i < sizeof schemas / sizeof schemas[0]; i++)
        assert_int_equal(try_command(h, COMMAND_ARCHIVE_PUT, "{'resource':'pg','schema':'%s'}", schemas[i]),
                         ASSENT_INVALID);
    assert_int_equal(try_command(h, COMMAND_ARCHIVE_REMOVE, "{}"), ASSENT_NOT_FOUND);
    assert_int_equal(sm_ask(h, QUERY_ARCHIVE, "{}"), ASSENT_OK);
    assert_false(sm_bool(h, "enabled"));
    run_command(h, COMMAND_ARCHIVE_PUT, "{'resource':'pg','schema':'h2'}");
    run_command(h, COMMAND_ARCHIVE_PUT, "{'resource':'pg','retentionDays':400}");
    assert_string_equal(sm_text(h, "schema"), "h2");
    assert_int_equal(sm_uint(h, "keepMs"), 60000);
    assert_int_equal(try_command(h, COMMAND_RESOURCE_REMOVE, "{'resource':'pg','force':true}"),
                     ASSENT_CONFLICT);
    assert_int_equal(try_command(h, COMMAND_RESOURCE_PUT, mysql, "pg"), ASSENT_CONFLICT);
    run_command(h, COMMAND_ARCHIVE_REMOVE, "{}");
    run_command(h, COMMAND_RESOURCE_REMOVE, "{'resource':'pg'}");
}

/* This program keeps 12 rows of events. */
static void an_outage_suspends_every_removal(void **state)
{
    struct sm_harness *h = *state;
    shorten_retention(h);
    enable_archive(h, 0);
    drain_queue(h);
    run_saga(h, "t");
    shorten_retention(h);
    for (int i = 0; i < 20; i++)
        run_command(h, COMMAND_TIMESTAMP_EVENT, "{'eventId':'e%d'}", i);
    run_command(h, COMMAND_ARCHIVE_ADVANCE, "{'error':'down'}");
    pass_time(h, 3 * DAY_MS);
    assert_string_equal(find_form(h, "t"), "whole");
    assert_int_equal(count_rows(h, QUERY_TIMESTAMP_EVENTS, "events"), 20);
    assert_int_equal(count_rows(h, QUERY_AUDIT, "acts"), 1); /* the archived ones have expired */
    assert_int_equal(sm_ask(h, QUERY_ARCHIVE, "{}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "backlog"), 22);
    assert_true(sm_uint(h, "lagMs") >= 3 * DAY_MS);
    assert_string_equal(sm_text(h, "lastError"), "down");

    drain_queue(h);
    assert_int_equal(load_archive(h).error.size, 0);
    assert_string_equal(find_row("txn t"), "COMMITTED");
    assert_string_equal(find_row("event e0"), "-");
    assert_string_equal(find_form(h, "t"), "gone");
    pass_time(h, 60000);
    assert_int_equal(count_rows(h, QUERY_AUDIT, "acts"), 0);
    for (int i = 0; i < 3; i++)
        run_command(h, COMMAND_TIMESTAMP_EVENT, "{}");
    assert_int_equal(count_rows(h, QUERY_TIMESTAMP_EVENTS, "events"), 12);
}

static void what_a_failover_loses_is_written_again(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 60000);
    drain_queue(h);
    const uint64_t before = model.position;
    run_saga(h, "t");
    drain_queue(h);
    lose_records(before);
    pass_time(h, 600000); /* time alone settles nothing */
    assert_string_equal(find_form(h, "t"), "whole");
    drain_queue(h);
    assert_string_equal(find_row("txn t"), "COMMITTED");
    assert_string_equal(find_form(h, "t"), "whole"); /* its second write has to last as well */
    pass_time(h, 60000);
    drain_queue(h);
    assert_string_equal(find_form(h, "t"), "shrunk");
    assert_int_equal(load_archive(h).missing, 0);
}

static void a_loss_of_settled_records_is_a_gap(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    drain_queue(h);
    const uint64_t before = model.position;
    run_saga(h, "lost");
    drain_queue(h);
    run_saga(h, "later");
    lose_records(before);
    drain_queue(h);
    assert_int_equal(load_archive(h).missing, 1);
    assert_string_equal(find_row("txn later"), "COMMITTED");
    assert_string_equal(find_row("audit archive_gap 3"), "-");
}

static void a_stale_report_is_refused(void **state)
{
    struct sm_harness *h = *state;
    static const char report[] = "{'stream':%" PRIu64 ",'first':%" PRIu64 ",'end':%" PRIu64 ",'position':99}";
    enable_archive(h, 0);
    drain_queue(h);
    run_saga(h, "t");
    const struct sm_archive a = load_archive(h);
    assert_int_equal(try_command(h, COMMAND_ARCHIVE_ADVANCE, report, a.stream, a.written - 1, a.next),
                     ASSENT_CONFLICT);
    assert_int_equal(try_command(h, COMMAND_ARCHIVE_ADVANCE, report, a.stream, a.written, a.next + 1),
                     ASSENT_CONFLICT);
    run_command(h, COMMAND_FEATURE_LEVEL,
                "{'level':10,'draw':77,'cluster':8,'incarnation':2}"); /* a restore */
    assert_int_equal(try_command(h, COMMAND_ARCHIVE_ADVANCE, report, a.stream, a.written, a.next),
                     ASSENT_CONFLICT);
    const struct sm_archive restored = load_archive(h);
    assert_int_equal(restored.previous_stream, a.stream);
    assert_int_equal(restored.owner, a.owner);
    assert_string_equal(find_form(h, "t"), "whole");
}

static void the_backfill_queues_everything_once(void **state)
{
    struct sm_harness *h = *state;
    char xid[32];
    shorten_retention(h);
    for (int i = 0; i < 1100; i++) {
        snprintf(xid, sizeof xid, "t%d", i);
        run_saga(h, xid);
    }
    run_command(h, COMMAND_TIMESTAMP_EVENT, "{'eventId':'old','data':{}}");
    run_command(h, COMMAND_TXN_BEGIN, "{'xid':'open','timeoutMs':0}");
    enable_archive(h, 0);
    run_saga(h, "z");
    run_command(h, COMMAND_TIMESTAMP_EVENT, "{'eventId':'new'}");
    write_batch(h, 1, true);
    assert_true(load_archive(h).backfilling);
    pass_time(h, 2 * DAY_MS);
    sm_reincarnate(h);
    drain_queue(h);
    assert_int_equal(load_archive(h).next, 1101 + 2 + 3); /* sagas, events, audit rows */
    assert_int_equal(model.n, 2 * 1101 + 2 + 3);
    assert_string_equal(find_form(h, "t999"), "gone");
    assert_string_equal(find_form(h, "open"), "whole");
}

static void disabling_shrinks_nothing_more(void **state)
{
    struct sm_harness *h = *state;
    shorten_retention(h);
    enable_archive(h, 0);
    run_saga(h, "expired");
    pass_time(h, DAY_MS / 2);
    run_saga(h, "t");
    run_command(h, COMMAND_ARCHIVE_REMOVE, "{}");
    assert_int_equal(sm_uint(h, "backlog"), 2);
    fire_timers(h);
    assert_string_equal(find_form(h, "expired"), "gone");
    assert_string_equal(find_form(h, "t"), "whole");
    enable_archive(h, 0);
    assert_int_equal(load_archive(h).previous_stream, 0);
    drain_queue(h);
    assert_string_equal(find_row("txn t"), "COMMITTED");
    assert_string_equal(find_form(h, "t"), "shrunk");
}

/* Leaders fail in mid-batch, the archive loses what is not settled, and retention is short. */
static void any_order_of_faults_archives_everything(void **state)
{
    struct sm_harness *h = *state;
    char name[32];
    uint32_t sagas = 0;
    uint64_t random = 28;
    shorten_retention(h);
    enable_archive(h, 5000);
    for (int i = 0; i < 3000; i++) {
        random = random * 6364136223846793005U + 1442695040888963407U;
        const uint64_t draw = random >> 33, settled = load_archive(h).settled;
        if (draw % 8 < 3) {
            snprintf(name, sizeof name, "t%u", sagas++);
            run_saga(h, name);
        } else if (draw % 8 < 6) {
            write_batch(h, draw / 8 % 6000, draw % 8 != 3);
        } else if (draw % 8 == 6) {
            pass_time(h, draw / 8 % 20 == 0 ? 100000 : 2000);
        } else if (draw / 8 % 4 == 0) {
            lose_records(settled + draw / 32 % (model.position - settled + 1));
        }
    }
    drain_queue(h);
    assert_int_equal(model.missing, 0);
    for (uint32_t i = 0; i < sagas; i++) {
        snprintf(name, sizeof name, "txn t%u", i);
        assert_string_equal(find_row(name), "COMMITTED");
    }
    pass_time(h, 2 * DAY_MS);
    drain_queue(h);
    pass_time(h, 100 * DAY_MS);
    static const enum store_table tables[] = {STORE_TXNS, STORE_BRANCHES, STORE_TXN_INDEX, STORE_TIMERS};
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++)
        if (store_count(sm_read(h->sm), tables[i]) > 0)
            fail_msg("table %d is not empty", tables[i]);
    assert_int_equal(store_count(sm_read(h->sm), STORE_AUDIT), 1); /* the head of the hash chain */
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_archive, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        CASE(only_a_postgresql_resource_is_an_archive),
        CASE(an_outage_suspends_every_removal),
        CASE(what_a_failover_loses_is_written_again),
        CASE(a_loss_of_settled_records_is_a_gap),
        CASE(a_stale_report_is_refused),
        CASE(the_backfill_queues_everything_once),
        CASE(disabling_shrinks_nothing_more),
        CASE(any_order_of_faults_archives_everything),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
