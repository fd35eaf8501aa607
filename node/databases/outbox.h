/* Identifies the registered database of an outbox. */
#ifndef NODE_DATABASES_OUTBOX_H
#define NODE_DATABASES_OUTBOX_H

#include "node/databases/databases.h"

/* Those of statemachine/binding.h. */
enum { OUTBOX_LOCATION, OUTBOX_IDENTITY, OUTBOX_COLUMNS };

/* It uses a new connection.  On success there is one row. */
struct databases_request *outbox_identify(struct databases *db, struct assent_bytes resource,
                                          uint32_t timeout_ms, databases_cb cb, void *data);

#endif /* NODE_DATABASES_OUTBOX_H */
