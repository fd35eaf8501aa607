/* The work of a request, counted in rows and large values read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"
#include "statemachine/expansion.h"
#include "statemachine/shared/sm.h"
#include "statemachine/store/cache.h"
#include "statemachine/waits.h"

#define PAYLOAD_BYTES 20000

static unsigned decompressions, rows_read;

/* The linker's --wrap dictates these names.  NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*) */
__typeof__(cache_get) __real_cache_get, __wrap_cache_get;

struct value *__wrap_cache_get(struct cache *cache, unsigned keyspace, struct assent_bytes key)
{
    decompressions += keyspace >= KEYSPACE_LARGE;
    return __real_cache_get(cache, keyspace, key);
}

__typeof__(store_get) __real_store_get, __wrap_store_get;

bool __wrap_store_get(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                      struct assent_bytes *value)
{
    rows_read++;
    return __real_store_get(txn, table, key, value);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*) */

__attribute__((format(printf, 3, 4))) static void run(struct sm_harness *h, uint32_t type, const char *format,
                                                      ...)
{
    static char args[ASSENT_PAYLOAD_BYTES_MAX];
    va_list list;
    va_start(list, format);
    vsnprintf(args, sizeof args, format, list);
    va_end(list);
    if (sm_run(h, type, args) != ASSENT_OK)
        fail_msg("%s", sm_detail(h));
}

static int setup(void **state)
{
    sm_harness_setup(state);
    run(*state, COMMAND_FEATURE_LEVEL, "{'level':%d,'draw':9,'cluster':8,'incarnation':1}", LEVEL_NEWEST);
    return 0;
}

/* A TCC transaction "t"; the path of each confirm URL is the branch's number in `digits` digits. */
static void begin_large(struct sm_harness *h, int branches, int digits)
{
    run(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    for (int i = 0; i < branches; i++)
        run(h, COMMAND_TXN_BRANCH,
            "{'xid':'t','branch':'b%02d','confirmUrl':'http://p/%0*d','cancelUrl':'http://p/"
            "x','payload':'%0*d'}",
            i, digits, i, PAYLOAD_BYTES, i);
    decompressions = 0;
}

static void only_a_call_decompresses_its_payload(void **state)
{
    struct sm_harness *h = *state;
    struct sm_work_cursor c = {.size = 0};
    struct sm_work work;
    uint32_t n = 0;
    begin_large(h, 40, 2);
    sm_work_begin(h->sm, &c);
    while (sm_work_of_branch(h->sm, &c, bytes_of("t"), n, &work)) /* the leader's check before a commit */
        n++;
    sm_work_end(h->sm, &c);
    assert_int_equal(n, 40);
    run(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    sm_work_begin(h->sm, &c);
    for (n = 0; sm_work_next(h->sm, &c, INT64_MAX, &work); n++) {
        char url[32];
        snprintf(url, sizeof url, "http://p/%02u", n);
        assert_false(sm_work_load_if_small(h->sm, &c, 4096, &work));
        assert_true(bytes_equal(work.url, bytes_of(url)));
        assert_int_equal(decompressions, n);
        sm_work_load(h->sm, &c, &work);
        assert_int_equal(work.payload.size, PAYLOAD_BYTES + 2);
        assert_memory_equal(work.payload.base + PAYLOAD_BYTES - 1, url + strlen("http://p/"), 2);
    }
    sm_work_end(h->sm, &c);
    assert_int_equal(n, 40);
    assert_int_equal(decompressions, 40);
}

/* The URLs end before, at and after the end of the prefix. */
static void urls_of_any_length_are_loaded(void **state)
{
    struct sm_harness *h = *state;
    for (int digits = STORE_PREFIX_BYTES - 60; digits < STORE_PREFIX_BYTES - 20; digits++) {
        struct sm_work_cursor c = {.size = 0};
        struct sm_work work;
        begin_large(h, 1, digits);
        run(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
        sm_work_begin(h->sm, &c);
        assert_true(sm_work_next(h->sm, &c, INT64_MAX, &work));
        assert_false(sm_work_load_if_small(h->sm, &c, 0, &work));
        assert_true(bytes_equal(work.url, bytes_of("http://p/x")));
        sm_work_end(h->sm, &c);
        run(h, COMMAND_TEST_WIPE, "{}");
    }
}

enum { MESSAGES = 18, SUBSCRIBERS = 16 };

/* Each has 8 MiB of branches, and is due in an hour. */
static void submit_large_messages(struct sm_harness *h)
{
    for (int i = 0; i < SUBSCRIBERS; i++)
        run(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://p/%d'}", i);
    for (int i = 0; i < MESSAGES; i++)
        run(h, COMMAND_MESSAGE_SUBMIT,
            "{'delayMs':3600000,'steps':[{'actionUrl':'topic://t','payload':'%0*d'}]}", 512 * 1024, i);
}

static bool yield_never(void *data, bool ends_entry)
{
    (void)data;
    (void)ends_entry;
    return false;
}

static bool yield_always(void *data, bool ends_entry)
{
    return !yield_never(data, ends_entry);
}

static void reopen(struct sm_harness *h)
{
    char err[256], dir[300];
    snprintf(dir, sizeof dir, "%s/state", h->dir);
    sm_close(h->sm, true);
    assert_int_equal(sm_open(&h->sm, &(struct sm_config){.dir = dir, .cluster_tag = 7}, err, sizeof err), 0);
}

/* Fills one log entry with messages to a topic of SUBSCRIBERS. */
static void make_entry(struct sm_harness *h, struct codec_writer *w, int payload_bytes,
                       struct sm_command *commands, uint32_t n)
{
    static char args[ASSENT_PAYLOAD_BYTES_MAX];
    for (int i = 0; i < SUBSCRIBERS; i++)
        run(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://p/%d'}", i);
    snprintf(args, sizeof args, "{'steps':[{'actionUrl':'topic://t','payload':'%0*d'}]}", payload_bytes, 0);
    codec_writer_init(w);
    const struct assent_bytes bytes = sm_encode(w, false, COMMAND_MESSAGE_SUBMIT, &h->session, args);
    for (uint32_t i = 0; i < n; i++)
        commands[i] =
            (struct sm_command){.index = h->index + 1, .slot = i, .time_us = h->now_us, .command = bytes};
}

static void an_entry_that_writes_much_is_applied_in_parts(void **state)
{
    struct sm_harness *h = *state;
    struct sm_command commands[4];
    struct codec_writer w;
    bool damaged;
    make_entry(h, &w, 600 * 1024, commands, 4);
    assert_in_range(sm_estimate_expansion(h->sm, commands[0].command), SUBSCRIBERS * 600 * 1024,
                    SUBSCRIBERS * 602 * 1024);
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(sm_apply_some(h->sm, commands + i, 4 - i, h->index + 1, yield_never, NULL), 1);
    assert_int_equal(sm_applied_index(h->sm), h->index);
    reopen(h); /* the files hold a part of the entry, which must not be applied twice */
    assert_int_equal(sm_applied_index(h->sm), 0);
    assert_non_null(sm_rebuild_reason(h->sm, &damaged));
    assert_false(damaged);
    codec_writer_close(&w);
}

static void a_small_part_of_an_entry_is_not_stored(void **state)
{
    struct sm_harness *h = *state;
    struct sm_command commands[2];
    struct codec_writer w;
    make_entry(h, &w, 10, commands, 2);
    reopen(h);
    const uint64_t digest = sm_digest(h->sm);
    assert_int_equal(sm_apply_some(h->sm, commands, 2, h->index + 1, yield_always, NULL), 1);
    assert_int_equal(sm_digest(h->sm), digest);
    reopen(h);
    assert_int_equal(sm_applied_index(h->sm), h->index);
    assert_int_equal(sm_digest(h->sm), digest);
    codec_writer_close(&w);
}

static void a_list_decompresses_nothing_and_its_pages_are_bounded_in_bytes(void **state)
{
    struct sm_harness *h = *state;
    char args[200];
    submit_large_messages(h);
    decompressions = 0;
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'nextAfterMs':60000}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "transactions"), 16);
    snprintf(args, sizeof args, "{'nextAfterMs':60000,'after':'%s'}", sm_text(h, "next"));
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, args), ASSENT_OK);
    assert_int_equal(sm_count(h, "transactions"), MESSAGES - 16);
    assert_string_equal(sm_text(h, "next"), "");
    assert_int_equal(decompressions, 0);
}

static void count_wait(void *data, const struct sm_wait *wait)
{
    (void)wait;
    ++*(uint32_t *)data;
}

/* All that `txn show` and the console ask about "t" besides the transaction itself, before and in a pause. */
static void examine_without_decompressing(struct sm_harness *h, const char *branch)
{
    char args[64];
    snprintf(args, sizeof args, "{'xid':'t','branch':'%s','action':'skip'}", branch);
    for (int i = 0; i < 2; i++) {
        uint32_t budget = 1000, waits = 0;
        decompressions = 0;
        sm_find_waits(h->sm, bytes_of("t"), h->now_us, &budget, count_wait, &waits);
        assert_true(waits > 0);
        assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS_MANY, "{'xids':['t']}"), ASSENT_OK);
        assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS, args), ASSENT_OK);
        assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS, "{'xid':'t'}"), ASSENT_OK);
        assert_true(sm_count(h, "actions") > 0);
        assert_int_equal(decompressions, 0);
        if (i == 0)
            run(h, COMMAND_TXN_ACT, "{'xid':'t','act':'pause','by':'ann','reason':'r'}");
    }
}

static void previews_of_large_steps_decompress_nothing(void **state)
{
    struct sm_harness *h = *state;
    run(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    for (int i = 0; i < 8; i++)
        run(h, COMMAND_TXN_STEP,
            "{'xid':'t','branch':'s%d','step':'load','signingKey':'%032d','cancelUrl':'http://p/"
            "x','payload':'%0*d'}",
            i, 0, 600000, i);
    run(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    examine_without_decompressing(h, "s7");
    assert_string_equal(sm_text(h, "pending.0.step"), "load");
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "branches"), 5);
    assert_int_equal(decompressions, 2 * 5); /* once to measure each, and once to show it */
}

static void previews_and_waits_of_a_large_saga_decompress_nothing(void **state)
{
    struct sm_harness *h = *state;
    run(h, COMMAND_SAGA_SUBMIT,
        "{'xid':'t','steps':[{'acknowledgeMs':5000000000,'payload':'%0*d'},"
        "{'actionUrl':'http://p/a','compensateUrl':'http://p/c','payload':'%0*d'}]}",
        PAYLOAD_BYTES, 1, PAYLOAD_BYTES, 2);
    examine_without_decompressing(h, "01");
    run(h, COMMAND_TXN_ACT, "{'xid':'t','act':'resume','by':'ann','reason':'r'}");
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
    assert_in_range(sm_int(h, "branches.0.acknowledgeUs") - sm_int(h, "createdUs"), 5000000000000,
                    5000001000000);
}

static void previews_of_a_large_workflow_decompress_nothing(void **state)
{
    run(*state, COMMAND_WORKFLOW_PREPARE, "{'xid':'t','name':'n','callbackUrl':'http://p/w','data':'%0*d'}",
        PAYLOAD_BYTES, 1);
    sm_advance(*state, 3600000);
    examine_without_decompressing(*state, SM_WHOLE);
    assert_string_equal(sm_text(*state, "pending.0.url"), "http://p/w");
}

static void a_status_decompresses_only_the_results_that_it_shows(void **state)
{
    struct sm_harness *h = *state;
    run(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    for (int i = 0; i < 30; i++) {
        run(h, COMMAND_TXN_BRANCH,
            "{'xid':'t','branch':'b%d','confirmUrl':'http://p/c','cancelUrl':'http://p/x','keepResult':true}",
            i);
        run(h, COMMAND_BRANCH_CHANGE, "{'xid':'t','branch':'b%d','result':'%060000d'}", i, i);
    }
    decompressions = 0;
    assert_int_equal(sm_ask(h, QUERY_TXN_STATUS, "{'xid':'t'}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "resultsOmitted"), 13);
    assert_in_range(decompressions, 1, sm_count(h, "results"));
}

static void pages_of_a_bulk_action_are_bounded_in_bytes(void **state)
{
    struct sm_harness *h = *state;
    char after[200] = "";
    submit_large_messages(h);
    for (unsigned left = MESSAGES; left > 0; left -= (unsigned)sm_uint(h, "acted")) {
        run(h, COMMAND_TXN_ACT_MANY, "{'act':'force','by':'ann','reason':'r','mode':'MESSAGE'%s}", after);
        assert_int_equal(sm_uint(h, "acted"), 1);
        if (left > 1)
            snprintf(after, sizeof after, ",'after':'%s'", sm_text(h, "next"));
    }
    assert_int_equal(codec_kind(sm_node(h, "next")), CODEC_NIL);
}

/* A saga of parallel steps; with `edges`, each runs after so many before it, and only the last one is
 * called. */
static void submit_saga(struct sm_harness *h, int number, int steps, int edges)
{
    static char list[100000];
    char *at = list;
    for (int i = 0; i < steps; i++) {
        at += sprintf(at, "%s{%s'after':[", i > 0 ? "," : "",
                      edges == 0 || i == steps - 1 ? "'actionUrl':'http://p/a','compensateUrl':'http://p/c',"
                                                   : "");
        for (int k = 1; k <= edges && k <= i; k++)
            at += sprintf(at, "%s%d", k > 1 ? "," : "", i - k);
        at += sprintf(at, "]}");
    }
    run(h, COMMAND_SAGA_SUBMIT, "{'xid':'s%d','concurrent':true,'steps':[%s]}", number, list);
}

static void pages_of_a_bulk_action_are_bounded_in_branches(void **state)
{
    struct sm_harness *h = *state;
    for (int i = 0; i < 7; i++)
        submit_saga(h, i, 200, 0);
    run(h, COMMAND_TXN_ACT_MANY, "{'act':'pause','by':'ann','reason':'r','mode':'SAGA','limit':1000}");
    assert_int_equal(sm_uint(h, "acted"), 5);
    run(h, COMMAND_TXN_ACT_MANY, "{'act':'pause','by':'ann','reason':'r','mode':'SAGA','after':'%s'}",
        sm_text(h, "next"));
    assert_int_equal(sm_uint(h, "acted"), 2);
}

/* Returns the rows that it has read. */
static unsigned pause_first_page(struct sm_harness *h)
{
    rows_read = 0;
    run(h, COMMAND_TXN_ACT_MANY, "{'act':'pause','by':'ann','reason':'r','status':'RUNNING','limit':1000}");
    assert_int_equal(sm_uint(h, "acted"), 5);
    return rows_read;
}

static void a_page_of_a_bulk_action_reads_nothing_of_later_pages(void **state)
{
    struct sm_harness *h = *state;
    for (int i = 0; i < 6; i++)
        submit_saga(h, i, 200, 0);
    const unsigned first = pause_first_page(h);
    for (int i = 6; i < 40; i++)
        submit_saga(h, i, 200, 0);
    assert_in_range(pause_first_page(h), 1, first);
}

static void the_scan_for_a_shorter_retention_pauses(void **state)
{
    enum { ENDED = 1000, COMMANDS = 64 };
    struct sm_harness *h = *state;
    for (int i = 0; i < ENDED; i++)
        run(h, COMMAND_SAGA_SUBMIT, "{'xid':'s%d','steps':[{}]}", i);
    run(h, COMMAND_SETTINGS_PUT, "{'by':'ann','reason':'r','retentionMs':60000}");
    run(h, COMMAND_LAMPORT_TICK, "{}"); /* the scan begins */
    struct sm_metrics before, after;
    sm_metrics(h->sm, &before);
    const int64_t started_us = h->now_us;
    for (int i = 0; i < COMMANDS; i++) {
        h->now_us = started_us;
        run(h, COMMAND_LAMPORT_TICK, "{}");
    }
    sm_metrics(h->sm, &after);
    assert_int_equal(after.timers_fired, before.timers_fired);
    h->now_us += INT64_C(61000000);
    for (int i = 0; i < ENDED && store_count(sm_read(h->sm), STORE_TXNS) > 0; i++) {
        h->now_us += 5000;
        run(h, COMMAND_TICK, "{}");
    }
    assert_int_equal(store_count(sm_read(h->sm), STORE_TXNS), 0);
}

static void a_rollback_reads_no_row_for_each_edge(void **state)
{
    enum { STEPS = 200 };
    struct sm_harness *h = *state;
    submit_saga(h, 0, STEPS, 20);
    rows_read = 0;
    run(h, COMMAND_TXN_ROLLBACK, "{'xid':'s0'}");
    assert_in_range(rows_read, STEPS, 6 * STEPS);
}

/* Returns the rows that the last request has read. */
static unsigned queue_for_locks(struct sm_harness *h, int number, int locks)
{
    run(h, COMMAND_TXN_BEGIN, "{'xid':'t%d','timeoutMs':900000}", number);
    for (int k = 0; k < locks; k++) {
        rows_read = 0;
        run(h, COMMAND_FREEZE, "{'xid':'t%d','resource':'r%d','waitMs':900000}", number, k);
    }
    return rows_read;
}

static void a_longer_queue_costs_its_next_waiter_no_more(void **state)
{
    enum { LOCKS = 8, WAITERS = 40 };
    struct sm_harness *h = *state;
    (void)queue_for_locks(h, 0, LOCKS);
    const unsigned first = queue_for_locks(h, 1, LOCKS);
    for (int i = 2; i <= WAITERS; i++)
        assert_in_range(queue_for_locks(h, i, LOCKS), 1, first);
    /* Whoever holds a lock, or has a waiter behind it, can still close a cycle. */
    run(h, COMMAND_FREEZE, "{'xid':'t%d','resource':'last'}", WAITERS);
    assert_int_equal(sm_run(h, COMMAND_FREEZE, "{'xid':'t0','resource':'last','waitMs':9}"), ASSENT_DEADLOCK);
    assert_int_equal(sm_run(h, COMMAND_FREEZE, "{'xid':'t7','resource':'last','waitMs':9}"), ASSENT_DEADLOCK);
}

static void reading_a_vector_clock_reads_each_member_at_most_twice(void **state)
{
    enum { MEMBERS = 40 };
    struct sm_harness *h = *state;
    for (int i = 0; i < MEMBERS; i++)
        run(h, COMMAND_VECTOR_TICK, "{'clock':'v','node':'n%d'}", i);
    for (int i = 0; i < MEMBERS; i += 2)
        run(h, COMMAND_VECTOR_RETIRE, "{'clock':'v','node':'n%d'}", i);
    run(h, COMMAND_VECTOR_OBSERVE, "{'clock':'v','node':'n17','seen':{'n2':1}}");
    rows_read = 0;
    assert_int_equal(sm_ask(h, QUERY_VECTOR, "{'clock':'v'}"), ASSENT_OK);
    assert_in_range(rows_read, 1, 2 * MEMBERS);
    assert_int_equal(sm_count(h, "members.0.waitingFor"), MEMBERS / 2);
    assert_string_equal(sm_text(h, "members.0.waitingFor.8"), "n17");
    assert_int_equal(sm_count(h, "members.2.waitingFor"), MEMBERS / 2 - 1);
    assert_string_equal(sm_text(h, "members.2.waitingFor.8"), "n19");
}

/* Members that were last heard of under the previous release have no counter in the registry. */
static void reading_a_vector_clock_needs_only_its_registry(void **state)
{
    struct sm_harness *h = *state;
    run(h, COMMAND_FEATURE_LEVEL, "{'level':%d,'draw':9,'cluster':8,'incarnation':1}", LEVEL_RELEASE_0_6 - 1);
    run(h, COMMAND_VECTOR_SYNC, "{'clock':'v','node':'a','received':{'b':7,'c':9}}");
    run(h, COMMAND_FEATURE_LEVEL, "{'level':%d}", LEVEL_RELEASE_0_6);
    run(h, COMMAND_VECTOR_OBSERVE, "{'clock':'v','node':'b','seen':{'a':1}}");
    rows_read = 0;
    assert_int_equal(sm_ask(h, QUERY_VECTOR, "{'clock':'v'}"), ASSENT_OK);
    const unsigned with_old_members = rows_read;
    assert_int_equal(sm_uint(h, "vector.b"), 7);
    assert_int_equal(sm_uint(h, "vector.c"), 9);
    run(h, COMMAND_VECTOR_SYNC, "{'clock':'v','node':'a','received':{'c':12,'d':3}}");
    run(h, COMMAND_VECTOR_TICK, "{'clock':'v','node':'b'}");
    rows_read = 0;
    assert_int_equal(sm_ask(h, QUERY_VECTOR, "{'clock':'v'}"), ASSENT_OK);
    assert_int_equal(rows_read, with_old_members - 3); /* one row of a, and two of c */
    assert_int_equal(sm_uint(h, "vector.a"), 2);
    assert_int_equal(sm_uint(h, "vector.b"), 8);
    assert_int_equal(sm_uint(h, "vector.c"), 12);
    assert_int_equal(sm_uint(h, "vector.d"), 3);
}

int main(void)
{
#define CASE(f) cmocka_unit_test_setup_teardown(f, setup, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        CASE(only_a_call_decompresses_its_payload),
        CASE(urls_of_any_length_are_loaded),
        CASE(an_entry_that_writes_much_is_applied_in_parts),
        CASE(a_small_part_of_an_entry_is_not_stored),
        CASE(a_list_decompresses_nothing_and_its_pages_are_bounded_in_bytes),
        CASE(previews_of_large_steps_decompress_nothing),
        CASE(previews_and_waits_of_a_large_saga_decompress_nothing),
        CASE(previews_of_a_large_workflow_decompress_nothing),
        CASE(a_status_decompresses_only_the_results_that_it_shows),
        CASE(pages_of_a_bulk_action_are_bounded_in_bytes),
        CASE(pages_of_a_bulk_action_are_bounded_in_branches),
        CASE(a_page_of_a_bulk_action_reads_nothing_of_later_pages),
        CASE(the_scan_for_a_shorter_retention_pauses),
        CASE(a_rollback_reads_no_row_for_each_edge),
        CASE(a_longer_queue_costs_its_next_waiter_no_more),
        CASE(reading_a_vector_clock_reads_each_member_at_most_twice),
        cmocka_unit_test_setup_teardown(reading_a_vector_clock_needs_only_its_registry, sm_harness_setup,
                                        sm_harness_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
