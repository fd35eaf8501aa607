/* A client of Seata's protocol over a node of the harness, one message at a time. */
#include "peer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/api/seata/seata.h"
#include "node/api/seata/seata_pack.h"

void peer_connect(struct peer *p, struct harness *h, int i)
{
    memset(p, 0, sizeof *p);
    p->version = 20000;
    text_init(&p->out, SEATA_FRAME_BYTES_MAX);
    client_open_at(&p->c, h, seata_address_at(h->node[i].seata, 0));
}

void peer_open(struct peer *p, struct harness *h, int i, const char *app, const char *resources)
{
    peer_connect(p, h, i);
    const struct seata_message m = {.type = resources != NULL ? SEATA_REGISTER_RM : SEATA_REGISTER_TM,
                                    .version = bytes_of("2.0.0"),
                                    .application = bytes_of(app),
                                    .group = bytes_of("default_tx_group"),
                                    .resources = bytes_of(resources != NULL ? resources : "")};
    const struct seata_message *answer = peer_ask(p, &m);
    assert(answer->type == m.type + 1 && answer->identified == 1);
}

void peer_close(struct peer *p)
{
    client_close(&p->c);
    text_close(&p->out);
    free(p->room);
}

void peer_send(struct peer *p, enum seata_kind kind, const struct seata_message *m)
{
    text_reset(&p->out);
    const size_t mark = seata_frame_begin(&p->out, kind, ++p->id);
    if (m != NULL)
        seata_body_write(&p->out, m, p->version);
    seata_frame_pack(&p->out, mark, p->packing);
    seata_frame_end(&p->out, mark);
    client_send(&p->c, p->out.base, p->out.size);
}

static void unpack(struct peer *p)
{
    if (p->frame.compressor == SEATA_PLAIN)
        return;
    if (p->room == NULL)
        p->room = malloc(SEATA_FRAME_BYTES_MAX);
    assert(p->room != NULL);
    const uint8_t packing = seata_packing_of(p->frame.compressor, p->frame.body);
    const int64_t size = seata_unpack(packing, p->frame.body, p->room, SEATA_FRAME_BYTES_MAX);
    assert(size >= 0);
    p->frame.body = (struct assent_bytes){p->room, (size_t)size};
}

bool peer_next(struct peer *p)
{
    if (p->taken > 0) {
        p->c.size -= p->taken;
        memmove(p->c.in, p->c.in + p->taken, p->c.size);
        p->taken = 0;
    }
    for (;;) {
        const struct assent_bytes in = {(const uint8_t *)p->c.in, p->c.size};
        const int64_t size = seata_frame_next(in, &p->frame);
        assert(size >= 0);
        if (size > 0) {
            p->taken = (size_t)size;
            unpack(p);
            (void)seata_body_read(p->frame.body, &p->m);
            return true;
        }
        if (!client_more(&p->c))
            return false;
    }
}

const struct seata_message *peer_ask(struct peer *p, const struct seata_message *m)
{
    peer_send(p, SEATA_REQUEST, m);
    bool came = peer_next(p);
    while (came &&
           p->frame.kind == SEATA_REQUEST) /* the node asks too, whenever it wants; it will ask again */
        came = peer_next(p);
    assert(came && p->frame.id == p->id && p->frame.kind == SEATA_RESPONSE);
    return &p->m;
}

int64_t peer_status(struct peer *p, uint32_t type, const char *xid)
{
    const struct seata_message *m = peer_ask(p, &(struct seata_message){.type = type, .xid = bytes_of(xid)});
    assert(m->type == type + 1);
    return m->status;
}

void peer_begin(struct peer *p, int timeout_ms, char xid[128])
{
    const struct seata_message *m = peer_ask(
        p,
        &(struct seata_message){.type = SEATA_BEGIN, .timeout_ms = timeout_ms, .name = bytes_of("buy(int)")});
    assert(m->type == SEATA_BEGIN + 1 && m->result == SEATA_SUCCESS && m->xid.size < 128);
    snprintf(xid, 128, "%.*s", (int)m->xid.size, (const char *)m->xid.base);
}
