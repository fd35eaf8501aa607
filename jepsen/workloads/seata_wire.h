/* Seata's protocol, as far as the judge speaks it: one request at a time, and nothing compressed. */
#ifndef JEPSEN_SEATA_WIRE_H
#define JEPSEN_SEATA_WIRE_H

#include <stddef.h>
#include <stdint.h>

#include "http.h"
#include "nodes.h"

#define SEATA_WIRE_HEAD 16 /* bytes before the type of the message */

enum seata_wire_type {
    WIRE_BEGIN = 1,
    WIRE_BRANCH_COMMIT = 3,
    WIRE_BRANCH_ROLLBACK = 5,
    WIRE_COMMIT = 7,
    WIRE_ROLLBACK = 9,
    WIRE_BRANCH_REGISTER = 11,
    WIRE_STATUS = 15,
    WIRE_REGISTER_TM = 101,
    WIRE_REGISTER_RM = 103
};

struct seata_wire {
    uint8_t bytes[512];
    size_t size;
};

/* A request of that type without its fields, which follow. */
void seata_wire_begin(struct seata_wire *f, enum seata_wire_type type);
void seata_wire_put(struct seata_wire *f, uint64_t v, size_t width);
/* `width` of its size: 2 or 4. */
void seata_wire_text(struct seata_wire *f, const char *text, size_t width);
/* A successful answer to `request` without its fields, which follow. */
void seata_wire_begin_answer(struct seata_wire *f, const struct seata_wire *request);
bool seata_wire_is_answer(const struct seata_wire *f);
/* Read the field at `*at` and move on.  Beyond the frame's end numbers are 0 and texts are empty. */
uint64_t seata_wire_get(const struct seata_wire *f, size_t *at, size_t width);
void seata_wire_get_text(const struct seata_wire *f, size_t *at, size_t width, char text[64]);
/* Read exactly one frame.  False: the connection has ended, or was silent for ASK_MS. */
bool seata_wire_receive(int fd, struct seata_wire *f);
/* The size of the frame that begins there; 0: not known yet. */
uint32_t seata_wire_size(const struct seata_wire *f);
/* Fill in its size and send it. */
bool seata_wire_send(int fd, struct seata_wire *f);

/* Connect, and log in as a transaction manager, or with `resource` as a resource manager.  -1: nobody
 * there. */
int seata_wire_dial(const struct sut_node *node, const char *resource);
/* Send a request and read its answer, which takes its place.  HTTP_REFUSED: it was not sent. */
enum http_outcome seata_wire_ask(int fd, struct seata_wire *f);
/* The xid in the answer to a begin; "": it was refused. */
void seata_wire_xid(const struct seata_wire *f, char xid[64]);
/* The global status in an answer, in our words; "none": there is no such transaction. */
const char *seata_wire_status(const struct seata_wire *f);

#endif
