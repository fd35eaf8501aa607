/* Slows the admission of new transactions while the leader is overloaded, so that accepted ones finish first.
 *
 * The throttle limits how many new transactions are between their proposal and their apply.  Others wait in
 * the order of their arrival, and all other commands pass them.  The limit shrinks while the event loop has
 * no time to spare or the store's compactions fall behind, and it is 0 while applying is paused.  Otherwise
 * it grows until it is lifted, so distant followers or slow disks do not bound the rate.
 *
 * A small command can write much, such as a message to a topic, so a fixed limit applies to those bytes.
 * A message counts with its copies for all subscribers, and the execution of a business type with its
 * branches.  New transactions wait while the leader has 4 MiB of such copies and branches to apply.
 *
 * Once the oldest new transaction has waited for a quarter of `request-timeout-ms`, or the queue holds
 * `queue-mb`, further ones are refused at once.  One that has waited for half of it is refused too. */
#ifndef NODE_LEADER_CHECKS_THROTTLE_H
#define NODE_LEADER_CHECKS_THROTTLE_H

#include <sys/queue.h>
#include <uv.h>

#include "node/leader/checks/proposal.h"

#define THROTTLE_LIFTED 4096u

struct throttle {
    uint32_t limit; /* up to THROTTLE_LIFTED */
    uint32_t waiting;
    uint64_t refused, waited_ms;
    /* private */
    struct node *node;
    STAILQ_HEAD(, proposal) queue;
    uint64_t queue_bytes;
    uint32_t admitted;
    uint64_t expansion_bytes; /* of the admitted ones */
    uint64_t adjusted_ns, busy_ns;
    uv_timer_t timer;
};

void throttle_init(struct throttle *t, struct node *node);
/* After the log has closed.  The commands that still wait get SHUTDOWN. */
void throttle_close(struct throttle *t);

/* BUSY if the command would begin a transaction and the queue is too long. */
int throttle_check_overload(struct proposal *p);
/* Passes the command at once or later.  One that has waited too long gets BUSY. */
int throttle_admit(struct proposal *p);
bool throttle_release(struct proposal *p, int status, struct assent_bytes result);

/* The next limit.  `busy_percent`: of the event loop, since the last call. */
uint32_t throttle_choose_limit(uint32_t limit, uint32_t busy_percent, uint64_t level0_files);

#endif /* NODE_LEADER_CHECKS_THROTTLE_H */
