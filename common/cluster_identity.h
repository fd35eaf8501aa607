/* How nodes and clients name a cluster; docs/build/shipping.md#cluster-identity has the rules. */
#ifndef COMMON_CLUSTER_IDENTITY_H
#define COMMON_CLUSTER_IDENTITY_H

#include <stdbool.h>
#include <string.h>

#define CLUSTER_HEADER            "Assent-Cluster"
#define CLUSTER_GENERATION_HEADER "Assent-Cluster-Generation"
#define CLUSTER_DIGITS            16
/* What a node reports in place of an identity until it has caught up. */
#define CLUSTER_UNKNOWN "unknown"

/* Both are hexadecimal numbers, or empty in a cluster that has no identity yet. */
struct cluster_identity {
    char identity[CLUSTER_DIGITS + 1];   /* survives a restore */
    char generation[CLUSTER_DIGITS + 1]; /* changes at a restore, and so tells a copy from its original */
};

static inline bool cluster_is_valid_identity(const char *text)
{
    return strlen(text) == CLUSTER_DIGITS && strspn(text, "0123456789abcdef") == CLUSTER_DIGITS;
}

static inline bool cluster_is_unknown(const struct cluster_identity *cluster)
{
    return strcmp(cluster->identity, CLUSTER_UNKNOWN) == 0;
}

static inline bool cluster_is_same(const struct cluster_identity *a, const struct cluster_identity *b)
{
    return strcmp(a->identity, b->identity) == 0 && strcmp(a->generation, b->generation) == 0;
}

/* A library ends each xid that it draws with the mark of the generation, by which a restored cluster knows
 * that the xid is younger than the restore.  Borrows from `generation`; empty if that is. */
#define CLUSTER_MARK_DIGITS 6
static inline const char *generation_get_mark(const char *generation)
{
    return generation[0] != '\0' ? generation + CLUSTER_DIGITS - CLUSTER_MARK_DIGITS : generation;
}

#endif /* COMMON_CLUSTER_IDENTITY_H */
