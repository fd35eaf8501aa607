/* A response as it arrives. */
#include "node/executor/transport/caller_response.h"

#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/call/call_outcome.h"
#include "common/call/url.h"
#include "common/codec/bytes.h"
#include "node/base/grpc_wire.h"

/* The most visible bytes between "result" and its value: a colon and two quotes in hexadecimal escapes. */
#define RESULT_GAP_MAX 13

static const char *const words[CALLER_WORD_NR] = {
    [CALLER_WORD_ONGOING] = "ONGOING",
    [CALLER_WORD_FAILURE] = "FAILURE",
};

static bool fail(struct caller_response *r, const char *why)
{
    if (r->failure[0] == 0)
        snprintf(r->failure, sizeof(r->failure), "%s", why);
    return false;
}

void response_reset(struct caller_response *r)
{
    free(r->location);
    free(r->grpc_message);
    free(r->body);
    decoder_free(r->decoder);
    *r = (struct caller_response){
        .keep_max = r->keep_max, .read_all = r->read_all, .grpc = r->grpc, .sent = r->sent};
}

/* ---- the head ---- */

void response_begin(struct caller_response *r, int status)
{
    const size_t head_size = r->head_size;
    response_reset(r);
    r->head_size = head_size;
    r->status = status;
}

bool response_count_head(struct caller_response *r, size_t size)
{
    r->head_size += size;
    if (r->head_size <= CALLER_HEAD_MAX)
        return true;
    snprintf(r->failure, sizeof(r->failure), "the head of the answer is larger than %d bytes",
             CALLER_HEAD_MAX);
    return false;
}

/* Seconds or a date (RFC 9110, 10.2.3). */
static uint64_t read_retry_after(struct assent_bytes value)
{
    char text[64];
    snprintf(text, sizeof(text), "%.*s", (int)value.size, (const char *)value.base);
    const time_t at = text[0] >= '0' && text[0] <= '9' && strchr(text, ' ') == NULL
                          ? -1
                          : curl_getdate(text, NULL),
                 now = time(NULL);
    if (at >= 0)
        return at > now ? (uint64_t)(at - now) : 0;
    return text[0] >= '0' && text[0] <= '9' ? strtoull(text, NULL, 10) : 0;
}

static void read_grpc_message(struct caller_response *r, struct assent_bytes value)
{
    const size_t size = (value.size < CALLER_BODY_KEPT ? value.size : CALLER_BODY_KEPT) + 1;
    free(r->grpc_message);
    r->grpc_message = malloc(size);
    if (r->grpc_message != NULL)
        (void)grpc_message_read(value, r->grpc_message, size);
}

static void read_content_type(struct caller_response *r, struct assent_bytes value)
{
    r->is_html =
        bytes_have_prefix_nocase(value, "text/html") || bytes_have_prefix_nocase(value, "application/xhtml");
    r->is_text = call_outcome_is_text_type(value);
}

static enum reported_work read_work(struct assent_bytes value)
{
    if (bytes_equal(value, bytes_of("undone")))
        return REPORTED_WORK_UNDONE;
    return bytes_equal(value, bytes_of("none")) ? REPORTED_WORK_NONE : REPORTED_WORK_UNKNOWN;
}

void response_add_header(struct caller_response *r, struct assent_bytes name, struct assent_bytes value)
{
    value = bytes_trimmed(value);
    if (value.size == 0)
        return;
    if (header_is(name, "grpc-status"))
        r->has_grpc_status = grpc_status_read(value, &r->grpc_status);
    else if (header_is(name, "grpc-message"))
        read_grpc_message(r, value);
    if (r->head_ended)
        return;
    if (header_is(name, "Content-Encoding"))
        r->coding = decoder_add_codings(r->coding, value);
    else if (header_is(name, "grpc-encoding"))
        r->grpc_coding = decoder_add_codings(r->grpc_coding, value);
    else if (header_is(name, "Retry-After"))
        r->retry_after_s = read_retry_after(value);
    else if (header_is(name, "Assent-Work"))
        r->work = read_work(value);
    else if (header_is(name, "Content-Type"))
        read_content_type(r, value);
    else if (header_is(name, "Location") && r->location == NULL)
        r->location = strndup((const char *)value.base, value.size);
}

/* ---- the body ---- */

static uint64_t pack_text(const char *text)
{
    uint64_t packed = 0;
    for (; *text != 0; text++)
        packed = packed << 8 | (uint8_t)*text;
    return packed;
}

/* Look for the words, also across pieces.  NULs are skipped, so that a refusal in UTF-16 is
 * never a success. */
static void find_words(struct caller_response *r, const char *data, size_t size)
{
    const uint64_t mask = (UINT64_C(1) << 8 * CALLER_WORD_BYTES_MAX) - 1;
    const uint64_t result = pack_text("result"), result_mask = (UINT64_C(1) << 8 * strlen("result")) - 1;
    uint64_t wanted[CALLER_WORD_NR], recent = r->recent, since_result = r->since_result;
    for (int w = 0; w < CALLER_WORD_NR; w++)
        wanted[w] = pack_text(words[w]);
    for (size_t i = 0; i < size; i++) {
        if (data[i] == 0) {
            r->has_nul = true;
            continue;
        }
        recent = (recent << 8 | (uint8_t)data[i]) & mask;
        since_result = (recent & result_mask) == result ? 0 : since_result + ((uint8_t)data[i] > ' ');
        for (int w = 0; w < CALLER_WORD_NR; w++) {
            if (recent == wanted[w]) {
                r->has[w] = true;
                r->has_result_word |= since_result <= RESULT_GAP_MAX + CALLER_WORD_BYTES_MAX;
            }
        }
    }
    r->recent = recent;
    r->since_result = since_result;
}

static bool keep_bytes(struct caller_response *r, const char *data, size_t size)
{
    const size_t limit = r->keep_max > CALLER_BODY_KEPT ? r->keep_max : CALLER_BODY_KEPT;
    if (size > limit - r->kept)
        size = limit - r->kept;
    if (size == 0)
        return true;
    if (r->kept + size > r->capacity) {
        const size_t capacity = r->kept + size > 2 * r->capacity ? r->kept + size : 2 * r->capacity;
        char *larger = realloc(r->body, capacity);
        if (larger == NULL)
            return fail(r, "out of memory");
        r->body = larger;
        r->capacity = capacity;
    }
    memcpy(r->body + r->kept, data, size);
    r->kept += size;
    return true;
}

static bool is_too_large(const struct caller_response *r)
{
    if (r->size <= CALLER_READ_MAX)
        return false;
    if (r->grpc) /* its status follows the reply */
        return r->coding != DECODER_IDENTITY;
    return !r->read_all || r->status / 100 != 2 || r->size > r->encoded * CALLER_EXPANSION_MAX;
}

static bool add_decoded(void *response, const char *data, size_t size)
{
    struct caller_response *r = response;
    if (r->read_all && !r->grpc)
        find_words(r, data, size);
    else if (r->size < CALLER_READ_MAX)
        find_words(r, data, size < CALLER_READ_MAX - r->size ? size : (size_t)(CALLER_READ_MAX - r->size));
    if (!keep_bytes(r, data, size))
        return false;
    r->size += size;
    r->is_cut_off |= is_too_large(r);
    return !r->is_cut_off;
}

bool response_add_body(struct caller_response *r, const void *data, size_t size)
{
    if (size == 0)
        return true;
    r->encoded += size;
    if (r->coding == DECODER_IDENTITY)
        return add_decoded(r, data, size);
    if (r->coding == DECODER_UNKNOWN)
        return fail(r, "the response has an unsupported Content-Encoding");
    if (r->decoder == NULL && (r->decoder = decoder_new(r->coding)) == NULL)
        return fail(r, "out of memory");
    if (!decoder_write(r->decoder, data, size, add_decoded, r) && !r->is_cut_off)
        return fail(r, "the compressed response is corrupt");
    return !r->is_cut_off;
}

bool response_is_closed(const struct caller_response *r)
{
    return r->failure[0] != 0 || r->is_cut_off;
}

/* Stops as soon as the message is too large to be kept. */
static bool add_decompressed(void *response, const char *data, size_t size)
{
    struct caller_response *r = response;
    r->size += size;
    return r->size <= r->keep_max && keep_bytes(r, data, size);
}

static void decompress_message(struct caller_response *r, size_t size)
{
    static const char frame[GRPC_FRAME_BYTES];
    char *compressed = r->body;
    struct decoder *decoder = decoder_new(r->grpc_coding);
    r->body = NULL;
    r->size = r->kept = r->capacity = 0;
    if (decoder == NULL || !add_decompressed(r, frame, sizeof(frame)))
        fail(r, "out of memory");
    else if (decoder_write(decoder, compressed + GRPC_FRAME_BYTES, size, add_decompressed, r) &&
             decoder_is_complete(decoder))
        grpc_frame_write((uint8_t *)r->body, (uint32_t)(r->size - GRPC_FRAME_BYTES));
    else if (r->size <= r->keep_max)
        fail(r, "the compressed gRPC reply is corrupt");
    decoder_free(decoder);
    free(compressed);
}

/* Servers compress without being asked, if they are configured to. */
static void check_grpc_reply(struct caller_response *r)
{
    struct assent_bytes message;
    const enum grpc_frame frame =
        grpc_frame_read((struct assent_bytes){(const uint8_t *)r->body, r->kept}, &message);
    if ((frame != GRPC_FRAME_WHOLE && frame != GRPC_FRAME_COMPRESSED) ||
        GRPC_FRAME_BYTES + message.size != r->kept)
        fail(r, "the gRPC reply is not exactly one message");
    else if (frame == GRPC_FRAME_COMPRESSED &&
             (r->grpc_coding == DECODER_IDENTITY || r->grpc_coding == DECODER_UNKNOWN))
        fail(r, "the gRPC reply is compressed, and its grpc-encoding is missing or unsupported");
    else if (frame == GRPC_FRAME_COMPRESSED)
        decompress_message(r, message.size);
}

void response_end(struct caller_response *r)
{
    if (!r->head_ended || r->status < 200)
        fail(r, "the response ended within its head");
    else if (r->decoder != NULL && !r->is_cut_off && !decoder_is_complete(r->decoder))
        fail(r, "the compressed response is truncated");
    else if (r->grpc && r->has_grpc_status && r->grpc_status == GRPC_OK && r->size > 0 &&
             r->size <= r->keep_max && r->failure[0] == 0)
        check_grpc_reply(r);
    decoder_free(r->decoder);
    r->decoder = NULL;
}
