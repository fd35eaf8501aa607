/* Starts and cancels processes. */
#include <stdio.h>

#include "statemachine/shared/audit.h"
#include "statemachine/transactions/caller/step.h"
#include "statemachine/transactions/delivery/outbox_start.h"
#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/repetition.h"
#include "statemachine/transactions/txn_begin.h"
#include "statemachine/transactions/txn_incarnation.h"
#include "statemachine/transactions/whole.h"

static int check_start(struct apply *a, const struct txn_callback *callback)
{
    if (callback->signing_key.size < STEP_KEY_BYTES_MIN)
        return refuse(a, ASSENT_INVALID, "signingKey: a process needs one of at least %d bytes",
                      STEP_KEY_BYTES_MIN);
    if (arg_present(a->command, PROCESS_START_TAKES) && !outbox_names_row(a, PROCESS_START_OF_ROW))
        return refuse(a, ASSENT_INVALID, "takes: only an outbox row can take the steps of its transaction");
    if (callback->url.size == 0)
        return refuse(a, ASSENT_INVALID, "url: it is empty, so nobody could run the process");
    int rv = step_check_url(a, "url", callback->url);
    if (rv == ASSENT_OK)
        rv = process_check_value(a, "input", callback->payload, PROCESS_VALUE_BYTES_MAX, ASSENT_TOO_LARGE);
    if (rv == ASSENT_OK)
        rv = process_check_value(a, "context", arg_bytes(a->command, PROCESS_START_CONTEXT),
                                 PROCESS_CONTEXT_BYTES_MAX, ASSENT_TOO_LARGE);
    return rv;
}

/* Lists, statistics and pauses go by the business type, so its default is the name. */
static void make_head(const struct apply *a, struct txn *t)
{
    const struct command *c = a->command;
    const bool has_type = arg_present(c, PROCESS_START_BUSINESS_TYPE);
    const bool has_default_owner =
        arg_present(c, PROCESS_START_APPLICATION) && !arg_present(c, PROCESS_START_OWNER);
    *t = (struct txn){
        .status = TXN_ACTIVE,
        .mode = TXN_MODE_WORKFLOW,
        .process.is_process = true,
        .created_us = a->now_us,
        .incarnation = txn_choose_incarnation(a, TXN_MODE_WORKFLOW),
        .retry = retry_default,
        .business_type = arg_bytes(c, has_type ? PROCESS_START_BUSINESS_TYPE : PROCESS_START_NAME),
        .business_key = arg_bytes(c, PROCESS_START_BUSINESS_KEY),
        .default_owner = has_default_owner,
        .owner = arg_bytes(c, has_default_owner ? PROCESS_START_APPLICATION : PROCESS_START_OWNER),
        .traceparent = arg_bytes(c, PROCESS_START_TRACEPARENT),
        .tracestate = arg_bytes(c, PROCESS_START_TRACESTATE),
    };
}

/* An absent value is null. */
static bool is_same_value(struct assent_bytes x, struct assent_bytes y)
{
    return bytes_equal(x.size > 0 ? x : bytes_of("null"), y.size > 0 ? y : bytes_of("null"));
}

static bool has_same_name(const struct apply *a, struct assent_bytes xid, const struct txn *there)
{
    return there->process.is_process &&
           bytes_equal(txn_callback_load(a->txn, xid).name, arg_bytes(a->command, PROCESS_START_NAME));
}

bool process_start_differs(struct apply *a, struct assent_bytes xid, const struct txn *there)
{
    const struct command *c = a->command;
    const struct process p = {.store = a->txn, .xid = xid};
    return !has_same_name(a, xid, there) ||
           !is_same_value(txn_callback_load(a->txn, xid).payload, arg_bytes(c, PROCESS_START_INPUT)) ||
           !is_same_value(process_load_start(&p).context, arg_bytes(c, PROCESS_START_CONTEXT));
}

/* The rows of one database transaction may have the same time, so a row is known by its content too. */
static int repeat_start(struct apply *a, struct assent_bytes xid, const struct txn *there)
{
    struct repetition r = {.is_row = outbox_names_row(a, PROCESS_START_OF_ROW)};
    r.has_same_content = repetition_is_exact(a, there, r.is_row)
                             ? txn_is_original(a, there) || !process_start_differs(a, xid, there)
                             : has_same_name(a, xid, there);
    r.has_same_row = r.has_same_content && outbox_is_same_row(a, xid, there, PROCESS_START_OF_ROW, false);
    const int rv = repetition_check(a, xid, there, r);
    return rv == ASSENT_OK ? txn_answer_begin(a, xid, there, false) : rv;
}

int process_start(struct apply *a)
{
    const struct command *c = a->command;
    const struct codec_node *signals = codec_at(c->args, PROCESS_START_SIGNALS);
    const struct txn_callback callback = {.url = arg_bytes(c, PROCESS_START_URL),
                                          .name = arg_bytes(c, PROCESS_START_NAME),
                                          .payload = arg_bytes(c, PROCESS_START_INPUT),
                                          .signing_key = arg_bytes(c, PROCESS_START_SIGNING_KEY)};
    struct process p = {.store = a->txn,
                        .xid = arg_bytes(c, PROCESS_START_XID),
                        .state.ready_us = a->now_us,
                        .state.repeats_without_limit = a->level >= LEVEL_FORWARD_PROCESSES,
                        .state.must_undo_start = arg_bool(c, PROCESS_START_HAS_UNDO, false)};
    const struct assent_bytes takes = arg_bytes(c, PROCESS_START_TAKES);
    const int rv = check_start(a, &callback);
    if (rv != ASSENT_OK || txn_load(a->txn, p.xid, &p.txn)) {
        if (takes.size > 0 && outbox_names_row(a, PROCESS_START_OF_ROW))
            process_refuse_steps(a, takes);
        return rv != ASSENT_OK ? rv : repeat_start(a, p.xid, &p.txn);
    }
    make_head(a, &p.txn);
    txn_callback_put(a->txn, p.xid, &callback);
    process_put_start(&p, &(struct process_start){.version = (uint32_t)arg_uint(c, PROCESS_START_VERSION, 0),
                                                  .at_ms = (uint64_t)a->wall_us / 1000,
                                                  .context = arg_bytes(c, PROCESS_START_CONTEXT)});
    for (uint32_t i = 0; i < codec_size(signals); i++) {
        const struct codec_node *signal = codec_at(signals, i);
        process_declare_signal(&p, codec_as_bytes(codec_at(signal, PROCESS_DECLARED_NAME)),
                               codec_as_bool(codec_at(signal, PROCESS_DECLARED_HAS_UNDO)),
                               codec_as_bool(codec_at(signal, PROCESS_DECLARED_HARMLESS)));
        process_put_label(&p, codec_as_bytes(codec_at(signal, PROCESS_DECLARED_NAME)),
                          &(struct process_label){
                              .undo_name = codec_as_bytes(codec_at(signal, PROCESS_DECLARED_UNDO_NAME)),
                              .type = codec_as_bytes(codec_at(signal, PROCESS_DECLARED_TYPE)),
                              .shape = codec_as_bytes(codec_at(signal, PROCESS_DECLARED_SHAPE)),
                          });
    }
    process_put_label(&p, bytes_of(""),
                      &(struct process_label){.undo_name = arg_bytes(c, PROCESS_START_UNDO_NAME)});
    process_save(a, &p);
    if (takes.size > 0)
        process_take_steps(a, &p, takes);
    outbox_record_start(a, p.xid, &p.txn, PROCESS_START_OF_ROW);
    return txn_answer_begin(a, p.xid, &p.txn, true);
}

/* A row has committed with the application's own cancellation, so it cannot be refused. */
int process_cancel(struct apply *a)
{
    const struct command *c = a->command;
    const struct assent_bytes reason = text_cut(arg_bytes(c, PROCESS_CANCEL_REASON), AUDIT_REASON_BYTES_MAX);
    char marked[sizeof PROCESS_REASON_CANCELLED + AUDIT_REASON_BYTES_MAX];
    struct process p;
    struct txn *t = &p.txn;
    const int rv = process_find(a, arg_bytes(c, PROCESS_CANCEL_XID), &p);
    if (rv != ASSENT_OK)
        return rv;
    const enum txn_status before = t->status, stands = txn_stands(t);
    const bool is_too_late = before == TXN_STOPPED || stands == TXN_COMMITTING || stands == TXN_COMMITTED;
    if (t->outcome == TXN_OUTCOME_IN_DOUBT || (is_too_late && !arg_present(c, PROCESS_CANCEL_OF_ROW)))
        return txn_decided(a, t);
    const bool cannot_go_back = stands == TXN_ACTIVE && p.state.is_irrevocable;
    if (cannot_go_back && !arg_present(c, PROCESS_CANCEL_OF_ROW))
        return refuse(a, ASSENT_TXN_DECIDED, "the process has committed, and can no longer be cancelled");
    if (is_too_late || cannot_go_back) {
        txn_flag(a, p.xid, t, TXN_OUTCOME_HEURISTIC,
                 bytes_of("the process has been cancelled by an outbox row, too late to roll back"));
    } else if (stands == TXN_ACTIVE) {
        t->asked = true;
        (void)snprintf(marked, sizeof marked, "%s%.*s",
                       a->level >= LEVEL_MARKED_CANCELS ? PROCESS_REASON_CANCELLED : "", (int)reason.size,
                       reason.size > 0 ? (const char *)reason.base : "");
        txn_back(a, p.xid, t, bytes_of(reason.size > 0 ? marked : "cancelled"));
    }
    if (arg_present(c, PROCESS_CANCEL_BY))
        audit_put(a, &(struct audit){.by = arg_bytes(c, PROCESS_CANCEL_BY),
                                     .act = bytes_of("cancel"),
                                     .reason = reason,
                                     .xid = p.xid,
                                     .before = before,
                                     .after = t->status});
    return txn_answer(a, p.xid, t);
}
