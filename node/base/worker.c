/* One thread beside the loop, for the few pieces of work that would keep the loop too long. */
#include "node/base/worker.h"

#include <stdlib.h>

static void append(struct worker_job ***last, struct worker_job *job)
{
    job->next = NULL;
    **last = job;
    *last = &job->next;
}

/* The first job; NULL: there is none. */
static struct worker_job *take(struct worker_job **first, struct worker_job ***last)
{
    struct worker_job *job = *first;
    if (job == NULL)
        return NULL;
    *first = job->next;
    if (*first == NULL)
        *last = first;
    return job;
}

static void work(void *data)
{
    struct worker *w = data;
    uv_mutex_lock(&w->mutex);
    while (!w->stopping) {
        struct worker_job *job = take(&w->waiting, &w->waiting_last);
        if (job == NULL) {
            uv_cond_wait(&w->work, &w->mutex);
            continue;
        }
        uv_mutex_unlock(&w->mutex);
        job->run(job);
        uv_mutex_lock(&w->mutex);
        job->ran = true;
        append(&w->over_last, job);
        uv_async_send(&w->news);
    }
    uv_mutex_unlock(&w->mutex);
}

static void finish(struct worker *w, struct worker_job *job)
{
    w->size -= job->size;
    job->done(job);
}

/* One job a turn: what follows on the loop may be work for a whole turn too. */
static void on_news(uv_async_t *news)
{
    struct worker *w = news->data;
    uv_mutex_lock(&w->mutex);
    struct worker_job *job = take(&w->over, &w->over_last);
    if (w->over != NULL)
        uv_async_send(&w->news);
    uv_mutex_unlock(&w->mutex);
    if (job != NULL)
        finish(w, job);
}

void worker_init(struct worker *w, uv_loop_t *loop)
{
    *w = (struct worker){0};
    w->waiting_last = &w->waiting;
    w->over_last = &w->over;
    if (uv_async_init(loop, &w->news, on_news) != 0 || uv_mutex_init(&w->mutex) != 0 ||
        uv_cond_init(&w->work) != 0)
        abort();
    w->news.data = w;
}

bool worker_start(struct worker *w, struct worker_job *job)
{
    if (w->stopped)
        return false;
    if (!w->started && uv_thread_create(&w->thread, work, w) != 0)
        return false;
    w->started = true;
    w->size += job->size;
    job->ran = false;
    uv_mutex_lock(&w->mutex);
    append(&w->waiting_last, job);
    uv_cond_signal(&w->work);
    uv_mutex_unlock(&w->mutex);
    return true;
}

void worker_stop(struct worker *w)
{
    if (w->stopped)
        return;
    w->stopped = true;
    if (w->started) {
        uv_mutex_lock(&w->mutex);
        w->stopping = true;
        uv_cond_signal(&w->work);
        uv_mutex_unlock(&w->mutex);
        uv_thread_join(&w->thread);
    }
    for (struct worker_job *job; (job = take(&w->over, &w->over_last)) != NULL;)
        finish(w, job);
    for (struct worker_job *job; (job = take(&w->waiting, &w->waiting_last)) != NULL;)
        finish(w, job);
}

void worker_close(struct worker *w)
{
    worker_stop(w);
    uv_cond_destroy(&w->work);
    uv_mutex_destroy(&w->mutex);
    uv_close((uv_handle_t *)&w->news, NULL);
}
