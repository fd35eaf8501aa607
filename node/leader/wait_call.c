/* Writes what transactions wait for: one row for each wait, with a sentence for people. */
#include "node/leader/wait_call.h"

#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/executor/executor.h"
#include "node/leader/leader_call_private.h"
#include "node/replica/context.h"

#define ROWS_READ_MAX     10000u /* of branches, for one request */
#define TARGET_BYTES_MAX  256u
#define LISTING_BYTES_MAX (1024u * 1024) /* beyond it each transaction gets one row */

enum { ARGUMENT_XIDS, ARGUMENT_NAMESPACE };

/* The message is `before`, the target, `between` and the blocker; it ends before a part that is empty. */
static const struct {
    const char *name, *before, *between;
} reasons[SM_WAIT_REASON_NR] = {
    [SM_WAIT_UNKNOWN] = {"UNKNOWN", "not all of its branches were examined", NULL},
    [SM_WAIT_APPLICATION] = {"APPLICATION", "the application's decision", NULL},
    [SM_WAIT_OPERATOR] = {"OPERATOR", "an operator", NULL},
    [SM_WAIT_LOCK] = {"LOCK", "a lock on", ", held by"},
    [SM_WAIT_CHILD] = {"CHILD", "its nested transaction", ""},
    [SM_WAIT_PARENT] = {"PARENT", "the decision of its parent", ""},
    [SM_WAIT_ORDERING_KEY] = {"ORDERING_KEY", "its turn in the ordering key", ", whose first message is"},
    [SM_WAIT_ACKNOWLEDGEMENT] = {"ACKNOWLEDGEMENT", "the participant's acknowledgement", NULL},
    [SM_WAIT_SIGNAL] = {"SIGNAL", "the signal", NULL},
    [SM_WAIT_SLEEP] = {"SLEEP", "the end of its sleep", NULL},
    [SM_WAIT_DELAY] = {"DELAY", "the end of the delay before the call to", NULL},
    [SM_WAIT_RETRY] = {"RETRY", "the next attempt to call", NULL},
    [SM_WAIT_CONCURRENCY] = {"CONCURRENCY", "a free slot to call", NULL},
    [SM_WAIT_CLOSED] = {"CLOSED", "an operator to open its closed namespace", NULL},
    [SM_WAIT_PAUSE] = {"PAUSE", "an operator to end the pause of", NULL},
    [SM_WAIT_BREAKER] = {"BREAKER", "the open circuit breaker of", NULL},
    [SM_WAIT_CALL_LIMIT] = {"CALL_LIMIT", "the call limit of", NULL},
    [SM_WAIT_CONNECTION] = {"CONNECTION", "a connection to the database", NULL},
    [SM_WAIT_RESPONSE] = {"RESPONSE", "the response of", NULL},
};

struct listing {
    struct codec_writer rows;
    struct assent_bytes xid;
    uint32_t n, first; /* rows; the position of this transaction's first */
};

static void write_message(struct codec_writer *w, const struct sm_wait *wait, struct assent_bytes target)
{
    char text[192 + TARGET_BYTES_MAX + ASSENT_XID_BYTES_MAX];
    const bool is_queued = wait->reason == SM_WAIT_ACKNOWLEDGEMENT && target.size > 0;
    const bool asks_caller = wait->call != NULL && wait->call->op == SM_OP_QUERY &&
                             !bytes_equal(wait->call->mode, bytes_of("MESSAGE"));
    int size = snprintf(text, sizeof text, "%s%s",
                        asks_caller ? "an instance of its caller to say whether it has committed: " : "",
                        is_queued ? "a consumer of" : reasons[wait->reason].before);
    if (target.size > 0)
        size += snprintf(text + size, sizeof text - (size_t)size, " %.*s", (int)target.size,
                         (const char *)target.base);
    if (wait->blocker.size > 0)
        snprintf(text + size, sizeof text - (size_t)size, "%s %.*s", reasons[wait->reason].between,
                 (int)wait->blocker.size, (const char *)wait->blocker.base);
    codec_pair_cstr(w, "message", text);
}

static void write_wait(void *data, const struct sm_wait *wait)
{
    struct listing *l = data;
    const struct assent_bytes target = text_cut(wait->target, TARGET_BYTES_MAX);
    if (l->n > l->first && codec_written(&l->rows).size > LISTING_BYTES_MAX)
        return;
    codec_map(&l->rows, 8);
    codec_pair_text(&l->rows, "xid", l->xid);
    codec_pair_text(&l->rows, "branch", wait->branch);
    codec_pair_cstr(&l->rows, "reason", reasons[wait->reason].name);
    codec_pair_text(&l->rows, "target", target);
    codec_pair_text(&l->rows, "blockedBy", wait->blocker);
    codec_pair_uint(&l->rows, "sinceUs", (uint64_t)wait->since_us);
    codec_pair_uint(&l->rows, "untilUs", (uint64_t)wait->until_us);
    write_message(&l->rows, wait, target);
    l->n++;
}

/* Are these a list of xids and a namespace, within their limits? */
static bool validate_arguments(const struct codec_node *args)
{
    const struct codec_node *xids = codec_at(args, ARGUMENT_XIDS);
    bool valid = codec_kind(xids) == CODEC_LIST && codec_size(xids) <= ASSENT_PAGE_ROWS_MAX &&
                 codec_as_bytes(codec_at(args, ARGUMENT_NAMESPACE)).size <= NAMESPACE_BYTES_MAX;
    for (uint32_t i = 0; valid && i < codec_size(xids); i++) {
        const struct assent_bytes xid = codec_as_bytes(codec_at(xids, i));
        valid = xid.size > 0 && xid.size <= ASSENT_XID_BYTES_MAX && !text_has_control(xid);
    }
    return valid;
}

/* Between node_sm_enter() and node_sm_leave(). */
static void write_waits(struct node *node, const struct codec_node *args, struct codec_writer *out)
{
    const struct codec_node *xids = codec_at(args, ARGUMENT_XIDS);
    const struct assent_bytes ns = codec_as_bytes(codec_at(args, ARGUMENT_NAMESPACE));
    uint8_t stored[STORED_XID_BYTES_MAX], *name = stored;
    uint32_t budget = ROWS_READ_MAX;
    struct listing l = {.n = 0};
    if (ns.size > 0) {
        name = mempcpy(name, ns.base, ns.size);
        *name++ = NAMESPACE_MARK;
    }
    codec_writer_init(&l.rows);
    for (uint32_t i = 0; i < codec_size(xids); i++) {
        l.xid = codec_as_bytes(codec_at(xids, i));
        l.first = l.n;
        const uint8_t *end = mempcpy(name, l.xid.base, l.xid.size);
        executor_find_waits(node->executor, (struct assent_bytes){stored, (size_t)(end - stored)}, &budget,
                            write_wait, &l);
    }
    codec_cstr(out, "waits");
    codec_list(out, l.n);
    codec_raw(out, codec_written(&l.rows));
    codec_writer_close(&l.rows);
}

static void on_waits_current(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    struct codec_arena arena;
    struct codec_writer w;
    if (status != ASSENT_OK || !wait->local || !node_sm_enter(call->node)) {
        call_fail(call, status == ASSENT_SHUTDOWN ? status : ASSENT_NOT_LEADER, NULL);
        return;
    }
    call_set_position(call);
    codec_arena_init(&arena);
    codec_writer_init(&w);
    call_open_result(&w, 1);
    write_waits(call->node, codec_parse(&arena, (struct assent_bytes){call->answer.base, call->answer.size}),
                &w);
    node_sm_leave(call->node);
    codec_arena_close(&arena);
    call_finish(call, &w);
}

/* Until the state is known to be current, `answer` holds the arguments. */
int call_start_waits(struct leader_call *call, const struct codec_node *args)
{
    struct codec_writer w;
    if (!validate_arguments(args)) {
        call->why = "field 'xids' must be a list of at most 1000 xids";
        return ASSENT_INVALID;
    }
    codec_writer_init(&w);
    codec_value(&w, args);
    call->answer = call_copy_bytes(codec_written(&w));
    codec_writer_close(&w);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_waits_current);
    return ASSENT_OK;
}
