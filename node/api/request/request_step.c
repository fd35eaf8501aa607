/* The next step of a request: its encoded command or query, with secrets encrypted. */
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/conceal.h"
#include "common/codec/mask.h"
#include "node/api/request/prepare.h"
#include "node/api/request/request_access.h"
#include "node/api/request/request_private.h"
#include "node/replica/context.h"
#include "node/seal/seal_command.h"

#define RESEAL_BYTES_MAX (64u * 1024) /* of a command: it is done on the loop */

static int keep_step(struct request *r, enum route_kind kind, struct assent_bytes bytes)
{
    if (r->bytes != r->small)
        free(r->bytes);
    r->kind = kind;
    r->here = false;
    r->bytes = bytes.size <= sizeof r->small ? r->small : malloc(bytes.size);
    if (r->bytes == NULL)
        return ASSENT_NOMEM;
    memcpy(r->bytes, bytes.base, bytes.size);
    r->bytes_size = bytes.size;
    return ASSENT_OK;
}

int request_step_command(struct request *r, struct assent_bytes bytes, const struct command *decoded,
                         const char *application)
{
    const struct prepare_input input = {bytes, decoded, &r->principal, application};
    struct prepared_command prepared;
    int status = prepare_command(r->node, &input, &prepared, r->tools.why, ARGUMENT_WHY_MAX);
    if (status == ASSENT_OK) {
        r->sealed = prepared.is_sealed;
        r->reseals = 0;
        status = keep_step(r, ROUTE_COMMAND, prepared.bytes);
    }
    free(prepared.memory);
    return status;
}

int request_step(struct request *r, enum route_kind kind, struct assent_bytes bytes)
{
    if (kind == ROUTE_COMMAND)
        return request_step_command(r, bytes, NULL, NULL);
    void *sealed = NULL; /* without keys, it only refuses a text that looks encrypted */
    const int status =
        kind == ROUTE_QUERY ? ASSENT_OK : seal_command(NULL, &bytes, &sealed, r->tools.why, ARGUMENT_WHY_MAX);
    r->sealed = false;
    return status == ASSENT_OK ? keep_step(r, kind, bytes) : status;
}

int request_open_result(const struct request *r, struct assent_bytes bytes, struct codec_arena *arena,
                        const struct codec_node *data, char why[ARGUMENT_WHY_MAX])
{
    const struct assent_bytes asked = {r->bytes, r->bytes_size};
    mask_tree(arena, data);
    int status = ASSENT_OK;
    if (r->kind != ROUTE_LEADER && seal_has_mark(bytes)) {
        const struct request_reader reader =
            request_make_reader(r->node, &r->principal, asked, r->kind == ROUTE_QUERY);
        status = request_check_keys(&reader, seal_open_tree(reader.keys, bytes_of(reader.ns), arena, data),
                                    why, ARGUMENT_WHY_MAX);
    }
    if (r->kind == ROUTE_LEADER ? !leader_call_shows_data(&r->principal, r->special, asked)
                                : request_conceals_result(&r->principal, asked, r->kind == ROUTE_QUERY))
        conceal_tree(arena, data);
    return status;
}

bool request_reseal(struct request *r)
{
    enum { UNBOUND = 1, PREVIOUS_KEY = 2, FORMS = 4 };
    const struct seal *seal = r->node->seal;
    struct assent_bytes bytes = {r->bytes, r->bytes_size};
    uint32_t newest;
    if (!r->sealed || seal == NULL || bytes.size > RESEAL_BYTES_MAX)
        return false;
    (void)seal_keys(seal, &newest);
    while (r->reseals + 1 < FORMS) {
        r->reseals++;
        const struct seal_form form = {.key = (r->reseals & PREVIOUS_KEY) != 0 ? seal_key_before(seal, newest)
                                                                               : newest,
                                       .bound = (r->reseals & UNBOUND) == 0};
        if (form.key == 0)
            continue;
        void *sealed;
        const bool good =
            seal_command_as(seal, form, &bytes, &sealed) && keep_step(r, r->kind, bytes) == ASSENT_OK;
        free(sealed);
        return good;
    }
    return false;
}

int request_step_here(struct request *r, struct assent_bytes bytes)
{
    int status = request_step(r, ROUTE_QUERY, bytes);
    r->here = true;
    return status;
}
