/* getaddrinfo() on a detached thread. */
#include "node/executor/transport/lookup.h"

#include <netdb.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

struct lookup {
    uv_async_t done;
    lookup_cb cb;
    void *data;
    pthread_mutex_t mutex; /* for the members below, but `host` */
    uint32_t owners;       /* the loop and the thread */
    bool cancelled, missing;
    struct networks_addresses found;
    char host[];
};

static void release_lookup(struct lookup *l)
{
    pthread_mutex_lock(&l->mutex);
    const bool last = --l->owners == 0;
    pthread_mutex_unlock(&l->mutex);
    if (!last)
        return;
    pthread_mutex_destroy(&l->mutex);
    free(l);
}

static void *run_thread(void *data)
{
    struct lookup *l = data;
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    const int status = getaddrinfo(l->host, NULL, &hints, &list);
    pthread_mutex_lock(&l->mutex);
    l->missing = status == EAI_NONAME || status == EAI_NODATA;
    for (const struct addrinfo *a = status == 0 ? list : NULL; a != NULL; a = a->ai_next)
        networks_add_address(&l->found, a->ai_addr);
    if (!l->cancelled)
        uv_async_send(&l->done);
    pthread_mutex_unlock(&l->mutex);
    if (status == 0)
        freeaddrinfo(list);
    release_lookup(l);
    return NULL;
}

static void on_closed(uv_handle_t *handle)
{
    release_lookup(handle->data);
}

void lookup_cancel(struct lookup *l)
{
    pthread_mutex_lock(&l->mutex);
    l->cancelled = true;
    pthread_mutex_unlock(&l->mutex);
    uv_close((uv_handle_t *)&l->done, on_closed);
}

static void on_done(uv_async_t *done)
{
    struct lookup *l = done->data;
    lookup_cancel(l); /* it is freed in a later phase of the loop */
    l->cb(l->data, &l->found, l->missing);
}

struct lookup *lookup_start(uv_loop_t *loop, const char *host, lookup_cb cb, void *data)
{
    const size_t size = host[0] == '[' ? strcspn(++host, "]") : strlen(host);
    struct lookup *l = calloc(1, sizeof(*l) + size + 1);
    pthread_t thread;
    if (l == NULL || uv_async_init(loop, &l->done, on_done) != 0) {
        free(l);
        return NULL;
    }
    memcpy(l->host, host, size);
    l->done.data = l;
    l->cb = cb;
    l->data = data;
    l->owners = 2;
    pthread_mutex_init(&l->mutex, NULL);
    if (pthread_create(&thread, NULL, run_thread, l) != 0) {
        l->owners = 1;
        lookup_cancel(l);
        return NULL;
    }
    pthread_detach(thread);
    return l;
}
