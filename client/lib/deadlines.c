/* The pending calls of a client in a binary heap, by deadline. */
#include "client/lib/internal.h"

static void heap_put(struct assent_async *c, uint32_t at, struct call *call)
{
    c->heap[at] = call;
    call->heap_at = at;
}

void heap_up(struct assent_async *c, struct call *call)
{
    uint32_t at = call->heap_at;
    while (at > 0 && c->heap[(at - 1) / 2]->deadline_ms > call->deadline_ms) {
        heap_put(c, at, c->heap[(at - 1) / 2]);
        at = (at - 1) / 2;
    }
    heap_put(c, at, call);
}

static void heap_down(struct assent_async *c, struct call *call, uint32_t n)
{
    uint32_t at = call->heap_at;
    for (;;) {
        uint32_t child = 2 * at + 1;
        if (child >= n)
            break;
        if (child + 1 < n && c->heap[child + 1]->deadline_ms < c->heap[child]->deadline_ms)
            child++;
        if (c->heap[child]->deadline_ms >= call->deadline_ms)
            break;
        heap_put(c, at, c->heap[child]);
        at = child;
    }
    heap_put(c, at, call);
}

void heap_remove(struct assent_async *c, struct call *call, uint32_t n)
{
    struct call *last = c->heap[n - 1];
    c->heap[n - 1] = NULL;
    if (last != call) {
        heap_put(c, call->heap_at, last);
        heap_up(c, last);
        heap_down(c, last, n - 1);
    }
}
