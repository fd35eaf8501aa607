/* The door for Seata's clients: compressed bodies that arrive.
 *
 * Small ones are unpacked at once.  What turns out to be larger goes to the node's worker, and its connection
 * is not read meanwhile.  Nobody who has not registered yet has anything large to say. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/api/seata/seata_pack.h"
#include "node/api/seata/seata_private.h"

#define HERE_BYTES_MAX (64u * 1024)

struct unpacking {
    struct worker_job job;
    struct seata_connection *connection;
    int32_t id;
    uint8_t packing;
    int64_t size; /* unpacked, or why not */
    uint8_t *out;
    size_t packed_size;
    uint8_t packed[];
};

/* Of `limit` bytes, if that is the reason. */
static void refuse(struct seata_connection *c, const struct unpacking *u, uint32_t limit)
{
    char why[SEATA_WHY_BYTES];
    if (u->size == SEATA_UNPACK_LARGE)
        snprintf(why, sizeof why, "it has more than %u bytes when it is unpacked", limit);
    else
        snprintf(why, sizeof why,
                 "%s, damaged or not understood here: set transport.compressor to none, gzip, deflater, lz4 "
                 "or zstd",
                 seata_packing_name(u->packing));
    seata_unreadable(c, u->id, "compressor", seata_packing_number(u->packing), why);
}

static void unpack(struct worker_job *job)
{
    struct unpacking *u = (struct unpacking *)job;
    if ((u->out = malloc(SEATA_FRAME_BYTES_MAX)) == NULL)
        abort();
    u->size = seata_unpack(u->packing, (struct assent_bytes){u->packed, u->packed_size}, u->out,
                           SEATA_FRAME_BYTES_MAX);
}

static void on_unpacked(struct worker_job *job)
{
    struct unpacking *u = (struct unpacking *)job;
    struct seata_connection *c = u->connection;
    c->unpacking = false;
    c->packing = u->packing;
    if (job->ran && !c->link.closing && u->size >= 0)
        seata_on_body(c, u->id, (struct assent_bytes){u->out, (size_t)u->size});
    else if (job->ran && !c->link.closing)
        refuse(c, u, SEATA_FRAME_BYTES_MAX);
    free(u->out);
    free(u);
    seata_connection_release(c);
}

/* Too much may wait already, or the node stops: then the client gets no answer. */
static void unpack_later(struct seata_connection *c, const struct seata_frame *frame)
{
    struct worker *worker = &c->seata->node->requests->worker;
    const size_t size = frame->body.size;
    struct unpacking *u = malloc(sizeof *u + size);
    if (u == NULL)
        abort();
    *u = (struct unpacking){.job = {.run = unpack, .done = on_unpacked, .size = size},
                            .connection = c,
                            .id = frame->id,
                            .packing = c->packing,
                            .packed_size = size};
    memcpy(u->packed, frame->body.base, size);
    if (worker->size + size <= REQUEST_WAITING_BYTES_MAX && worker_start(worker, &u->job)) {
        c->unpacking = true;
        seata_connection_hold(c);
        return;
    }
    c->seata->metrics.unanswered++;
    free(u);
}

void seata_unpack_frame(struct seata_connection *c, const struct seata_frame *frame)
{
    uint8_t *out = malloc(HERE_BYTES_MAX);
    if (out == NULL)
        abort();
    const struct unpacking u = {.id = frame->id,
                                .packing = c->packing,
                                .size = seata_unpack(c->packing, frame->body, out, HERE_BYTES_MAX)};
    if (u.size >= 0)
        seata_on_body(c, u.id, (struct assent_bytes){out, (size_t)u.size});
    else if (u.size == SEATA_UNPACK_LARGE && c->registered)
        unpack_later(c, frame);
    else
        refuse(c, &u, HERE_BYTES_MAX);
    free(out);
}
