/* Processes.  The test takes the place of the service: it sends the operations of the process "p", and
 * reports its callbacks. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/reported_work.h"
#include "common/codec/conceal.h"
#include "common/codec/level.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/shared/usage.h"
#include "trees.h"

#define KEY     "'signingKey':'0123456789abcdef0123456789abcdef'"
#define WHO     "'by':'ann','reason':'test'"
#define HOUR_MS (3600ll * 1000)
#define OK(rv)  assert_int_equal(rv, ASSENT_OK)

static struct sm_harness *h;

[[gnu::format(printf, 2, 3)]] static int run(uint32_t type, const char *format, ...)
{
    char *args;
    va_list list;
    va_start(list, format);
    assert_true(vasprintf(&args, format, list) >= 0);
    va_end(list);
    const int code = sm_run(h, type, args);
    free(args);
    return code;
}

static void begin_level(unsigned level, unsigned number)
{
    OK(run(COMMAND_FEATURE_LEVEL, "{'level':%u,'draw':%u,'cluster':%u,'incarnation':%u,'wallUs':1}", level,
           number, number, number));
    OK(run(COMMAND_NAMESPACE_CONFIRM, "{'all':true}"));
}

static void begin_incarnation(unsigned number)
{
    begin_level(LEVEL_NEWEST, number);
}

static int start(const char *xid, const char *name, const char *more)
{
    return run(COMMAND_PROCESS_START,
               "{'xid':'%s','name':'%s','url':'http://s/p'," KEY ",'input':[7],'hasUndo':true,"
               "'signals':[{'name':'paid','hasUndo':true},{'name':'approved'}]%s}",
               xid, name, more);
}

static int set_up(void **state)
{
    const int rv = sm_harness_setup(state);
    h = *state;
    h->walled = true;
    begin_incarnation(1);
    OK(start("p", "trip", ""));
    return rv;
}

static int advance(unsigned position, const char *operation)
{
    return run(COMMAND_PROCESS_ADVANCE, "{'xid':'p','position':%u,%s}", position, operation);
}

static int begin_call(unsigned position, const char *xid, const char *more)
{
    return run(COMMAND_PROCESS_ADVANCE,
               "{'xid':'p','position':%u,'call':{'name':'f','xid':'%s','branch':'row',"
               "'queryUrl':'http://s/q'," KEY "%s}}",
               position, xid, more);
}

static void add_step(const char *xid, const char *more)
{
    OK(run(COMMAND_TXN_STEP, "{'xid':'%s','branch':'s','step':'s','cancelUrl':'http://s/x'," KEY "%s}", xid,
           more));
}

static int commit_call(unsigned position, const char *xid, const char *more)
{
    return run(COMMAND_PROCESS_ADVANCE,
               "{'xid':'p','position':%u,'committed':{'xid':'%s','branch':'row','result':5}%s}", position + 1,
               xid, more);
}

static int fail_call(unsigned position, const char *xid, const char *more)
{
    return run(COMMAND_PROCESS_ADVANCE,
               "{'xid':'p','position':%u,'failed':{'xid':'%s','branch':'row','message':'card 4111'%s}}",
               position, xid, more);
}

static void make_call(unsigned position, const char *xid, const char *step)
{
    OK(begin_call(position, xid, ""));
    if (step != NULL)
        add_step(xid, step);
    OK(commit_call(position, xid, ""));
}

static const char *send_signal(const char *name, const char *more)
{
    OK(run(COMMAND_PROCESS_SIGNAL, "{'xid':'p','name':'%s'%s}", name, more));
    return sm_text(h, "fate");
}

static int act(const char *xid, const char *action, const char *more)
{
    return run(COMMAND_TXN_ACT, "{'xid':'%s','act':'%s'," WHO "%s}", xid, action, more);
}

static int take_exit(uint32_t type, unsigned position)
{
    return run(type, "{'xid':'p','position':%u," WHO "}", position);
}

static void pass_time(int64_t ms)
{
    sm_advance(h, ms);
    OK(run(COMMAND_TICK, "{}"));
}

static const char *show(const char *path)
{
    OK(sm_ask(h, QUERY_PROCESS, "{'xid':'p'}"));
    return sm_text(h, path);
}

#define shows(path, expected) assert_string_equal(show(path), expected)

/* The only call that is planned, as "xid:op", or "". */
struct planned {
    char name[80], branch[64], signal[16];
    enum sm_op op;
    uint32_t attempt;
    int64_t in_ms;
};

static struct planned find_planned(void)
{
    struct sm_work_cursor cursor = {0};
    struct sm_work work;
    struct planned p = {.name = ""};
    sm_work_begin(h->sm, &cursor);
    if (sm_work_next(h->sm, &cursor, INT64_MAX - 1, &work)) {
        p = (struct planned){
            .op = work.op, .attempt = work.attempt, .in_ms = (work.due_us - h->now_us) / 1000};
        (void)snprintf(p.name, sizeof p.name, "%.*s:%s", (int)work.xid.size, (const char *)work.xid.base,
                       sm_op_name(work.op));
        (void)snprintf(p.branch, sizeof p.branch, "%.*s", (int)work.branch.size,
                       (const char *)work.branch.base);
        sm_work_load(h->sm, &cursor, &work);
        struct codec_arena arena;
        codec_arena_init(&arena);
        const struct assent_bytes value = codec_as_bytes(
            work.op == SM_OP_COMPENSATE ? codec_get(codec_parse(&arena, work.payload), "value") : NULL);
        if (value.size > 0)
            (void)snprintf(p.signal, sizeof p.signal, "%.*s", (int)value.size, (const char *)value.base);
        codec_arena_close(&arena);
        assert_false(sm_work_next(h->sm, &cursor, INT64_MAX - 1, &work));
    }
    sm_work_end(h->sm, &cursor);
    return p;
}

#define plans(expected) assert_string_equal(find_planned().name, expected)

static int report_planned(const struct planned *p, enum sm_outcome outcome, const char *more)
{
    return run(COMMAND_BRANCH_REPORT,
               "{'xid':'%.*s','branch':'%s','op':%d,'attempt':%u,'success':false,'outcome':%d%s}",
               (int)strcspn(p->name, ":"), p->name, p->branch, p->op, p->attempt, outcome, more);
}

static void respond(const char *name, enum sm_outcome outcome, const char *more)
{
    const struct planned p = find_planned();
    assert_string_equal(p.name, name);
    OK(report_planned(&p, outcome, more));
}

static void succeed(const char *name)
{
    respond(name, SM_OUTCOME_SUCCESS, "");
}

/* `value` is that of the signal, or "" for the start. */
static void undo(const char *value)
{
    assert_string_equal(find_planned().signal, value);
    succeed("p:compensate");
}

/* ---- runs and calls ---- */

static void an_id_starts_once(void **state)
{
    (void)state;
    OK(start("p", "trip", ",'version':2"));
    assert_false(sm_bool(h, "created"));
    assert_int_equal(start("p", "other", ""), ASSENT_EXISTS);
    begun(h, "t", "", "");
    assert_int_equal(start("t", "trip", ""), ASSENT_EXISTS);
    assert_int_equal(sm_ask(h, QUERY_PROCESS, "{'xid':'t'}"), ASSENT_INVALID);
    assert_int_equal(run(COMMAND_PROCESS_SIGNAL, "{'xid':'q','name':'paid'}"), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(run(COMMAND_PROCESS_START, "{'xid':'q','name':'n','url':''," KEY "}"), ASSENT_INVALID);
    assert_int_equal(advance(0, "'incarnation':'0000000000000001','end':{}"), ASSENT_TXN_NOT_FOUND);
    plans("p:callback");
}

static void calls_commit_in_order_when_the_function_returns(void **state)
{
    (void)state;
    make_call(0, "a", ",'confirmUrl':'http://s/c'");
    make_call(1, "b", ",'confirmUrl':'http://s/c'");
    stands(h, "a", "PREPARING");
    assert_int_equal(rollback(h, "a"), ASSENT_TXN_DECIDED);
    pass_time(HOUR_MS);
    sm_reincarnate(h);
    OK(advance(2, "'end':{'result':'done'}"));
    succeed("a:confirm");
    stands(h, "p", "COMMITTING");
    succeed("b:confirm");
    shows("status", "COMMITTED");
    shows("result", "\"done\"");
    shows("journal.1.xid", "b");
    shows("journal.1.value", "5");
    plans("");
}

static void a_failure_undoes_everything_in_reverse(void **state)
{
    (void)state;
    make_call(0, "a", "");
    assert_string_equal(send_signal("paid", ",'value':1"), "STORED");
    assert_string_equal(send_signal("paid", ",'value':2"), "STORED");
    OK(advance(1, "'wait':{'name':'paid'}"));
    assert_string_equal(sm_text(h, "entry.value"), "1");
    make_call(2, "b", "");
    OK(advance(3, "'end':{'failure':'no room'}"));
    for (int i = 0; i < 30; i++) /* without a limit */
        respond("p:compensate", SM_OUTCOME_FAILURE, ",'error':'HTTP 409'");
    shows("error", "the undo of the signal paid: HTTP 409");
    undo("2");
    succeed("b:cancel");
    undo("1");
    succeed("a:cancel");
    undo("");
    shows("status", "ROLLED_BACK");
    shows("reason", "no room");
    shows("outcome", "");
    shows("signals.0.state", "UNDONE");
}

static void the_position_is_the_fence(void **state)
{
    (void)state;
    assert_int_equal(begin_call(1, "a", ""), ASSENT_CONFLICT);
    OK(begin_call(0, "a", ""));
    plans("");
    assert_int_equal(begin_call(0, "b", ""), ASSENT_CONFLICT);
    assert_int_equal(advance(0, "'end':{}"), ASSENT_CONFLICT);
    assert_int_equal(advance(0, "'end':{},'wait':{}"), ASSENT_INVALID);
    assert_int_equal(commit_call(5, "a", ",'end':{}"), ASSENT_CONFLICT);
    shows("journal.0.outcome", "result"); /* it counts all the same */
    assert_int_equal(fail_call(0, "a", ""), ASSENT_CONFLICT);
    assert_int_equal(commit_call(0, "b", ",'end':{}"), ASSENT_CONFLICT); /* another attempt stands */
    assert_int_equal(begin_call(1, "a", ""), ASSENT_EXISTS);
    OK(commit_call(0, "a", ",'end':{}"));
    stands(h, "p", "COMMITTED");
}

static void a_refusal_is_recorded_after_its_compensation(void **state)
{
    (void)state;
    OK(begin_call(0, "a", ""));
    add_step("a", "");
    OK(fail_call(0, "a", ",'refused':true,'failedBranch':'s','failure':'declined'"));
    shows("journal.0.outcome", "");
    succeed("a:cancel");
    shows("journal.0.message", "card 4111");
    assert_true(sm_bool(h, "journal.0.refused"));
    assert_true(find_planned().in_ms <= 0);
    OK(sm_ask(h, QUERY_TXN, "{'xid':'a'}"));
    assert_string_equal(sm_text(h, "branches.0.failure"), "declined");
}

static void other_failures_are_repeated_until_their_limit(void **state)
{
    (void)state;
    char xid[16];
    for (unsigned i = 0; i < 1100; i++) { /* more than a transaction may have children */
        (void)snprintf(xid, sizeof xid, "a%u", i);
        OK(begin_call(0, xid, ""));
        OK(fail_call(0, xid, ""));
        assert_in_range((i < 10 ? 1000 << i : 600'000) - find_planned().in_ms, 0, 2);
    }
    shows("error", "card 4111");
    assert_int_equal(sm_uint(h, "current.attempts"), 1100);
    pass_time(24 * HOUR_MS);
    OK(sm_ask(h, QUERY_TXN_LIST, "{'failing':true,'overdueMs':3600000}"));
    assert_int_equal(sm_count(h, "transactions"), 1);
    OK(begin_call(0, "limited", ",'retryMs':5000")); /* corrected code gives it a limit */
    OK(fail_call(0, "limited", ""));
    assert_in_range(find_planned().in_ms, 4990, 5000);
    pass_time(5000);
    OK(begin_call(0, "mistake", ",'retryMs':5000"));
    OK(fail_call(0, "mistake", ",'stop':true"));
    shows("journal.0.outcome", "");
    OK(begin_call(0, "last", ",'retryMs':5000"));
    OK(fail_call(0, "last", ""));
    shows("journal.0.outcome", "failure");
    assert_false(sm_bool(h, "journal.0.refused"));
}

static int set_up_previous_release(void **state)
{
    const int rv = sm_harness_setup(state);
    h = *state;
    h->walled = true;
    begin_level(LEVEL_PROCESSES, 1);
    OK(start("p", "trip", ""));
    return rv;
}

static void a_process_of_the_previous_release_keeps_its_six_hours(void **state)
{
    (void)state;
    begin_incarnation(1);
    OK(begin_call(0, "a", ""));
    OK(fail_call(0, "a", ""));
    pass_time(6 * HOUR_MS);
    OK(begin_call(0, "b", ""));
    OK(fail_call(0, "b", ""));
    shows("journal.0.outcome", "failure");
}

static void the_third_compensated_attempt_pauses_for_an_hour(void **state)
{
    (void)state;
    const int64_t pauses_ms[] = {1000, 2000, 4000, HOUR_MS, 2 * HOUR_MS};
    char xid[16], cancel[32], undone[16];
    (void)snprintf(undone, sizeof undone, ",'work':%d", REPORTED_WORK_UNDONE);
    for (unsigned i = 0; i < 5; i++) {
        (void)snprintf(xid, sizeof xid, "a%u", i);
        (void)snprintf(cancel, sizeof cancel, "%s:cancel", xid);
        OK(begin_call(0, xid, ""));
        add_step(xid, "");
        OK(fail_call(0, xid, i == 0 ? ",'failedBranch':'s'" : "")); /* the first step has not committed */
        respond(cancel, SM_OUTCOME_SUCCESS, undone);
        assert_in_range(pauses_ms[i] - find_planned().in_ms, 0, 2);
    }
}

static void a_flagged_attempt_suspends_it(void **state)
{
    (void)state;
    OK(begin_call(0, "a", ""));
    OK(fail_call(0, "a", ",'outcome':'HEURISTIC'"));
    shows("status", "SUSPENDED");
    shows("outcome", "HEURISTIC");
    plans("");
    OK(act("p", "resume", ""));
    plans("p:callback");
    OK(begin_call(0, "b", ""));
    OK(fail_call(0, "b", ""));
    shows("status", "ACTIVE");
}

static void equal_attempts_without_an_effect_share_an_event(void **)
{
    for (char xid[] = "a"; xid[0] < 'e'; xid[0]++) {
        OK(begin_call(0, xid, ""));
        OK(fail_call(0, xid, ""));
    }
    OK(sm_ask(h, QUERY_PROCESS_STORY, "{'xid':'p'}"));
    assert_string_equal(sm_text(h, "events.0.xid"), "c");
    assert_string_equal(sm_text(h, "events.1.xid"), "d");
    assert_string_equal(sm_text(h, "events.1.message"), "card 4111");
    assert_int_equal(sm_ask(h, QUERY_PROCESS_STORY, "{'xid':'p','after':'-1'}"), ASSENT_INVALID);
}

static void a_late_refusal_counts_until_the_next_attempt(void **state)
{
    (void)state;
    OK(begin_call(0, "a", ",'timeoutMs':50"));
    pass_time(50);
    respond("a:query", SM_OUTCOME_FAILURE, "");
    OK(begin_call(0, "b", ",'timeoutMs':50"));
    assert_int_equal(fail_call(0, "a", ",'refused':true"), ASSENT_CONFLICT);
    pass_time(50);
    respond("b:query", SM_OUTCOME_FAILURE, "");
    shows("journal.0.outcome", "");
    OK(fail_call(0, "b", ",'refused':true"));
    shows("journal.0.message", "card 4111");
    assert_true(find_planned().in_ms <= 0);
}

static void report_cancel(const char *branch, unsigned attempt, enum sm_outcome outcome)
{
    struct planned p = {.name = "a", .op = SM_OP_CANCEL, .attempt = attempt};
    (void)snprintf(p.branch, sizeof p.branch, "%s", branch);
    OK(report_planned(&p, outcome, outcome == SM_OUTCOME_SUCCESS ? "" : ",'error':'HTTP 503'"));
}

static void fail_with_failing_compensation(const char *more)
{
    OK(begin_call(0, "a", more));
    add_step("a", "");
    OK(run(COMMAND_TXN_STEP, "{'xid':'a','branch':'t','step':'t','cancelUrl':'http://s/x'," KEY "}"));
    OK(fail_call(0, "a", ",'failedBranch':'t'"));
    report_cancel("t", 0, SM_OUTCOME_ERROR);
    report_cancel("t", 1, SM_OUTCOME_ERROR);
    shows("error", ""); /* it waits for the step that has committed */
    report_cancel("s", 0, SM_OUTCOME_SUCCESS);
    shows("error", "HTTP 503");
    shows("journal.0.outcome", "");
}

static void a_failing_compensation_holds_the_end_but_not_the_limit(void **state)
{
    (void)state;
    fail_with_failing_compensation(",'retryMs':5000");
    pass_time(5000);
    shows("journal.0.outcome", "failure");
    OK(advance(1, "'end':{}"));
    stands(h, "p", "COMMITTING");
    OK(act("p", "pause", ""));
    OK(act("p", "resume", ""));
    OK(act("a", "pause", ""));
    plans("");
    OK(act("a", "resume", ""));
    succeed("a:cancel");
    stands(h, "p", "COMMITTED");
}

static void a_failing_compensation_holds_no_undo(void **state)
{
    (void)state;
    fail_with_failing_compensation("");
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'}"));
    OK(act("p", "skip", ",'branch':'00'")); /* the undo of the start is due */
    stands(h, "p", "ROLLING_BACK");
    succeed("a:cancel");
    stands(h, "p", "ROLLED_BACK");
}

static void a_busy_instance_is_no_failure(void **state)
{
    (void)state;
    respond("p:callback", SM_OUTCOME_ONGOING, ",'error':'HTTP 429'");
    shows("error", "");
    assert_in_range(find_planned().in_ms, 990, 1000);
}

/* ---- a call of one step ---- */

/* What follows "call-" in its xid, and "step-" in its branch. */
static char step_id[64];

static int begin_step(const char *more)
{
    char start_id[40];
    (void)snprintf(start_id, sizeof start_id, "%s", show("startId"));
    const unsigned position = sm_count(h, "journal");
    (void)snprintf(step_id, sizeof step_id, "%s-%u-%u", start_id, position, (unsigned)sm_uint(h, "round"));
    return run(COMMAND_PROCESS_ADVANCE,
               "{'xid':'p','position':%u,'step':{'name':'f','branch':'step-%s','step':'s',"
               "'cancelUrl':'http://s/x'," KEY "%s}}",
               position, step_id, more);
}

static int report_step(const char *report, unsigned attempt, const char *more)
{
    return run(COMMAND_PROCESS_ADVANCE,
               "{'xid':'p','position':%d,'%s':{'xid':'call-%s','branch':'step-%s','attempt':%u%s}}",
               report[0] == 'c', report, step_id, step_id, attempt, more);
}

static int add_other_step(const char *incarnation)
{
    return run(COMMAND_TXN_STEP,
               "{'xid':'call-%s','incarnation':'%s','branch':'o','step':'o','cancelUrl':'http://s/x'," KEY
               "}",
               step_id, incarnation);
}

static void cancel_step(void)
{
    char name[80];
    (void)snprintf(name, sizeof name, "call-%s:cancel", step_id);
    succeed(name);
}

static void the_attempts_of_one_step_share_its_registration(void **state)
{
    (void)state;
    char first[40];
    OK(begin_step(",'payload':[1],'timeoutMs':50"));
    (void)snprintf(first, sizeof first, "%s", sm_text(h, "incarnation"));
    assert_int_equal(begin_step(""), ASSENT_CONFLICT);
    pass_time(50);
    plans("p:callback"); /* neither a query nor a cancel */
    shows("error", "timeout");
    assert_int_equal(add_other_step(first), ASSENT_TXN_NOT_FOUND);
    OK(begin_step(",'payload':[2]"));
    assert_string_equal(sm_text(h, "payload"), "[1]");
    assert_int_equal(sm_uint(h, "attempt"), 2);
    assert_int_equal(report_step("committed", 1, ""), ASSENT_CONFLICT);
    assert_int_equal(report_step("failed", 1, ",'refused':true"), ASSENT_CONFLICT);
    OK(report_step("failed", 2, ",'message':'it is down'"));
    shows("error", "it is down");
    sm_reincarnate(h);
    OK(begin_step(",'timeoutMs':50"));
    pass_time(50);
    OK(report_step("committed", 3, ",'result':5")); /* late, but before the next attempt */
    shows("journal.0.value", "5");
    OK(advance(1, "'end':{'failure':'no room'}"));
    cancel_step();
    undo("");
    shows("outcome", "");
}

static void one_step_with_other_work_gets_a_new_id(void **state)
{
    (void)state;
    char incarnation[40];
    OK(begin_step(""));
    (void)snprintf(incarnation, sizeof incarnation, "%s", sm_text(h, "incarnation"));
    OK(add_other_step(incarnation));
    assert_true(sm_bool(h, "inCall"));
    OK(report_step("failed", 1, ",'message':'it is down'"));
    cancel_step();
    cancel_step();
    assert_int_equal(report_step("committed", 1, ""), ASSENT_CONFLICT);
    shows("outcome", "");
    assert_int_equal(sm_uint(h, "round"), 1);
    OK(begin_step(""));
    OK(report_step("failed", 2, ",'refused':true"));
    shows("journal.0.outcome", "");
    cancel_step();
    shows("journal.0.outcome", "failure");
    assert_int_equal(sm_uint(h, "round"), 0);
}

static void one_step_is_cancelled_before_anything_takes_its_place(void **state)
{
    (void)state;
    OK(begin_step(""));
    OK(report_step("failed", 1, ""));
    assert_int_equal(take_exit(COMMAND_PROCESS_FINISH, 0), ASSENT_CONFLICT);
    assert_int_equal(advance(0, "'end':{}"), ASSENT_CONFLICT);
    cancel_step();
    plans("p:callback");
    OK(begin_step(""));
    OK(report_step("failed", 2, ""));
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'}"));
    cancel_step();
    undo("");
    stands(h, "p", "ROLLED_BACK");
}

static void the_row_of_a_lost_start_gives_its_steps_the_same_ids(void **state)
{
    static const char row[] = ",'ofRow':'db','rowCreatedUs':1";
    char ids[3][40];
    for (int i = 0; i < 3; i++) {
        (void)sm_harness_teardown(state);
        (void)sm_harness_setup(state);
        h = *state;
        begin_incarnation((unsigned)i + 1);
        OK(start(i < 2 ? "p" : "q", "trip", row));
        OK(sm_ask(h, QUERY_PROCESS, i < 2 ? "{'xid':'p'}" : "{'xid':'q'}"));
        (void)snprintf(ids[i], sizeof ids[i], "%s", sm_text(h, "startId"));
    }
    assert_string_equal(ids[0], ids[1]);
    assert_string_not_equal(ids[0], ids[2]);
}

/* ---- exits ---- */

static void an_operator_fails_the_open_call(void **state)
{
    (void)state;
    assert_int_equal(take_exit(COMMAND_PROCESS_FAIL_CALL, 0), ASSENT_CONFLICT);
    OK(begin_call(0, "a", ""));
    assert_int_equal(take_exit(COMMAND_PROCESS_FAIL_CALL, 0), ASSENT_CONFLICT);
    OK(fail_call(0, "a", ""));
    assert_int_equal(take_exit(COMMAND_PROCESS_FAIL_CALL, 1), ASSENT_CONFLICT);
    OK(take_exit(COMMAND_PROCESS_FAIL_CALL, 0));
    shows("journal.0.message", "card 4111");
    plans("p:callback");
    OK(begin_step(",'timeoutMs':50"));
    pass_time(50);
    OK(act("p", "pause", ""));
    OK(take_exit(COMMAND_PROCESS_FAIL_CALL, 1));
    cancel_step();
    OK(take_exit(COMMAND_PROCESS_FINISH, 2));
    stands(h, "p", "COMMITTED");
    OK(sm_ask(h, QUERY_AUDIT, "{}"));
    assert_non_null(strstr(sm_json(h), "\"fail-call\""));
}

static void an_operator_discards_a_signal_and_fences_the_runs_that_have_it(void **state)
{
    (void)state;
    char stale[80];
    (void)snprintf(stale, sizeof stale, "'incarnation':'%s','end':{}", show("incarnation"));
    (void)send_signal("paid", ",'value':1");
    (void)send_signal("paid", ",'value':2");
    OK(advance(0, "'wait':{'name':'paid'}"));
    assert_int_equal(take_exit(COMMAND_PROCESS_DISCARD_SIGNAL, 0), ASSENT_CONFLICT); /* it has not stopped */
    OK(advance(1, "'stop':{'message':'the value does not fit'}"));
    OK(take_exit(COMMAND_PROCESS_DISCARD_SIGNAL, 0));
    assert_true(find_planned().in_ms <= 0);
    shows("signals.0.state", "FLAGGED");
    OK(advance(0, "'wait':{'name':'paid'}"));
    assert_string_equal(sm_text(h, "entry.value"), "2");
    assert_int_equal(advance(1, stale), ASSENT_TXN_NOT_FOUND);
    OK(advance(1, "'end':{}"));
    shows("status", "COMMITTED");
    shows("outcome", "HEURISTIC");
}

static void an_operator_finishes_it_without_any_undo(void **state)
{
    (void)state;
    make_call(0, "a", ",'confirmUrl':'http://s/c'");
    (void)send_signal("paid", ",'value':1");
    (void)send_signal("seen", ",'hasUndo':false,'harmless':true");
    assert_int_equal(take_exit(COMMAND_PROCESS_FINISH, 0), ASSENT_CONFLICT);
    OK(take_exit(COMMAND_PROCESS_FINISH, 1));
    succeed("a:confirm");
    shows("status", "COMMITTED");
    shows("result", "");
    shows("signals.0.state", "FLAGGED");
    shows("signals.1.state", "DISCARDED");
    assert_int_equal(take_exit(COMMAND_PROCESS_FINISH, 1), ASSENT_TXN_DECIDED);
    assert_string_equal(send_signal("seen", ""), "DISCARDED");
    assert_string_equal(send_signal("paid", ",'value':2"), "UNDONE");
}

/* ---- crashes, cancellations and changed code ---- */

static void after_a_crash_the_row_decides(void **state)
{
    (void)state;
    OK(begin_call(0, "a", ",'timeoutMs':50"));
    add_step("a", "");
    pass_time(50);
    assert_int_equal(act("a", "skip", ",'branch':'00'"), ASSENT_BRANCH_NOT_FOUND); /* it has no result */
    respond("a:query", SM_OUTCOME_FAILURE, "");
    succeed("a:cancel");
    shows("error", "timeout");
    OK(begin_call(0, "b", ""));
    pass_time(60'000);
    respond("b:query", SM_OUTCOME_SUCCESS, ",'resultKind':1,'result':8");
    shows("journal.0.value", "8");
    shows("error", "");
    stands(h, "b", "PREPARING");
    plans("p:callback");
}

static void a_cancellation_asks_for_the_open_call(void **state)
{
    (void)state;
    OK(begin_call(0, "a", ""));
    add_step("a", "");
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'," WHO "}"));
    plans("a:query");
    assert_int_equal(commit_call(0, "a", ",'end':{}"), ASSENT_TXN_DECIDED);
    succeed("a:cancel");
    undo("");
    shows("journal.0.outcome", "result");
    shows("status", "ROLLED_BACK");
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'}"));
    OK(sm_ask(h, QUERY_AUDIT, "{}"));
    assert_non_null(strstr(sm_json(h), "\"cancel\""));
}

static void a_cancellation_may_come_too_late(void **state)
{
    (void)state;
    OK(advance(0, "'end':{}"));
    assert_int_equal(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'}"), ASSENT_TXN_DECIDED);
    shows("outcome", "");
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p','ofRow':'r'}"));
    shows("outcome", "HEURISTIC");
}

static void runs_are_repeated_and_never_wait_for_each_other(void **state)
{
    (void)state;
    for (int i = 0; i < 30; i++)
        respond("p:callback", SM_OUTCOME_ERROR, ",'error':'HTTP 500'");
    succeed("p:callback"); /* but it has done nothing */
    assert_true(find_planned().in_ms > 10'000);
    OK(act("p", "retry", ""));
    const struct planned first = find_planned();
    OK(advance(0, "'wait':{'name':'paid'}"));
    plans("");
    (void)send_signal("paid", "");
    const struct planned second = find_planned();
    assert_true(second.in_ms <= 0);
    assert_string_not_equal(second.branch, first.branch);
    assert_int_equal(report_planned(&first, SM_OUTCOME_ERROR, ""), ASSENT_REPORT_STALE);
    OK(advance(1, "'wait':{'timeoutMs':0}"));
    assert_string_equal(find_planned().branch, second.branch);
    succeed("p:callback");
    assert_true(find_planned().in_ms <= 0);
}

static void changed_code_stops_it_and_loses_nothing(void **state)
{
    (void)state;
    OK(advance(0, "'wait':{'name':'paid','timeoutMs':1000}"));
    assert_int_equal(begin_call(0, "a", ""), ASSENT_INVALID);
    assert_string_equal(sm_detail(h), "at position 0 the process waits for the signal paid");
    assert_int_equal(advance(0, "'end':{}"), ASSENT_INVALID);
    OK(advance(0, "'stop':{'message':'position 0 differs'}"));
    shows("error", "position 0 differs");
    OK(sm_ask(h, QUERY_TXN_LIST, "{'failing':true}"));
    assert_int_equal(sm_count(h, "transactions"), 1);
    plans("p:callback");
    OK(advance(0, "'wait':{'name':'paid','timeoutMs':9000}")); /* the first deadline stays */
    shows("error", "");
    pass_time(1000);
    shows("journal.0.outcome", "timeout");
}

/* ---- signals and dates ---- */

static void a_signal_is_used_undone_or_flagged(void **state)
{
    (void)state;
    assert_int_equal(run(COMMAND_PROCESS_SIGNAL, "{'xid':'p','name':'piad'}"), ASSENT_INVALID);
    assert_string_equal(send_signal("paid", ",'id':'x','value':1"), "STORED");
    assert_string_equal(send_signal("paid", ",'id':'x','value':2"), "REPEATED");
    assert_string_equal(send_signal("new", ",'hasUndo':false,'ofRow':'r','value':3"), "STORED");
    assert_string_equal(send_signal("new", ",'hasUndo':false,'ofRow':'r','value':3"), "REPEATED");
    OK(advance(0, "'wait':{'name':'new'}"));
    OK(advance(1, "'end':{}"));
    undo("1");
    shows("status", "COMMITTED");
    shows("signals.1.state", "USED");
    assert_string_equal(send_signal("paid", ",'id':'x'"), "REPEATED");
    assert_string_equal(send_signal("paid", ",'value':4"), "UNDONE");
    pass_time(30 * 24 * HOUR_MS); /* its retention does not end meanwhile */
    undo("4");
    shows("outcome", "");
    assert_string_equal(send_signal("approved", ""), "FLAGGED");
    shows("status", "COMMITTED");
    shows("outcome", "HEURISTIC");
}

static void an_unread_signal_without_an_undo_is_flagged(void **state)
{
    (void)state;
    OK(advance(0, "'wait':{'name':'approved','timeoutMs':10}"));
    sm_advance(h, 10);
    assert_string_equal(send_signal("approved", ""), "STORED");
    shows("journal.0.outcome", "timeout");
    OK(advance(1, "'end':{}"));
    shows("signals.0.state", "FLAGGED");
    shows("outcome", "HEURISTIC");
}

static void a_date_is_met_by_the_wall_clock(void **state)
{
    (void)state;
    char wait[64];
    const long long until_ms = h->now_us / 1000 + 10 * HOUR_MS;
    (void)snprintf(wait, sizeof wait, "'wait':{'untilMs':%lld}", until_ms);
    OK(advance(0, wait));
    OK(sm_ask(h, QUERY_TXN, "{'xid':'p'}"));
    assert_int_equal(sm_uint(h, "current.untilMs"), until_ms);
    OK(sm_ask(h, QUERY_TXN_LIST, "{'waitingFor':'SLEEP'}"));
    assert_int_equal(sm_count(h, "transactions"), 1);
    h->apart_us -= 5 * HOUR_MS * 1000;
    pass_time(10 * HOUR_MS);
    plans("");
    OK(sm_ask(h, QUERY_TXN_LIST, "{'overdueMs':1}"));
    assert_int_equal(sm_count(h, "transactions"), 0);
    h->apart_us += 4 * HOUR_MS * 1000; /* all nodes were down */
    pass_time(0);
    assert_in_range(sm_next_due_us(h->sm) - h->now_us, (HOUR_MS - 1000) * 1000, HOUR_MS * 1000);
    pass_time(HOUR_MS);
    plans("p:callback");
    OK(sm_ask(h, QUERY_TXN_LIST, "{'overdueMs':1000}")); /* it has only just become due */
    assert_int_equal(sm_count(h, "transactions"), 0);
}

/* ---- limits and other routes ---- */

static void a_long_journal_ends_in_parts(void **state)
{
    (void)state;
    char xid[16];
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(xid, sizeof xid, "a%u", i);
        make_call(i, xid, NULL);
    }
    assert_int_equal(begin_call(1000, "b", ""), ASSENT_INVALID);
    assert_int_equal(advance(1000, "'wait':{}"), ASSENT_INVALID);
    OK(advance(1000, "'end':{}"));
    stands(h, "a0", "COMMITTED");
    stands(h, "a100", "PREPARING");
    for (int i = 0; i < 32; i++)
        pass_time(0);
    stands(h, "p", "COMMITTED");
    pass_time(30 * 24 * HOUR_MS);
    for (int i = 0; i < 200; i++)
        pass_time(0);
    OK(sm_ask(h, QUERY_TXN_LIST, "{}"));
    assert_int_equal(sm_count(h, "transactions"), 0);
    OK(start("p", "trip", ""));
    shows("journal.0.kind", "");
}

static void values_have_limits(void **state)
{
    (void)state;
#define LONG_SIGNAL "{'xid':'p','name':'paid','value':'%0*d'}"
    assert_int_equal(run(COMMAND_PROCESS_SIGNAL, LONG_SIGNAL, 65535, 0), ASSENT_TOO_LARGE);
    assert_int_equal(run(COMMAND_PROCESS_ADVANCE, "{'xid':'p','position':0,'end':{'result':'%065535d'}}", 0),
                     ASSENT_INVALID);
    for (unsigned i = 0; i < 1000; i++)
        OK(run(COMMAND_PROCESS_SIGNAL, LONG_SIGNAL, i < 50 ? 65534 : 1, 0));
    assert_int_equal(run(COMMAND_PROCESS_SIGNAL, LONG_SIGNAL, 1, 0), ASSENT_LIMIT);
    for (unsigned i = 0; i < 48; i++)
        OK(advance(i, "'wait':{'name':'paid'}"));
    assert_int_equal(advance(48, "'wait':{'name':'paid'}"), ASSENT_INVALID);
    shows("signals.999.name", "paid");
    assert_true(sm_bool(h, "signals.49.valueOmitted"));
}

static void locks_and_other_routes_are_refused(void **state)
{
    (void)state;
    OK(run(COMMAND_RESOURCE_PUT, "{'resource':'db','kind':'application'}"));
    OK(begin_call(0, "a", ""));
    assert_int_equal(begin(h, "x", "a", "'mode':'XA'"), ASSENT_INVALID);
    begun(h, "n", "a", BRANCH);
    assert_int_equal(begin(h, "x", "n", "'mode':'AT'"), ASSENT_INVALID);
    assert_non_null(strstr(sm_detail(h), "within a process"));
    assert_int_equal(begin(h, "x", "p", ""), ASSENT_INVALID);
    assert_int_equal(run(COMMAND_FREEZE, "{'xid':'p','resource':'r'}"), ASSENT_INVALID);
    assert_int_equal(run(COMMAND_WORKFLOW_PREPARE, "{'xid':'p','keep':true}"), ASSENT_INVALID);
    assert_int_equal(run(COMMAND_WORKFLOW_STEP, "{'xid':'p','branch':'b','op':'o','status':'FAILED'}"),
                     ASSENT_INVALID);
    assert_int_equal(run(COMMAND_WORKFLOW_END, "{'xid':'p','status':'FAILED','keep':true}"), ASSENT_INVALID);
    assert_int_equal(run(COMMAND_TXN_CONCLUDE, "{'xid':'a','branch':'row','committed':true}"),
                     ASSENT_INVALID);
    assert_int_equal(commit(h, "p"), ASSENT_INVALID);
    assert_int_equal(rollback(h, "p"), ASSENT_INVALID);
    assert_int_equal(commit(h, "a"), ASSENT_CONFLICT);
    OK(commit(h, "n"));
    OK(commit_call(0, "a", ",'end':{}"));
    succeed("n:confirm");
}

static void a_process_counts_once_in_its_quota(void **state)
{
    (void)state;
    OK(run(COMMAND_QUOTA_PUT, "{'openTransactions':2}"));
    make_call(0, "a", NULL);
    make_call(1, "b", NULL);
    OK(start("q", "trip", ""));
    assert_int_equal(start("r", "trip", ""), ASSENT_QUOTA_EXCEEDED);
    make_call(2, "c", NULL);
}

static void a_viewer_sees_no_data(void **state)
{
    (void)state;
    struct codec_writer query, concealed;
    OK(begin_call(0, "a", ""));
    OK(fail_call(0, "a", ",'refused':true"));
    (void)send_signal("paid", ",'value':'card 4111'");
    OK(run(COMMAND_PROCESS_START,
           "{'xid':'q','name':'n','url':'http://s'," KEY ",'input':'card 4111','context':'card 4111'}"));
    OK(run(COMMAND_PROCESS_ADVANCE, "{'xid':'q','position':0,'stop':{'message':'card 4111'}}"));
    OK(advance(1, "'end':{'failure':'card 4111'}"));
    static const uint32_t types[] = {QUERY_PROCESS, QUERY_TXN, QUERY_PROCESS_STORY};
    for (int i = 0; i < 5; i++) {
        codec_writer_init(&query);
        codec_writer_init(&concealed);
        const struct assent_bytes result =
            sm_query(h->sm, sm_encode(&query, true, types[i / 2], &h->session,
                                      i % 2 == 0 ? "{'xid':'p'}" : "{'xid':'q'}"));
        assert_true(bytes_contain(result, "card 4111") && conceal_result(result, &concealed));
        assert_false(bytes_contain(codec_written(&concealed), "card 4111"));
        codec_writer_close(&concealed);
        codec_writer_close(&query);
    }
}

static void a_viewer_sees_no_reason_of_a_cancellation_and_no_id_of_a_signal(void **)
{
    static const struct {
        uint32_t type;
        const char *args;
    } queries[] = {
        {QUERY_PROCESS, "{'xid':'p'}"},     {QUERY_TXN, "{'xid':'p'}"}, {QUERY_TXN_STATUS, "{'xid':'p'}"},
        {QUERY_TXN_ACTIONS, "{'xid':'p'}"}, {QUERY_TXN_LIST, "{}"},     {QUERY_AUDIT, "{'xid':'p'}"}};
    struct codec_writer query, concealed;
    (void)send_signal("paid", ",'id':'card 4111'");
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p','by':'shop','reason':'calls to card 4111 fail'}"));
    shows("reason", "calls to card 4111 fail");
    for (size_t i = 0; i < sizeof queries / sizeof queries[0]; i++) {
        codec_writer_init(&query);
        codec_writer_init(&concealed);
        const struct assent_bytes result =
            sm_query(h->sm, sm_encode(&query, true, queries[i].type, &h->session, queries[i].args));
        assert_true(bytes_contain(result, "card 4111") && conceal_result(result, &concealed));
        assert_false(bytes_contain(codec_written(&concealed), "card 4111"));
        codec_writer_close(&concealed);
        codec_writer_close(&query);
    }
}

/* ---- operators and restores ---- */

static void a_paused_process_only_stores_what_happens(void **state)
{
    (void)state;
    OK(begin_call(0, "a", ""));
    OK(act("p", "pause", ""));
    assert_int_equal(commit_call(0, "a", ",'end':{}"), ASSENT_CONFLICT);
    plans("");
    OK(act("p", "resume", ""));
    plans("p:callback");
    OK(advance(1, "'wait':{'name':'paid','timeoutMs':10}"));
    OK(act("p", "pause", ""));
    pass_time(20);
    plans("");
    OK(act("p", "resume", ""));
    shows("journal.1.outcome", "timeout");
    plans("p:callback");
}

static void back_does_what_its_preview_says(void **state)
{
    (void)state;
    make_call(0, "a", "");
    (void)send_signal("paid", ",'value':1");
    OK(sm_ask(h, QUERY_TXN_ACTIONS, "{'xid':'p','action':'back'}"));
    assert_string_equal(sm_text(h, "actions.0.status"), "ROLLED_BACK");
    assert_int_equal(sm_count(h, "actions.0.calls"), 3);
    assert_string_equal(sm_text(h, "actions.0.calls.0.url"), "http://s/p");
    assert_string_equal(sm_text(h, "actions.0.calls.1.xid"), "a");
    OK(act("p", "back", ""));
    const struct planned skipped = find_planned();
    OK(act("p", "skip", ",'branch':'00'"));
    shows("signals.0.state", "FLAGGED");
    shows("outcome", "UNVERIFIED");
    respond("a:cancel", SM_OUTCOME_ERROR, "");
    assert_true(find_planned().in_ms > 0);
    OK(act("p", "retry", "")); /* reaches the call that it waits for */
    assert_true(find_planned().in_ms <= 0);
    succeed("a:cancel");
    assert_int_equal(report_planned(&skipped, SM_OUTCOME_SUCCESS, ""), ASSENT_REPORT_STALE);
    undo("");
    stands(h, "p", "ROLLED_BACK");
}

static void a_stopped_process_flags_its_signals(void **state)
{
    (void)state;
    make_call(0, "a", "");
    (void)send_signal("paid", "");
    OK(act("p", "force", ""));
    shows("signals.0.state", "FLAGGED");
    shows("outcome", "HEURISTIC");
    assert_string_equal(send_signal("paid", ""), "FLAGGED");
    plans("");
    stands(h, "a", "STOPPED");
}

static void a_stopped_process_stops_its_calls(void **)
{
    char xid[16];
    for (unsigned i = 0; i < 40; i++) { /* more than one command passes */
        (void)snprintf(xid, sizeof xid, "c%u", i);
        make_call(i, xid, "");
    }
    OK(begin_call(40, "open", ""));
    OK(act("p", "force", ""));
    pass_time(60'000);
    plans("");
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'status':'ACTIVE,PREPARING'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "transactions"), 0);
    stands(h, "c39", "STOPPED");
    stands(h, "open", "STOPPED");
    shows("outcome", "UNVERIFIED"); /* the open call may still commit */
}

static void a_stopped_call_is_a_failure(void **state)
{
    (void)state;
    OK(begin_call(0, "a", ""));
    OK(act("a", "force", ""));
    shows("journal.0.outcome", "failure");
    shows("outcome", "UNVERIFIED");
    plans("p:callback");
}

static void a_process_in_doubt_is_committed_without_a_run_or_an_undo(void **)
{
    make_call(0, "a", ",'confirmUrl':'http://s/c'");
    OK(begin_call(1, "b", ""));
    begin_incarnation(2);
    OK(act("p", "settle", ",'decision':'commit'"));
    succeed("a:confirm");
    stands(h, "b", "STOPPED");
    shows("status", "COMMITTED");
    shows("outcome", "UNVERIFIED");
    assert_string_equal(send_signal("paid", ""), "FLAGGED"); /* the lost cluster may have used it */
    plans("");
}

static void a_process_that_continues_is_flagged_whatever_the_archive_has(void **)
{
    begin_incarnation(2);
    OK(act("p", "settle", ",'decision':'continue'"));
    OK(run(COMMAND_TXN_ARCHIVED_ENDS, "{'committed':['p']}"));
    OK(advance(0, "'end':{}"));
    shows("status", "COMMITTED");
    shows("outcome", "UNVERIFIED");
}

static void a_restore_puts_it_in_doubt(void **state)
{
    (void)state;
    make_call(0, "a", "");
    OK(begin_call(1, "b", ""));
    begin_incarnation(2);
    shows("outcome", "IN_DOUBT");
    assert_int_equal(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'}"), ASSENT_TXN_IN_DOUBT);
    assert_string_equal(send_signal("paid", ",'value':1"), "STORED");
    pass_time(60'000);
    respond("b:query", SM_OUTCOME_SUCCESS, ",'resultKind':1,'result':8");
    shows("journal.1.value", "8");
    plans("");
    assert_int_equal(advance(2, "'end':{}"), ASSENT_TXN_IN_DOUBT);
    OK(act("p", "settle", ",'decision':'rollback'"));
    undo("1");
    succeed("a:cancel");
    undo("");
    shows("outcome", "UNVERIFIED");
    OK(start("q", "trip", ",'ofRow':'db','rowCreatedUs':1,'mayHaveRun':true"));
    assert_string_equal(sm_text(h, "outcome"), "IN_DOUBT");
    plans("");
    OK(act("q", "settle", ",'decision':'continue'"));
    plans("q:callback");
}

/* ---- commits and restarts ---- */

#define CONFIRM ",'confirmUrl':'http://s/c'"
#define DAY_MS  (24 * HOUR_MS)

static void an_undo_goes_back_only_to_the_last_commit(void **)
{
    make_call(0, "a", CONFIRM);
    send_signal("paid", ",'value':1");
    OK(advance(1, "'wait':{'name':'paid'}"));
    OK(advance(2, "'commit':{}"));
    shows("current.kind", "commit");
    assert_int_equal(begin_call(2, "b", ""), ASSENT_CONFLICT);
    sm_reincarnate(h);
    succeed("a:confirm");
    shows("journal.2.outcome", "done");
    plans("p:callback");
    make_call(3, "b", "");
    OK(advance(4, "'end':{'failure':'no'}"));
    succeed("b:cancel");
    shows("status", "ROLLED_BACK");
    assert_int_equal(sm_uint(h, "finalPositions"), 2);
    stands(h, "a", "COMMITTED");
}

static void a_cancellation_waits_for_the_commit_before_it(void **)
{
    make_call(0, "a", CONFIRM);
    make_call(1, "b", CONFIRM);
    OK(advance(2, "'commit':{}"));
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'}"));
    succeed("a:confirm");
    succeed("b:confirm");
    shows("status", "ROLLED_BACK");
}

static void after_an_irrevocable_commit_it_only_goes_forward(void **)
{
    make_call(0, "a", "");
    OK(advance(1, "'commit':{'cancellable':false}"));
    assert_string_equal(sm_text(h, "entry.kind"), "commit");
    OK(advance(2, "'commit':{'cancellable':true}"));
    make_call(3, "b", "");
    OK(advance(4, "'end':{'failure':'no'}"));
    assert_non_null(strstr(show("error"), "cannot go back: no"));
    assert_int_equal(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'}"), ASSENT_TXN_DECIDED);
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p','ofRow':'r'}"));
    OK(advance(4, "'end':{}"));
    shows("status", "COMMITTED");
    shows("outcome", "HEURISTIC");
}

/* What a run would get. */
static struct run_names {
    char incarnation[40], start[40];
} find_run(void)
{
    struct sm_work_cursor cursor = {};
    struct sm_work work;
    struct run_names names;
    (void)snprintf(names.start, sizeof names.start, "%s", show("startId"));
    sm_work_begin(h->sm, &cursor);
    do
        assert_true(sm_work_next(h->sm, &cursor, INT64_MAX - 1, &work));
    while (work.op != SM_OP_CALLBACK);
    sm_work_load(h->sm, &cursor, &work);
    (void)incarnation_write(names.incarnation, work.incarnation);
    sm_work_end(h->sm, &cursor);
    return names;
}

static int advance_as(const struct run_names *names, unsigned position, const char *operation)
{
    return run(COMMAND_PROCESS_ADVANCE, "{'xid':'p','incarnation':'%s','position':%u,%s}", names->incarnation,
               position, operation);
}

static void a_restart_fences_earlier_runs_and_keeps_signals(void **)
{
    const struct run_names first = find_run();
    make_call(0, "a", CONFIRM);
    send_signal("paid", ",'value':1,'id':'one'");
    send_signal("paid", ",'value':2,'id':'two'");
    OK(advance(1, "'wait':{'name':'paid'}"));
    OK(advance(2, "'restart':{'input':[8],'version':3}"));
    shows("current.kind", "restart");
    succeed("a:confirm");
    shows("input", "[8]");
    assert_int_equal(sm_uint(h, "version"), 3);
    shows("signals.0.id", "two");
    const struct run_names second = find_run();
    assert_string_not_equal(first.start, second.start);
    assert_int_equal(advance_as(&first, 0, "'wait':{'timeoutMs':0}"), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(advance(0, "'wait':{'timeoutMs':0}"), ASSENT_TXN_NOT_FOUND);
    assert_string_equal(send_signal("paid", ",'value':1,'id':'one'"), "REPEATED");
    OK(start("p", "trip", ""));
    OK(advance_as(&second, 0, "'end':{'failure':'no'}"));
    undo("2");
    shows("status", "ROLLED_BACK");
}

static void a_full_journal_can_restart(void **)
{
    for (unsigned i = 0; i < 1000; i++)
        OK(advance(i, "'wait':{'timeoutMs':0}"));
    assert_int_equal(advance(1000, "'commit':{}"), ASSENT_INVALID);
    OK(advance(1000, "'restart':{}"));
    for (int i = 0; i < 100 && find_planned().name[0] == 0; i++)
        pass_time(1);
    const struct run_names names = find_run();
    OK(advance_as(&names, 0, "'end':{}"));
    shows("status", "COMMITTED");
}

static void a_restart_leaves_a_failing_compensation_to_go_on(void **)
{
    OK(begin_call(0, "a", ""));
    add_step("a", "");
    OK(fail_call(0, "a", ",'refused':true,'failedBranch':'s'"));
    respond("a:cancel", SM_OUTCOME_ERROR, ",'error':'HTTP 500'");
    OK(advance(1, "'restart':{}"));
    const struct run_names names = find_run();
    OK(advance_as(&names, 0, "'wait':{'name':'paid'}"));
    succeed("a:cancel");
    stands(h, "a", "ROLLED_BACK");
}

static int64_t find_horizon_ms(void)
{
    return sm_find_horizon(h->sm).age_us / 1000;
}

static void rows_are_pruned_only_behind_a_restart_and_its_confirms(void **)
{
    make_call(0, "a", CONFIRM);
    pass_time(100 * DAY_MS);
    OK(advance(1, "'restart':{}"));
    assert_true(find_horizon_ms() >= 100 * DAY_MS);
    succeed("a:confirm");
    pass_time(30 * DAY_MS);
    pass_time(1000);
    assert_true(find_horizon_ms() < 30 * DAY_MS);
    send_signal("paid", ",'value':1");
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'p'}"));
    pass_time(40 * DAY_MS);
    assert_in_range(find_horizon_ms(), 40 * DAY_MS, 41 * DAY_MS); /* for the row of the undo */
    undo("1");
}

struct cost {
    uint64_t bytes;
    int64_t fastest_ns; /* of a period, since other work on the machine only adds time */
};

/* Each period has a signal with an id, a call with a step, and a day. */
static struct cost restart_periods(unsigned from, unsigned to)
{
    struct cost cost = {.fastest_ns = INT64_MAX};
    for (unsigned i = from; i < to; i++) {
        struct timespec begin, end;
        char text[256];
        (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &begin);
        const struct run_names names = find_run();
        (void)snprintf(text, sizeof text, ",'id':'%05u'", i);
        send_signal("paid", text);
        OK(advance_as(&names, 0, "'wait':{'name':'paid'}"));
        (void)snprintf(text, sizeof text,
                       "'call':{'name':'f','xid':'c%05u','branch':'row','queryUrl':'http://s/q'," KEY "}", i);
        OK(advance_as(&names, 1, text));
        (void)snprintf(text, sizeof text, "c%05u", i);
        add_step(text, "");
        (void)snprintf(text, sizeof text, "'committed':{'xid':'c%05u','branch':'row'},'restart':{}", i);
        OK(advance_as(&names, 2, text));
        pass_time(DAY_MS);
        (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &end);
        const int64_t ns = (end.tv_sec - begin.tv_sec) * 1'000'000'000 + end.tv_nsec - begin.tv_nsec;
        cost.fastest_ns = ns < cost.fastest_ns ? ns : cost.fastest_ns;
    }
    cost.bytes = usage_get(sm_read(h->sm), bytes_of(""), h->now_us).held[USAGE_BYTES];
    return cost;
}

static void ten_thousand_restarts_cost_no_more_than_the_first(void **)
{
    const struct cost first = restart_periods(0, 100);
    (void)restart_periods(100, 9900);
    const struct cost last = restart_periods(9900, 10'000);
    print_message("first: %" PRIu64 " bytes, %" PRId64 " ns; last: %" PRIu64 " bytes, %" PRId64 " ns\n",
                  first.bytes, first.fastest_ns, last.bytes, last.fastest_ns);
    assert_true(last.bytes <= first.bytes);
    assert_true(last.fastest_ns < 3 * first.fastest_ns);
}

static void a_wait_takes_the_oldest_of_several_signals(void **)
{
    const char *any = "'wait':{'any':[{'name':'paid'},{'name':'lost','harmless':true}]}";
    OK(advance(0, "'wait':{'name':'paid'}"));
    OK(advance(0, any));
    shows("current.names.1", "lost");
    assert_int_equal(advance(0, "'wait':{'any':[{'name':'lost'}]}"), ASSENT_INVALID);
    assert_int_equal(advance(0, "'wait':{'any':[]}"), ASSENT_INVALID);
    OK(sm_ask(h, QUERY_TXN_LIST, "{'process':'trip','signal':'lost'}"));
    assert_string_equal(sm_text(h, "transactions.0.xid"), "p");
    OK(sm_ask(h, QUERY_TXN_LIST, "{'signal':'approved'}"));
    assert_int_equal(sm_count(h, "transactions"), 0);
    OK(sm_ask(h, QUERY_TXN_LIST, "{'process':'other'}"));
    assert_int_equal(sm_count(h, "transactions"), 0);
    send_signal("lost", "");
    shows("journal.0.name", "lost");
    send_signal("lost", "");
    send_signal("paid", "");
    OK(advance(1, any));
    assert_string_equal(sm_text(h, "entry.name"), "lost");
    OK(advance(2, any));
    assert_string_equal(sm_text(h, "entry.name"), "paid");
}

/* ---- the steps of the starting transaction ---- */

static void hand_over(const char *xid)
{
    begun(h, xid, "", "");
    add_step(xid, CONFIRM);
    OK(run(COMMAND_TXN_DELEGATE,
           "{'xid':'%s','branch':'row','queryUrl':'http://s/q'," KEY ",'handOver':true}", xid));
    pass_time(1);
}

static int start_from(const char *xid, const char *input)
{
    return run(COMMAND_PROCESS_START,
               "{'xid':'q','name':'n','url':'http://s/p'," KEY
               ",'hasUndo':true,'input':%s,'ofRow':'db','rowCreatedUs':%d,'takes':'%s'}",
               input, xid[0], xid);
}

static int set_up_without_process(void **state)
{
    const int rv = sm_harness_setup(state);
    h = *state;
    h->walled = true;
    begin_incarnation(1);
    return rv;
}

static void handed_steps_wait_for_the_start_and_are_undone_with_it(void **)
{
    hand_over("t");
    OK(run(COMMAND_TXN_CONCLUDE, "{'xid':'t','branch':'row','committed':true}"));
    pass_time(HOUR_MS);
    stands(h, "t", "PREPARING");
    assert_int_equal(run(COMMAND_TXN_ROLLBACK, "{'xid':'t','callerBranch':'row'}"), ASSENT_TXN_DECIDED);
    plans("");
    OK(start_from("t", "1"));
    OK(start_from("t", "1"));
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'q'}"));
    succeed("t:cancel");
    succeed("q:compensate");
    OK(run(COMMAND_TXN_CONCLUDE, "{'xid':'t','branch':'row','committed':true}"));
    OK(sm_ask(h, QUERY_PROCESS, "{'xid':'q'}"));
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
    assert_string_equal(sm_text(h, "outcome"), "");
}

static void the_row_of_the_start_proves_the_commit_of_handed_steps(void **)
{
    hand_over("t");
    OK(start_from("t", "1"));
    OK(run(COMMAND_PROCESS_ADVANCE, "{'xid':'q','position':0,'commit':{}}"));
    succeed("t:confirm");
    OK(run(COMMAND_PROCESS_CANCEL, "{'xid':'q'}"));
    stands(h, "q", "ROLLED_BACK");
    stands(h, "t", "COMMITTED");
}

static void a_start_that_creates_nothing_flags_its_steps(void **)
{
    hand_over("t");
    OK(start_from("t", "1"));
    OK(run(COMMAND_PROCESS_ADVANCE, "{'xid':'q','position':0,'wait':{}}"));
    hand_over("u");
    succeed("u:query");
    assert_int_equal(start_from("u", "2"), ASSENT_EXISTS);
    succeed("u:confirm");
    hand_over("v");
    OK(start_from("v", "1"));
    succeed("v:confirm");
    OK(sm_ask(h, QUERY_TXN_LIST, "{'outcome':'HEURISTIC'}"));
    assert_int_equal(sm_count(h, "transactions"), 2);
    OK(act("q", "force", ""));
    stands(h, "t", "STOPPED");
}

static void steps_that_an_operator_has_undone_flag_the_process(void **)
{
    hand_over("t");
    succeed("t:query");
    OK(act("t", "back", ""));
    succeed("t:cancel");
    assert_int_equal(start("q", "n", ",'takes':'t'"), ASSENT_INVALID);
    OK(start_from("t", "1"));
    assert_string_equal(sm_text(h, "outcome"), "HEURISTIC");
}

#define TEST_ALONE(name) cmocka_unit_test_setup_teardown(name, set_up_without_process, sm_harness_teardown)
#define TEST(name)       cmocka_unit_test_setup_teardown(name, set_up, sm_harness_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_id_starts_once),
        TEST(calls_commit_in_order_when_the_function_returns),
        TEST(a_failure_undoes_everything_in_reverse),
        TEST(the_position_is_the_fence),
        TEST(a_refusal_is_recorded_after_its_compensation),
        TEST(other_failures_are_repeated_until_their_limit),
        cmocka_unit_test_setup_teardown(a_process_of_the_previous_release_keeps_its_six_hours,
                                        set_up_previous_release, sm_harness_teardown),
        TEST(the_third_compensated_attempt_pauses_for_an_hour),
        TEST(a_flagged_attempt_suspends_it),
        TEST(a_late_refusal_counts_until_the_next_attempt),
        TEST(a_failing_compensation_holds_the_end_but_not_the_limit),
        TEST(a_failing_compensation_holds_no_undo),
        TEST(a_busy_instance_is_no_failure),
        TEST(the_attempts_of_one_step_share_its_registration),
        TEST(one_step_with_other_work_gets_a_new_id),
        TEST(one_step_is_cancelled_before_anything_takes_its_place),
        TEST(the_row_of_a_lost_start_gives_its_steps_the_same_ids),
        TEST(equal_attempts_without_an_effect_share_an_event),
        TEST(an_operator_fails_the_open_call),
        TEST(an_operator_discards_a_signal_and_fences_the_runs_that_have_it),
        TEST(an_operator_finishes_it_without_any_undo),
        TEST(after_a_crash_the_row_decides),
        TEST(a_cancellation_asks_for_the_open_call),
        TEST(a_cancellation_may_come_too_late),
        TEST(runs_are_repeated_and_never_wait_for_each_other),
        TEST(changed_code_stops_it_and_loses_nothing),
        TEST(a_signal_is_used_undone_or_flagged),
        TEST(an_unread_signal_without_an_undo_is_flagged),
        TEST(a_date_is_met_by_the_wall_clock),
        TEST(a_long_journal_ends_in_parts),
        TEST(values_have_limits),
        TEST(locks_and_other_routes_are_refused),
        TEST(a_process_counts_once_in_its_quota),
        TEST(a_viewer_sees_no_data),
        TEST(a_paused_process_only_stores_what_happens),
        TEST(back_does_what_its_preview_says),
        TEST(a_stopped_process_flags_its_signals),
        TEST(a_stopped_process_stops_its_calls),
        TEST(a_process_in_doubt_is_committed_without_a_run_or_an_undo),
        TEST(a_process_that_continues_is_flagged_whatever_the_archive_has),
        TEST(a_viewer_sees_no_reason_of_a_cancellation_and_no_id_of_a_signal),
        TEST(a_stopped_call_is_a_failure),
        TEST(a_restore_puts_it_in_doubt),
        TEST(an_undo_goes_back_only_to_the_last_commit),
        TEST(a_cancellation_waits_for_the_commit_before_it),
        TEST(after_an_irrevocable_commit_it_only_goes_forward),
        TEST(a_restart_fences_earlier_runs_and_keeps_signals),
        TEST(a_full_journal_can_restart),
        TEST(a_restart_leaves_a_failing_compensation_to_go_on),
        TEST(rows_are_pruned_only_behind_a_restart_and_its_confirms),
        TEST(ten_thousand_restarts_cost_no_more_than_the_first),
        TEST(a_wait_takes_the_oldest_of_several_signals),
        TEST_ALONE(handed_steps_wait_for_the_start_and_are_undone_with_it),
        TEST_ALONE(the_row_of_the_start_proves_the_commit_of_handed_steps),
        TEST_ALONE(a_start_that_creates_nothing_flags_its_steps),
        TEST_ALONE(steps_that_an_operator_has_undone_flag_the_process),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
