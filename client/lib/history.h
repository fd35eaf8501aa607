/* The xids that a client has used in each cluster, so that it never continues their work in another one.
 * Only hashes are kept, and only the most recent ones. */
#ifndef CLIENT_HISTORY_H
#define CLIENT_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"
#include "common/cluster_identity.h"

/* At least this many xids of a cluster are remembered, and at most twice as many. */
#define HISTORY_XIDS     16384
#define HISTORY_CLUSTERS 8

struct history_cluster {
    char identity[CLUSTER_DIGITS + 1];
    uint64_t *newer, *older; /* hash tables; NULL: empty */
    uint32_t newer_count;
    bool has_forgotten;
};

/* All zero is an empty one. */
struct history {
    struct history_cluster clusters[HISTORY_CLUSTERS]; /* the current one first */
    uint32_t earlier_count;
};

void history_close(struct history *h);
/* Never 0. */
uint64_t history_hash_xid(const char *ns, struct assent_bytes xid);
/* Make this cluster the current one.  A cluster that had no identity keeps its xids. */
void history_enter_cluster(struct history *h, const char *identity);
void history_record_xid(struct history *h, uint64_t hash);
bool history_is_current(const struct history *h, uint64_t hash);
bool history_is_earlier(const struct history *h, uint64_t hash);
/* Could an earlier cluster have xids for which history_is_earlier() is false? */
bool history_has_forgotten(const struct history *h);

#endif /* CLIENT_HISTORY_H */
