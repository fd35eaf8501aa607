/* Replays the calls of tests/golden/identity.tsv against a database. */
#ifndef GUARD_VECTORS_H
#define GUARD_VECTORS_H

#include "assent/guard.h"

struct guard_vectors {
    enum assent_guard_verdict (*branch)(const struct assent_guard_call *call);
    enum assent_guard_outcome (*outcome)(const struct assent_guard_call *call);
    /* `column`, "state" or "token", of the row with this xid and the branch "b". */
    long (*read)(const char *xid, const char *column);
};

/* Fails the running test at the first difference. */
void guard_vectors_replay(const struct guard_vectors *db);

#endif /* GUARD_VECTORS_H */
