/* Finds the message for which RabbitMQ has closed a channel, and keeps its like away from the others. */
#include "node/executor/brokers/rabbitmq_suspects.h"

#include <string.h>
#include <xxhash.h>

static uint64_t hash_route(const struct broker_url *url)
{
    return XXH3_64bits_withSeed(url->routing_key, strlen(url->routing_key),
                                XXH3_64bits(url->destination, strlen(url->destination)));
}

void suspects_handle_closure(struct suspects *s, struct broker_queue *unconfirmed, const char *cause)
{
    struct broker_request *first = TAILQ_FIRST(unconfirmed);
    s->has_closure = true;
    if (first != NULL && TAILQ_NEXT(first, queue) == NULL) {
        const uint64_t route = hash_route(&first->message.url);
        s->refused_routes[route % SUSPECTS_ROUTES_NR] = route;
        TAILQ_REMOVE(unconfirmed, first, queue);
        link_finish(first, BROKER_REFUSED, cause);
        return;
    }
    /* Most of these will be accepted, so they go ahead of the retries of refused messages. */
    TAILQ_CONCAT(unconfirmed, &s->waiting, queue);
    TAILQ_CONCAT(&s->waiting, unconfirmed, queue);
}

/* Any retry may be that of a refused message; remembering which would take memory without a bound. */
bool suspects_include(const struct suspects *s, const struct broker_message *message)
{
    if (!s->has_closure)
        return false;
    const uint64_t route = hash_route(&message->url);
    return message->is_retry || s->refused_routes[route % SUSPECTS_ROUTES_NR] == route;
}

void suspects_clear_route(struct suspects *s, const struct broker_message *message)
{
    const uint64_t route = hash_route(&message->url);
    if (s->refused_routes[route % SUSPECTS_ROUTES_NR] == route)
        s->refused_routes[route % SUSPECTS_ROUTES_NR] = 0;
}
