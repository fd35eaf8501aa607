/* From the response of a request, or the door's own refusal, to what MHD sends. */
#include "node/api/http/http_private.h"
#include "node/replica/context.h"

void http_header_uint(struct MHD_Response *response, const char *name, uint64_t v)
{
    char digits[24];
    struct text t = TEXT_IN(digits);
    text_uint(&t, v);
    text_char(&t, 0);
    MHD_add_response_header(response, name, digits);
}

/* NULL: out of memory. */
static struct MHD_Response *build_response(struct exchange *ex)
{
    const struct response *r = &ex->request.response;
    struct MHD_Response *response =
        r->file != NULL ? http_backup_response(ex)
        : r->stream != NULL
            ? http_feed_response(ex)
            : MHD_create_response_from_buffer(r->body.size, r->body.base, MHD_RESPMEM_PERSISTENT);
    if (response == NULL)
        return NULL;
    MHD_add_response_header(response, "Content-Type", r->content_type);
    http_header_uint(response, "X-Assent-Index", r->index);
    http_header_uint(response, "X-Assent-Term", r->term);
    if (ex->cluster.identity[0] != 0)
        MHD_add_response_header(response, CLUSTER_HEADER, ex->cluster.identity);
    if (ex->cluster.generation[0] != 0)
        MHD_add_response_header(response, CLUSTER_GENERATION_HEADER, ex->cluster.generation);
    if (r->aged)
        http_header_uint(response, "X-Assent-Age-Ms", r->age_ms);
    if (r->retry_later)
        MHD_add_response_header(response, "Retry-After", "1");
    if (r->allow[0] != 0)
        MHD_add_response_header(response, "Allow", r->allow);
    if (r->location != NULL)
        MHD_add_response_header(response, "Location", r->location);
    if (r->http_status == 401)
        MHD_add_response_header(response, "WWW-Authenticate",
                                ex->request.principal.refusal != NULL
                                    ? "Bearer realm=\"assent\", error=\"invalid_token\""
                                    : "Bearer realm=\"assent\"");
    return response;
}

enum MHD_Result http_send_response(struct exchange *ex)
{
    struct MHD_Response *response = ex->console != NULL ? ex->console : build_response(ex);
    ex->console = NULL;
    if (response == NULL)
        return MHD_NO;
    if (ex->closes || ex->connection->reserved)
        MHD_add_response_header(response, "Connection", "close");
    const enum MHD_Result result =
        MHD_queue_response(ex->mhd, (unsigned int)ex->request.response.http_status, response);
    MHD_destroy_response(response);
    http_connection_phase(ex->connection, ex->http->node->config->http_idle_s * 1000);
    return result;
}
