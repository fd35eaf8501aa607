/* Calls by gRPC: what is different from those by HTTP.
 *
 * They go the same way, over libcurl's HTTP/2, so that networks, certificates, time limits and
 * hosts that are left alone are the same.  The payload is the message, byte for byte; the reply is
 * not looked at.  The status comes behind it, in the trailers:
 *
 *   OK                                      SUCCESS
 *   ABORTED                                 FAILURE; with the message ONGOING, as old clients of DTM say it,
 *                                           ONGOING
 *   FAILED_PRECONDITION                     ONGOING
 *   anything else, or none                  ERROR
 *
 * In native style confirm and cancel know only success and error, as by HTTP. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "common/codec/service_url.h"
#include "node/base/grpc_wire.h"
#include "node/executor/format/executor_form.h"

/* Field 1 of workflow.WorkflowData, of wire type 2. */
#define WORKFLOW_DATA_TAG 0x0a

static const char plain[] = "grpc://", sealed[] = "grpcs://";

static bool begins(struct assent_bytes url, const char *scheme)
{
    const size_t size = strlen(scheme);
    return url.size > size && strncasecmp((const char *)url.base, scheme, size) == 0;
}

bool grpc_url(struct assent_bytes url)
{
    return begins(url, plain) || begins(url, sealed) || service_url_classify(url) != SERVICE_NONE;
}

/* "http" in place of "grpc". */
static void put_url(struct call_form *f, struct assent_bytes url)
{
    const size_t scheme = strlen("grpc");
    assert(url.size <= sizeof(f->url));
    memcpy(f->url, "http", scheme);
    memcpy(f->url + scheme, url.base + scheme, url.size - scheme);
    f->url_size = url.size;
    f->request.url = (struct assent_bytes){(const uint8_t *)f->url, f->url_size};
}

/* Workflows go on by workflow.Workflow/Execute of DTM's clients, whose message wraps the data. */
static size_t wrap_write(const struct sm_work *work, uint8_t out[1 + GRPC_VARINT_BYTES_MAX])
{
    if (work->op != SM_OP_CALLBACK || work->style != SM_STYLE_DTM || work->payload.size == 0)
        return 0;
    out[0] = WORKFLOW_DATA_TAG;
    return 1 + grpc_varint_write(out + 1, work->payload.size);
}

int grpc_form(struct call_form *f, const struct sm_work *work, const char **why)
{
    uint8_t wrap[1 + GRPC_VARINT_BYTES_MAX];
    const size_t wrap_size = wrap_write(work, wrap), size = wrap_size + work->payload.size;
    uint8_t *body = malloc(GRPC_FRAME_BYTES + size);
    *why = "out of memory";
    if (body == NULL)
        return ASSENT_INVALID;
    grpc_frame_write(body, (uint32_t)size);
    memcpy(body + GRPC_FRAME_BYTES, wrap, wrap_size);
    if (work->payload.size > 0)
        memcpy(body + GRPC_FRAME_BYTES + wrap_size, work->payload.base, work->payload.size);
    f->body = (char *)body;
    f->request.body = (struct assent_bytes){body, GRPC_FRAME_BYTES + size};
    f->request.get = false;
    f->request.keep_max = 0;
    if (service_url_classify(work->url) == SERVICE_NONE) /* else discovery.c chooses the host */
        put_url(f, work->url);
    grpc_timeout_write(f->request.timeout_ms, f->grpc_timeout);
    call_form_header(f, bytes_of("Content-Type"), bytes_of("application/grpc"));
    call_form_header(f, bytes_of("TE"), bytes_of("trailers"));
    call_form_header(f, bytes_of("grpc-timeout"), bytes_of(f->grpc_timeout));
    return ASSENT_OK;
}

struct assent_bytes grpc_message_of(struct assent_bytes body)
{
    assert(body.size >= GRPC_FRAME_BYTES);
    return (struct assent_bytes){body.base + GRPC_FRAME_BYTES, body.size - GRPC_FRAME_BYTES};
}

enum sm_outcome grpc_outcome(const struct caller_call *http, int http_status, bool decided,
                             char error[CALLER_ERROR_BYTES_MAX])
{
    const char *message;
    const int status = caller_grpc_status(http, &message);
    if (http_status != 200 || status < 0) {
        snprintf(error, CALLER_ERROR_BYTES_MAX, "HTTP %d without a status of gRPC", http_status);
        return SM_OUTCOME_ERROR;
    }
    if (status == GRPC_OK)
        return SM_OUTCOME_SUCCESS;
    snprintf(error, CALLER_ERROR_BYTES_MAX, "gRPC %d %s%s%s", status, grpc_status_name(status),
             message[0] != 0 ? ": " : "", message);
    if (!decided &&
        (status == GRPC_FAILED_PRECONDITION || (status == GRPC_ABORTED && strcmp(message, "ONGOING") == 0)))
        return SM_OUTCOME_ONGOING;
    return !decided && status == GRPC_ABORTED ? SM_OUTCOME_FAILURE : SM_OUTCOME_ERROR;
}
