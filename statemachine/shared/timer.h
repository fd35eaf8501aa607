/* Timers: what happens because time has passed, without anybody's command.
 *
 * A timer is a row of the store: when it is due, its kind, and an id that says what it is
 * about.  Before a command runs, the state machine fires the timers that are due by the
 * command's time, in the order of the rows: the earliest first, of equal times by kind and then
 * by id, and removals after all others.  So every replica fires the same ones at the same place
 * of the log.  Once sm_next_due_us() has passed the leader proposes a TICK, which has no other
 * effect.
 *
 *   timer_set()     any part of the state machine writes the row
 *   timer_clear()   it takes the row away, because what it waited for has happened
 *   timers_fire()   the time has come: the row goes, and its kind's function runs
 *
 * A new kind is a number and a prototype here, and a row in dispatch/statemachine.c.  Private
 * to statemachine/. */
#ifndef STATEMACHINE_TIMER_H
#define STATEMACHINE_TIMER_H

#include "statemachine/shared/apply.h"

/* Timers fired before one command; the rest waits for the next one (a leader proposes TICK after TICK
 * while something is due), so that a million that are due at once never stop the loop.  The same on
 * every replica.
 *
 * Some kinds only remove what nobody needs any more.  They wait behind all others, and few of them
 * fire before one command: enough for each command to remove what another one like it has left.
 * With nothing else to do a TICK fires more.  Below LEVEL_REMOVALS_WAIT all kinds are equal. */
#define TIMERS_PER_COMMAND_OLD 256
#define TIMERS_PER_COMMAND     16
#define TIMERS_PER_TICK        256
#define REMOVALS_PER_COMMAND   2
#define REMOVALS_PER_TICK      32

/* Kinds; numbers are stored and never reused. */
enum timer_kind {
    TIMER_SESSION = 1,     /* id: client */
    TIMER_REPLY = 2,       /* id: idempotency key */
    TIMER_NODE = 3,        /* id: node name */
    TIMER_TXN = 4,         /* id: xid: timeout */
    TIMER_RETENTION = 5,   /* id: xid: remove a finished transaction */
    TIMER_ACKNOWLEDGE = 6, /* id: xid 0 ordinal: the time for the acknowledgement of a step is over */
    TIMER_DELAY = 7,       /* id: xid: the delay of a message ends */
    TIMER_DISCARDS = 8,    /* id: key of a record of discards.h: its retention ends */
    TIMER_PROCESS = 9,     /* id: xid: its wait times out, or it goes on with its decision */
    TIMER_DATES = 10,      /* no id: the first date for which a process waits */
    TIMER_RESUME = 11,     /* id: a place in the index: more processes go on after a move */
    TIMER_FREEZE = 16,     /* id: key of a wait for a frozen resource */
    TIMER_AUDIT = 17,      /* no id: the oldest acts on record have had their time */
    TIMER_RELEASE = 18,    /* id: xid: remove some more of its released row locks */
    TIMER_ARCHIVE = 19,    /* no id: entries of the archive's queue are settled */
    TIMER_USAGE = 24,      /* no id: count some more of the rows that predate usage.h */
    TIMER_SHORTEN = 25,    /* id: key of a timer: apply a shorter retention to some more, from there on */
    TIMER_KIND_NR
};

/* Set and clear one; to clear it takes the time it was set for. */
void timer_set(struct store_txn *txn, int64_t due_us, enum timer_kind kind, struct assent_bytes id);
void timer_clear(struct store_txn *txn, int64_t due_us, enum timer_kind kind, struct assent_bytes id);
/* Set one of a kind that removes: SESSION, REPLY, RETENTION, AUDIT, ARCHIVE, SHORTEN.
 * timer_clear() finds it. */
void timer_set_removal(struct apply *a, int64_t due_us, enum timer_kind kind, struct assent_bytes id);

struct timer_row {
    int64_t due_us;
    enum timer_kind kind;
    struct store_key id;
};
/* Find the first timer at or after the key `from`, and advance `from` past it.  An empty `from` is the start.
 * The store may be written between calls.  False: none is left. */
bool timer_find_next(struct store_txn *txn, struct store_key *from, struct timer_row *out);
/* The same backwards, among the timers that remove: the last one before `from`, which becomes its key.  An
 * empty `from` is the end. */
bool timer_find_previous_removal(struct store_txn *txn, struct store_key *from, struct timer_row *out);

/* What happens when one is due; its row is gone by then.  The function gets what a command's
 * gets, with `command` NULL, the time and position of the command that made it due, and an
 * `out` whose content is thrown away.  `id` may be borrowed from the store: copy it before the
 * first write. */
typedef void (*timer_fn)(struct apply *a, struct assent_bytes id);
void session_expire(struct apply *a, struct assent_bytes id);
void reply_expire(struct apply *a, struct assent_bytes id);
void node_timer(struct apply *a, struct assent_bytes id);
void txn_timer(struct apply *a, struct assent_bytes id);
void txn_retention(struct apply *a, struct assent_bytes id);
void retention_shorten(struct apply *a, struct assent_bytes id);
void acknowledge_timer(struct apply *a, struct assent_bytes id);
void delay_timer(struct apply *a, struct assent_bytes id);
void discards_expire(struct apply *a, struct assent_bytes id);
void process_take_timer(struct apply *a, struct assent_bytes id);
void process_meet_date(struct apply *a, struct assent_bytes id);
void process_resume_some(struct apply *a, struct assent_bytes id);
void freeze_timer(struct apply *a, struct assent_bytes id);
void release_timer(struct apply *a, struct assent_bytes id);
void audit_expire(struct apply *a, struct assent_bytes id);
void usage_count_rows(struct apply *a, struct assent_bytes id);
void archive_release_entries(struct apply *a, struct assent_bytes id);

/* ---- for statemachine.c ---- */

/* When the first timers are due, kept in memory while nothing changes among them.  INT64_MAX: there
 * is none, or polling is off (hooks.h). */
struct timers {
    int64_t next_due_us;     /* of those that must be on time */
    int64_t next_removal_us; /* of the others */
    uint64_t writes;         /* private: how often the table had been written when it was read */
};
/* Read it again at the next look, whatever was written. */
void timers_forget(struct timers *t);
/* Bring both times up to date. */
void timers_look(struct timers *t, const struct sm *sm, struct store_txn *txn);
/* Runs the function of a kind. */
typedef void (*timer_dispatch_fn)(struct apply *a, enum timer_kind kind, struct assent_bytes id);
/* Fire what is due by a->now_us, as many as may fire before a command, or before a TICK; how many
 * there were. */
uint32_t timers_fire(struct timers *t, struct apply *a, bool tick, timer_dispatch_fn run);

#endif /* STATEMACHINE_TIMER_H */
