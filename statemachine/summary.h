/* What an image contains, read from its file without a state machine. */
#ifndef STATEMACHINE_SUMMARY_H
#define STATEMACHINE_SUMMARY_H

#include <stddef.h>
#include <stdint.h>

#define SM_SUMMARY_COUNTS_MAX 24
#define SM_SUMMARY_KEYS_MAX   64

struct sm_summary {
    uint64_t index; /* of the last entry that it includes */
    uint64_t size, digest;
    uint32_t level; /* feature level */
    char time[64];  /* of the last command, in ISO 8601 */
    uint64_t rows;
    uint64_t transactions;
    uint64_t counted_transactions; /* by the state's own counters: more means that rows are missing */
    uint32_t statuses_n, counts_n, keys_n;
    struct sm_count {
        const char *name; /* static */
        uint64_t n;
    } statuses[SM_SUMMARY_COUNTS_MAX], counts[SM_SUMMARY_COUNTS_MAX];
    uint32_t keys[SM_SUMMARY_KEYS_MAX]; /* the numbers of the encryption keys that it needs */
};

/* Verify the image that reaches from `offset` to the end of a file: its digest, and the order and number of
 * its rows.  NOT_FOUND, CORRUPT, UNSUPPORTED, IO, NOMEM with a sentence. */
int sm_summarize_image(const char *path, uint64_t offset, struct sm_summary *out, char *err, size_t err_size);

#endif /* STATEMACHINE_SUMMARY_H */
