/* A subscription (subscription.h) across a restore.  It must end.  If it was undecided in the backup, it
 * has an outcome however it is settled, since the lost cluster may have passed a commit.  Only that excuses a
 * contradiction. */
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "common/codec/level.h"
#include "restore_process.h"
#include "restore_world.h"
#include "subscription.h"

#define EVENTS_MAX 120u
#define RUNS       2u

struct shop {
    struct restore_world w;
    struct subscription subscription;
    struct subscriber customer, runs[RUNS];
    bool is_customer_done;
};

/* False: it is done or has stopped. */
static bool send_request(struct shop *s, struct subscriber *who)
{
    struct subscription_request request;
    if (!subscription_make_request(&s->subscription, who, world_draw(&s->w, 1'000'000), &request))
        return false;
    const int code = (request.is_query ? sm_ask : sm_run)(&s->w.h, request.type, request.args);
    if (s->w.is_traced)
        printf("%s: %d\n", request.args, code);
    return subscription_take_result(&s->subscription, who, &s->w.h.result);
}

static void continue_run(struct shop *s, struct subscriber *run)
{
    run->is_run = true;
    if (!send_request(s, run) || (!s->w.is_healed && world_draw(&s->w, 30) == 0))
        *run = (struct subscriber){};
}

/* One of the planned calls, whose response may be lost.  Runs happen by themselves. */
static void make_call(struct shop *s)
{
    struct sm_work_cursor cursor = {};
    struct sm_work work;
    char report[300] = "";
    sm_work_begin(s->w.h.sm, &cursor);
    while (report[0] == 0 && sm_work_next(s->w.h.sm, &cursor, INT64_MAX - 1, &work)) {
        const bool is_early = work.op == SM_OP_QUERY && work.due_us > s->w.h.now_us;
        if (work.op == SM_OP_CALLBACK || (is_early && world_draw(&s->w, 8) != 0))
            continue;
        sm_work_load(s->w.h.sm, &cursor, &work);
        const bool succeeds =
            subscription_serve(&s->subscription, work.xid, work.callback_name, bytes_of(sm_op_name(work.op)));
        const enum sm_outcome outcome = succeeds ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE;
        (void)snprintf(report, sizeof report,
                       "'xid':'%.*s','branch':'%.*s','op':%d,'attempt':%u,'success':false,'outcome':%d",
                       (int)work.xid.size, (const char *)work.xid.base, (int)work.branch.size,
                       (const char *)work.branch.base, work.op, work.attempt,
                       s->w.is_healed || world_draw(&s->w, 6) != 0 ? outcome : SM_OUTCOME_ERROR);
    }
    sm_work_end(s->w.h.sm, &cursor);
    if (report[0] != 0)
        (void)world_run_command(&s->w, COMMAND_BRANCH_REPORT, "%s", report);
}

static void run_event(struct shop *s)
{
    const uint32_t choice = world_draw(&s->w, 10);
    if (choice < 2 && !s->is_customer_done)
        s->is_customer_done = !send_request(s, &s->customer);
    else if (choice < 5)
        make_call(s);
    else if (s->subscription.is_started)
        continue_run(s, &s->runs[choice == 5]); /* the second is slow */
    sm_advance(&s->w.h, s->w.is_healed ? 20 : 5);
}

static void run_events(struct shop *s)
{
    for (uint32_t left = world_draw(&s->w, EVENTS_MAX); left > 0; left--)
        run_event(s);
}

static void begin_incarnation(struct shop *s, unsigned number)
{
    if (world_run_command(&s->w, COMMAND_FEATURE_LEVEL,
                          "'level':%u,'draw':%u,'cluster':%u,'incarnation':%u,'wallUs':%lld", LEVEL_NEWEST,
                          number, number, number, (long long)s->w.h.now_us) != ASSENT_OK)
        abort();
    (void)world_run_command(&s->w, COMMAND_NAMESPACE_CONFIRM, "'all':true");
}

static bool read_process(struct shop *s)
{
    return sm_ask(&s->w.h, QUERY_PROCESS, "{'xid':'plan0'}") == ASSENT_OK;
}

/* The operator knows nothing, and settles it in either way.  A suspended one has had a flagged attempt. */
static void operate(struct shop *s, const char *xid)
{
    char args[40];
    (void)snprintf(args, sizeof args, "{'xid':'%s'}", xid);
    if (sm_ask(&s->w.h, QUERY_TXN_STATUS, args) != ASSENT_OK)
        return;
    if (world_has_text(&s->w, "outcome", "IN_DOUBT"))
        (void)world_run_command(&s->w, COMMAND_TXN_ACT,
                                "'xid':'%s','act':'settle','decision':'%s','by':'ann','reason':'r'", xid,
                                world_draw(&s->w, 2) == 0 ? "continue" : "rollback");
    else if (world_has_text(&s->w, "status", "SUSPENDED"))
        (void)world_run_command(&s->w, COMMAND_TXN_ACT, "'xid':'%s','act':'resume','by':'ann','reason':'r'",
                                xid);
}

static void finish(struct shop *s)
{
    s->w.is_healed = true;
    for (uint32_t round = 0; round < 600; round++) {
        if (round % 20 == 0) {
            operate(s, "plan0");
            operate(s, "plan0.0");
            (void)world_run_command(&s->w, COMMAND_TICK, "%s", "");
        }
        run_event(s);
    }
}

static const char *check(struct shop *s, bool is_restored, bool must_be_flagged,
                         struct process_totals *totals)
{
    if (!read_process(s))
        return is_restored && !s->subscription.is_started
                   ? nullptr
                   : subscription_find_fault(&s->subscription, nullptr);
    if (!world_has_text(&s->w, "status", "COMMITTED") && !world_has_text(&s->w, "status", "ROLLED_BACK"))
        return "a subscription does not end";
    const char *fault = subscription_find_fault(&s->subscription, s->w.h.result.data);
    totals->ended++;
    if (s->w.is_traced)
        puts(sm_json(&s->w.h));
    if (world_has_text(&s->w, "outcome", ""))
        return must_be_flagged ? "a subscription that was settled has no outcome" : fault;
    totals->flagged += fault != nullptr;
    return is_restored ? nullptr : "a subscription is flagged without a cause";
}

const char *restore_run_subscription(uint64_t seed, bool is_traced, struct process_totals *totals)
{
    static struct shop s;
    struct subscription_request start;
    const bool is_restored = seed % 3 != 0;
    char path[300], err[256];
    uint64_t size, digest;
    s = (struct shop){.w = {.random = seed * UINT64_C(0x9e3779b97f4a7c15), .is_traced = is_traced}};
    sm_harness_open(&s.w.h);
    s.w.h.walled = true;
    (void)snprintf(path, sizeof path, "%s/backup", s.w.h.dir);
    begin_incarnation(&s, 1);
    run_events(&s);
    const bool has_started = read_process(&s), is_undecided = world_has_text(&s.w, "status", "ACTIVE");
    if (is_restored && sm_dump(s.w.h.sm, sm_pin(s.w.h.sm), path, &size, &digest) != ASSENT_OK)
        abort();
    if (is_traced)
        puts("the backup is taken");
    s.is_customer_done |= is_restored && has_started && !is_undecided; /* nothing would flag a lost signal */
    run_events(&s);
    const bool has_lost_start = is_restored && !has_started && s.subscription.is_started;
    if (is_restored) {
        if (sm_restore(s.w.h.sm, path, err, sizeof err) != ASSENT_OK)
            abort();
        begin_incarnation(&s, 2);
    }
    subscription_repeat_start(&s.subscription, &start);
    if (has_lost_start && sm_run(&s.w.h, start.type, start.args) != ASSENT_OK)
        abort();
    finish(&s);
    const char *fault = check(&s, is_restored, is_restored && (is_undecided || has_lost_start), totals);
    sm_harness_close(&s.w.h);
    return fault;
}
