/* The statuses of a transaction, which the audit log stores too.  transactions/txn.h explains them.  Private
 * to statemachine/. */
#ifndef STATEMACHINE_TXN_STATUS_H
#define STATEMACHINE_TXN_STATUS_H

/* Numbers are stored and never reused. */
enum txn_status {
    TXN_ACTIVE = 1,
    TXN_PREPARING = 2, /* nested, and voted for commit: waits for the one around it */
    TXN_COMMITTING = 3,
    TXN_COMMITTED = 4,
    TXN_ROLLING_BACK = 5,
    TXN_ROLLED_BACK = 6,
    TXN_SUSPENDED = 7, /* waits for an operator */
    TXN_RUNNING = 8,   /* a saga, or the tries, on the way forward: it may still turn back */
    TXN_STOPPED = 9,   /* given up by an operator: nothing more is called, nothing was taken back */
    TXN_STATUS_NR
};

const char *txn_status_name(enum txn_status status);

#endif /* STATEMACHINE_TXN_STATUS_H */
