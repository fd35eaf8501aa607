/* The messages that may make RabbitMQ close their channel, and therefore get a channel each.
 *
 * RabbitMQ refuses a forbidden routing key or an oversized message by closing the channel, without naming the
 * message.  It drops the later ones of that channel, and no longer confirms the earlier ones.  Only a message
 * that was alone on its channel is therefore known to be refused.  The others that were in flight are sent
 * again, and may arrive twice. */
#ifndef NODE_BROKER_RABBITMQ_SUSPECTS_H
#define NODE_BROKER_RABBITMQ_SUSPECTS_H

#include "node/executor/brokers/link.h"

static constexpr size_t SUSPECTS_ROUTES_NR = 256;

/* Of one connection.  Zero it, and initialize `waiting`. */
struct suspects {
    struct broker_queue waiting; /* for an idle channel */
    /* private */
    bool has_closure;
    /* Hashes of the exchanges and routing keys whose latest message was refused.  A collision costs only a
     * repetition. */
    uint64_t refused_routes[SUSPECTS_ROUTES_NR];
};

/* Takes all requests that were unconfirmed when the broker closed their channel.  A single one is finished
 * with `cause`; several wait to be sent again. */
void suspects_handle_closure(struct suspects *s, struct broker_queue *unconfirmed, const char *cause);
/* Must this message be sent alone? */
[[nodiscard]] bool suspects_include(const struct suspects *s, const struct broker_message *message);
/* The broker has confirmed the message, so the next ones on its route may share a channel. */
void suspects_clear_route(struct suspects *s, const struct broker_message *message);

#endif /* NODE_BROKER_RABBITMQ_SUSPECTS_H */
