/* The service of the workload "process"; see process.h. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "process.h"

static constexpr int CALL_TIMEOUT_MS = 2000;
static constexpr int WAIT_TIMEOUT_MS = 1000;
static constexpr int REFUSED_POSITION = 2;
static constexpr int ONE_STEP_POSITION = 3;
static constexpr uint32_t MISHAP_PERCENT = 2;
static constexpr uint32_t TROUBLE_PER_THOUSAND = 30;

/* The states of guard rows, as in the core protocol. */
enum row { ROW_ABSENT, ROW_COMMITTED, ROW_CONFIRMED, ROW_COMPENSATED, ROW_BARRED };

struct process_service {
    struct run *run;
    struct stub *stub;
    atomic_uint_fast64_t draws;
    /* Under the stub's lock: */
    json_t *rows;      /* branch -> enum row */
    json_t *callbacks; /* process -> [incarnation, body] of its last callback */
    json_t *handled;   /* "process/signal" -> true */
    json_t *events;
};

struct replay {
    struct process_service *service;
    const char *xid, *incarnation;
    const json_t *body, *journal;
    int position;
    json_t *committed; /* owned: concludes the previous call with the next request; may be null */
};

struct attempt {
    char xid[64], caller[32], step[64];
};

/* Never repeats a number, since each step of SplitMix64 can be reversed. */
static uint64_t draw_number(struct process_service *s)
{
    uint64_t x = s->run->o.seed + (atomic_fetch_add(&s->draws, 1) * UINT64_C(0x9e3779b97f4a7c15));
    x = (x ^ (x >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94d049bb133111eb);
    return x ^ (x >> 31);
}

static bool draw_mishap(struct process_service *s)
{
    return !s->run->final && draw_number(s) % 100 < MISHAP_PERCENT;
}

/* The function must be deterministic, so its choices follow from the number that ends the id. */
static bool is_multiple(const char *xid, unsigned long divisor)
{
    const char *dash = strrchr(xid, '-');
    return dash != nullptr && strtoul(dash + 1, nullptr, 10) % divisor == 0;
}

static const char *read_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != nullptr ? text : "";
}

/* ---- the database, under the stub's lock ---- */

static void add_event(struct process_service *s, const char *xid, const char *kind, int number,
                      const char *text)
{
    json_array_append_new(s->events, json_pack("[s,s,i,s]", xid, kind, number, text));
}

static void mark_handled(struct process_service *s, const char *xid, const char *signal)
{
    char key[96];
    snprintf(key, sizeof key, "%s/%s", xid, signal);
    json_object_set_new(s->handled, key, json_true());
}

/* Returns the state that the row had. */
static enum row put_row(struct process_service *s, const char *branch, enum row state)
{
    enum row before = (enum row)json_integer_value(json_object_get(s->rows, branch));
    if (before == ROW_ABSENT)
        json_object_set_new(s->rows, branch, json_integer(state));
    return before;
}

/* ---- a run ---- */

/* Takes the body.  Gives the response's data, or null after an error or an unknown outcome. */
static json_t *send_request(struct process_service *s, const char *path, json_t *body)
{
    char key[24];
    uint64_t number = draw_number(s);
    json_t *data = nullptr;
    bool is_answered = false;
    snprintf(key, sizeof key, "%016llx", (unsigned long long)number);
    for (uint32_t i = 0; i < s->run->sut.n && !is_answered; i++) {
        struct http_answer a;
        const struct sut_node *node = &s->run->sut.nodes[(number + i) % s->run->sut.n];
        http_ask(node->base, "POST", path, key, body, CALL_TIMEOUT_MS, false, &a);
        is_answered = a.outcome == HTTP_DONE || (a.status >= 400 && a.status < 429);
        data = a.outcome == HTTP_DONE ? json_incref(a.data) : nullptr;
        http_close(&a);
    }
    json_decref(body);
    return data;
}

/* Takes the operation.  Gives the response's data, or null if the run must stop. */
static json_t *advance(struct replay *p, const char *name, json_t *operation)
{
    json_t *body = json_pack("{s:s,s:s,s:i,s:o*,s:o}", "xid", p->xid, "incarnation", p->incarnation,
                             "position", p->position, "committed", p->committed, name, operation);
    p->committed = nullptr;
    return send_request(p->service, "/api/v1/process/advance", body);
}

/* False if the row was barred. */
static bool commit_row(struct replay *p, const struct attempt *a, const char *branch, const char *kind)
{
    stub_lock(p->service->stub);
    bool is_new = put_row(p->service, branch, ROW_COMMITTED) == ROW_ABSENT;
    if (is_new)
        add_event(p->service, p->xid, kind, p->position, a->xid);
    stub_unlock(p->service->stub);
    return is_new;
}

static void give_outcome(struct replay *p, const json_t *entry)
{
    const char *outcome = read_text(entry, "outcome");
    bool is_signal = strcmp(outcome, "signal") == 0;
    const char *text = is_signal || strcmp(outcome, "result") == 0 ? read_text(entry, "value") : outcome;
    stub_lock(p->service->stub);
    add_event(p->service, p->xid, "seen", p->position, text);
    if (is_signal)
        mark_handled(p->service, p->xid, text);
    stub_unlock(p->service->stub);
}

static bool run_step(struct replay *p, const struct attempt *a, const char *incarnation)
{
    const char *url = stub_base(p->service->stub);
    json_t *data = send_request(
        p->service, "/api/v1/transaction/step",
        json_pack("{s:s,s:s,s:s,s:s,s:s,s:s,s:s,s:{s:s,s:i}}", "xid", a->xid, "incarnation", incarnation,
                  "branch", a->step, "step", "hold", "cancelUrl", url, "confirmUrl", url, "signingKey",
                  PROCESS_SIGNING_KEY, "payload", "process", p->xid, "position", p->position));
    bool is_registered = data != nullptr;
    json_decref(data);
    return is_registered && commit_row(p, a, a->step, "step");
}

/* False if the run stops, or crashes. */
static bool run_call(struct replay *p)
{
    struct process_service *s = p->service;
    struct attempt a;
    unsigned long long number = draw_number(s);
    snprintf(a.xid, sizeof a.xid, "tx-%08x00000000%016llx", (unsigned)time(nullptr), number);
    snprintf(a.caller, sizeof a.caller, "caller-%016llx", number);
    snprintf(a.step, sizeof a.step, "step-%016llx", number);
    json_t *data = advance(p, "call",
                           json_pack("{s:s,s:s,s:s,s:s,s:s,s:{},s:i}", "name", "order", "xid", a.xid,
                                     "branch", a.caller, "queryUrl", stub_base(s->stub), "signingKey",
                                     PROCESS_SIGNING_KEY, "payload", "timeoutMs", CALL_TIMEOUT_MS));
    if (data == nullptr)
        return false;
    bool has_stepped = run_step(p, &a, read_text(data, "incarnation"));
    bool is_refused = has_stepped && p->position == REFUSED_POSITION && is_multiple(p->xid, 3);
    json_decref(data);
    if (draw_mishap(s))
        return false;
    if (!has_stepped || is_refused || draw_mishap(s) || !commit_row(p, &a, a.caller, "row")) {
        json_decref(advance(p, "failed",
                            json_pack("{s:s,s:s,s:s,s:b}", "xid", a.xid, "branch", a.caller, "message",
                                      "the call has failed", "refused", is_refused)));
        return false;
    }
    p->committed = json_pack("{s:s,s:s,s:s}", "xid", a.xid, "branch", a.caller, "result", a.xid);
    return !draw_mishap(s);
}

/* False if the row was barred.  An earlier attempt may have committed it. */
static bool commit_one_step(struct replay *p, const struct attempt *a)
{
    stub_lock(p->service->stub);
    const enum row before = put_row(p->service, a->step, ROW_COMMITTED);
    if (before == ROW_ABSENT) {
        add_event(p->service, p->xid, "step", p->position, a->xid);
        add_event(p->service, p->xid, "row", p->position, a->xid);
    }
    stub_unlock(p->service->stub);
    return before <= ROW_CONFIRMED;
}

/* False if the run stops, or crashes. */
static bool run_step_call(struct replay *p)
{
    struct process_service *s = p->service;
    const char *url = stub_base(s->stub);
    const bool is_first = (size_t)p->position == json_array_size(p->journal);
    struct attempt a;
    snprintf(a.step, sizeof a.step, "step-%s-%d-%d", read_text(p->body, "startId"), p->position,
             is_first ? (int)json_integer_value(json_object_get(p->body, "round")) : 0);
    json_t *data = advance(p, "step",
                           json_pack("{s:s,s:s,s:s,s:s,s:s,s:s,s:{s:s,s:i},s:i}", "name", "order", "branch",
                                     a.step, "step", "hold", "cancelUrl", url, "confirmUrl", url,
                                     "signingKey", PROCESS_SIGNING_KEY, "payload", "process", p->xid,
                                     "position", p->position, "timeoutMs", CALL_TIMEOUT_MS));
    if (data == nullptr)
        return false;
    snprintf(a.xid, sizeof a.xid, "%s", read_text(data, "callXid"));
    const json_int_t attempt = json_integer_value(json_object_get(data, "attempt"));
    json_decref(data);
    if (draw_mishap(s))
        return false;
    if (draw_mishap(s) || !commit_one_step(p, &a)) {
        json_decref(advance(p, "failed",
                            json_pack("{s:s,s:s,s:I,s:s,s:s}", "xid", a.xid, "branch", a.step, "attempt",
                                      attempt, "message", "the step has failed", "failedBranch", a.step)));
        return false;
    }
    p->committed =
        json_pack("{s:s,s:s,s:I,s:s}", "xid", a.xid, "branch", a.step, "attempt", attempt, "result", a.xid);
    return !draw_mishap(s);
}

static bool run_wait(struct replay *p)
{
    json_t *data = advance(
        p, "wait", json_pack("{s:s,s:b,s:i}", "name", "paid", "hasUndo", true, "timeoutMs", WAIT_TIMEOUT_MS));
    const json_t *entry = json_object_get(data, "entry");
    bool is_over = json_is_object(entry);
    if (is_over)
        give_outcome(p, entry);
    json_decref(data);
    return is_over;
}

/* False if the run stops. */
static bool run_operation(struct replay *p)
{
    if (draw_mishap(p->service)) {
        json_decref(advance(p, "stop", json_pack("{s:s}", "message", "the code has a mistake")));
        return false;
    }
    if (p->position == PROCESS_WAIT_POSITION)
        return run_wait(p);
    return p->position == ONE_STEP_POSITION ? run_step_call(p) : run_call(p);
}

/* `callback` is [incarnation, body]. */
static void run_function(struct process_service *s, const char *xid, const json_t *callback)
{
    struct replay p = {.service = s,
                       .xid = xid,
                       .incarnation = json_string_value(json_array_get(callback, 0)),
                       .body = json_array_get(callback, 1),
                       .journal = json_object_get(json_array_get(callback, 1), "journal")};
    bool goes_on = true;
    for (; goes_on && p.position < PROCESS_POSITIONS; p.position++) {
        const json_t *entry = json_array_get(p.journal, (size_t)p.position);
        if (entry != nullptr)
            give_outcome(&p, entry);
        else
            goes_on = run_operation(&p);
    }
    if (goes_on)
        json_decref(
            advance(&p, "end", json_pack("{s:s}", is_multiple(xid, 5) ? "failure" : "result", "the end")));
    json_decref(p.committed);
}

bool process_repeat_run(struct process_service *s, const char *xid)
{
    stub_lock(s->stub);
    json_t *callback = json_deep_copy(json_object_get(s->callbacks, xid));
    stub_unlock(s->stub);
    if (callback == nullptr)
        return false;
    run_function(s, xid, callback);
    json_decref(callback);
    return true;
}

/* ---- callbacks ---- */

static unsigned answer_query(struct process_service *s, const struct stub_call *c)
{
    if (put_row(s, c->branch, ROW_BARRED) != ROW_COMMITTED) {
        snprintf(c->response, STUB_RESPONSE_MAX, "{\"step\":\"absent\"}");
        return 409;
    }
    snprintf(c->response, STUB_RESPONSE_MAX, "{\"step\":\"done\",\"result\":{\"value\":\"%s\"}}", c->xid);
    return 200;
}

/* A confirm of a cancelled step, or the reverse, is recorded too, so that the checker names it. */
static void finish_step(struct process_service *s, const struct stub_call *c)
{
    enum row goal = strcmp(c->op, "confirm") == 0 ? ROW_CONFIRMED : ROW_COMPENSATED;
    enum row before = put_row(s, c->branch, ROW_BARRED);
    if (before == goal || (goal == ROW_COMPENSATED && (before == ROW_ABSENT || before == ROW_BARRED)))
        return;
    json_object_set_new(s->rows, c->branch, json_integer(goal));
    add_event(s, read_text(c->body, "process"), c->op,
              (int)json_integer_value(json_object_get(c->body, "position")), c->xid);
}

static void undo(struct process_service *s, const struct stub_call *c)
{
    char key[160];
    const char *signal = read_text(c->body, "value");
    snprintf(key, sizeof key, "%s/%s", c->xid, c->branch);
    if (put_row(s, key, ROW_COMPENSATED) != ROW_ABSENT)
        return;
    add_event(s, c->xid, signal[0] != 0 ? "refund" : "unstart", (int)strtol(signal, nullptr, 10), c->branch);
    mark_handled(s, c->xid, signal);
}

static unsigned serve_callback(void *user, const struct stub_call *c)
{
    struct process_service *s = user;
    bool is_run = strcmp(c->op, "callback") == 0;
    unsigned status = 200;
    snprintf(c->response, STUB_RESPONSE_MAX, "{\"step\":\"done\"}");
    stub_lock(s->stub);
    if (is_run)
        json_object_set_new(
            s->callbacks, c->xid,
            json_pack("[s,o]", stub_header(c->request, "Assent-Incarnation"), json_deep_copy(c->body)));
    else if (strcmp(c->op, "query") == 0)
        status = answer_query(s, c);
    else if (strcmp(c->op, "compensate") == 0)
        undo(s, c);
    else
        finish_step(s, c);
    stub_unlock(s->stub);
    return is_run && !process_repeat_run(s, c->xid) ? 400 : status;
}

/* ---- the service ---- */

struct process_service *process_open_service(struct run *r)
{
    struct process_service *s = calloc(1, sizeof *s);
    if (s == nullptr)
        abort();
    s->run = r;
    s->rows = json_object();
    s->callbacks = json_object();
    s->handled = json_object();
    s->events = json_array();
    s->stub = stub_open(r, TROUBLE_PER_THOUSAND, nullptr, s);
    stub_serves(s->stub, serve_callback);
    return s;
}

void process_close_service(struct process_service *s)
{
    stub_close(s->stub);
    json_decref(s->rows);
    json_decref(s->callbacks);
    json_decref(s->handled);
    json_decref(s->events);
    free(s);
}

struct stub *process_get_stub(const struct process_service *s)
{
    return s->stub;
}

bool process_has_handled_signal(struct process_service *s, const char *xid, int signal)
{
    char key[96];
    snprintf(key, sizeof key, "%s/%d", xid, signal);
    stub_lock(s->stub);
    bool is_handled = json_object_get(s->handled, key) != nullptr;
    stub_unlock(s->stub);
    return is_handled;
}

json_t *process_copy_events(struct process_service *s)
{
    stub_lock(s->stub);
    json_t *events = json_deep_copy(s->events);
    stub_unlock(s->stub);
    return events;
}
