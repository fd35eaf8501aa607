/* Who still names a registered database. */
#include <stdio.h>

#include "statemachine/transactions/database.h"
#include "statemachine/transactions/message/outbox.h"
#include "statemachine/transactions/txn_index.h"

/* Transactions and branches that are looked at, because a command may only take a moment: 10 ms. */
#define LOOKS_MAX 10000

struct look {
    struct assent_bytes resource;
    uint32_t left;
    char *who;
    size_t size;
};

static bool txn_uses(void *data, struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct look *l = data;
    struct branch_plan plan;
    struct assent_bytes name = scoped_name(xid, NULL);
    l->left--;
    for (uint32_t i = 0; i < t->branches && l->left > 0; i++, l->left--)
        if (branch_plan_load_head(store, xid, i, &plan) &&
            bytes_equal(database_of(plan.url[SM_OP_CONFIRM]), l->resource)) {
            snprintf(l->who, l->size, "the transaction %.*s", (int)name.size, (const char *)name.base);
            return true;
        }
    if (l->left == 0)
        snprintf(l->who, l->size, "perhaps one of very many open transactions");
    return l->left == 0;
}

bool database_used(struct store_txn *store, struct assent_bytes resource, char *who, size_t size)
{
    struct assent_bytes type;
    if (business_uses(store, resource, &type)) {
        snprintf(who, size, "the business type %.*s", (int)type.size, (const char *)type.base);
        return true;
    }
    return database_has_branches(store, resource, who, size);
}

bool database_has_branches(struct store_txn *store, struct assent_bytes resource, char *who, size_t size)
{
    struct look l = {resource, LOOKS_MAX, who, size};
    return outbox_uses_resource(store, resource, who, size) ||
           txn_unfinished_find(store, TXN_MODE_XA, txn_uses, &l) ||
           txn_unfinished_find(store, TXN_MODE_AT, txn_uses, &l) ||
           txn_unfinished_find(store, TXN_MODE_TCC, txn_uses, &l);
}
