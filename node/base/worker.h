/* One thread beside the loop, for the few pieces of work that would keep the loop too long.
 *
 * Jobs run one after the other, in the order they came.  So at most one large body is taken apart
 * at a time, which bounds memory, and nobody else waits for it: snapshots and the resolver use
 * libuv's pool.  The thread starts with the first job. */
#ifndef NODE_WORKER_H
#define NODE_WORKER_H

#include <stdbool.h>
#include <stddef.h>
#include <uv.h>

/* Embed it; it must outlive `done`. */
struct worker_job {
    void (*run)(struct worker_job *job);  /* on the thread */
    void (*done)(struct worker_job *job); /* on the loop, once; `ran` is false when the worker was
                                             stopped before the job's turn */
    size_t size;                          /* bytes it works on */
    bool ran;
    struct worker_job *next; /* private */
};

struct worker {
    size_t size; /* bytes of all jobs that are not done */
    /* private */
    uv_async_t news;
    uv_thread_t thread;
    uv_mutex_t mutex;
    uv_cond_t work;
    bool started, stopped;
    struct worker_job *waiting, **waiting_last; /* under `mutex`, like those below */
    struct worker_job *over, **over_last;
    bool stopping;
};

void worker_init(struct worker *w, uv_loop_t *loop);
/* False: the worker is stopped, or no thread can be had; `done` never fires. */
bool worker_start(struct worker *w, struct worker_job *job);
/* Wait for the job at hand and call `done` of every job, also of those that have not run. */
void worker_stop(struct worker *w);
/* Stops it too.  The loop runs on until its handle is closed. */
void worker_close(struct worker *w);

#endif /* NODE_WORKER_H */
