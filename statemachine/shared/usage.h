/* How much of the state each namespace holds.  Private to statemachine/.
 *
 * Rows that a namespace can accumulate are written with usage_put() and usage_del(), which charge the change
 * in size to the row's owner.  The owner and the charge follow from the row alone, so rows from before
 * LEVEL_USAGE are counted by a timer, in the order of their keys.  A write behind the timer's cursor is
 * charged at once; one ahead of it is left to the timer.  Events, application nodes and shared clocks are
 * charged to the default one.
 *
 *   META "usage"            -> table and key at which counting continues; absent below LEVEL_USAGE
 *   META "usage/" ns        -> struct usage; absent: it holds nothing
 *   META "logins/" identity -> the same, of which only `sessions` is used */
#ifndef STATEMACHINE_USAGE_H
#define STATEMACHINE_USAGE_H

#include "statemachine/shared/apply.h"

#define USAGE_PREFIX "usage/"
/* Begins a session's stored reply that names its namespace; msgpack never uses this byte.  The size of the
 * namespace and its name follow. */
#define USAGE_REPLY_MARK 0xc1

enum usage_kind { USAGE_BYTES, USAGE_BUSINESS_TYPES, USAGE_STATISTICS, USAGE_SESSIONS, USAGE_KIND_NR };

struct usage {
    uint64_t held[USAGE_KIND_NR];
    uint64_t second;                    /* of log time */
    uint64_t requests, requests_before; /* accepted in that second, and in the one before it */
};

/* The changes of the command that is being applied, and what is cached of the rows above. */
struct usage_ledger {
    bool enabled;
    uint8_t next_table; /* with `next_key`, the first row that is not counted; UINT8_MAX: all are */
    struct store_key next_key;
    uint64_t total_bytes; /* of all namespaces */
    struct usage_change *changes;
    uint32_t n, capacity;
};

void usage_load(struct usage_ledger *ledger, struct store_txn *txn);
void usage_close(struct usage_ledger *ledger);
/* Around each command and the timers before it.  usage_end() stores the changes, and starts counting once the
 * cluster has reached LEVEL_USAGE. */
void usage_begin(struct usage_ledger *ledger);
void usage_end(struct apply *a);

/* As store_put() and store_del(). */
void usage_put(struct store_txn *txn, enum store_table table, struct assent_bytes key,
               struct assent_bytes value);
/* The same for a key that cannot exist, which saves the lookup. */
void usage_insert(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                  struct assent_bytes value);
bool usage_del(struct store_txn *txn, enum store_table table, struct assent_bytes key);
void usage_count_request(struct assent_bytes ns);

/* As of the previous command, with the requests of the second of `now_us`. */
struct usage usage_get(struct store_txn *txn, struct assent_bytes ns, int64_t now_us);
/* False: old rows are not all counted, so the figures are lower bounds. */
bool usage_is_complete(struct store_txn *txn);
/* May `owner` add to a table of `used` rows (common/share.h)?  The owner of sessions is an identity. */
bool usage_admits(struct store_txn *txn, enum usage_kind kind, struct assent_bytes owner, uint64_t limit,
                  uint64_t used);

#endif /* STATEMACHINE_USAGE_H */
