/* Advances a proposal from check to check, and owns the copies of its command. */
#include "node/leader/checks/proposal.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/replica/context.h"

/* ---- the command ---- */

static void *copy_bytes(struct assent_bytes bytes)
{
    void *copy = malloc(bytes.size);
    if (copy == NULL)
        abort();
    return memcpy(copy, bytes.base, bytes.size);
}

static void set_command(struct proposal *p, struct assent_bytes bytes)
{
    p->bytes = bytes;
    p->node->proposals->decoded = NULL;
}

const struct command *proposal_decode(struct proposal *p)
{
    struct proposal_registry *all = p->node->proposals;
    if (all->decoded != p) {
        const int status = command_decode_committed(&all->arena, p->bytes, &all->command, NULL, 0);
        assert(status == ASSENT_OK && "its listener has checked it");
        all->decoded = p;
    }
    return &all->command;
}

void proposal_keep(struct proposal *p)
{
    if (p->copy.base != NULL || p->replacement != NULL)
        return;
    p->copy = (struct assent_bytes){copy_bytes(p->bytes), p->bytes.size};
    set_command(p, p->copy);
}

int proposal_replace(struct proposal *p, struct assent_bytes command)
{
    if (command.size > ASSENT_COMMAND_BYTES_MAX)
        return ASSENT_TOO_LARGE;
    void *replacement = copy_bytes(command);
    free(p->replacement);
    p->replacement = replacement;
    set_command(p, (struct assent_bytes){replacement, command.size});
    return ASSENT_OK;
}

/* ---- the end ---- */

void proposal_watch_end(struct proposal *p)
{
    p->watchers |= UINT32_C(1) << p->row;
}

/* Tell the watchers, the last one first.  True: one of them repeats the proposal from its row. */
static bool notify_watchers(struct proposal *p, int status, struct assent_bytes result)
{
    while (p->watchers != 0) {
        p->row = 31 - (uint32_t)__builtin_clz(p->watchers);
        p->watchers &= ~(UINT32_C(1) << p->row);
        if (p->node->proposals->checks[p->row].end(p, status, result))
            return true;
    }
    return false;
}

static void free_copies(struct proposal *p)
{
    free((void *)p->copy.base);
    free(p->replacement);
}

static void continue_proposal(struct proposal *p);

static void finish_proposal(struct proposal *p, int status, struct assent_bytes result)
{
    if (!notify_watchers(p, status, result)) {
        free_copies(p);
        p->cb(p, status, result);
        return;
    }
    assert(p->copy.base != NULL && "a check that repeats the command keeps it");
    free(p->replacement);
    p->replacement = NULL;
    p->repetitions++;
    p->index = p->term = 0;
    set_command(p, p->copy);
    continue_proposal(p);
}

static void on_applied(struct raftlog_propose *entry, int status, struct assent_bytes result)
{
    struct proposal *p = entry->data;
    p->index = entry->index;
    p->term = entry->term;
    finish_proposal(p, status, result);
}

/* ---- the checks ---- */

/* Run the checks from the present row on.  ASSENT_OK: one of them waits, or the log has the command. */
static int advance_proposal(struct proposal *p)
{
    struct node *node = p->node;
    if (node->log == NULL || node->proposals->is_closed)
        return ASSENT_SHUTDOWN;
    if (!node->ready) /* its state may be behind, or be replaced while it is read */
        return node->role == RAFTLOG_LEADER ? ASSENT_NO_LEADER : ASSENT_NOT_LEADER;
    for (; p->rows >> p->row != 0; p->row++) {
        p->row += (uint32_t)__builtin_ctz(p->rows >> p->row);
        const int status = node->proposals->checks[p->row].run(p);
        if (status == PROPOSAL_WAITS) {
            proposal_keep(p);
            LIST_INSERT_HEAD(&node->proposals->waiting, p, link);
            return ASSENT_OK;
        }
        if (status != ASSENT_OK)
            return status;
    }
    p->entry = (struct raftlog_propose){.data = p};
    return raftlog_propose(node->log, &p->entry, p->bytes, on_applied);
}

static void continue_proposal(struct proposal *p)
{
    const int status = advance_proposal(p);
    node_wake(p->node);
    if (status != ASSENT_OK)
        finish_proposal(p, status, bytes_of(""));
}

int proposal_start(struct proposal *p, struct node *node, uint32_t skipped, struct assent_bytes command,
                   proposal_cb cb)
{
    const uint32_t type = command_type(command);
    assert(type < COMMAND_NR);
    *p = (struct proposal){.data = p->data,
                           .node = node,
                           .type = type,
                           .rows = node->proposals->rows[type] & ~skipped,
                           .cb = cb};
    set_command(p, command);
    const int status = command.size > ASSENT_COMMAND_BYTES_MAX ? ASSENT_TOO_LARGE : advance_proposal(p);
    if (status != ASSENT_OK) {
        const bool repeats = notify_watchers(p, status, bytes_of(""));
        assert(!repeats && "only a result of the log is a reason to repeat");
        free_copies(p);
    }
    return status;
}

void proposal_resume(struct proposal *p, int status, const char *why)
{
    LIST_REMOVE(p, link);
    if (status == ASSENT_OK) {
        p->row++;
        continue_proposal(p);
    } else {
        p->why = why;
        finish_proposal(p, status, bytes_of(""));
    }
}

void proposal_respond(struct proposal *p, struct assent_bytes result)
{
    LIST_REMOVE(p, link);
    finish_proposal(p, ASSENT_OK, result);
}

/* ---- all proposals of a node ---- */

void proposal_init_registry(struct proposal_registry *all, const struct proposal_check *checks)
{
    *all = (struct proposal_registry){.checks = checks};
    for (uint32_t row = 0; checks[row].run != NULL; row++) {
        const struct proposal_check *check = &checks[row];
        for (int type = 1; type < COMMAND_NR; type++)
            if (check->types[0] == 0 || memchr(check->types, type, sizeof check->types) != NULL)
                all->rows[type] |= UINT32_C(1) << row;
    }
    codec_arena_init(&all->arena);
}

void proposal_close_registry(struct proposal_registry *all)
{
    all->is_closed = true;
    for (struct proposal *p = LIST_FIRST(&all->waiting), *next; p != NULL; p = next) {
        next = LIST_NEXT(p, link);
        if (all->checks[p->row].cancel != NULL) {
            all->checks[p->row].cancel(p);
            proposal_resume(p, ASSENT_SHUTDOWN, NULL);
        }
    }
    codec_arena_close(&all->arena);
}
