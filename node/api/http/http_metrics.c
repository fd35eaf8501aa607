/* Counts HTTP requests by route and status. */
#include "node/api/http/http_metrics.h"

#include <assert.h>

void metrics_http(struct metrics *m, const struct route *route, int http_status, uint64_t took_us)
{
    uint32_t row = route != NULL ? (uint32_t)(route - routes) : METRICS_ROUTES_MAX - 1, code = 0;
    assert(row < METRICS_ROUTES_MAX);
    while (code < METRICS_CODES - 1 && metrics_codes[code] != http_status)
        code++;
    m->http[row][code]++;
    uint32_t kind = route == NULL ? 2 : route->kind == ROUTE_COMMAND ? 0 : route->kind == ROUTE_QUERY ? 1 : 2;
    metrics_observe(&m->http_latency[kind], took_us);
}
