/* URLs that name a destination at a registered message broker:
 *
 *   kafka://RESOURCE/TOPIC
 *   rabbitmq://RESOURCE/EXCHANGE[/ROUTING_KEY][?PROPERTY=VALUE&...]
 *
 * The parts of the latter are percent-encoded, and amq.default is the default exchange.
 * The scheme is the kind of the resource.  The state machine accepts what these functions accept, so a
 * change needs a feature level. */
#ifndef COMMON_BROKER_URL_H
#define COMMON_BROKER_URL_H

#include <stdbool.h>

#include "assent/types.h"

#define BROKER_KIND_KAFKA     "kafka"
#define BROKER_KIND_RABBITMQ  "rabbitmq"
#define BROKER_NAME_BYTES_MAX 255 /* a short string of AMQP */

struct broker_url {
    struct assent_bytes kind, resource, query;   /* borrowed from the URL */
    char destination[BROKER_NAME_BYTES_MAX + 1]; /* topic or exchange; "" is the default exchange */
    char routing_key[BROKER_NAME_BYTES_MAX + 1];
};

/* The properties of an AMQP message that the query of a URL can set. */
enum broker_property {
    BROKER_PROPERTY_TYPE,
    BROKER_PROPERTY_CORRELATION_ID,
    BROKER_PROPERTY_REPLY_TO,
    BROKER_PROPERTY_PRIORITY,
    BROKER_PROPERTY_EXPIRATION,
    BROKER_PROPERTY_NR
};
struct broker_properties {
    char values[BROKER_PROPERTY_NR][BROKER_NAME_BYTES_MAX + 1]; /* "": not set */
};

/* By the scheme alone. */
bool broker_url_is(struct assent_bytes url);
/* Does not look into the query. */
bool broker_url_parse(struct assent_bytes url, struct broker_url *out);
/* Returns NULL, or a static text that says what is wrong. */
const char *broker_url_parse_properties(struct assent_bytes query, struct broker_properties *out);

/* RabbitMQ closes the channel unless such a header is an array. */
bool broker_is_routing_header(struct assent_bytes name);
#define BROKER_ROUTING_HEADER_ERROR "RabbitMQ reserves the headers CC and BCC for routing; choose other names"
/* Does it ask RabbitMQ's delayed message plugin for a delay?  The plugin confirms a message when it stores
 * it, and drops it silently if no queue takes it later. */
bool broker_is_delay_header(struct assent_bytes name, struct assent_bytes value);
#define BROKER_DELAY_HEADER_ERROR "RabbitMQ can lose a message with x-delay; use the field delayMs instead"

#endif /* COMMON_BROKER_URL_H */
