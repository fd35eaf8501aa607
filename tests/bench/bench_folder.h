/* What the benchmarks of the state machine share: clocks, and the folder that they leave. */
#ifndef BENCH_FOLDER_H
#define BENCH_FOLDER_H

#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

#include "common/directory.h"

/* CLOCK_PROCESS_CPUTIME_ID counts this program alone, however busy the machine is. */
static inline double bench_seconds(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (double)t.tv_sec + (double)t.tv_nsec * 1e-9;
}

/* Remove a folder with all that is in it. */
static inline void bench_remove(const char *dir)
{
    (void)directory_remove(dir);
}

#endif /* BENCH_FOLDER_H */
