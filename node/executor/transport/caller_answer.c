/* What the owner of a call sees of its response. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/executor/transport/caller_private.h"

/* What a participant answered may hold anything. */
static void describe(char *out, size_t size, const char *prefix, const char *text, size_t text_size)
{
    const size_t n = (size_t)snprintf(out, size, "%s", prefix);
    assert(n < size);
    text_clean(out + n, size - n, (struct assent_bytes){(const uint8_t *)text, text_size});
}

bool caller_answer_has(const struct caller_call *call, enum caller_word word)
{
    return call->response->has[word];
}

bool caller_answer_has_result_word(const struct caller_call *call)
{
    return call->response->has_result_word;
}

bool caller_answer_is_cut_off(const struct caller_call *call)
{
    return call->response->is_cut_off;
}

bool caller_answer_has_nul(const struct caller_call *call)
{
    return call->response->has_nul;
}

bool caller_answer_is_text(const struct caller_call *call)
{
    return call->response->is_text;
}

struct assent_bytes caller_answer(const struct caller_call *call)
{
    const struct caller_response *r = call->response;
    return (struct assent_bytes){(const uint8_t *)r->body, r->size <= r->keep_max ? r->kept : 0};
}

uint64_t caller_answer_size(const struct caller_call *call)
{
    return call->response->size;
}

/* Frameworks send any text as text/html, and a file server may not know the type of its page. */
bool caller_answer_is_page(const struct caller_call *call)
{
    static const char skipped[] =
        " \t\r\n\xef\xbb\xbf\xfe\xff"; /* also byte order marks, and the zeros of UTF-16 */
    const struct caller_response *r = call->response;
    size_t start = 0;
    while (start < r->kept && memchr(skipped, r->body[start], sizeof skipped) != NULL)
        start++;
    if (start == r->kept || r->body[start] != '<')
        return false;
    const struct assent_bytes tag = {(const uint8_t *)r->body + start, r->kept - start};
    return r->is_html || bytes_have_prefix_nocase(tag, "<!doctype html") ||
           bytes_have_prefix_nocase(tag, "<html>") || bytes_have_prefix_nocase(tag, "<html ");
}

bool caller_unreachable(const struct caller_call *call)
{
    return call->response->unreachable;
}

bool caller_sent(const struct caller_call *call)
{
    return call->response->sent;
}

int caller_grpc_status(const struct caller_call *call, const char **message)
{
    const struct caller_response *r = call->response;
    *message = r->grpc_message != NULL ? r->grpc_message : "";
    return r->has_grpc_status ? r->grpc_status : -1;
}

enum reported_work caller_get_work(const struct caller_call *call)
{
    return call->response->work;
}

uint64_t caller_retry_after_s(const struct caller_call *call)
{
    return call->response->retry_after_s;
}

void caller_answer_text(const struct caller_call *call, int status, char *out, size_t size)
{
    const struct caller_response *r = call->response;
    char prefix[32];
    snprintf(prefix, sizeof(prefix), "HTTP %d%s", status, r->kept > 0 ? ": " : "");
    describe(out, size, prefix, r->body, r->kept < CALLER_BODY_KEPT ? r->kept : CALLER_BODY_KEPT);
}

void answer_deliver(struct caller_call *call, const struct caller_response *response)
{
    const int status = response->failure[0] == 0 ? response->status : 0;
    char error[CALLER_ERROR_BYTES_MAX];
    error[0] = 0;
    call->response = response;
    if (status == 0)
        describe(error, sizeof(error), "", response->failure, strlen(response->failure));
    else if (status < 200 || status > 299)
        caller_answer_text(call, status, error, sizeof(error));
    call->cb(call, status, error);
}
