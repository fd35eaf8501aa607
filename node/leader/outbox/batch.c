/* Proposes one message for each fetched row, all at once, and plans what becomes of the rows.
 *
 * The state machine may refuse a row.  The later rows of its key must not pass it, so each command names the
 * row before it in the batch, and is refused unless that one has become a message.
 *
 * Rows wait for admission as other new transactions do, so a backlog has at most one batch in that queue. */
#include "node/leader/outbox/relay_private.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "common/codec/bytes.h"
#include "node/leader/checks/proposal.h"
#include "node/replica/context.h"
#include "statemachine/discards.h"

static const char AMBIGUOUS_ERROR[] =
    "a compensation has sent a message to another destination than its step, whose message was discarded; "
    "it is parked, because it was declared neither independent nor a revocation";

struct entry {
    struct proposal proposal;
    struct relay_table *table;
    char xid[sizeof((struct outbox_change *)NULL)->xid];
    uint64_t key_hash;
    bool leads;        /* it is proposed and new, so that the next row of its key may name it */
    bool is_discarded; /* what is proposed is only the record of that */
    bool is_ambiguous; /* what is proposed is the flag of its parent, after which it is parked */
    /* Of a row that starts a saga or a process. */
    bool is_start;
    bool may_have_run;  /* see sm_outbox_may_have_run() */
    bool has_idle_mark; /* it is marked, and has started nothing so far */
};

struct relay_batch {
    uint32_t n;
    char error[OUTBOX_ERROR_BYTES]; /* why rows have to be submitted again */
    bool is_stopped;                /* that concerns all further rows too */
    struct entry entries[];
};

static void finish_batch(struct relay_table *t)
{
    struct relay_batch *batch = t->batch;
    t->batch = NULL;
    relay_end_round(t, batch->error[0] != 0 ? batch->error : NULL);
    free(batch);
}

/* Would the same row be refused again, also by a cluster to which its namespace has moved? */
static bool is_permanent(int code)
{
    return code == ASSENT_INVALID || code == ASSENT_MALFORMED || code == ASSENT_TOO_LARGE ||
           code == ASSENT_NOT_FOUND || code == ASSENT_EXISTS || code == ASSENT_LIMIT ||
           code == ASSENT_FORBIDDEN || code == ASSENT_CONFLICT || code == ASSENT_TXN_DECIDED ||
           code == ASSENT_TXN_IN_DOUBT;
}

static void park_row(struct relay_table *t, const struct entry *entry, const char *error)
{
    round_park(t, entry->xid, error)->removes_mark = entry->has_idle_mark;
}

/* The row stays ready.  Its mark must not outlast the pause, in which a move may hand the table over. */
static void postpone_row(struct relay_table *t, const struct entry *entry)
{
    if (!entry->has_idle_mark)
        return;
    round_add_change(t, entry->xid, OUTBOX_READY, OUTBOX_READY)->removes_mark = true;
    t->unmarks = true;
}

static void take_refusal(struct relay_table *t, const struct entry *entry, int code, struct assent_bytes why)
{
    char error[OUTBOX_ERROR_BYTES];
    if (why.size == 0)
        why = bytes_of(assent_error_sentence(code));
    (void)snprintf(error, sizeof error, "%s: %.*s", assent_error_name(code), (int)why.size,
                   (const char *)why.base);
    if (is_permanent(code)) {
        park_row(t, entry, error);
        return;
    }
    /* The rows behind it may be what the open transactions wait for. */
    if (code == ASSENT_QUOTA_EXCEEDED && entry->is_start) {
        round_add_change(t, entry->xid, OUTBOX_READY, OUTBOX_WAITING)->removes_mark = entry->has_idle_mark;
        t->released_max = RELAY_RELEASED_MIN;
        return;
    }
    postpone_row(t, entry);
    if (code == ASSENT_TXN_NOT_FOUND) /* the row before it was refused */
        return;
    t->batch->is_stopped |= code != ASSENT_QUOTA_EXCEEDED;
    if (t->batch->error[0] == 0)
        memcpy(t->batch->error, error, sizeof error);
}

static void on_applied(struct proposal *p, int status, struct assent_bytes bytes)
{
    struct entry *entry = p->data;
    struct relay_table *t = entry->table;
    struct result result = {.code = status, .detail = bytes_of(p->why != NULL ? p->why : "")};
    if (!relay_take_callback(t))
        return;
    struct node *node = t->relay->node;
    if (status == ASSENT_OK && !result_decode(&node->answers, bytes, &result))
        result = (struct result){.code = ASSENT_PROTOCOL};
    if (result.code == ASSENT_OK && entry->is_ambiguous) {
        park_row(t, entry, AMBIGUOUS_ERROR);
    } else if (result.code == ASSENT_OK) {
        t->relay->submitted += codec_as_bool(codec_get(result.data, "created"));
        (void)round_add_change(t, entry->xid, OUTBOX_READY,
                               entry->is_discarded ? OUTBOX_DELETED : OUTBOX_SUBMITTED);
    } else {
        const bool is_definite = status == ASSENT_OK && result.code != ASSENT_PROTOCOL;
        entry->has_idle_mark &= is_definite;
        take_refusal(t, entry, result.code, result.detail);
    }
    if (t->callbacks == 0)
        finish_batch(t);
}

/* `status` and `why` are those of writing the command. */
static bool propose_command(struct relay_table *t, struct entry *entry, const struct codec_writer *command,
                            int status, const char *why)
{
    entry->proposal.data = entry;
    if (status == ASSENT_OK)
        status = proposal_start(&entry->proposal, t->relay->node, 0, codec_written(command), on_applied);
    if (status == ASSENT_OK)
        t->callbacks++;
    else
        take_refusal(t, entry, status, bytes_of(entry->proposal.why != NULL ? entry->proposal.why : why));
    return status == ASSENT_OK;
}

static bool propose_row(struct relay_table *t, struct entry *entry, const struct assent_bytes *cells,
                        const struct entry *before, struct codec_writer *command)
{
    struct node *node = t->relay->node;
    char text[OUTBOX_ERROR_BYTES] = "";
    codec_writer_reset(command);
    int status = t->relay->encode(node, &t->table.stored, cells, bytes_of(before != NULL ? before->xid : ""),
                                  entry->may_have_run, command, text);
    return propose_command(t, entry, command, status, text);
}

static const struct assent_bytes *get_cells(const struct databases_answer *rows, uint32_t row)
{
    return rows->cells + (size_t)row * rows->columns;
}

static const struct entry *find_before(const struct relay_batch *batch, const struct databases_answer *rows,
                                       uint32_t row)
{
    const struct assent_bytes key = get_cells(rows, row)[OUTBOX_KEY];
    for (uint32_t i = row; key.size > 0 && i-- > 0;)
        if (batch->entries[i].key_hash == batch->entries[row].key_hash &&
            bytes_equal(get_cells(rows, i)[OUTBOX_KEY], key))
            return &batch->entries[i];
    return NULL;
}

/* The compensation's row may be a revocation, which must not leave, or an order, which must. */
static void flag_parent(struct relay_table *t, struct entry *entry, const struct sm_discard *row,
                        struct codec_writer *command)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = row->ns};
    codec_writer_reset(command);
    command_begin(command, COMMAND_TXN_ROLLBACK, &session, TXN_ROLLBACK_OUTCOME + 1);
    codec_text(command, row->parent);
    codec_cstr(command, AMBIGUOUS_ERROR);
    for (uint32_t field = TXN_ROLLBACK_REASON + 1; field < TXN_ROLLBACK_OUTCOME; field++)
        codec_nil(command);
    codec_cstr(command, "UNVERIFIED");
    entry->is_ambiguous = true;
    (void)propose_command(t, entry, command, ASSENT_OK, "");
}

static void drop_row(struct relay_table *t, struct entry *entry, const struct sm_discard *row,
                     struct codec_writer *command)
{
    if (bytes_have_prefix(row->branch, bytes_of(SM_PARK_PREFIX)))
        flag_parent(t, entry, row, command);
    else
        (void)round_add_change(t, entry->xid, OUTBOX_READY, OUTBOX_DELETED);
}

/* The row's parent has rolled back.  False: it is a compensation's, and must be delivered (discards.h). */
static bool discard_row(struct relay_table *t, struct entry *entry, const struct assent_bytes *cells,
                        const struct entry *before, struct codec_writer *command)
{
    struct node *node = t->relay->node;
    const struct sm_discard row = {bytes_of(t->table.stored.ns), cells[OUTBOX_KEY], cells[OUTBOX_PARENT],
                                   cells[OUTBOX_PARENT_BRANCH]};
    if (row.key.size == 0 || row.branch.size == 0) {
        drop_row(t, entry, &row, command);
    } else if (before != NULL) {
        t->more = true; /* it stays ready until the state has that row */
    } else if (!sm_discard_is_undo(&row)) {
        entry->is_discarded = true;
        codec_writer_reset(command);
        sm_discard_write_command(&row, command);
        (void)propose_command(t, entry, command, ASSENT_OK, "");
    } else if (sm_discard_has_step(node->sm, &row)) {
        t->doubts = true; /* a later leader may have submitted a row of the key */
        drop_row(t, entry, &row, command);
    } else {
        return false;
    }
    return true;
}

/* Plan the change of a row that is not to be submitted now.  False: it is. */
static bool set_aside(struct relay_table *t, struct entry *entry, const struct assent_bytes *cells,
                      const struct entry *before, int64_t age_ms, struct sm_outbox_tree *tree,
                      struct codec_writer *command)
{
    struct sm *sm = t->relay->node->sm;
    const enum sm_outbox_parent parent =
        sm_outbox_check_parent(sm, &t->table.stored, cells[OUTBOX_PARENT], cells[OUTBOX_PARENT_BRANCH], tree);
    if (cells[OUTBOX_PARENT].base != NULL &&
        sm_outbox_is_parent_replaced(sm, &t->table.stored, cells[OUTBOX_PARENT], age_ms))
        park_row(t, entry, "parent: that transaction is forgotten, and a later one has its xid");
    else if (parent == SM_PARENT_ROLLED_BACK)
        return discard_row(t, entry, cells, before, command);
    else if (parent == SM_PARENT_OPEN)
        round_add_change(t, entry->xid, OUTBOX_READY, OUTBOX_WAITING)->removes_mark = entry->has_idle_mark;
    else if (parent == SM_PARENT_LOST)
        park_row(t, entry, "parent: that transaction is unknown or was stopped");
    else
        return false;
    return true;
}

static void read_mark(struct relay_table *t, struct entry *entry, const char *mark, int64_t age_ms,
                      bool is_known)
{
    struct node *node = t->relay->node;
    entry->may_have_run =
        sm_outbox_may_have_run(node->sm, &t->table.stored, mark, age_ms, node_elapsed_us(node));
    entry->has_idle_mark = !entry->may_have_run && !is_known;
}

/* Empty: it is another kind of row. */
static struct assent_bytes find_process_id(const struct assent_bytes *cells)
{
    const struct assent_bytes prefix = bytes_of(OUTBOX_PROCESS_PREFIX), key = cells[OUTBOX_KEY];
    if (!bytes_have_prefix(cells[OUTBOX_URL], prefix) || !bytes_have_prefix(key, prefix))
        return (struct assent_bytes){NULL, 0};
    return (struct assent_bytes){key.base + prefix.size, key.size - prefix.size};
}

/* Its command cannot name the row before it, so a batch takes one row of each process. */
static void submit_process_row(struct relay_table *t, struct entry *entry, const struct assent_bytes *cells,
                               const struct entry *before, int64_t age_ms, struct sm_outbox_tree *tree,
                               struct codec_writer *command)
{
    struct sm *sm = t->relay->node->sm;
    const struct assent_bytes id = find_process_id(cells);
    if (before != NULL)
        t->more = true;
    else if (!entry->is_start && sm_outbox_awaits_process(sm, &t->table.stored, id))
        (void)round_add_change(t, entry->xid, OUTBOX_READY, OUTBOX_WAITING);
    else if (!entry->is_start && sm_outbox_is_parent_replaced(sm, &t->table.stored, id, age_ms))
        park_row(t, entry, "its process has passed its retention, and a later one has that id");
    else if (entry->may_have_run || !set_aside(t, entry, cells, NULL, age_ms, tree, command))
        (void)propose_row(t, entry, cells, NULL, command);
}

void batch_submit(struct relay_table *t, const struct databases_answer *rows)
{
    struct sm *sm = t->relay->node->sm;
    struct codec_writer command;
    struct sm_outbox_tree tree = {0};
    if (!t->relay->node->ready) {
        relay_end_round(t, "this node does not lead any more");
        return;
    }
    struct relay_batch *batch = t->batch = calloc(1, sizeof *batch + rows->rows * sizeof(struct entry));
    if (batch == NULL)
        abort();
    t->idle = t->counted = false;
    codec_writer_init(&command);
    bool lacks_marks = false;
    for (; batch->n < rows->rows; batch->n++) {
        const struct assent_bytes *cells = get_cells(rows, batch->n);
        struct entry *entry = &batch->entries[batch->n];
        entry->table = t;
        entry->key_hash = XXH3_64bits(cells[OUTBOX_KEY].base, cells[OUTBOX_KEY].size);
        (void)snprintf(entry->xid, sizeof entry->xid, "%s", outbox_get_text(rows, batch->n, OUTBOX_XID));
        const struct entry *before = find_before(batch, rows, batch->n);
        const int64_t age_ms = strtoll(outbox_get_text(rows, batch->n, OUTBOX_AGE_MS), NULL, 10);
        const bool needs_mark = bytes_equal(cells[OUTBOX_URL], bytes_of(OUTBOX_SAGA_URL)) ||
                                bytes_equal(cells[OUTBOX_URL], bytes_of(OUTBOX_START_URL));
        entry->is_start = needs_mark;
        const struct assent_bytes process = find_process_id(cells);
        const bool is_known =
            sm_outbox_check_message(sm, &t->table.stored, process.size > 0 ? process : cells[OUTBOX_XID],
                                    0) != SM_MESSAGE_ABSENT;
        if (needs_mark && cells[OUTBOX_MARK].base != NULL)
            read_mark(t, entry, outbox_get_text(rows, batch->n, OUTBOX_MARK), age_ms, is_known);
        if (batch->is_stopped)
            postpone_row(t, entry);
        else if (needs_mark && cells[OUTBOX_MARK].base == NULL)
            lacks_marks = true;
        else if (bytes_equal(cells[OUTBOX_URL], bytes_of(OUTBOX_VOID_URL)))
            (void)round_add_change(t, entry->xid, OUTBOX_READY, OUTBOX_DELETED);
        else if (process.size > 0)
            submit_process_row(t, entry, cells, before, age_ms, &tree, &command);
        else if (is_known || entry->may_have_run) /* the latter has passed its parent, which may be lost */
            (void)propose_row(t, entry, cells, NULL, &command); /* a repetition, unless it is refused */
        else if (before != NULL && !before->leads)
            t->more = true; /* it stays ready until the change of that row is written */
        else if (!set_aside(t, entry, cells, before, age_ms, &tree, &command))
            entry->leads = propose_row(t, entry, cells, before, &command);
    }
    if (lacks_marks && batch->error[0] == 0)
        (void)snprintf(batch->error, sizeof batch->error, "sagas wait while the namespace is being moved");
    codec_writer_close(&command);
    node_wake(t->relay->node);
    if (t->callbacks == 0)
        finish_batch(t);
}
