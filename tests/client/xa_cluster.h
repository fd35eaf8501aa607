/* A scripted cluster behind client/xa/coordinator.h: no node, no network.  It answers as a test
 * says and remembers what it was told. */
#ifndef TESTS_XA_CLUSTER_H
#define TESTS_XA_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include "client/xa/coordinator.h"

#define XA_CLUSTER_TAG UINT64_C(0x1f3a9c04b2d7)

struct xa_cluster {
    /* the script */
    struct xa_resource resource;        /* of every resource */
    int begin;                          /* code of the next begins */
    int commits[4];                     /* codes of the next commits, in order; ASSENT_OK behind them */
    void (*at_commit)(const char *xid); /* runs before a commit is answered; may be NULL */
    const char *identity;               /* NULL: the cluster has none */
    /* what was seen */
    int begins, asked, rollbacks, applied_asks, finished;
    bool own; /* the last commit said that the library finishes the branches */
    uint32_t branches;
    char xid[64];
    struct {
        char branch[72], resource[72], number[24], guard[136];
    } seen[8];
};
extern struct xa_cluster cluster;

#endif /* TESTS_XA_CLUSTER_H */
