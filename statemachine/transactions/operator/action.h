/* An operator's action, as operate.c and operate_many.c share it.
 *
 * A retry does not repeat a call that is in progress, or one that a service has accepted; if no other call
 * waits, assentctl says so.  A bulk retry repeats only calls that have failed, and continues suspended
 * transactions.  It leaves a delayed message and a step that waits in a queue alone, and counts them as
 * refused. */
#ifndef STATEMACHINE_OPERATOR_ACTION_H
#define STATEMACHINE_OPERATOR_ACTION_H

#include "statemachine/transactions/decision.h"
#include "statemachine/transactions/suspend.h"

/* What an operator wants; borrows from the command. */
struct order {
    enum act act;
    struct assent_bytes by, branch, why;
    struct assent_bytes decision; /* of settle */
    struct assent_bytes change;   /* of correct, for the audit log */
    struct assent_bytes state;    /* that its preview showed (fingerprint.h); empty: any */
    uint32_t override_at; /* the position of that field, which the evidence follows; 0: there is none */
};

/* Of a TXN_ACT, TXN_ACT_MANY or TXN_RESUME. */
struct order read_order(const struct apply *a);
struct decision read_decision(const struct apply *a, const struct order *o);
/* ASSENT_OK, or INVALID with the field at fault. */
int order_check(struct apply *a, const struct order *o);
/* May it be done to this transaction, as far as its status tells?  Changes nothing. */
int act_check(struct apply *a, const struct txn *t, enum act act);
/* Perform and audit the action, or refuse it and change nothing. */
int act_one(struct apply *a, struct assent_bytes xid, struct txn *t, const struct order *o);

/* Is `branch` the query of the transaction's caller, and is that due? */
bool act_may_correct_query(const struct apply *a, const struct txn *t, struct assent_bytes branch);

#endif /* STATEMACHINE_OPERATOR_ACTION_H */
