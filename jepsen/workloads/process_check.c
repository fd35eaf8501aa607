/* The checker of the workload "process"; process.h describes its events. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "process.h"

/* The texts are borrowed from the history, and null until there is such an event. */
struct position {
    const char *standing; /* the attempt whose step has run and is not cancelled */
    const char *row, *seen;
    bool is_confirmed;
};

struct signal {
    bool is_accepted, may_have_arrived;
    int undos;
};

struct process {
    const struct tx *tx;
    struct position positions[PROCESS_POSITIONS];
    struct signal signals[PROCESS_SIGNALS];
    bool is_cancelled;
    int start_undos;
};

static bool are_equal(const char *a, const char *b)
{
    return a != nullptr && b != nullptr && strcmp(a, b) == 0;
}

static void read_commands(const struct history *h, const struct txs *t, struct process *processes,
                          struct verdict *v)
{
    size_t *pairs = calloc(h->n + 1, sizeof *pairs);
    if (pairs == nullptr || history_pairs(h, pairs) != 0)
        abort();
    for (size_t i = 0; i < h->n; i++) {
        const struct op *op = &h->ops[i];
        const struct tx *x = op->process >= 0 ? txs_find(t, json_string_value(op->key)) : nullptr;
        if (x == nullptr || op->type != OP_INVOKE)
            continue;
        struct process *p = &processes[x - t->list];
        enum op_type end = pairs[i] != HISTORY_NONE ? h->ops[pairs[i]].type : OP_INFO;
        json_int_t number = json_integer_value(op->value);
        if (number < 0 || number >= PROCESS_SIGNALS) {
            verdict_malformed(v, "harness: a signal with an unknown value");
        } else if (strcmp(op->f, "signal") == 0) {
            p->signals[number].is_accepted |= end == OP_OK;
            p->signals[number].may_have_arrived |= end != OP_FAIL;
        } else if (strcmp(op->f, "cancel") == 0) {
            p->is_cancelled |= end == OP_OK;
        }
    }
    free(pairs);
}

static void check_undo_order(const struct process *p, int undone, struct verdict *v)
{
    for (int later = undone + 1; later < PROCESS_POSITIONS; later++)
        if (p->positions[later].standing != nullptr)
            verdict_invalid(v, "%s was undone out of order: the call at %d still stood", p->tx->xid, later);
}

static void apply_call_event(struct process *p, const char *kind, int at, const char *text, struct verdict *v)
{
    struct position *position = &p->positions[at];
    const char *xid = p->tx->xid;
    if (strcmp(kind, "step") == 0) {
        if (position->standing != nullptr)
            verdict_invalid(v, "%s: two attempts of the call at %d stood at once", xid, at);
        position->standing = text;
    } else if (strcmp(kind, "row") == 0) {
        if (position->row != nullptr)
            verdict_invalid(v, "%s: the call at %d has committed twice", xid, at);
        position->row = text;
    } else if (strcmp(kind, "seen") == 0) {
        if (position->seen != nullptr && !are_equal(position->seen, text))
            verdict_invalid(v, "%s: the position %d had the outcomes %s and %s", xid, at, position->seen,
                            text);
        position->seen = text;
    } else if (strcmp(kind, "confirm") == 0) {
        if (p->tx->side == 'R' || !are_equal(position->standing, text))
            verdict_invalid(v, "%s: the step of %s was wrongly confirmed", xid, text);
        position->is_confirmed = true;
    } else {
        check_undo_order(p, at, v);
        position->standing = nullptr;
    }
}

static void apply_event(const struct txs *t, struct process *processes, json_t *event, struct verdict *v)
{
    const char *xid, *kind, *text;
    int number;
    if (json_unpack(event, "[s,s,i,s]", &xid, &kind, &number, &text) != 0 || number < 0 ||
        number >= (strcmp(kind, "refund") == 0 ? PROCESS_SIGNALS : PROCESS_POSITIONS)) {
        verdict_malformed(v, "harness: an event of another shape");
        return;
    }
    const struct tx *x = txs_find(t, xid);
    if (x == nullptr) {
        verdict_invalid(v, "a callback for %s, which nobody has started", xid);
        return;
    }
    struct process *p = &processes[x - t->list];
    assert(p->tx != nullptr);
    if (strcmp(kind, "refund") == 0) {
        p->signals[number].undos++;
    } else if (strcmp(kind, "unstart") == 0) {
        check_undo_order(p, -1, v);
        p->start_undos++;
    } else {
        apply_call_event(p, kind, number, text, v);
    }
}

static void check_call(const struct process *p, int at, struct verdict *v)
{
    const struct position *position = &p->positions[at];
    const char *xid = p->tx->xid;
    bool has_failed = are_equal(position->seen, "failure");
    if (position->seen != nullptr &&
        !are_equal(position->seen, position->row != nullptr ? position->row : "failure"))
        verdict_invalid(v, "%s: the outcome of the call at %d contradicts its row", xid, at);
    if (p->tx->side == 'R' || has_failed) {
        if (position->standing != nullptr)
            verdict_invalid(v, "%s: the call at %d was not undone", xid, at);
    } else if (!are_equal(position->standing, position->row) || !position->is_confirmed) {
        verdict_invalid(v, "%s is COMMITTED, and its call at %d does not stand", xid, at);
    }
}

static void check_signal(const struct process *p, int number, struct verdict *v)
{
    const struct signal *signal = &p->signals[number];
    const char value[] = {(char)('0' + number), 0};
    bool is_used = are_equal(p->positions[PROCESS_WAIT_POSITION].seen, value);
    int effects = signal->undos + (is_used && p->tx->side == 'C');
    if (effects == 0 && (signal->is_accepted || is_used))
        verdict_invalid(v, "%s: the signal %d was dropped", p->tx->xid, number);
    if (effects > 1)
        verdict_invalid(v, "%s: the signal %d has counted twice", p->tx->xid, number);
    if (effects > 0 && !signal->may_have_arrived)
        verdict_invalid(v, "%s: the signal %d was never accepted, and has counted", p->tx->xid, number);
}

static void check_end(const struct process *p, struct verdict *v)
{
    if (p->is_cancelled && p->tx->side == 'C')
        verdict_invalid(v, "%s was cancelled, and is COMMITTED", p->tx->xid);
    for (int at = 0; at < PROCESS_POSITIONS; at++)
        if (at != PROCESS_WAIT_POSITION)
            check_call(p, at, v);
    for (int number = 0; number < PROCESS_SIGNALS; number++)
        check_signal(p, number, v);
    if (p->start_undos != (p->tx->side == 'R'))
        verdict_invalid(v, "%s: its start was undone %d times", p->tx->xid, p->start_undos);
}

void process_check_history(struct run *, const struct history *h, struct verdict *v)
{
    struct txs t;
    verdict_init(v);
    txs_open(&t, h, nullptr, v);
    const json_t *events = json_object_get(t.effects, "events");
    struct process *processes = calloc(t.n + 1, sizeof *processes);
    if (processes == nullptr)
        abort();
    for (size_t i = 0; i < t.n; i++)
        processes[i].tx = &t.list[i];
    read_commands(h, &t, processes, v);
    for (size_t i = 0; i < json_array_size(events); i++)
        apply_event(&t, processes, json_array_get(events, i), v);
    for (size_t i = 0; i < t.n && t.effects != nullptr; i++) {
        if (t.list[i].ended)
            check_end(&processes[i], v);
        else if (t.list[i].known_ns != 0) /* also if the response to its start was lost */
            verdict_invalid(v, "%s did not end", t.list[i].xid);
        v->checked += t.list[i].ended;
    }
    free(processes);
    txs_close(&t);
    verdict_close(v);
}
