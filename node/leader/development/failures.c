/* Finds the calls of a development node that have failed and wait for their next attempt. */
#include "node/leader/development/private.h"

#include <stdio.h>
#include <string.h>

#include "common/codec/text.h"
#include "node/executor/executor.h"

/* A library's error names its cause after the step and the exception's type. */
static constexpr size_t ERROR_BYTES_MAX = 400;

struct search {
    struct failure worst;
    char *why;
    size_t why_size;
};

static void note_wait(void *data, const struct sm_wait *wait)
{
    struct search *s = data;
    if (wait->reason != SM_WAIT_RETRY || wait->failures <= s->worst.count)
        return;
    const struct assent_bytes xid = sm_work_xid(wait->call, nullptr);
    const struct assent_bytes target = text_cut(wait->target, TARGET_BYTES_MAX);
    const struct assent_bytes error = text_cut(wait->error, ERROR_BYTES_MAX);
    s->worst = (struct failure){wait->failures, wait->call->due_us};
    (void)snprintf(s->why, s->why_size,
                   "the %s of %.*s keeps failing at %.*s (attempt %u): %.*s; allow failures if the test "
                   "expects that",
                   sm_op_name(wait->call->op), (int)xid.size, (const char *)xid.base, (int)target.size,
                   (const char *)target.base, s->worst.count, (int)error.size, (const char *)error.base);
}

/* Copy the xid of the next call that has been attempted.  Returns its size, or 0 if there is none. */
static size_t find_repeated_call(struct sm *sm, struct sm_work_cursor *cursor,
                                 uint8_t xid[STORED_XID_BYTES_MAX])
{
    struct sm_work work;
    size_t size = 0;
    sm_work_begin(sm, cursor);
    while (size == 0 && sm_work_next(sm, cursor, INT64_MAX - 1, &work))
        if (work.attempt > 0)
            memcpy(xid, work.xid.base, size = work.xid.size);
    sm_work_end(sm, cursor);
    return size;
}

struct failure failures_find_worst(struct node *node, char *why, size_t why_size)
{
    struct search s = {.why = why, .why_size = why_size};
    struct sm_work_cursor cursor = {.size = 0};
    uint8_t xid[STORED_XID_BYTES_MAX];
    why[0] = 0;
    for (size_t size; (size = find_repeated_call(node->sm, &cursor, xid)) > 0;) {
        uint32_t budget = UINT32_MAX;
        executor_find_waits(node->executor, (struct assent_bytes){xid, size}, &budget, note_wait, &s);
    }
    return s.worst;
}
