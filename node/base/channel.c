/* Messages from one event loop to another; see channel.h. */
#include "node/base/channel.h"

#include <assert.h>
#include <stdlib.h>

static bool receive(struct channel *channel)
{
    uv_mutex_lock(&channel->mutex);
    struct channel_message *next = STAILQ_FIRST(&channel->flushed);
    STAILQ_INIT(&channel->flushed);
    uv_mutex_unlock(&channel->mutex);
    const bool any = next != NULL;
    while (next != NULL) {
        const struct channel_message *message = next;
        next = STAILQ_NEXT(message, link);
        message->handle(message->data);
    }
    return any;
}

static void on_wake(uv_async_t *wake)
{
    (void)receive(wake->data);
}

bool channel_open(struct channel *channel, uv_loop_t *receiver)
{
    if (uv_async_init(receiver, &channel->wake, on_wake) != 0)
        return false;
    if (uv_mutex_init(&channel->mutex) != 0)
        abort();
    channel->wake.data = channel;
    STAILQ_INIT(&channel->collected);
    STAILQ_INIT(&channel->flushed);
    channel->open = true;
    return true;
}

void channel_close(struct channel *channel)
{
    assert(STAILQ_EMPTY(&channel->collected) && STAILQ_EMPTY(&channel->flushed));
    if (channel->open)
        uv_mutex_destroy(&channel->mutex);
    channel->open = false;
}

void channel_send(struct channel *channel, struct channel_message *message, void (*handle)(void *data))
{
    message->handle = handle;
    if (channel->open)
        STAILQ_INSERT_TAIL(&channel->collected, message, link);
    else
        handle(message->data);
}

void channel_flush(struct channel *channel)
{
    if (STAILQ_EMPTY(&channel->collected))
        return;
    uv_mutex_lock(&channel->mutex);
    STAILQ_CONCAT(&channel->flushed, &channel->collected);
    uv_mutex_unlock(&channel->mutex);
    uv_async_send(&channel->wake);
}

bool channel_drain(struct channel *channel)
{
    channel_flush(channel);
    return channel->open && receive(channel);
}
