/* The names of the statuses. */
#include "statemachine/shared/txn_status.h"

#include <assert.h>

static const char *const status_names[TXN_STATUS_NR] = {
    [TXN_ACTIVE] = "ACTIVE",       [TXN_PREPARING] = "PREPARING",       [TXN_COMMITTING] = "COMMITTING",
    [TXN_COMMITTED] = "COMMITTED", [TXN_ROLLING_BACK] = "ROLLING_BACK", [TXN_ROLLED_BACK] = "ROLLED_BACK",
    [TXN_SUSPENDED] = "SUSPENDED", [TXN_RUNNING] = "RUNNING",           [TXN_STOPPED] = "STOPPED",
};

const char *txn_status_name(enum txn_status status)
{
    assert(status > 0 && status < TXN_STATUS_NR);
    return status_names[status];
}
