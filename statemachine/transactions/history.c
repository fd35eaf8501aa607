/* Records the history of a branch, and completes it from the branch's progress when it is shown. */
#include "statemachine/transactions/history.h"

#include "common/codec/bytes.h"
#include "common/codec/mask.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/seata.h"

static void set_failure(struct branch_history *history, struct assent_bytes text)
{
    uint8_t masked[TXN_ERROR_BYTES_MAX]; /* longer, because a password is known by what follows it */
    text = text_cut(mask_credentials(text_cut(text, sizeof masked), masked), sizeof history->failure);
    history->has_failed = true;
    history->failure_size = (uint16_t)text.size;
    if (text.size > 0)
        memcpy(history->failure, text.base, text.size);
}

bool history_has_timeout(const struct branch_history *history)
{
    const struct assent_bytes failure = {history->failure, history->failure_size};
    return history->has_failed && bytes_have_prefix(failure, bytes_of("no acknowledgement within "));
}

static void copy_ended_run(struct branch_history *history, const struct branch_progress *p)
{
    const bool has_ended =
        p->status == BRANCH_EXECUTED || p->status == BRANCH_TRIED || p->status == BRANCH_FAILED;
    if (has_ended && (history->ran_us == 0 || history_has_timeout(history)) && history->skipped == 0)
        history->ran_us = p->finished_us;
    if (p->status == BRANCH_FAILED || (p->status == BRANCH_ACCEPTED && p->action == SM_OUTCOME_FAILURE))
        set_failure(history, p->error);
}

/* ---- recording ---- */

void history_note_run(const struct apply *a, struct branch_progress *p)
{
    if (a->level < LEVEL_STEP_HISTORY)
        return;
    copy_ended_run(&p->history, p);
    if ((p->status != BRANCH_EXECUTING && p->status != BRANCH_TRYING) || p->error.size == 0)
        return;
    const bool had_timeout = history_has_timeout(&p->history);
    set_failure(&p->history, p->error);
    if (had_timeout && !history_has_timeout(&p->history)) /* a later attempt has no result */
        p->history.ran_us = 0;
}

void history_note_timeout(const struct apply *a, struct branch_progress *p)
{
    if (a->level < LEVEL_STEP_HISTORY)
        return;
    set_failure(&p->history, p->error);
    p->history.ran_us = a->now_us;
}

void history_note_late_success(const struct apply *a, struct branch_progress *p)
{
    if (a->level >= LEVEL_STEP_HISTORY)
        p->history.ran_us = a->now_us;
}

void history_note_undo(const struct apply *a, struct branch_progress *p, enum branch_undo undo)
{
    if (a->level >= LEVEL_STEP_HISTORY)
        p->history.undo = undo;
}

static bool is_undo(enum sm_op op)
{
    return op == SM_OP_CANCEL || op == SM_OP_COMPENSATE;
}

void history_note_report(const struct apply *a, struct branch_progress *p, const struct report *r)
{
    if (r->outcome != SM_OUTCOME_SUCCESS || !is_undo(r->op))
        return;
    if (r->op == SM_OP_COMPENSATE && r->certainty == SM_HEURISTIC) /* the guard's row is gone */
        history_note_undo(a, p, BRANCH_UNDO_IMPOSSIBLE);
    else if (r->work != REPORTED_WORK_UNKNOWN)
        history_note_undo(a, p, r->work == REPORTED_WORK_UNDONE ? BRANCH_UNDO_DONE : BRANCH_UNDO_NO_WORK);
}

void history_note_skip(const struct apply *a, struct branch_progress *p, enum sm_op op)
{
    if (is_undo(op))
        history_note_undo(a, p, BRANCH_UNDO_SKIPPED);
    else if (a->level >= LEVEL_STEP_HISTORY)
        p->history.skipped = op;
}

/* A step that has run in a nested transaction is a branch of the outermost one.  `owner` and `t` become those
 * of the transaction that has it. */
static bool find_step(struct store_txn *store, struct store_key *owner, struct txn *t,
                      struct assent_bytes name, uint32_t *ordinal)
{
    struct branch_plan plan;
    for (uint32_t depth = 0; depth <= NEST_DEPTH_MAX && txn_load(store, key_bytes(owner), t); depth++) {
        if (!txn_get_traits(t)->has_two_phases || t->shrunk)
            return false;
        if (branch_find(store, key_bytes(owner), name, ordinal))
            return branch_plan_load_head(store, key_bytes(owner), *ordinal, &plan);
        if (!t->steps || t->parent.size == 0)
            return false;
        key_init(owner);
        key_tail(owner, t->parent);
    }
    return false;
}

void history_store_failure(struct apply *a, struct assent_bytes xid, struct assent_bytes name,
                           struct assent_bytes failure)
{
    struct store_key owner;
    struct txn t;
    struct branch_progress p;
    uint32_t ordinal;
    key_init(&owner);
    key_tail(&owner, xid);
    if (name.size == 0 || !find_step(a->txn, &owner, &t, name, &ordinal))
        return;
    (void)branch_progress_read(a->txn, key_bytes(&owner), ordinal, &p);
    if (p.history.has_failed)
        return;
    set_failure(&p.history, failure);
    branch_progress_put(a->txn, key_bytes(&owner), ordinal, &t, &p);
}

/* ---- showing ---- */

static bool has_history(const struct txn *t, const struct branch_plan *plan)
{
    if (plan->is_step)
        return plan->step.size > 0; /* one without a name only claims its branch */
    const bool is_tcc = txn_get_traits(t)->has_two_phases && txn_find_databases(t->mode) == DATABASES_NONE;
    return txn_get_traits(t)->runs_steps || (is_tcc && !database_has(plan) && !seata_has(plan));
}

static bool is_run_by_cluster(const struct txn *t, const struct branch_plan *plan)
{
    return txn_get_traits(t)->runs_steps || (t->execute && plan->url[SM_OP_TRY].size > 0);
}

/* Of a compensation that has ended without saying what it found. */
static enum branch_undo infer_undo(const struct txn *t, const struct branch_plan *plan,
                                   const struct branch_progress *p)
{
    const bool is_saga = txn_get_traits(t)->runs_steps;
    const bool has_succeeded =
        is_saga ? p->action == SM_OUTCOME_SUCCESS : p->history.ran_us != 0 && !p->history.has_failed;
    if (plan->url[plan->forward + 1].size > 0)
        return has_succeeded && p->outcome == TXN_OUTCOME_NONE && p->history.skipped == 0
                   ? BRANCH_UNDO_DONE
                   : BRANCH_UNDO_UNKNOWN;
    /* The application has withdrawn such a branch: branch_change(). */
    const bool is_empty = !is_saga && plan->url[SM_OP_CONFIRM].size + plan->url[SM_OP_TRY].size == 0;
    return is_empty ? BRANCH_UNDO_NO_WORK : BRANCH_UNDO_NO_COMPENSATION;
}

struct history_view history_make_view(const struct txn *t, const struct branch_plan *plan,
                                      const struct branch_progress *p)
{
    struct history_view view = {.is_shown = has_history(t, plan),
                                .is_run_by_cluster = is_run_by_cluster(t, plan),
                                .facts = p->history};
    if (view.is_run_by_cluster)
        copy_ended_run(&view.facts, p);
    else /* the application runs it as soon as it is registered */
        view.facts.ran_us = plan->registered_us;
    if (p->action == SM_OUTCOME_SUCCESS)
        view.facts.has_failed = false;
    if (view.facts.undo == BRANCH_UNDO_NONE &&
        (p->status == BRANCH_CANCELLED || p->status == BRANCH_COMPENSATED))
        view.facts.undo = infer_undo(t, plan, p);
    return view;
}

uint32_t history_count_pairs(const struct history_view *view)
{
    const struct branch_history *facts = &view->facts;
    return view->is_shown ? 1u + facts->has_failed + (facts->undo != BRANCH_UNDO_NONE) + (facts->skipped != 0)
                          : 0;
}

void history_show(struct apply *a, const struct history_view *view)
{
    static const char *const undo_names[BRANCH_UNDO_NR] = {
        [BRANCH_UNDO_DONE] = "UNDONE",
        [BRANCH_UNDO_NO_WORK] = "NO_WORK",
        [BRANCH_UNDO_SKIPPED] = "SKIPPED",
        [BRANCH_UNDO_IMPOSSIBLE] = "IMPOSSIBLE",
        [BRANCH_UNDO_NO_COMPENSATION] = "NO_COMPENSATION",
        [BRANCH_UNDO_UNKNOWN] = "UNKNOWN",
    };
    const struct branch_history *facts = &view->facts;
    if (!view->is_shown)
        return;
    wall_pair(a->wall, a->out, "ranUs", facts->ran_us);
    if (facts->has_failed)
        codec_pair_text(a->out, "failure", (struct assent_bytes){facts->failure, facts->failure_size});
    if (facts->undo != BRANCH_UNDO_NONE)
        codec_pair_cstr(a->out, "undo", undo_names[facts->undo]);
    if (facts->skipped != 0)
        codec_pair_cstr(a->out, "skipped", sm_op_name(facts->skipped));
}
