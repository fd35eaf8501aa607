/* Publishes in Kafka's transactions, so that a former leader cannot overwrite the records of a later one.
 *
 * All leaders of a cluster use one transactional id for a resource.  Initialising a producer with that id
 * raises its epoch: Kafka aborts the open transaction and refuses records of lower epochs (KIP-98).  A former
 * leader could raise the epoch too.  So a producer publishes only after a majority of the cluster has
 * confirmed, later than the initialisation, that this node leads.  Any later leader then gets a higher epoch.
 * A partition refuses the lower epoch once it has a record of the higher one, so this also protects consumers
 * that read uncommitted records.
 *
 * One transaction holds all requests that wait, and they are acknowledged when it has committed.  If it
 * fails, the records that may be the cause get a transaction each, in turns with the others. */
#ifndef NODE_BROKER_KAFKA_FENCE_H
#define NODE_BROKER_KAFKA_FENCE_H

#include "node/executor/brokers/kafka_producer.h"

struct fence;

enum fence_result {
    FENCE_IDLE,
    FENCE_BUSY,  /* call again without waiting */
    FENCE_FAILED /* the session ends, and the error is noted */
};

struct fence *fence_open(struct link *link, const struct link_target *target);
/* Finishes the requests that it has taken. */
void fence_close(struct fence *fence);
/* Obtain the epoch if need be, and publish requests of the link.  Blocks for a bounded time. */
enum fence_result fence_publish(struct fence *fence);

/* Does Kafka grant this transactional producer an epoch in time?  If not, `warning` says why. */
bool fence_test(struct producer *p, const struct link_target *target, uint64_t deadline_ms,
                char warning[BROKERS_ERROR_BYTES_MAX]);

#endif /* NODE_BROKER_KAFKA_FENCE_H */
