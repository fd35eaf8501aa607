/* What a development node asks of the relay: that it reads all tables now, or empties them. */
#ifndef NODE_LEADER_OUTBOX_TESTING_H
#define NODE_LEADER_OUTBOX_TESTING_H

#include "node/leader/outbox/relay.h"

enum relay_scan {
    RELAY_SCAN_RUNNING,
    RELAY_SCAN_CLEAN, /* no table had anything to do */
    RELAY_SCAN_BUSY   /* one had; scan again */
};

/* Have each table read and swept by a round that begins after this call. */
void relay_begin_scan(struct relay *relay);
/* A table that fails keeps the scan running.  Unless it is clean, `why` names a table and its state. */
enum relay_scan relay_check_scan(struct relay *relay, char *why, size_t why_size);

/* While the relay is paused, no round begins. */
void relay_set_paused(struct relay *relay, bool paused);
bool relay_has_rounds(const struct relay *relay);
/* Forget what was known about the rows of all tables.  No round may be under way. */
void relay_forget_rows(struct relay *relay);

#endif /* NODE_LEADER_OUTBOX_TESTING_H */
