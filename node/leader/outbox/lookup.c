/* Reads a row, waits until the state is current, and describes the row as a transaction. */
#include "node/leader/outbox/lookup.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/leader/outbox/relay_private.h"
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

static void fail_lookup(struct outbox_lookup *lookup, int status)
{
    struct codec_writer w;
    codec_writer_init(&w);
    result_refusal(&w, status, NULL);
    finish_lookup(lookup, codec_written(&w));
    codec_writer_close(&w);
}

static void cancel_lookup(struct relay_job *job)
{
    fail_lookup((struct outbox_lookup *)job, ASSENT_SHUTDOWN);
}

static void on_current(struct read_wait *wait, int status)
{
    struct outbox_lookup *lookup = wait->data;
    struct node *node = lookup->node;
    struct codec_writer result;
    if (status != ASSENT_OK || !node_sm_enter(node)) {
        fail_lookup(lookup, ASSENT_NO_LEADER);
        return;
    }
    codec_writer_init(&result);
    const struct assent_bytes described =
        sm_outbox_describe_row(node->sm, (struct assent_bytes){lookup->query, lookup->size}, lookup->row,
                               lookup->error, node_now_us());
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

struct outbox_lookup *outbox_lookup_start(struct node *node, struct assent_bytes query, outbox_lookup_cb cb,
                                          void *data)
{
    char xid[SM_OUTBOX_XID_BYTES + 1];
    struct sm_outbox stored;
    struct outbox_table table;
    if (node->databases == NULL || node->relay->closed || !node_sm_enter(node))
        return NULL;
    const bool found = sm_outbox_find_queried(node->sm, query, &stored, xid);
    node_sm_leave(node);
    struct outbox_lookup *lookup = found ? malloc(sizeof *lookup + query.size) : NULL;
    if (lookup == NULL)
        return NULL;
    *lookup = (struct outbox_lookup){.job.cancel = cancel_lookup, .node = node, .cb = cb, .data = data};
    lookup->size = query.size;
    memcpy(lookup->query, query.base, query.size);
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
