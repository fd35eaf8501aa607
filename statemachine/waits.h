/* What an unfinished transaction waits for.
 *
 * The state knows all reasons but those of a call, which only the leader's executor can give. */
#ifndef STATEMACHINE_WAITS_H
#define STATEMACHINE_WAITS_H

#include "statemachine/statemachine.h"

/* The numbers are stored nowhere. */
enum sm_wait_reason {
    SM_WAIT_UNKNOWN,         /* it has too many branches to be read now */
    SM_WAIT_APPLICATION,     /* to commit, roll back, submit or end it */
    SM_WAIT_OPERATOR,        /* it is suspended or in doubt */
    SM_WAIT_LOCK,            /* `target` is held by `blocker` */
    SM_WAIT_CHILD,           /* `blocker` */
    SM_WAIT_PARENT,          /* `blocker` */
    SM_WAIT_ORDERING_KEY,    /* `blocker` is the first message of the key `target` */
    SM_WAIT_ACKNOWLEDGEMENT, /* of an accepted step; `target` is its URL, if that is a broker's */
    SM_WAIT_SIGNAL,          /* of a process: the signal `target` */
    SM_WAIT_SLEEP,           /* of a process */
    SM_WAIT_DELAY,           /* before the first call */
    SM_WAIT_RETRY,           /* the back-off before the next attempt */
    SM_WAIT_CONCURRENCY,     /* the call is due, and needs a slot */
    /* Only the executor gives these. */
    SM_WAIT_CLOSED,     /* its namespace is closed, as after a restore */
    SM_WAIT_PAUSE,      /* of the prefix or business type `target` */
    SM_WAIT_BREAKER,    /* of the host or path `target` */
    SM_WAIT_CALL_LIMIT, /* of the prefix `target` */
    SM_WAIT_CONNECTION, /* to the database `target` */
    SM_WAIT_RESPONSE,   /* the call is in progress */
    SM_WAIT_REASON_NR
};

/* Borrowed until the callback returns.  What does not apply is empty, 0 or NULL. */
struct sm_wait {
    enum sm_wait_reason reason;
    struct assent_bytes branch, target;
    struct assent_bytes blocker; /* an xid, without its namespace */
    struct assent_bytes error;   /* of the branch's last call */
    uint32_t failures;           /* of `call`, in a row; a call that is under way has not failed */
    int64_t since_us, until_us;  /* wall time */
    const struct sm_work *call;  /* that is planned, with what scheduling needs */
};

#define SM_WAITS_MAX 16u /* for one transaction */

typedef void (*sm_wait_cb)(void *data, const struct sm_wait *wait);

/* Call `cb` for each wait of the transaction, whose `xid` is as stored; for none if it has ended or does not
 * exist.  `now_us` is on the scale of due times.  Beyond the first few, each branch that is read takes one
 * from `*budget`. */
void sm_find_waits(struct sm *sm, struct assent_bytes xid, int64_t now_us, uint32_t *budget, sm_wait_cb cb,
                   void *data);

/* For how long the work of any transaction has been due without being done, at most; 0: none is.  A
 * planned wait does not count, nor one for an operator or for another transaction.
 *
 * Each call examines a bounded number of transactions, and the next one continues behind them.  So
 * among very many waiting transactions, an overdue one shows only after some calls.  One that has
 * recovered never shows. */
int64_t sm_measure_overdue_us(struct sm *sm, int64_t now_us);

#endif /* STATEMACHINE_WAITS_H */
