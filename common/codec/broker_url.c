/* URLs of Kafka topics and RabbitMQ exchanges. */
#include "common/codec/broker_url.h"

#include <stdlib.h>

#include "common/codec/text.h"
#include "common/codec/values.h"
#include "common/percent.h"

#define TOPIC_BYTES_MAX   249 /* Kafka's */
#define PUNCTUATION_TOPIC "._-"

/* Remove "KIND://" from the front of `url`. */
static bool take_scheme(struct assent_bytes *url, const char *kind)
{
    const size_t size = strlen(kind);
    if (url->size < size + 3 || memcmp(url->base, kind, size) != 0 || memcmp(url->base + size, "://", 3) != 0)
        return false;
    *url = (struct assent_bytes){url->base + size + 3, url->size - size - 3};
    return true;
}

bool broker_url_is(struct assent_bytes url)
{
    return take_scheme(&url, BROKER_KIND_KAFKA) || take_scheme(&url, BROKER_KIND_RABBITMQ);
}

static bool decode_name(struct assent_bytes text, char out[BROKER_NAME_BYTES_MAX + 1])
{
    size_t size;
    for (size_t i = 0; i < text.size; i++)
        if (text.base[i] <= ' ' || text.base[i] == '?' || text.base[i] == '#')
            return false;
    if (percent_decode(text, false, out, BROKER_NAME_BYTES_MAX, &size) != ASSENT_OK)
        return false;
    out[size] = 0;
    const struct assent_bytes name = {(const uint8_t *)out, size};
    return text_is_utf8(name) && !text_has_control(name);
}

bool broker_url_parse(struct assent_bytes url, struct broker_url *out)
{
    const bool kafka = take_scheme(&url, BROKER_KIND_KAFKA);
    if (!kafka && !take_scheme(&url, BROKER_KIND_RABBITMQ))
        return false;
    out->kind = bytes_of(kafka ? BROKER_KIND_KAFKA : BROKER_KIND_RABBITMQ);
    out->resource = bytes_take_to(&url, '/');
    out->routing_key[0] = 0;
    out->query = (struct assent_bytes){NULL, 0};
    if (!values_check_characters(out->resource, PUNCTUATION_RESOURCE))
        return false;
    if (kafka)
        return url.size <= TOPIC_BYTES_MAX && values_check_characters(url, PUNCTUATION_TOPIC) &&
               decode_name(url, out->destination);
    const uint8_t *mark = url.size > 0 ? memchr(url.base, '?', url.size - 1) : NULL;
    if (mark != NULL) {
        out->query = (struct assent_bytes){mark + 1, url.size - (size_t)(mark + 1 - url.base)};
        url.size -= out->query.size + 1;
    }
    const struct assent_bytes exchange = bytes_take_to(&url, '/');
    if (exchange.size == 0 || !decode_name(exchange, out->destination) || !decode_name(url, out->routing_key))
        return false;
    if (strcmp(out->destination, "amq.default") == 0)
        out->destination[0] = 0;
    return true;
}

static bool is_absent_or_at_most(const char *text, uint64_t max)
{
    return text[strspn(text, "0123456789")] == 0 && strtoull(text, NULL, 10) <= max;
}

const char *broker_url_parse_properties(struct assent_bytes query, struct broker_properties *out)
{
    static const char *const names[BROKER_PROPERTY_NR] = {"type", "correlation_id", "reply_to", "priority",
                                                          "expiration"};
    for (size_t i = 0; i < BROKER_PROPERTY_NR; i++)
        out->values[i][0] = 0;
    while (query.size > 0) {
        struct assent_bytes value = bytes_take_to(&query, '&');
        const struct assent_bytes name = bytes_take_to(&value, '=');
        size_t i = 0;
        while (i < BROKER_PROPERTY_NR && !bytes_equal(name, bytes_of(names[i])))
            i++;
        if (i == BROKER_PROPERTY_NR || out->values[i][0] != 0)
            return "the query takes type, correlation_id, reply_to, priority and expiration, each once";
        if (value.size == 0 || !decode_name(value, out->values[i]))
            return "a property has 1 to 255 bytes of percent-encoded text";
    }
    if (!is_absent_or_at_most(out->values[BROKER_PROPERTY_PRIORITY], UINT8_MAX))
        return "priority is a number from 0 to 255";
    if (!is_absent_or_at_most(out->values[BROKER_PROPERTY_EXPIRATION], UINT32_MAX))
        return "expiration is a number of milliseconds below 2^32";
    if (strcmp(out->values[BROKER_PROPERTY_REPLY_TO], "amq.rabbitmq.reply-to") == 0)
        return "reply_to must name a queue, because assent receives no direct replies";
    return NULL;
}

bool broker_is_routing_header(struct assent_bytes name)
{
    return bytes_equal(name, bytes_of("CC")) || bytes_equal(name, bytes_of("BCC"));
}

/* The plugin takes 0 and negative numbers for no delay, and its consumers get the latter. */
bool broker_is_delay_header(struct assent_bytes name, struct assent_bytes value)
{
    if (!bytes_equal(name, bytes_of("x-delay")) || bytes_equal(value, bytes_of("0")))
        return false;
    bool is_negative = value.size > 1 && value.base[0] == '-';
    for (size_t i = 1; is_negative && i < value.size; i++)
        is_negative = value.base[i] >= '0' && value.base[i] <= '9';
    return !is_negative;
}
