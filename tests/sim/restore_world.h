/* The world of assent-sim-restores: one state machine, and the applications, participants and operators
 * around it.  These outlive the restore, and keep what the lost cluster has made them do. */
#ifndef TESTS_SIM_RESTORE_WORLD_H
#define TESTS_SIM_RESTORE_WORLD_H

#include "sm_harness.h"
#include "statemachine/outbox.h"

#define WORLD_TXNS_MAX  10u
#define WORLD_PARTS_MAX 64u
#define NO_PARENT       UINT32_MAX

enum kind {
    KIND_TCC,
    KIND_XA,
    KIND_AT,
    KIND_EXECUTED, /* TCC whose tries the cluster calls */
    KIND_DELEGATED,
    KIND_SAGA,
    KIND_ACKNOWLEDGED, /* a saga of asynchronous steps */
    KIND_MESSAGE,
    KIND_WORKFLOW,
    KIND_WAITING, /* a saga with a step that only waits, for a payment */
    KIND_ROW,     /* the same, started by an outbox row */
    KIND_NR
};

enum guard_row { ROW_NONE, ROW_TRIED, ROW_ACCEPTED, ROW_DONE, ROW_UNDONE };

/* A participant's part in a transaction.  Its number is the name of its branch. */
struct part {
    uint32_t txn;
    enum guard_row row;
    int effects;      /* how often its work is in effect; an operator's hand passes by the guard */
    bool is_reserved; /* a try holds something */
    bool is_step;     /* a declared one */
    bool is_payment;  /* its step only waits; the webhook comes only until the cluster has taken it */
};

struct outbox_row {
    enum { OUTBOX_ROW_ABSENT, OUTBOX_ROW_READY, OUTBOX_ROW_SUBMITTED, OUTBOX_ROW_PARKED } state;
    uint64_t owner; /* that has submitted it */
    char mark[SM_OUTBOX_MARK_BYTES + 1];
    char saga[500]; /* members of the command */
};

/* A row of the archive; `status` is empty if there is none. */
struct archived_txn {
    char status[16], outcome[16];
    bool is_uncertain; /* a branch has an outcome, or something is nested in it */
    int64_t created_us, place;
};

struct app_txn {
    enum kind kind;
    uint32_t parent;
    uint32_t caller;   /* the part that is the local transaction of a caller or sender */
    bool has_failed;   /* the application has seen a refusal */
    bool announces;    /* its steps carry the caller's query */
    bool is_announced; /* one of them has confirmed that */
    struct outbox_row row;
    struct archived_txn archived;
};

struct restore_world {
    struct sm_harness h;
    uint64_t random;
    struct app_txn txns[WORLD_TXNS_MAX]; /* the xid is "t" and the number */
    struct part parts[WORLD_PARTS_MAX];
    uint32_t txn_count, part_count;
    uint64_t database_tag; /* of the cluster that its outbox table and its archive name; 0: it has neither */
    bool has_archive;
    bool is_healed; /* no call fails by chance */
    bool is_traced;
};

/* A number below `limit`. */
uint32_t world_draw(struct restore_world *w, uint32_t limit);
/* Apply a command whose arguments are the members of a JSON object.  Gives the code of its result. */
__attribute__((format(printf, 3, 4))) int world_run_command(struct restore_world *w, uint32_t type,
                                                            const char *format, ...);
/* Of "t7" or "p12". */
uint32_t world_parse_number(struct assent_bytes name);
/* False: the cluster does not know it.  Otherwise it is the last result of `w->h`. */
bool world_read_txn(struct restore_world *w, uint32_t txn);
/* Has the member of the last result this text? */
bool world_has_text(struct restore_world *w, const char *path, const char *text);

/* One event of each actor.  It may have no effect. */
void world_begin_txn(struct restore_world *w);
void world_run_application(struct restore_world *w, uint32_t txn);
void world_run_operator(struct restore_world *w, uint32_t txn);
void world_acknowledge_step(struct restore_world *w, uint32_t part);
/* False: none is planned. */
bool world_make_call(struct restore_world *w);

#endif /* TESTS_SIM_RESTORE_WORLD_H */
