/* A table of edges, indexed by the hash of the waiter. */
#include "node/databases/at_waits.h"

#include <string.h>

#define HELD_BY " is held by the global transaction "

static uint64_t hash_name(struct assent_bytes name)
{
    uint64_t hash = UINT64_C(14695981039346656037); /* FNV-1a */
    for (size_t i = 0; i < name.size; i++)
        hash = (hash ^ name.base[i]) * UINT64_C(1099511628211);
    return hash;
}

bool at_waits_add(struct at_waits *waits, struct assent_bytes gtrid, const char *error)
{
    const char *name = NULL;
    for (const char *at = error; (at = strstr(at, HELD_BY)) != NULL;) /* the row's key comes first */
        name = at += strlen(HELD_BY);
    if (name == NULL)
        return false;
    size_t size = strcspn(name, " ");
    if (size > 0 && name[size - 1] == ':') /* PostgreSQL's hint follows */
        size--;
    const uint64_t waiter = hash_name(gtrid);
    const uint64_t holder = hash_name((struct assent_bytes){(const uint8_t *)name, size});
    uint64_t next = holder;
    for (uint32_t i = 0; i < AT_WAITS_MAX && waits->edges[next % AT_WAITS_MAX].waiter == next; i++) {
        next = waits->edges[next % AT_WAITS_MAX].holder;
        if (next == waiter)
            return true;
    }
    waits->edges[waiter % AT_WAITS_MAX] = (struct at_wait){waiter, holder};
    return false;
}

bool at_waits_names_holder(struct assent_bytes error)
{
    return error.size > 0 && memmem(error.base, error.size, HELD_BY, strlen(HELD_BY)) != NULL;
}

void at_waits_remove(struct at_waits *waits, struct assent_bytes gtrid)
{
    const uint64_t waiter = hash_name(gtrid);
    if (waits->edges[waiter % AT_WAITS_MAX].waiter == waiter)
        waits->edges[waiter % AT_WAITS_MAX] = (struct at_wait){0};
}
