/* How long an event loop has been at work. */
#ifndef NODE_BASE_BUSY_TIME_H
#define NODE_BASE_BUSY_TIME_H

#include <uv.h>

/* A clock that stands still while the loop waits for events; only differences have a meaning.  It includes
 * waits for a CPU or a disk in the middle of work.  The loop needs UV_METRICS_IDLE_TIME.  Any thread. */
static inline uint64_t busy_time_read_ns(uv_loop_t *loop)
{
    const uint64_t idle_ns = uv_metrics_idle_time(loop);
    return uv_hrtime() - idle_ns;
}

#endif /* NODE_BASE_BUSY_TIME_H */
