/* Crash images of a node's disk, and what production code makes of each.
 *
 * Scripted workloads run on the real bindings of LMDB, and every write and sync is
 * recorded (disk_trace.h). */
#ifndef TESTS_CRASH_IMAGES_H
#define TESTS_CRASH_IMAGES_H

#include <stdbool.h>
#include <stdint.h>

/* What a workload's judge says: NULL, or what is wrong; static. */
struct image_judge {
    const char *name;
    /* Run the workload in `dir` while it is recorded.  False: it ended with an error, which it
     * may when a fault was injected. */
    bool (*run)(const char *dir);
    /* Open the image that `dir` holds, of a crash before event `point` was over. */
    const char *(*judge)(const char *dir, uint64_t point);
};
extern const struct image_judge log_judge, journal_judge, store_judge;

/* What the log's last run told: how often its failure, and acknowledgements after it. */
uint32_t log_failures_told(void);
uint32_t log_told_after_failure(void);

#endif /* TESTS_CRASH_IMAGES_H */
