/* URLs that name a destination at a registered message broker:
 *
 *   kafka://RESOURCE/TOPIC
 *   rabbitmq://RESOURCE/EXCHANGE[/ROUTING_KEY]     both percent-encoded; amq.default is the default exchange
 *
 * The scheme is the kind of the resource.  The state machine accepts what broker_url_parse() accepts, so a
 * change needs a feature level. */
#ifndef COMMON_BROKER_URL_H
#define COMMON_BROKER_URL_H

#include <stdbool.h>

#include "assent/types.h"

#define LEVEL_BROKERS 13

#define BROKER_KIND_KAFKA     "kafka"
#define BROKER_KIND_RABBITMQ  "rabbitmq"
#define BROKER_NAME_BYTES_MAX 255 /* a short string of AMQP */

struct broker_url {
    struct assent_bytes kind, resource;          /* borrowed from the URL */
    char destination[BROKER_NAME_BYTES_MAX + 1]; /* topic or exchange; "" is the default exchange */
    char routing_key[BROKER_NAME_BYTES_MAX + 1];
};

/* By the scheme alone. */
bool broker_url_is(struct assent_bytes url);
bool broker_url_parse(struct assent_bytes url, struct broker_url *out);

#endif /* COMMON_BROKER_URL_H */
