/* How the statements of a branch run.  The options are stored in the flag byte of its first statement, whose
 * lowest bit is `any`.
 *
 * Without `any`, a statement that changes or returns no row fails the try.  For a CALL, MariaDB counts the
 * rows of its last statement.  On PostgreSQL, a CALL or DO must attempt a change in a local table, even if it
 * returns a row, and that check takes longer the more tables there are.
 *
 * Of merged branches, the first is prepared and reports all errors, with the statements numbered from its own
 * first one. */
#ifndef STATEMACHINE_TRY_OPTIONS_H
#define STATEMACHINE_TRY_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"

/* In ascending order. */
enum sm_isolation { SM_ISOLATION_DEFAULT, SM_READ_COMMITTED, SM_REPEATABLE_READ, SM_SERIALIZABLE };

#define SM_TRY_SLOTS_MAX 7

struct sm_try_options {
    enum sm_isolation isolation;
    /* Adjacent XA branches in one database share a local transaction.  A prepared branch that waited for its
     * sibling's lock would be a deadlock that the database cannot see. */
    bool merged;   /* the branch before it runs its statements, so its own calls do nothing */
    bool followed; /* the next branch is merged */
    /* Of a transaction's first branch in a PostgreSQL server: how many it prepares there, if several. */
    uint8_t slots;
};

static inline uint8_t sm_try_options_encode(struct sm_try_options o)
{
    return (uint8_t)((unsigned)o.isolation << 1 | (unsigned)o.merged << 3 | (unsigned)o.followed << 4 |
                     (unsigned)o.slots << 5);
}

/* `statements`: as in struct sm_work. */
static inline struct sm_try_options sm_try_options_decode(struct assent_bytes statements)
{
    const unsigned byte = statements.size > 0 ? statements.base[0] : 0;
    return (struct sm_try_options){.isolation = (enum sm_isolation)(byte >> 1 & 3),
                                   .merged = (byte >> 3 & 1) != 0,
                                   .followed = (byte >> 4 & 1) != 0,
                                   .slots = (uint8_t)(byte >> 5)};
}

/* The error of a transaction that is flagged for an interrupted try; it is stored. */
#define SM_TRY_INTERRUPTED_ERROR                                                                             \
    "a try was interrupted, and may have left a write in a table without transactions, such as MyISAM"

#endif /* STATEMACHINE_TRY_OPTIONS_H */
