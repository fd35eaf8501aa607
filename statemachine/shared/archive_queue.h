/* The archive's rows: its configuration and cursor, and the queue (statemachine/archive.h).  Private to
 * statemachine/.
 *
 *   META   "archive"               struct archive_state; absent: no archive is configured
 *   META   "archive_tail"          epoch and next record number; present with the row above
 *   AUDIT  ENTRY epoch number      struct archive_entry
 *   AUDIT  WRITE time              -> `written` after the report at that time (cursor.c)
 *
 * The epoch is the time at which the archive was enabled.  Entries of earlier epochs are discarded. */
#ifndef STATEMACHINE_ARCHIVE_QUEUE_H
#define STATEMACHINE_ARCHIVE_QUEUE_H

#include "common/codec/commands/admin.h"
#include "statemachine/archive.h"
#include "statemachine/shared/apply.h"

/* First bytes of keys in STORE_AUDIT, beside those of audit.c. */
enum { ARCHIVE_KEY_ENTRY = 16, ARCHIVE_KEY_WRITE = 17 };

/* Numbers are stored and never reused.  The backfill takes the kinds in this order. */
enum archive_kind { ARCHIVE_NONE = 0, ARCHIVE_AUDIT = 1, ARCHIVE_EVENT = 2, ARCHIVE_TXN = 3 };

struct archive_state {
    struct sm_archive shown; /* its texts point into `raw` or into the command */
    int64_t epoch_us;
    uint64_t epoch_position;
    enum archive_kind backfill;        /* the kind that is being queued; ARCHIVE_NONE: all is queued */
    struct assent_bytes backfill_from; /* the key at which it continues */
    uint64_t backfill_end;             /* `next` when it ended */
    uint8_t raw[256 + RESOURCE_NAME_BYTES_MAX + ARCHIVE_SCHEMA_BYTES_MAX + 2 * CALL_ERROR_BYTES_MAX +
                STORE_KEY_MAX];
};
/* False: no archive is configured.  Leaves `owner`, `stream` and `oldest_us` zero. */
bool archive_load_state(struct store_txn *store, struct archive_state *s);
/* The same with texts that are borrowed from the store. */
bool archive_borrow_state(struct store_txn *store, struct archive_state *s);
/* Does not store `next`, which only queuing changes. */
void archive_save_state(struct store_txn *store, const struct archive_state *s);
/* The value of `stream`. */
uint64_t archive_compute_stream(struct store_txn *store, const struct archive_state *s);
bool archive_uses_resource(struct store_txn *store, struct assent_bytes resource);
/* Begin an empty queue; `epoch_us` 0 removes the configuration instead. */
void archive_reset_queue(struct apply *a, int64_t epoch_us);

/* A transaction has an entry for each ARCHIVE_ENTRY_BRANCHES branches, so that a batch stays small.  The last
 * entry includes the transaction itself. */
#define ARCHIVE_ENTRY_BRANCHES 8u

struct archive_entry {
    enum archive_kind kind;
    int64_t queued_us;
    uint64_t position;   /* of the command that queued it */
    int64_t finished_us; /* of a transaction: which of its ends is meant */
    uint32_t ordinal;    /* of a transaction: the first branch */
    struct store_key id; /* xid as stored; id of an event; key of an audit row */
};
/* Of the present epoch.  False: there is none. */
bool archive_load_entry(struct store_txn *store, const struct archive_state *s, uint64_t number,
                        struct archive_entry *e);
/* The first entry of the epoch `from_us` or of a later one.  False: there is none. */
bool archive_load_first_entry(struct store_txn *store, int64_t from_us, int64_t *epoch_us, uint64_t *number,
                              struct archive_entry *e);
void archive_remove_entry(struct store_txn *store, int64_t epoch_us, uint64_t number);
/* `branches`, here and below, is the result of txn_count_archived_branches(). */
bool archive_is_last_entry(const struct archive_entry *e, uint32_t branches);

/* These do nothing without an archive. */
void archive_queue_row(struct apply *a, enum archive_kind kind, struct assent_bytes id);
void archive_queue_txn(struct apply *a, struct assent_bytes xid, int64_t finished_us, uint32_t branches);

/* Must what was queued at this time, or by the command at this position, stay in the state? */
bool archive_needs_time(struct store_txn *store, int64_t time_us);
bool archive_needs_position(struct store_txn *store, uint64_t position);

/* Have the timer remove the settled entries, and shrink their transactions. */
void archive_start_release(struct apply *a);

/* ---- what the owners of the rows provide ---- */

/* Write a row to a->out as its query shows it, and fill in `ns`, `created_us` and `ordinal`.  False: it is
 * gone. */
bool audit_write_record(struct apply *a, struct assent_bytes id, struct sm_record *record);
bool timestamp_write_record(struct apply *a, struct assent_bytes id, struct sm_record *record);
/* The id of the row with this key and value, if a command up to `position` wrote it; else empty. */
struct assent_bytes audit_find_record(struct assent_bytes key, uint64_t position);
struct assent_bytes timestamp_find_record(struct assent_bytes key, struct assent_bytes value,
                                          uint64_t position);

#endif /* STATEMACHINE_ARCHIVE_QUEUE_H */
