/* What the files of the native door share: rpc.c moves bytes, rpc_frame.c gives them
 * their meaning. */
#ifndef NODE_RPC_PRIVATE_H
#define NODE_RPC_PRIVATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/codec/commands/all.h"
#include "common/codec/frame.h"
#include "node/api/request/query.h"
#include "node/api/request/request_access.h"
#include "node/api/rpc/rpc.h"
#include "node/api/tcp/tcp_door.h"
#include "node/leader/leader_call.h"
#include "node/leader/reads/read_gate.h"
#include "node/leader/reads/tso_service.h"
#include "node/replica/context.h"
#include "node/security/access/access.h"

/* A sentence on what is wrong with a command. */
#define WHY_BYTES_MAX 256

#define QUERY_SMALL_BYTES 192

struct rpc_connection {
    struct tcp_connection link;
    struct rpc *rpc;
    struct codec_writer out[2]; /* one gathers, the other is on its way */
    unsigned gathering;
    struct request_buffer unsent; /* results of queries in `out` */
    struct client *admitted;      /* the identity of the current frame, until a call takes it */
    struct principal principal;
    uint64_t session;                 /* the last one that was found to be theirs */
    struct cluster_identity expected; /* of the last CLUSTER frame */
    bool greeted;
};

/* One frame that waits for its answer. */
struct rpc_call {
    struct rpc_connection *connection;
    struct rpc_call *next;
    uint64_t id;
    struct client *identity;
    struct request_buffer buffer; /* the command or query */
    union {
        struct proposal proposal;
        struct query query;
        struct read_wait read;
        struct tso_wait tso;
    } wait;
    uint64_t index, term;         /* of the state that a query reads */
    struct request_reader reader; /* of the result */
    uint8_t *query;               /* `small` or from malloc */
    size_t query_size;
    bool stale;
    struct rpc_wait *query_wait; /* NULL: the query does not wait */
    uint8_t small[QUERY_SMALL_BYTES];
};

struct rpc {
    struct tcp_door door;
    struct node *node;
    struct rpc_call *spare;
    LIST_HEAD(, rpc_wait) parked;
    struct codec_arena frame_arena, command_arena;
    struct codec_writer masked; /* a result without its credentials */
    struct codec_writer opened; /* and with its values decrypted */
    struct rpc_metrics metrics; /* without what the door counts */
};

/* ---- rpc.c ---- */

/* Have rpc_end_waits() called after `ms` at the latest. */
void rpc_sweep_within(struct rpc *rpc, uint64_t ms);

/* ---- rpc_wait.c ---- */

/* Give the call a `query_wait` if its query asks for one; and free that. */
void rpc_open_wait(struct rpc_call *call, const struct command *query);
void rpc_close_wait(struct rpc_call *call);
/* True: this result is not to be sent, and rpc_run_local_query() follows later. */
bool rpc_park_call(struct rpc_call *call, struct assent_bytes result);
/* Respond to the parked calls whose time is over at `now_ms`. */
void rpc_end_waits(struct rpc *rpc, uint64_t now_ms);

/* ---- rpc_frame.c ---- */

/* Run a query on what this node has applied.  Takes the call. */
void rpc_run_local_query(struct rpc_call *call);

/* A decoded frame of a client. */
void rpc_on_frame(struct rpc_connection *c, enum frame_kind kind, uint64_t id, const struct codec_node *list);
/* Log, answer ASSENT_PROTOCOL, and end the connection when that is sent. */
void rpc_refuse(struct rpc_connection *c, uint64_t id, const char *why);

#endif /* NODE_RPC_PRIVATE_H */
