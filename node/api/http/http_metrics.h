/* Counts HTTP requests by route and status. */
#ifndef NODE_HTTP_METRICS_H
#define NODE_HTTP_METRICS_H

#include "node/api/http/routes.h"
#include "node/replica/counters.h"

/* A request was answered.  `route` NULL: no such path. */
void metrics_http(struct metrics *m, const struct route *route, int http_status, uint64_t took_us);

#endif /* NODE_HTTP_METRICS_H */
