/* Messages from one event loop to another, in order and in batches.
 *
 * The sender collects messages without a lock, and channel_flush() hands all of them over with one wake-up.
 * Whatever the sender wrote before that flush is visible to their handlers.
 *
 * A channel that is not open, such as a zeroed one, runs each message at once on the sender's thread.  The
 * same code can therefore run on two threads or on one. */
#ifndef NODE_BASE_CHANNEL_H
#define NODE_BASE_CHANNEL_H

#include <stdbool.h>
#include <sys/queue.h>
#include <uv.h>

/* Embed it.  It belongs to the channel until its handler is called, which may send it again or free it. */
struct channel_message {
    void *data; /* the argument of the handler */
    /* private */
    void (*handle)(void *data);
    STAILQ_ENTRY(channel_message) link;
};

struct channel {
    uv_async_t wake; /* on the receiver's loop; the owner closes it after channel_close() */
    /* private */
    bool open;
    STAILQ_HEAD(channel_list, channel_message) collected, flushed; /* the sender's; under `mutex` */
    uv_mutex_t mutex;
};

/* Call it before the second thread starts.  False: there are no descriptors for it. */
bool channel_open(struct channel *channel, uv_loop_t *receiver);
/* Call it when only one thread is left, and channel_drain() has returned false. */
void channel_close(struct channel *channel);

/* On the sender's thread. */
void channel_send(struct channel *channel, struct channel_message *message, void (*handle)(void *data));
void channel_flush(struct channel *channel);

/* When only one thread is left: handle what was sent.  False: there was nothing. */
bool channel_drain(struct channel *channel);

#endif /* NODE_BASE_CHANNEL_H */
