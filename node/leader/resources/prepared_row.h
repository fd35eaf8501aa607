/* A row of databases_scan(), read: whose branch it is, and what is to become of it. */
#ifndef NODE_PREPARED_ROW_H
#define NODE_PREPARED_ROW_H

#include <stdbool.h>
#include <stdint.h>

#include "common/codec/commands/all.h"
#include "common/codec/prepared.h"
#include "node/databases/databases.h"
#include "statemachine/statemachine.h"

struct node;

struct prepared_row {
    struct assent_bytes name, owner, database; /* borrowed from the answer */
    bool aged;                                 /* `age_ms` is known */
    uint64_t age_ms;
    bool ours;  /* a name of this cluster; else nothing below is set */
    bool seata; /* rows that a Java service holds; its name is "seata:XID:BRANCH" */
    struct prepared_branch branch;
    uint32_t xid_size;
    uint8_t xid[STORED_XID_BYTES_MAX]; /* as stored, with its namespace */
    enum sm_fate fate;
    const char *status; /* of the transaction, static; empty: there is none */
};

/* Row `i` of an answer.  The node's state must be at hand (node_sm_enter()). */
void prepared_row_read(struct prepared_row *row, struct node *node, const struct databases_answer *answer,
                       uint32_t i);
/* Look again what is to become of it; the state may have moved on. */
void prepared_row_judge(struct prepared_row *row, struct node *node);

static inline struct assent_bytes prepared_row_xid(const struct prepared_row *row)
{
    return (struct assent_bytes){row->xid, row->xid_size};
}
static inline struct assent_bytes prepared_row_branch(const struct prepared_row *row)
{
    return (struct assent_bytes){(const uint8_t *)row->branch.branch, row->branch.branch_size};
}

#endif /* NODE_PREPARED_ROW_H */
