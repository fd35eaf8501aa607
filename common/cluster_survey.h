/* Which cluster a client belongs to, given what its endpoints report.  libassent and assentctl share this
 * rule; the libraries for Java and Python have the same one. */
#ifndef COMMON_CLUSTER_SURVEY_H
#define COMMON_CLUSTER_SURVEY_H

#include <stddef.h>
#include <stdint.h>

#include "common/cluster_identity.h"

#define CLUSTER_ENDPOINTS_MAX 64
#define CLUSTER_MESSAGE_BYTES 512

struct cluster_survey {
    const char *configured; /* the only acceptable identity; NULL: none is set */
    uint32_t n;
    const char *endpoints[CLUSTER_ENDPOINTS_MAX];
    /* CLUSTER_UNKNOWN also for an endpoint that has not responded. */
    struct cluster_identity found[CLUSTER_ENDPOINTS_MAX];
    bool warned[CLUSTER_ENDPOINTS_MAX];
    bool is_bound; /* `own` is valid */
    struct cluster_identity own;
};

enum cluster_choice {
    CLUSTER_CHOSEN,
    CLUSTER_WAIT,   /* endpoints that have not responded may still be the right ones */
    CLUSTER_REFUSED /* the endpoints disagree, or none is of the configured cluster */
};

/* Forget what was found. */
void cluster_begin_survey(struct cluster_survey *s);

/* With CLUSTER_CHOSEN it sets `own`, and calls `warn` for a change of it and once for each foreign endpoint.
 * Otherwise `message` names the endpoints and their clusters, and is empty if none has responded. */
enum cluster_choice cluster_conclude_survey(struct cluster_survey *s, char message[CLUSTER_MESSAGE_BYTES],
                                            void (*warn)(void *data, const char *message), void *data);

#endif /* COMMON_CLUSTER_SURVEY_H */
