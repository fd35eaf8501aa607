/* The clients of the workload "process", which start, signal and cancel processes, and repeat their
 * runs; see process.h. */
#include "process.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static constexpr uint32_t RECENT = 40;
static constexpr uint32_t UNDO_POLLS = 600;
static constexpr uint32_t UNDO_POLL_MS = 100;

struct clients {
    struct pool pool;
    struct process_service *service;
    json_t *signals; /* [process, signal] of those that were accepted; under the stub's lock */
};

/* The undo of a late signal follows the end of its process, so this waits for those first. */
static void add_events(void *user, json_t *effects)
{
    struct clients *c = user;
    uint32_t polls = 0;
    stub_lock(c->pool.stub);
    json_t *signals = json_deep_copy(c->signals);
    stub_unlock(c->pool.stub);
    for (size_t i = 0; i < json_array_size(signals); i++) {
        const char *xid = json_string_value(json_array_get(json_array_get(signals, i), 0));
        int signal = (int)json_integer_value(json_array_get(json_array_get(signals, i), 1));
        for (; polls < UNDO_POLLS && !process_has_handled_signal(c->service, xid, signal); polls++)
            nap_ms(UNDO_POLL_MS);
    }
    json_decref(signals);
    json_object_set_new(effects, "events", process_copy_events(c->service));
}

static void *open_clients(struct run *r)
{
    struct clients *c = calloc(1, sizeof *c);
    if (c == nullptr)
        abort();
    c->service = process_open_service(r);
    c->signals = json_array();
    pool_open(&c->pool, process_get_stub(c->service));
    c->pool.more = add_events;
    c->pool.user = c;
    return c;
}

static void close_clients(struct run *, void *state)
{
    struct clients *c = state;
    process_close_service(c->service);
    pool_close(&c->pool);
    json_decref(c->signals);
    free(c);
}

static bool choose_operation(struct run *r, uint32_t, bool final, struct op *invoke)
{
    /* "start" goes to a new process, and "restart" to one that exists. */
    static const char *const names[] = {"start",  "start",  "start",  "start",  "restart",
                                        "signal", "signal", "signal", "signal", "signal",
                                        "cancel", "rerun",  "rerun",  "status"};
    struct clients *c = r->state;
    if (final)
        return pool_final(r, &c->pool, invoke);
    const char *name = names[run_random(r, sizeof names / sizeof names[0])];
    if (strcmp(name, "start") == 0 || !pool_recent(r, &c->pool, RECENT, invoke)) {
        const char *xid = pool_new(r, &c->pool);
        if (xid == nullptr)
            return false;
        name = "start";
        invoke->key = json_string(xid);
    }
    snprintf(invoke->f, sizeof invoke->f, "%s", name);
    invoke->value =
        strcmp(name, "signal") == 0 ? json_integer((json_int_t)run_random(r, PROCESS_SIGNALS)) : json_null();
    return true;
}

/* Takes the body. */
static void send_command(const struct sut_node *node, const char *path, json_t *body, struct op *done)
{
    struct http_answer a;
    http_ask(node->base, "POST", path, nullptr, body, ASK_MS, false, &a);
    op_ended(&a, done);
    http_close(&a);
    json_decref(body);
}

static void send_signal(struct clients *c, const struct sut_node *node, const char *xid, int signal,
                        struct op *done)
{
    char id[16];
    snprintf(id, sizeof id, "%d", signal);
    send_command(node, "/api/v1/process/signal",
                 json_pack("{s:s,s:s,s:s,s:s}", "xid", xid, "name", "paid", "value", id, "id", id), done);
    if (done->type != OP_OK)
        return;
    stub_lock(c->pool.stub);
    json_array_append_new(c->signals, json_pack("[s,i]", xid, signal));
    stub_unlock(c->pool.stub);
}

static void perform_operation(struct run *r, uint32_t, const struct sut_node *node, const struct op *invoke,
                              struct op *done)
{
    struct clients *c = r->state;
    const char *xid = json_string_value(invoke->key);
    if (pool_perform(r, &c->pool, node, invoke, done))
        return;
    if (strcmp(invoke->f, "signal") == 0)
        send_signal(c, node, xid, (int)json_integer_value(invoke->value), done);
    else if (strcmp(invoke->f, "cancel") == 0)
        send_command(node, "/api/v1/process/cancel", json_pack("{s:s,s:s}", "xid", xid, "reason", "no need"),
                     done);
    else if (strcmp(invoke->f, "rerun") == 0)
        done->type = process_repeat_run(c->service, xid) ? OP_OK : OP_FAIL;
    else
        send_command(node, "/api/v1/process/start",
                     json_pack("{s:s,s:s,s:s,s:s,s:b,s:[{s:s,s:b}]}", "xid", xid, "name", "order", "url",
                               stub_base(c->pool.stub), "signingKey", PROCESS_SIGNING_KEY, "hasUndo", true,
                               "signals", "name", "paid", "hasUndo", true),
                     done);
}

const struct workload workload_process = {
    .name = "process",
    .what = "each call of a process stands once or is undone, and no accepted signal is dropped",
    .next = choose_operation,
    .perform = perform_operation,
    .check = process_check_history,
    .open = open_clients,
    .close = close_clients,
    .least = {{"signal", nullptr, ENOUGH}, {nullptr, "COMMITTED", ENOUGH}, {nullptr, "ROLLED_BACK", FEW}}};
