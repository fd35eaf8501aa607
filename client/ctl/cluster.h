/* Keeps a run of assentctl with one cluster (docs/build/shipping.md#cluster-identity). */
#ifndef CTL_CLUSTER_H
#define CTL_CLUSTER_H

#include "client/ctl/ctl.h"
#include "common/cluster_identity.h"

/* Ask all endpoints at once, for at most `limit_ms`, and choose the cluster.  False: `a` says why none is
 * chosen, with EXIT_REFUSED if another try cannot help, and otherwise with EXIT_UNREACHABLE.  Only with
 * `may_move` can an emptied cluster replace the one that was chosen before. */
bool cluster_survey_endpoints(const struct ctl *ctl, int64_t limit_ms, bool may_move, struct answer *a);
/* For commands that ask single nodes.  It is also true if no endpoint knows its cluster. */
bool cluster_check_endpoints(const struct ctl *ctl, struct answer *a);

/* NULL: none is chosen yet. */
const struct cluster_identity *cluster_get_own(const struct ctl *ctl);
/* Did the last survey find this endpoint in the chosen cluster?  If not, `a` says why. */
bool cluster_has_endpoint(const struct ctl *ctl, uint32_t index, struct answer *a);

/* Append the headers that make any other cluster refuse a request. */
struct curl_slist *cluster_add_headers(const struct ctl *ctl, struct curl_slist *headers);
/* Did the response of this transfer come from the chosen cluster? */
bool cluster_is_own_response(const struct ctl *ctl, CURL *curl);

#endif /* CTL_CLUSTER_H */
