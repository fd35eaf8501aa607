/* The replicated part of the archive, as the leader's writer and the readers see it.
 *
 * While an archive is configured, each finished transaction, timestamp event and audit row joins a queue
 * in the state and gets a record number.
 *
 *     0 ........... settled ............ written ............ next
 *       has left the      committed in the       backlog
 *       queue             archive, still queued
 *
 * The leader writes a batch that begins at `written`, and reports it with COMMAND_ARCHIVE_ADVANCE.  A record
 * is settled when a report at least `keep_ms` later shows that the archive still has it.  Only then does a
 * transaction shrink to its outcome row, and only then may retention remove anything.  So what the archive
 * loses in a failover can be written again. */
#ifndef STATEMACHINE_ARCHIVE_H
#define STATEMACHINE_ARCHIVE_H

#include "statemachine/statemachine.h"

/* The texts are borrowed until the next sm_apply(). */
struct sm_archive {
    struct assent_bytes resource, schema;
    struct assent_bytes error;           /* of the last attempt to write; empty: it succeeded */
    struct assent_bytes retention_error; /* of the last attempt to drop expired weeks */
    uint64_t retention_days;             /* 0: forever */
    uint64_t keep_ms;
    uint64_t owner; /* names the cluster; a restore keeps it */
    /* Record numbers count within a stream, which is above 0 and below 2^63.  A restore begins another stream
     * with the same numbers; enabling the archive begins one at 0. */
    uint64_t stream;
    uint64_t previous_stream; /* in which `written` was reached; 0: nothing was reported yet */
    uint64_t settled, written, next;
    uint64_t missing;  /* records that the archive has lost */
    int64_t oldest_us; /* elapsed time at which record `written` was queued; 0: there is no backlog */
    bool backfilling;  /* what existed before the archive is not all queued yet */
};
/* False: no archive is configured. */
bool sm_archive_load(struct sm *sm, struct sm_archive *out);

enum sm_record_kind {
    SM_RECORD_TRANSACTION,
    SM_RECORD_BRANCH,
    SM_RECORD_EVENT,
    SM_RECORD_AUDIT,
    SM_RECORD_NR
};

/* One row for the archive; borrowed until the callback returns.  A record number can have no row, if its
 * transaction has moved on since, or several: branches, then perhaps their transaction.  The map of a
 * transaction that has shrunk holds only what can still change: `outcome` and, with one, `lastError`. */
struct sm_record {
    enum sm_record_kind kind;
    uint64_t number;
    struct assent_bytes ns;  /* empty for an event */
    struct assent_bytes xid; /* of a transaction or branch, without the namespace */
    int64_t created_us;      /* wall time; a branch has that of its transaction */
    int64_t finished_us;     /* wall time of the transaction's end; otherwise `created_us` */
    int64_t place_us;        /* of a transaction: the time by which listings are ordered */
    uint32_t ordinal;        /* of a branch; of an audit row, its number within its position */
    struct assent_bytes map; /* encoded as the queries show it; a transaction lists no branches */
};
typedef void (*sm_record_cb)(void *data, const struct sm_record *record);
/* Give the records from `written` on to `cb`, until their maps exceed `bytes_max` or the queue ends.  Returns
 * the number after the last one.  `cb` must not call the state machine. */
uint64_t sm_archive_read(struct sm *sm, size_t bytes_max, sm_record_cb cb, void *data);

#endif /* STATEMACHINE_ARCHIVE_H */
