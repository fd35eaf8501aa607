/* Processes: somebody starts one, signals it and may cancel it, and each callback starts a run.  The function
 * makes a call, waits for a payment, makes another call, and sleeps.  That may be a call of one step.
 *
 * Runs die or stop at any point, and several may meet.  In the end each call stands once or is undone, a call
 * of one step has had one id, and each signal that was accepted is used or undone.  Only a decision has
 * undone a process. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "clients.h"
#include "common/codec/bytes.h"
#include "common/codec/commands/process.h"
#include "common/codec/level.h"
#include "oracle.h"

#define PROCESS_SEEDS 7000u
#define TRIPS         12u
#define ATTEMPTS_MAX  512u
#define STEP_CALL     0u /* the attempt that stands for the call of one step */
#define SIGNALS_MAX   3u
#define SIGNING_KEY   "0123456789abcdef0123456789abcdef"
#define SERVICE_URL   "http://trips/"

enum { AT_FIRST_CALL, AT_PAYMENT, AT_SECOND_CALL, AT_SLEEP, AT_END };
enum { SENT_START, SENT_SIGNAL, SENT_CANCEL };
enum { SENT_READ, SENT_CALL, SENT_STEP, SENT_STEP_CALL, SENT_WAIT, SENT_LAST };

/* Its xid is that of the process, a dot and its number.  The attempts of a call of one step share one. */
struct attempt {
    uint32_t position;
    enum { ROW_NONE, ROW_COMMITTED, ROW_BARRED } row;
    bool has_acted, is_cancelled; /* its step */
};

/* Its xid is "trip" and its number. */
struct trip {
    bool is_started, throws, has_step_call, has_decided;
    char step_xid[2 * XID_BYTES], step_branch[2 * XID_BYTES]; /* of the call of one step, once it has begun */
    uint32_t signals;                                         /* accepted */
    uint32_t attempt_count, undo_count;
    struct attempt attempts[ATTEMPTS_MAX];
    char undos[SIGNALS_MAX + 2][64]; /* their branches */
};

struct run {
    uint32_t position, attempt;
    uint32_t step_number; /* the cluster's number of the attempt; 0: it is no call of one step */
    char step_branch[2 * XID_BYTES];
    bool has_committed; /* the attempt at the previous position, and the cluster does not know it yet */
    bool has_failed;
};

static struct trip *find_trip(struct world *w, const char *xid)
{
    struct trip *trips = clients_room(w, &client_process, TRIPS * sizeof *trips);
    return &trips[strtoul(xid + strlen("trip"), nullptr, 10)];
}

bool client_is_process(struct assent_bytes xid)
{
    return (bytes_have_prefix(xid, bytes_of("trip")) || bytes_have_prefix(xid, bytes_of("plan"))) &&
           memchr(xid.base, '.', xid.size) == nullptr;
}

/* ---- writing fields by their numbers, in ascending order ---- */

struct fields {
    struct codec_writer *w;
    uint32_t next;
};

static struct codec_writer *go_to(struct fields *f, uint32_t field)
{
    for (; f->next < field; f->next++)
        codec_nil(f->w);
    f->next++;
    return f->w;
}

static struct fields open_command(struct client *c, int step, uint32_t type, uint32_t last)
{
    c->step = step;
    client_head(c, type, last + 1);
    return (struct fields){&c->command, 0};
}

static struct fields open_object(struct fields *f, uint32_t field, uint32_t last)
{
    codec_list(go_to(f, field), 1);
    codec_list(f->w, last + 1);
    return (struct fields){f->w, 0};
}

static void write_attempt(struct client *c, struct codec_writer *w)
{
    const struct run *run = c->script;
    char xid[2 * XID_BYTES];
    (void)snprintf(xid, sizeof xid, "%s.%u", c->xid, run->attempt);
    codec_cstr(w, run->step_number > 0 ? find_trip(c->world, c->xid)->step_xid : xid);
}

static const char *get_row_branch(const struct run *run)
{
    return run->step_number > 0 ? run->step_branch : "row";
}

/* ---- a run ---- */

static struct attempt *get_attempt(struct client *c)
{
    return &find_trip(c->world, c->xid)->attempts[((struct run *)c->script)->attempt];
}

static struct fields open_advance(struct client *c, int step, uint32_t operation)
{
    struct run *run = c->script;
    struct fields f = open_command(c, step, COMMAND_PROCESS_ADVANCE, operation);
    codec_cstr(go_to(&f, PROCESS_ADVANCE_XID), c->xid);
    codec_uint(go_to(&f, PROCESS_ADVANCE_POSITION), run->position);
    if (run->has_committed) {
        struct fields call =
            open_object(&f, PROCESS_ADVANCE_COMMITTED,
                        run->step_number > 0 ? PROCESS_COMMITTED_ATTEMPT : PROCESS_COMMITTED_BRANCH);
        write_attempt(c, go_to(&call, PROCESS_COMMITTED_XID));
        codec_cstr(go_to(&call, PROCESS_COMMITTED_BRANCH), get_row_branch(run));
        if (run->step_number > 0)
            codec_uint(go_to(&call, PROCESS_COMMITTED_ATTEMPT), run->step_number);
    }
    run->has_committed = false;
    return f;
}

static void write_call(struct client *c, struct trip *trip)
{
    struct run *run = c->script;
    struct fields f = open_advance(c, SENT_CALL, PROCESS_ADVANCE_CALL);
    struct fields call = open_object(&f, PROCESS_ADVANCE_CALL, PROCESS_CALL_RETRY_MS);
    run->attempt = trip->attempt_count++;
    get_attempt(c)->position = run->position;
    write_attempt(c, go_to(&call, PROCESS_CALL_XID));
    codec_cstr(go_to(&call, PROCESS_CALL_BRANCH), "row");
    codec_cstr(go_to(&call, PROCESS_CALL_NAME), "book");
    codec_cstr(go_to(&call, PROCESS_CALL_QUERY_URL), SERVICE_URL);
    codec_cstr(go_to(&call, PROCESS_CALL_SIGNING_KEY), SIGNING_KEY);
    codec_uint(go_to(&call, PROCESS_CALL_TIMEOUT_MS), client_random(c, 4) == 0 ? 10 : 500);
    codec_uint(go_to(&call, PROCESS_CALL_RETRY_MS), 3000);
}

static void write_step_call(struct client *c)
{
    const struct run *run = c->script;
    struct trip *trip = find_trip(c->world, c->xid);
    if (trip->step_branch[0] == 0)
        memcpy(trip->step_branch, run->step_branch, sizeof trip->step_branch);
    struct fields f = open_advance(c, SENT_STEP_CALL, PROCESS_ADVANCE_STEP);
    struct fields step = open_object(&f, PROCESS_ADVANCE_STEP, PROCESS_STEP_RETRY_MS);
    codec_cstr(go_to(&step, PROCESS_STEP_BRANCH), run->step_branch);
    codec_cstr(go_to(&step, PROCESS_STEP_NAME), "book");
    codec_cstr(go_to(&step, PROCESS_STEP_STEP), "charge");
    codec_cstr(go_to(&step, PROCESS_STEP_CANCEL_URL), SERVICE_URL);
    codec_cstr(go_to(&step, PROCESS_STEP_SIGNING_KEY), SIGNING_KEY);
    codec_uint(go_to(&step, PROCESS_STEP_TIMEOUT_MS), client_random(c, 4) == 0 ? 10 : 500);
    codec_uint(go_to(&step, PROCESS_STEP_RETRY_MS), 3000);
}

static void write_stop(struct client *c)
{
    struct fields f = open_advance(c, SENT_LAST, PROCESS_ADVANCE_STOP);
    struct fields stop = open_object(&f, PROCESS_ADVANCE_STOP, PROCESS_STOP_MESSAGE);
    codec_cstr(go_to(&stop, PROCESS_STOP_MESSAGE), "a typing error");
}

static void write_wait(struct client *c, const char *name)
{
    struct fields f = open_advance(c, SENT_WAIT, PROCESS_ADVANCE_WAIT);
    struct fields wait = open_object(&f, PROCESS_ADVANCE_WAIT, PROCESS_WAIT_TIMEOUT_MS);
    codec_cstr(go_to(&wait, PROCESS_WAIT_NAME), name);
    codec_bool(go_to(&wait, PROCESS_WAIT_HAS_UNDO), name[0] != 0);
    codec_uint(go_to(&wait, PROCESS_WAIT_TIMEOUT_MS), 200);
}

static void write_end(struct client *c, bool throws)
{
    struct fields f = open_advance(c, SENT_LAST, PROCESS_ADVANCE_END);
    struct fields end = open_object(&f, PROCESS_ADVANCE_END, PROCESS_END_FAILURE);
    find_trip(c->world, c->xid)->has_decided |= throws;
    if (throws)
        codec_cstr(go_to(&end, PROCESS_END_FAILURE), "no room");
    else
        codec_nil(go_to(&end, PROCESS_END_FAILURE));
}

static bool dies(struct client *c)
{
    return c->world->chaos && client_random(c, 12) == 0;
}

static void send_operation(struct client *c)
{
    const struct run *run = c->script;
    struct trip *trip = find_trip(c->world, c->xid);
    if (dies(c) || trip->attempt_count == ATTEMPTS_MAX) {
        client_done(c);
        return;
    }
    if (dies(c))
        write_stop(c);
    else if (run->has_failed || run->position == AT_END)
        write_end(c, run->has_failed || trip->throws);
    else if (run->position == AT_PAYMENT || run->position == AT_SLEEP)
        write_wait(c, run->position == AT_PAYMENT ? "paid" : "");
    else if (run->position == AT_SECOND_CALL && trip->has_step_call)
        write_step_call(c);
    else
        write_call(c, trip);
    client_send(c);
}

static void send_step(struct client *c)
{
    struct fields f = open_command(c, SENT_STEP, COMMAND_TXN_STEP, TXN_STEP_SIGNING_KEY);
    write_attempt(c, go_to(&f, TXN_STEP_XID));
    codec_cstr(go_to(&f, TXN_STEP_BRANCH), "step");
    codec_cstr(go_to(&f, TXN_STEP_STEP), "reserve");
    codec_cstr(go_to(&f, TXN_STEP_CANCEL_URL), SERVICE_URL);
    codec_cstr(go_to(&f, TXN_STEP_SIGNING_KEY), SIGNING_KEY);
    client_send(c);
}

static void send_failure(struct client *c)
{
    const struct run *run = c->script;
    const bool is_step_call = run->step_number > 0;
    struct fields f = open_advance(c, SENT_LAST, PROCESS_ADVANCE_FAILED);
    struct fields call = open_object(&f, PROCESS_ADVANCE_FAILED,
                                     is_step_call ? PROCESS_FAILED_ATTEMPT : PROCESS_FAILED_FAILED_BRANCH);
    write_attempt(c, go_to(&call, PROCESS_FAILED_XID));
    codec_cstr(go_to(&call, PROCESS_FAILED_BRANCH), get_row_branch(run));
    codec_bool(go_to(&call, PROCESS_FAILED_REFUSED), client_random(c, 2) == 0);
    if (get_attempt(c)->has_acted)
        codec_nil(go_to(&call, PROCESS_FAILED_FAILED_BRANCH));
    else
        codec_cstr(go_to(&call, PROCESS_FAILED_FAILED_BRANCH), is_step_call ? run->step_branch : "step");
    if (is_step_call)
        codec_uint(go_to(&call, PROCESS_FAILED_ATTEMPT), run->step_number);
    client_send(c);
}

/* The step's work and the caller's commit, each behind its guard.  In a call of one step they are one. */
static void finish_call(struct client *c)
{
    struct run *run = c->script;
    struct attempt *attempt = get_attempt(c);
    attempt->has_acted |= !attempt->is_cancelled && client_random(c, 10) != 0;
    if (run->step_number > 0 && attempt->has_acted && !attempt->is_cancelled)
        attempt->row = ROW_COMMITTED;
    if (dies(c)) {
        client_done(c);
    } else if (!attempt->has_acted || attempt->row == ROW_BARRED || client_random(c, 10) == 0) {
        send_failure(c);
    } else {
        attempt->row = ROW_COMMITTED;
        run->has_committed = true;
        run->position++;
        client_later(c, client_delay_us(c), send_operation);
    }
}

static bool has_outcome(const struct codec_node *entry, const char *outcome)
{
    return bytes_equal(codec_as_bytes(codec_get(entry, "outcome")), bytes_of(outcome));
}

static void replay(struct run *run, const struct codec_node *journal)
{
    for (; run->position < codec_size(journal); run->position++)
        run->has_failed |= has_outcome(codec_at(journal, run->position), "failure");
}

static void name_step(struct run *run, const struct codec_node *view)
{
    const struct assent_bytes start = codec_as_bytes(codec_get(view, "startId"));
    (void)snprintf(run->step_branch, sizeof run->step_branch, "step-%.*s-%d-%u", (int)start.size,
                   (const char *)start.base, AT_SECOND_CALL,
                   run->position == AT_SECOND_CALL ? (unsigned)codec_as_uint(codec_get(view, "round")) : 0);
}

static void take_step_call(struct client *c, const struct result *r)
{
    struct run *run = c->script;
    struct trip *trip = find_trip(c->world, c->xid);
    if (strcmp(trip->step_branch, run->step_branch) != 0)
        cluster_fail(c->world->cluster, "the call of one step of %s has a second id", c->xid);
    (void)client_word(r, "callXid", trip->step_xid, sizeof trip->step_xid);
    run->attempt = STEP_CALL;
    run->step_number = (uint32_t)codec_as_uint(codec_get(r->data, "attempt"));
}

static void begin_run(struct client *c)
{
    c->step = SENT_READ;
    client_query(c, QUERY_PROCESS, 1);
    codec_cstr(&c->command, c->xid);
    client_send(c);
}

static void continue_run(struct client *c, const struct result *r)
{
    struct run *run = c->script;
    if (r->code != ASSENT_OK && r->code != ASSENT_CONFLICT && r->code != ASSENT_TXN_DECIDED)
        cluster_fail(c->world->cluster, "request %d of a run of %s was refused with %d", c->step, c->xid,
                     r->code);
    if (r->code != ASSENT_OK || c->step == SENT_LAST ||
        (c->step == SENT_WAIT && codec_get(r->data, "entry") == nullptr)) {
        client_done(c);
        return;
    }
    if (c->step == SENT_READ) {
        replay(run, codec_get(r->data, "journal"));
        name_step(run, r->data);
    } else if (c->step == SENT_STEP_CALL) {
        take_step_call(c, r);
    }
    run->position += c->step == SENT_WAIT;
    client_later(c, client_delay_us(c),
                 c->step == SENT_CALL                                ? send_step
                 : c->step == SENT_STEP || c->step == SENT_STEP_CALL ? finish_call
                                                                     : send_operation);
}

static const struct client_kind process_run = {"process-run", 0, begin_run, continue_run, nullptr};

/* ---- the service ---- */

static void record_undo(struct trip *trip, struct assent_bytes branch)
{
    for (uint32_t i = 0; i < trip->undo_count; i++)
        if (bytes_equal(branch, bytes_of(trip->undos[i])))
            return;
    if (trip->undo_count < sizeof trip->undos / sizeof trip->undos[0])
        (void)snprintf(trip->undos[trip->undo_count++], sizeof trip->undos[0], "%.*s", (int)branch.size,
                       (const char *)branch.base);
}

static const char *cancel_step_call(struct world *w, const struct sim_call *call)
{
    struct trip *trips = find_trip(w, "trip0");
    for (struct trip *trip = trips; trip < trips + TRIPS; trip++) {
        if (!bytes_equal(call->branch, bytes_of(trip->step_branch)))
            continue;
        trip->attempts[STEP_CALL].is_cancelled = true;
        trip->attempts[STEP_CALL].row = ROW_BARRED;
    }
    return "{\"step\":\"done\"}";
}

const char *client_serve_process(struct world *w, const struct sim_call *call)
{
    char xid[XID_BYTES];
    if (!bytes_equal(call->url, bytes_of(SERVICE_URL)))
        return nullptr;
    if (bytes_have_prefix(call->xid, bytes_of("call-")))
        return cancel_step_call(w, call);
    (void)snprintf(xid, sizeof xid, "%.*s", (int)call->xid.size, (const char *)call->xid.base);
    struct trip *trip = find_trip(w, xid);
    if (bytes_equal(call->op, bytes_of("callback"))) {
        (void)client_script(client_helper(w, &process_run, call->xid), sizeof(struct run));
        return "{\"step\":\"done\"}";
    }
    if (client_is_process(call->xid)) {
        record_undo(trip, call->branch);
        return "{\"step\":\"done\"}";
    }
    struct attempt *attempt = &trip->attempts[strtoul(strchr(xid, '.') + 1, nullptr, 10)];
    if (!bytes_equal(call->op, bytes_of("query"))) {
        attempt->is_cancelled = true;
        return "{\"step\":\"done\"}";
    }
    if (attempt->row == ROW_COMMITTED)
        return "{\"step\":\"done\",\"result\":{\"value\":1}}";
    attempt->row = ROW_BARRED;
    return "{\"step\":\"absent\"}";
}

/* ---- the customer ---- */

static void send_start(struct client *c)
{
    const uint32_t leader = cluster_leader(c->world->cluster);
    const struct sm *sm = leader != 0 ? c->world->nodes[leader].sm : nullptr;
    if (sm == nullptr || sm_level(sm) < LEVEL_PROCESSES) {
        client_done(c);
        return;
    }
    struct trip *trip = find_trip(c->world, c->xid);
    trip->attempts[STEP_CALL].position = AT_SECOND_CALL;
    trip->attempt_count = STEP_CALL + 1;
    trip->throws = client_random(c, 4) == 0;
    trip->has_step_call = sm_level(sm) >= LEVEL_FORWARD_PROCESSES && client_random(c, 2) == 0;
    struct fields f = open_command(c, SENT_START, COMMAND_PROCESS_START, PROCESS_START_HAS_UNDO);
    codec_cstr(go_to(&f, PROCESS_START_XID), c->xid);
    codec_cstr(go_to(&f, PROCESS_START_NAME), "trip");
    codec_cstr(go_to(&f, PROCESS_START_URL), SERVICE_URL);
    codec_cstr(go_to(&f, PROCESS_START_SIGNING_KEY), SIGNING_KEY);
    codec_bool(go_to(&f, PROCESS_START_HAS_UNDO), true);
    client_send(c);
}

static void send_news(struct client *c)
{
    const bool cancels = client_random(c, 8) == 0;
    find_trip(c->world, c->xid)->has_decided |= cancels;
    struct fields f = cancels ? open_command(c, SENT_CANCEL, COMMAND_PROCESS_CANCEL, PROCESS_CANCEL_XID)
                              : open_command(c, SENT_SIGNAL, COMMAND_PROCESS_SIGNAL, PROCESS_SIGNAL_HAS_UNDO);
    codec_cstr(go_to(&f, PROCESS_SIGNAL_XID), c->xid);
    if (!cancels) {
        codec_cstr(go_to(&f, PROCESS_SIGNAL_NAME), "paid");
        codec_bool(go_to(&f, PROCESS_SIGNAL_HAS_UNDO), true);
    }
    client_send(c);
}

static void begin_trip(struct client *c)
{
    client_later(c, client_random(c, 1000 * (uint64_t)c->world->knobs.chaos_ms + 1), send_start);
}

static void continue_trip(struct client *c, const struct result *r)
{
    struct trip *trip = find_trip(c->world, c->xid);
    if (r->code != ASSENT_OK && (c->step != SENT_CANCEL || r->code != ASSENT_TXN_DECIDED))
        cluster_fail(c->world->cluster, "request %d for %s was refused with %d", c->step, c->xid, r->code);
    trip->is_started = true;
    trip->signals += c->step == SENT_SIGNAL;
    if (c->requests > SIGNALS_MAX || client_random(c, 5) == 0)
        client_done(c);
    else
        client_later(c, client_random(c, client_random(c, 2) == 0 ? 20'000 : 1'000'000), send_news);
}

void client_start_processes(struct world *w)
{
    char xid[XID_BYTES];
    for (uint32_t i = 0; i < TRIPS && w->knobs.seed >= PROCESS_SEEDS; i++) {
        (void)snprintf(xid, sizeof xid, "trip%u", i);
        (void)client_helper(w, &client_process, bytes_of(xid));
    }
}

/* ---- the end ---- */

static const char *find_fault(const struct trip *trip, const struct codec_node *view, bool has_committed)
{
    uint32_t standing[AT_END] = {};
    if (!has_committed && !trip->has_decided)
        return "it was undone without a decision";
    for (const struct attempt *a = trip->attempts; a < trip->attempts + trip->attempt_count; a++) {
        const bool stands = a->has_acted && !a->is_cancelled;
        if (has_committed ? stands != (a->row == ROW_COMMITTED) : stands)
            return "a step contradicts its call";
        standing[a->position] += a->row == ROW_COMMITTED;
    }
    for (uint32_t i = AT_FIRST_CALL; i <= AT_SECOND_CALL; i += AT_SECOND_CALL)
        if (standing[i] > 1 || (has_committed && standing[i] == 0))
            return "a call has not committed once";
    const bool has_used =
        has_committed && has_outcome(codec_at(codec_get(view, "journal"), AT_PAYMENT), "signal");
    if (codec_size(codec_get(view, "signals")) != trip->signals)
        return "it does not have the accepted signals";
    return trip->undo_count != trip->signals - has_used + !has_committed ? "its undos do not add up"
                                                                         : nullptr;
}

static const char *judge_trips(struct world *w, char *why, size_t size)
{
    static const struct command_session none = {.kind = SESSION_NONE};
    const uint32_t leader = cluster_leader(w->cluster);
    for (uint32_t i = 0; i < TRIPS && leader != 0; i++) {
        char xid[XID_BYTES], status[16];
        struct codec_writer query;
        struct codec_arena arena;
        struct result r;
        (void)snprintf(xid, sizeof xid, "trip%u", i);
        if (!find_trip(w, xid)->is_started)
            continue;
        codec_writer_init(&query);
        command_begin(&query, QUERY_PROCESS, &none, 1);
        codec_cstr(&query, xid);
        codec_arena_init(&arena);
        const char *fault = "it is lost";
        if (clients_ask(w, leader, &query, &arena, &r) && r.code == ASSENT_OK)
            fault = find_fault(find_trip(w, xid), r.data,
                               strncmp(client_word(&r, "status", status, sizeof status), "COMMIT", 6) == 0);
        codec_arena_close(&arena);
        if (fault != nullptr) {
            (void)snprintf(why, size, "process %s: %s", xid, fault);
            return why;
        }
    }
    return nullptr;
}

const struct client_kind client_process = {"process", 0, begin_trip, continue_trip, judge_trips};
