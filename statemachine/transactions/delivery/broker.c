/* Checks the URLs of brokers, and finds what still names a broker. */
#include "statemachine/transactions/delivery/broker.h"

#include <stdio.h>

#include "statemachine/resources/resource.h"
#include "statemachine/shared/development_mark.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn_index.h"

/* Rows that one search may read, because a command must be brief. */
#define ROWS_MAX       10000
#define USER_BYTES_MAX 200

bool broker_is_target(const struct apply *a, struct assent_bytes url)
{
    return a->level >= LEVEL_BROKERS && broker_url_is(url);
}

bool broker_takes_step(const struct apply *a, const struct branch_plan *plan, struct assent_bytes url)
{
    return (plan->of_message || (plan->acknowledge_ms > 0 && a->level >= LEVEL_BROKER_STEPS)) &&
           broker_is_target(a, url);
}

static int parse_url(struct apply *a, const char *field, struct assent_bytes url, struct broker_url *out)
{
    struct broker_properties properties;
    if (!broker_url_parse(url, out) || url.size > ASSENT_URL_BYTES_MAX ||
        (out->query.size > 0 && a->level < LEVEL_AMQP_PROPERTIES))
        return refuse(a, ASSENT_INVALID,
                      "%s: kafka://RESOURCE/TOPIC or rabbitmq://RESOURCE/EXCHANGE/ROUTING_KEY", field);
    const char *problem = broker_url_parse_properties(out->query, &properties);
    return problem == NULL ? ASSENT_OK : refuse(a, ASSENT_INVALID, "%s: %s", field, problem);
}

int broker_check_url(struct apply *a, const char *field, struct assent_bytes url)
{
    struct broker_url parsed;
    return parse_url(a, field, url, &parsed);
}

int broker_check_target(struct apply *a, const char *field, struct assent_bytes url)
{
    struct broker_url parsed;
    struct sm_resource resource;
    if (!broker_is_target(a, url))
        return ASSENT_OK;
    int rv = parse_url(a, field, url, &parsed);
    if (rv == ASSENT_OK && !resource_load(a->txn, parsed.resource, &resource) &&
        development_is_marked(a->txn))
        return ASSENT_OK;
    if (rv == ASSENT_OK)
        rv = resource_load_usable(a, parsed.resource, &resource);
    if (rv != ASSENT_OK)
        return rv;
    if (bytes_equal(resource.kind, parsed.kind))
        return ASSENT_OK;
    return refuse(a, ASSENT_INVALID, "%s: the resource %.*s is of kind %.*s", field, (int)resource.name.size,
                  (const char *)resource.name.base, (int)resource.kind.size,
                  (const char *)resource.kind.base);
}

static bool has_routing_header(const struct codec_node *headers)
{
    for (uint32_t i = 0; i < codec_size(headers); i++)
        if (broker_is_routing_header(codec_as_bytes(codec_key_at(headers, i))))
            return true;
    return false;
}

static bool has_delay_header(const struct codec_node *headers)
{
    for (uint32_t i = 0; i < codec_size(headers); i++) {
        const struct assent_bytes value = codec_as_bytes(codec_value_at(headers, i));
        /* Only the leader can read an encrypted value, and refuses it when it publishes. */
        if (!bytes_have_prefix(value, bytes_of(SEALED_MARK)) &&
            broker_is_delay_header(codec_as_bytes(codec_key_at(headers, i)), value))
            return true;
    }
    return false;
}

/* `options`: where the options begin in the command. */
static int check_publication(struct apply *a, const char *field, struct assent_bytes url,
                             const struct codec_node *headers, uint32_t options)
{
    if (a->level >= LEVEL_AMQP_PROPERTIES && bytes_have_prefix(url, bytes_of(BROKER_KIND_RABBITMQ "://")) &&
        (has_routing_header(headers) ||
         has_routing_header(codec_at(a->command->args, options + OPTION_HEADERS))))
        return refuse(a, ASSENT_INVALID, "headers: " BROKER_ROUTING_HEADER_ERROR);
    if (a->level >= LEVEL_NO_DELAY_PLUGIN && bytes_have_prefix(url, bytes_of(BROKER_KIND_RABBITMQ "://")) &&
        (has_delay_header(headers) || has_delay_header(codec_at(a->command->args, options + OPTION_HEADERS))))
        return refuse(a, ASSENT_INVALID, "headers: " BROKER_DELAY_HEADER_ERROR);
    return broker_check_target(a, field, url);
}

int broker_check_step(struct apply *a, struct assent_bytes url, const struct codec_node *headers)
{
    return check_publication(a, "actionUrl", url, headers, MESSAGE_OPTIONS);
}

int broker_check_saga_step(struct apply *a, const struct branch_plan *step)
{
    const int rv =
        check_publication(a, "actionUrl", step->url[SM_OP_ACTION], step->header_map, SAGA_SUBMIT_OPTIONS);
    return rv != ASSENT_OK ? rv
                           : check_publication(a, "compensateUrl", step->url[SM_OP_COMPENSATE],
                                               step->header_map, SAGA_SUBMIT_OPTIONS);
}

struct search {
    char prefix[sizeof(BROKER_KIND_RABBITMQ ":///") + RESOURCE_NAME_BYTES_MAX]; /* of the broker's URLs */
    uint32_t rows_left;
    char user[USER_BYTES_MAX];
};

static bool names_broker(struct search *s, struct assent_bytes text, const char *what,
                         struct assent_bytes name)
{
    s->rows_left--;
    if (text.size == 0 || memmem(text.base, text.size, s->prefix, strlen(s->prefix)) == NULL)
        return false;
    snprintf(s->user, sizeof(s->user), "%s %.*s", what, (int)name.size, (const char *)name.base);
    return true;
}

/* Topics and business types have keys of a namespace and a name, and rows that hold their URLs as given. */
static bool search_table(struct search *s, struct store_txn *store, enum store_table table, const char *what)
{
    struct store_cursor cursor;
    struct assent_bytes key, row, ns;
    bool found = false;
    store_cursor_open(&cursor, store, table);
    for (bool there = store_cursor_seek(&cursor, (struct assent_bytes){NULL, 0}, &key, &row);
         there && !found && s->rows_left > 0; there = store_cursor_next(&cursor, &key, &row))
        found = key_take_text(&key, &ns) && names_broker(s, row, what, key);
    store_cursor_close(&cursor);
    return found;
}

static bool search_steps(void *data, struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct search *s = data;
    struct branch_plan plan;
    for (uint32_t i = 0; i < t->branches && s->rows_left > 0; i++)
        if (branch_plan_load_head(store, xid, i, &plan) &&
            (names_broker(s, plan.url[SM_OP_ACTION], "the transaction", scoped_name(xid, NULL)) ||
             (txn_get_traits(t)->runs_steps && s->rows_left > 0 &&
              names_broker(s, plan.url[SM_OP_COMPENSATE], "the transaction", scoped_name(xid, NULL)))))
            return true;
    return s->rows_left == 0;
}

int broker_check_unused(struct apply *a, struct assent_bytes name)
{
    struct sm_resource resource;
    struct search s = {.rows_left = ROWS_MAX, .user = "perhaps one of very many topics, types or messages"};
    if (!resource_load(a->txn, name, &resource) || !sm_resource_is_broker(&resource))
        return ASSENT_OK;
    snprintf(s.prefix, sizeof(s.prefix), "%.*s://%.*s/", (int)resource.kind.size,
             (const char *)resource.kind.base, (int)name.size, (const char *)name.base);
    if (search_table(&s, a->txn, STORE_TOPICS, "the topic") ||
        search_table(&s, a->txn, STORE_BUSINESS, "the business type") ||
        txn_unfinished_find(a->txn, TXN_MODE_MESSAGE, search_steps, &s) ||
        (a->level >= LEVEL_BROKER_STEPS && txn_unfinished_find(a->txn, TXN_MODE_SAGA, search_steps, &s)) ||
        s.rows_left == 0)
        return refuse(a, ASSENT_CONFLICT, "%s publishes to this broker; `force` overrides this check",
                      s.user);
    return ASSENT_OK;
}
