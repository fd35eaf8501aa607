/* Branches: the participants of a transaction, steps of a saga or workflow, deliveries of a
 * message.  Private to statemachine/.  How they move is drawn in branch.c.
 *
 *   BRANCHES  xid 0 PLAN ordinal       what to call, written once at registration
 *   BRANCHES  xid 0 PROGRESS ordinal   attempts, outcome and history; absent until the first report
 *   BRANCHES  xid 0 NAME name          -> ordinal
 *   BRANCHES  xid 0 NAME note name     -> a number: enum branch_note
 *   BRANCHES  xid 0 EDGES ordinal      of a concurrent saga: steps before it, steps after it
 *   BRANCHES  xid 0 RESULT ordinal     the response to its action or try (result.h)
 *
 * Ordinals keep the order of registration, which a saga's actions and compensations walk.  A
 * decision writes the head and one row of work per branch that has something to call, and no
 * branch rows: until the first report a branch's status follows from the transaction's. */
#ifndef STATEMACHINE_BRANCH_H
#define STATEMACHINE_BRANCH_H

#include "common/codec/commands/reported_work.h"
#include "statemachine/transactions/txn.h"
#include "statemachine/try_options.h"

/* Numbers are stored and never reused. */
enum branch_status {
    BRANCH_REGISTERED = 1,
    BRANCH_CONFIRMING = 2,
    BRANCH_CONFIRMED = 3,
    BRANCH_CANCELLING = 4,
    BRANCH_CANCELLED = 5,
    BRANCH_EXECUTING = 6, /* its action is due or under way: it may have happened */
    BRANCH_EXECUTED = 7,
    BRANCH_FAILED = 8, /* its action was refused for good */
    BRANCH_COMPENSATING = 9,
    BRANCH_COMPENSATED = 10,
    BRANCH_ACCEPTED = 11, /* the participant said 202: its acknowledgement is waited for */
    BRANCH_TRYING = 12,
    BRANCH_TRIED = 13,
    BRANCH_RECORDED = 14, /* a step of a workflow: the application did it */
    BRANCH_STATUS_NR
};
const char *branch_status_name(enum branch_status status);

/* Rows of a branch; numbers are stored and never reused. */
enum {
    BRANCH_KEY_PLAN = 1,
    BRANCH_KEY_PROGRESS = 2,
    BRANCH_KEY_NAME = 3,
    BRANCH_KEY_EDGES = 4,
    BRANCH_KEY_RESULT = 5,
    BRANCH_KEY_PROCESS = 6, /* process/rows.h */
    BRANCH_KEY_NR
};
/* The positions of `registered_us` and `finished_us` in the first two. */
enum { BRANCH_PLAN_TIME_AT = 1, BRANCH_PROGRESS_TIME_AT = 14 };
/* The position of the time that follows `finished_us` in a row of progress; 0: it has none. */
size_t branch_find_history_time(struct assent_bytes row);
void branch_key(struct store_key *k, struct assent_bytes xid, uint8_t kind, uint32_t ordinal);

/* ---- what to call: branch_plan.c ---- */

/* The plan of a branch; borrows from the command or the store. */
struct branch_plan {
    size_t row_size; /* of a loaded one, uncompressed */
    int64_t registered_us;
    struct assent_bytes name, payload;
    struct sm_content content;
    struct assent_bytes headers;         /* as stored: walk with sm_work_header() */
    const struct codec_node *header_map; /* as in the command */
    enum sm_op forward;                  /* SM_OP_CONFIRM or SM_OP_ACTION; the way back is the next number */
    struct assent_bytes url[SM_OP_NR];   /* by operation; empty: nothing to call */
    uint32_t timeout_ms;
    enum sm_protocol protocol;
    bool protocol_given;
    bool of_message;                /* from a command: it may go to a broker */
    bool business_data;             /* at a database: the payload is the businessData of an execution */
    struct retry_policy retry;      /* base 0: the transaction's */
    uint32_t retry_given;           /* from a command: the values it names, as retry_given() has them */
    uint64_t acknowledge_ms;        /* 202 waits for an acknowledgement so long; 0: 202 is ONGOING */
    uint8_t format;                 /* private: of a loaded one */
    struct assent_bytes statements; /* as stored: walk with sm_work_statement() */
    const struct codec_node *statement_list; /* as in the command */
    struct sm_try_options try_options;
    char database_url[sizeof("xa://") + RESOURCE_NAME_BYTES_MAX]; /* private: database.h */

    bool is_step;                          /* these three: step.h; the first two belong to the head */
    struct assent_bytes step, signing_key; /* the latter may be encrypted */

    bool keep_result;                     /* these three: result.h */
    struct assent_bytes sources;          /* useResults as stored */
    const struct codec_node *source_list; /* as in the command */
};
/* The fields of enum branch_option, which begin at `at` of `args`. */
int branch_options_parse(struct apply *a, const struct codec_node *args, uint32_t at, struct branch_plan *p);
void branch_plan_decode(struct assent_bytes row, struct branch_plan *p);
bool branch_plan_load(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                      struct branch_plan *p);
/* Of a row larger than `bytes_max`, load only the head, without decompressing the payload: `row_size`,
 * `registered_us`, `timeout_ms`, `name`, `forward`, `url` and `step`.  That is enough for
 * branch_progress_load(). */
bool branch_plan_load_if_small(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                               size_t bytes_max, struct branch_plan *p);
static inline bool branch_plan_load_head(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                                         struct branch_plan *p)
{
    return branch_plan_load_if_small(store, xid, ordinal, 0, p);
}
/* The head, and of a saga's step also `acknowledge_ms` and `keep_result`.  Only a step that was stored below
 * LEVEL_WAITS_IN_HEADS is decompressed for them. */
bool branch_plan_load_wait(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                           struct branch_plan *p);
/* Is `op` one of its operations: its two, and the try when there is one? */
bool branch_has(const struct branch_plan *p, int op);
/* Take a branch of a transaction of `mode` from a command (`args`: the fields of TXN_BRANCH, the
 * first `skip` of them left out) and check what needs no state.  `p` stays where it is until it
 * is written. */
int branch_parse(struct apply *a, const struct codec_node *args, uint32_t skip, enum txn_mode mode,
                 struct branch_plan *p);
/* The URLs, headers and options of a plan; `options`: where enum branch_option begins
 * in `args`. */
int branch_plan_check(struct apply *a, const struct codec_node *args, uint32_t options,
                      struct branch_plan *p);
/* What calls can go to, and nothing that could end the request line early; `field` names it in the
 * refusal. */
int branch_url_check(struct apply *a, const char *field, struct assent_bytes url);
/* Headers a branch may set. */
int branch_headers_check(struct apply *a, const struct codec_node *map);
/* Keep a map of headers as the transaction's own. */
void branch_headers_put(struct store_txn *store, struct assent_bytes xid, const struct codec_node *map);
/* False: no branch of that name. */
bool branch_find(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                 uint32_t *ordinal);
/* A note is a number under a name, which need not be that of a branch.  It stays as long as the names do.
 * These numbers are stored and never reused; as control characters, they begin no name. */
enum branch_note {
    BRANCH_NOTE_CLAIM = 1, /* the hash of the token that has taken this id of a request */
    BRANCH_NOTE_RESULT = 2 /* the hash of the acknowledged result of a step that does not keep it */
};
bool branch_find_note(struct store_txn *store, struct assent_bytes xid, enum branch_note note,
                      struct assent_bytes name, uint32_t *value);
void branch_put_note(struct store_txn *store, struct assent_bytes xid, enum branch_note note,
                     struct assent_bytes name, uint32_t value);
/* As branch_find(), with its plan. */
bool branch_load(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                 uint32_t *ordinal, struct branch_plan *plan);
/* The same, with the head of its plan. */
bool branch_load_head(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                      uint32_t *ordinal, struct branch_plan *plan);
/* Is what is stored there, of transaction `t`, the same branch as `p` (from a command)? */
bool branch_same(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal,
                 const struct branch_plan *p);
/* Are headers as stored the same as those of a command? */
bool branch_headers_same(struct assent_bytes stored, const struct codec_node *map);
/* Write a checked plan as the next branch of `t`; does not save `t`. */
void branch_add(struct apply *a, struct assent_bytes xid, struct txn *t, const struct branch_plan *plan);
/* Write the plan of a branch again.  It may borrow from the one that stands there. */
void branch_plan_change(struct apply *a, struct assent_bytes xid, uint32_t ordinal,
                        const struct branch_plan *plan);
/* Remove up to `rows` rows of the transaction's branches, of the kinds below `kind`.  True: none left. */
bool branch_remove_below(struct store_txn *store, struct assent_bytes xid, uint8_t kind, uint32_t rows);
/* Equal for a plan of a command and the stored one.  Leaves out the payload and the retry policy. */
uint64_t branch_hash_plan(const struct branch_plan *plan, uint64_t seed);
/* The ordinal that a name such as "01" stands for.  False: it is another name. */
bool branch_parse_default_name(struct assent_bytes name, uint32_t *ordinal);

/* ---- how far it is: branch.c ---- */

/* How a compensation has ended.  Numbers are stored and never reused. */
enum branch_undo {
    BRANCH_UNDO_NONE = 0, /* it has not, or nothing was recorded */
    BRANCH_UNDO_DONE = 1,
    BRANCH_UNDO_NO_WORK = 2,
    BRANCH_UNDO_SKIPPED = 3,
    BRANCH_UNDO_IMPOSSIBLE = 4,
    BRANCH_UNDO_NO_COMPENSATION = 5, /* these two are only derived */
    BRANCH_UNDO_UNKNOWN = 6,
    BRANCH_UNDO_NR
};

#define BRANCH_FAILURE_BYTES_MAX 500

/* What outlasts an operation: history.h.  It borrows nothing. */
struct branch_history {
    int64_t ran_us; /* the end of its action or try; 0: unknown */
    enum branch_undo undo;
    enum sm_op skipped; /* an action, try or confirm that an operator has skipped; 0: none */
    bool has_failed;
    uint16_t failure_size;
    uint8_t failure[BRANCH_FAILURE_BYTES_MAX];
};

struct branch_progress {
    enum branch_status status;
    uint32_t attempts;   /* calls reported */
    int64_t next_due_us; /* of the next call; 0 when there is none */
    int64_t finished_us;
    struct assent_bytes error; /* of the last failed call; borrowed */
    uint32_t errors;        /* failed calls of this operation since it began or an operator had it repeated */
    enum sm_outcome action; /* of a saga's step: SUCCESS, FAILURE, or 0: unknown */
    uint32_t waiting;       /* of a saga's step: steps that must be done first */
    /* Of ACCEPTED and COMPENSATING: the end of the wait for an acknowledgement; 0: there is no such wait. */
    int64_t acknowledge_us;
    uint32_t ongoing; /* answers of this operation that said it is under way; from feature level 2 on */
    enum txn_outcome outcome; /* of its confirm or cancel */
    bool corrected;           /* since the call that may be in progress was due */
    bool is_late;             /* the success of its action was acknowledged after the saga had turned back */
    bool is_out_of_turn;      /* no other step waits for its compensation: saga/wait_step.c */
    uint64_t token;           /* of the latest call of a saga's step, if that is not the first; else 0 */
    int64_t asked_for_us;     /* the wait that the last answer asked for; not stored */
    struct branch_history history;
};
void branch_progress_decode(struct assent_bytes row, struct branch_progress *p);
/* As it is stored.  False: no progress is, so that the status is 0 and only `history` may be set. */
bool branch_progress_read(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                          struct branch_progress *p);
/* Where nothing was reported yet, the progress is derived from the transaction. */
void branch_progress_load(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                          const struct txn *t, const struct branch_plan *plan, struct branch_progress *p);
void branch_progress_put(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                         const struct txn *t, const struct branch_progress *p);
/* Nothing is known of its progress but what follows from the transaction.  The second keeps a history. */
void branch_progress_clear(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal);
void branch_progress_reset(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                           const struct txn *t, const struct branch_history *history);
bool branch_progress_kept(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal);
/* Plan the next call of a branch, and write its progress. */
void branch_call_again(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal,
                       struct assent_bytes name, struct branch_progress *p, enum sm_op op, int64_t due_us);
/* Move, asserted against the table. */
void branch_move(struct branch_progress *p, enum branch_status to);
/* The status of a branch while the operation is under way, and when it is done. */
enum branch_status branch_doing(enum sm_op op), branch_done(enum sm_op op);
/* The status in which a transaction makes the operation, unless it is a delivery. */
enum txn_status branch_find_phase(enum sm_op op);
/* The operation a branch is in the middle of; 0: none. */
enum sm_op branch_under_way(enum branch_status status);
/* Has it failed so often that its retry limit says it was the last time? */
bool branch_given_up(const struct branch_plan *plan, const struct branch_progress *p);
/* An operation that must succeed was given up: wait for an operator.  The branch's work is
 * cleared, its error in `p`.  Saves. */
void branch_suspend(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal,
                    struct branch_progress *p, struct assent_bytes name, enum sm_op op);
/* Whose waits count for a branch: its own policy's or the transaction's.  `p` NULL:
 * the transaction's. */
const struct retry_policy *branch_retry(const struct txn *t, const struct branch_plan *p);
/* The wait before the call after failed call number `attempt`, in microseconds; `ordinal` and
 * the transaction's token spread the jitter. */
int64_t branch_back_off_us(const struct txn *t, const struct branch_plan *p, uint32_t ordinal,
                           uint32_t attempt);
/* The wait after the errors of the present operation; DTM's style lengthens the one before the
 * first retry. */
int64_t branch_wait_us(const struct txn *t, const struct branch_plan *p, uint32_t ordinal,
                       const struct branch_progress *progress);

/* Tell that a branch moved. */
void branch_event(struct apply *a, struct assent_bytes xid, const struct txn *t, struct assent_bytes branch,
                  enum branch_status status);

#endif /* STATEMACHINE_BRANCH_H */
