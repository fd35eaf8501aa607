/* What the files of the development node share. */
#ifndef NODE_LEADER_DEVELOPMENT_PRIVATE_H
#define NODE_LEADER_DEVELOPMENT_PRIVATE_H

#include <sys/queue.h>

#include "node/databases/outbox_table.h"
#include "node/leader/development/development.h"
#include "node/replica/context.h"

/* A job returns it while it goes on, in place of an assent_error. */
static constexpr int JOB_WAITS = -1;

/* Of a URL or an error in a message. */
static constexpr size_t TARGET_BYTES_MAX = 160;

struct idle {
    bool is_scanning;
    uint64_t index;    /* that was applied when the scan began */
    uint64_t grace_ms; /* loop time until which a caller's conclusion is awaited */
    bool reports_failures;
    uint32_t least_failures; /* of the call that fails most, since the job has seen one; 0: none fails */
    uint64_t repeated_us;    /* skipped beyond the request, to repeat failed calls */
};

enum reset_stage { RESET_NEW, RESET_DRAINING, RESET_EMPTYING, RESET_WIPING };

struct reset {
    enum reset_stage stage;
    uint64_t drain_ms; /* loop time at which calls are cut off */
    struct outbox_table table;
    struct databases_request *request;
    bool is_table_gone, has_failed;
};

struct job {
    STAILQ_ENTRY(job) link;
    struct leader_call *call;
    uint64_t timeout_ms;
    uint64_t until_ms;  /* loop time; 0: it has not begun */
    uint64_t left_us;   /* to be skipped */
    bool is_superseded; /* a reset waits behind it */
    struct idle idle;
    struct reset reset;
    char why[1024]; /* what it waits for, or why it has failed */
};

struct messages {
    struct codec_writer rows;
    uint32_t n;
    bool has_overflowed;
};

struct development {
    struct node *node;
    uv_prepare_t prepare;
    uv_timer_t timer; /* only wakes the loop */
    uint32_t handles;
    STAILQ_HEAD(, job) jobs;
    struct raftlog_propose propose;
    bool is_proposing;
    int proposal_status; /* of the last one */
    bool has_started;
    void (*on_start)(void *data, int status);
    void *on_start_data;
    struct messages messages;
};

/* ---- jobs.c ---- */

/* Propose the command in `w`, and close that.  No job goes on until it is applied, and it fails the present
 * one otherwise.  Returns JOB_WAITS. */
int jobs_propose(struct development *dev, struct codec_writer *w);
/* Continue the present job at this loop time at the latest. */
void jobs_wake_at(struct development *dev, uint64_t time_ms);

/* ---- idle.c and reset.c: each continues a job, and returns JOB_WAITS or how it has ended ---- */

int idle_continue(struct development *dev, struct job *job);
int reset_continue(struct development *dev, struct job *job);
/* The job ends, in any way: let calls and the relay go on. */
void reset_end(struct development *dev, struct job *job);
/* Propose the command that empties and marks the state.  Returns JOB_WAITS. */
int reset_propose_wipe(struct development *dev);

/* ---- failures.c ---- */

struct failure {
    uint32_t count; /* of failed attempts; 0: no call waits for its repetition */
    int64_t due_us; /* elapsed time of the next attempt */
};

/* The call that has failed most often.  If there is one, `why` names it and its last error. */
struct failure failures_find_worst(struct node *node, char *why, size_t why_size);

/* ---- messages.c ---- */

void messages_clear(struct messages *messages);
/* Write the pair "messages", or return LIMIT with the cause in `why`. */
int messages_write(const struct messages *messages, struct codec_writer *out, char *why, size_t why_size);

#endif /* NODE_LEADER_DEVELOPMENT_PRIVATE_H */
