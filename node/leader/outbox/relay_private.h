/* What the files of the relay share. */
#ifndef NODE_LEADER_OUTBOX_RELAY_PRIVATE_H
#define NODE_LEADER_OUTBOX_RELAY_PRIVATE_H

#include "node/leader/outbox/relay.h"
#include "node/leader/reads/read_gate.h"
#include "node/leader/resources/resource_call.h"

#define RELAY_BATCH_ROWS 500u
/* Of each state.  A round adds a batch behind the last row, and the pass under way cannot delete it.  With
 * two batches or fewer on a page, each pass would leave more rows than it found. */
#define RELAY_SWEEP_ROWS (3 * RELAY_BATCH_ROWS)
/* A row above this is parked unread.  Two of them in base64 must fit ROWS_BYTES_MAX. */
#define RELAY_BATCH_BYTES (ASSENT_PAYLOAD_BYTES_MAX + 256u * 1024)

/* After a quota has refused a start, a sweep makes so many waiting ones ready, and each further sweep twice
 * as many. */
static constexpr uint32_t RELAY_RELEASED_MIN = 8;

#define RELAY_FOREIGN_ERROR                                                                                  \
    "another cluster, or a restored copy of this one, drains the table; `assentctl outbox claim` takes it"

#define RELAY_DROPPED_ERROR                                                                                  \
    "a table of the outbox was dropped, perhaps with messages that were not delivered; restore it, or let "  \
    "`assentctl outbox claim` create it again"

/* Why OUTBOX_RELEASE has failed.  It waits for no other lock than that of the table. */
static inline const char *relay_describe_release(const struct databases_answer *answer)
{
    return answer->outcome == SM_OUTCOME_ONGOING
               ? "an open transaction of a sender has used the table; try again when it has ended"
               : answer->error;
}

enum { RELAY_SWEPT_STATES = 3 };

/* Zeroed, it excludes no row. */
struct relay_floor {
    int64_t position;  /* no row below it is ready or has a stamp */
    int64_t settled;   /* no sender will commit a position up to this one */
    int64_t taken;     /* it is settled once `senders` have ended */
    char senders[512]; /* as from OUTBOX_SENDERS */
    uint32_t rows;     /* that were changed since that statement */
    uint64_t until_ms; /* loop time of the next read from the start */
    bool is_unavailable;
};

/* A table's part in relay_begin_scan(). */
struct relay_table_scan {
    bool is_wanted, is_running;
    bool had_changes, was_busy;
    uint64_t rounds; /* of the table, before the one that it waits for */
};

/* A table that this leader drains. */
struct relay_table {
    LIST_ENTRY(relay_table) link;
    struct relay *relay;
    struct outbox_table table;
    struct databases_request *request;
    uint32_t callbacks; /* that the log still owes; the table outlives them */
    bool stopped;
    bool found;   /* by search.c; it is not registered */
    bool running; /* a round is under way */
    bool claimed;
    bool claiming; /* `request` is a claim */
    bool idle;     /* this round has found nothing to do */
    bool more;     /* this round has left ready rows */
    bool woken;    /* rows may have come since this round began */
    bool marked;   /* rows may be submitted, waiting or held */
    bool counted;  /* the counts are 0, and no row was seen since */
    bool unmarks;  /* the next round comes at once, and only writes the changes */
    bool doubts;   /* a change rests on something that the state lacks */
    /* Loop times. */
    uint64_t due_ms, active_until_ms, sweep_ms, count_ms, reported_ms;
    uint32_t pause_ms, peek_rows;
    uint32_t fetch_rows, fetching;                             /* at most; in the present OUTBOX_FETCH */
    char first_xid[sizeof((struct outbox_change *)NULL)->xid]; /* of these */
    struct relay_floor floor;
    struct relay_table_scan scan;
    uint64_t rounds;                   /* that have begun */
    struct resource_call adoption;     /* of a found one */
    int64_t swept[RELAY_SWEPT_STATES]; /* the positions after which the sweep goes on */
    uint32_t quick_passes;             /* over the submitted rows, before the sweep slows down again */
    uint32_t released_max;             /* see RELAY_RELEASED_MIN */
    uint32_t outrun_rows;              /* on its last page, whose messages ended after `ended_us` */
    /* By sm_time_us(): when the changes were last written, and up to when the sweep counts messages as ended.
     * That stays while it goes on, so it deletes no row after it has kept an earlier one of the same key. */
    int64_t written_us, ended_us;
    struct read_wait confirmation;
    struct outbox_change *changes; /* to be written */
    uint32_t n_changes, changes_capacity;
    struct relay_batch *batch;
    uint64_t rows[OUTBOX_SUBMITTED], oldest_ms;
    bool has_counts;                /* these were read after the last failure of a statement */
    char error[OUTBOX_ERROR_BYTES]; /* of the last round */
};

/* A request of a client that waits for a database, or for `resume_ms`. */
struct relay_job {
    LIST_ENTRY(relay_job) link;
    struct databases_request *request;
    const char *claimed_resource; /* while `request` is a claim */
    uint64_t resume_ms;           /* loop time; 0: it does not wait for one */
    void (*resume)(struct relay_job *job);
    void (*cancel)(struct relay_job *job); /* the node closes; the job is unlisted and has no request */
};

/* ---- relay.c ---- */

/* Start and stop tables according to the state. */
void relay_reload(struct relay *relay);
/* NULL: this node does not drain it. */
struct relay_table *relay_find_table(const struct relay *relay, const struct sm_outbox *stored);
struct relay_table *relay_start_table(struct relay *relay, const struct sm_outbox *stored);
/* The table is not registered any more.  It may be freed. */
void relay_stop_table(struct relay_table *t);
/* A claim that is under way could reopen a table after its release.  True: there is one at the resource, and
 * `retry` will be called if the job is listed.  No claim begins during a removal. */
bool relay_defer_release(struct relay *relay, const char *resource, struct relay_job *job,
                         void (*retry)(struct relay_job *job));
/* One of `removals` has ended.  It may have retired tables of the resource that are still registered. */
void relay_end_removal(struct relay *relay, struct assent_bytes resource);
/* Rows have come: read them soon, and poll often for a while. */
void relay_wake(struct relay_table *t);
/* The round has ended.  `error` is NULL after a success. */
void relay_end_round(struct relay_table *t, const char *error);
/* A callback of the log has come.  False: the table is stopped, and may be freed. */
bool relay_take_callback(struct relay_table *t);
/* Arm the timer after `resume_ms` of a job was set. */
void relay_schedule(struct relay *relay);

/* ---- round.c ---- */

void round_start(struct relay_table *t);
/* Plan a change, which the next round writes.  The result is borrowed until the next one. */
struct outbox_change *round_add_change(struct relay_table *t, const char *xid, enum outbox_state from,
                                       enum outbox_state to);
/* Plan to park a ready row, as round_add_change() does. */
struct outbox_change *round_park(struct relay_table *t, const char *xid, const char *error);

/* ---- floor.c ---- */

/* Should OUTBOX_SENDERS precede the next OUTBOX_PEEK? */
bool floor_needs_senders(const struct relay_floor *floor);
void floor_take_senders(struct relay_floor *floor, const struct databases_answer *answer);
/* The position from which OUTBOX_PEEK is to read now. */
int64_t floor_begin_peek(struct relay_floor *floor, uint64_t now_ms);
void floor_take_peek(struct relay_floor *floor, const struct databases_answer *answer);

/* ---- search.c ---- */

/* Ends the search, and begins a new one if the relay leads a restored cluster. */
void search_restart(struct relay *relay);
void search_continue(struct relay *relay);
/* The round of a found table. */
void search_adopt_table(struct relay_table *t);

/* ---- batch.c ---- */

/* Submit the rows of OUTBOX_FETCH, plan their changes, and end the round. */
void batch_submit(struct relay_table *t, const struct databases_answer *rows);

#endif /* NODE_LEADER_OUTBOX_RELAY_PRIVATE_H */
