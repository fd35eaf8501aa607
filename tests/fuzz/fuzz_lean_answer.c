/* Fuzzer of answers to plain HTTP calls.
 *
 * Input: a byte that says how large the pieces are, then the answer.  It must end in the same way as when it
 * comes at once. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "node/executor/lean_answer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct reading {
    struct caller_call call;
    struct lean_answer answer;
    size_t used;
};

static void read_in_pieces(struct reading *r, const uint8_t *data, size_t size, size_t piece)
{
    *r = (struct reading){.call = {.keep_max = 4096, .redirects = CALLER_REDIRECTS_ANY}};
    lean_answer_begin(&r->answer, &r->call);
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
    assert(r->answer.verdict != LEAN_REDIRECTED || r->answer.location != NULL);
    assert(r->answer.verdict != LEAN_BROKEN || r->answer.error[0] != 0);
    (void)lean_answer_retry_after_s(&r->answer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reading whole, pieces;
    if (size == 0)
        return 0;
    read_in_pieces(&whole, data + 1, size - 1, size);
    read_in_pieces(&pieces, data + 1, size - 1, data[0] % 64 + 1u);
    assert(whole.answer.verdict == pieces.answer.verdict);
    if (whole.answer.verdict == LEAN_COMPLETE) {
        assert(whole.answer.status == pieces.answer.status && whole.answer.keep == pieces.answer.keep);
        assert(whole.used == pieces.used && whole.call.total == pieces.call.total);
        assert(memcmp(whole.call.has, pieces.call.has, sizeof(whole.call.has)) == 0);
        assert(whole.call.total > whole.call.keep_max || whole.call.total == 0 ||
               memcmp(whole.call.whole, pieces.call.whole, (size_t)whole.call.total) == 0);
    }
    free(whole.call.whole);
    free(pieces.call.whole);
    lean_answer_close(&whole.answer);
    lean_answer_close(&pieces.answer);
    return 0;
}
