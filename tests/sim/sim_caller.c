/* The executor's calls, on the simulated network: linked in place of node/executor/transport/caller.c.
 *
 * A call reaches its participant after a while, or twice, or after the caller has given up; its
 * answer may be lost.  A call that was dropped (its leader stopped) still arrives.  Two calls
 * of one operation under way at one node at a time are an error of the executor's. */
#include "node/executor/transport/caller.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "common/codec/seata_url.h"
#include "node/databases/outbox_table.h"
#include "world.h"

struct caller {
    struct sim_node *node;
    struct flight *flights;
};

struct caller_response {
    bool unreachable;
    const char *body;
};

/* One call on its way. */
struct flight {
    struct flight *next; /* under way at its node */
    struct caller *caller;
    struct world *world;
    struct caller_call *call; /* NULL: nobody waits any more */
    uint32_t letters;         /* events that name it */
    bool chaos;
    uint64_t token;
    uint32_t attempt;
    char url[64], xid[64], branch[64], op[16];
    int status;
    const char *body;
};

int caller_open(struct caller **out, uv_loop_t *loop, const struct caller_config *config)
{
    (void)config;
    struct caller *c = calloc(1, sizeof *c);
    assert(c != NULL);
    c->node = loop->data;
    c->node->caller = c;
    *out = c;
    return ASSENT_OK;
}

static void unlink_flight(struct flight *f)
{
    struct flight **at = &f->caller->flights;
    while (*at != f)
        at = &(*at)->next;
    *at = f->next;
    f->caller = NULL;
}

static void release(struct flight *f)
{
    if (--f->letters == 0) {
        assert(f->caller == NULL);
        free(f);
    }
}

struct closing {
    void (*cb)(void *data);
    void *data;
};

static void on_closed(void *data, uint64_t arg)
{
    struct closing *c = data;
    (void)arg;
    c->cb(c->data);
    free(c);
}

void caller_close(struct caller *c, void (*cb)(void *data), void *data)
{
    struct world *w = c->node->world;
    while (c->flights != NULL)
        caller_drop(c->flights->call);
    struct closing *closing = malloc(sizeof *closing);
    assert(closing != NULL);
    *closing = (struct closing){cb, data};
    cluster_at(w->cluster, 0, on_closed, closing, 0);
    free(c);
}

uint64_t caller_read_busy_ns(struct caller *c)
{
    (void)c;
    return 0; /* simulated calls have no thread */
}

static void copy(char *to, size_t size, struct assent_bytes text)
{
    assert(text.size < size);
    memcpy(to, text.base, text.size);
    to[text.size] = 0;
}

static struct assent_bytes header(const struct caller_request *r, const char *name)
{
    for (uint32_t i = 0; i < r->n_headers; i++)
        if (r->headers[i].name.size == strlen(name) &&
            memcmp(r->headers[i].name.base, name, strlen(name)) == 0)
            return r->headers[i].value;
    return (struct assent_bytes){(const uint8_t *)"", 0};
}

static struct assent_bytes text(const char *s)
{
    return (struct assent_bytes){(const uint8_t *)s, strlen(s)};
}

/* ---- there and back ---- */

/* The end for whoever waits: an answer, or (status 0) the time limit. */
static void flight_end(struct flight *f)
{
    struct caller_call *call = f->call;
    char error[CALLER_ERROR_BYTES_MAX] = "";
    unlink_flight(f);
    f->call = NULL;
    const struct caller_response response = {.unreachable = f->status == 0, .body = f->body};
    call->transfer = NULL;
    call->response = &response;
    if (f->status == 0)
        snprintf(error, sizeof error, "timed out");
    else if (f->status < 200 || f->status > 299)
        snprintf(error, sizeof error, "HTTP %d: %s", f->status, f->body);
    call->cb(call, f->status, error);
}

static void on_answer(void *data, uint64_t arg)
{
    struct flight *f = data;
    (void)arg;
    if (f->call != NULL)
        flight_end(f);
    release(f);
}

static void on_give_up(void *data, uint64_t arg)
{
    struct flight *f = data;
    (void)arg;
    if (f->call != NULL) {
        f->status = 0;
        f->body = "";
        flight_end(f);
    }
    release(f);
}

static uint64_t delay_us(struct world *w)
{
    return 200 + world_random(w, STREAM_PARTICIPANT, 4000);
}

static void on_request(void *data, uint64_t answers)
{
    struct flight *f = data;
    struct world *w = f->world;
    struct sim_call call = {text(f->url), text(f->xid), text(f->branch), text(f->op), f->token, f->attempt};
    int status;
    const char *body;
    participants_call(w, &call, &status, &body);
    if (answers && status != 0 && f->call != NULL &&
        !(f->chaos && world_chance(w, STREAM_PARTICIPANT, w->knobs.reply_lost))) {
        f->status = status;
        f->body = body;
        f->letters++;
        cluster_at_node(w->cluster, f->caller->node->id, delay_us(w), on_answer, f, 0);
    }
    release(f);
}

int caller_start(struct caller *c, struct caller_call *call, const struct caller_request *request,
                 caller_cb cb)
{
    struct world *w = c->node->world;
    const struct knobs *k = &w->knobs;
    struct flight *f = calloc(1, sizeof *f);
    assert(f != NULL);
    *f = (struct flight){.caller = c, .world = w, .call = call, .chaos = w->chaos, .body = ""};
    copy(f->url, sizeof f->url, request->url);
    copy(f->xid, sizeof f->xid, header(request, "Assent-Xid"));
    copy(f->branch, sizeof f->branch, header(request, "Assent-Branch"));
    copy(f->op, sizeof f->op, header(request, "Assent-Op"));
    char number[32];
    copy(number, sizeof number, header(request, "Assent-Token"));
    f->token = strtoull(number, NULL, 10);
    copy(number, sizeof number, header(request, "Assent-Attempt"));
    f->attempt = (uint32_t)strtoul(number, NULL, 10);
    for (const struct flight *o = c->flights; o != NULL; o = o->next)
        if (strcmp(o->xid, f->xid) == 0 && strcmp(o->branch, f->branch) == 0)
            cluster_fail(w->cluster, "node %u calls %s of %s/%s while its %s is under way", c->node->id,
                         f->op, f->xid, f->branch, o->op);
    *call = (struct caller_call){.data = call->data, .cb = cb, .transfer = (void *)f};
    f->next = c->flights;
    c->flights = f;
    c->node->calls++;
    uint64_t there = delay_us(w);
    if (f->chaos && world_chance(w, STREAM_PARTICIPANT, k->late))
        there += (uint64_t)request->timeout_ms * 1000;
    f->letters = 2;
    cluster_at(w->cluster, there, on_request, f, 1);
    cluster_at_node(w->cluster, c->node->id, (uint64_t)request->timeout_ms * 1000, on_give_up, f, 0);
    if (f->chaos &&
        world_chance(w, STREAM_PARTICIPANT, k->twice)) { /* the network repeats it, perhaps much later */
        f->letters++;
        cluster_at(w->cluster, there + world_random(w, STREAM_PARTICIPANT, 5000000), on_request, f, 0);
    }
    return ASSENT_OK;
}

void caller_drop(struct caller_call *call)
{
    struct flight *f = (void *)call->transfer;
    if (f == NULL)
        return;
    call->transfer = NULL;
    f->call = NULL;
    unlink_flight(f);
}

bool caller_answer_has(const struct caller_call *call, enum caller_word word)
{
    const char *wanted = word == CALLER_WORD_ONGOING ? "ONGOING" : "FAILURE";
    return strstr(call->response->body, wanted) != NULL;
}

bool caller_answer_has_result_word(const struct caller_call *call)
{
    return caller_answer_has(call, CALLER_WORD_ONGOING) || caller_answer_has(call, CALLER_WORD_FAILURE);
}

bool caller_answer_is_cut_off(const struct caller_call *call)
{
    (void)call;
    return false;
}

bool caller_answer_has_nul(const struct caller_call *call)
{
    (void)call;
    return false;
}

bool caller_answer_is_text(const struct caller_call *call)
{
    (void)call;
    return true;
}

struct assent_bytes caller_answer(const struct caller_call *call)
{
    return text(call->response->body);
}

uint64_t caller_answer_size(const struct caller_call *call)
{
    return caller_answer(call).size;
}

bool caller_unreachable(const struct caller_call *call)
{
    return call->response->unreachable;
}

bool caller_answer_is_page(const struct caller_call *call)
{
    (void)call;
    return false;
}

uint64_t caller_retry_after_s(const struct caller_call *call)
{
    (void)call;
    return 0;
}

enum reported_work caller_get_work(const struct caller_call *call)
{
    (void)call;
    return REPORTED_WORK_UNKNOWN;
}

/* Participants of the simulator speak HTTP. */
int caller_grpc_status(const struct caller_call *call, const char **message)
{
    (void)call;
    *message = "";
    return -1;
}

bool caller_sent(const struct caller_call *call)
{
    (void)call;
    return false;
}

void caller_answer_text(const struct caller_call *call, int status, char *out, size_t size)
{
    snprintf(out, size, "HTTP %d: %s", status, call->response->body);
}

/* ---- branches that are databases: the same participants, xa://pN for http://pN ---- */

struct databases_request {
    struct caller_call call;
    databases_cb cb;
    void *data;
    enum sm_op op;
};

static void on_database(struct caller_call *call, int status, const char *error)
{
    struct databases_request *r = call->data;
    struct databases_answer answer = {.outcome = status == 200                         ? SM_OUTCOME_SUCCESS
                                                 : status == 409 && r->op == SM_OP_TRY ? SM_OUTCOME_FAILURE
                                                                                       : SM_OUTCOME_ERROR,
                                      .unreachable = status == 0,
                                      .error = error};
    r->cb(r->data, &answer);
    free(r);
}

/* To participant `name`, which answers for everybody in this way. */
static void call_by_name(struct sim_node *node, struct caller_call *call, struct assent_bytes name,
                         const struct sm_work *work, uint32_t timeout_ms, caller_cb cb)
{
    char url[64], token[24], attempt[16];
    snprintf(url, sizeof url, "http://%.*s/sql", (int)name.size, (const char *)name.base);
    snprintf(token, sizeof token, "%llu", (unsigned long long)work->token);
    snprintf(attempt, sizeof attempt, "%u", work->attempt);
    const struct caller_header headers[] = {{text("Assent-Xid"), sm_work_xid(work, NULL)},
                                            {text("Assent-Branch"), work->branch},
                                            {text("Assent-Op"), text(sm_op_name(work->op))},
                                            {text("Assent-Token"), text(token)},
                                            {text("Assent-Attempt"), text(attempt)}};
    const struct caller_request request = {
        .url = text(url), .headers = headers, .n_headers = 5, .timeout_ms = timeout_ms};
    caller_start(node->caller, call, &request, cb);
}

struct databases_request *databases_call(struct databases *db, const struct sm_work *work,
                                         uint32_t timeout_ms, databases_cb cb, void *data)
{
    struct databases_request *r = calloc(1, sizeof *r);
    assert(r != NULL && work->url.size > 5 && work->statements.size > 0);
    r->cb = cb;
    r->data = data;
    r->op = work->op;
    r->call.data = r;
    call_by_name((struct sim_node *)(void *)db, &r->call,
                 (struct assent_bytes){work->url.base + 5, work->url.size - 5}, work, timeout_ms,
                 on_database);
    return r;
}

/* The simulated services prepare no branches at databases. */
struct databases_request *databases_inspect(struct databases *db, const struct sm_work *work,
                                            uint32_t timeout_ms, databases_cb cb, void *data)
{
    (void)db, (void)work, (void)timeout_ms, (void)cb, (void)data;
    abort();
}

/* No outbox table is simulated. */
struct databases_request *outbox_table_find_row(struct databases *db, const struct sm_outbox *stored,
                                                struct assent_bytes xid, databases_cb cb, void *data)
{
    (void)db, (void)stored, (void)xid, (void)cb, (void)data;
    abort();
}

void databases_drop(struct databases_request *r)
{
    caller_drop(&r->call);
    free(r);
}

/* ---- resource managers of Seata's clients: seata://pN/... for http://pN ---- */

struct manager_request {
    struct caller_call call;
    executor_manager_cb cb;
    void *data;
    bool commit;
};

enum { COMMITTED = 5, COMMIT_RETRY = 6, ROLLBACKED = 8, ROLLBACK_RETRY = 9 };

static void on_manager(struct caller_call *call, int status, const char *error)
{
    struct manager_request *r = call->data;
    const uint8_t done = r->commit ? COMMITTED : ROLLBACKED,
                  retry = r->commit ? COMMIT_RETRY : ROLLBACK_RETRY;
    r->cb(r->data, status == 0 ? ASSENT_TIMEOUT : ASSENT_OK, status == 200 ? done : retry, error);
    free(r);
}

void *sim_manager_call(void *node, const struct sm_work *work, uint32_t timeout_ms, executor_manager_cb cb,
                       void *call)
{
    struct manager_request *r = calloc(1, sizeof *r);
    struct seata_url url;
    const bool read = seata_url_read(&url, work->url);
    assert(r != NULL && read);
    r->cb = cb;
    r->data = call;
    r->commit = work->op == SM_OP_CONFIRM;
    r->call.data = r;
    call_by_name(node, &r->call, url.application, work, timeout_ms, on_manager);
    return r;
}

void sim_manager_drop(void *node, void *request)
{
    struct manager_request *r = request;
    (void)node;
    caller_drop(&r->call);
    free(r);
}

/* ---- brokers: kafka://events/pN is a queue at http://pN/publish ---- */

struct broker_request {
    struct caller_call call;
    brokers_cb cb;
    void *data;
};

static void on_confirmation(struct caller_call *call, int status, const char *error)
{
    struct broker_request *r = call->data;
    const enum broker_outcome failure = status == 0 ? BROKER_TIMED_OUT : BROKER_REFUSED;
    r->cb(r->data, &(struct broker_response){status == 200 ? BROKER_ACKNOWLEDGED : failure, error, ""});
    free(r);
}

struct broker_request *sim_publish(struct brokers *node, const struct sm_resource *resource,
                                   const struct broker_message *message, uint32_t timeout_ms, brokers_cb cb,
                                   void *data, const char **why)
{
    (void)resource, (void)why;
    char url[64];
    struct broker_request *r = calloc(1, sizeof *r);
    assert(r != NULL && message->is_step);
    *r = (struct broker_request){.call.data = r, .cb = cb, .data = data};
    snprintf(url, sizeof url, "http://%.16s/publish", message->url.destination);
    const struct caller_request request = {.url = text(url),
                                           .headers = message->headers,
                                           .n_headers = message->n_headers,
                                           .timeout_ms = timeout_ms};
    caller_start(((struct sim_node *)(void *)node)->caller, &r->call, &request, on_confirmation);
    return r;
}

void sim_drop_publication(struct broker_request *request)
{
    caller_drop(&request->call);
    free(request);
}
