/* Digests of the state at recent indexes, by which replicas compare their states.
 *
 * Under load, two replicas are rarely at the same index.  So sample k is that of the newest index which is a
 * multiple of 2^k.  Replicas that are d entries apart then usually share the samples from k = log2(d) on. */
#ifndef STATEMACHINE_SAMPLES_H
#define STATEMACHINE_SAMPLES_H

#include <stdint.h>

struct sm;

#define SM_SAMPLES 24

struct sm_sample {
    uint64_t index;  /* 0: this process has not passed such an index since it opened or restored the state */
    uint64_t digest; /* covers sm_digest() and the rows themselves */
};

/* SM_SAMPLES of them, newest first; borrowed until the next sm_apply(). */
const struct sm_sample *sm_read_samples(const struct sm *sm);

#endif /* STATEMACHINE_SAMPLES_H */
