/* The operators' pauses of calls to participants (admin/pauses.c).  Apply only stores them; the leader's
 * executor leaves the paused work in the store, so it uses up no attempts. */
#ifndef STATEMACHINE_PAUSE_H
#define STATEMACHINE_PAUSE_H

#include "common/share.h"
#include "statemachine/statemachine.h"

#define SM_PAUSES_LIMIT 256u
#define SM_PAUSES_MAX   SHARE_CAPACITY(SM_PAUSES_LIMIT)

/* Borrowed until the next sm_apply(). */
struct sm_pause {
    bool is_prefix;             /* of URLs, in all namespaces; otherwise it is of a business type of `ns` */
    struct assent_bytes target; /* the prefix or the type */
    struct assent_bytes ns, by, reason;
    int64_t since_us; /* wall time */
};

/* Another number after every change; 0 before the first. */
uint64_t sm_pauses_revision(struct sm *sm);
/* Oldest first; returns their number. */
uint32_t sm_load_pauses(struct sm *sm, struct sm_pause out[SM_PAUSES_MAX]);

#endif /* STATEMACHINE_PAUSE_H */
