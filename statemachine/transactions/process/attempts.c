/* The attempts of calls, as a run begins and reports them. */
#include <stdio.h>

#include "statemachine/shared/move_state.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/caller/step.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/process/advance.h"
#include "statemachine/transactions/txn_incarnation.h"

/* Of a process that was started below LEVEL_FORWARD_PROCESSES. */
static constexpr int64_t RETRY_US_DEFAULT = INT64_C(6) * 3600 * 1'000'000;

/* ---- reports ---- */

static bool load_call(struct apply *a, const struct process *p, struct assent_bytes xid,
                      struct assent_bytes branch, struct txn *call)
{
    return txn_load(a->txn, xid, call) && call->process.is_call && bytes_equal(call->parent, p->xid) &&
           delegate_names_row(a->txn, xid, call, branch);
}

static bool is_undecided(const struct txn *call)
{
    return delegate_is_open(call) && call->status != TXN_STOPPED;
}

/* Is it the last attempt at the open position?  `number` tells those of a call of one step apart. */
static bool is_last_attempt(const struct apply *a, const struct process *p, struct assent_bytes xid,
                            const struct txn *call, uint64_t number)
{
    const struct process_state *s = &p->state;
    struct process_entry entry;
    if (call->process.is_one_step && number != s->attempts)
        return false;
    if (s->phase == PROCESS_CALLING)
        return s->awaited == process_hash_xid(xid);
    if (a->level < LEVEL_FORWARD_PROCESSES || s->attempts == 0 || !process_is_undecided(p))
        return false;
    process_load_entry(p, s->length, &entry);
    return bytes_equal(key_bytes(&entry.call), xid);
}

/* A stale report about a call of one step is ignored: the next attempt finds its row, or its cancel does. */
bool process_take_committed(struct apply *a, struct process *p, enum process_mover mover)
{
    const struct command committed = process_get_object(a, PROCESS_ADVANCE_COMMITTED);
    const struct assent_bytes xid = arg_bytes(&committed, PROCESS_COMMITTED_XID);
    const uint64_t number = arg_uint(&committed, PROCESS_COMMITTED_ATTEMPT, 0);
    struct process_entry last;
    struct txn call;
    if (!load_call(a, p, xid, arg_bytes(&committed, PROCESS_COMMITTED_BRANCH), &call))
        return false;
    if (is_undecided(&call) && (!call.process.is_one_step || is_last_attempt(a, p, xid, &call, number))) {
        process_store_result(a, xid, &call, arg_bytes(&committed, PROCESS_COMMITTED_RESULT));
        delegate_decide_commit(a, xid, &call);
        process_proceed(a, p, mover);
        process_save(a, p);
    } else if (!call.process.is_one_step && !call.process.has_voted && txn_stands(&call) != TXN_COMMITTING &&
               call.status != TXN_COMMITTED) {
        txn_flag(a, xid, &call, TXN_OUTCOME_HEURISTIC,
                 bytes_of("the caller's local transaction has committed"));
    }
    if (p->state.length == 0)
        return false;
    process_load_entry(p, p->state.length - 1, &last);
    return last.outcome == ENTRY_RESULT && bytes_equal(key_bytes(&last.call), xid);
}

static void end_failed_attempt(struct apply *a, const struct command *failed, struct txn *call)
{
    const struct assent_bytes xid = arg_bytes(failed, PROCESS_FAILED_XID);
    const bool is_refused = arg_bool(failed, PROCESS_FAILED_REFUSED, false);
    if (is_undecided(call) && call->process.is_one_step) {
        delegate_end_attempt(a, xid, call);
    } else if (is_undecided(call)) {
        call->asked = true;
        delegate_decide_rollback(a, xid, call,
                                 bytes_of(is_refused ? "the call was refused" : "the call has failed"));
    }
    history_store_failure(a, xid, arg_bytes(failed, PROCESS_FAILED_FAILED_BRANCH),
                          arg_bytes(failed, PROCESS_FAILED_FAILURE));
}

/* Only the entry has the application's message, because viewers see the reason of a rollback. */
bool process_take_failed(struct apply *a, struct process *p)
{
    const struct command failed = process_get_object(a, PROCESS_ADVANCE_FAILED);
    const struct assent_bytes xid = arg_bytes(&failed, PROCESS_FAILED_XID);
    const struct assent_bytes message = process_get_message(&failed, PROCESS_FAILED_MESSAGE);
    struct process_entry entry;
    struct txn call;
    if (!load_call(a, p, xid, arg_bytes(&failed, PROCESS_FAILED_BRANCH), &call) || call.process.has_voted ||
        call.two_phase.concluded)
        return false;
    const bool is_last = is_last_attempt(a, p, xid, &call, arg_uint(&failed, PROCESS_FAILED_ATTEMPT, 0));
    if (is_last) {
        process_load_entry(p, p->state.length, &entry);
        entry.is_refused = arg_bool(&failed, PROCESS_FAILED_REFUSED, false);
        entry.data = message;
        if (a->level >= LEVEL_PROCESS_STORIES)
            entry.at_ms = (uint64_t)a->wall_us / 1000;
        process_put_entry(p, &entry);
    }
    if (arg_present(&failed, PROCESS_FAILED_OUTCOME))
        txn_flag(a, xid, &call,
                 bytes_equal(arg_bytes(&failed, PROCESS_FAILED_OUTCOME), bytes_of("UNVERIFIED"))
                     ? TXN_OUTCOME_UNVERIFIED
                     : TXN_OUTCOME_HEURISTIC,
                 message);
    if (is_last || !call.process.is_one_step)
        end_failed_attempt(a, &failed, &call);
    if (!is_last || a->level < LEVEL_FORWARD_PROCESSES)
        return is_last;
    p->state.must_stop |= arg_bool(&failed, PROCESS_FAILED_STOP, false);
    if (entry.is_refused || arg_present(&failed, PROCESS_FAILED_OUTCOME)) { /* perhaps after its timeout */
        process_reopen_call(a, p, &entry);
        nest_moved(a, xid, &call);
    }
    process_save(a, p);
    return true;
}

/* ---- beginning an attempt ---- */

/* What `call` and `step` have in common. */
struct attempt {
    struct assent_bytes name, xid;
    uint64_t timeout_ms;
    const struct codec_node *retry_ms;
};

static int check_attempt(struct apply *a, const struct process *p)
{
    struct move move;
    const int rv = process_check_position(a, p);
    if (rv != ASSENT_OK)
        return rv;
    if (move_load(a->txn, a->command->session.ns, a->now_us, &move) && move.status == MOVE_CLOSED)
        return refuse(a, ASSENT_CONFLICT,
                      "the namespace is being moved, and the process continues afterwards");
    return ASSENT_OK;
}

static void make_call(const struct apply *a, const struct process *p, struct txn *call)
{
    *call = (struct txn){.status = TXN_ACTIVE,
                         .mode = TXN_MODE_TCC,
                         .process.is_call = true,
                         .two_phase.delegated = true,
                         .parent = p->xid,
                         .created_us = a->now_us,
                         .incarnation = incarnation_make(a->names.draw, a->token),
                         .retry = retry_default,
                         .business_type = p->txn.business_type,
                         .business_key = p->txn.business_key,
                         .owner = p->txn.owner,
                         .traceparent = p->txn.traceparent,
                         .tracestate = p->txn.tracestate};
}

/* Corrected code may put another call in the place of one that keeps failing, or give that a limit. */
static void open_attempt(struct apply *a, struct process *p, const struct attempt *attempt, struct txn *call)
{
    struct process_state *s = &p->state;
    const struct process_entry entry = {.kind = ENTRY_CALL,
                                        .name = process_copy_text(attempt->name),
                                        .call = process_copy_text(attempt->xid)};
    struct process_entry before;
    call->timeout_ms = attempt->timeout_ms;
    call->deadline_us = a->now_us + (int64_t)attempt->timeout_ms * 1000;
    timer_set(a->txn, call->deadline_us, TIMER_TXN, attempt->xid);
    txn_save(a, attempt->xid, call);
    process_keep_attempt(a, p);
    if (s->attempts > 0)
        process_load_entry(p, s->length, &before);
    if (s->attempts == 0 || !bytes_equal(key_bytes(&before.name), attempt->name)) {
        s->attempts = s->costly_attempts = 0;
        s->give_up_us = 0;
    }
    if (s->give_up_us == 0 && codec_kind(attempt->retry_ms) == CODEC_UINT)
        s->give_up_us = a->now_us + (int64_t)codec_as_uint(attempt->retry_ms) * 1000;
    else if (s->give_up_us == 0 && !s->repeats_without_limit)
        s->give_up_us = a->now_us + RETRY_US_DEFAULT;
    s->attempts += s->attempts < UINT32_MAX;
    s->must_stop = false;
    s->has_step_call = call->process.is_one_step;
    process_put_entry(p, &entry);
    process_reopen_call(a, p, &entry);
    process_save(a, p);
}

int process_begin_call(struct apply *a, struct process *p)
{
    const struct command call = process_get_object(a, PROCESS_ADVANCE_CALL);
    const struct attempt attempt = {.name = arg_bytes(&call, PROCESS_CALL_NAME),
                                    .xid = arg_bytes(&call, PROCESS_CALL_XID),
                                    .timeout_ms =
                                        arg_uint(&call, PROCESS_CALL_TIMEOUT_MS, TXN_TIMEOUT_MS_DEFAULT),
                                    .retry_ms = codec_at(call.args, PROCESS_CALL_RETRY_MS)};
    const struct txn_callback query = {.url = arg_bytes(&call, PROCESS_CALL_QUERY_URL),
                                       .name = arg_bytes(&call, PROCESS_CALL_BRANCH),
                                       .payload = arg_bytes(&call, PROCESS_CALL_PAYLOAD),
                                       .signing_key = arg_bytes(&call, PROCESS_CALL_SIGNING_KEY)};
    struct txn t;
    if (attempt.timeout_ms == 0)
        return refuse(a, ASSENT_INVALID, "call.timeoutMs: with 0, a crash would stop the process for good");
    int rv = delegate_check_query(a, &query, "call.signingKey");
    if (rv != ASSENT_OK || (rv = check_attempt(a, p)) != ASSENT_OK)
        return rv;
    if (txn_load(a->txn, attempt.xid, &t))
        return txn_exists(a, attempt.xid, &t);
    make_call(a, p, &t);
    txn_callback_put(a->txn, attempt.xid, &query);
    open_attempt(a, p, &attempt, &t);
    (void)process_write_response(a, p, txn_incarnation_pairs(&t));
    txn_show_incarnation(a->out, &t);
    return ASSENT_OK;
}

/* ---- a call of one step ---- */

static struct branch_plan read_plan(const struct apply *a, const struct command *step)
{
    return (struct branch_plan){
        .registered_us = a->now_us,
        .forward = SM_OP_CONFIRM,
        .name = arg_bytes(step, PROCESS_STEP_BRANCH),
        .is_step = true,
        .step = arg_bytes(step, PROCESS_STEP_STEP),
        .signing_key = arg_bytes(step, PROCESS_STEP_SIGNING_KEY),
        .payload = arg_bytes(step, PROCESS_STEP_PAYLOAD),
        .keep_result = arg_bool(step, PROCESS_STEP_KEEP_RESULT, false),
        .timeout_ms = (uint32_t)arg_uint(step, PROCESS_STEP_CALLBACK_TIMEOUT_MS, 0),
        .protocol_given = true,
        .url[SM_OP_CONFIRM] = arg_bytes(step, PROCESS_STEP_CONFIRM_URL),
        .url[SM_OP_CANCEL] = arg_bytes(step, PROCESS_STEP_CANCEL_URL),
    };
}

/* The branch and the xid of the present round differ only in `prefix`, and in the namespace of an xid. */
static struct store_key name_round(const struct process *p, struct assent_bytes ns, const char *prefix)
{
    char name[ASSENT_NAME_BYTES_MAX];
    struct store_key k = process_copy_text(ns);
    const struct process_start_id start = process_make_start_id(p);
    if (ns.size > 0)
        key_u8(&k, NAMESPACE_MARK);
    (void)snprintf(name, sizeof name, "%s-%s-%u-%u", prefix, start.text, p->state.length, p->state.round);
    key_tail(&k, bytes_of(name));
    return k;
}

int process_replace_step_call(struct apply *a, struct process *p)
{
    struct process_entry entry;
    struct txn call;
    process_load_entry(p, p->state.length, &entry);
    p->state.must_stop = true; /* no failure may enter the journal under the name of the former call */
    p->state.attempts = 1;
    process_reopen_call(a, p, &entry);
    if (txn_load(a->txn, key_bytes(&entry.call), &call) && delegate_is_idle(&call))
        txn_back(a, key_bytes(&entry.call), &call, bytes_of("changed code has replaced the call"));
    process_proceed(a, p, MOVED_BY_OTHER);
    process_save(a, p);
    return process_refuse_position(a, p);
}

/* May the idle transaction serve this attempt too? */
static bool load_idle_call(struct apply *a, const struct process *p, const struct attempt *attempt,
                           struct assent_bytes step, struct txn *call)
{
    struct process_entry entry;
    struct branch_plan registered;
    process_load_entry(p, p->state.length, &entry);
    return txn_load(a->txn, attempt->xid, call) && delegate_is_idle(call) &&
           bytes_equal(key_bytes(&entry.name), attempt->name) &&
           !process_has_other_work(a->txn, attempt->xid, call) &&
           branch_plan_load_head(a->txn, attempt->xid, 0, &registered) && bytes_equal(registered.step, step);
}

static int write_step_response(struct apply *a, const struct process *p, struct assent_bytes xid,
                               const struct txn *call, struct assent_bytes payload)
{
    struct branch_plan registered;
    const bool differs =
        branch_plan_load(a->txn, xid, 0, &registered) && !bytes_equal(registered.payload, payload);
    (void)process_write_response(a, p, 3 + txn_incarnation_pairs(call) + differs);
    txn_show_incarnation(a->out, call);
    codec_pair_text(a->out, "callXid", scoped_name(xid, nullptr));
    codec_pair_uint(a->out, "attempt", p->state.attempts);
    codec_pair_bool(a->out, "inCall", true);
    if (differs)
        txn_pair_body(a->out, "payload", registered.payload);
    return ASSENT_OK;
}

int process_begin_step(struct apply *a, struct process *p)
{
    const struct command step = process_get_object(a, PROCESS_ADVANCE_STEP);
    const struct branch_plan plan = read_plan(a, &step);
    const struct store_key xid = name_round(p, a->command->session.ns, "call");
    const struct store_key branch = name_round(p, bytes_of(""), "step");
    const struct attempt attempt = {.name = arg_bytes(&step, PROCESS_STEP_NAME),
                                    .xid = key_bytes(&xid),
                                    .timeout_ms =
                                        arg_uint(&step, PROCESS_STEP_TIMEOUT_MS, TXN_TIMEOUT_MS_DEFAULT),
                                    .retry_ms = codec_at(step.args, PROCESS_STEP_RETRY_MS)};
    struct txn call;
    if (attempt.timeout_ms == 0)
        return refuse(a, ASSENT_INVALID, "step.timeoutMs: with 0, a crash would stop the process for good");
    int rv = step_check_plan(a, &plan);
    if (rv != ASSENT_OK || (rv = check_attempt(a, p)) != ASSENT_OK)
        return rv;
    if (!bytes_equal(plan.name, key_bytes(&branch)))
        return refuse(a, ASSENT_CONFLICT, "step.branch: the step at this position has the branch %.*s",
                      (int)branch.size, (const char *)branch.bytes);
    if (p->state.has_step_call) {
        if (!load_idle_call(a, p, &attempt, plan.step, &call))
            return process_replace_step_call(a, p);
        branch_progress_clear(a->txn, attempt.xid, 0); /* the failure of the last attempt */
    } else if (txn_load(a->txn, attempt.xid, &call)) { /* a discarded signal has moved the position back */
        p->state.round++;
        process_save(a, p);
        return process_refuse_position(a, p);
    } else {
        make_call(a, p, &call);
        call.process.is_one_step = call.steps = true;
        txn_callback_put(a->txn, attempt.xid, &(struct txn_callback){.name = plan.name});
        branch_add(a, attempt.xid, &call, &plan);
    }
    open_attempt(a, p, &attempt, &call);
    return write_step_response(a, p, attempt.xid, &call, plan.payload);
}
