/* Ties a transaction to the outbox row that has started it, and reads the marks of such rows. */
#include "statemachine/transactions/delivery/outbox_start.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/commands/outbox_row.h"
#include "statemachine/outbox.h"
#include "statemachine/shared/move_state.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/delivery/outbox_table.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/whole.h"

/* How far the clock of a database may be ahead of the cluster's. */
static constexpr int64_t CLOCK_SKEW_US = 60'000'000;

bool outbox_names_row(const struct apply *a, uint32_t at)
{
    return a->level >= LEVEL_ROWS_NAME_SAGAS && arg_present(a->command, at + OF_ROW_CREATED_US);
}

static struct assent_bytes make_row_id(struct store_key *k, const struct apply *a, uint32_t at)
{
    key_init(k);
    key_u64(k, arg_uint(a->command, at + OF_ROW_CREATED_US, 0));
    return key_bytes(k);
}

void outbox_record_start(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t at)
{
    struct store_key id;
    if (!outbox_names_row(a, at))
        return;
    struct txn_callback callback = txn_callback_load(a->txn, xid);
    callback.row_id = make_row_id(&id, a, at);
    txn_callback_put(a->txn, xid, &callback);
    if (a->level >= LEVEL_RESTORED_ROWS && arg_bool(a->command, at + OF_ROW_MAY_HAVE_RUN, false) &&
        !txn_ended(t->status))
        doubt_raise_because(a, xid, t,
                            "in doubt: its outbox row may have started it before, in a run that is lost");
}

/* Of a transaction that records no row.  One that a client began with this xid has an incarnation. */
static bool may_be_of_row(const struct apply *a, const struct txn *there, uint32_t at)
{
    const int64_t inserted_us = (int64_t)arg_uint(a->command, at + OF_ROW_CREATED_US, 0);
    return there->incarnation.token == 0 &&
           inserted_us <= wall_of(a->wall, there->created_us) + CLOCK_SKEW_US;
}

bool outbox_is_same_row(const struct apply *a, struct assent_bytes xid, const struct txn *there, uint32_t at,
                        bool has_same_content)
{
    struct store_key id;
    if (!outbox_names_row(a, at))
        return false;
    const struct assent_bytes stored = txn_callback_load(a->txn, xid).row_id;
    return stored.size > 0 ? bytes_equal(stored, make_row_id(&id, a, at))
                           : has_same_content && may_be_of_row(a, there, at);
}

/* A row of a later time gets another one, so its calls meet no guard rows of an earlier saga. */
struct incarnation outbox_derive_incarnation(const struct apply *a, uint32_t at)
{
    constexpr uint64_t token_max = (UINT64_C(1) << 5 * (INCARNATION_DIGITS - INCARNATION_CLUSTER_DIGITS)) - 1;
    if (a->level < LEVEL_ROW_INCARNATIONS)
        return (struct incarnation){0, 0};
    const uint64_t created_us = arg_uint(a->command, at + OF_ROW_CREATED_US, 0);
    return incarnation_make(store_hash(a->command->session.ns, 0), created_us & token_max);
}

bool sm_outbox_awaits_process(struct sm *sm, const struct sm_outbox *outbox, struct assent_bytes id)
{
    struct store_key k;
    struct txn t;
    const struct assent_bytes ns = bytes_of(outbox->ns), xid = outbox_scope_xid(&k, ns, id);
    return xid.size > 0 && (!move_serves_namespace(sm_read(sm), ns) || !txn_load(sm_read(sm), xid, &t) ||
                            t.outcome == TXN_OUTCOME_IN_DOUBT);
}

bool sm_outbox_is_open(struct sm *sm, const struct sm_outbox *outbox, int64_t now_us)
{
    struct move m;
    (void)move_load(sm_read(sm), bytes_of(outbox->ns), now_us, &m);
    return m.status == MOVE_SERVED || m.status == MOVE_LEAVING;
}

/* ---- marks: eight hexadecimal digits of the cluster's draw, and eight of its elapsed seconds ---- */

static uint32_t count_seconds(int64_t time_us)
{
    return (uint32_t)(time_us / 1'000'000);
}

void sm_outbox_make_mark(struct sm *sm, int64_t now_us, char out[SM_OUTBOX_MARK_BYTES + 1])
{
    (void)snprintf(out, SM_OUTBOX_MARK_BYTES + 1, "%08" PRIx32 "%08" PRIx32,
                   (uint32_t)names_load(sm_read(sm)).draw, count_seconds(now_us));
}

bool sm_outbox_may_have_run(struct sm *sm, const struct sm_outbox *outbox, const char *mark, int64_t age_ms,
                            int64_t now_us)
{
    const int64_t remembered_ms = retention_us(sm_read(sm)) / 2000;
    /* Release 0.6 wrote this into parked rows, also into those whose saga a restore had put in doubt. */
    if (strcmp(mark, outbox->owner) == 0)
        return outbox->restored_us != 0 && age_ms > remembered_ms;
    const uint64_t number = strtoull(mark, NULL, 16);
    const int32_t mark_age_s = (int32_t)(count_seconds(now_us) - (uint32_t)number); /* below 0: a failover */
    return number >> 32 != (uint32_t)names_load(sm_read(sm)).draw || mark_age_s > remembered_ms / 1000;
}
