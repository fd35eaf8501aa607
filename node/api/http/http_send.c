/* From the response of a request, or the door's own refusal, to what MHD sends. */
#include "common/codec/bytes.h"
#include "node/api/http/http_metrics.h"
#include "node/api/http/http_private.h"
#include "node/api/http/integers.h"
#include "node/replica/cluster.h"
#include "node/replica/context.h"

/* RFC 6585, 4; with Retry-After. */
#define HTTP_TOO_MANY 429

void http_header_uint(struct MHD_Response *response, const char *name, uint64_t v)
{
    char digits[24];
    struct text t = TEXT_IN(digits);
    text_uint(&t, v);
    text_char(&t, 0);
    MHD_add_response_header(response, name, digits);
}

/* Hand the complete response to MHD.  The body stays ours, and in place
 * until on_completed(). */
static enum MHD_Result send_response(struct exchange *ex)
{
    const struct response *r = &ex->request.response;
    struct MHD_Response *response =
        r->file != NULL ? http_backup_response(ex)
        : r->stream != NULL
            ? http_feed_response(ex)
            : MHD_create_response_from_buffer(r->body.size, r->body.base, MHD_RESPMEM_PERSISTENT);
    if (response == NULL)
        return MHD_NO;
    MHD_add_response_header(response, "Content-Type", r->content_type);
    http_header_uint(response, "X-Assent-Index", r->index);
    http_header_uint(response, "X-Assent-Term", r->term);
    const struct cluster_identity cluster = cluster_get_identity(ex->http->node);
    if (cluster.identity[0] != 0)
        MHD_add_response_header(response, CLUSTER_HEADER, cluster.identity);
    if (cluster.generation[0] != 0)
        MHD_add_response_header(response, CLUSTER_GENERATION_HEADER, cluster.generation);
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
    if (node_stops(ex->http->node) || (ex->connection != NULL && ex->connection->reserved))
        MHD_add_response_header(response, "Connection", "close");
    enum MHD_Result result = MHD_queue_response(ex->mhd, (unsigned int)r->http_status, response);
    MHD_destroy_response(response);
    http_connection_phase(ex->connection, uv_now(ex->http->node->loop),
                          ex->http->node->config->http_idle_s * 1000);
    return result;
}

/* Refuse without asking request.c.  `why` NULL: the sentence of the code is enough. */
static enum MHD_Result send_refusal(struct exchange *ex, int code, int http_status, const char *why)
{
    struct response *r = &ex->request.response;
    struct node *node = ex->http->node;
    r->aged = false;
    r->file = NULL;
    r->stream = NULL;
    r->allow[0] = 0;
    r->index = node->applied_index;
    r->term = node->term;
    response_error(r, code, why != NULL ? bytes_of(why) : (struct assent_bytes){NULL, 0});
    r->http_status = http_status;
    metrics_http(&node->metrics, NULL, r->http_status, 0);
    ex->phase = PHASE_ANSWERED;
    return send_response(ex);
}

enum MHD_Result http_send_error(struct exchange *ex, int code, const char *why)
{
    return send_refusal(ex, code, assent_error_http(code), why);
}

/* The client is at a limit of its own. */
enum MHD_Result http_send_quota(struct exchange *ex)
{
    return send_refusal(ex, ASSENT_BUSY, HTTP_TOO_MANY, ex->quota);
}

static bool wants_quoted_integers(const struct exchange *ex)
{
    const struct request *r = &ex->request;
    return r->route != NULL && r->response.file == NULL && r->response.stream == NULL &&
           integers_parse_header(MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, INTEGERS_HEADER)) ==
               INTEGERS_STRING;
}

/* A large answer is in memory until its reader has taken it, so it is counted like a body.  What has
 * changed something is answered in any case. */
enum MHD_Result http_send_answer(struct exchange *ex)
{
    struct response *r = &ex->request.response;
    if (wants_quoted_integers(ex))
        integers_quote_response(&r->body, ex->request.route);
    const uint64_t size = r->file == NULL && r->stream == NULL ? r->body.size : 0;
    if (!ex->reads)
        return send_response(ex);
    if (http_fits(ex, size) && http_grants(ex, size)) {
        http_hold(ex, size);
        return send_response(ex);
    }
    text_close(&r->body);
    if (ex->quota != NULL)
        return http_send_quota(ex);
    ex->http->metrics.crowded_out++;
    return http_send_error(ex, ASSENT_BUSY, "other requests and responses fill http-body-mb");
}
