/* The kinds of transactions, and everything that shared code asks of a kind.  Private to statemachine/.
 *
 * Each kind has a folder, whose file kind.c answers these questions, and one row in txn_kinds
 * (dispatch/kinds.c).  Shared code reaches a kind only through that row, and reads neither the mode nor the
 * kind's part of struct txn.  The test `layers` checks that, and that no answer is missing: "nothing to do"
 * is a function of kind_defaults.h.
 *
 * The kind follows from the stored head.  A two-phase transaction becomes one that its caller decides when it
 * stores the caller's query, and both these and calls are two-phase again once they have shrunk.
 *
 * Unless its comment says so, a function does not save the transaction. */
#ifndef STATEMACHINE_KIND_H
#define STATEMACHINE_KIND_H

#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/report.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/waits.h"

struct txn_traits {
    bool has_two_phases; /* it takes branches one by one, and votes if it is nested */
    bool commits_early;  /* it commits before its parent decides, and turns back with that */
    bool calls_branches; /* its branches are calls, and not records of the application */
    bool runs_steps;     /* the cluster calls its actions before the decision */
    bool delivers;       /* the cluster calls its actions after the commit */
    bool can_abort;      /* a rollback with `keep` decides it while it is ACTIVE */
    bool is_tree_top;    /* its parent is no part of its tree (nest.h) */
    bool has_calls;      /* it is the parent of such transactions, and waits for them instead of branches */
};

/* Whose database decides a transaction in place of a request. */
enum txn_decider {
    DECIDER_NONE,
    DECIDER_SENDER,           /* that of a message's sender, also once it has */
    DECIDER_CALLER,           /* that of the caller, who has not concluded */
    DECIDER_CALLER_QUERIED,   /* likewise, and the query is due or was stopped */
    DECIDER_CALLER_COMMITTED, /* the caller's row has committed, but the commit has to wait */
    DECIDER_CALLER_VOTED,     /* that row has committed, and the parent decides */
};

struct txn_decisions {
    enum txn_decider (*find_decider)(const struct txn *t);
    /* The request to commit one that has not rolled back.  Saves. */
    int (*commit)(struct apply *a, struct assent_bytes xid, struct txn *t);
    /* May a request roll back one that has not committed? */
    int (*check_rollback)(struct apply *a, struct assent_bytes xid, const struct txn *t);
    /* These four save: that request, txn_back(), an operator who overrides the decider, and the deadline. */
    void (*take_rollback)(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes why);
    void (*roll_back)(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes why);
    void (*force_rollback)(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes why);
    void (*time_out)(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes why);
    /* For txn_decide(), before and after the head changes. */
    void (*end_first_phase)(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to);
    void (*carry_out)(struct apply *a, struct assent_bytes xid, struct txn *t);
    /* Seata's engine goes the way `to`, whatever was decided (seata.h). */
    void (*turn)(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to, bool ended);
    /* For txn_save(), before and after the head is written. */
    void (*prepare_save)(struct apply *a, struct assent_bytes xid, struct txn *t);
    void (*follow_save)(struct apply *a, struct assent_bytes xid, const struct txn *t);
};

/* For nest_settle().  True: the caller must save the transaction. */
struct txn_relatives {
    /* No child is open any more.  With `has_calls`: its own status has changed. */
    bool (*follow_children)(struct apply *a, struct assent_bytes xid, struct txn *t);
    /* Another transaction of its tree has ended. */
    bool (*follow_tree)(struct apply *a, struct assent_bytes xid, struct txn *t);
    /* It has moved, and its parent has counted that. */
    void (*follow_move)(struct apply *a, struct assent_bytes xid, const struct txn *t);
    /* A child that may be the top of a tree has moved. */
    void (*follow_call)(struct apply *a, struct assent_bytes xid, const struct txn *call);
};

/* How the branches at registered databases are undone. */
enum txn_databases { DATABASES_NONE, DATABASES_PREPARED, DATABASES_UNDO_LOG };

/* The branches that may have a call due: at most `count`, most likely from `first` on. */
struct call_range {
    uint32_t first, count;
};

struct txn_branches {
    enum txn_databases (*find_databases)(enum txn_mode mode);
    /* The progress of a branch of which nothing is stored, once the transaction has left ACTIVE. */
    void (*derive_progress)(const struct txn *t, const struct branch_plan *plan, uint32_t ordinal,
                            struct branch_progress *p);
    /* May the branch be called now, as far as the order of the calls goes? */
    bool (*is_turn)(const struct txn *t, uint32_t ordinal, const struct branch_plan *plan);
    /* Do others wait for this call, although the order is parallel? */
    bool (*is_urgent)(const struct txn *t, const struct branch_plan *plan);
    /* Are its calls planned, but kept from the executor (work_hold())? */
    bool (*holds_calls)(const struct txn *t);
    /* When the first calls after the decision are due. */
    int64_t (*find_due_us)(const struct txn *t);
    struct assent_bytes (*get_ordering_key)(const struct txn *t);
    struct call_range (*locate_calls)(const struct txn *t);
    /* The report of the call that is due.  Saves what it changes. */
    void (*take_report)(struct apply *a, struct txn *t, struct reported_call *call);
    /* An operator has skipped operation `op` of the branch. */
    void (*go_on)(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal, enum sm_op op);
};

/* What the executor's walk lends to a load. */
struct work_load {
    struct store_txn *store;
    const struct txn *head;
    size_t bytes_max;
    struct codec_writer *body; /* zeroed until it is needed */
    struct store_key *name;
};

/* The call of the transaction as a whole (whole.h). */
struct txn_own_call {
    enum sm_op (*find_op)(const struct txn *t);
    /* Its branch name, which may be written to `k`. */
    struct assent_bytes (*name)(const struct txn *t, struct store_key *k);
    /* As sm_work_load_if_small(). */
    bool (*load)(const struct work_load *load, struct sm_work *out);
    /* A refusal if the report is stale.  Saves. */
    int (*take_report)(struct apply *a, struct txn *t, const struct report *r);
    /* Has it yet to succeed?  May an operator skip it? */
    bool (*is_pending)(const struct txn *t);
    bool (*may_skip)(const struct txn *t);
    /* Saves. */
    void (*skip)(struct apply *a, struct assent_bytes xid, struct txn *t);
};

/* Operators' actions. */
struct txn_actions {
    /* Is the action allowed in this status, although it is not for other kinds? */
    bool (*allows)(const struct txn *t, enum act act);
    /* These refuse what the status would allow. */
    int (*check)(struct apply *a, const struct txn *t, enum act act);
    int (*check_settlement)(struct apply *a, const struct txn *t, enum doubt_decision decision);
    /* Commit one that was in doubt.  Saves. */
    void (*settle_commit)(struct apply *a, struct assent_bytes xid, struct txn *t);
    /* An operator has reviewed its outcome, which is saved. */
    void (*follow_review)(struct apply *a, struct assent_bytes xid, const struct txn *t);
    /* It has left SUSPENDED: plan its deadline and call txn_resume_branches().  Saves. */
    void (*resume)(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped);
    /* For txn_hurry(), before its calls.  True: something else of it has failed. */
    bool (*hurry)(struct apply *a, struct assent_bytes xid, struct txn *t, enum hurry_scope scope);
    /* Add what an action depends on, beyond the heads of its tree (fingerprint.h). */
    uint64_t (*hash_state)(uint64_t hash, const struct apply *a, struct assent_bytes xid,
                           const struct txn *t);
};

struct txn_views {
    /* One of WORDS_KIND: what users call it. */
    const char *(*name)(const struct txn *t);
    /* The member of a listed head that says so if that is not its mode; NULL: there is none. */
    const char *(*find_label)(const struct txn *t);
    /* Its own pairs of a status, and of the whole transaction. */
    uint32_t (*count_status_pairs)(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
    void (*show_status)(struct apply *a, struct assent_bytes xid, const struct txn *t);
    uint32_t (*count_pairs)(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
    void (*show)(struct apply *a, struct assent_bytes xid, const struct txn *t);
    /* What it waits for in place of its branches, with stored xids and elapsed times.  `wait` may borrow from
     * `name`.  False: nothing. */
    bool (*describe_wait)(struct sm *sm, int64_t now_us, struct assent_bytes xid, const struct txn *t,
                          struct sm_wait *wait, struct store_key *name);
    /* Write the pairs `signal` and `undoName`, which say what its own call undoes. */
    void (*show_undo)(struct store_txn *store, struct assent_bytes xid, struct codec_writer *out);
    /* Does it wait for this signal? */
    bool (*awaits_signal)(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name);
    /* Since when the work at `branch`, which may be empty, could have been done.  Counts the rows read. */
    int64_t (*find_ready_us)(struct sm *sm, struct assent_bytes xid, const struct txn *t,
                             struct assent_bytes branch, uint32_t *rows);
};

/* Recovery, imports, shrinking and moves. */
struct txn_storage {
    /* What becomes of prepared branches where its status does not tell (fate.h); otherwise SM_FATE_OPEN. */
    enum sm_fate (*find_fate)(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
    /* Complete one that another coordinator has finished. */
    void (*import)(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes result);
    /* May it shrink (shrink.h)?  What does it drop then?  Do its branches stay? */
    bool (*may_shrink)(const struct apply *a, struct assent_bytes xid, const struct txn *t);
    void (*shrink)(struct apply *a, struct assent_bytes xid, struct txn *t);
    bool (*keeps_branches)(const struct apply *a, struct assent_bytes xid, const struct txn *t);
    /* Is it unfinished, but able to move to another cluster as it is (resting.h)? */
    bool (*is_resting)(const struct txn *t);
    /* Of one that a move brings: the first is for row_try(). */
    void (*check_head)(const struct txn *t);
    bool (*has_all_rows)(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
    /* Remove the timers of a resting copy that will not run here. */
    void (*stop_copy)(struct apply *a, struct assent_bytes xid, struct txn *t);
};

/* Rows and timers that only this kind can read. */
struct txn_own_state {
    uint8_t row_tag; /* of its rows among those of branches (branch.h); 0: it has none */
    /* These two get the key after that tag.  The first is for row_try(). */
    void (*check_row)(struct assent_bytes key, struct assent_bytes value);
    void (*convert_times)(struct assent_bytes key, struct assent_bytes value, const struct wall *wall,
                          wall_convert_fn convert, struct codec_writer *out);
    /* The command's namespace is served here from now on. */
    void (*resume_namespace)(struct apply *a);
    /* The wall clock has been set, all nodes were down, or the timers were removed. */
    void (*plan_dates)(struct apply *a);
};

struct txn_kind {
    const struct txn_traits *traits;
    const struct txn_decisions *decisions;
    const struct txn_relatives *relatives;
    const struct txn_branches *branches;
    const struct txn_own_call *own_call;
    const struct txn_actions *actions;
    const struct txn_views *views;
    const struct txn_storage *storage;
    const struct txn_own_state *own_state;
};

enum txn_kind_id {
    TXN_KIND_TWO_PHASE,
    TXN_KIND_CALLER,
    TXN_KIND_CALL,
    TXN_KIND_SAGA,
    TXN_KIND_MESSAGE,
    TXN_KIND_WORKFLOW,
    TXN_KIND_PROCESS,
    TXN_KIND_NR
};
extern const struct txn_kind txn_kinds[TXN_KIND_NR];

/* The kind of a transaction that has just begun in this mode, unless it belongs to a process. */
static inline const struct txn_kind *txn_get_mode_kind(enum txn_mode mode)
{
    switch (mode) {
    case TXN_MODE_SAGA:
        return &txn_kinds[TXN_KIND_SAGA];
    case TXN_MODE_MESSAGE:
        return &txn_kinds[TXN_KIND_MESSAGE];
    case TXN_MODE_WORKFLOW:
        return &txn_kinds[TXN_KIND_WORKFLOW];
    default:
        return &txn_kinds[TXN_KIND_TWO_PHASE];
    }
}

static inline const struct txn_kind *txn_get_kind(const struct txn *t)
{
    if (t->process.is_process)
        return &txn_kinds[TXN_KIND_PROCESS];
    if (t->process.is_call)
        return &txn_kinds[TXN_KIND_CALL];
    return t->two_phase.delegated ? &txn_kinds[TXN_KIND_CALLER] : txn_get_mode_kind(t->mode);
}

/* ---- questions that many files ask ---- */

static inline const struct txn_traits *txn_get_traits(const struct txn *t)
{
    return txn_get_kind(t)->traits;
}

/* May it have a parent and children? */
static inline bool txn_can_nest(const struct txn *t)
{
    return txn_get_traits(t)->has_two_phases || txn_get_traits(t)->commits_early;
}

static inline enum txn_decider txn_find_decider(const struct txn *t)
{
    return txn_get_kind(t)->decisions->find_decider(t);
}

/* Is the caller's row still to decide it, or was it stopped before that? */
static inline bool txn_awaits_caller(const struct txn *t)
{
    const enum txn_decider decider = txn_find_decider(t);
    return decider >= DECIDER_CALLER && decider <= DECIDER_CALLER_COMMITTED;
}

static inline enum txn_databases txn_find_databases(enum txn_mode mode)
{
    return txn_get_mode_kind(mode)->branches->find_databases(mode);
}

static inline bool txn_holds_calls(const struct txn *t)
{
    return txn_get_kind(t)->branches->holds_calls(t);
}

static inline int64_t txn_find_due_us(const struct txn *t)
{
    return txn_get_kind(t)->branches->find_due_us(t);
}

/* The branches that get rows of their own in the archive.  Records are part of their transaction's row. */
static inline uint32_t txn_count_archived_branches(const struct txn *t)
{
    return txn_get_traits(t)->calls_branches ? t->branches : 0;
}

/* ---- for all kinds: kind.c ---- */

/* NULL: no kind has rows with this tag. */
const struct txn_own_state *txn_find_row_owner(uint8_t row_tag);
void txn_resume_namespace(struct apply *a);
void txn_plan_dates(struct apply *a);

#endif /* STATEMACHINE_KIND_H */
