/* The operations of a run.
 *
 * `committed` and `failed` report what a caller's database has done, so they count even if the command is
 * refused.  Everything else must pass the fence: it is at the journal's next position, and no call is
 * open. */
#include <stdio.h>
#include <sys/param.h>

#include "statemachine/shared/move_state.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/txn_incarnation.h"

static constexpr uint64_t RETRY_MS_DEFAULT = 6 * 3600 * 1000;

/* The members of an object of the command, read like the arguments of a command. */
static struct command get_object(const struct apply *a, uint32_t field)
{
    return (struct command){.args = codec_at(codec_at(a->command->args, field), 0)};
}

static struct assent_bytes get_message(const struct command *object, uint32_t field)
{
    return text_cut(arg_bytes(object, field), PROCESS_MESSAGE_BYTES_MAX);
}

/* The caller writes `more` further pairs. */
static int write_response(struct apply *a, const struct process *p, uint32_t more)
{
    codec_map(a->out, 3 + more);
    codec_pair_text(a->out, "xid", scoped_name(p->xid, NULL));
    codec_pair_cstr(a->out, "status", txn_status_name(p->txn.status));
    codec_pair_uint(a->out, "position", p->state.length);
    return ASSENT_OK;
}

/* ---- the end of a call ---- */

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

/* False: the run must not go on, because the journal does not end with the result that it has. */
static bool take_committed(struct apply *a, struct process *p, enum process_mover mover)
{
    const struct command committed = get_object(a, PROCESS_ADVANCE_COMMITTED);
    const struct assent_bytes xid = arg_bytes(&committed, PROCESS_COMMITTED_XID);
    struct process_entry last;
    struct txn call;
    if (!load_call(a, p, xid, arg_bytes(&committed, PROCESS_COMMITTED_BRANCH), &call))
        return false;
    if (is_undecided(&call)) {
        process_store_result(a, xid, &call, arg_bytes(&committed, PROCESS_COMMITTED_RESULT));
        delegate_decide_commit(a, xid, &call);
        process_proceed(a, p, mover);
        process_save(a, p);
    } else if (!call.process.has_voted && txn_stands(&call) != TXN_COMMITTING &&
               call.status != TXN_COMMITTED) {
        txn_flag(a, xid, &call, TXN_OUTCOME_HEURISTIC,
                 bytes_of("the caller's local transaction has committed"));
    }
    if (p->state.length == 0)
        return false;
    process_load_entry(p, p->state.length - 1, &last);
    return last.outcome == ENTRY_RESULT && bytes_equal(key_bytes(&last.call), xid);
}

/* Only the entry has the application's message, because viewers see the reason of a rollback. */
static bool take_failed(struct apply *a, struct process *p)
{
    const struct command failed = get_object(a, PROCESS_ADVANCE_FAILED);
    const struct assent_bytes xid = arg_bytes(&failed, PROCESS_FAILED_XID);
    const bool is_refused = arg_bool(&failed, PROCESS_FAILED_REFUSED, false);
    const bool is_open = p->state.phase == PROCESS_CALLING && p->state.awaited == process_hash_xid(xid);
    struct process_entry entry;
    struct txn call;
    if (!load_call(a, p, xid, arg_bytes(&failed, PROCESS_FAILED_BRANCH), &call) || call.process.has_voted ||
        call.two_phase.concluded)
        return false;
    if (is_open) {
        process_load_entry(p, p->state.length, &entry);
        entry.is_refused = is_refused;
        entry.data = get_message(&failed, PROCESS_FAILED_MESSAGE);
        process_put_entry(p, &entry);
    }
    if (arg_present(&failed, PROCESS_FAILED_OUTCOME))
        txn_flag(a, xid, &call,
                 bytes_equal(arg_bytes(&failed, PROCESS_FAILED_OUTCOME), bytes_of("UNVERIFIED"))
                     ? TXN_OUTCOME_UNVERIFIED
                     : TXN_OUTCOME_HEURISTIC,
                 get_message(&failed, PROCESS_FAILED_MESSAGE));
    if (is_undecided(&call)) {
        call.asked = true;
        delegate_decide_rollback(a, xid, &call,
                                 bytes_of(is_refused ? "the call was refused" : "the call has failed"));
    }
    history_store_failure(a, xid, arg_bytes(&failed, PROCESS_FAILED_FAILED_BRANCH),
                          arg_bytes(&failed, PROCESS_FAILED_FAILURE));
    return is_open;
}

/* ---- the fence ---- */

static int check_undecided(struct apply *a, const struct process *p)
{
    return p->txn.status == TXN_ACTIVE ? ASSENT_OK : txn_decided(a, &p->txn);
}

static int refuse_position(struct apply *a, const struct process *p)
{
    return refuse(a, ASSENT_CONFLICT, "another run has moved the process: it is at position %u%s",
                  p->state.length, p->state.phase == PROCESS_CALLING ? ", where a call is open" : "");
}

/* A wait that has begun is part of what the code must fit. */
static int check_open_wait(struct apply *a, const struct process *p, bool is_wait, struct assent_bytes name)
{
    struct process_entry open;
    if (p->state.phase != PROCESS_WAITING)
        return ASSENT_OK;
    process_load_entry(p, p->state.length, &open);
    if (is_wait && bytes_equal(key_bytes(&open.name), name))
        return ASSENT_OK;
    return refuse(a, ASSENT_INVALID, "at position %u the process %s%.*s", p->state.length,
                  open.kind == ENTRY_SLEEP ? "sleeps" : "waits for the signal ", (int)open.name.size,
                  (const char *)open.name.bytes);
}

/* An outcome cannot be refused, so there must be space for the largest. */
static int check_space(struct apply *a, const struct process *p)
{
    if (p->state.length >= PROCESS_POSITIONS_MAX)
        return refuse(a, ASSENT_LIMIT, "a process has at most %d positions", PROCESS_POSITIONS_MAX);
    if (p->state.value_bytes > PROCESS_JOURNAL_BYTES_MAX - PROCESS_VALUE_BYTES_MAX)
        return refuse(a, ASSENT_LIMIT, "the journal of a process has at most %d MiB of values",
                      PROCESS_JOURNAL_BYTES_MAX >> 20);
    return ASSENT_OK;
}

/* ---- the operations ---- */

static int check_call(struct apply *a, const struct process *p, struct assent_bytes xid,
                      const struct txn_callback *query)
{
    struct txn there;
    struct move move;
    int rv = delegate_check_query(a, query, "call.signingKey");
    if (rv != ASSENT_OK || (rv = check_open_wait(a, p, false, bytes_of(""))) != ASSENT_OK ||
        (rv = check_space(a, p)) != ASSENT_OK)
        return rv;
    if (move_load(a->txn, a->command->session.ns, a->now_us, &move) && move.status == MOVE_CLOSED)
        return refuse(a, ASSENT_CONFLICT,
                      "the namespace is being moved, and the process continues afterwards");
    return txn_load(a->txn, xid, &there) ? txn_exists(a, xid, &there) : ASSENT_OK;
}

/* Corrected code may put another call in the place of one that keeps failing. */
static void open_call(struct apply *a, struct process *p, const struct command *call)
{
    struct process_state *s = &p->state;
    const struct process_entry entry = {.kind = ENTRY_CALL,
                                        .name = process_copy_text(arg_bytes(call, PROCESS_CALL_NAME)),
                                        .call = process_copy_text(arg_bytes(call, PROCESS_CALL_XID))};
    struct process_entry before;
    if (s->attempts > 0)
        process_load_entry(p, s->length, &before);
    if (s->attempts == 0 || !bytes_equal(key_bytes(&before.name), key_bytes(&entry.name))) {
        s->attempts = 0;
        s->give_up_us = a->now_us + (int64_t)arg_uint(call, PROCESS_CALL_RETRY_MS, RETRY_MS_DEFAULT) * 1000;
    }
    s->attempts += s->attempts < UINT32_MAX;
    s->phase = PROCESS_CALLING;
    s->awaited = process_hash_xid(key_bytes(&entry.call));
    process_put_entry(p, &entry);
    txn_whole_due(a, p->xid, &p->txn, SM_OP_CALLBACK, 0);
    process_save(a, p);
}

static int begin_call(struct apply *a, struct process *p)
{
    const struct command call = get_object(a, PROCESS_ADVANCE_CALL);
    const struct assent_bytes xid = arg_bytes(&call, PROCESS_CALL_XID);
    const struct txn_callback query = {.url = arg_bytes(&call, PROCESS_CALL_QUERY_URL),
                                       .name = arg_bytes(&call, PROCESS_CALL_BRANCH),
                                       .payload = arg_bytes(&call, PROCESS_CALL_PAYLOAD),
                                       .signing_key = arg_bytes(&call, PROCESS_CALL_SIGNING_KEY)};
    const uint64_t timeout_ms = arg_uint(&call, PROCESS_CALL_TIMEOUT_MS, TXN_TIMEOUT_MS_DEFAULT);
    if (timeout_ms == 0)
        return refuse(a, ASSENT_INVALID, "call.timeoutMs: with 0, a crash would stop the process for good");
    const int rv = check_call(a, p, xid, &query);
    if (rv != ASSENT_OK)
        return rv;
    struct txn t = {.status = TXN_ACTIVE,
                    .mode = TXN_MODE_TCC,
                    .process.is_call = true,
                    .two_phase.delegated = true,
                    .parent = p->xid,
                    .created_us = a->now_us,
                    .timeout_ms = timeout_ms,
                    .deadline_us = a->now_us + (int64_t)timeout_ms * 1000,
                    .incarnation = incarnation_make(a->names.draw, a->token),
                    .retry = retry_default,
                    .business_type = p->txn.business_type,
                    .business_key = p->txn.business_key,
                    .owner = p->txn.owner,
                    .traceparent = p->txn.traceparent,
                    .tracestate = p->txn.tracestate};
    txn_callback_put(a->txn, xid, &query);
    timer_set(a->txn, t.deadline_us, TIMER_TXN, xid);
    txn_save(a, xid, &t);
    open_call(a, p, &call);
    (void)write_response(a, p, txn_incarnation_pairs(&t));
    txn_show_incarnation(a->out, &t);
    return ASSENT_OK;
}

static void open_wait(struct apply *a, struct process *p, const struct command *wait)
{
    const struct assent_bytes name = arg_bytes(wait, PROCESS_WAIT_NAME);
    struct process_state *s = &p->state;
    s->phase = PROCESS_WAITING;
    s->attempts = 0;
    s->is_date = arg_present(wait, PROCESS_WAIT_UNTIL_MS);
    if (s->is_date)
        s->deadline_us = MAX((int64_t)arg_uint(wait, PROCESS_WAIT_UNTIL_MS, 0) * 1000, 1);
    else if (arg_present(wait, PROCESS_WAIT_TIMEOUT_MS))
        s->deadline_us = a->now_us + (int64_t)arg_uint(wait, PROCESS_WAIT_TIMEOUT_MS, 0) * 1000;
    process_put_entry(p, &(struct process_entry){.kind = name.size > 0 ? ENTRY_WAIT : ENTRY_SLEEP,
                                                 .name = process_copy_text(name)});
}

static int begin_wait(struct apply *a, struct process *p)
{
    const struct command wait = get_object(a, PROCESS_ADVANCE_WAIT);
    const struct assent_bytes name = arg_bytes(&wait, PROCESS_WAIT_NAME);
    const uint32_t position = p->state.length;
    if (arg_present(&wait, PROCESS_WAIT_TIMEOUT_MS) && arg_present(&wait, PROCESS_WAIT_UNTIL_MS))
        return refuse(a, ASSENT_INVALID, "wait: give timeoutMs or untilMs, but not both");
    int rv = check_open_wait(a, p, true, name);
    if (rv != ASSENT_OK || (rv = check_space(a, p)) != ASSENT_OK)
        return rv;
    if (name.size > 0)
        process_declare_signal(p, name, arg_bool(&wait, PROCESS_WAIT_HAS_UNDO, false));
    if (p->state.phase != PROCESS_WAITING)
        open_wait(a, p, &wait);
    process_forget_failures(p);
    txn_whole_due(a, p->xid, &p->txn, SM_OP_CALLBACK, 0);
    process_proceed(a, p, MOVED_BY_RUN);
    process_save(a, p);
    const bool has_entry = p->state.length > position;
    (void)write_response(a, p, has_entry);
    if (has_entry) {
        codec_cstr(a->out, "entry");
        process_write_entry(p, position, a->out);
    }
    return ASSENT_OK;
}

static int end_process(struct apply *a, struct process *p)
{
    const struct command end = get_object(a, PROCESS_ADVANCE_END);
    const struct assent_bytes result = arg_bytes(&end, PROCESS_END_RESULT);
    const struct assent_bytes failure = get_message(&end, PROCESS_END_FAILURE);
    char reason[sizeof PROCESS_REASON_FAILED + PROCESS_MESSAGE_BYTES_MAX];
    int rv = check_open_wait(a, p, false, bytes_of(""));
    if (rv != ASSENT_OK ||
        (rv = process_check_value(a, "result", result, PROCESS_VALUE_BYTES_MAX, ASSENT_LIMIT)) != ASSENT_OK)
        return rv;
    process_forget_failures(p);
    if (arg_present(&end, PROCESS_END_FAILURE)) {
        (void)snprintf(reason, sizeof reason, PROCESS_REASON_FAILED "%.*s", (int)failure.size,
                       failure.size > 0 ? (const char *)failure.base : "");
        p->txn.asked = true;
        txn_because(a, &p->txn, bytes_of(reason));
        txn_decide(a, p->xid, &p->txn, TXN_ROLLING_BACK);
    } else {
        p->txn.workflow.has_result = result.size > 0;
        if (result.size > 0)
            txn_row_put(a->txn, p->xid, TXN_ROW_RESULT, result);
        p->txn.reason.size = 0;
        txn_decide(a, p->xid, &p->txn, TXN_COMMITTING);
    }
    txn_save(a, p->xid, &p->txn);
    return write_response(a, p, 0);
}

static int stop_run(struct apply *a, struct process *p)
{
    const struct command stop = get_object(a, PROCESS_ADVANCE_STOP);
    process_back_off(a, p, get_message(&stop, PROCESS_STOP_MESSAGE));
    process_save(a, p);
    apply_event(a, &(struct sm_event){.kind = SM_EVENT_CALL,
                                      .xid = p->xid,
                                      .business_type = p->txn.business_type,
                                      .mode = txn_mode_name(p->txn.mode),
                                      .branch = bytes_of(SM_WHOLE),
                                      .op = sm_op_name(SM_OP_CALLBACK),
                                      .outcome = SM_OUTCOME_ERROR,
                                      .attempts = p->txn.failures,
                                      .failures = p->txn.failures,
                                      .detail = p->txn.error});
    return write_response(a, p, 0);
}

/* `operation` gets the position of its field, or 0 if there is none. */
static int find_operation(struct apply *a, uint32_t *operation)
{
    *operation = 0;
    for (uint32_t field = PROCESS_ADVANCE_CALL; field <= PROCESS_ADVANCE_STOP; field++) {
        if (get_object(a, field).args == NULL)
            continue;
        if (*operation != 0)
            return refuse(a, ASSENT_INVALID, "call, failed, wait, end, stop: give at most one of them");
        *operation = field;
    }
    return ASSENT_OK;
}

int process_advance(struct apply *a)
{
    const struct command *c = a->command;
    struct process p;
    uint32_t operation;
    int rv = find_operation(a, &operation);
    if (rv != ASSENT_OK || (rv = process_find(a, arg_bytes(c, PROCESS_ADVANCE_XID), &p)) != ASSENT_OK)
        return rv;
    if (!txn_match_incarnation(&p.txn, arg_bytes(c, PROCESS_ADVANCE_INCARNATION)))
        return txn_not_found(a, p.xid);
    bool is_current = get_object(a, PROCESS_ADVANCE_COMMITTED).args == NULL ||
                      take_committed(a, &p, operation != 0 ? MOVED_BY_RUN : MOVED_BY_OTHER);
    if (operation == PROCESS_ADVANCE_FAILED)
        is_current = take_failed(a, &p) && is_current;
    else
        is_current = is_current && p.state.phase != PROCESS_CALLING;
    if ((rv = check_undecided(a, &p)) != ASSENT_OK)
        return rv;
    if (!is_current || arg_uint(c, PROCESS_ADVANCE_POSITION, 0) != p.state.length)
        return refuse_position(a, &p);
    switch (operation) {
    case PROCESS_ADVANCE_CALL:
        return begin_call(a, &p);
    case PROCESS_ADVANCE_WAIT:
        return begin_wait(a, &p);
    case PROCESS_ADVANCE_END:
        return end_process(a, &p);
    case PROCESS_ADVANCE_STOP:
        return stop_run(a, &p);
    default:
        return write_response(a, &p, 0);
    }
}
