/* Brings the routines and triggers of AT mode in a database up to date (at/at.h), while its branches go on.
 *
 * That is needed after an upgrade of assent, after the restore of a dump, and when an enrolled table has a
 * new partition or trigger.  A database in which no table was ever enrolled is left alone. */
#ifndef NODE_DATABASES_AT_UPGRADE_H
#define NODE_DATABASES_AT_UPGRADE_H

#include "node/databases/conn.h"
#include "node/databases/databases.h"

/* Upgrade a resource whose kind has AT mode.  SUCCESS also if there was nothing to do, or if its account
 * may not use AT mode.  It also grants what owner_access.h finds missing, with or without AT mode.
 * Otherwise as the requests of databases.h. */
struct databases_request *at_upgrade_resource(struct databases *db, struct assent_bytes resource,
                                              uint32_t timeout_ms, databases_cb cb, void *data);

/* ---- for requests of this folder ---- */

enum at_upgrade_result {
    AT_UPGRADE_ABSENT,    /* AT mode was never installed */
    AT_UPGRADE_FORBIDDEN, /* the account may not read its tables */
    AT_UPGRADE_NOT_NEEDED,
    AT_UPGRADE_UNDER_WAY, /* by another request */
    AT_UPGRADE_DONE,
    AT_UPGRADE_FAILED /* the request's error says why and what to run */
};
typedef void (*at_upgrade_cb)(struct databases_request *r, enum at_upgrade_result result);

/* Part of each request; private. */
struct at_upgrade {
    at_upgrade_cb cb; /* NULL: none is under way */
    uint32_t step;    /* next statement of the installation, or of a table's plan */
    uint32_t tables;  /* renewed so far */
    bool installed;   /* by this upgrade */
};

/* Upgrade on the connection of a running request, outside a transaction.  `cb` may fire at once. */
void at_upgrade_run(struct databases_request *r, at_upgrade_cb cb);

#endif /* NODE_DATABASES_AT_UPGRADE_H */
