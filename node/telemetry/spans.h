/* Spans of transactions and of calls to participants, for a tracing system: posted to `spans-url` as OTLP
 * over HTTP (JSON), as its collectors take it.
 *
 * The leader tells of what ends while it leads.  Spans wait up to SPANS_WAIT_MS for company; one post is
 * under way at a time, tried SPANS_TRIES times while the receiver is busy or away.  What finds no room
 * meanwhile is dropped and counted: no transaction ever waits for it.  All on the loop thread. */
#ifndef NODE_SPANS_H
#define NODE_SPANS_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "node/base/json.h"
#include "node/executor/executor.h"
#include "node/executor/transport/caller.h"
#include "node/replica/events.h"

#define SPANS_WAIT_MS    1000
#define SPANS_POST_BYTES (256 * 1024)      /* a post leaves at once when it is so large */
#define SPANS_BYTES_MAX  (2 * 1024 * 1024) /* what waits meanwhile, at most */
#define SPANS_TRIES      4
#define SPANS_TIMEOUT_MS 10000

struct node;

struct spans {
    uint64_t sent, failed, dropped; /* spans: taken by the receiver; given up; without room */
    /* private */
    struct node *node;
    struct caller *caller; /* NULL: there is no spans-url */
    struct event_listener listener;
    struct caller_call call;
    uv_timer_t timer;
    struct text waiting, posted;  /* `posted` while it is under way, or to be tried again */
    uint32_t waiting_n, posted_n; /* spans in them */
    uint32_t tries;
    bool calling;
};

/* Opens nothing when the node has no spans-url.  ASSENT_NOMEM. */
int spans_open(struct spans *sp, struct node *node, const struct caller_config *config);
/* For the executor's `called`. */
void spans_called(struct spans *sp, const struct executor_called *call);
/* Drops what waits.  Also after a failed open, or none. */
void spans_close(struct spans *sp);

#endif /* NODE_SPANS_H */
