/* Moves of a namespace between two state machines, step by step and page by page. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"
#include "statemachine/move.h"
#include "statemachine/move/page.h"

#define PAGES_MAX 500
#define DAY_MS    (INT64_C(24) * 3600 * 1000)
#define WALL_US   INT64_C(1800000000000000)
#define SAGA      "'steps':[{}]"

static struct sm_harness a, b;
static uint64_t id, origin;

__attribute__((format(printf, 4, 0))) static int send_request(struct sm_harness *h, bool query, uint32_t type,
                                                              const char *format, va_list list)
{
    char *args;
    assert_true(vasprintf(&args, format, list) >= 0);
    const int code = (query ? sm_ask : sm_run)(h, type, args);
    free(args);
    return code;
}

__attribute__((format(printf, 3, 4))) static int run(struct sm_harness *h, uint32_t type, const char *format,
                                                     ...)
{
    va_list list;
    va_start(list, format);
    const int code = send_request(h, false, type, format, list);
    va_end(list);
    return code;
}

__attribute__((format(printf, 3, 4))) static int ask(struct sm_harness *h, uint32_t type, const char *format,
                                                     ...)
{
    va_list list;
    va_start(list, format);
    const int code = send_request(h, true, type, format, list);
    va_end(list);
    return code;
}

#define OK(call) assert_int_equal(call, ASSENT_OK)

static void select_namespace(const char *ns)
{
    a.session.ns = b.session.ns = bytes_of(ns);
}

static void advance_both(int64_t ms)
{
    sm_advance(&a, ms);
    sm_advance(&b, ms);
}

/* The two have different elapsed times, and the target's tokens are far behind. */
static void start_cluster(struct sm_harness *h, uint64_t draw, int64_t behind_us, int64_t tokens_ahead_us,
                          uint32_t last_level)
{
    sm_harness_open(h);
    h->now_us = WALL_US - behind_us;
    h->walled = true;
    h->apart_us = behind_us;
    for (uint32_t level = 2; level <= last_level; level++)
        OK(run(h, COMMAND_FEATURE_LEVEL, "{'level':%u,'draw':%llu,'cluster':1,'incarnation':1,'wallUs':%lld}",
               level, (unsigned long long)draw, (long long)(WALL_US + tokens_ahead_us)));
    OK(run(h, COMMAND_RESOURCE_PUT, "{'resource':'db','kind':'application'}"));
}

/* `*state` may point to the level of the source. */
static int set_up(void **state)
{
    start_cluster(&a, 0xa, 0, DAY_MS * 1000, *state != NULL ? *(uint32_t *)*state : LEVEL_NEWEST);
    start_cluster(&b, 0xb, 30 * DAY_MS * 1000, 0, LEVEL_NEWEST);
    advance_both(60000);
    select_namespace("shop");
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    sm_reincarnate(&b); /* which verifies the totals of the store */
    sm_harness_close(&a);
    sm_harness_close(&b);
    return 0;
}

static struct sm_harness *get_peer(const struct sm_harness *h)
{
    return h == &a ? &b : &a;
}

static int take_step(struct sm_harness *h, const char *step, const char *more)
{
    return run(
        h, COMMAND_MOVE_STEP,
        "{'step':'%s','id':%llu,'origin':%llu,'cluster':'000000000000000%c','endpoints':'http://%c:1'%s}",
        step, (unsigned long long)id, (unsigned long long)origin, h == &a ? 'b' : 'a', h == &a ? 'b' : 'a',
        more);
}

static void remove_leftovers(struct sm_harness *h)
{
    do
        OK(take_step(h, "clean", ""));
    while (sm_bool(h, "hasLeftovers"));
}

static void begin_move(struct sm_harness *from, const char *more)
{
    OK(take_step(from, "leave", more));
    id = sm_uint(from, "id");
    origin = sm_uint(from, "origin");
    OK(take_step(get_peer(from), "arrive", ""));
    remove_leftovers(get_peer(from));
}

/* Each page is imported twice, as after an unknown outcome. */
static bool copy_page(struct sm_harness *from)
{
    struct sm_harness *to = get_peer(from);
    OK(ask(to, QUERY_MOVE, "{}"));
    OK(ask(from, QUERY_MOVE_EXPORT, "{'id':%llu,'after':'%s'}", (unsigned long long)id,
           sm_text(to, "cursor")));
    for (int i = 0; i < 2; i++)
        OK(run(to, COMMAND_MOVE_IMPORT, "{'id':%llu,'page':'%s'}", (unsigned long long)id,
               sm_text(from, "page")));
    return sm_bool(from, "caughtUp");
}

static void seal_and_copy(struct sm_harness *from)
{
    OK(take_step(from, "close", ""));
    OK(take_step(from, "seal", ""));
    assert_string_equal(sm_text(from, "status"), "SEALED");
    int pages = 0;
    do
        (void)copy_page(from);
    while (!sm_bool(get_peer(from), "complete") && ++pages < PAGES_MAX);
}

static void finish_move_sealed(struct sm_harness *from, const char *sequences)
{
    OK(take_step(get_peer(from), "open", sequences));
    OK(take_step(from, "retire", ""));
    remove_leftovers(from);
}

static void finish_move(struct sm_harness *from, const char *sequences)
{
    seal_and_copy(from);
    finish_move_sealed(from, sequences);
}

static int submit_saga(struct sm_harness *h, const char *xid)
{
    return run(h, COMMAND_SAGA_SUBMIT, "{'xid':'%s'," SAGA "}", xid);
}

static int run_keyed(struct sm_harness *h, const char *key, uint32_t type, const char *args)
{
    h->session.kind = SESSION_KEY;
    h->session.key = bytes_of(key);
    const int code = sm_run(h, type, args);
    h->session.kind = SESSION_NONE;
    return code;
}

/* The caller frees it. */
static char *make_text(size_t size, char letter)
{
    char *text = calloc(size + 1, 1);
    assert_non_null(text);
    return memset(text, letter, size);
}

static uint64_t measure_usage(struct sm_harness *h)
{
    OK(ask(h, QUERY_QUOTA, "{}"));
    return sm_uint(h, "usage.storedBytes");
}

/* ---- the tests ---- */

static void repetitions_get_their_results(void **state)
{
    (void)state;
    OK(submit_saga(&a, "order-1"));
    OK(run_keyed(&a, "key", COMMAND_SAGA_SUBMIT, "{" SAGA "}"));
    char *response = strdup(sm_json(&a));
    OK(run(&a, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://x/1'}"));
    OK(run(&a, COMMAND_BUSINESS_PUT,
           "{'businessType':'pay','mode':'SAGA','steps':[{'actionUrl':'http://x/2'}]}"));
    OK(ask(&a, QUERY_TOPICS, "{}"));
    char *topics = strdup(sm_json(&a));
    begin_move(&a, "");
    finish_move(&a, "");

    OK(submit_saga(&b, "order-1"));
    assert_false(sm_bool(&b, "created"));
    assert_int_equal(run(&b, COMMAND_SAGA_SUBMIT, "{'xid':'order-1','steps':[{},{}]}"), ASSENT_EXISTS);
    OK(run_keyed(&b, "key", COMMAND_SAGA_SUBMIT, "{" SAGA "}"));
    assert_string_equal(sm_json(&b), response);
    OK(ask(&b, QUERY_TOPICS, "{}"));
    assert_string_equal(sm_json(&b), topics);
    OK(ask(&b, QUERY_BUSINESS, "{'businessType':'pay'}"));
    OK(ask(&b, QUERY_STATISTICS, "{}"));
    assert_int_equal(sm_uint(&b, "committed"), 2);

    assert_int_equal(submit_saga(&a, "order-1"), ASSENT_NAMESPACE_MOVED);
    assert_string_equal(sm_detail(&a), "namespace shop has moved to cluster 000000000000000b at http://b:1");
    assert_int_equal(ask(&a, QUERY_TXN_STATUS, "{'xid':'order-2'}"), ASSENT_NAMESPACE_MOVED);
    assert_int_equal(run(&a, COMMAND_TXN_RESOLVE, "{'xid':'order-2'}"), ASSENT_NAMESPACE_MOVED);
    OK(ask(&a, QUERY_TXN, "{'xid':'order-1','archive':true}"));
    OK(ask(&a, QUERY_AUDIT, "{}"));
    OK(ask(&a, QUERY_NAMESPACES, "{}"));
    assert_int_equal(sm_count(&a, "namespaces"), 0);

    advance_both(8 * DAY_MS); /* the copies expire as the originals do */
    for (int i = 0; i < 3; i++)
        OK(run(&b, COMMAND_TICK, "{}"));
    assert_int_equal(ask(&b, QUERY_TXN, "{'xid':'order-1'}"), ASSENT_TXN_NOT_FOUND);
    OK(run_keyed(&b, "key", COMMAND_TXN_BEGIN, "{}"));
    free(topics);
    free(response);
}

static void a_saga_still_knows_its_outbox_row(void **state)
{
    (void)state;
    OK(run(&a, COMMAND_SAGA_SUBMIT, "{'xid':'t'," SAGA ",'ofRow':'r','rowCreatedUs':1}"));
    begin_move(&a, "");
    finish_move(&a, "");
    OK(run(&b, COMMAND_SAGA_SUBMIT,
           "{'xid':'t'," SAGA ",'ofRow':'r','rowCreatedUs':1,'rowMayHaveRun':true}"));
    assert_false(sm_bool(&b, "created"));
    assert_int_equal(run(&b, COMMAND_SAGA_SUBMIT, "{'xid':'t'," SAGA ",'ofRow':'r','rowCreatedUs':2}"),
                     ASSENT_EXISTS);
}

static void a_step_keeps_its_history(void **state)
{
    (void)state;
    OK(run(&a, COMMAND_SAGA_SUBMIT, "{'xid':'t','signingKey':'%032d','steps':[{'actionUrl':'http://x/1'}]}",
           0));
    OK(run(&a, COMMAND_BRANCH_REPORT,
           "{'xid':'t','branch':'01','op':3,'attempt':0,'success':false,'error':'declined','outcome':2}"));
    OK(ask(&a, QUERY_TXN, "{'xid':'t'}"));
    const int64_t ran_us = sm_int(&a, "branches.0.ranUs");
    assert_true(ran_us > WALL_US);
    begin_move(&a, "");
    finish_move(&a, "");
    OK(ask(&b, QUERY_TXN, "{'xid':'t'}"));
    assert_int_equal(sm_int(&b, "branches.0.ranUs"), ran_us);
    assert_string_equal(sm_text(&b, "branches.0.failure"), "declined");
}

#define PROCESS_KEY "'signingKey':'0123456789abcdef0123456789abcdef'"

/* It has made one call with a step, and waits with `limit`. */
static void start_process(struct sm_harness *h, const char *xid, const char *limit)
{
    OK(run(h, COMMAND_PROCESS_START, "{'xid':'%s','name':'n','url':'http://x/p'," PROCESS_KEY "}", xid));
    OK(run(h, COMMAND_PROCESS_ADVANCE,
           "{'xid':'%s','position':0,'call':{'name':'f','xid':'%s-0','branch':'r','queryUrl':'http://x/"
           "q'," PROCESS_KEY "}}",
           xid, xid));
    OK(run(h, COMMAND_TXN_STEP,
           "{'xid':'%s-0','branch':'s','step':'s','cancelUrl':'http://x/u'," PROCESS_KEY "}", xid));
    if (limit != NULL)
        OK(run(h, COMMAND_PROCESS_ADVANCE,
               "{'xid':'%s','position':1,'committed':{'xid':'%s-0','branch':'r'},'wait':{'name':'paid'%s}}",
               xid, xid, limit));
}

static uint64_t count_due_calls(struct sm_harness *h, int64_t after_ms)
{
    advance_both(after_ms);
    for (int i = 0; i < 3; i++)
        OK(run(h, COMMAND_TICK, "{}"));
    return sm_work_count_due(h->sm, h->now_us);
}

static void open_processes_move(void **state)
{
    (void)state;
    char date[64];
    snprintf(date, sizeof date, ",'untilMs':%lld", (long long)(WALL_US / 1000 + 2 * DAY_MS));
    start_process(&a, "timed", ",'timeoutMs':86400000");
    start_process(&a, "dated", date);
    start_process(&a, "signalled", "");
    start_process(&a, "calling", NULL);
    begin_move(&a, "");
    assert_true(copy_page(&a));
    OK(run(&a, COMMAND_PROCESS_SIGNAL, "{'xid':'signalled','name':'paid','id':'1','value':9}"));
    OK(take_step(&a, "close", ""));
    OK(take_step(&a, "seal", ""));
    assert_string_equal(sm_text(&a, "status"), "CLOSED");
    assert_int_equal(sm_uint(&a, "unfinished"), 1);
    assert_int_equal(run(&a, COMMAND_PROCESS_ADVANCE,
                         "{'xid':'calling','position':1,'committed':{'xid':'calling-0','branch':'r'},'call':"
                         "{'name':'f','xid':'next','branch':'r','queryUrl':'http://x/q'," PROCESS_KEY "}}"),
                     ASSENT_CONFLICT);
    seal_and_copy(&a);
    assert_int_equal(count_due_calls(&b, 0), 0);
    finish_move_sealed(&a, "");

    assert_int_equal(count_due_calls(&b, 0), 2);
    OK(ask(&b, QUERY_PROCESS, "{'xid':'signalled'}"));
    assert_string_equal(sm_text(&b, "journal.1.value"), "9");
    OK(run(&b, COMMAND_PROCESS_SIGNAL, "{'xid':'signalled','name':'paid','id':'1'}"));
    assert_string_equal(sm_text(&b, "fate"), "REPEATED");
    assert_int_equal(count_due_calls(&b, DAY_MS - 5000), 2);
    assert_int_equal(count_due_calls(&b, 5000), 3);
    assert_int_equal(count_due_calls(&b, DAY_MS), 4);
    assert_int_equal(count_due_calls(&a, 0), 0);
    OK(run(&b, COMMAND_PROCESS_CANCEL, "{'xid':'timed'}"));
    OK(run(&b, COMMAND_BRANCH_REPORT, "{'xid':'timed-0','branch':'s','op':2,'attempt':0,'success':true}"));
    OK(ask(&b, QUERY_PROCESS, "{'xid':'timed'}"));
    assert_string_equal(sm_text(&b, "status"), "ROLLED_BACK");

    begin_move(&b, ""); /* back to where their stopped copies are */
    finish_move(&b, "");
    assert_int_equal(count_due_calls(&a, 0), 3);
}

static int begin_step_call(struct sm_harness *h)
{
    char start_id[40];
    OK(ask(h, QUERY_PROCESS, "{'xid':'p'}"));
    snprintf(start_id, sizeof start_id, "%s", sm_text(h, "startId"));
    return run(h, COMMAND_PROCESS_ADVANCE,
               "{'xid':'p','position':0,'step':{'name':'f','branch':'step-%s-0-0','step':'s',"
               "'cancelUrl':'http://x/u','timeoutMs':10," PROCESS_KEY "}}",
               start_id);
}

static void a_call_of_one_step_moves_between_its_attempts(void **state)
{
    (void)state;
    char xid[64];
    OK(run(&a, COMMAND_PROCESS_START, "{'xid':'p','name':'n','url':'http://x/p'," PROCESS_KEY "}"));
    OK(begin_step_call(&a));
    snprintf(xid, sizeof xid, "%s", sm_text(&a, "callXid"));
    (void)count_due_calls(&a, 10);
    begin_move(&a, "");
    finish_move(&a, "");
    assert_int_equal(count_due_calls(&b, 0), 1);
    OK(begin_step_call(&b));
    assert_string_equal(sm_text(&b, "callXid"), xid);
    assert_int_equal(sm_uint(&b, "attempt"), 2);
    assert_int_equal(count_due_calls(&a, DAY_MS), 0);
}

static void hand_over(struct sm_harness *h, const char *xid)
{
    OK(run(h, COMMAND_TXN_BEGIN, "{'xid':'%s-t'}", xid));
    OK(run(h, COMMAND_TXN_STEP,
           "{'xid':'%s-t','branch':'s','step':'s','cancelUrl':'http://x/u'," PROCESS_KEY "}", xid));
    OK(run(h, COMMAND_TXN_DELEGATE,
           "{'xid':'%s-t','branch':'r','queryUrl':'http://x/q','handOver':true," PROCESS_KEY "}", xid));
    OK(run(h, COMMAND_TXN_CONCLUDE, "{'xid':'%s-t','branch':'r','committed':true}", xid));
}

static void take_over(struct sm_harness *h, const char *xid)
{
    OK(run(
        h, COMMAND_PROCESS_START,
        "{'xid':'%s','name':'n','url':'http://x/p','ofRow':'db','rowCreatedUs':1,'takes':'%s-t'," PROCESS_KEY
        "}",
        xid, xid));
}

static void taken_steps_commits_and_restarts_move(void **)
{
    hand_over(&a, "late");
    hand_over(&a, "taken");
    take_over(&a, "taken");
    start_process(&a, "committed", ",'timeoutMs':0");
    OK(run(&a, COMMAND_PROCESS_ADVANCE, "{'xid':'committed','position':2,'commit':{'cancellable':false}}"));
    start_process(&a, "restarted", "");
    OK(run(&a, COMMAND_PROCESS_SIGNAL, "{'xid':'restarted','name':'paid','id':'1'}"));
    OK(run(&a, COMMAND_PROCESS_SIGNAL, "{'xid':'restarted','name':'paid','id':'2'}"));
    OK(run(&a, COMMAND_PROCESS_ADVANCE, "{'xid':'restarted','position':2,'restart':{'input':7}}"));
    begin_move(&a, "");
    finish_move(&a, "");

    take_over(&b, "late");
    for (const char *const *xid = (const char *const[]){"late", "taken", nullptr}; *xid != nullptr; xid++) {
        OK(run(&b, COMMAND_PROCESS_CANCEL, "{'xid':'%s'}", *xid));
        OK(run(&b, COMMAND_BRANCH_REPORT, "{'xid':'%s-t','branch':'s','op':2,'attempt':0,'success':true}",
               *xid));
        OK(ask(&b, QUERY_PROCESS, "{'xid':'%s'}", *xid));
        assert_string_equal(sm_text(&b, "status"), "ROLLED_BACK");
    }
    assert_int_equal(run(&b, COMMAND_PROCESS_CANCEL, "{'xid':'committed'}"), ASSENT_TXN_DECIDED);
    OK(run(&b, COMMAND_PROCESS_SIGNAL, "{'xid':'restarted','name':'paid','id':'1'}"));
    assert_string_equal(sm_text(&b, "fate"), "REPEATED");
    OK(ask(&b, QUERY_PROCESS, "{'xid':'restarted'}"));
    assert_string_equal(sm_text(&b, "input"), "7");
    assert_string_equal(sm_text(&b, "signals.0.id"), "2");
    begin_move(&b, "");
    finish_move(&b, "");
}

static void processes_go_on_after_an_abandoned_move(void **state)
{
    (void)state;
    start_process(&a, "timed", ",'timeoutMs':1000");
    begin_move(&a, "");
    seal_and_copy(&a);
    assert_int_equal(count_due_calls(&a, 1000), 0);
    OK(take_step(&b, "discard", ""));
    remove_leftovers(&b);
    OK(take_step(&a, "stay", ",'force':true"));
    assert_int_equal(count_due_calls(&a, 0), 1);
    assert_int_equal(count_due_calls(&b, 0), 0);
}

static void only_one_cluster_serves(void **state)
{
    (void)state;
    OK(run(&a, COMMAND_TXN_BEGIN, "{'xid':'open'}"));
    OK(run(&a, COMMAND_TXN_BEGIN, "{'xid':'order'}"));
    OK(run(&a, COMMAND_TXN_STEP,
           "{'xid':'order','branch':'b','callerBranch':'row','queryUrl':'http://x/q','queryPayload':{},"
           "'querySigningKey':'0123456789abcdef0123456789abcdef'}"));
    begin_move(&a, "");
    assert_int_equal(submit_saga(&b, "early"), ASSENT_NAMESPACE_CLOSED);
    assert_true(copy_page(&a));
    assert_int_equal(take_step(&b, "open", ""), ASSENT_CONFLICT);
    assert_int_equal(take_step(&a, "seal", ""), ASSENT_CONFLICT);
    assert_int_equal(take_step(&a, "retire", ""), ASSENT_CONFLICT);

    OK(take_step(&a, "close", ",'closeMs':1000"));
    assert_int_equal(run_keyed(&a, "key", COMMAND_SAGA_SUBMIT, "{" SAGA "}"), ASSENT_NAMESPACE_CLOSED);
    OK(run(&a, COMMAND_SAGA_SUBMIT, "{'xid':'nested','parent':'open'," SAGA "}"));
    OK(run(&a, COMMAND_TXN_CONCLUDE, "{'xid':'order','branch':'row','committed':true}"));
    assert_string_equal(sm_text(&a, "status"), "COMMITTED");
    OK(take_step(&a, "seal", ""));
    assert_string_equal(sm_text(&a, "status"), "CLOSED");
    advance_both(1000); /* nobody has come back */
    OK(run_keyed(&a, "key", COMMAND_SAGA_SUBMIT, "{" SAGA "}"));

    OK(run(&a, COMMAND_TXN_ROLLBACK, "{'xid':'open','outcome':'HEURISTIC','reason':'r'}"));
    OK(take_step(&a, "close", ""));
    OK(take_step(&a, "seal", ""));
    assert_int_equal(sm_uint(&a, "flagged"), 1);
    assert_string_equal(sm_text(&a, "status"), "CLOSED");
    OK(run(&a, COMMAND_TXN_ACT,
           "{'xid':'open','act':'settle','decision':'reviewed','by':'ann','reason':'r'}"));
    seal_and_copy(&a);
    assert_int_equal(ask(&a, QUERY_TXN_STATUS, "{'xid':'open'}"), ASSENT_NAMESPACE_CLOSED);
    assert_int_equal(take_step(&a, "stay", ""), ASSENT_CONFLICT);
    assert_int_equal(take_step(&a, "reopen", ""), ASSENT_CONFLICT);
    OK(take_step(&b, "open", ""));
    assert_int_equal(take_step(&b, "discard", ""), ASSENT_CONFLICT);
    assert_int_equal(take_step(&b, "arrive", ""), ASSENT_CONFLICT);
    OK(ask(&b, QUERY_TXN_STATUS, "{'xid':'nested'}"));
    assert_string_equal(sm_text(&b, "status"), "ROLLED_BACK");

    select_namespace("bank");
    OK(submit_saga(&a, "other"));
}

static void an_abandoned_move_never_opens(void **state)
{
    (void)state;
    OK(submit_saga(&a, "order-1"));
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    OK(run(&a, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://x/1'}"));
    begin_move(&a, ",'sequences':{'invoices':0}");
    seal_and_copy(&a);
    OK(take_step(&b, "discard", ""));
    assert_int_equal(take_step(&b, "open", ""), ASSENT_CONFLICT);
    assert_int_equal(take_step(&b, "arrive", ""), ASSENT_CONFLICT);
    assert_int_equal(submit_saga(&b, "order-1"), ASSENT_NAMESPACE_MOVED);
    OK(take_step(&a, "stay", ",'force':true"));
    assert_int_equal(sm_count(&a, "sequences"), 0);
    OK(submit_saga(&a, "order-2"));
    OK(run(&a, COMMAND_TOPIC_REMOVE, "{'topic':'t'}"));

    begin_move(&a, "");
    finish_move(&a, "");
    assert_int_equal(ask(&b, QUERY_TOPICS, "{'topic':'t'}"), ASSENT_NOT_FOUND);
    OK(ask(&b, QUERY_NAMESPACE, "{}"));
    assert_int_equal(sm_uint(&b, "total"), 2);
}

static void a_namespace_in_use_is_not_overwritten(void **state)
{
    (void)state;
    OK(submit_saga(&b, "own"));
    OK(take_step(&a, "leave", ""));
    id = origin = sm_uint(&a, "id");
    assert_int_equal(take_step(&b, "arrive", ""), ASSENT_CONFLICT);
    assert_int_equal(
        run(&a, COMMAND_MOVE_STEP, "{'step':'leave','cluster':'000000000000000c','endpoints':'x'}"),
        ASSENT_CONFLICT);
    assert_int_equal(
        run(&b, COMMAND_MOVE_STEP, "{'step':'leave','cluster':'000000000000000b','endpoints':'x'}"),
        ASSENT_INVALID);
}

static void damaged_pages_are_refused(void **state)
{
    (void)state;
    OK(submit_saga(&a, "order-1"));
    begin_move(&a, "");
    OK(ask(&a, QUERY_MOVE_EXPORT, "{'id':%llu}", (unsigned long long)id));
    char *page = strdup(sm_text(&a, "page"));
    for (size_t i = 0; i < strlen(page) - 4; i += 7) {
        const char intact = page[i];
        page[i] = intact == 'A' ? 'B' : 'A';
        assert_int_equal(
            run(&b, COMMAND_MOVE_IMPORT, "{'id':%llu,'page':'%s'}", (unsigned long long)id, page),
            ASSENT_INVALID);
        page[i] = intact;
    }
    assert_int_equal(ask(&a, QUERY_MOVE_EXPORT, "{'id':%llu,'after':'%.400s'}", (unsigned long long)id, page),
                     ASSENT_INVALID);
    assert_int_equal(run(&a, COMMAND_MOVE_IMPORT, "{'id':%llu,'page':'%s'}", (unsigned long long)id, page),
                     ASSENT_CONFLICT);
    free(page);
}

static void shared_numbers_never_repeat(void **state)
{
    (void)state;
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices','count':3}"));
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'forgotten','count':5}"));
    OK(run(&a, COMMAND_LAMPORT_TICK, "{'clock':'c','count':9}"));
    OK(run(&a, COMMAND_VECTOR_TICK, "{'clock':'v','node':'n'}"));
    OK(run(&a, COMMAND_VERSION_INCREMENT, "{'node':'n'}"));
    OK(run(&a, COMMAND_FEATURE_LEVEL, "{'level':%u}", LEVEL_NEWEST));
    OK(run(&a, COMMAND_TXN_BEGIN, "{'xid':'t'}"));
    OK(run(&a, COMMAND_FREEZE, "{'xid':'t','resource':'r'}"));
    const uint64_t token = sm_uint(&a, "token");
    assert_true(token > WALL_US);
    OK(run(&a, COMMAND_TXN_COMMIT, "{'xid':'t'}"));
    begin_move(&a, ",'sequences':{'invoices':0}");
    finish_move(&a, ",'sequences':{'invoices':3}");

    OK(run(&b, COMMAND_TXN_BEGIN, "{'xid':'u'}"));
    OK(run(&b, COMMAND_FREEZE, "{'xid':'u','resource':'r'}"));
    assert_true(sm_uint(&b, "token") > token);
    OK(run(&b, COMMAND_TXN_COMMIT, "{'xid':'u'}"));
    OK(run(&b, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    assert_int_equal(sm_uint(&b, "first"), 4);
    OK(run(&b, COMMAND_LAMPORT_TICK, "{'clock':'c'}"));
    assert_int_equal(sm_uint(&b, "value"), 10);
    assert_int_equal(run_keyed(&b, "key", COMMAND_SEQUENCE_NEXT, "{'name':'forgotten'}"), ASSENT_CONFLICT);
    assert_int_equal(run(&b, COMMAND_VECTOR_TICK, "{'clock':'v','node':'n'}"), ASSENT_CONFLICT);
    assert_int_equal(run(&b, COMMAND_VERSION_INCREMENT, "{'node':'n'}"), ASSENT_CONFLICT);
    OK(run(&b, COMMAND_SEQUENCE_NEXT, "{'name':'new'}"));
    assert_int_equal(run(&a, COMMAND_LAMPORT_TICK, "{'clock':'c'}"), ASSENT_NAMESPACE_MOVED);

    select_namespace("bank");
    assert_int_equal(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"), ASSENT_CONFLICT);
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'forgotten'}"));
    select_namespace("shop");
    OK(take_step(&a, "leave", ",'sequences':{'forgotten':0}"));
    assert_int_equal(sm_uint(&a, "sequences.forgotten"), 6);
    OK(take_step(&b, "open", ",'sequences':{'invoices':3,'forgotten':6}"));
    assert_int_equal(sm_uint(&b, "sequences.invoices"), 4);
    OK(run_keyed(&b, "key", COMMAND_SEQUENCE_NEXT, "{'name':'forgotten'}"));
    assert_int_equal(sm_uint(&b, "first"), 7);

    begin_move(&b, "");
    finish_move(&b, ",'sequences':{'invoices':4,'forgotten':7}");
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    assert_int_equal(sm_uint(&a, "first"), 5);
    OK(run(&a, COMMAND_VECTOR_TICK, "{'clock':'v','node':'n'}"));
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'new'}"));
    assert_int_equal(sm_uint(&a, "first"), 2);
}

/* Members come and go, and show each other counters that the clock has not issued.  Some are refused. */
static void stir_clocks(struct sm_harness *h, unsigned rounds)
{
    static const uint32_t changes[] = {COMMAND_VECTOR_TICK, COMMAND_VECTOR_JOIN, COMMAND_VECTOR_RETIRE};
    uint32_t dice = rounds;
    for (unsigned i = 0; i < rounds; i++) {
        dice = dice * 1664525 + 1013904223;
        const unsigned clock = i % 8, node = (dice >> 8) % 4, other = (dice >> 12) % 4,
                       count = (dice >> 16) % 9;
        (void)run(h, changes[(dice >> 24) % 3], "{'clock':'v%u','node':'m%u'}", clock, node);
        (void)ask(h, QUERY_VECTOR, "{'clock':'v%u'}", clock);
        (void)run(h, COMMAND_VECTOR_SYNC, "{'clock':'v%u','node':'m%u','received':{'m%u':%u},'epoch':%llu}",
                  clock, other, node, count, (unsigned long long)sm_uint(h, "epoch"));
        OK(run(h, COMMAND_VERSION_INCREMENT, "{'object':'v%u','node':'m%u','value':'%0*u'}", clock, node,
               i < 8 ? 100000 : 1, i));
    }
}

/* The caller frees it. */
static char *describe_clocks(struct sm_harness *h)
{
    static const uint32_t queries[] = {QUERY_VECTOR, QUERY_VERSION, QUERY_VERSION_HISTORY};
    char *text;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    for (unsigned i = 0; i < 8 * 3; i++) {
        OK(ask(h, queries[i % 3], "{'%s':'v%u'}", i % 3 == 0 ? "clock" : "object", i / 3));
        (void)fputs(sm_json(h), out);
    }
    assert_int_equal(fclose(out), 0);
    return text;
}

static void own_clocks_move_with_their_namespace(void **state)
{
    (void)state;
    select_namespace("bank");
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices','count':50}"));
    OK(run(&a, COMMAND_TIMESTAMP_SYNC, "{'lamport':70}"));
    select_namespace("shop");
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices','count':3}"));
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'receipts','count':8}"));
    OK(run(&a, COMMAND_LAMPORT_TICK, "{'clock':'c','count':9}"));
    stir_clocks(&a, 120);
    char *before = describe_clocks(&a);
    begin_move(&a, ",'sequences':{'invoices':0}");
    assert_int_equal(sm_count(&a, "sequences"), 0);
    finish_move(&a, "");
    char *after = describe_clocks(&b);
    assert_true(strcmp(before, after) == 0);
    free(before);
    free(after);
    OK(run(&b, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    assert_int_equal(sm_uint(&b, "first"), 4);
    OK(run(&b, COMMAND_LAMPORT_TICK, "{'clock':'c'}"));
    assert_int_equal(sm_uint(&b, "value"), 10);
    OK(run(&b, COMMAND_TIMESTAMP_EVENT, "{}"));
    assert_int_equal(sm_uint(&b, "lamport"), 72);
    OK(run(&b, COMMAND_VERSION_INCREMENT, "{'object':'v0','node':'late','value':'newest'}"));
    OK(run(&b, COMMAND_VERSION_DECLARE, "{'object':'v0','resolution':'last_write'}"));
    assert_string_equal(sm_text(&b, "siblings.0.value"), "\"newest\""); /* although this log is shorter */
    assert_int_equal(ask(&a, QUERY_VECTOR_COMPARE, "{'clock':'v0','a':{}}"), ASSENT_NAMESPACE_MOVED);
    OK(ask(&a, QUERY_INVENTORY, "{'kind':'sequence'}"));
    assert_true(sm_bool(&a, "names.0.moved"));
    OK(run(&a, COMMAND_INVENTORY_REMOVE, "{'kind':'version','name':'v1'}"));

    OK(run(&b, COMMAND_INVENTORY_REMOVE, "{'kind':'sequence','name':'receipts'}"));
    stir_clocks(&b, 80);
    begin_move(&b, "");
    assert_int_equal(run(&a, COMMAND_INVENTORY_REMOVE, "{'kind':'version','name':'v2'}"),
                     ASSENT_NAMESPACE_CLOSED);
    finish_move(&b, "");
    free(describe_clocks(&a));
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'receipts'}"));
    assert_int_equal(sm_uint(&a, "first"), 1);
    select_namespace("bank");
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    assert_int_equal(sm_uint(&a, "first"), 51);
    OK(run(&b, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    assert_int_equal(sm_uint(&b, "first"), 1);
    OK(take_step(&a, "leave", ""));
    id = origin = sm_uint(&a, "id");
    assert_int_equal(take_step(&b, "arrive", ""), ASSENT_CONFLICT);
}

static bool owns_branch(struct sm_harness *h, const char *prepared_id)
{
    struct prepared_branch branch;
    assert_true(prepared_read(&branch, bytes_of(prepared_id)));
    return sm_owns_prepared(h->sm, &branch);
}

static void each_branch_has_one_owner(void **state)
{
    static const char shop[] = "assent:00000000000a:shop@x:b", bank[] = "assent:00000000000a:bank@x:b";
    (void)state;
    OK(run(&a, COMMAND_TXN_BEGIN,
           "{'xid':'an-xid-that-prepared-ids-leave-out','mode':'XA',"
           "'branches':[{'branch':'b','resource':'db'}]}"));
    char *indexed = strdup(sm_text(&a, "preparedIds.b"));
    OK(run(&a, COMMAND_TXN_ROLLBACK, "{'xid':'an-xid-that-prepared-ids-leave-out'}"));
    OK(run(&a, COMMAND_TXN_FINISHED, "{'xid':'an-xid-that-prepared-ids-leave-out','branch':'b'}"));
    begin_move(&a, "");
    assert_true(copy_page(&a));
    assert_true(owns_branch(&a, shop) && owns_branch(&a, indexed));
    assert_false(owns_branch(&b, shop) || owns_branch(&b, indexed));
    finish_move(&a, "");
    assert_true(owns_branch(&b, shop) && owns_branch(&b, indexed) && owns_branch(&a, bank));
    assert_false(owns_branch(&a, shop) || owns_branch(&a, indexed) || owns_branch(&b, bank));
    OK(run(&b, COMMAND_TXN_RESOLVE, "{'preparedId':'%s'}", indexed));
    assert_string_equal(sm_text(&b, "status"), "ROLLED_BACK");
    begin_move(&b, "");
    finish_move(&b, "");
    assert_true(owns_branch(&a, shop) && owns_branch(&a, "assent:00000000000b:shop@x:b"));
    assert_false(owns_branch(&b, shop) || owns_branch(&b, "assent:00000000000b:shop@x:b"));
    free(indexed);
}

static void large_rows_take_several_pages(void **state)
{
    (void)state;
    char *payload = make_text(ASSENT_PAYLOAD_BYTES_MAX - 2, 'p');
    OK(run(
        &a, COMMAND_BUSINESS_PUT,
        "{'businessType':'big','mode':'SAGA','steps':[{'payload':'%s'},{'payload':'%s'},{'payload':'%s'}]}",
        payload, payload, payload));
    OK(run(&a, COMMAND_BUSINESS_EXECUTE, "{'businessType':'big','xid':'order-1'}"));
    begin_move(&a, "");
    assert_false(copy_page(&a));
    assert_false(copy_page(&a));
    OK(take_step(&b, "discard", "")); /* in the middle of a transaction */
    OK(take_step(&a, "stay", ""));
    assert_true(measure_usage(&b) < 10000);
    begin_move(&a, "");
    finish_move(&a, "");
    OK(run(&b, COMMAND_BUSINESS_EXECUTE, "{'businessType':'big','xid':'order-1'}"));
    assert_false(sm_bool(&b, "created"));
    assert_in_range(measure_usage(&b), 6 * ASSENT_PAYLOAD_BYTES_MAX, 6 * ASSENT_PAYLOAD_BYTES_MAX + 10000);
    free(payload);
}

/* Transactions begin, end and turn back while pages are copied. */
static void the_copy_follows_every_change(void **state)
{
    static const char *const namespaces[] = {"", "m", "t1"};
    enum { XIDS = 60, ROUNDS = 30 };
    char *payload = make_text(20000, 'p'), *originals[XIDS];
    unsigned seed = 1;
    (void)state;
    for (int round = 0; round < ROUNDS; round++) {
        for (int i = 0; i < 12; i++) {
            const int n = rand_r(&seed) % XIDS;
            select_namespace(namespaces[rand_r(&seed) % 4 % 3]);
            if (n % 3 == 0)
                (void)run(&a, COMMAND_TXN_BEGIN, "{'xid':'t%d','timeoutMs':0,'customData':'%s'}", n, payload);
            else if (rand_r(&seed) % 4 > 0)
                (void)run(&a, COMMAND_SAGA_SUBMIT,
                          "{'xid':'t%d','parent':'t%d','businessKey':'k','steps':[{'payload':'%s'}]}", n,
                          n - n % 3, payload);
            else
                (void)run(&a, n % 2 ? COMMAND_TXN_COMMIT : COMMAND_TXN_ROLLBACK, "{'xid':'t%d'}", n - n % 3);
        }
        select_namespace("");
        if (round == ROUNDS / 2)
            begin_move(&a, "");
        if (round >= ROUNDS / 2)
            (void)copy_page(&a);
    }
    for (int n = 0; n < XIDS; n += 3)
        (void)run(&a, COMMAND_TXN_ROLLBACK, "{'xid':'t%d'}", n);
    for (int n = 0; n < XIDS; n++)
        originals[n] = ask(&a, QUERY_TXN, "{'xid':'t%d'}", n) == ASSENT_OK ? strdup(sm_json(&a)) : NULL;
    OK(ask(&a, QUERY_TXN_LIST, "{'businessKey':'k'}"));
    const uint32_t listed = sm_count(&a, "transactions");
    assert_true(listed > 10);
    finish_move(&a, "");
    for (int n = 0; n < XIDS; n++) {
        assert_int_equal(ask(&b, QUERY_TXN, "{'xid':'t%d'}", n),
                         originals[n] != NULL ? ASSENT_OK : ASSENT_TXN_NOT_FOUND);
        if (originals[n] != NULL)
            assert_string_equal(sm_json(&b), originals[n]);
        free(originals[n]);
    }
    OK(ask(&b, QUERY_TXN_LIST, "{'businessKey':'k'}"));
    assert_int_equal(sm_count(&b, "transactions"), listed);
    OK(ask(&b, QUERY_NAMESPACES, "{}"));
    assert_int_equal(sm_count(&b, "namespaces"), 1);
    free(payload);
}

/* ---- pages that have a correct checksum and wrong contents ---- */

#define NESTED_SAGA                                                                                          \
    "{'xid':'s','parent':'t','concurrent':true,'headers':{'a':'b'},'businessKey':'k',"                       \
    "'steps':[{'branch':'x','headers':{'c':'d'}},{'after':[0]}]}"
#define MESSAGE  "{'xid':'m','queryUrl':'http://x/q','orderingKey':'k','steps':[{'actionUrl':'http://x/1'}]}"
#define WORKFLOW "{'xid':'w','name':'n'}"

static void fill_namespace(void)
{
    OK(run(&a, COMMAND_TXN_BEGIN, "{'xid':'t','customData':1}"));
    OK(run(&a, COMMAND_SAGA_SUBMIT, NESTED_SAGA));
    OK(run(&a, COMMAND_TXN_COMMIT, "{'xid':'t'}"));
    OK(run(&a, COMMAND_MESSAGE_PREPARE, MESSAGE));
    OK(run(&a, COMMAND_TXN_ROLLBACK, "{'xid':'m'}"));
    OK(run(&a, COMMAND_WORKFLOW_PREPARE, WORKFLOW));
    OK(run(&a, COMMAND_WORKFLOW_STEP, "{'xid':'w','branch':'01','op':'action','status':'SUCCEEDED'}"));
    OK(run(&a, COMMAND_WORKFLOW_END, "{'xid':'w','status':'SUCCEEDED','result':1}"));
    OK(run_keyed(&a, "key", COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://x/1'}"));
    OK(run(&a, COMMAND_BUSINESS_PUT,
           "{'businessType':'pay','mode':'SAGA','steps':[{}],'parameters':[{'name':'n','type':'integer'}]}"));
    OK(run(&a, COMMAND_LAMPORT_TICK, "{'clock':'c'}"));
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    OK(run(&a, COMMAND_VECTOR_TICK, "{'clock':'v','node':'o'}"));
    OK(run(&a, COMMAND_VECTOR_RETIRE, "{'clock':'v','node':'o'}"));
    OK(run(&a, COMMAND_VECTOR_SYNC, "{'clock':'v','node':'m','received':{'n':1}}"));
    OK(run(&a, COMMAND_VECTOR_RETIRE, "{'clock':'v','node':'m'}"));
    OK(run(&a, COMMAND_VERSION_INCREMENT, "{'node':'n','value':1}"));
}

/* Any result is right, since only an assertion is wrong. */
static void use_namespace(struct sm_harness *h)
{
    static const uint32_t of_xid[] = {QUERY_TXN, QUERY_TXN_STATUS, QUERY_TXN_TREE};
    static const uint32_t lists[] = {QUERY_TXN_LIST,   QUERY_TXN_COUNTS, QUERY_TOPICS,    QUERY_BUSINESS,
                                     QUERY_STATISTICS, QUERY_NAMESPACE,  QUERY_NAMESPACES};
    for (const char *xid = "tsmw"; *xid != 0; xid++) {
        for (size_t i = 0; i < sizeof of_xid / sizeof of_xid[0]; i++)
            (void)ask(h, of_xid[i], "{'xid':'%c'}", *xid);
        (void)run(h, COMMAND_TXN_RESOLVE, "{'xid':'%c','branch':'x'}", *xid);
        (void)run(h, COMMAND_TXN_COMMIT, "{'xid':'%c'}", *xid);
        (void)run(h, COMMAND_TXN_ROLLBACK, "{'xid':'%c'}", *xid);
    }
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        (void)ask(h, lists[i], "{}");
    (void)run(h, COMMAND_SAGA_SUBMIT, NESTED_SAGA);
    (void)run(h, COMMAND_MESSAGE_PREPARE, MESSAGE);
    (void)run(h, COMMAND_WORKFLOW_PREPARE, WORKFLOW);
    (void)run_keyed(h, "key", COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://x/1'}");
    (void)run(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://x/2'}");
    (void)run(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'pay','businessData':{'n':1}}");
    (void)run(h, COMMAND_LAMPORT_TICK, "{'clock':'c'}");
    (void)run(h, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}");
    (void)ask(h, QUERY_VECTOR, "{'clock':'v'}");
    (void)run(h, COMMAND_VECTOR_SYNC, "{'clock':'v','node':'n','received':{'m':1,'o':1},'epoch':0}");
    (void)run(h, COMMAND_VECTOR_RETIRE, "{'clock':'v','node':'n'}");
    (void)ask(h, QUERY_VERSION_HISTORY, "{}");
    (void)run(h, COMMAND_VERSION_INCREMENT, "{'node':'n'}");
    (void)run(h, COMMAND_VERSION_DECLARE, "{'history':0}");
    sm_advance(h, 8 * DAY_MS);
    for (int i = 0; i < 3; i++)
        OK(run(h, COMMAND_TICK, "{}"));
}

static void replace_target(void)
{
    sm_harness_close(&b);
    start_cluster(&b, 0xb, 30 * DAY_MS * 1000, 0, LEVEL_NEWEST);
    select_namespace("shop");
    OK(take_step(&b, "arrive", ""));
    remove_leftovers(&b);
}

/* Imports the page into the empty target, after the leader's check has said the same as apply.  A refused
 * page leaves the target empty. */
static bool accepts_page(struct assent_bytes page)
{
    struct codec_writer command;
    const char *why;
    codec_writer_init(&command);
    page_encode(page, bytes_of("shop"), id, &command);
    struct codec_arena arena;
    codec_arena_init(&arena);
    const struct assent_bytes text = codec_as_bytes(codec_parse(&arena, codec_written(&command)));
    char *args;
    assert_true(asprintf(&args, "{'id':%llu,'page':'%.*s'}", (unsigned long long)id, (int)text.size,
                         (const char *)text.base) >= 0);
    struct command import;
    const struct assent_bytes bytes = sm_encode(&command, false, COMMAND_MOVE_IMPORT, &b.session, args);
    assert_int_equal(command_decode_committed(&arena, bytes, &import, NULL, 0), ASSENT_OK);
    const int admitted = sm_check_import(&import, &why);
    codec_arena_close(&arena);
    const int code = sm_run(&b, COMMAND_MOVE_IMPORT, args);
    assert_true(admitted == ASSENT_OK || code != ASSENT_OK);
    if (code != ASSENT_OK && strcmp(sm_detail(&b), PAGE_UNSOUND_MESSAGE) == 0)
        assert_int_equal(admitted, ASSENT_INVALID);
    codec_writer_close(&command);
    free(args);
    if (code == ASSENT_OK && take_step(&b, "open", "") == ASSENT_OK)
        use_namespace(&b);
    if (code == ASSENT_OK)
        replace_target();
    return code == ASSENT_OK;
}

static void no_page_stops_the_target(void **state)
{
    static const uint8_t flips[] = {0x01, 0x06, 0x80};
    struct codec_arena arena;
    void *memory = NULL;
    uint32_t accepted = 0, refused = 0;
    (void)state;
    fill_namespace();
    begin_move(&a, "");
    OK(take_step(&a, "close", ""));
    OK(take_step(&a, "seal", ""));
    OK(ask(&a, QUERY_MOVE_EXPORT, "{'id':%llu}", (unsigned long long)id));
    codec_arena_init(&arena);
    const struct codec_node *records = codec_at(
        page_decode(bytes_of(sm_text(&a, "page")), bytes_of("shop"), id, &arena, &memory), PAGE_RECORDS);
    const struct assent_bytes last =
        codec_as_bytes(codec_at(codec_at(records, codec_size(records) - 1), RECORD_VALUE));
    uint8_t *bytes = memory;
    const struct assent_bytes page = {bytes, (size_t)(last.base + last.size - bytes)};
    replace_target();
    assert_true(accepts_page(page));
    for (size_t i = 0; i < page.size * sizeof flips; i++) {
        bytes[i / sizeof flips] ^= flips[i % sizeof flips];
        *(accepts_page(page) ? &accepted : &refused) += 1;
        bytes[i / sizeof flips] ^= flips[i % sizeof flips];
    }
    print_message("%u pages accepted, %u refused\n", accepted, refused);
    assert_true(accepted > 500 && refused > 500);
    codec_arena_close(&arena);
    free(memory);
}

/* ---- restores ---- */

/* The present state stands for the backup. */
static void restore_cluster(struct sm_harness *h)
{
    sm_reincarnate(h);
    OK(run(h, COMMAND_FEATURE_LEVEL, "{'level':%u,'draw':77,'cluster':2,'incarnation':2}", LEVEL_NEWEST));
    OK(run(h, COMMAND_TICK, "{}"));
}

static void a_held_namespace_waits_for_its_confirmation(void **state)
{
    (void)state;
    OK(submit_saga(&a, "order-1"));
    restore_cluster(&a);
    assert_int_equal(submit_saga(&a, "order-2"), ASSENT_NAMESPACE_CLOSED);
    assert_int_equal(run(&a, COMMAND_LAMPORT_TICK, "{'clock':'c'}"), ASSENT_NAMESPACE_CLOSED);
    assert_int_equal(ask(&a, QUERY_TXN_STATUS, "{'xid':'order-2'}"), ASSENT_NAMESPACE_CLOSED);
    assert_true(sm_withholds_call(a.sm, bytes_of("shop"), true));
    OK(ask(&a, QUERY_TXN, "{'xid':'order-1'}"));
    OK(ask(&a, QUERY_NAMESPACES, "{}"));
    assert_true(sm_bool(&a, "namespaces.0.held"));
    OK(run(&a, COMMAND_NAMESPACE_CONFIRM, "{}"));
    assert_true(sm_bool(&a, "othersHeld"));
    assert_false(sm_withholds_call(a.sm, bytes_of("shop"), true));
    sm_reincarnate(&a);
    OK(submit_saga(&a, "order-2"));
    select_namespace("unknown-to-the-backup");
    assert_int_equal(submit_saga(&a, "order-1"), ASSENT_NAMESPACE_CLOSED);
    OK(run(&a, COMMAND_NAMESPACE_CONFIRM, "{'all':true}"));
    assert_false(sm_has_namespace_hold(a.sm));
    OK(submit_saga(&a, "order-1"));
}

static void a_restored_source_keeps_new_work_until_it_is_discarded(void **state)
{
    (void)state;
    OK(run(&a, COMMAND_MESSAGE_SUBMIT, "{'xid':'m','steps':[{'actionUrl':'http://x/1'}]}"));
    restore_cluster(&a);
    OK(run(&a, COMMAND_NAMESPACE_CONFIRM, "{'all':true}"));
    OK(ask(&a, QUERY_MOVE, "{}"));
    assert_int_equal(sm_uint(&a, "acceptedSinceUs"), 0);
    OK(submit_saga(&a, "order-1"));
    id = origin = 5;
    assert_int_equal(take_step(&a, "retire", ",'force':true"), ASSENT_CONFLICT);
    OK(take_step(&a, "retire", ",'force':true,'discard':true"));
    assert_true(sm_withholds_call(a.sm, bytes_of("shop"), true));
    remove_leftovers(&a);
    assert_int_equal(sm_next_work_us(a.sm), INT64_MAX);
    OK(ask(&a, QUERY_TXN, "{'xid':'m','archive':true}"));
    assert_string_equal(sm_text(&a, "status"), "STOPPED");
}

static void a_restored_target_skips_the_numbers_that_it_has_lost(void **state)
{
    (void)state;
    OK(run(&a, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    OK(run(&a, COMMAND_VECTOR_TICK, "{'clock':'v','node':'n'}"));
    begin_move(&a, "");
    finish_move(&a, "");
    OK(take_step(&a, "seal", ",'force':true"));
    id = sm_uint(&a, "id");
    replace_target();
    (void)copy_page(&a);
    OK(take_step(&b, "open", ""));
    OK(run(&b, COMMAND_SEQUENCE_NEXT, "{'name':'invoices'}"));
    assert_true(sm_uint(&b, "first") > 1000000);
    OK(run(&b, COMMAND_VECTOR_TICK, "{'clock':'v','node':'n'}"));
    assert_true(sm_uint(&b, "vector.n") > 1000000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    uint32_t shared_level = LEVEL_NAMESPACE_CLOCKS - 1;
    const struct CMUnitTest tests[] = {
        TEST(repetitions_get_their_results),
        TEST(a_saga_still_knows_its_outbox_row),
        TEST(a_step_keeps_its_history),
        TEST(only_one_cluster_serves),
        TEST(open_processes_move),
        TEST(a_call_of_one_step_moves_between_its_attempts),
        TEST(taken_steps_commits_and_restarts_move),
        TEST(processes_go_on_after_an_abandoned_move),
        TEST(an_abandoned_move_never_opens),
        TEST(a_namespace_in_use_is_not_overwritten),
        TEST(damaged_pages_are_refused),
        cmocka_unit_test_prestate_setup_teardown(shared_numbers_never_repeat, set_up, tear_down,
                                                 &shared_level),
        TEST(own_clocks_move_with_their_namespace),
        TEST(each_branch_has_one_owner),
        TEST(large_rows_take_several_pages),
        TEST(the_copy_follows_every_change),
        TEST(no_page_stops_the_target),
        TEST(a_held_namespace_waits_for_its_confirmation),
        TEST(a_restored_source_keeps_new_work_until_it_is_discarded),
        TEST(a_restored_target_skips_the_numbers_that_it_has_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
