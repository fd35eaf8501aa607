/* What shared code asks of processes. */
#include "statemachine/transactions/process/kind.h"

#include <stdio.h>

#include "statemachine/shared/sm.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/fingerprint.h"
#include "statemachine/transactions/kind_defaults.h"
#include "statemachine/transactions/process/move.h"
#include "statemachine/transactions/process/process.h"
#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/workflow/workflow.h"

const struct txn_traits process_traits = {
    .has_two_phases = false,
    .commits_early = false,
    .calls_branches = false,
    .runs_steps = false,
    .delivers = false,
    .can_abort = false,
    .is_tree_top = false,
    .has_calls = true,
};

/* ---- decisions ---- */

static int check_rollback(struct apply *a, struct assent_bytes, const struct txn *t)
{
    return txn_stands(t) == TXN_ACTIVE
               ? refuse(a, ASSENT_INVALID, "a process is cancelled with /process/cancel")
               : ASSENT_OK;
}

/* process_settle() carries a decision out, once the command's own work is done. */
const struct txn_decisions process_decisions = {
    .find_decider = kind_find_no_decider,
    .commit = kind_refuse_commit,
    .check_rollback = check_rollback,
    .take_rollback = txn_back,
    .roll_back = txn_decide_rollback,
    .force_rollback = txn_back,
    .time_out = txn_time_out,
    .end_first_phase = kind_end_no_phase,
    .carry_out = kind_change_nothing,
    .turn = kind_turn_never,
    .prepare_save = kind_change_nothing,
    .follow_save = kind_follow_nothing,
};

/* ---- relatives ---- */

static bool settle(struct apply *a, struct assent_bytes xid, struct txn *)
{
    process_settle(a, xid);
    return false;
}

const struct txn_relatives process_relatives = {
    .follow_children = settle,
    .follow_tree = kind_resume_nothing,
    .follow_move = kind_follow_nothing,
    .follow_call = process_follow_call,
};

/* ---- runs and undos ---- */

static enum sm_op find_op(const struct txn *t)
{
    return txn_stands(t) == TXN_ACTIVE ? SM_OP_CALLBACK : SM_OP_COMPENSATE;
}

/* Each run has its own name, so that the next one need not wait for its response. */
static struct assent_bytes name_callback(const struct txn *t, struct store_key *k)
{
    if (txn_stands(t) != TXN_ACTIVE)
        return bytes_of(SM_WHOLE);
    k->size = (uint32_t)snprintf((char *)k->bytes, sizeof k->bytes, "run-%u", t->whole_attempts);
    return key_bytes(k);
}

/* A run ends after three seconds, unless a call takes longer.  The executor then stops listening, which frees
 * its slot. */
#define RUN_TIMEOUT_MS 5000u

static bool load_callback(const struct work_load *load, struct sm_work *out)
{
    struct work_load small = *load;
    if (load->body->buffer == nullptr)
        codec_writer_init(load->body);
    codec_writer_reset(load->body);
    if (load->bytes_max > 0 && !process_write_callback(load->store, out->xid, load->bytes_max, load->body,
                                                       load->name, &out->incarnation))
        small.bytes_max = 0;
    const bool is_loaded = txn_load_whole_call(&small, out);
    out->timeout_ms = out->op == SM_OP_CALLBACK ? RUN_TIMEOUT_MS : 0;
    if (!is_loaded)
        return false;
    out->payload = codec_written(load->body);
    out->callback_name = out->op == SM_OP_CALLBACK ? out->branch : key_bytes(load->name);
    return true;
}

static int take_report(struct apply *a, struct txn *t, const struct report *r)
{
    if (t->whole_due_us == 0 || t->whole_attempts != r->attempt || r->op != find_op(t))
        return report_refuse_phase(a);
    process_take_report(a, r->xid, t, r);
    if (r->outcome != SM_OUTCOME_SUCCESS && t->failures > 0)
        report_emit_call(a, t, r, (struct assent_bytes){nullptr, 0});
    return ASSENT_OK;
}

static bool is_pending(const struct txn *t)
{
    return t->whole_due_us != 0;
}

static bool is_undoing(const struct txn *t)
{
    return t->status != TXN_ACTIVE && t->whole_due_us != 0;
}

const struct txn_own_call process_callback = {
    .find_op = find_op,
    .name = name_callback,
    .load = load_callback,
    .take_report = take_report,
    .is_pending = is_pending,
    .may_skip = is_undoing,
    .skip = process_skip_undo,
};

/* ---- actions ---- */

static int check_settlement(struct apply *a, const struct txn *, enum doubt_decision decision)
{
    if (decision == DOUBT_COMMIT && a->level < LEVEL_SETTLED_PROCESSES)
        return refuse(a, ASSENT_INVALID,
                      "only its function can commit a process: continue it, or roll it back");
    return ASSENT_OK;
}

/* process_settle() plans what is due. */
static void resume(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t)
{
    txn_save(a, xid, t);
}

/* A process cannot go on before the call that it waits for. */
static bool hurry_awaited_call(struct apply *a, struct assent_bytes xid, struct txn *, enum hurry_scope scope)
{
    const struct process_wait wait = process_find_wait(a->txn, a->wall, a->now_us, xid);
    struct txn call;
    return wait.kind == PROCESS_AWAITS_CALL && txn_load(a->txn, key_bytes(&wait.name), &call) &&
           call.process.is_call && call.status != TXN_SUSPENDED && !txn_ended(call.status) &&
           txn_hurry(a, key_bytes(&wait.name), &call, scope);
}

static uint64_t hash_process(uint64_t hash, const struct apply *a, struct assent_bytes xid,
                             const struct txn *)
{
    const struct process_wait wait = process_find_wait(a->txn, a->wall, a->now_us, xid);
    const uint64_t counts[] = {wait.positions | (uint64_t)wait.restarts << 32, wait.signals};
    struct txn call;
    hash = fingerprint_hash_numbers(hash, counts, sizeof counts / sizeof counts[0]);
    if (wait.kind != PROCESS_AWAITS_CALL || !txn_load(a->txn, key_bytes(&wait.name), &call))
        return hash;
    return fingerprint_hash_heads(hash, a->txn, key_bytes(&wait.name), &call);
}

const struct txn_actions process_actions = {
    .allows = kind_allow_nothing_more,
    .check = kind_allow_action,
    .check_settlement = check_settlement,
    .settle_commit = process_settle_commit,
    .follow_review = process_review_calls,
    .resume = resume,
    .hurry = hurry_awaited_call,
    .hash_state = hash_process,
};

/* ---- views ---- */

static const char *name_kind(const struct txn *)
{
    return "PROCESS";
}

static const char *find_label(const struct txn *)
{
    return "process";
}

static uint32_t count_pairs(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    return WORKFLOW_PAIRS + process_count_pairs(store, xid, t);
}

static void show(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    workflow_write(a, xid, t);
    process_show_current(a, xid);
}

static bool describe_wait(struct sm *sm, int64_t now_us, struct assent_bytes xid, const struct txn *,
                          struct sm_wait *wait, struct store_key *name)
{
    const struct process_wait own = process_find_wait(sm_read(sm), &sm->wall, now_us, xid);
    *name = own.name;
    if (own.kind == PROCESS_AWAITS_CALL)
        *wait = (struct sm_wait){.reason = SM_WAIT_CHILD, .blocker = key_bytes(name)};
    else
        *wait = (struct sm_wait){.reason = own.kind == PROCESS_AWAITS_TIME ? SM_WAIT_SLEEP : SM_WAIT_SIGNAL,
                                 .target = key_bytes(name),
                                 .until_us = own.until_us};
    return own.kind != PROCESS_AWAITS_NOTHING;
}

static int64_t find_ready_us(struct sm *sm, struct assent_bytes xid, const struct txn *t, struct assent_bytes,
                             uint32_t *)
{
    return process_find_wait(sm_read(sm), &sm->wall, t->created_us, xid).ready_us;
}

const struct txn_views process_views = {
    .name = name_kind,
    .find_label = find_label,
    .count_status_pairs = kind_count_no_pairs,
    .show_status = kind_show_nothing,
    .count_pairs = count_pairs,
    .show = show,
    .describe_wait = describe_wait,
    .show_undo = process_show_undo,
    .awaits_signal = process_awaits_signal,
    .find_ready_us = find_ready_us,
};

/* ---- storage ---- */

/* A late signal needs its rows. */
static bool refuse_shrinking(const struct apply *, struct assent_bytes, const struct txn *)
{
    return false;
}

static bool is_resting(const struct txn *t)
{
    return t->status == TXN_ACTIVE;
}

static void stop_copy(struct apply *a, struct assent_bytes xid, struct txn *)
{
    struct process p;
    if (process_load(a->txn, xid, &p))
        process_clear_deadline(&p);
}

const struct txn_storage process_storage = {
    .find_fate = kind_find_no_fate,
    .import = kind_import_nothing,
    .may_shrink = refuse_shrinking,
    .shrink = kind_change_nothing,
    .keeps_branches = kind_keep_no_branches,
    .is_resting = is_resting,
    .check_head = process_check_head,
    .has_all_rows = process_has_all_rows,
    .stop_copy = stop_copy,
};

const struct txn_own_state process_own_state = {
    .row_tag = BRANCH_KEY_PROCESS,
    .check_row = process_check_row,
    .convert_times = process_convert_times,
    .resume_namespace = process_resume_namespace,
    .plan_dates = process_plan_dates,
};
