/* The operations of a run.
 *
 * `committed` and `failed` report what a caller's database has done, so they count even if the command is
 * refused.  Everything else must pass the fence: it is at the journal's next position, and no call is
 * open. */
#include "statemachine/transactions/process/advance.h"

#include <stdio.h>
#include <sys/param.h>

#include "statemachine/transactions/whole.h"

#define CANNOT_GO_BACK "the process has failed after a commit from which it cannot go back: "

int process_write_response(struct apply *a, const struct process *p, uint32_t more)
{
    codec_map(a->out, 3 + more);
    codec_pair_text(a->out, "xid", scoped_name(p->xid, NULL));
    codec_pair_cstr(a->out, "status", txn_status_name(p->txn.status));
    codec_pair_uint(a->out, "position", p->state.length);
    return ASSENT_OK;
}

int process_proceed_and_respond(struct apply *a, struct process *p)
{
    const uint32_t position = p->state.length;
    process_proceed(a, p, MOVED_BY_RUN);
    process_save(a, p);
    const bool has_entry = p->state.length > position;
    (void)process_write_response(a, p, has_entry);
    if (has_entry) {
        codec_cstr(a->out, "entry");
        process_write_entry(p, position, a->out);
    }
    return ASSENT_OK;
}

/* ---- the fence ---- */

static int check_undecided(struct apply *a, const struct process *p)
{
    return p->txn.status == TXN_ACTIVE ? ASSENT_OK : txn_decided(a, &p->txn);
}

int process_refuse_position(struct apply *a, const struct process *p)
{
    return refuse(a, ASSENT_CONFLICT, "another run has moved the process: it is at position %u%s",
                  p->state.length, p->state.phase == PROCESS_CALLING ? ", where a call is open" : "");
}

/* A wait that has begun is part of what the code must fit. */
int process_check_no_wait(struct apply *a, const struct process *p)
{
    struct process_entry open;
    if (p->state.phase != PROCESS_WAITING)
        return ASSENT_OK;
    process_load_entry(p, p->state.length, &open);
    return refuse(a, ASSENT_INVALID, "at position %u the process %s%.*s", p->state.length,
                  open.kind == ENTRY_SLEEP ? "sleeps" : "waits for the signal ", (int)open.name.size,
                  (const char *)open.name.bytes);
}

/* A library of release 0.7 undoes its process after LIMIT, and stops it after INVALID. */
static int choose_limit_code(const struct apply *a)
{
    return a->level >= LEVEL_FORWARD_PROCESSES ? ASSENT_INVALID : ASSENT_LIMIT;
}

/* An outcome cannot be refused, so there must be space for the largest. */
static int check_space(struct apply *a, const struct process *p)
{
    if (p->state.length >= PROCESS_POSITIONS_MAX)
        return refuse(a, choose_limit_code(a), "a process has at most %d positions", PROCESS_POSITIONS_MAX);
    if (p->state.value_bytes > PROCESS_JOURNAL_BYTES_MAX - PROCESS_VALUE_BYTES_MAX)
        return refuse(a, choose_limit_code(a), "the journal of a process has at most %d MiB of values",
                      PROCESS_JOURNAL_BYTES_MAX >> 20);
    return ASSENT_OK;
}

int process_check_position(struct apply *a, const struct process *p)
{
    const int rv = process_check_no_wait(a, p);
    return rv == ASSENT_OK ? check_space(a, p) : rv;
}

/* ---- the operations ---- */

/* The signals of a wait.  A sleep has one with an empty name. */
struct awaited {
    uint32_t count;
    struct awaited_signal {
        struct assent_bytes name;
        bool has_undo, is_harmless;
    } signals[PROCESS_AWAITED_NAMES_MAX];
};

static struct awaited read_awaited(const struct command *wait)
{
    const struct codec_node *any = codec_at(wait->args, PROCESS_WAIT_ANY);
    struct awaited awaited = {.count = MAX(codec_size(any), 1),
                              .signals[0] = {arg_bytes(wait, PROCESS_WAIT_NAME),
                                             arg_bool(wait, PROCESS_WAIT_HAS_UNDO, false),
                                             arg_bool(wait, PROCESS_WAIT_HARMLESS, false)}};
    for (uint32_t i = 0; i < codec_size(any); i++) {
        const struct command signal = {.args = codec_at(any, i)};
        awaited.signals[i] = (struct awaited_signal){arg_bytes(&signal, PROCESS_DECLARED_NAME),
                                                     arg_bool(&signal, PROCESS_DECLARED_HAS_UNDO, false),
                                                     arg_bool(&signal, PROCESS_DECLARED_HARMLESS, false)};
    }
    return awaited;
}

/* Changed code may add names to a wait that has begun, if it keeps the first. */
static bool continues_wait(const struct process *p, const struct awaited *awaited)
{
    struct process_entry open;
    if (p->state.phase != PROCESS_WAITING)
        return false;
    process_load_entry(p, p->state.length, &open);
    for (uint32_t i = 0; i < awaited->count; i++)
        if (bytes_equal(key_bytes(&open.name), awaited->signals[i].name))
            return true;
    return false;
}

static void put_wait(const struct process *p, const struct awaited *awaited)
{
    uint8_t buffer[PROCESS_AWAITED_NAMES_MAX * (ASSENT_NAME_BYTES_MAX + 1)];
    struct row_writer names = {buffer, 0, sizeof buffer};
    const struct assent_bytes first = awaited->signals[0].name;
    for (uint32_t i = 0; i < awaited->count && awaited->count > 1; i++) {
        if (i > 0)
            row_put_u8(&names, '\n');
        row_put(&names, awaited->signals[i].name.base, awaited->signals[i].name.size);
    }
    process_put_entry(p, &(struct process_entry){.kind = first.size > 0 ? ENTRY_WAIT : ENTRY_SLEEP,
                                                 .name = process_copy_text(first),
                                                 .data = row_written(&names)});
}

static void open_wait(struct apply *a, struct process *p, const struct command *wait)
{
    struct process_state *s = &p->state;
    s->phase = PROCESS_WAITING;
    s->attempts = 0;
    s->is_date = arg_present(wait, PROCESS_WAIT_UNTIL_MS);
    if (s->is_date)
        s->deadline_us = MAX((int64_t)arg_uint(wait, PROCESS_WAIT_UNTIL_MS, 0) * 1000, 1);
    else if (arg_present(wait, PROCESS_WAIT_TIMEOUT_MS))
        s->deadline_us = a->now_us + (int64_t)arg_uint(wait, PROCESS_WAIT_TIMEOUT_MS, 0) * 1000;
}

static int begin_wait(struct apply *a, struct process *p)
{
    const struct command wait = process_get_object(a, PROCESS_ADVANCE_WAIT);
    const struct awaited awaited = read_awaited(&wait);
    if (arg_present(&wait, PROCESS_WAIT_ANY) &&
        (arg_present(&wait, PROCESS_WAIT_NAME) || awaited.signals[0].name.size == 0))
        return refuse(a, ASSENT_INVALID, "wait.any: give at least one signal, and no name beside it");
    if (arg_present(&wait, PROCESS_WAIT_TIMEOUT_MS) && arg_present(&wait, PROCESS_WAIT_UNTIL_MS))
        return refuse(a, ASSENT_INVALID, "wait: give timeoutMs or untilMs, but not both");
    const int rv = continues_wait(p, &awaited) ? check_space(a, p) : process_check_position(a, p);
    if (rv != ASSENT_OK)
        return rv;
    for (const struct awaited_signal *s = awaited.signals; s < awaited.signals + awaited.count; s++)
        if (s->name.size > 0)
            process_declare_signal(p, s->name, s->has_undo, s->is_harmless);
    if (p->state.phase != PROCESS_WAITING || a->level >= LEVEL_PROCESS_COMMITS)
        put_wait(p, &awaited);
    if (p->state.phase != PROCESS_WAITING)
        open_wait(a, p, &wait);
    process_forget_failures(p);
    txn_whole_due(a, p->xid, &p->txn, SM_OP_CALLBACK, 0);
    return process_proceed_and_respond(a, p);
}

static int stop_run(struct apply *a, struct process *p, struct assent_bytes message)
{
    process_back_off(a, p, message);
    process_save(a, p);
    process_emit_failure(a, p);
    return process_write_response(a, p, 0);
}

static int end_process(struct apply *a, struct process *p)
{
    const struct command end = process_get_object(a, PROCESS_ADVANCE_END);
    const struct assent_bytes result = arg_bytes(&end, PROCESS_END_RESULT);
    const struct assent_bytes failure = process_get_message(&end, PROCESS_END_FAILURE);
    char reason[sizeof CANNOT_GO_BACK + PROCESS_MESSAGE_BYTES_MAX];
    int rv = process_check_no_wait(a, p);
    if (rv != ASSENT_OK || (rv = process_check_value(a, "result", result, PROCESS_VALUE_BYTES_MAX,
                                                     choose_limit_code(a))) != ASSENT_OK)
        return rv;
    if (arg_present(&end, PROCESS_END_FAILURE) && p->state.is_irrevocable) {
        (void)snprintf(reason, sizeof reason, CANNOT_GO_BACK "%.*s", (int)failure.size,
                       failure.size > 0 ? (const char *)failure.base : "");
        return stop_run(a, p, bytes_of(reason));
    }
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
    return process_write_response(a, p, 0);
}

/* `operation` gets the position of its field, or 0 if there is none. */
static int find_operation(struct apply *a, uint32_t *operation)
{
    *operation = 0;
    for (uint32_t field = PROCESS_ADVANCE_CALL; field <= PROCESS_ADVANCE_RESTART; field++) {
        if (process_get_object(a, field).args == NULL)
            continue;
        if (*operation != 0 && field >= PROCESS_ADVANCE_STEP)
            return refuse(a, ASSENT_INVALID, "step, commit, restart: give no other operation beside one");
        if (*operation != 0)
            return refuse(a, ASSENT_INVALID, "call, failed, wait, end, stop: give at most one of them");
        *operation = field;
    }
    return ASSENT_OK;
}

static bool has_run_incarnation(const struct process *p, struct assent_bytes given)
{
    struct incarnation incarnation;
    if (given.size == 0)
        return p->state.restarts == 0;
    return incarnation_read(&incarnation, (const char *)given.base, given.size) &&
           incarnation_equal(incarnation, process_get_run_incarnation(p));
}

/* Would the operation leave a call of one step behind, whose work may stand? */
static bool passes_step_call(const struct apply *a, const struct process *p, uint32_t operation)
{
    const struct command end = process_get_object(a, PROCESS_ADVANCE_END);
    return p->state.has_step_call &&
           (operation == PROCESS_ADVANCE_CALL || operation == PROCESS_ADVANCE_WAIT ||
            operation == PROCESS_ADVANCE_COMMIT || operation == PROCESS_ADVANCE_RESTART ||
            (operation == PROCESS_ADVANCE_END && !arg_present(&end, PROCESS_END_FAILURE)));
}

int process_advance(struct apply *a)
{
    const struct command *c = a->command;
    struct process p;
    uint32_t operation;
    int rv = find_operation(a, &operation);
    if (rv != ASSENT_OK || (rv = process_find(a, arg_bytes(c, PROCESS_ADVANCE_XID), &p)) != ASSENT_OK)
        return rv;
    if (!has_run_incarnation(&p, arg_bytes(c, PROCESS_ADVANCE_INCARNATION)))
        return txn_not_found(a, p.xid);
    bool is_current = process_get_object(a, PROCESS_ADVANCE_COMMITTED).args == NULL ||
                      process_take_committed(a, &p, operation != 0 ? MOVED_BY_RUN : MOVED_BY_OTHER);
    if (operation == PROCESS_ADVANCE_FAILED)
        is_current = process_take_failed(a, &p) && is_current;
    else
        is_current = is_current && p.state.phase != PROCESS_CALLING;
    if ((rv = check_undecided(a, &p)) != ASSENT_OK)
        return rv;
    if (!is_current || process_is_committing(&p) ||
        arg_uint(c, PROCESS_ADVANCE_POSITION, 0) != p.state.length)
        return process_refuse_position(a, &p);
    if (passes_step_call(a, &p, operation))
        return process_replace_step_call(a, &p);
    switch (operation) {
    case PROCESS_ADVANCE_STEP:
        return process_begin_step(a, &p);
    case PROCESS_ADVANCE_CALL:
        return process_begin_call(a, &p);
    case PROCESS_ADVANCE_WAIT:
        return begin_wait(a, &p);
    case PROCESS_ADVANCE_END:
        return end_process(a, &p);
    case PROCESS_ADVANCE_COMMIT:
        return process_commit(a, &p);
    case PROCESS_ADVANCE_RESTART:
        return process_restart(a, &p);
    case PROCESS_ADVANCE_STOP:
        const struct command stop = process_get_object(a, PROCESS_ADVANCE_STOP);
        return stop_run(a, &p, process_get_message(&stop, PROCESS_STOP_MESSAGE));
    default:
        return process_write_response(a, &p, 0);
    }
}
