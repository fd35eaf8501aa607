/* What is to become of a branch that is found prepared in a database (statemachine.h). */
#include <stdio.h>

#include "statemachine/names.h"
#include "statemachine/sm.h"
#include "statemachine/transactions/branch.h"

/* Would the state know the transaction, had there been a decision?  In a cluster that was restored or
 * recovered it does if this cluster has made the xid itself. */
static bool is_remembered(struct store_txn *read, struct assent_bytes xid)
{
    const struct names n = names_load(read);
    struct assent_bytes own = scoped_name(xid, NULL);
    char draw[17];
    snprintf(draw, sizeof(draw), "%016llx", (unsigned long long)n.draw);
    return !names_lost(read) || (own.size == 32 && memcmp(own.base, draw, 16) == 0);
}

static enum sm_fate fate_of(struct store_txn *read, struct assent_bytes xid, struct assent_bytes branch,
                            const struct txn *t)
{
    uint32_t ordinal;
    if (t->status == TXN_ROLLED_BACK)
        return SM_FATE_ROLLBACK;
    if (t->status != TXN_COMMITTED)
        return SM_FATE_OPEN;
    return branch_find(read, xid, branch, &ordinal) ? SM_FATE_COMMIT : SM_FATE_ROLLBACK;
}

enum sm_fate sm_fate(struct sm *sm, struct assent_bytes xid, struct assent_bytes branch, const char **status)
{
    struct store_txn *read = sm_read(sm);
    struct txn t;
    *status = "";
    if (!txn_load(read, xid, &t))
        return is_remembered(read, xid) ? SM_FATE_UNKNOWN : SM_FATE_LOST;
    *status = txn_status_name(t.status);
    return fate_of(read, xid, branch, &t);
}
