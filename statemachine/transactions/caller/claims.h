/* Which copy of a request between services may have work.  Private to statemachine/.
 *
 * Whoever first registers a request's id as a branch takes it: a step of one of its copies, or the claim
 * of a caller that has seen no step.  A service that calls on before its first step takes the id through the
 * next registration anywhere in its chain.  That names the id and a random token of the copy in its field
 * `claims`, as "ID.TOKEN,ID.TOKEN".  The token lets one copy name the id any number of times, and no other.
 *
 * The owner of the steps keeps a hash of each token as a note (branch.h), which shrinks, moves and ends with
 * its branches.  spec/commits.pml has the model of these rules. */
#ifndef STATEMACHINE_CLAIMS_H
#define STATEMACHINE_CLAIMS_H

#include "statemachine/transactions/branch.h"

static constexpr uint32_t CLAIMS_MAX = 32;

/* Borrows from the command. */
struct claims {
    uint32_t count;
    struct {
        struct assent_bytes id;
        uint32_t token;
        bool is_stored; /* set by claims_check() */
    } items[CLAIMS_MAX];
};

/* Those of a COMMAND_TXN_STEP. */
[[nodiscard]] int claims_parse(struct apply *a, struct claims *claims);
/* Refuses a registration of `branch` if somebody else has taken it, or one of the claimed ids. */
[[nodiscard]] int claims_check(struct apply *a, struct assent_bytes xid, struct assent_bytes branch,
                               struct claims *claims);
void claims_store(struct apply *a, struct assent_bytes xid, const struct claims *claims);

#endif /* STATEMACHINE_CLAIMS_H */
