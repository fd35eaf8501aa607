/* The steps from a client's command to the one that is proposed; see prepare.h. */
#include "node/api/request/prepare.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/all.h"
#include "common/codec/service_url.h"
#include "node/api/request/request_access.h"
#include "node/config/config.h"
#include "node/replica/context.h"
#include "node/seal/seal_command.h"

static bool needs_configured_etcd(struct assent_bytes text)
{
    struct service_url url;
    return service_url_parse(text, &url) && url.registry.size == 0 &&
           (url.kind == SERVICE_GO_ZERO || url.kind == SERVICE_KRATOS);
}

/* The name of the first field with such a URL, or NULL. */
static const char *find_field(const struct field *fields, const struct codec_node *values)
{
    for (uint32_t i = 0; i < codec_size(values) && fields[i].name != NULL; i++) {
        const struct field *f = &fields[i];
        const struct codec_node *value = codec_at(values, i);
        if (f->kind == FIELD_TEXT && f->max == ASSENT_URL_BYTES_MAX &&
            needs_configured_etcd(codec_as_bytes(value)))
            return f->name;
        for (uint32_t k = 0; f->kind == FIELD_OBJECTS && k < codec_size(value); k++) {
            const char *name = find_field(f->fields, codec_at(value, k));
            if (name != NULL)
                return name;
        }
    }
    return NULL;
}

/* The calls to such a URL would fail for ever, and a saga could not even be compensated. */
static int check_services(const struct config *config, const struct command *command, char *why,
                          size_t why_size)
{
    if (config->call_etcd.n > 0 || command->type == COMMAND_TOPIC_UNSUBSCRIBE)
        return ASSENT_OK;
    const char *name = find_field(command_schema(command->type)->fields, command->args);
    if (name == NULL)
        return ASSENT_OK;
    snprintf(why, why_size, "%s: the URL names no etcd, and this node has no call-etcd to resolve it", name);
    return ASSENT_INVALID;
}

/* A step has changed `bytes` to lie in `copy`, unless that is NULL. */
static void take_copy(struct prepared_command *out, void *copy)
{
    if (copy == nullptr)
        return;
    free(out->memory);
    out->memory = copy;
}

int prepare_command(const struct node *node, const struct prepare_input *input, struct prepared_command *out,
                    char *why, size_t why_size)
{
    *out = (struct prepared_command){.bytes = input->bytes};
    if (input->decoded != nullptr) {
        const int status = check_services(node->config, input->decoded, why, why_size);
        if (status != ASSENT_OK)
            return status;
        take_copy(out, command_respell(input->decoded, &out->bytes));
    }
    if (input->application != nullptr)
        take_copy(out, command_name_application(&out->bytes, bytes_of(input->application)));
    if (input->principal != nullptr)
        take_copy(out, request_add_caller(input->principal, &out->bytes));
    void *sealed = nullptr;
    const int status = seal_command(node->seal, &out->bytes, &sealed, why, why_size);
    out->is_sealed = sealed != nullptr;
    take_copy(out, sealed);
    return status;
}
