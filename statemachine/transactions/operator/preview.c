/* Runs an operator's action and the reports of its calls on a draft of the store. */
#include "statemachine/transactions/operator/preview.h"

#include <sys/param.h>

#include "statemachine/shared/sm_private.h"
#include "statemachine/store/draft.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

/* All that a command's function can reach, apart from the real state. */
struct sandbox {
    struct apply a;
    struct sm sm; /* a copy without listeners */
    struct nest_queue nest;
    struct command command;
    struct codec_writer args, result;
    struct codec_arena arena;
    uint32_t mark;
    bool overrides;
};

static void open_sandbox(struct sandbox *s, const struct apply *query)
{
    *s = (struct sandbox){.a = *query, .sm = *query->sm, .command.session.ns = query->command->session.ns};
    s->sm.on_event = NULL;
    s->sm.on_lock_wait_end = NULL;
    codec_writer_init(&s->args);
    codec_writer_init(&s->result);
    codec_arena_init(&s->arena);
    s->a.txn = draft_begin(s->sm.store);
    s->a.sm = &s->sm;
    s->a.nest = &s->nest;
    s->a.command = &s->command;
    s->a.out = &s->result;
    s->a.heard = false;
    s->a.lookup = NULL;
    s->a.names = s->sm.names;
    s->a.now_us = MAX(query->now_us, s->sm.query_us);
    s->a.position = assent_position(s->sm.place.index + 2, 0); /* the next entry may be applied in part */
    s->mark = store_mark_values(s->a.txn);
}

static void close_sandbox(struct sandbox *s, int64_t *budget)
{
    *budget -= (int64_t)draft_measure_cost(s->a.txn);
    store_release_values(s->a.txn, s->mark);
    draft_end(s->a.txn);
    nest_queue_close(&s->nest);
    codec_arena_close(&s->arena);
    codec_writer_close(&s->result);
    codec_writer_close(&s->args);
}

/* The next command, whose arguments are in `s->args`. */
static void begin_command(struct sandbox *s, uint32_t type)
{
    s->command.type = type;
    s->command.args = codec_parse(&s->arena, codec_written(&s->args));
    s->a.now_us++;
    s->a.position++;
    s->a.token = names_token(&s->a.names, s->a.position, s->a.now_us);
    s->a.events = s->a.audits = 0;
}

/* The arguments of a TXN_ACT whose evidence contradicts nothing.  The order has the other fields. */
static void write_evidence(struct codec_writer *args, struct assent_bytes xid, bool overrides)
{
    codec_list(args, TXN_ACT_EVIDENCE + 1);
    for (uint32_t i = 0; i < TXN_ACT_OVERRIDE; i++)
        codec_nil(args);
    codec_bool(args, overrides);
    codec_list(args, 1);
    codec_list(args, EVIDENCE_XID + 1);
    codec_text(args, scoped_name(xid, NULL));
}

static int run_action(struct sandbox *s, struct assent_bytes xid, struct order order, uint32_t type)
{
    struct txn t;
    if (!txn_load(s->a.txn, xid, &t))
        return ASSENT_TXN_NOT_FOUND;
    if (type == COMMAND_TXN_ACT)
        write_evidence(&s->args, xid, s->overrides);
    else
        codec_list(&s->args, 0);
    begin_command(s, type);
    order.by = order.why = bytes_of("preview");
    order.override_at = TXN_ACT_OVERRIDE;
    const int rv = act_one(&s->a, xid, &t, &order);
    nest_settle(&s->a);
    return rv;
}

static void report_success(struct sandbox *s, const struct sm_work *work)
{
    static_assert(BRANCH_REPORT_SUCCESS == 4, "these are the first fields");
    codec_writer_reset(&s->args);
    codec_list(&s->args, BRANCH_REPORT_SUCCESS + 1);
    codec_text(&s->args, work->xid);
    codec_text(&s->args, work->branch);
    codec_uint(&s->args, work->op);
    codec_uint(&s->args, work->attempt);
    codec_bool(&s->args, true);
    begin_command(s, COMMAND_BRANCH_REPORT);
    (void)branch_report(&s->a);
    nest_settle(&s->a);
}

static bool is_of_whole(enum sm_op op)
{
    return op == SM_OP_QUERY || op == SM_OP_CALLBACK;
}

void preview_write_call(struct store_txn *store, struct codec_writer *out, struct assent_bytes xid,
                        uint32_t ordinal, enum sm_op op)
{
    struct branch_plan plan = {.name = bytes_of(SM_WHOLE)};
    struct txn t;
    if (is_of_whole(op) || !branch_plan_load_head(store, xid, ordinal, &plan)) /* a process has no branches */
        plan.url[op] = txn_callback_load_url(store, xid);
    codec_pair_text(out, "branch", plan.name);
    codec_pair_text(out, "step", plan.step);
    codec_pair_cstr(out, "op", sm_op_name(op));
    codec_pair_text(out, "url", plan.url[op]);
    const bool exists = txn_load(store, xid, &t);
    assert(exists);
    txn_get_kind(&t)->views->show_undo(store, xid, out);
}

/* The next call after `*place` that the draft has planned.  Earlier ones are not the action's. */
static bool find_planned_call(struct sandbox *s, struct store_key *place, struct sm_work *work)
{
    const struct draft_change *change;
    while ((change = draft_seek(s->a.txn, STORE_WORK, key_bytes(place), true)) != NULL) {
        key_init(place);
        key_tail(place, change->key);
        key_u8(place, 0);
        if (!change->is_deleted) {
            work_decode(change->key, change->value, work);
            return true;
        }
    }
    return false;
}

/* What follows a query or a callback is the application's choice, and what follows a delay is left open. */
static void follow_calls(struct sandbox *s, int64_t budget, struct preview *out)
{
    struct store_key place = {.size = 0};
    struct sm_work work;
    while (find_planned_call(s, &place, &work)) {
        if (out->n_calls == PREVIEW_CALLS_MAX) {
            out->is_complete = false;
            return;
        }
        const bool is_due = work.due_us <= s->a.now_us && !work.waits;
        codec_map(&out->calls, PREVIEW_CALL_PAIRS + 2);
        codec_pair_text(&out->calls, "xid", scoped_name(work.xid, NULL));
        preview_write_call(s->a.txn, &out->calls, work.xid, work.ordinal, work.op);
        wall_pair(s->a.wall, &out->calls, "dueUs", is_due ? 0 : work.due_us);
        out->n_calls++;
        out->asks |= is_of_whole(work.op);
        if (!is_due || is_of_whole(work.op))
            continue;
        if ((int64_t)draft_measure_cost(s->a.txn) < budget)
            report_success(s, &work);
        else
            out->is_complete = false;
    }
}

static void note_subject(void *data, const struct sm_subject *subject)
{
    (void)subject;
    *(bool *)data = true;
}

int preview_action(const struct apply *query, struct assent_bytes xid, const struct order *order,
                   int64_t *budget, struct preview *out)
{
    struct sandbox s;
    *out = (struct preview){.is_complete = true};
    codec_writer_init(&out->calls);
    open_sandbox(&s, query);
    s.overrides = arg_bool(query->command, QUERY_TXN_ACTIONS_OVERRIDE, false);
    const struct decision decision = read_decision(&s.a, order);
    if (txn_load(s.a.txn, xid, &out->after))
        decision_list_subjects(s.a.txn, xid, &out->after, &decision, note_subject, &out->checks_evidence);
    const int rv =
        run_action(&s, xid, *order, order->act == ACT_CORRECT ? COMMAND_TXN_CORRECT : COMMAND_TXN_ACT);
    if (rv == ASSENT_OK) {
        follow_calls(&s, *budget, out);
        (void)txn_load(s.a.txn, xid, &out->after);
        /* A timer continues a long journal, and a call that a process awaits may be failing. */
        if (txn_get_traits(&out->after)->has_calls && !out->asks &&
            (out->after.status == TXN_COMMITTING || out->after.status == TXN_ROLLING_BACK))
            out->is_complete = false;
        /* The query may be in progress already. */
        out->asks |=
            out->after.status == TXN_PREPARING && txn_find_decider(&out->after) == DECIDER_CALLER_QUERIED;
    }
    close_sandbox(&s, budget);
    return rv;
}

bool preview_allows_in_bulk(const struct apply *query, struct assent_bytes xid, const struct order *order,
                            int64_t *budget)
{
    struct sandbox s;
    open_sandbox(&s, query);
    const int rv = run_action(&s, xid, *order, COMMAND_TXN_ACT_MANY);
    close_sandbox(&s, budget);
    return rv == ASSENT_OK;
}
