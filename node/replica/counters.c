/* The counters that belong to no single module. */
#include "node/replica/counters.h"

const int metrics_codes[METRICS_CODES] = {200, 301, 302, 304, 307, 400, 401, 403, 404, 405, 409, 410,
                                          413, 422, 425, 429, 500, 501, 502, 503, 504, 507, 0};

void metrics_observe(struct raftlog_histogram *h, uint64_t took_us)
{
    h->count++;
    h->sum_us += took_us;
    uint32_t bucket = 0;
    while (bucket < RAFTLOG_BUCKETS - 1 && took_us > raftlog_bucket_us[bucket])
        bucket++;
    h->bucket[bucket]++;
}
