/* A global transaction as it is stored: its head, the rows beside it, and the moves it may
 * make.  Private to statemachine/.
 *
 * Each kind has a folder with its drawing (kind.h); that of TCC, XA and AT is in txn.c.  What is common to
 * them: suspend.c (waiting for an operator), doubt.h (after a restore) and nest.h (one inside another).
 *
 * What holds in each status
 *   ACTIVE         undecided: no token, nothing pending.  The timer of the deadline is set if
 *                  there is one; of a message or workflow the call of the whole may be
 *                  due (whole.c)
 *   RUNNING        actions or tries are called: token set, `pending` of them have not
 *                  succeeded, the timer of the deadline as above
 *   PREPARING      it has voted and waits for the transaction around it: token set, nothing
 *                  is due.  Or it waits for its caller's database, whose query is due (delegate.h)
 *   COMMITTING     decided, which never changes (but see txn_turn()): token and decided_us set,
 *                  no deadline, something pending.  Calls may be held back: enum txn_wait
 *   ROLLING_BACK   the same; while it waits for its children, only its prepared branches are due
 *   SUSPENDED      nothing is due; suspended_from is the status it goes back to, whose token
 *                  and pending stay
 *   COMMITTED, ROLLED_BACK, STOPPED
 *                  the end: finished_us and the timer of the retention are set, nothing is due.
 *                  Only a nested saga that is COMMITTED may still turn back, when the
 *                  transaction around it does; and one that is ROLLED_BACK may have a late
 *                  success to compensate (saga/wait_step.c).  A process reopens likewise for a late signal
 *
 * Keys and values (branches: branch.h, finding them: txn_index.h, due calls: work.h)
 *   TXNS  xid 0 HEAD                                everything small, rewritten at each step
 *   TXNS  xid 0 CUSTOM, HEADERS, CALLBACK, RESULT   written once
 *   TXNS  xid 0 SENDER_KEY                          likewise (sender_key.h)
 *   TXNS  xid 0 NAMES                               of its branches, once it has shrunk (shrink.h)
 *   TXNS  xid 0 CHILD xid                           nested in it: is it waited for? (nest.c) */
#ifndef STATEMACHINE_TXN_H
#define STATEMACHINE_TXN_H

#include "common/codec/text.h"
#include "statemachine/shared/apply_transactions.h"
#include "statemachine/shared/txn_status.h"
#include "statemachine/store/row.h"
#include "statemachine/transactions/retry.h"

/* Numbers are stored and never reused. */
enum txn_mode {
    TXN_MODE_TCC = 1,
    TXN_MODE_XA = 2,
    TXN_MODE_SAGA = 3,
    TXN_MODE_AT = 4, /* from feature level 3 on */
    TXN_MODE_MESSAGE = 5,
    TXN_MODE_WORKFLOW = 6,
    TXN_MODE_NR
};

/* Why the status of a transaction or branch cannot be taken at face value.  Numbers are stored
 * and never reused; of two branches the larger one counts for the transaction. */
enum txn_outcome {
    TXN_OUTCOME_NONE = SM_CERTAIN,
    TXN_OUTCOME_UNVERIFIED = SM_UNVERIFIED,
    TXN_OUTCOME_HEURISTIC = SM_HEURISTIC,
    TXN_OUTCOME_IN_DOUBT = 3, /* of transactions only: doubt.h */
    TXN_OUTCOME_NR
};

const char *txn_outcome_name(enum txn_outcome outcome); /* "" for TXN_OUTCOME_NONE */
const char *txn_mode_name(enum txn_mode mode);

/* 0: no such name. */
enum txn_status txn_status_by_name(struct assent_bytes name);
enum txn_mode txn_mode_by_name(struct assent_bytes name);

#define TXN_TIMEOUT_MS_DEFAULT 60000u
#define TXN_ERROR_BYTES_MAX    CALL_ERROR_BYTES_MAX /* why the last call failed */
/* Why it was rolled back: an error, and the call that it is of. */
#define TXN_REASON_BYTES_MAX (TXN_ERROR_BYTES_MAX + ASSENT_URL_BYTES_MAX + 64)
#define TXN_TEXT_BYTES_OLD   256  /* of both, below LEVEL_LONG_ERRORS */
#define TXN_LISTED_BYTES_MAX 1024 /* of both in lists and trees, so that a page fits a frame */
#define TXN_TRACE_BYTES_MAX  256  /* W3C traceparent has 55 */
#define TXN_REMOVE_ROWS      32   /* branch rows removed by one firing of the retention timer */
#define TXN_REMOVE_ROWS_OLD  256  /* the same below LEVEL_REMOVALS_WAIT */

/* Tries, and calls of the second phase of TCC, XA and AT; or the deliveries of a message. */
enum txn_order {
    TXN_PARALLEL = 0,
    TXN_FORWARD = 1,
    TXN_REVERSE = 2,
    TXN_TRIES = 3,     /* tries one after the other, everything else at once: database_order() */
    TXN_REGISTERED = 4 /* of Seata's clients: confirms forward, cancels reverse; phase_two_aside() */
};

/* When a step of a saga fails for good. */
enum saga_on_failure {
    SAGA_COMPENSATE = 1,
    SAGA_RETRY = 2,
    SAGA_SUSPEND = 3,
    SAGA_UNSAID = 4 /* there are asynchronous steps: one that ends badly suspends, others compensate */
};

/* What the calls of a decided transaction wait for. */
enum txn_wait {
    TXN_WAIT_NONE,
    TXN_WAIT_CHILDREN,     /* a rollback: until its children have rolled back */
    TXN_WAIT_ORDERING_KEY, /* a message: until it is the first of its key (ordering.h) */
    TXN_WAIT_TREE /* the confirms of declared steps: until prepared branches and descendants have ended */
};

/* Of TCC, XA and AT. */
struct txn_phases {
    bool delegated;         /* the caller's database decides, and has a query: delegate.h */
    bool wants_rollback;    /* it waits for the caller's row only to roll back, and has that reason */
    bool concluded;         /* that row has committed, but the commit has to wait */
    bool releases;          /* its prepared branches are called although it waits */
    bool releases_at;       /* and so are its AT branches */
    uint32_t held_confirms; /* the pending calls that TXN_WAIT_TREE holds back */
    uint64_t finish_ms;     /* the application's time to commit its branches itself, from the decision */
};

struct txn_saga {
    bool held; /* ACTIVE: prepared only */
    bool concurrent;
    bool must_commit; /* an operator has settled it as commit, so it is suspended instead of compensated */
    bool edges;       /* some steps name others they come after */
    enum saga_on_failure on_failure;
    /* Failed calls of actions that are made again, of all steps together; 0: no limit. */
    uint32_t retry_limit;
    uint32_t retries; /* so many there were */
    uint32_t cursor;  /* not concurrent: the step under way, in either direction */
    /* One more than the last step that has a compensation and was acknowledged as done before its turn. */
    uint32_t acknowledged_end;
};

struct txn_message {
    bool has_query;                   /* its sender can be asked whether it has committed */
    bool outbox;                      /* that query goes to a registered database: outbox.h */
    bool no_topics;                   /* it is known to have gone to plain URLs only */
    bool delayed;                     /* it is submitted, and its deliveries are held: delay.h */
    uint64_t delay_ms;                /* from its begin */
    struct assent_bytes ordering_key; /* empty: none */
    uint64_t ordering_position;       /* in the queue of that key */
};

struct txn_workflow {
    bool has_callback;
    bool has_result;
    uint32_t recorded_bytes; /* the data of its steps */
};

/* process/process.h */
struct txn_process {
    bool is_process;
    bool is_call;     /* its parent is a process, or the start of one is to take it */
    bool has_voted;   /* of a call: its caller's row has committed */
    bool is_pinned;   /* of a call: it has voted with locks or nested transactions, which cannot move */
    bool is_one_step; /* of a call: the row of its first step decides, and there is no query */
    bool has_passed_cancel; /* of a call: its rollback has gone on without a failing cancel */
};

/* The head, decoded.  The texts point into `raw`. */
struct txn {
    enum txn_status status;
    enum txn_status stored; /* private: status in the store, 0 when it is not there yet */
    enum txn_status was;    /* before this command; 0: it was not there */
    enum txn_mode mode;
    enum txn_outcome outcome;
    enum txn_outcome stored_outcome; /* private: as `stored` */
    bool restored; /* undecided at a restore: more may have been registered and called than is stored */
    bool presumed; /* never begun here: txn_resolve() made it for an unknown xid */
    bool shrunk;   /* archived, and reduced to its outcome: shrink.h */
    uint32_t head_digest, plans_digest; /* of a shrunk one */
    bool custom;                        /* has custom data */
    uint32_t branches;                  /* registered */
    uint32_t begun;                     /* of these, given with the begin */
    uint32_t confirmable;               /* have something to call at commit */
    uint32_t cancellable;               /* have something to call at rollback */
    uint32_t pending;                   /* calls without success yet; 0 until decided */
    int64_t created_us, deadline_us /* 0: never */, decided_us, finished_us;
    uint64_t token; /* of the deciding command, 0 before */
    struct incarnation incarnation;
    uint64_t timeout_ms;
    struct retry_policy retry;
    enum sm_style style;
    enum sm_protocol protocol;
    enum txn_order order;
    enum txn_wait waits_for;
    bool headers;             /* has headers for all calls */
    bool has_sender_key;      /* which signs its HTTP calls: sender_key.h */
    bool keeps_results;       /* a branch has keepResult */
    bool steps;               /* it owns declared steps, or one was registered through it: step.h */
    bool orders_confirms;     /* those of its steps run one at a time */
    bool execute;             /* the coordinator calls its tries */
    bool was_resting;         /* private: txn_is_resting() of the stored head */
    bool default_owner;       /* `owner` is the application that sent the begin, which named none */
    bool renews;              /* it has begun again, so only its decision holds back pruning */
    bool leaves_writes;       /* a try has written a table without transactions, which no rollback undoes */
    bool asked;               /* to roll back, by the application: nothing went wrong */
    uint32_t call_timeout_ms; /* 0: the executor's default */
    uint32_t failures;        /* failed calls since one succeeded */
    enum txn_status suspended_from; /* of SUSPENDED: what an operator may go back to */
    uint32_t open_children;         /* nested in this one and waited for: nest.h */
    uint32_t children;              /* nested in this one at any depth */
    int64_t whole_due_us;           /* of the call of the transaction as a whole; 0: none is due */
    uint32_t whole_attempts;
    uint32_t cursor; /* the branch under way, if tries, second phase or deliveries go in order */
    /* Only the kinds read these parts, and those of other modes are zero. */
    struct txn_phases two_phase;
    struct txn_saga saga;
    struct txn_message message;
    struct txn_workflow workflow;
    struct txn_process process;
    struct assent_bytes business_type, business_key, owner, traceparent, reason;
    struct assent_bytes tracestate; /* goes where the traceparent goes */
    struct assent_bytes error;      /* of the last failed call */
    struct assent_bytes parent;     /* as stored; empty: nested in nothing */
    uint8_t raw[256 + 3 * (4 + ASSENT_NAME_BYTES_MAX) + 4 + TXN_TRACE_BYTES_MAX + 4 + TXN_REASON_BYTES_MAX +
                4 + TXN_ERROR_BYTES_MAX + 4 + STORED_XID_BYTES_MAX + 4 + TRACESTATE_BYTES_MAX + 4 +
                ASSENT_NAME_BYTES_MAX + 8];
    uint8_t why[TXN_REASON_BYTES_MAX]; /* private: a reason given by this command */
};

/* ---- rows: txn_head.c ---- */

bool txn_load(struct store_txn *store, struct assent_bytes xid, struct txn *t);
/* Write the head and nothing else; remove every row of a transaction but those that name its
 * children.  For txn.c. */
void txn_head_put(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
void txn_rows_remove(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
/* The row of a head.  `room` has the size of `raw`. */
struct assent_bytes txn_encode(const struct txn *t, uint8_t *room, size_t size);
void txn_decode(struct txn *t, struct assent_bytes value);
/* Has it been given a query, or a callback that goes on with it (whole.h)? */
bool txn_has_whole_call(const struct txn *t);
/* For row_try(): do the flags and the ordering key of a head from another cluster fit its mode? */
void txn_check_flags(const struct txn *t);
/* Of the numbers that its begin gives, for the digest that outlives them (shrink.h). */
uint64_t txn_hash_options(const struct txn *t);
/* The xid, if this key of STORE_TXNS is that of a head; else empty. */
struct assent_bytes txn_find_head(struct assent_bytes key);

/* Rows beside the head.  Empty: there is none.  Borrowed from the store. */
enum txn_row_kind {
    TXN_ROW_HEAD = 1,
    TXN_ROW_CUSTOM = 2,   /* custom data */
    TXN_ROW_HEADERS = 3,  /* of every call; walk with sm_work_header() */
    TXN_ROW_CALLBACK = 4, /* url, name, payload: row_take_bytes() thrice */
    TXN_ROW_RESULT = 5,   /* of a workflow */
    TXN_ROW_CHILD = 6,    /* + xid of a nested transaction */
    TXN_ROW_NAMES = 7,
    TXN_ROW_SUBMITTED = 8, /* the digests of a submission that its branches no longer show (shrink.h) */
    TXN_ROW_SENDER_KEY = 9,
    TXN_ROW_NR
};
struct assent_bytes txn_row_get(struct store_txn *store, struct assent_bytes xid, enum txn_row_kind kind);
void txn_row_put(struct store_txn *store, struct assent_bytes xid, enum txn_row_kind kind,
                 struct assent_bytes value);
void txn_remove_row(struct store_txn *store, struct assent_bytes xid, enum txn_row_kind kind);

/* Custom data; empty when there is none.  Borrowed from the store. */
struct assent_bytes txn_custom(struct store_txn *store, struct assent_bytes xid);

/* ---- moves: txn.c ---- */

/* Write the head, keep index and counts right. */
void txn_save(struct apply *a, struct assent_bytes xid, struct txn *t);
/* The event of the status it has. */
void txn_tell(struct apply *a, struct assent_bytes xid, const struct txn *t);

/* Move, asserted against the table. */
void txn_move(struct txn *t, enum txn_status to);
/* Give it a reason; copies what fits. */
void txn_because(const struct apply *a, struct txn *t, struct assent_bytes reason);
/* The event of an outcome that no call has reported. */
void txn_emit_outcome(struct apply *a, struct assent_bytes xid, const struct txn *t,
                      struct assent_bytes detail);
/* Give it a heuristic or unverified outcome that no call has reported, and the error.  Saves. */
void txn_flag(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_outcome outcome,
              struct assent_bytes error);
/* Flag a rollback that cannot undo a try.  Does not save. */
void txn_flag_left_writes(struct apply *a, struct assent_bytes xid, struct txn *t);
/* As much of a call's error as is stored. */
struct assent_bytes txn_cut_error(const struct apply *a, struct assent_bytes error);

/* Turn back what was not decided, for a reason: what is going forward, or waits for an operator
 * on that way.  If the caller's row decides, it only asks for that row (delegate.h).  Saves. */
void txn_back(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason);
/* What that is for a kind that only has to decide.  Saves. */
void txn_decide_rollback(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason);
/* And what its deadline does.  Saves. */
void txn_time_out(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason);
/* Everything of it agrees: COMMITTING, or PREPARING when it is nested.  Does not save. */
void txn_vote(struct apply *a, struct assent_bytes xid, struct txn *t);

/* Decide an undecided transaction, COMMITTING or ROLLING_BACK: its timer and its own call go,
 * the calls that follow are due, or it is at its end.  The position of the deciding command is
 * the fencing token of every call that follows from it.  Does not save. */
void txn_decide(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to);
/* Decided as it is, it goes the other way after all: a saga of Seata's, whose engine decides
 * (seata.h), or a delayed message that is cancelled.  Does not save. */
void txn_turn(struct apply *a, struct txn *t, enum txn_status to);
/* All calls are done: to the end that follows from the status.  Does not save. */
void txn_finish(struct apply *a, struct assent_bytes xid, struct txn *t);

/* Take over the headers, the call timeout and the first retry wait that a commit names; they
 * replace those of the begin.  The numbers are the positions of these fields in the command.
 * Does not save. */
int txn_calls_change(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t headers_at,
                     uint32_t timeout_at, uint32_t base_at);

/* The owner as a repeated begin has to name it. */
static inline struct assent_bytes txn_get_given_owner(const struct txn *t)
{
    return t->default_owner ? (struct assent_bytes){NULL, 0} : t->owner;
}

static inline bool txn_is_waiting(const struct txn *t)
{
    return t->waits_for != TXN_WAIT_NONE;
}

/* The status a suspended or stopped transaction was in; that of any other. */
enum txn_status txn_stands(const struct txn *t);

/* Do the calls after its decision go one after the other, except for those of phase_two_aside()? */
static inline bool txn_in_order(const struct txn *t)
{
    return t->order == TXN_FORWARD || t->order == TXN_REVERSE || t->order == TXN_REGISTERED ||
           (t->steps && txn_stands(t) == TXN_ROLLING_BACK) ||
           (t->orders_confirms && txn_stands(t) == TXN_COMMITTING);
}

/* ---- answers: txn.c, txn_query.c ---- */

/* What begin, commit, rollback and status answer.  ASSENT_OK. */
int txn_answer(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* The same, whether or not anybody waits for it; the caller writes `more` further pairs. */
void txn_write_status(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t more);
/* What a command answers that may begin one: `created` tells whether it did, or a stored
 * one answers. */
int txn_answer_begin(struct apply *a, struct assent_bytes xid, const struct txn *t, bool created);
/* As txn_answer_begin(); the caller writes `more` further pairs. */
void txn_answer_open(struct apply *a, struct assent_bytes xid, const struct txn *t, bool created,
                     uint32_t more);

/* The pairs `queryUrl`, `nextQueryUs` and `queries`. */
constexpr uint32_t TXN_QUERY_PAIRS = 3;
void txn_show_query(struct apply *a, struct assent_bytes xid, const struct txn *t);

/* Refusals everybody gives. */
int txn_not_found(struct apply *a, struct assent_bytes xid);
int txn_decided(struct apply *a, const struct txn *t); /* CONFLICT or TXN_IN_DOUBT if it is open after all */
int txn_exists(struct apply *a, struct assent_bytes xid, const struct txn *there);
bool txn_ended(enum txn_status status); /* COMMITTED, ROLLED_BACK, STOPPED */

/* The map of QUERY_TXN with the first `shown` branches, and the map of one branch. */
void txn_write_shown(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t shown);
void txn_write_branch(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal);

/* key, value: a body that a participant gets: as JSON if it is, else as text. */
void txn_pair_body(struct codec_writer *out, const char *key, struct assent_bytes v);

#endif /* STATEMACHINE_TXN_H */
