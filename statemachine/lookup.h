/* Queries whose result may be incomplete without the archive.
 *
 * The state machine reads only its own state.  It tells the caller what to look up in the archive, and where
 * the rows of its own page belong among those found there (node/archive/reader.h). */
#ifndef STATEMACHINE_LOOKUP_H
#define STATEMACHINE_LOOKUP_H

#include "common/codec/codec.h"
#include "statemachine/statemachine.h"

/* The order of a row in its listing: a transaction's time of creation (restores.h), an event's time, or
 * the position and number of an audit row. */
struct sm_row_place {
    int64_t place;
    uint32_t number;
};

#define SM_LOSSES_MAX 16u

/* Wall times, both exclusive. */
struct sm_period {
    int64_t from_us, to_us;
};

struct sm_lookup {
    bool needed;        /* if an archive is configured; the fields below are valid only then */
    int64_t first, end; /* of a listing: only places in [first, end) can match */
    int64_t shrunk_us;  /* the place of the shrunk transaction that was asked for; 0: there is none */
    const char *status; /* of a listing: the only final status that can match; NULL: there are several */
    uint32_t rows;      /* of the page */
    /* Of the audit log: restores have undone the rows of these periods.  So they have those beyond a stream's
     * fork, but up to `forks_from_us` the periods alone are exact. */
    struct sm_period lost[SM_LOSSES_MAX];
    uint32_t losses;
    int64_t forks_from_us;
    /* Set by the caller: a list of archived events for QUERY_TIMESTAMP_COMPARE, as the listing shows them;
     * usually NULL. */
    const struct codec_node *events;
    struct sm_row_place row[ASSENT_PAGE_ROWS_MAX];
};

/* As sm_query_as(), and fills in `lookup`. */
struct assent_bytes sm_query_with_lookup(struct sm *sm, struct assent_bytes query, enum role role,
                                         struct sm_lookup *lookup);

/* Does the state hold this transaction, not shrunk?  Then the archive's copy may be out of date. */
bool sm_holds_txn(struct sm *sm, struct assent_bytes ns, struct assent_bytes xid, int64_t place_us);

/* Are actor, reason and subject of this act hidden from a caller with `role` for all namespaces? */
bool sm_hides_act(struct assent_bytes act, enum role role);

#endif /* STATEMACHINE_LOOKUP_H */
