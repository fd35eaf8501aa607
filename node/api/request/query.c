/* The stages of a query; see query.h. */
#include "node/api/request/query.h"

#include "common/codec/bytes.h"
#include "node/api/request/request.h"
#include "node/api/request/request_access.h"
#include "node/leader/outbox/lookup.h"
#include "node/replica/context.h"
#include "statemachine/quota.h"

/* An empty result of the outbox means that the state has the answer. */
static void on_read(void *data, struct assent_bytes result)
{
    struct query *q = data;
    q->lookup = NULL;
    q->archive = NULL;
    q->result = result;
    q->cb(q);
}

static bool fail_query(struct query *q, int status, const char *why)
{
    q->status = status;
    q->result = bytes_of(why);
    return true;
}

static bool read_state(struct query *q)
{
    struct node *node = q->node;
    const enum role role = principal_role(q->principal, REACH_CLUSTER, (struct assent_bytes){NULL, 0});
    if (!node_sm_enter(node))
        return fail_query(q, ASSENT_BUSY, "a snapshot is being restored on this node");
    q->holds_state = true;
    sm_set_query_time(node->sm, node_elapsed_us(node));
    q->result = q->reads_archive ? archive_reader_query(&node->requests->archive, q->bytes, role, &q->archive)
                                 : sm_query_as(node->sm, q->bytes, role);
    if (q->archive == NULL)
        return true;
    query_release(q);
    archive_read_start(q->archive, on_read, q);
    return false;
}

bool query_advance(struct query *q, char *why, size_t why_size)
{
    const int denied = request_authorize(q->node, q->principal, q->bytes, true, why, why_size);
    if (denied != ASSENT_OK)
        return fail_query(q, denied, why);
    if (q->result.size > 0)
        return true;
    if (q->reads_outbox)
        q->lookup = outbox_lookup_start(q->node, q->bytes, on_read, q);
    q->reads_outbox = false;
    return q->lookup == NULL && read_state(q);
}

void query_release(struct query *q)
{
    if (q->holds_state)
        node_sm_leave(q->node);
    q->holds_state = false;
}

int query_cancel(struct query *q)
{
    if (q->archive == NULL) {
        outbox_lookup_cancel(q->lookup);
        return ASSENT_TIMEOUT;
    }
    archive_read_cancel(q->archive);
    return ASSENT_ARCHIVE_UNAVAILABLE;
}
