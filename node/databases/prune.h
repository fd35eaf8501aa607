/* Deletes old guard rows: those of `assent_branch`, then those of AT mode's table of branches.
 *
 * A request reads a page of keys from a snapshot and deletes the expired rows by their primary keys, so it
 * locks no range and waits for no open branch.  It stops after half of its timeout and returns a cursor. */
#ifndef NODE_DATABASES_PRUNE_H
#define NODE_DATABASES_PRUNE_H

#include "node/databases/databases.h"

/* The table, and two keys of 128 characters in hexadecimal. */
#define PRUNE_CURSOR_BYTES_MAX (2 + 2 * 2 * 4 * 128 + 1)

struct prune_order {
    uint64_t age_s; /* only rows that have not been written for so long */
    uint64_t tag;   /* of this cluster's prepared ids, which are the keys of AT mode */
    uint64_t draw;  /* the random number in this cluster's incarnations and generated xids */
    bool exclusive; /* no other cluster uses `assent_branch`, so rows without that number expire too */
    struct assent_bytes after; /* the cursor of the previous request; empty at first */
};

/* The columns of the response's only row.  The cursor is NULL once both tables have been read. */
enum { PRUNE_EXAMINED, PRUNE_DELETED, PRUNE_CURSOR, PRUNE_COLUMNS };

bool prune_is_cursor(struct assent_bytes text);

/* Copies `order`, whose cursor must be valid.  Otherwise as the requests of databases.h. */
struct databases_request *prune_resource(struct databases *db, struct assent_bytes resource,
                                         const struct prune_order *order, uint32_t timeout_ms,
                                         databases_cb cb, void *data);

#endif /* NODE_DATABASES_PRUNE_H */
