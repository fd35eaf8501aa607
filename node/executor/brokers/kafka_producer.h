/* One producer of librdkafka, on the thread of its link. */
#ifndef NODE_BROKER_KAFKA_PRODUCER_H
#define NODE_BROKER_KAFKA_PRODUCER_H

#include <librdkafka/rdkafka.h>

#include "node/executor/brokers/link.h"

enum producer_kind {
    PRODUCER_BATCHING,
    PRODUCER_SINGLE, /* each record is a batch of its own */
    PRODUCER_TRANSACTIONAL
};

/* Zeroed memory is a closed producer.  An open one must not move. */
struct producer {
    rd_kafka_t *kafka; /* NULL: closed */
    uint32_t pending;  /* requests without a delivery report */
    /* private */
    struct producer_handle *handle;
    struct link *link;
    const struct link_target *target;
    struct broker_queue reported;
    rd_kafka_queue_t *events;
    bool all_down, fatal;
    bool explained; /* an error is noted */
};

/* Events of the producer end link_wait().  False: the error is noted. */
bool producer_open(struct producer *p, struct link *link, const struct link_target *target,
                   enum producer_kind kind);
/* Discards what is not sent yet, and finishes all requests that it still has. */
void producer_close(struct producer *p);

/* The list of brokers, for rd_kafka_metadata_destroy().  NULL: none responds, and the error is noted. */
const struct rd_kafka_metadata *producer_fetch_metadata(struct producer *p);
/* Wait for a response of a broker, unless all count as down.  Likewise. */
bool producer_check_connection(struct producer *p);
/* Handle events, waiting up to `timeout_ms` for the first.  False: the producer can only be closed. */
bool producer_poll(struct producer *p, int timeout_ms);

/* Takes the request, until producer_take_reported() gives it back with its `error`. */
void producer_send(struct producer *p, struct broker_request *request);
/* Give up on the pending requests, which are then reported. */
void producer_purge(struct producer *p);
struct broker_request *producer_take_reported(struct producer *p);
/* Finish a request with the outcome that its `error` stands for. */
void producer_finish_request(struct broker_request *request);
/* Was the record discarded for a cause that is not its own? */
bool producer_has_purged(const struct broker_request *request);

#endif /* NODE_BROKER_KAFKA_PRODUCER_H */
