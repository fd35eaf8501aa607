/* What only a development node does: it waits until it is idle, skips time, lists the messages that it has
 * sent, and resets itself.  spec/development-node.md specifies them.
 *
 *     jobs.c      runs one request at a time, before each poll of the loop
 *     idle.c      waits until nothing is due or in flight, and skips from deadline to deadline
 *     failures.c  finds the calls that keep failing
 *     reset.c     empties the outbox tables and the state
 *     messages.c  the list of sent messages
 *
 * All on the loop thread. */
#ifndef NODE_LEADER_DEVELOPMENT_H
#define NODE_LEADER_DEVELOPMENT_H

#include <stdint.h>

struct codec_node;
struct development;
struct leader_call;
struct node;
struct sm_work;

/* A development node must let its requests take this long. */
static constexpr uint64_t DEVELOPMENT_REQUEST_MS = 600'000;
static constexpr uint64_t DEVELOPMENT_TIMEOUT_MS_MAX = 590'000;
/* Between two resets. */
static constexpr uint64_t DEVELOPMENT_SKIP_MS_MAX = UINT64_C(40) * 365 * 24 * 3600 * 1000;

/* Gives what development_close() frees. */
struct development *development_open(struct node *node);
/* `cb` fires once when the node serves requests, with an assent_error if its state could not be prepared. */
void development_await_start(struct development *dev, void (*cb)(void *data, int status), void *data);
/* Fails the requests that wait.  Call it after the log has closed, and before the databases do.  NULL is
 * ignored. */
void development_close(struct development *dev);

/* The first attempt to deliver a message has begun.  Borrows `work`. */
void development_record_message(struct development *dev, const struct sm_work *work);

/* The handler of all four leader calls, which returns as leader_call_start() does. */
int development_start_job(struct leader_call *call, const struct codec_node *args);

#endif /* NODE_LEADER_DEVELOPMENT_H */
