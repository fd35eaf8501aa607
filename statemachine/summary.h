/* What an image contains, read from its file without a state machine. */
#ifndef STATEMACHINE_SUMMARY_H
#define STATEMACHINE_SUMMARY_H

#include <stddef.h>
#include <stdint.h>

#include "common/codec/commands/admin.h"

#define SM_SUMMARY_COUNTS_MAX  24
#define SM_SUMMARY_KEYS_MAX    64
#define SM_SUMMARY_SAMPLES_MAX 24

/* The first of `n` things, as a list for people.  It may hold any bytes. */
struct sm_names {
    uint64_t n, listed;
    char text[1024];
};

/* An encrypted value, by which a key can be tested.  Further characters may follow it in `text`. */
struct sm_sample {
    uint32_t key;
    char ns[NAMESPACE_BYTES_MAX + 1];
    char text[4096];
};

struct sm_summary {
    uint64_t index; /* of the last entry that it includes */
    uint64_t size, digest;
    uint32_t level;      /* feature level */
    char time[64];       /* of the last command, in ISO 8601 */
    bool is_development; /* see development.h */
    uint64_t rows;
    uint64_t transactions;
    uint64_t counted_transactions; /* by the state's own counters: more means that rows are missing */
    uint32_t statuses_n, counts_n, keys_n;
    struct sm_count {
        const char *name; /* static */
        uint64_t n;
    } statuses[SM_SUMMARY_COUNTS_MAX], counts[SM_SUMMARY_COUNTS_MAX];
    uint32_t keys[SM_SUMMARY_KEYS_MAX]; /* the numbers of the encryption keys that it needs */
    uint32_t samples_n;
    struct sm_sample samples[SM_SUMMARY_SAMPLES_MAX];
    char members[MEMBERS_BYTES_MAX]; /* restore_state.h; empty: they are not recorded */
    struct sm_names identities, sequences;
    uint64_t lamport_clocks, vector_clocks, versioned_objects;
};

/* Verify the image that reaches from `offset` to the end of a file: its digest, and the order and number of
 * its rows.  NOT_FOUND, CORRUPT, UNSUPPORTED, IO, NOMEM with a sentence. */
int sm_summarize_image(const char *path, uint64_t offset, struct sm_summary *out, char *err, size_t err_size);

#endif /* STATEMACHINE_SUMMARY_H */
