/* A subscription, which both simulators run: the requests of its application, and the rows of its service.
 *
 * A checkout reserves in a TCC step, and starts a process that takes that step over.  In each month the
 * function waits for one of two signals, and charges in a TCC step.  It then restarts, or commits and ends
 * after the last month.  The customer repeats signals, and may cancel. */
#ifndef TESTS_SIM_SUBSCRIPTION_H
#define TESTS_SIM_SUBSCRIPTION_H

#include "common/codec/commands/all.h"

#define SUBSCRIPTION_URL "http://plans/"
enum { SUBSCRIPTION_MONTHS = 3, SUBSCRIPTION_SIGNALS = 4, SUBSCRIPTION_CHARGES_MAX = 256 };

/* The xid of its process is "plan" and its number. */
struct subscription {
    uint32_t number;
    bool throws, is_irrevocable; /* in the last month */
    /* The first is the checkout.  The xid is that of the process, a dot and the index. */
    struct charge {
        uint32_t month;
        bool has_row, is_barred;                    /* its caller's */
        bool has_acted, is_confirmed, is_cancelled; /* its step */
    } charges[SUBSCRIPTION_CHARGES_MAX];
    uint32_t charge_count;
    bool is_started, is_start_undone;
    bool is_accepted[SUBSCRIPTION_SIGNALS], is_refunded[SUBSCRIPTION_SIGNALS];
    uint32_t used[SUBSCRIPTION_MONTHS]; /* one more than the signal that a run has seen */
};

/* The customer, or one run.  A zeroed one begins. */
struct subscriber {
    bool is_run;
    int sent;
    uint32_t requests, position, month, charge, signal;
    bool has_failed;
    char incarnation[40];
};

struct subscription_request {
    bool is_query;
    uint32_t type;
    char args[600]; /* for sm_encode() */
};

/* `chance` is a random number.  False: it is done. */
bool subscription_make_request(struct subscription *s, struct subscriber *who, uint32_t chance,
                               struct subscription_request *request);
/* False: it stops. */
bool subscription_take_result(struct subscription *s, struct subscriber *who, const struct result *r);
/* The request by which a restored cluster reads the start's row again. */
void subscription_repeat_start(const struct subscription *s, struct subscription_request *request);
/* Serve a callback other than a run.  False: it is a query, and has barred the row. */
bool subscription_serve(struct subscription *s, struct assent_bytes xid, struct assent_bytes branch,
                        struct assent_bytes op);
/* What contradicts the view of its process, which has ended?  The view is null if it has never started. */
const char *subscription_find_fault(const struct subscription *s, const struct codec_node *view);

#endif /* TESTS_SIM_SUBSCRIPTION_H */
