/* A client of Seata's protocol over a node of the harness, one message at a time. */
#ifndef TESTS_SEATA_PEER_H
#define TESTS_SEATA_PEER_H

#include "harness.h"
#include "node/api/seata/seata_body.h"
#include "node/api/seata/seata_frame.h"

struct peer {
    struct client c;
    size_t taken; /* bytes of the last frame, dropped by the next */
    struct text out;
    struct seata_frame frame; /* the last one that came */
    struct seata_message m;   /* its message, unless it was merged */
    int32_t id;               /* of the last request */
    uint32_t version;
    uint8_t packing; /* of what is sent: enum seata_packing */
    uint8_t *room;   /* for bodies that come compressed */
};

/* Connect to node `i` and say nothing. */
void peer_connect(struct peer *p, struct harness *h, int i);
/* As application `app` of client version 2.0.0; `resources` NULL: a transaction manager. */
void peer_open(struct peer *p, struct harness *h, int i, const char *app, const char *resources);
void peer_close(struct peer *p);

/* A frame of its own, with the next id. */
void peer_send(struct peer *p, enum seata_kind kind, const struct seata_message *m);
/* Wait for a frame; false when the connection closes first. */
bool peer_next(struct peer *p);
/* Send a request and wait for its answer, which is in p->m. */
const struct seata_message *peer_ask(struct peer *p, const struct seata_message *m);
/* The same for what has an xid alone: the global status that is answered. */
int64_t peer_status(struct peer *p, uint32_t type, const char *xid);
/* Begin a transaction of that time limit; its xid is in `xid`. */
void peer_begin(struct peer *p, int timeout_ms, char xid[128]);

#endif /* TESTS_SEATA_PEER_H */
