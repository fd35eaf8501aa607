/* The statements on an outbox table; spec/outbox-table.md describes its columns and states.
 *
 * Each request is one round trip, so a leader that is paused holds no lock.  Reads take no locks.  On MariaDB
 * and MySQL the leader changes rows by single primary keys, because a range waits for open senders. */
#ifndef NODE_DATABASES_OUTBOX_TABLE_H
#define NODE_DATABASES_OUTBOX_TABLE_H

#include "node/databases/databases.h"
#include "statemachine/outbox.h"

/* The URL of a row that a library's stamp leaves in place of one that a savepoint has rolled back.  If its
 * key is the xid of an earlier row, it gives that row its position: the sender could not update it. */
#define OUTBOX_VOID_URL "void:"
/* The row starts a saga, whose fields are its payload. */
#define OUTBOX_SAGA_URL "saga:"
/* Begins the URLs of the rows that start, signal and cancel a process.  With its id, it is their key. */
#define OUTBOX_PROCESS_PREFIX "process:"
#define OUTBOX_START_URL      OUTBOX_PROCESS_PREFIX "start"

struct outbox_table {
    struct sm_outbox stored;
    char name[48];
    char mark[SM_OUTBOX_MARK_BYTES + 1]; /* for OUTBOX_MARK_AND_FETCH */
};

void outbox_table_init(struct outbox_table *table, const struct sm_outbox *stored);

/* Each with its arguments, and the columns of its rows. */
enum outbox_statement {
    OUTBOX_CREATE, /* unless the tables exist */
    /* Fails without the tables.  A row if the cluster may not drain the table: 1 if a restored copy does. */
    OUTBOX_PROBE,
    /* location or NULL, "true" or "false" to force it -> 1 if the cluster owns it now, the name in SQL.  A
     * retired table accepts rows again, and the table is repaired (outbox_schema.h). */
    OUTBOX_CLAIM,
    OUTBOX_RELEASE, /* retires it if it is empty, so that it refuses rows -> a row if it is not */
    OUTBOX_SEARCH,  /* -> namespace, resource; the tables that this cluster drained before its last restore */
    OUTBOX_FOREIGN, /* limit -> xid; the rows that another owner has submitted */
    /* limit, first position, a position that was taken -> xid, bytes, 1 if an earlier row holds its key,
     * position, 1 if it starts a saga or process and has no mark, the position that a void row gives it; the
     * first ready rows.  A last row without bytes means that more are still unsorted. */
    OUTBOX_PEEK,
    /* earlier senders -> the last position that was taken, the senders that may not have committed one up to
     * there, "t" if an earlier one may be among them.  The position is NULL if it cannot be read. */
    OUTBOX_SENDERS,
    /* xids -> enum outbox_column; no rows without ownership, or if the first is gone.  It writes to that one,
     * so when it has ended, all that was visible before it is durable and replicated. */
    OUTBOX_FETCH,
    /* The same, but first it gives the table's `mark` to those that need one. */
    OUTBOX_MARK_AND_FETCH,
    /* three positions, limit -> enum outbox_sweep_column; submitted, waiting and held rows after these */
    OUTBOX_SWEEP,
    OUTBOX_COUNT, /* -> the number of ready, held, parked and waiting rows, the age of the oldest in ms */
    /* xid -> state and error, empty without a row; no rows without ownership; ONGOING while it is locked */
    OUTBOX_LOOKUP,
    OUTBOX_FIND_ROW, /* the same for a row that has committed, so it ignores locks */
    /* key -> as OUTBOX_FIND_ROW, for the first row that would start that process and is not submitted */
    OUTBOX_FIND_START,
    OUTBOX_LIST, /* position, limit -> enum outbox_list_column; parked and waiting rows after it */
    /* These return the number of parked rows that they have changed.  The sweep releases those. */
    OUTBOX_RETRY_ALL,
    OUTBOX_CORRECT, /* xid, then url, key, payload, headers, options, step options, parent; NULL: it stays */
    OUTBOX_SKIP,    /* xid; it also takes a row that waits for its process */
    OUTBOX_EMPTY,   /* deletes all rows, if the cluster may drain the table */
    OUTBOX_STATEMENT_NR
};

enum outbox_column {
    OUTBOX_XID,
    OUTBOX_URL,
    OUTBOX_KEY,
    OUTBOX_PAYLOAD,
    OUTBOX_PAYLOAD_BASE64,
    OUTBOX_HEADERS,
    OUTBOX_OPTIONS,
    OUTBOX_STEP_OPTIONS,
    OUTBOX_PARENT,
    OUTBOX_PARENT_BRANCH,
    OUTBOX_PAYLOAD_SIZE, /* of payload_bytes */
    OUTBOX_AGE_MS,
    OUTBOX_CREATED_US,
    OUTBOX_MARK /* the column `owner` */
};
/* DETAIL is the owner of a submitted row, the parent of a waiting one, and 1 if a held one must stay.
 * PROCESS is the id of the row's process, if it has one. */
enum outbox_sweep_column {
    SWEEP_STATE,
    SWEEP_XID,
    SWEEP_POSITION,
    SWEEP_DETAIL,
    SWEEP_PARENT_BRANCH,
    SWEEP_PROCESS,
    SWEEP_IS_START,   /* of a saga or a process */
    SWEEP_LACKS_START /* it has waited for an hour, and the table has no start of its process */
};
enum outbox_list_column {
    LISTED_XID,
    LISTED_POSITION,
    LISTED_STATE,
    LISTED_URL,
    LISTED_KEY,
    LISTED_PARENT,
    LISTED_ERROR,
    LISTED_AGE_MS,
    LISTED_HELD
};

/* As databases_run(), but only in the database with the table's identity.  An argument whose base is NULL is
 * SQL's NULL.  A failure sets `no_table` if a table is missing. */
struct databases_request *outbox_table_run(struct databases *db, const struct outbox_table *table,
                                           enum outbox_statement statement, const struct assent_bytes *args,
                                           uint32_t n, databases_cb cb, void *data);

/* OUTBOX_FIND_ROW for the table of `stored`. */
struct databases_request *outbox_table_find_row(struct databases *db, const struct sm_outbox *stored,
                                                struct assent_bytes xid, databases_cb cb, void *data);

/* The states of a row, and its removal. */
enum outbox_state {
    OUTBOX_READY,
    OUTBOX_HELD,
    OUTBOX_PARKED,
    OUTBOX_WAITING,
    OUTBOX_SUBMITTED,
    OUTBOX_DELETED,
    OUTBOX_STATE_NR
};
const char *outbox_state_name(enum outbox_state state);

#define OUTBOX_ERROR_BYTES 320

struct outbox_change {
    char xid[4 * ASSENT_XID_BYTES_MAX + 1]; /* the column counts characters */
    enum outbox_state from, to;             /* a row in another state than `from` stays as it is */
    char error[OUTBOX_ERROR_BYTES];         /* of PARKED */
    bool removes_mark;                      /* the row has not started its saga */
    int64_t position;                       /* on MariaDB and MySQL; 0: it stays */
};

/* Make the changes in one transaction. */
struct databases_request *outbox_table_change(struct databases *db, const struct outbox_table *table,
                                              const struct outbox_change *changes, uint32_t n,
                                              databases_cb cb, void *data);

/* A cell of a successful response; empty if it is NULL or missing. */
static inline const char *outbox_get_text(const struct databases_answer *answer, uint32_t row,
                                          uint32_t column)
{
    const bool exists = row < answer->rows && column < answer->columns;
    const uint8_t *base = exists ? answer->cells[row * answer->columns + column].base : NULL;
    return base != NULL ? (const char *)base : "";
}

#endif /* NODE_DATABASES_OUTBOX_TABLE_H */
