/* Queries of the native protocol that wait; see query_wait.h. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "node/api/request/query_wait.h"
#include "node/api/rpc/rpc_private.h"

struct rpc_wait {
    struct event_watch watch;
    struct rpc_call *call;
    uint64_t until_ms;
    uint32_t type;
    size_t ns_size;
    uint8_t ns[NAMESPACE_BYTES_MAX];
    bool is_parked; /* nothing else refers to the call */
    LIST_ENTRY(rpc_wait) link;
};

static void resume_call(struct rpc_wait *w)
{
    w->is_parked = false;
    LIST_REMOVE(w, link);
    rpc_run_local_query(w->call);
}

static void on_seen(struct event_watch *watch, bool lost)
{
    struct rpc_wait *w = watch->data;
    (void)lost;
    if (w->is_parked)
        resume_call(w);
}

static void watch_transaction(struct rpc_wait *w, struct assent_bytes xid)
{
    struct event_watches *watches = &w->call->connection->rpc->node->watches;
    event_watch_stop(watches, &w->watch);
    event_watch_start(watches, &w->watch, (struct assent_bytes){w->ns, w->ns_size}, xid, on_seen);
}

void rpc_open_wait(struct rpc_call *call, const struct command *query)
{
    struct node *node = call->connection->rpc->node;
    const uint64_t wait_ms = MIN(query_wait_read_ms(query), node->config->request_timeout_ms);
    if (wait_ms == 0)
        return;
    struct rpc_wait *w = calloc(1, sizeof *w);
    if (w == NULL)
        abort();
    w->call = call;
    w->until_ms = uv_now(node->loop) + wait_ms;
    w->watch.data = w;
    w->watch.changes = true;
    w->type = query->type;
    w->ns_size = query->session.ns.size;
    assert(w->ns_size <= sizeof w->ns); /* the query has been decoded with it */
    if (w->ns_size > 0)
        memcpy(w->ns, query->session.ns.base, w->ns_size);
    static_assert((int)QUERY_FREEZE_XID == (int)QUERY_TXN_STATUS_XID, "both queries begin with the xid");
    watch_transaction(w, scoped_name(arg_bytes(query, QUERY_FREEZE_XID), NULL));
    call->query_wait = w;
}

void rpc_close_wait(struct rpc_call *call)
{
    if (call->query_wait == NULL)
        return;
    event_watch_stop(&call->connection->rpc->node->watches, &call->query_wait->watch);
    free(call->query_wait);
}

bool rpc_park_call(struct rpc_call *call, struct assent_bytes bytes)
{
    struct rpc *rpc = call->connection->rpc;
    struct rpc_wait *w = call->query_wait;
    struct result result;
    const uint64_t now_ms = uv_now(rpc->node->loop);
    if (w == NULL || now_ms >= w->until_ms || rpc->node->state != NODE_RUNNING ||
        !result_decode(&rpc->command_arena, bytes, &result))
        return false;
    const struct assent_bytes xid = query_wait_find_xid(w->type, result.data);
    if (xid.size == 0)
        return false;
    watch_transaction(w, xid);
    w->is_parked = true;
    LIST_INSERT_HEAD(&rpc->parked, w, link);
    rpc_sweep_within(rpc, w->until_ms - now_ms);
    return true;
}

void rpc_end_waits(struct rpc *rpc, uint64_t now_ms)
{
    for (struct rpc_wait *w = LIST_FIRST(&rpc->parked), *next; w != NULL; w = next) {
        next = LIST_NEXT(w, link);
        if (now_ms < w->until_ms && !w->call->connection->link.closing) {
            rpc_sweep_within(rpc, w->until_ms - now_ms);
        } else {
            w->until_ms = 0;
            resume_call(w);
        }
    }
}
