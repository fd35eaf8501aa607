/* Crash images of a node's disk, and what production code makes of each.
 *
 * Scripted workloads run on the real bindings of LMDB, and every write and sync is
 * recorded (disk_trace.h). */
#ifndef TESTS_CRASH_IMAGES_H
#define TESTS_CRASH_IMAGES_H

#include <stdbool.h>
#include <stdint.h>

/* Notes of the log's workloads in the trace. */
enum { NOTE_ASKED = 1, NOTE_ACKED = 2 };

/* What a workload's judge says: NULL, or what is wrong; static. */
struct image_judge {
    const char *name;
    /* Run the workload in `dir` while it is recorded.  False: it ended with an error, which it
     * may when a fault was injected. */
    bool (*run)(const char *dir);
    /* Open the image that `dir` holds, of a crash before event `point` was over. */
    const char *(*judge)(const char *dir, uint64_t point);
    /* All that `judge` takes from `point`, as a number: equal images with equal numbers are checked once.
     * NULL: nothing. */
    uint64_t (*expectation)(uint64_t point);
};
/* `growing_judge`: a log without preallocated space. */
extern const struct image_judge log_judge, journal_judge, growing_judge;

/* As journal_judge.judge(), for an image whose synced bytes were damaged: it may be refused as corrupt, or
 * lose its last record with a warning.  `*noticed`: one of these has happened. */
const char *log_check_damaged(const char *dir, uint64_t point, bool *noticed);

/* What the log's last run told: how often its failure, and acknowledgements after it. */
uint32_t log_failures_told(void);
uint32_t log_told_after_failure(void);

#endif /* TESTS_CRASH_IMAGES_H */
