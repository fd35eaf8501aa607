/* The part of assent-sim-restores that runs processes, in a world of their own. */
#ifndef TESTS_SIM_RESTORE_PROCESS_H
#define TESTS_SIM_RESTORE_PROCESS_H

#include <stdint.h>

struct process_totals {
    uint64_t ended;
    uint64_t flagged; /* their services contradict them, and they have an outcome */
};

/* Each gives the invariant that does not hold, or null. */
const char *restore_run_processes(uint64_t seed, bool is_traced, struct process_totals *totals);
const char *restore_run_subscription(uint64_t seed, bool is_traced, struct process_totals *totals);

#endif /* TESTS_SIM_RESTORE_PROCESS_H */
