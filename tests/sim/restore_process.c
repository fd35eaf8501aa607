/* Processes across a restore.  Each must end.  Unless it has an outcome, each of its calls stands once or is
 * undone, and each signal that the cluster has is used or undone.  No signal of the backup is dropped.
 * The second call is one of one step, and must keep its id.
 * A third of the seeds lose nothing, and there no outcome excuses a contradiction. */
#include "restore_process.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/level.h"
#include "restore_world.h"

#define KEY          "'signingKey':'kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk'"
#define WHO          "'by':'ann','reason':'r'"
#define TRIPS        3u
#define ATTEMPTS_MAX 200u
#define SIGNALS_MAX  4u
#define EVENTS_MAX   90u

enum { AT_FIRST_CALL, AT_PAYMENT, AT_SECOND_CALL, AT_END };

/* Its xid is "a" and its number. */
struct attempt {
    uint32_t trip, position;
    enum guard_row row, step;
};

/* Its xid is "p" and its number.  The value of a signal is its number. */
struct trip {
    uint32_t signal_count, signals_in_backup;
    bool is_undone[SIGNALS_MAX], is_start_undone;
    struct attempt *open; /* its run is within this call */
    /* Of the call of one step. */
    enum guard_row row;
    char id[64]; /* its xid and its branch end with this */
    bool has_second_id;
    uint32_t open_attempt; /* 0: its run is not within it */
};

struct service {
    struct restore_world w;
    struct trip trips[TRIPS];
    struct attempt attempts[ATTEMPTS_MAX];
    uint32_t attempt_count;
};

static bool read_trip(struct service *s, uint32_t trip)
{
    char args[32];
    (void)snprintf(args, sizeof args, "{'xid':'p%u'}", trip);
    return sm_ask(&s->w.h, QUERY_PROCESS, args) == ASSENT_OK;
}

static void begin_call(struct service *s, uint32_t trip, uint32_t position)
{
    const uint32_t n = s->attempt_count;
    if (n == ATTEMPTS_MAX ||
        world_run_command(&s->w, COMMAND_PROCESS_ADVANCE,
                          "'xid':'p%u','position':%u,'call':{'name':'f','xid':'a%u','branch':'row',"
                          "'queryUrl':'http://s/q','timeoutMs':%u," KEY "}",
                          trip, position, n, s->w.is_healed ? 1000 : 5 + world_draw(&s->w, 60)) != ASSENT_OK)
        return;
    s->attempts[s->attempt_count++] = (struct attempt){.trip = trip, .position = position};
    s->trips[trip].open = &s->attempts[n];
}

/* The next action within a call: its step, or its commit. */
static void continue_call(struct service *s, struct attempt *a)
{
    const uint32_t n = (uint32_t)(a - s->attempts);
    if (a->step == ROW_NONE &&
        world_run_command(&s->w, COMMAND_TXN_STEP,
                          "'xid':'a%u','branch':'s','step':'s','cancelUrl':'http://s/x'," KEY,
                          n) == ASSENT_OK) {
        a->step = ROW_DONE;
        return;
    }
    const bool commits = a->step == ROW_DONE && a->row == ROW_NONE && world_draw(&s->w, 8) != 0;
    a->row = commits ? ROW_DONE : ROW_UNDONE;
    s->trips[a->trip].open = nullptr;
    if (s->w.is_healed || world_draw(&s->w, 5) != 0)
        (void)world_run_command(&s->w, COMMAND_PROCESS_ADVANCE,
                                "'xid':'p%u','position':%u,'%s':{'xid':'a%u','branch':'row'}", a->trip,
                                a->position + commits, commits ? "committed" : "failed", n);
}

/* Reads the last result, which is the process. */
static void begin_step_call(struct service *s, uint32_t trip)
{
    struct trip *t = &s->trips[trip];
    char id[sizeof t->id];
    const uint32_t round = (uint32_t)sm_uint(&s->w.h, "round");
    (void)snprintf(id, sizeof id, "%.32s-%d-%u", sm_text(&s->w.h, "startId"), AT_SECOND_CALL, round);
    if (world_run_command(&s->w, COMMAND_PROCESS_ADVANCE,
                          "'xid':'p%u','position':%d,'step':{'name':'f','branch':'step-%s','step':'s',"
                          "'cancelUrl':'http://s/x','payload':%u,'timeoutMs':%u," KEY "}",
                          trip, AT_SECOND_CALL, id, trip,
                          s->w.is_healed ? 1000 : 5 + world_draw(&s->w, 60)) != ASSENT_OK)
        return;
    t->open_attempt = (uint32_t)sm_uint(&s->w.h, "attempt");
    t->has_second_id |= t->id[0] != 0 && strcmp(t->id, id) != 0;
    memcpy(t->id, id, sizeof id);
}

static void finish_step_call(struct service *s, uint32_t trip)
{
    struct trip *t = &s->trips[trip];
    enum guard_row *row = &t->row;
    if (*row == ROW_NONE && world_draw(&s->w, 3) != 0)
        *row = ROW_DONE;
    if (s->w.is_healed || world_draw(&s->w, 3) != 0)
        (void)world_run_command(
            &s->w, COMMAND_PROCESS_ADVANCE,
            "'xid':'p%u','position':%d,'%s':{'xid':'call-%s','branch':'step-%s','attempt':%u}", trip,
            AT_SECOND_CALL + (*row == ROW_DONE), *row == ROW_DONE ? "committed" : "failed", t->id, t->id,
            t->open_attempt);
    t->open_attempt = 0;
}

static const char *choose_operation(struct service *s, uint32_t position, bool has_failed)
{
    if (!s->w.is_healed && world_draw(&s->w, 10) == 0)
        return "'stop':{'message':'a typing error'}";
    if (position == AT_PAYMENT && !has_failed)
        return "'wait':{'name':'paid','timeoutMs':20}";
    return has_failed || world_draw(&s->w, 4) == 0 ? "'end':{'failure':'no room'}" : "'end':{}";
}

static void fail_call(struct service *s, uint32_t trip)
{
    if (read_trip(s, trip))
        (void)world_run_command(&s->w, COMMAND_PROCESS_FAIL_CALL, "'xid':'p%u','position':%u," WHO, trip,
                                sm_count(&s->w.h, "journal"));
}

static void run_function(struct service *s, uint32_t trip)
{
    if (s->trips[trip].open_attempt > 0) {
        finish_step_call(s, trip);
        return;
    }
    if (s->trips[trip].open != nullptr) {
        continue_call(s, s->trips[trip].open);
        return;
    }
    if (!read_trip(s, trip))
        return;
    const uint32_t position = sm_count(&s->w.h, "journal");
    const bool has_failed = world_has_text(&s->w, "journal.0.outcome", "failure") ||
                            world_has_text(&s->w, "journal.2.outcome", "failure");
    if (position == AT_FIRST_CALL)
        begin_call(s, trip, position);
    else if (position == AT_SECOND_CALL && !has_failed)
        begin_step_call(s, trip);
    else
        (void)world_run_command(&s->w, COMMAND_PROCESS_ADVANCE, "'xid':'p%u','position':%u,%s", trip,
                                position, choose_operation(s, position, has_failed));
}

static enum sm_outcome serve_work(struct service *s, const struct sm_work *work)
{
    if (bytes_have_prefix(work->xid, bytes_of("call-"))) {
        s->trips[work->payload.base[0] - '0'].row = ROW_UNDONE;
        return SM_OUTCOME_SUCCESS;
    }
    const uint32_t n = world_parse_number(work->xid);
    if (work->op == SM_OP_QUERY) {
        s->attempts[n].row = s->attempts[n].row == ROW_DONE ? ROW_DONE : ROW_UNDONE;
        return s->attempts[n].row == ROW_DONE ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE;
    }
    if (work->op == SM_OP_CANCEL)
        s->attempts[n].step = ROW_UNDONE;
    if (work->op == SM_OP_COMPENSATE) {
        struct codec_arena arena;
        codec_arena_init(&arena);
        const struct assent_bytes value =
            codec_as_bytes(codec_get(codec_parse(&arena, work->payload), "value"));
        *(value.size == 1 ? &s->trips[n].is_undone[value.base[0] - '0'] : &s->trips[n].is_start_undone) =
            true;
        codec_arena_close(&arena);
    }
    return SM_OUTCOME_SUCCESS;
}

/* One of the planned calls, whose response may be lost.  Runs happen by themselves. */
static void make_call(struct service *s)
{
    struct sm_work_cursor cursor = {};
    struct sm_work work;
    char report[300] = "";
    sm_work_begin(s->w.h.sm, &cursor);
    while (report[0] == 0 && sm_work_next(s->w.h.sm, &cursor, INT64_MAX - 1, &work)) {
        if (work.op == SM_OP_CALLBACK || world_draw(&s->w, 3) == 0)
            continue;
        sm_work_load(s->w.h.sm, &cursor, &work);
        const enum sm_outcome outcome = serve_work(s, &work);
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

static void send_signal(struct service *s, uint32_t trip)
{
    uint32_t *count = &s->trips[trip].signal_count;
    if (*count < SIGNALS_MAX &&
        world_run_command(&s->w, COMMAND_PROCESS_SIGNAL, "'xid':'p%u','name':'paid','value':%u", trip,
                          *count) == ASSENT_OK)
        ++*count;
}

static void run_events(struct service *s)
{
    for (uint32_t left = world_draw(&s->w, EVENTS_MAX); left > 0; left--) {
        const uint32_t choice = world_draw(&s->w, 50), trip = world_draw(&s->w, TRIPS);
        if (choice == 0)
            (void)world_run_command(&s->w, COMMAND_PROCESS_CANCEL, "'xid':'p%u'", trip);
        else if (choice == 1)
            fail_call(s, trip);
        else if (choice < 6)
            send_signal(s, trip);
        else if (choice < 18)
            make_call(s);
        else
            run_function(s, trip);
    }
}

static void begin_incarnation(struct service *s, unsigned number)
{
    if (world_run_command(&s->w, COMMAND_FEATURE_LEVEL,
                          "'level':%u,'draw':%u,'cluster':%u,'incarnation':%u,'wallUs':%lld", LEVEL_NEWEST,
                          number, number, number, (long long)s->w.h.now_us) != ASSENT_OK)
        abort();
    (void)world_run_command(&s->w, COMMAND_NAMESPACE_CONFIRM, "'all':true");
}

/* The operator knows nothing, and settles a process in either way.  A call of one step that the lost
 * cluster has cancelled can only be failed. */
static void finish_trips(struct service *s)
{
    s->w.is_healed = true;
    for (uint32_t round = 0; round < 80; round++) {
        const uint32_t trip = round % TRIPS;
        if (read_trip(s, trip) && world_has_text(&s->w, "outcome", "IN_DOUBT"))
            (void)world_run_command(&s->w, COMMAND_TXN_ACT, "'xid':'p%u','act':'settle','decision':'%s'," WHO,
                                    trip, world_draw(&s->w, 2) == 0 ? "continue" : "rollback");
        else if (world_has_text(&s->w, "status", "SUSPENDED"))
            (void)world_run_command(&s->w, COMMAND_TXN_ACT, "'xid':'p%u','act':'resume'," WHO, trip);
        else if (s->trips[trip].row == ROW_UNDONE)
            fail_call(s, trip);
        for (int i = 0; i < 3; i++) {
            run_function(s, trip);
            make_call(s);
        }
        sm_advance(&s->w.h, 100);
    }
}

/* These two read the last result, which is the process. */
static bool do_calls_agree(struct service *s, uint32_t trip, bool has_committed)
{
    uint32_t steps = 0, rows = 0;
    for (const struct attempt *a = s->attempts; a < s->attempts + s->attempt_count; a++) {
        steps += a->trip == trip && a->step == ROW_DONE;
        rows += a->trip == trip && a->row == ROW_DONE;
    }
    return steps == has_committed && rows <= 1 && rows >= has_committed &&
           (s->trips[trip].row == ROW_DONE) == has_committed &&
           s->trips[trip].is_start_undone != has_committed;
}

static bool do_signals_agree(struct service *s, const struct trip *trip, bool has_committed)
{
    const bool has_used = has_committed && world_has_text(&s->w, "journal.1.outcome", "signal");
    const uint64_t used = has_used ? strtoul(sm_text(&s->w.h, "journal.1.value"), nullptr, 10) : SIGNALS_MAX;
    for (uint32_t i = 0; i < sm_count(&s->w.h, "signals"); i++)
        if (trip->is_undone[i] == (i == used))
            return false;
    return true;
}

static const char *check_trip(struct service *s, uint32_t trip, bool is_restored,
                              struct process_totals *totals)
{
    const struct trip *t = &s->trips[trip];
    if (!read_trip(s, trip) ||
        sm_count(&s->w.h, "signals") < (is_restored ? t->signals_in_backup : t->signal_count))
        return "a process has dropped an accepted signal";
    if (t->has_second_id)
        return "a call of one step has had two ids";
    const bool has_committed = world_has_text(&s->w, "status", "COMMITTED");
    if (!has_committed && !world_has_text(&s->w, "status", "ROLLED_BACK"))
        return "a process does not end";
    totals->ended++;
    if (do_calls_agree(s, trip, has_committed) && do_signals_agree(s, t, has_committed))
        return nullptr;
    totals->flagged++;
    if (s->w.is_traced)
        printf("the service contradicts %s\n", sm_json(&s->w.h));
    return is_restored && !world_has_text(&s->w, "outcome", "") ? nullptr
                                                                : "the service contradicts a process";
}

const char *restore_run_processes(uint64_t seed, bool is_traced, struct process_totals *totals)
{
    static struct service s;
    const bool is_restored = seed % 3 != 0;
    const char *fault = nullptr;
    char path[300], err[256];
    uint64_t size, digest;
    s = (struct service){.w = {.random = seed * UINT64_C(0x9e3779b97f4a7c15), .is_traced = is_traced}};
    sm_harness_open(&s.w.h);
    s.w.h.walled = true;
    (void)snprintf(path, sizeof path, "%s/backup", s.w.h.dir);
    begin_incarnation(&s, 1);
    for (uint32_t trip = 0; trip < TRIPS; trip++)
        (void)world_run_command(&s.w, COMMAND_PROCESS_START,
                                "'xid':'p%u','name':'trip','url':'http://s/p','hasUndo':true,"
                                "'signals':[{'name':'paid','hasUndo':true}]," KEY,
                                trip);
    run_events(&s);
    if (is_restored && sm_dump(s.w.h.sm, sm_pin(s.w.h.sm), path, &size, &digest) != ASSENT_OK)
        abort();
    for (uint32_t trip = 0; trip < TRIPS; trip++)
        s.trips[trip].signals_in_backup = s.trips[trip].signal_count;
    if (is_traced)
        puts("the backup is taken");
    run_events(&s);
    if (is_restored) {
        if (sm_restore(s.w.h.sm, path, err, sizeof err) != ASSENT_OK)
            abort();
        begin_incarnation(&s, 2);
    }
    finish_trips(&s);
    for (uint32_t trip = 0; trip < TRIPS && fault == nullptr; trip++)
        fault = check_trip(&s, trip, is_restored, totals);
    sm_harness_close(&s.w.h);
    return fault;
}
