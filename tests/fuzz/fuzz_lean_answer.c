/* Fuzzer of answers to plain HTTP calls.
 *
 * Input: a byte that says how large the pieces are, then the answer.  It must end in the same way as when it
 * comes at once. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "node/executor/transport/lean_answer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct reading {
    struct caller_response response;
    struct lean_answer answer;
    size_t used;
};

static void read_in_pieces(struct reading *r, const uint8_t *data, size_t size, size_t piece)
{
    *r = (struct reading){.response = {.keep_max = 4096}};
    lean_answer_begin(&r->answer, &r->response);
    while (r->used < size && r->answer.verdict == LEAN_GOING) {
        size_t n = size - r->used < piece ? size - r->used : piece;
        char *copy = malloc(n); /* so that a byte too many is seen */
        assert(copy != NULL);
        memcpy(copy, data + r->used, n);
        size_t used = lean_answer_take(&r->answer, copy, n);
        assert(used == n || r->answer.verdict != LEAN_GOING);
        r->used += used;
        free(copy);
    }
    if (r->answer.verdict == LEAN_GOING)
        lean_answer_end(&r->answer);
    assert(r->answer.verdict != LEAN_GOING);
    assert(r->answer.verdict != LEAN_BROKEN || r->answer.error[0] != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reading whole, pieces;
    if (size == 0)
        return 0;
    read_in_pieces(&whole, data + 1, size - 1, size);
    read_in_pieces(&pieces, data + 1, size - 1, data[0] % 64 + 1u);
    const struct caller_response *a = &whole.response, *b = &pieces.response;
    assert(whole.answer.verdict == pieces.answer.verdict ||
           a->coding == DECODER_ZSTD); /* see fuzz_response.c */
    if (whole.answer.verdict == LEAN_COMPLETE && pieces.answer.verdict == LEAN_COMPLETE) {
        assert(a->status == b->status && whole.answer.keep == pieces.answer.keep);
        assert(whole.used == pieces.used && a->size == b->size);
        assert(memcmp(a->has, b->has, sizeof(a->has)) == 0);
        assert(a->kept == 0 || memcmp(a->body, b->body, a->kept) == 0);
    }
    response_reset(&whole.response);
    response_reset(&pieces.response);
    lean_answer_close(&whole.answer);
    lean_answer_close(&pieces.answer);
    return 0;
}
