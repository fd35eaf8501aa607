/* Finds the service URLs of a command by its field table. */
#include "node/api/request/request_services.h"

#include <stdio.h>

#include "common/codec/commands/all.h"
#include "common/codec/service_url.h"
#include "node/config/config.h"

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

int request_check_services(const struct config *config, const struct command *command, char *why,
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
