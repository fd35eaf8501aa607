/* Two hash tables for each cluster.  When the newer one is half full, it replaces the older one. */
#include "client/lib/history.h"

#include <stdio.h>
#include <stdlib.h>

#define SLOTS ((size_t)2 * HISTORY_XIDS)

static void free_cluster(struct history_cluster *cluster)
{
    free(cluster->newer);
    free(cluster->older);
}

void history_close(struct history *h)
{
    for (uint32_t i = 0; i <= h->earlier_count; i++)
        free_cluster(&h->clusters[i]);
}

/* FNV-1a. */
static uint64_t hash_bytes(uint64_t hash, const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        hash = (hash ^ bytes[i]) * UINT64_C(0x100000001b3);
    return hash;
}

uint64_t history_hash_xid(const char *ns, struct assent_bytes xid)
{
    const uint64_t hash = hash_bytes(UINT64_C(0xcbf29ce484222325), (const uint8_t *)ns, strlen(ns) + 1);
    return hash_bytes(hash, xid.base, xid.size) | UINT64_C(1) << 63;
}

void history_enter_cluster(struct history *h, const char *identity)
{
    struct history_cluster entered = {.newer = NULL};
    uint32_t at = 0;
    while (at <= h->earlier_count && strcmp(h->clusters[at].identity, identity) != 0)
        at++;
    if (at > h->earlier_count && h->clusters[0].identity[0] == '\0')
        at = 0;
    if (at <= h->earlier_count) {
        entered = h->clusters[at];
    } else if (at == HISTORY_CLUSTERS) {
        free_cluster(&h->clusters[--at]);
        h->clusters[at - 1].has_forgotten = true;
    } else {
        h->earlier_count++;
    }
    memmove(&h->clusters[1], &h->clusters[0], at * sizeof h->clusters[0]);
    (void)snprintf(entered.identity, sizeof entered.identity, "%s", identity);
    h->clusters[0] = entered;
}

/* The slot that holds `hash`, or the empty one for it. */
static size_t find_slot(const uint64_t *table, uint64_t hash)
{
    size_t at = (size_t)((hash ^ hash >> 32) % SLOTS);
    while (table[at] != 0 && table[at] != hash)
        at = (at + 1) % SLOTS;
    return at;
}

void history_record_xid(struct history *h, uint64_t hash)
{
    struct history_cluster *cluster = &h->clusters[0];
    if (cluster->newer == NULL)
        cluster->newer = calloc(SLOTS, sizeof *cluster->newer);
    if (cluster->newer == NULL) {
        cluster->has_forgotten = true;
        return;
    }
    uint64_t *slot = &cluster->newer[find_slot(cluster->newer, hash)];
    cluster->newer_count += *slot == 0;
    *slot = hash;
    if (cluster->newer_count < HISTORY_XIDS)
        return;
    cluster->has_forgotten = cluster->has_forgotten || cluster->older != NULL;
    free(cluster->older);
    cluster->older = cluster->newer;
    cluster->newer = NULL;
    cluster->newer_count = 0;
}

static bool has_xid(const struct history_cluster *cluster, uint64_t hash)
{
    return (cluster->newer != NULL && cluster->newer[find_slot(cluster->newer, hash)] != 0) ||
           (cluster->older != NULL && cluster->older[find_slot(cluster->older, hash)] != 0);
}

bool history_is_current(const struct history *h, uint64_t hash)
{
    return has_xid(&h->clusters[0], hash);
}

bool history_is_earlier(const struct history *h, uint64_t hash)
{
    for (uint32_t i = 1; i <= h->earlier_count; i++)
        if (has_xid(&h->clusters[i], hash))
            return true;
    return false;
}

bool history_has_forgotten(const struct history *h)
{
    for (uint32_t i = 1; i <= h->earlier_count; i++)
        if (h->clusters[i].has_forgotten)
            return true;
    return false;
}
