/* ?waitMs=: a command of a transaction is answered when the transaction has ended, or after
 * that time.
 *
 * The happy path: the command's answer is kept, a watch on the node's events is set, and the status is
 * asked for; from then on every event that may be the end is a reason to ask again. The watch is set before
 * the first question, so nothing falls between.  After a commit it moves to each nested transaction that
 * has not ended.  The failures: the command is refused (answered at once), the status cannot be read (the
 * last answer that was is given), the request's own time runs out (the same, before it does).
 *
 * Queries wait here too, as query_wait.h describes. */
#include "node/api/http/wait.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/api/request/query_wait.h"
#include "node/replica/context.h"
#include "node/replica/event_watch.h"

/* Kept free of the request's own time limit. */
#define SPARE_MS 250

struct waiting {
    struct event_watch watch;
    uint64_t until_ms; /* of the loop's time */
    bool done;         /* the command is: what comes now is a status */
    bool has_begun;
    uint32_t results;
    size_t ns_size;
    uint8_t ns[NAMESPACE_BYTES_MAX];
    size_t query_size;
    uint8_t query[2 * STORED_XID_BYTES_MAX + FREEZE_RESOURCE_BYTES_MAX + 64];
};

bool wait_takes(const struct route *route)
{
    static const uint32_t types[] = {COMMAND_TXN_BEGIN,   COMMAND_TXN_COMMIT,     COMMAND_TXN_ROLLBACK,
                                     COMMAND_SAGA_SUBMIT, COMMAND_MESSAGE_SUBMIT, COMMAND_BUSINESS_EXECUTE,
                                     COMMAND_TXN_CONCLUDE, COMMAND_PROCESS_START, COMMAND_PROCESS_CANCEL};
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        if (route->kind == ROUTE_COMMAND && route->type == types[i])
            return true;
    return false;
}

static bool is_end(const struct codec_node *data)
{
    static const char *const ends[] = {"COMMITTED", "ROLLED_BACK", "STOPPED", "SUSPENDED"};
    struct assent_bytes status = codec_as_bytes(codec_get(data, "status"));
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++)
        if (bytes_equal(status, bytes_of(ends[i])))
            return true;
    return false;
}

/* Ask for the status of the transaction: this node, once it has applied what is asked for. */
static enum request_next look(struct request *r)
{
    struct waiting *w = r->door;
    struct assent_bytes query = {w->query, w->query_size};
    bool here = w->watch.seen == EVENT_SEEN_END || (r->index != 0 && r->node->applied_index >= r->index);
    w->watch.seen = EVENT_SEEN_NOTHING;
    int status = here ? request_step_here(r, query) : request_step(r, ROUTE_QUERY, query);
    return status == ASSENT_OK ? REQUEST_AGAIN : REQUEST_ANSWERED;
}

static void make_query(struct waiting *w, struct assent_bytes xid)
{
    struct command_session session = {.kind = SESSION_NONE, .ns = {w->ns, w->ns_size}};
    struct codec_writer out;
    codec_writer_init(&out);
    command_begin(&out, QUERY_TXN_STATUS, &session, 1);
    codec_text(&out, xid);
    struct assent_bytes bytes = codec_written(&out);
    assert(bytes.size <= sizeof w->query);
    memcpy(w->query, bytes.base, bytes.size);
    w->query_size = bytes.size;
    codec_writer_close(&out);
}

/* Only a query tells, because they follow their parent after its command has its result. */
static bool may_have_unfinished_nested(const struct codec_node *data)
{
    return codec_as_uint(codec_get(data, "nestedCount")) > 0 &&
           bytes_equal(codec_as_bytes(codec_get(data, "status")), bytes_of("COMMITTED"));
}

static void watch_transaction(struct request *r, struct assent_bytes xid)
{
    struct waiting *w = r->door;
    w->watch.data = r;
    event_watch_stop(&r->node->watches, &w->watch);
    event_watch_start(&r->node->watches, &w->watch, (struct assent_bytes){w->ns, w->ns_size}, xid,
                      request_seen);
}

static enum request_next ended(struct request *r, int code, const struct codec_node *data,
                               struct assent_bytes detail)
{
    struct waiting *w = r->door;
    if (code != ASSENT_OK) {
        if (!w->done) /* else the last answer is given */
            response_error(&r->response, code, detail);
        return REQUEST_ANSWERED;
    }
    if (data == NULL && w->done)
        return look(r); /* something was seen, or time is over */
    const struct assent_bytes xid = codec_as_bytes(codec_get(data, "xid"));
    const struct assent_bytes nested = codec_as_bytes(codec_get(data, "unfinishedNested"));
    const bool awaits_nested = w->done ? nested.size > 0 : may_have_unfinished_nested(data);
    const bool is_last =
        (is_end(data) && !awaits_nested) || xid.size == 0 || xid.size > ASSENT_XID_BYTES_MAX ||
        (w->done && (uv_now(r->node->loop) >= w->until_ms || r->node->state != NODE_RUNNING));
    /* The status that directly follows the command's result rarely differs from it. */
    if (++w->results != 2 || is_last)
        request_answer(r, data);
    if (is_last)
        return REQUEST_ANSWERED;
    if (!w->done) {
        w->done = true;
        make_query(w, xid);
        watch_transaction(r, xid);
        return look(r);
    }
    if (awaits_nested) /* this node has just read that status, so no event can have been missed */
        watch_transaction(r, nested);
    if (w->watch.seen != EVENT_SEEN_NOTHING)
        return look(r);
    r->watch_until_ms = w->until_ms;
    return REQUEST_WATCH;
}

static enum request_next query_ended(struct request *r, int code, const struct codec_node *data,
                                     struct assent_bytes detail)
{
    struct waiting *w = r->door;
    if (code == ASSENT_OK && data == NULL) { /* it was woken, or its time is over */
        r->index = 0;
        code = request_step_here(r, (struct assent_bytes){w->query, w->query_size});
        if (code == ASSENT_OK)
            return REQUEST_AGAIN;
    }
    if (code != ASSENT_OK) {
        response_error(&r->response, code, detail);
        return REQUEST_ANSWERED;
    }
    const struct assent_bytes xid = query_wait_find_xid(r->route->type, data);
    if (xid.size == 0 || uv_now(r->node->loop) >= w->until_ms || r->node->state != NODE_RUNNING) {
        request_answer(r, data);
        return REQUEST_ANSWERED;
    }
    if (!w->watch.changes) {
        assert(r->bytes_size <= sizeof w->query);
        memcpy(w->query, r->bytes, r->bytes_size);
        w->query_size = r->bytes_size;
        w->watch.changes = true;
    }
    watch_transaction(r, xid);
    r->watch_until_ms = w->until_ms;
    return REQUEST_WATCH;
}

/* Count as a waiter before the first step, so that the leader announces its commits to this node. */
static void begun(struct request *r)
{
    r->node->watches.expected++;
    ((struct waiting *)r->door)->has_begun = true;
}

static void closed(struct request *r)
{
    struct waiting *w = r->door;
    event_watch_stop(&r->node->watches, &w->watch);
    if (w->has_begun)
        r->node->watches.expected--;
    free(w);
    r->door = NULL;
    r->format->count(r);
}

int wait_begin(struct request *r, uint64_t wait_ms, const char *ns)
{
    static const struct request_face face = {.ended = ended, .closed = closed, .begun = begun};
    static const struct request_face query_face = {.ended = query_ended, .closed = closed, .begun = begun};
    struct waiting *w = calloc(1, sizeof *w);
    if (w == NULL)
        return ASSENT_NOMEM;
    uint64_t limit_ms = r->node->config->request_timeout_ms;
    limit_ms = limit_ms > 2 * SPARE_MS ? limit_ms - SPARE_MS : limit_ms / 2;
    w->until_ms = r->started_ms + (wait_ms < limit_ms ? wait_ms : limit_ms);
    w->ns_size = ns != NULL ? strlen(ns) : 0;
    assert(w->ns_size <= sizeof w->ns); /* the command has been decoded with it */
    if (w->ns_size > 0)
        memcpy(w->ns, ns, w->ns_size);
    r->face = r->route->kind == ROUTE_QUERY ? &query_face : &face;
    r->door = w;
    return ASSENT_OK;
}
