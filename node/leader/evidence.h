/* What the registered databases know of a transaction's branches, for the operator who settles it.
 * Reads only.  Used by leader_call.c. */
#ifndef NODE_EVIDENCE_H
#define NODE_EVIDENCE_H

#include "node/leader/resource_call.h"

/* `xid` is as stored, and borrowed until return.  `cb` fires exactly once, perhaps before return, with
 * {xid, status, suggestion, branches: [{branch, resource, registered, evidence, detail}], more}, or with
 * TXN_NOT_FOUND, NOT_LEADER, BUSY, NOMEM or SHUTDOWN. */
void evidence_collect(struct resource_call *call, struct node *node, struct assent_bytes xid,
                      resource_call_cb cb);

#endif /* NODE_EVIDENCE_H */
