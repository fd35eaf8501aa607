/* The console's files over HTTP.
 *
 * They are the same for everybody, so they need no login: what they show comes by the API, which
 * asks for one.  A browser asks each time whether its copy is still right (ETag), because after an
 * upgrade the files must fit each other. */
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/api/http/http_metrics.h"
#include "node/api/http/http_private.h"
#include "node/config/serves.h"
#include "node/console/console.h"
#include "node/replica/context.h"

/* Scripts, styles and requests of the page itself only, and no page around it. */
#define CONTENT_POLICY                                                                                       \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "          \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

static const char *header_of(const struct exchange *ex, const char *name)
{
    const char *value = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, name);
    return value != NULL ? value : "";
}

static void answer(struct exchange *ex, int status, struct MHD_Response *response)
{
    if (response == NULL)
        abort();
    metrics_http(&ex->http->node->metrics, NULL, status, 0);
    ex->request.response.http_status = status;
    ex->console = response;
}

static void go_to(struct exchange *ex, const char *where)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(0, (char[]){""}, MHD_RESPMEM_MUST_COPY);
    if (response != NULL) {
        MHD_add_response_header(response, "Location", where);
        MHD_add_response_header(response, "Vary", "Accept");
    }
    answer(ex, MHD_HTTP_FOUND, response);
}

static void send_file(struct exchange *ex, const struct console_file *file)
{
    const bool known = strstr(header_of(ex, "If-None-Match"), file->tag) != NULL;
    const bool gzip = strstr(header_of(ex, "Accept-Encoding"), "gzip") != NULL;
    uint8_t *plain = known || gzip ? NULL : console_plain(file);
    struct MHD_Response *response =
        known   ? MHD_create_response_from_buffer(0, (char[]){""}, MHD_RESPMEM_MUST_COPY)
        : gzip  ? MHD_create_response_from_buffer(file->gzip_size, (void *)(uintptr_t)file->gzip,
                                                  MHD_RESPMEM_PERSISTENT)
        : plain ? MHD_create_response_from_buffer(file->plain_size, plain, MHD_RESPMEM_MUST_FREE)
                : NULL;
    if (response == NULL)
        abort();
    static const char *const headers[][2] = {
        {"Cache-Control", "no-cache"},
        {"Vary", "Accept-Encoding"},
        {"X-Content-Type-Options", "nosniff"},
        {"Referrer-Policy", "no-referrer"},
        {"Content-Security-Policy", CONTENT_POLICY},
    };
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
        MHD_add_response_header(response, headers[i][0], headers[i][1]);
    MHD_add_response_header(response, "ETag", file->tag);
    if (!known)
        MHD_add_response_header(response, "Content-Type", file->type);
    if (gzip && !known)
        MHD_add_response_header(response, "Content-Encoding", "gzip");
    answer(ex, known ? MHD_HTTP_NOT_MODIFIED : MHD_HTTP_OK, response);
}

bool http_console(struct exchange *ex)
{
    const char *method = ex->input.method;
    const struct listener *l = ex->connection->listener;
    const struct assent_bytes path = {(const uint8_t *)ex->path, strcspn(ex->path, "?")};
    if (l->dtm || (l->serves != 0 && (l->serves & (SERVES_PUBLIC | SERVES_OPERATOR)) == 0) ||
        (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0))
        return false;
    const struct console_file *file = console_find(path);
    if (file != NULL)
        send_file(ex, file);
    else if (bytes_equal(path, bytes_of("/console")) ||
             (bytes_equal(path, bytes_of("/")) && strstr(header_of(ex, "Accept"), "text/html") != NULL))
        go_to(ex, &CONSOLE_BASE[1]); /* relative, because a proxy may have removed a prefix */
    else
        return false;
    return true;
}
