/* Seata's resource managers that are connected to this node: asking one of them to end its branch.
 *
 * A resource manager says with its registration which resources it serves.  Any that fits may end a branch,
 * the best one is asked:
 *   1. the connection that registered the branch
 *   2. one of the same application and machine
 *   3. one of the same application
 *   4. for AT alone: any that serves the resource */
#ifndef NODE_SEATA_MANAGERS_H
#define NODE_SEATA_MANAGERS_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"

struct managers_call;
struct node;

struct manager_branch {
    struct assent_bytes xid, application, resource, data; /* data: the application's, byte for byte */
    struct assent_bytes client; /* "ip:port" of the connection that registered the branch; empty: not known */
    int64_t branch;
    uint8_t type; /* enum seata_branch_type */
    bool commit;  /* else roll back */
    bool near;    /* ask 1 and 2 alone: what one process prepared, another one may not know */
    uint32_t timeout_ms;
};

/* ASSENT_OK: it answered `branch_status` (enum seata_branch_status).  UNREACHABLE: the connection has
 * gone; TIMEOUT; SHUTDOWN.  Then nobody knows what it did.  `error` is a sentence or NULL, borrowed until
 * return. */
typedef void (*managers_cb)(void *data, int status, uint8_t branch_status, const char *error);

/* Ask one that is connected to this node.  Copies `b`.  NULL: there is none, and `cb` is never called; else
 * it is called once, later, unless the call is dropped before. */
struct managers_call *managers_call(struct node *node, const struct manager_branch *b, managers_cb cb,
                                    void *data);
/* Nobody wants the answer any more. */
void managers_drop(struct managers_call *call);

/* A resource manager has answered the call with that id, here or at another node.  False: no call of this
 * node waits for it. */
bool managers_take(struct node *node, int32_t id, uint8_t branch_status, const char *error);
/* The ids of a node's calls hold this much of its own id. */
uint32_t managers_number(uint64_t node_id);

#endif /* NODE_SEATA_MANAGERS_H */
