/* Sets up a registered database for messages that are sent from inside its transactions. */
#ifndef NODE_DATABASES_OUTBOX_H
#define NODE_DATABASES_OUTBOX_H

#include "node/databases/databases.h"

/* The names of the tables as SQL writes them, and the location and identity of statemachine/binding.h. */
enum { OUTBOX_GUARD_TABLE, OUTBOX_IDENTITY_TABLE, OUTBOX_LOCATION, OUTBOX_IDENTITY, OUTBOX_COLUMNS };

/* Identify the database on a new connection, and create the table of guard rows if it is missing.  On success
 * there is one row. */
struct databases_request *outbox_set_up(struct databases *db, struct assent_bytes resource,
                                        uint32_t timeout_ms, databases_cb cb, void *data);

#endif /* NODE_DATABASES_OUTBOX_H */
