/* Fuzzer of the headers and encoded bodies of participants' responses.
 *
 * Input: a byte that says how large the pieces are, header lines, an empty line and the body.  The response
 * must end in the same way as when the body comes at once.  The readers of outcomes get all the input. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "node/executor/format/answer.h"
#include "node/executor/transport/caller_response.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Returns the size of the head. */
static size_t read_head(struct caller_response *r, const uint8_t *data, size_t size)
{
    const uint8_t *at = data, *end;
    response_begin(r, 200);
    for (; (end = memchr(at, '\n', size - (size_t)(at - data))) != NULL && end > at; at = end + 1) {
        const uint8_t *colon = memchr(at, ':', (size_t)(end - at));
        if (colon != NULL)
            response_add_header(r, (struct assent_bytes){at, (size_t)(colon - at)},
                                (struct assent_bytes){colon + 1, (size_t)(end - colon - 1)});
    }
    r->head_ended = true;
    return end != NULL ? (size_t)(end + 1 - data) : size;
}

static void read_in_pieces(struct caller_response *r, const uint8_t *data, size_t size, size_t piece)
{
    *r = (struct caller_response){.keep_max = 4096, .grpc = memmem(data, size, "grpc-", 5) != NULL};
    for (size_t at = read_head(r, data, size); at < size && !response_is_closed(r); at += piece) {
        const size_t n = size - at < piece ? size - at : piece;
        char *copy = malloc(n); /* so that a byte too many is seen */
        assert(copy != NULL);
        memcpy(copy, data + at, n);
        const bool more = response_add_body(r, copy, n);
        assert(more != response_is_closed(r));
        free(copy);
    }
    response_end(r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct caller_response whole, pieces;
    if (size == 0)
        return 0;
    read_in_pieces(&whole, data + 1, size - 1, size);
    read_in_pieces(&pieces, data + 1, size - 1, data[0] % 64 + 1u);
    /* libzstd skips its limit on the window for a frame that arrives whole. */
    if (whole.size <= CALLER_BODY_MAX && pieces.size <= CALLER_BODY_MAX && whole.coding != DECODER_ZSTD)
        assert((whole.failure[0] == 0) == (pieces.failure[0] == 0));
    if (!response_is_closed(&whole) && !response_is_closed(&pieces)) {
        assert(whole.size == pieces.size && whole.kept == pieces.kept);
        assert(memcmp(whole.has, pieces.has, sizeof(whole.has)) == 0);
        assert(whole.kept == 0 || memcmp(whole.body, pieces.body, whole.kept) == 0);
    }
    const struct assent_bytes body = {data, size}; /* any bytes */
    struct assent_bytes result = answer_find_jsonrpc_result(body);
    assert(result.size == 0 || (result.base > data && result.base + result.size < data + size));
    (void)call_outcome_find_word(body);
    (void)answer_jsonrpc(body);
    response_reset(&whole);
    response_reset(&pieces);
    return 0;
}
