/* The world of an executor's test: a real state machine, two scripted participants, and a log
 * that applies what was proposed on the next turn of the loop.  It runs on the clock of virtual_clock.h. */
#ifndef TESTS_EXECUTOR_WORLD_H
#define TESTS_EXECUTOR_WORLD_H

#include "node/executor/executor.h"
#include "participant.h"
#include "patience.h"
#include "sm_harness.h"

struct world {
    uv_loop_t loop;
    struct sm_harness h;
    struct executor *ex;
    struct participant p, q;
    uv_timer_t log, step;
    struct proposal *first, **last;
    bool log_stopped; /* keep proposals waiting */
    int refuse;       /* so many proposals are refused with BUSY */
    int forget;       /* so many are applied, but answered with UNKNOWN_OUTCOME */
    int ignore;       /* so many change nothing, and none of their reports counts */
    uint32_t proposed, failures;
    struct executor_fault fault; /* the last one; its texts are gone */
    uint32_t faults;
    bool closed;
    char error[300]; /* of the last failed call */
    void *data;      /* the test's */
};

int world_setup(void **state);
int world_teardown(void **state);
/* Open the executor and start it; callbacks, loop and state machine are filled in. */
void world_executor(struct world *w, struct executor_config config);
/* Apply a command; refusals end the test. */
void world_run(struct world *w, uint32_t type, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* A transaction of TCC with one branch, decided. `more`: further fields of the branch. */
void world_commit(struct world *w, const char *xid, uint16_t port, const char *path, const char *more);
/* The saga "t" of two steps, submitted. */
void world_saga(struct world *w, const char *first, const char *second);
/* Does the transaction have this status? */
bool world_stands(struct world *w, const char *xid, const char *status);
/* A few turns in which something unwanted could happen. */
void world_turns(struct world *w, int n);
struct executor_metrics world_metrics(struct world *w);
/* Everything there was to do is done and forgotten. */
void world_assert_idle(struct world *w);

/* The log goes on after `log_stopped`. */
void world_log_start(struct world *w);
/* The callback for executor_close(); it sets `closed`. */
void world_closed(void *data);

/* Turn the loop once, waiting at most 5 ms of virtual time. */
void world_step(struct world *w);
/* Run the loop until `condition` holds. */
#define until(w, condition) step_until(world_step(w), condition)

#endif /* TESTS_EXECUTOR_WORLD_H */
