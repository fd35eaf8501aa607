/* The rows of a process, and what its files share.  Private to this folder.
 *
 * Its URL, name, input and signing key are in TXN_ROW_CALLBACK, and its result is in TXN_ROW_RESULT.  The
 * other keys begin with its xid and BRANCH_KEY_PROCESS, so they are counted and removed like branches:
 *
 *   STATE                  -> struct process_state
 *   START                  -> the version, the wall time of the start, the context
 *   ENTRY position         -> struct process_entry; the one after the journal is the open position
 *   SIGNAL ordinal         -> struct process_signal
 *   RESTART                -> struct process_restart, the last one
 *   HANDED                 -> the xid of the transaction whose steps it has taken over
 *   FORMER_ID time ordinal -> name 0 id, of a signal that a restart has forgotten at that wall time
 *   NAME name              -> whether signals of this name have an undo, or are harmless
 *   UNUSED name 0 ordinal  -> nothing
 *   ID name 0 id           -> nothing
 *   ATTEMPT number         -> struct process_attempt
 *   LABEL name             -> struct process_label; without a name, that of the start */
#ifndef STATEMACHINE_PROCESS_ROWS_H
#define STATEMACHINE_PROCESS_ROWS_H

#include "common/codec/commands/process.h"
#include "statemachine/transactions/process/process.h"

/* The numbers of all these enums are stored and never reused. */
enum process_row {
    PROCESS_ROW_STATE = 1,
    PROCESS_ROW_START,
    PROCESS_ROW_ENTRY,
    PROCESS_ROW_SIGNAL,
    PROCESS_ROW_NAME,
    PROCESS_ROW_UNUSED,
    PROCESS_ROW_ID,
    PROCESS_ROW_RESTART,
    PROCESS_ROW_HANDED,
    PROCESS_ROW_FORMER_ID,
    PROCESS_ROW_ATTEMPT = 20,
    PROCESS_ROW_LABEL
};
enum process_phase {
    PROCESS_RUNNING,
    PROCESS_CALLING,
    PROCESS_WAITING,
    PROCESS_COMMITTING,
    PROCESS_RESTARTING
};
enum process_undo { PROCESS_UNDO_NONE, PROCESS_UNDO_SIGNAL, PROCESS_UNDO_START };
enum entry_kind { ENTRY_CALL, ENTRY_WAIT, ENTRY_SLEEP, ENTRY_COMMIT };
enum entry_outcome { ENTRY_OPEN, ENTRY_RESULT, ENTRY_FAILURE, ENTRY_SIGNAL, ENTRY_TIMEOUT, ENTRY_DONE };
enum signal_state {
    SIGNAL_UNUSED,
    SIGNAL_USED,
    SIGNAL_UNDOING,
    SIGNAL_UNDONE,
    SIGNAL_FLAGGED,
    SIGNAL_DISCARDED
};

static constexpr size_t PROCESS_MESSAGE_BYTES_MAX = 1024;
/* Positions and signals that one command passes.  A timer continues with the rest. */
static constexpr uint32_t PROCESS_STEPS_PER_COMMAND = 32;
/* These begin a reason that quotes the application; common/codec/conceal.c knows them. */
#define PROCESS_REASON_FAILED    "the process has failed: "
#define PROCESS_REASON_CANCELLED "the process was cancelled: "

struct process_state {
    enum process_phase phase;
    uint32_t length, value_bytes; /* of the journal */
    uint32_t signals;             /* the next ordinal */
    uint64_t awaited;             /* the hash of the xid of the call that must vote or end; 0: none */
    bool has_progress;            /* the run that is due has added to the journal */
    int64_t ready_us;             /* when the run or the undo that is due first became possible */
    /* Of the call at the open position. */
    uint32_t attempts;
    int64_t give_up_us; /* 0: it has no limit */
    /* Of the wait or the lingering call at the open position; 0: there is none.  A date is a wall time. */
    int64_t deadline_us;
    bool is_date;
    /* After the decision. */
    uint32_t passed_positions, passed_signals;
    bool must_undo_start;
    enum process_undo undo; /* that is due */
    uint32_t undone_signal;

    /* The rest is stored only if some of it is set, which needs LEVEL_FORWARD_PROCESSES. */
    bool repeats_without_limit; /* unless a call names one */
    uint32_t discards;          /* of used signals, each of which has moved the position back */
    /* Of the call at the open position: calls.c. */
    bool has_step_call; /* it is a call of one step, whose transaction has not ended */
    bool must_stop;     /* its last attempt has met a mistake in the code, so its limit does not count */
    bool must_fail;     /* an operator has said so */
    uint32_t round, costly_attempts;
    bool has_handed_steps; /* whose transaction has not ended */
    /* commit.c */
    bool must_restart, is_irrevocable;
    uint32_t final_positions, restarts, forgotten_signals;
    /* The end waits for failed calls that still compensate a step; so many positions have none. */
    bool has_lingering_calls;
    uint32_t ended_positions;
    bool is_finished_by_operator;
    uint32_t kept_signals; /* that it had then; these are not undone */
    uint32_t past_attempts;
};

/* A loaded process.  `xid` is borrowed from the caller, and must not point into the store. */
struct process {
    struct store_txn *store;
    struct assent_bytes xid;
    struct process_state state;
    struct txn txn;
    uint8_t error[PROCESS_MESSAGE_BYTES_MAX]; /* holds that of `txn` until it is saved */
};

/* All but `data` is a copy. */
struct process_entry {
    enum entry_kind kind;
    enum entry_outcome outcome;
    bool is_refused;
    uint32_t signal; /* its ordinal */
    uint64_t at_ms;
    struct store_key name, call;
    /* The result or the message of a call, or the names of an open wait for several, one a line. */
    struct assent_bytes data;
};

/* One that has failed, and that another has followed.  Several that have had no effect may share a row. */
struct process_attempt {
    uint32_t position, count;
    bool has_effect;
    struct process_entry entry; /* of the last of them */
};

/* What operators are told about a signal or the start.  Each text may be empty. */
struct process_label {
    struct assent_bytes undo_name, type, shape;
};

/* All but `value` is a copy. */
struct process_signal {
    enum signal_state state;
    bool has_undo;
    uint32_t position; /* at which it was used; UINT32_MAX: none */
    uint64_t at_ms, undone_ms;
    uint64_t identity; /* the same if a restored cluster gets its id again */
    struct store_key name, id;
    struct assent_bytes value;
};

struct process_start {
    uint32_t version;
    uint64_t at_ms, undone_ms /* 0: it has not been undone */;
    struct assent_bytes context;
};

struct process_restart {
    uint64_t at_ms;
    struct assent_bytes input;
};

/* ---- rows.c.  What a load borrows from the store may be passed to a put. ---- */

/* False: it is no process, or its removal has begun. */
[[nodiscard]] bool process_load(struct store_txn *store, struct assent_bytes xid, struct process *p);
/* The same, with a refusal. */
[[nodiscard]] int process_find(struct apply *a, struct assent_bytes xid, struct process *p);
/* Its state and its head. */
void process_save(struct apply *a, struct process *p);

bool process_has_row(const struct process *p, enum process_row kind, uint32_t number);
void process_remove_row(const struct process *p, enum process_row kind, uint32_t number);
/* The first ordinal from `from` on that has a signal, or else the next one to be given. */
uint32_t process_find_signal(const struct process *p, uint32_t from);
struct process_start process_load_start(const struct process *p);
void process_put_start(const struct process *p, const struct process_start *start);
/* The start stands in for it before the first restart. */
struct process_restart process_load_restart(const struct process *p);
void process_put_restart(const struct process *p, const struct process_restart *restart);
/* Empty: it has none. */
struct store_key process_load_handed(const struct process *p);
void process_put_handed(const struct process *p, struct assent_bytes xid);
void process_load_entry(const struct process *p, uint32_t position, struct process_entry *entry);
/* At the open position. */
void process_put_entry(const struct process *p, const struct process_entry *entry);
void process_load_signal(const struct process *p, uint32_t ordinal, struct process_signal *signal);
void process_put_signal(const struct process *p, uint32_t ordinal, const struct process_signal *signal);
void process_load_attempt(const struct process *p, uint32_t number, struct process_attempt *attempt);
void process_put_attempt(const struct process *p, uint32_t number, const struct process_attempt *attempt);
struct process_label process_load_label(const struct process *p, struct assent_bytes name);
void process_put_label(const struct process *p, struct assent_bytes name, const struct process_label *label);
/* The prefix of a kind of rows, followed by `name` unless that is empty. */
struct assent_bytes process_make_key(struct store_key *k, const struct process *p, enum process_row kind,
                                     struct assent_bytes name);

/* Identifies its last start among all clusters and namespaces, and stays after a restore or a move. */
struct process_start_id {
    char text[33];
};
struct process_start_id process_make_start_id(const struct process *p);

/* The size of a value before it was encrypted, or slightly less. */
size_t process_measure_value(struct assent_bytes value);
/* Refuse a value above `bytes_max` with `code`. */
[[nodiscard]] int process_check_value(struct apply *a, const char *field, struct assent_bytes value,
                                      size_t bytes_max, int code);

static inline struct store_key process_copy_text(struct assent_bytes text)
{
    struct store_key copy;
    key_init(&copy);
    key_tail(&copy, text);
    return copy;
}

static inline uint64_t process_hash_xid(struct assent_bytes xid)
{
    return store_hash(xid, 0) | 1;
}

static inline bool process_is_undecided(const struct process *p)
{
    return txn_stands(&p->txn) == TXN_ACTIVE && p->txn.status != TXN_STOPPED;
}

static inline bool process_is_committing(const struct process *p)
{
    return p->state.phase == PROCESS_COMMITTING || p->state.phase == PROCESS_RESTARTING;
}

static inline uint32_t process_count_signals(const struct process *p)
{
    return p->state.signals - p->state.forgotten_signals;
}

/* Of an open wait or sleep, for bytes_take_to() with a newline. */
static inline struct assent_bytes process_get_awaited_names(const struct process_entry *wait)
{
    return wait->data.size > 0 ? wait->data : key_bytes(&wait->name);
}

/* What a run must name.  It changes whenever the position moves back, which fences the earlier runs. */
static inline struct incarnation process_get_run_incarnation(const struct process *p)
{
    struct incarnation incarnation = p->txn.incarnation;
    incarnation.token += p->state.discards + p->state.restarts;
    return incarnation;
}

/* These two are for a decided process, which leaves out the positions that are final. */
static inline bool process_has_positions(const struct process *p)
{
    return p->state.passed_positions + p->state.final_positions < p->state.length;
}

static inline uint32_t process_find_next_position(const struct process *p)
{
    const struct process_state *s = &p->state;
    return txn_stands(&p->txn) == TXN_COMMITTING ? s->final_positions + s->passed_positions
                                                 : s->length - 1 - s->passed_positions;
}

/* ---- proceed.c.  None of these saves the process, unless it flags it. ---- */

/* A run that is in progress goes on by itself, and any other must be woken. */
enum process_mover { MOVED_BY_RUN, MOVED_BY_OTHER };
/* Record what has happened at the open position, and plan what comes next. */
void process_proceed(struct apply *a, struct process *p, enum process_mover mover);
/* Replace the run or undo that is due, whose report will then be ignored.  0: none is due. */
void process_plan_callback(struct apply *a, struct process *p, int64_t due_us);
/* Count a failure, and try again after the back-off. */
void process_back_off(struct apply *a, struct process *p, struct assent_bytes error);
/* `error` must stay valid until the process is saved. */
void process_count_failure(struct apply *a, struct process *p, struct assent_bytes error);
/* The event of that failure, for alerts. */
void process_emit_failure(struct apply *a, const struct process *p);
void process_forget_failures(struct process *p);
/* Save it, and update the caller's copy of its head. */
void process_save_and_reload(struct apply *a, struct process *p, struct txn *t);
/* Give the open position its outcome. */
void process_append_entry(struct apply *a, struct process *p, struct process_entry *entry,
                          enum process_mover mover);
/* Commit a call that has voted, or roll it back.  False: it has not ended, and the process waits for it. */
bool process_decide_call(struct apply *a, struct process *p, struct assent_bytes xid,
                         enum txn_status decision);
/* Take the last entry back. */
void process_remove_entry(struct apply *a, struct process *p, const struct process_entry *last);

/* ---- calls.c ---- */

void process_follow_open_call(struct apply *a, struct process *p, enum process_mover mover);
/* Stop it unless it has ended.  It is flagged if its row may still commit. */
void process_stop_call(struct apply *a, struct assent_bytes xid);
/* Wait for the transaction of this entry, in place of the next run. */
void process_reopen_call(struct apply *a, struct process *p, const struct process_entry *entry);
/* Has a call of one step more than that step to undo? */
bool process_has_other_work(struct store_txn *store, struct assent_bytes xid, const struct txn *call);

/* Has the transaction of a failed attempt had a step that committed, or an outcome? */
bool process_has_effect(struct store_txn *store, struct assent_bytes xid, const struct txn *call);

/* ---- past.c ---- */

/* The entry at the open position is about to be replaced. */
void process_keep_attempt(struct apply *a, struct process *p);

/* ---- commit.c ---- */

void process_follow_commit(struct apply *a, struct process *p, enum process_mover mover);

/* ---- handover.c ---- */

/* The start's row has named this transaction, and has created the process or not.  Both save. */
void process_take_steps(struct apply *a, struct process *p, struct assent_bytes xid);
void process_refuse_steps(struct apply *a, struct assent_bytes xid);
/* Like process_decide_call(), which may also stop it. */
void process_decide_handed(struct apply *a, struct process *p, enum txn_status decision);

/* ---- signal.c ---- */

/* A later declaration may make a signal harmless or add an undo, but take neither away. */
void process_declare_signal(const struct process *p, struct assent_bytes name, bool has_undo,
                            bool is_harmless);
/* Give the open wait the oldest unused signal of its names.  False: there is none. */
bool process_use_signal(struct process *p, struct process_entry *wait);
bool process_has_awaited_name(const struct process_entry *wait, struct assent_bytes name);
/* It will neither be used nor undone, so flag it unless it is harmless. */
void process_drop_signal(struct apply *a, struct process *p, uint32_t ordinal);
/* Of a decided process: mark an unused signal as one to undo, or else drop it.  True: it has an undo. */
bool process_reject_signal(struct apply *a, struct process *p, uint32_t ordinal);

/* ---- dates.c: the deadline of the wait at the open position ---- */

bool process_is_overdue(const struct apply *a, const struct process *p);
void process_set_deadline(struct apply *a, const struct process *p);
void process_clear_deadline(const struct process *p);

/* ---- view.c ---- */

/* An entry as a run gets it. */
void process_write_entry(const struct process *p, uint32_t position, struct codec_writer *out);

#endif /* STATEMACHINE_PROCESS_ROWS_H */
