/* Authorization of commands and queries, and what their results may show. */
#include "node/api/request/request_access.h"

#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/api/request/request.h"
#include "node/replica/context.h"
#include "node/security/access/access.h"

static const struct assent_bytes default_namespace = {NULL, 0};

static bool searches_errors(struct assent_bytes query)
{
    struct codec_arena arena;
    struct command c;
    char why[ARGUMENT_WHY_MAX];
    if (command_type(query) != QUERY_TXN_LIST)
        return false;
    codec_arena_init(&arena);
    const bool searches =
        command_decode(&arena, query, true, false, &c, why, sizeof why) == ASSENT_OK &&
        arg_bytes(&c, QUERY_TXN_LIST_ERROR_TEXT).size + arg_bytes(&c, QUERY_TXN_LIST_TEXT).size > 0;
    codec_arena_close(&arena);
    return searches;
}

int request_authorize(struct node *node, struct principal *p, struct assent_bytes bytes, bool query,
                      char *why, size_t why_size)
{
    access_renew(node->access, p);
    const int status = principal_may_ask(p, bytes, query, why, why_size);
    if (status != ASSENT_OK || !request_conceals_result(p, bytes, query) || !searches_errors(bytes))
        return status;
    /* Repeated searches would reveal the concealed text one character at a time. */
    snprintf(why, why_size, "errorText and text search participants' responses, which needs the role client");
    return ASSENT_FORBIDDEN;
}

static void *set_flag(struct assent_bytes *bytes, uint32_t field)
{
    struct codec_arena arena;
    struct codec_writer yes;
    struct command c;
    void *copy = NULL;
    codec_arena_init(&arena);
    codec_writer_init(&yes);
    codec_bool(&yes, true);
    if (command_decode_committed(&arena, *bytes, &c, NULL, 0) == ASSENT_OK)
        copy = command_set_field(&c, field, codec_written(&yes), bytes);
    codec_writer_close(&yes);
    codec_arena_close(&arena);
    return copy;
}

void *request_add_caller(const struct principal *p, struct assent_bytes *bytes)
{
    if (!p->known)
        return NULL;
    const uint32_t type = command_type(*bytes), confined = command_find_confined(type);
    if (type == COMMAND_RESOURCE_PUT)
        return set_flag(bytes, RESOURCE_PUT_AUTHENTICATED);
    if (confined != 0 &&
        principal_role(p, REACH_CLUSTER, default_namespace) < command_schema(type)->needs.role)
        return set_flag(bytes, confined);
    return command_name_application(bytes, bytes_of(p->name));
}

struct assent_bytes request_find_key_namespace(const struct principal *p)
{
    if (principal_role(p, REACH_NAMESPACE, default_namespace) >= ROLE_CLIENT)
        return default_namespace;
    for (uint32_t i = 0; i < p->grants; i++)
        if (p->grant[i].role >= ROLE_CLIENT)
            return (struct assent_bytes){(const uint8_t *)p->grant[i].ns, p->grant[i].ns_size};
    return default_namespace;
}

bool request_conceals_result(const struct principal *p, struct assent_bytes bytes, bool query)
{
    struct assent_bytes ns = {NULL, 0};
    if (!query || p->anonymous) /* no command is open to viewers */
        return false;
    const struct need need = command_needs(bytes, query, &ns);
    return !principal_sees_data(p, need, ns);
}

struct request_reader request_make_reader(const struct node *node, const struct principal *p,
                                          struct assent_bytes bytes, bool query)
{
    struct request_reader reader = {.conceals = request_conceals_result(p, bytes, query)};
    struct assent_bytes ns;
    const uint32_t type = command_type(bytes);
    const bool acts = query ? type == QUERY_TXN_STATUS || type == QUERY_PROCESS
                            : type == COMMAND_WORKFLOW_PREPARE || type == COMMAND_SAGA_SUBMIT ||
                                  type == COMMAND_BUSINESS_EXECUTE || type == COMMAND_TXN_BEGIN ||
                                  type == COMMAND_MESSAGE_SUBMIT || type == COMMAND_MESSAGE_PREPARE ||
                                  type == COMMAND_TXN_COMMIT || type == COMMAND_PROCESS_ADVANCE;
    if ((node->seal == NULL && !acts) || !principal_sees_sealed(p, bytes, query))
        return reader;
    reader.acts = acts;
    if (node->seal == NULL)
        return reader;
    (void)command_needs(bytes, query, &ns);
    if (ns.size > NAMESPACE_BYTES_MAX)
        return reader;
    if (ns.size > 0)
        memcpy(reader.ns, ns.base, ns.size);
    reader.keys = node->seal;
    return reader;
}

int request_check_keys(const struct request_reader *reader, uint32_t lacking, char *why, size_t why_size)
{
    if (lacking == 0 || !reader->acts)
        return ASSENT_OK;
    snprintf(why, why_size,
             "this node cannot decrypt the response: it lacks key %u, or has another key under that number "
             "(seal-key-file)",
             lacking);
    return ASSENT_UNKNOWN_OUTCOME;
}
