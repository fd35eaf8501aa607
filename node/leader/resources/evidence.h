/* What the registered databases know of a transaction's branches, for the operator who settles it.
 * It writes nothing but the tombstone of a message's sender.  Used by leader_call.c and decision_check.c.
 * The sender's transaction is the branch 00 of a message that a library of 0.5 has prepared. */
#ifndef NODE_EVIDENCE_H
#define NODE_EVIDENCE_H

#include "node/leader/resources/resource_call.h"
#include "statemachine/evidence.h"

/* `xid` is as stored, and borrowed until return.  `cb` fires exactly once, perhaps before return, with
 * {xid, status, suggestion, branches: [{branch, resource, registered, evidence, detail}], more}, or with
 * TXN_NOT_FOUND, NOT_LEADER, BUSY, NOMEM or SHUTDOWN. */
void evidence_collect(struct resource_call *call, struct node *node, struct assent_bytes xid,
                      resource_call_cb cb);

/* For all that one request reads; below what an HTTP request may take. */
#define EVIDENCE_TOTAL_MS 6000u

struct evidence_summary {
    uint32_t found; /* SM_FOUND_... */
    char detail[EVIDENCE_DETAIL_BYTES_MAX + 1];
};

/* The same for a decision: adds the subject's evidence to `summary`, which must outlive
 * `cb`.  What is not read by the loop time `until_ms` counts as unreadable. */
void evidence_summarize(struct resource_call *call, struct node *node, const struct sm_subject *subject,
                        uint64_t until_ms, struct evidence_summary *summary, resource_call_cb cb);

#endif /* NODE_EVIDENCE_H */
