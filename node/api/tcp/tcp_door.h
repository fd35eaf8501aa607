/* What all doors with protocols of their own on TCP do alike: native, gRPC, Seata's.
 *
 *   tcp_door.c         listeners; connections that come, are let in, have their turn, and go
 *   tcp_connection.c   their bytes: in and out, plain or over TLS
 *
 * A door begins with a `struct tcp_door`, and its connections with a `struct tcp_connection`.  What their
 * bytes mean is a table of functions that it hands over.  All on the loop thread. */
#ifndef NODE_TCP_DOOR_H
#define NODE_TCP_DOOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "assent/types.h"
#include "common/tls/tls_channel.h"
#include "node/api/request/request_limits.h"
#include "node/base/address.h"
#include "node/config/config.h"
#include "node/security/tls_sessions.h"

struct client;
struct node;
struct tls_identity;

/* What is read at a time. */
#define TCP_READ_BYTES (64u * 1024)

struct tcp_connection {
    uv_tcp_t tcp;
    struct tcp_door *door;
    struct tcp_connection *next, *prev;
    struct client *client;             /* NULL: not counted */
    const struct principal *principal; /* whose limits its input counts for; NULL: only its address's */
    char peer[ADDRESS_TEXT_MAX];       /* "ip:port" */
    uint8_t serves;                    /* what its address serves (serves.h); 0: everything */
    uint64_t since_ms;                 /* begun, or the write under way began */
    size_t in_size;                    /* bytes that came and are not taken yet */
    uint32_t in_flight;                /* the door counts what refers to it: it lives so long */
    struct tls_channel *tls;           /* NULL: plain text, or not known yet */
    bool let_in, writing, ending, closing, closed;
    bool dirty;  /* it has its turn */
    bool paused; /* it is not read until it has drained */

    /* private from here on */
    struct tcp_connection *next_dirty;
    uv_write_t write;
    struct tls_identity *identity; /* NULL: plain text for sure */
    struct tls_sessions_entry tls_entry;
    uint8_t *in;
    size_t in_capacity;
    struct request_buffer in_buffer;
    uint64_t held;       /* by all its buffers */
    uint64_t partial_ms; /* since then a part of a frame is here; 0: there is none */
};

struct tcp_door_kind {
    const char *what;        /* is served: for sentences */
    size_t connection_bytes; /* of its connections; they begin as zeros */
    enum tls_part tls;

    /* How much of what came a connection may keep: it grows from `read` to `max` bytes; above `kept` it
     * counts, for its client and for the door, and is given back when it is empty.  All 0: the door takes
     * everything at once. */
    struct {
        size_t read, kept, max;
    } in;

    void (*let_in)(struct tcp_connection *c);
    /* Take what is whole; returns how many bytes that was.  The rest comes again, with more. */
    size_t (*take)(struct tcp_connection *c, struct assent_bytes in);
    /* May a paused one be read on?  NULL: none pauses. */
    bool (*has_drained)(const struct tcp_connection *c);
    /* It speaks something else, or TLS has failed: say why, and let it end. */
    void (*refuse)(struct tcp_connection *c, const char *why);
    /* What is to be written next; none: nothing. */
    struct assent_bytes (*gathered)(struct tcp_connection *c);
    /* That is out of the way; `kept`: but its bytes must stay until gathered() is called again. */
    void (*passed_on)(struct tcp_connection *c, bool kept);
    /* Does nobody need it any more?  It is asked after a turn. */
    bool (*is_over)(const struct tcp_connection *c);
    void (*closes)(struct tcp_connection *c); /* NULL: nothing to do */
    /* Free what it holds, not itself. */
    void (*free)(struct tcp_connection *c);

    void (*quiet)(struct tcp_door *door); /* no connection comes any more; NULL: nothing to do */
    /* Nothing of the door is left: free it. */
    void (*gone)(struct tcp_door *door);
};

struct tcp_listener {
    uv_tcp_t tcp;
    struct tcp_door *door;
    char address[ADDRESS_TEXT_MAX];
    uint8_t serves;
};

struct tcp_door {
    const struct tcp_door_kind *kind;
    struct node *node;
    uint64_t connections_max;
    bool with_tls;             /* if the node has certificates */
    const char *refuses_plain; /* then: why; NULL: both are served */

    struct tcp_listener listener[CONFIG_LISTENERS_MAX];
    uint32_t listeners;
    struct tcp_connection *connections;
    uv_timer_t sweep; /* looks for those that are late; its data is the door */
    bool quiet, closing;
    struct {
        uint64_t accepted, refused;
        uint64_t crowded_out; /* closed because http-body-mb, or the client's part of them, were taken */
        uint64_t bytes_in, bytes_out;
        uint32_t connections; /* now */
    } metrics;

    /* private from here on */
    uint32_t handles; /* and connections */
    struct tcp_connection *dirty;
    uint64_t held; /* by the buffers of all connections */
    uint8_t came[TCP_READ_BYTES], plain[TCP_READ_BYTES];
};

/* ---- tcp_door.c ---- */

/* Listen on all of `where`; port 0 is chosen here.  The members above `listener` are set, the others 0.
 * IO: `err` has a sentence, and the caller closes the door. */
int tcp_door_open(struct tcp_door *door, const struct config_list *where, char *err, size_t err_size);
/* Of listener `i`, with its real port; NULL: there are fewer. */
const char *tcp_door_address(const struct tcp_door *door, uint32_t i);
/* End of the turn of the loop: read on, and write what gathered. */
void tcp_door_turn(struct tcp_door *door);
/* Accept no more connections. */
void tcp_door_quiesce(struct tcp_door *door);
/* Connections that have something to write. */
uint32_t tcp_door_unsent(const struct tcp_door *door);
/* Write what can be written, close every connection.  kind->gone() follows, when nothing holds the door. */
void tcp_door_close(struct tcp_door *door);
/* Something of the door's own goes on until it lets go. */
void tcp_door_hold(struct tcp_door *door);
void tcp_door_let_go(struct tcp_door *door);

/* tcp_door_turn() looks at it: it has something to write, or may be read on. */
void tcp_connection_mark(struct tcp_connection *c);
void tcp_connection_close(struct tcp_connection *c);
/* Something that referred to it has ended: look whether it goes on, or free it. */
void tcp_connection_landed(struct tcp_connection *c);

/* ---- tcp_connection.c ---- */

void tcp_connection_begin(struct tcp_connection *c);
/* Within take(): nothing more is read until it has drained. */
void tcp_connection_pause(struct tcp_connection *c);
/* Nothing more is read; what is to be said is sent, then it ends. */
void tcp_connection_end(struct tcp_connection *c);
/* Let `b`, which begins as zeros, hold `size` bytes for the connection and for `p` (may be NULL); 0 releases
 * it.  NULL, or the limit that forbids it; then nothing has changed.  Shrinking always succeeds. */
const char *tcp_connection_reserve(struct tcp_connection *c, const struct principal *p,
                                   struct request_buffer *b, uint64_t size);
/* Has a frame been arriving for longer than http-read-s? */
bool tcp_connection_is_late(const struct tcp_connection *c, uint64_t now_ms);
void tcp_connection_turn(struct tcp_connection *c);
void tcp_connection_free(struct tcp_connection *c);

#endif /* NODE_TCP_DOOR_H */
