/* The one deadline under which tests wait for a condition. */
#ifndef TESTS_PATIENCE_H
#define TESTS_PATIENCE_H

#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* Real time.  It is reached only when a test fails, so it is far above what a loaded machine needs. */
#define PATIENCE_MS 120000

/* The kernel's monotonic clock, also in a program that runs on the virtual clock. */
static inline int64_t real_time_ms(void)
{
    struct timespec now;
    (void)syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Evaluate `step` until `condition` holds.  The test fails after PATIENCE_MS. */
#define step_until(step, condition)                                                                          \
    do {                                                                                                     \
        for (const int64_t end_ = real_time_ms() + PATIENCE_MS; !(condition); (void)(step))                  \
            if (real_time_ms() > end_)                                                                       \
                fail_msg("timed out waiting for: %s", #condition);                                           \
    } while (0)

/* Wait until another thread or process makes `condition` true. */
#define wait_until(condition) step_until(usleep(10000), condition)

#endif /* TESTS_PATIENCE_H */
