/* One TCP connection that carries frames: receives whole messages, sends queued ones in
 * few writes.
 *
 * Knows nothing of peers or clusters: transport.c decides who may speak.  Private
 * to transport.c. */
#ifndef RAFTLOG_CONNECTION_H
#define RAFTLOG_CONNECTION_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "raftlog/format/message.h"

struct connection;
struct frame;
struct tls_channel;
struct tls_identity;

/* Counters and the scratch array that all connections of a transport share. */
struct connection_shared {
    uint64_t messages_sent, messages_received, messages_refused, bytes_sent, bytes_received;
    uv_buf_t *bufs;
    uint8_t *sealed; /* what TLS reads before it is plain text */
};

/* How a connection speaks. */
struct connection_security {
    struct tls_identity *tls; /* NULL: plain text */
    bool plain_too;           /* who called us may speak plain text, as the first byte tells */
    const char *host;         /* whom we called: its certificate must hold this */
};

struct connection_callbacks {
    /* A message arrived; its byte fields are borrowed until return.  May close
     * the connection. */
    void (*message)(struct connection *c, struct message *m);
    /* The connection failed or the other side closed it; the callee closes it.  `reason` is a
     * short text. */
    void (*failed)(struct connection *c, const char *reason, bool hostile);
    /* The time set with connection_timeout() has passed. */
    void (*timeout)(struct connection *c);
    /* All handles are closed; the memory goes away when this returns. */
    void (*closed)(struct connection *c);
};

struct frame_queue {
    struct frame *head, **tail;
};

struct connection {
    void *owner, *peer; /* the transport's */
    bool outbound;
    bool greeted; /* the other side's HELLO was accepted: other types may come */
    /* private from here on */
    const struct connection_callbacks *callbacks;
    struct connection_shared *shared;
    uv_tcp_t tcp;
    uv_timer_t timer;
    uint32_t handles;
    bool closing;
    struct tls_identity *identity; /* NULL: plain text for sure */
    struct tls_channel *tls;       /* NULL: plain text, or not known yet */
    bool plain_too, sending;       /* TLS: a write is under way */
    uint8_t *rx;                   /* bytes rx_from .. rx_to wait to be parsed */
    size_t rx_capacity, rx_from, rx_to, rx_need;
    struct frame_queue queue, bulk, writing; /* bulk: CHUNK frames, which give way */
    uint64_t queued_bytes;
    uv_write_t write;
};

/* The scratch array of `shared`, once per transport. */
int connection_shared_init(struct connection_shared *shared);
void connection_shared_close(struct connection_shared *shared);

/* Make one at rest.  NULL: out of memory. */
struct connection *connection_new(uv_loop_t *loop, struct connection_shared *shared,
                                  const struct connection_callbacks *callbacks, void *owner);
/* The socket is connected or accepted: set its options and begin to read.  What is sent before
 * the handshake of TLS is complete waits for it.  Non-zero: a libuv error. */
int connection_begin(struct connection *c, uint32_t silence_ms, const struct connection_security *security);
/* Is a handshake of TLS under way, or not even begun by who called us? */
bool connection_shaking(const struct connection *c);
bool connection_secure(const struct connection *c);
/* May the other side speak for this host?  With TLS its certificate must hold the name. */
bool connection_names(const struct connection *c, const char *host);
/* Has a newer identity revoked the other side's certificate?  A handshake that began with other
 * authorities counts as revoked. */
bool connection_revoked(const struct connection *c, const struct tls_identity *identity);
/* Is a part of a frame here, and the rest still to come? */
bool connection_is_receiving(const struct connection *c);
/* Call `timeout` once after `ms`; 0 stops. */
void connection_timeout(struct connection *c, uint32_t ms);
/* Queue a message; borrows until return (entries by reference, bytes copied).  BUSY: it would
 * exceed `queue_bytes_max`; NOMEM. */
int connection_send(struct connection *c, const struct message *m, uint64_t queue_bytes_max);
/* Write what is queued; `failed` may be called before it returns. */
void connection_flush(struct connection *c);
/* Drop queued frames and close the handles; idempotent.  `closed` follows. */
void connection_close(struct connection *c);

#endif /* RAFTLOG_CONNECTION_H */
