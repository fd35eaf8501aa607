/* What the files of the reader share.  reader.c schedules the reads; read_txn.c, read_page.c and read_other.c
 * give the statement and the result of each query. */
#ifndef NODE_ARCHIVE_READER_PRIVATE_H
#define NODE_ARCHIVE_READER_PRIVATE_H

#include "common/codec/bytes.h"
#include "common/codec/commands/all.h"
#include "node/archive/reader.h"
#include "node/databases/databases.h"
#include "statemachine/lookup.h"

/* Every statement has the placeholders $1 (owner), $2 (stream) and $3 (namespace), and the columns of struct
 * archive_row.  Its first row is this one, which describes the archive in the same snapshot: the first record
 * that it lacks, why it must not be read, and the number of lost records. */
#define READ_STATE_ROW                                                                                       \
    "select coalesce((select position from streams where stream = $2::bigint), 0), 0::bigint, "              \
    "(select case when owner <> $1::bigint then 'the schema holds the archive of another cluster' "          \
    "when version > 1 then 'the schema needs a newer assent' end from meta), "                               \
    "(select coalesce(sum(end_record - first_record), 0)::text from gaps), $3::text is null union all "

struct archive_row {
    struct sm_row_place at;
    struct assent_bytes xid;
    struct assent_bytes document; /* empty: the row only marks a place */
    bool last;                    /* the statement stopped here, at a limit of its own */
};

struct read_kind {
    /* Add the arguments from $4 on, and return the statement. */
    const char *(*prepare)(struct archive_read *read);
    /* When the rows have arrived: on the loop, inside the state machine.  May be NULL. */
    void (*consult_state)(struct archive_read *read, struct sm *sm);
    /* Write the data of the result to `out`, perhaps on the worker.  Returns OK; NOT_FOUND if the
     * local result stands; CORRUPT for a row that is not a record.  The last two discard what was
     * written. */
    int (*write)(struct archive_read *read, struct codec_writer *out);
};
extern const struct read_kind read_txn, read_txn_status, read_txn_tree, read_txn_list, read_audit,
    read_events, read_event_comparison, read_keys;

struct archive_read {
    struct worker_job job;
    const struct read_kind *kind;
    struct command query;
    struct assent_bytes query_bytes;
    enum role role;
    struct result local; /* of the state machine */
    struct sm_lookup lookup;
    struct archive_row *rows;
    uint32_t n_rows;
    bool truncated;                  /* further rows exceeded the size of a response */
    uint64_t missing;                /* records that the archive has lost */
    uint64_t undone;                 /* audit rows that restores of the cluster have undone */
    char losses[SM_LOSSES_MAX * 48]; /* an argument of the audit log's statement */

    /* private to reader.c and read_record.c */
    struct archive_reader *reader;
    TAILQ_ENTRY(archive_read) link;
    struct archive_reads *list; /* NULL: in none */
    archive_read_cb cb;         /* NULL: cancelled */
    void *data;
    struct databases_request *request;
    uint64_t deadline_ms, settled;
    bool written; /* the leader has reported a write, so the tables exist */
    struct assent_bytes resource, schema;
    struct assent_bytes args[DATABASES_QUERY_ARGS_MAX];
    char numbers[DATABASES_QUERY_ARGS_MAX][24];
    uint32_t n_args;
    struct codec_writer copies, cells, record, result;
    struct codec_arena query_arena, local_arena, record_arena;
};

/* ---- read_record.c ---- */

/* Add an argument of the statement.  A text is borrowed from the read; an empty one is NULL. */
void read_add_text(struct archive_read *read, struct assent_bytes text);
void read_add_number(struct archive_read *read, int64_t number);

/* The record of a row, valid until the next call.  NULL: the document is not a map. */
const struct codec_node *read_parse_record(struct archive_read *read, const struct archive_row *row);

/* Which members of a record a result shows, and in which order: jsonb does not keep it. */
struct record_shape {
    const char *names;   /* separated by spaces */
    const char *omitted; /* all other members follow, except these; NULL: no other member does */
    size_t text_max;     /* `reason` and `lastError` are cut at so many bytes; 0: not at all */
};
/* Write a map with the members of `shape`.  The caller adds `more` pairs. */
void record_write(struct codec_writer *out, const struct codec_node *record, const struct record_shape *shape,
                  uint32_t more);
/* A member; empty or 0 if it is absent or of another kind. */
struct assent_bytes record_get_text(const struct codec_node *record, const char *name);
uint64_t record_get_uint(const struct codec_node *record, const char *name);

#define LISTED_TEXT_BYTES_MAX 1024 /* as in the state machine's listings */
#define TXN_HEAD_NAMES                                                                                       \
    "xid status stands outcome mode businessType businessKey owner reason branchCount pendingCount "         \
    "timeoutMs retryBaseMs retryCapMs retryFactor retryJitter createdUs deadlineUs decidedUs finishedUs "    \
    "token failures lastError sagaSteps process call"
/* A listing leaves these members in the database. */
#define TXN_HEAD_SQL "(details - '{timeline,customData,steps,data,result}'::text[])::text"

#endif /* NODE_ARCHIVE_READER_PRIVATE_H */
