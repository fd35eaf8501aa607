/* Reads a row, waits until the state is current, and describes the row as a transaction. */
#include "node/leader/outbox/lookup.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/all.h"
#include "common/codec/text.h"
#include "node/leader/outbox/relay_private.h"
#include "node/leader/outbox/unread.h"
#include "node/replica/context.h"

struct outbox_lookup {
    struct relay_job job; /* the first member */
    struct node *node;
    outbox_lookup_cb cb;
    void *data;
    struct read_wait read;
    enum sm_outbox_row row;
    char error[OUTBOX_ERROR_BYTES];
    size_t size;
    uint8_t query[];
};

static void finish_lookup(struct outbox_lookup *lookup, struct assent_bytes result)
{
    if (lookup->cb != NULL)
        lookup->cb(lookup->data, result);
    free(lookup);
}

static void fail_lookup(struct outbox_lookup *lookup, int status, const char *why)
{
    struct codec_writer w;
    codec_writer_init(&w);
    result_refusal(&w, status, why);
    finish_lookup(lookup, codec_written(&w));
    codec_writer_close(&w);
}

static void cancel_lookup(struct relay_job *job)
{
    fail_lookup((struct outbox_lookup *)job, ASSENT_SHUTDOWN, NULL);
}

static void on_current(struct read_wait *wait, int status)
{
    struct outbox_lookup *lookup = wait->data;
    struct node *node = lookup->node;
    struct codec_writer result;
    if (status != ASSENT_OK || !node_sm_enter(node)) {
        fail_lookup(lookup, ASSENT_NO_LEADER, NULL);
        return;
    }
    codec_writer_init(&result);
    const struct assent_bytes described =
        sm_outbox_describe_row(node->sm, (struct assent_bytes){lookup->query, lookup->size}, lookup->row,
                               lookup->error, node_wall_us(node));
    if (described.size > 0)
        codec_raw(&result, described);
    node_sm_leave(node);
    finish_lookup(lookup, codec_written(&result));
    codec_writer_close(&result);
}

/* A database that cannot be read leaves the message undecided. */
static void on_row_read(void *data, const struct databases_answer *answer)
{
    struct outbox_lookup *lookup = data;
    const bool is_read = answer->outcome == SM_OUTCOME_SUCCESS;
    const char *state = outbox_get_text(answer, 0, 0);
    const char *error = answer->outcome == SM_OUTCOME_ERROR ? answer->error
                        : is_read && answer->rows == 0      ? RELAY_FOREIGN_ERROR
                                                            : outbox_get_text(answer, 0, 1);
    LIST_REMOVE(&lookup->job, link);
    text_clean(lookup->error, sizeof lookup->error, bytes_of(error));
    lookup->row = is_read && answer->rows > 0 && *state == 0             ? SM_ROW_ABSENT
                  : strcmp(state, outbox_state_name(OUTBOX_PARKED)) == 0 ? SM_ROW_PARKED
                                                                         : SM_ROW_PENDING;
    lookup->read.data = lookup;
    read_gate_wait(lookup->node->reads, &lookup->read, on_current);
}

static struct outbox_lookup *create_lookup(struct node *node, struct assent_bytes query, outbox_lookup_cb cb,
                                           void *data)
{
    struct outbox_lookup *lookup = malloc(sizeof *lookup + query.size);
    if (lookup == NULL)
        abort();
    *lookup = (struct outbox_lookup){.job.cancel = cancel_lookup, .node = node, .cb = cb, .data = data};
    lookup->size = query.size;
    memcpy(lookup->query, query.base, query.size);
    return lookup;
}

/* The row may have become a process after this node's state was confirmed. */
static void on_start_awaited(void *data, int status, const char *why)
{
    struct outbox_lookup *lookup = data;
    lookup->read.data = lookup;
    if (status == ASSENT_OK)
        read_gate_wait(lookup->node->reads, &lookup->read, on_current);
    else
        fail_lookup(lookup, status, why);
}

/* A failure is reported from the relay's timer, because `cb` must fire later. */
static void report_failure(struct relay_job *job)
{
    struct outbox_lookup *lookup = (struct outbox_lookup *)job;
    LIST_REMOVE(job, link);
    fail_lookup(lookup, ASSENT_BUSY, lookup->error[0] != 0 ? lookup->error : NULL);
}

static struct outbox_lookup *look_for_start(struct node *node, struct assent_bytes query, outbox_lookup_cb cb,
                                            void *data)
{
    struct command decoded;
    struct outbox_lookup *lookup = create_lookup(node, query, cb, data);
    const char *why = "";
    int status = ASSENT_OK;
    if (command_decode(&node->answers, query, true, true, &decoded, lookup->error, sizeof lookup->error) ==
        ASSENT_OK)
        status = outbox_await_start(node, &decoded, on_start_awaited, lookup, &why);
    if (status == ASSENT_OK) {
        free(lookup);
        return NULL;
    }
    text_clean(lookup->error, sizeof lookup->error, bytes_of(why));
    if (status != PROPOSAL_WAITS) {
        lookup->job.resume = report_failure;
        lookup->job.resume_ms = uv_now(node->loop);
        LIST_INSERT_HEAD(&node->relay->jobs, &lookup->job, link);
        relay_schedule(node->relay);
    }
    return lookup;
}

struct outbox_lookup *outbox_lookup_start(struct node *node, struct assent_bytes query, outbox_lookup_cb cb,
                                          void *data)
{
    char xid[SM_OUTBOX_XID_BYTES + 1];
    struct sm_outbox stored;
    struct outbox_table table;
    if (node->databases == NULL || node->relay->closed)
        return NULL;
    if (command_type(query) == QUERY_PROCESS)
        return look_for_start(node, query, cb, data);
    if (!node_sm_enter(node))
        return NULL;
    const bool found = sm_outbox_find_queried(node->sm, query, &stored, xid);
    node_sm_leave(node);
    if (!found)
        return NULL;
    struct outbox_lookup *lookup = create_lookup(node, query, cb, data);
    outbox_table_init(&table, &stored);
    const struct assent_bytes arg = bytes_of(xid);
    lookup->job.request =
        outbox_table_run(node->databases, &table, OUTBOX_LOOKUP, &arg, 1, on_row_read, lookup);
    if (lookup->job.request == NULL) {
        free(lookup);
        return NULL;
    }
    LIST_INSERT_HEAD(&node->relay->jobs, &lookup->job, link);
    return lookup;
}

/* A read cannot be withdrawn from the gate, so the lookup runs to its end. */
void outbox_lookup_cancel(struct outbox_lookup *lookup)
{
    lookup->cb = NULL;
}
