/* A participant in a process of its own that takes time, over HTTP, HTTPS and gRPC, and a load of sagas that
 * call it.  The first segment of the path selects its behaviour:
 *
 *   bench.Instant   answers at once
 *   bench.Steady    after SERVICE_STEADY_MS
 *   bench.Slow      after 2 to 5 s
 *   bench.Limited   as bench.Steady for SERVICE_LIMITED_CALLS at a time; 503 to the others */
#ifndef TESTS_ASSENT_BENCH_SERVICE_H
#define TESTS_ASSENT_BENCH_SERVICE_H

#include "assent_bench.h"

#define SERVICE_STEADY_MS     200
#define SERVICE_LIMITED_CALLS 20

enum service_protocol { SERVICE_HTTP, SERVICE_HTTPS, SERVICE_GRPC, SERVICE_PROTOCOL_NR };

struct service_counts {
    _Atomic uint64_t answered, shed, connections;
    _Atomic uint64_t pending, pending_max; /* calls that wait for their answer */
};

struct service {
    pid_t pid;
    char urls[SERVICE_PROTOCOL_NR][80]; /* "https://127.0.0.1:port" */
    struct service_counts *counts;
};

/* The authority of its certificate. */
const char *service_ca_file(void);
void service_start(struct service *s);
void service_stop(struct service *s);

/* ---- clients that each submit one saga of two steps at a time ---- */

struct saga_load_options {
    const char *url, *behaviour;
    uint32_t clients;
    uint32_t paths;    /* the clients' sagas use so many different ones; 0: one */
    uint32_t total;    /* sagas after which they stop; 0: no end */
    uint32_t pause_ms; /* between two sagas of a client */
    bool no_wait;      /* a saga counts once it is accepted; else when it has committed */
};

struct saga_load_result {
    uint64_t done, errors;
    uint64_t latency_sum_ns;
    struct histogram latency;
};

struct saga_load;
struct saga_load *saga_load_open(const char *leader, const struct saga_load_options *options);
/* Run for so long, or until `total` sagas are done; adds to `result`. */
void saga_load_run(struct saga_load *load, double seconds, struct saga_load_result *result);
void saga_load_close(struct saga_load *load);

#endif /* TESTS_ASSENT_BENCH_SERVICE_H */
