/* The next step of a request: its encoded command or query, with secrets encrypted. */
#include <stdlib.h>
#include <string.h>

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

int request_step(struct request *r, enum route_kind kind, struct assent_bytes bytes)
{
    void *sealed = NULL;
    if (kind != ROUTE_QUERY) {
        const struct seal *seal = kind == ROUTE_COMMAND ? r->node->seal : NULL;
        int status = seal_command(seal, &bytes, &sealed, r->tools.why, ARGUMENT_WHY_MAX);
        if (status != ASSENT_OK)
            return status;
    }
    r->sealed = sealed != NULL;
    r->resealed = false;
    int status = keep_step(r, kind, bytes);
    free(sealed);
    return status;
}

const struct seal *request_keys(const struct request *r)
{
    struct assent_bytes bytes = {r->bytes, r->bytes_size};
    bool sees =
        r->kind == ROUTE_LEADER || principal_sees_sealed(&r->principal, bytes, r->kind == ROUTE_QUERY);
    return sees ? r->node->seal : NULL;
}

bool request_reseal(struct request *r)
{
    struct assent_bytes bytes = {r->bytes, r->bytes_size};
    void *sealed;
    if (!r->sealed || r->resealed || r->node->seal == NULL || bytes.size > RESEAL_BYTES_MAX)
        return false;
    r->resealed = true;
    bool good =
        seal_command_before(r->node->seal, &bytes, &sealed) && keep_step(r, r->kind, bytes) == ASSENT_OK;
    free(sealed);
    return good;
}

int request_step_here(struct request *r, struct assent_bytes bytes)
{
    int status = request_step(r, ROUTE_QUERY, bytes);
    r->here = true;
    return status;
}
