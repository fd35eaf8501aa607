/* How full the state is, and which commands a full one still takes.
 *
 * A replica that cannot write its state is lost, and replicas fill up together.  So the leader
 * stops taking commands that begin something before that happens.  Decisions, reports and
 * clean-up go on: they end transactions, and what has ended is removed after its retention. */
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
    uint64_t next_ms; /* time of the next look */
};

/* The state may have grown: looks once a second at most. */
void room_look(struct node *node);
/* May a command of this type be proposed?  OK or NO_SPACE. */
int room_check(struct node *node, uint32_t type);
/* The same for an encoded command. */
int room_check_bytes(struct node *node, struct assent_bytes command);

#endif /* NODE_ROOM_H */
