/* After a crash all nodes begin anew at once, and nobody can write until two of them serve.  So the look at
 * what the crash left comes later: sm_look(). */
#include "node/replica/state_look.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "node/replica/context.h"
#include "statemachine/statemachine.h"

/* It takes a processor for seconds.  With this much less priority it gets what the loop leaves. */
#define LOOK_NICE 10

struct state_look {
    uv_work_t work;
    struct node *node;
    atomic_bool stop;
};

static void *look_gently(void *data)
{
    struct state_look *look = data;
    pthread_setname_np(pthread_self(), "state-look");
    /* On Linux this is the priority of one thread.  Lowering it is always allowed. */
    (void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + LOOK_NICE);
    sm_look(look->node->sm, &look->stop);
    return NULL;
}

/* WORKER THREAD.  It keeps its priority, which it could not take back, and waits for one that has less. */
static void run(uv_work_t *work)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, look_gently, work->data) == 0)
        (void)pthread_join(thread, NULL);
}

static void done(uv_work_t *work, int cancelled)
{
    struct state_look *look = work->data;
    struct node *node = look->node;
    node->state_look = NULL;
    if (cancelled == 0 && node_sm_enter(node)) { /* else a restore replaces what it has seen */
        sm_looked(node->sm);
        node_sm_leave(node);
    }
    free(look);
}

void state_look_begin(struct node *node)
{
    struct state_look *look = sm_unseen(node->sm) ? calloc(1, sizeof *look) : NULL;
    if (look == NULL)
        return; /* the next start looks first */
    assert(node->state_look == NULL);
    look->node = node;
    look->work.data = look;
    node->state_look = look;
    int rv = uv_queue_work(node->loop, &look->work, run, done);
    assert(rv == 0);
}

void state_look_stop(struct node *node)
{
    if (node->state_look != NULL)
        node->state_look->stop = true;
}
