/* The load of `assent-bench participants`: clients that each submit one saga of two steps at a time. */
#ifndef TESTS_ASSENT_BENCH_SAGAS_H
#define TESTS_ASSENT_BENCH_SAGAS_H

#include "assent_bench.h"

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
struct saga_load *saga_load_open(const struct bench_address *leader, const struct saga_load_options *options);
/* Run for so long, or until `total` sagas are done; adds to `result`. */
void saga_load_run(struct saga_load *load, double seconds, struct saga_load_result *result);
void saga_load_close(struct saga_load *load);

#endif /* TESTS_ASSENT_BENCH_SAGAS_H */
