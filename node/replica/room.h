/* How full the state is, and which commands a full one still takes.
 *
 * A replica that cannot write its state is lost, and replicas fill up together.  So the leader
 * stops taking commands that begin something before that happens.  Decisions, reports and
 * clean-up go on: they end transactions, and what has ended is removed after its retention.
 * Namespaces with a small part of the state go on in a reserve above the limit (common/share.h). */
#ifndef NODE_ROOM_H
#define NODE_ROOM_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"

struct node;

enum room_level {
    ROOM_FREE,
    ROOM_SCARCE, /* above 80 % of the limit: a warning in the log */
    ROOM_NONE,   /* the limit is reached: nothing new begins */
    ROOM_OVER    /* twice the limit: of requests only those that remove something are taken */
};

struct room {
    uint64_t used, limit; /* bytes; as of the last look */
    enum room_level level;
    uint64_t refused; /* commands */
    /* private */
    uint64_t next_ms;        /* time of the next look */
    uint64_t next_report_ms; /* from when another refusal by a quota is logged */
    char why[256];
};

/* The state may have grown: looks once a second at most. */
void room_look(struct node *node);
/* May the encoded command be proposed?  OK, NO_SPACE, or QUOTA_EXCEEDED with a message in `*why`, which is
 * valid until the next call. */
int room_check(struct node *node, struct assent_bytes command, const char **why);

#endif /* NODE_ROOM_H */
