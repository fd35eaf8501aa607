/* Begins a transaction for its first step or nested transaction. */
#include "statemachine/transactions/on_demand.h"

#include <stdlib.h>
#include <sys/param.h>

#include "statemachine/shared/development_mark.h"
#include "statemachine/shared/restores.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"

#define PREFIX      "tx-"
#define DIGITS      32
#define TIME_DIGITS 8
#define SECOND_US   INT64_C(1000000)
/* Whatever the retention, a caller may take this long to reach its first step. */
#define AGE_US_MIN (3600 * SECOND_US)

/* The wall time at which the xid was drawn; -1: it has another form. */
static int64_t read_drawn_us(struct assent_bytes stored)
{
    const struct assent_bytes xid = scoped_name(stored, NULL);
    char digits[DIGITS + 1] = "";
    if (xid.size != strlen(PREFIX) + DIGITS || memcmp(xid.base, PREFIX, strlen(PREFIX)) != 0)
        return -1;
    memcpy(digits, xid.base + strlen(PREFIX), DIGITS);
    if (strspn(digits, "0123456789abcdef") != DIGITS)
        return -1;
    digits[TIME_DIGITS] = 0;
    return strtoll(digits, NULL, 16) * SECOND_US;
}

struct assent_bytes on_demand_find_xid(const struct apply *a)
{
    const struct command *c = a->command;
    struct assent_bytes xid = {NULL, 0};
    if (c->type == COMMAND_TXN_STEP && arg_bytes(c, TXN_STEP_INCARNATION).size == 0)
        xid = arg_bytes(c, TXN_STEP_XID);
    else if (c->type == COMMAND_TXN_BEGIN && !a->catalogue)
        xid = arg_bytes(c, TXN_BEGIN_OPTIONS + OPTION_PARENT);
    const bool begins = xid.size > 0 && a->level >= LEVEL_RELEASE_0_6 && read_drawn_us(xid) >= 0 &&
                        txn_row_get(a->txn, xid, TXN_ROW_HEAD).size == 0;
    return begins ? xid : (struct assent_bytes){NULL, 0};
}

int on_demand_check(struct apply *a, struct assent_bytes xid)
{
    if (a->level >= LEVEL_DEVELOPMENT_AGES && development_is_marked(a->txn))
        return ASSENT_OK;
    /* The time is rounded down to a second. */
    const int64_t drawn_us = read_drawn_us(xid) + SECOND_US;
    if (drawn_us < a->wall_us - MAX(retention_us(a->txn), AGE_US_MIN))
        return refuse(
            a, ASSENT_TXN_NOT_FOUND,
            "no such transaction, and its xid is older than the retention: check the caller's clock");
    if (drawn_us < restores_estimate_latest_wall_us(a))
        return refuse(a, ASSENT_TXN_NOT_FOUND, "no such transaction, and its xid is older than the restore");
    return ASSENT_OK;
}

static void take_step_fields(const struct command *c, struct txn *t)
{
    t->timeout_ms = arg_uint(c, TXN_STEP_TRANSACTION_TIMEOUT_MS, TXN_TIMEOUT_MS_DEFAULT);
    t->business_type = arg_bytes(c, TXN_STEP_BUSINESS_TYPE);
    t->business_key = arg_bytes(c, TXN_STEP_BUSINESS_KEY);
    t->default_owner = arg_present(c, TXN_STEP_APPLICATION) && !arg_present(c, TXN_STEP_OWNER);
    t->owner = arg_bytes(c, t->default_owner ? TXN_STEP_APPLICATION : TXN_STEP_OWNER);
    t->traceparent = arg_bytes(c, TXN_STEP_TRACEPARENT);
    t->tracestate = arg_bytes(c, TXN_STEP_TRACESTATE);
}

void on_demand_begin(struct apply *a, struct assent_bytes xid, const struct txn *child)
{
    struct txn t = {
        .status = TXN_ACTIVE, .mode = TXN_MODE_TCC, .created_us = a->now_us, .retry = retry_default};
    if (child == NULL) {
        take_step_fields(a->command, &t);
    } else {
        t.timeout_ms = child->timeout_ms;
        t.traceparent = child->traceparent;
        t.tracestate = child->tracestate;
    }
    if (child == NULL || child->incarnation.token == 0)
        t.incarnation = incarnation_make(a->names.draw, a->token);
    if (t.timeout_ms > 0) {
        t.deadline_us = a->now_us + (int64_t)t.timeout_ms * 1000;
        timer_set(a->txn, t.deadline_us, TIMER_TXN, xid);
    }
    txn_save(a, xid, &t);
}

/* Only a transaction that has begun is concluded, so the caller's clock gets a margin.  A rollback also
 * follows a step that has never arrived. */
bool on_demand_may_be_lost(const struct apply *a, struct assent_bytes xid, enum txn_status decision)
{
    const int64_t drawn_us = read_drawn_us(xid), restored_us = restores_estimate_latest_wall_us(a);
    if (a->level < LEVEL_CHECKED_COMMITS || restores_find_latest_us(a->txn) == 0)
        return false;
    return drawn_us < restored_us + (decision == TXN_COMMITTING ? AGE_US_MIN : -SECOND_US);
}

int on_demand_record_loss(struct apply *a, struct assent_bytes xid, enum txn_status decision)
{
    if (!on_demand_may_be_lost(a, xid, decision))
        return txn_not_found(a, xid);
    struct txn t = {.status = TXN_ACTIVE,
                    .mode = TXN_MODE_TCC,
                    .created_us = a->now_us,
                    .retry = retry_default,
                    .incarnation = incarnation_make(a->names.draw, a->token),
                    .steps = true,
                    .asked = decision == TXN_ROLLING_BACK};
    txn_save(a, xid, &t);
    txn_flag(a, xid, &t, TXN_OUTCOME_UNVERIFIED,
             bytes_of("a restore may have lost its steps, which are then neither confirmed nor compensated"));
    txn_decide(a, xid, &t, decision);
    txn_save(a, xid, &t);
    return txn_answer(a, xid, &t);
}
