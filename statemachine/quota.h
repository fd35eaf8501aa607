/* Quotas of namespaces, as the node sees them (admin/quota.c).
 *
 * Apply enforces them, so they are exact however many requests are in flight, and a new leader continues from
 * the same figures.  The leader makes the same check before it proposes, which keeps a flood of refused
 * requests out of the log.
 *
 * A refusal is 429 QUOTA_EXCEEDED with Retry-After, RESOURCE_EXHAUSTED over gRPC, or a failed begin in
 * Seata.
 *
 * Transactions that have begun may add branches, steps, locks and nested transactions within a margin as
 * large as storedBytes, and of at least 16 MiB.  With a quota of 1 GiB, new transactions are refused at 1
 * GiB and new branches at 2 GiB.  If the namespace already exceeded the quota when it was set, the margin
 * counts from that size.
 *
 * Stored bytes are the uncompressed rows plus 64 bytes for each, not the size on disk.  Events,
 * application nodes and shared clocks count for the default namespace, and its quotas apply to them
 * besides those of the request's namespace. */
#ifndef STATEMACHINE_QUOTA_H
#define STATEMACHINE_QUOTA_H

#include "statemachine/statemachine.h"

enum quota_kind { QUOTA_OPEN_TRANSACTIONS, QUOTA_STORED_BYTES, QUOTA_REQUESTS_PER_SECOND, QUOTA_KIND_NR };
const char *quota_kind_name(enum quota_kind kind); /* "openTransactions", ... */

/* Would the newest state refuse this command at `now_us`?  OK, or QUOTA_EXCEEDED with a message in `why`. */
int sm_check_quota(struct sm *sm, struct assent_bytes command, int64_t now_us, char *why, size_t why_size);
/* Could a command of this type create a transaction? */
bool sm_may_begin_transaction(struct assent_bytes command);
/* Would the command create a transaction that is not nested in another one? */
bool sm_begins_transaction(struct sm *sm, struct assent_bytes command);
/* The part of the state that is charged to the command's namespace, from 0 to SM_SHARE_ALL.  While that is
 * not known, it is SM_SHARE_ALL. */
#define SM_SHARE_ALL 1024u
uint64_t sm_measure_share(struct sm *sm, struct assent_bytes command);
/* Requests that this node has refused for a quota. */
uint64_t sm_count_quota_refusals(const struct sm *sm, enum quota_kind kind);
/* The elapsed time for the following queries.  Log time stands still in an idle cluster, and rates must not.
 */
void sm_set_query_time(struct sm *sm, int64_t now_us);

#endif /* STATEMACHINE_QUOTA_H */
