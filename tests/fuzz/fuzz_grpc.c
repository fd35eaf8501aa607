/* Fuzzer of what clients send by gRPC.
 *
 * Input: a byte that chooses, then the bytes.  Words of headers are read as they are; a message
 * becomes the object that HTTP has in its place, and a command that can be read again. */
#include <assert.h>
#include <string.h>

#include "node/api/dtm/dtm_private.h"
#include "node/base/grpc_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct dtm_defaults defaults = {
    .retry_interval_s = 10, .retry_cap_s = 300, .timeout_to_fail_s = 35, .request_timeout_s = 3};

static void words(struct assent_bytes bytes)
{
    struct assent_bytes message;
    uint64_t ms;
    int status;
    char text[64], again[64], back[GRPC_TIMEOUT_BYTES];
    if (grpc_frame_read(bytes, &message) == GRPC_FRAME_WHOLE)
        assert(message.base == bytes.base + GRPC_FRAME_BYTES &&
               message.size <= bytes.size - GRPC_FRAME_BYTES);
    (void)grpc_status_read(bytes, &status);
    if (grpc_timeout_read(bytes, &ms))
        grpc_timeout_write(ms, back);
    size_t n = grpc_message_write(bytes, text, sizeof text);
    assert(n < sizeof text && strlen(text) == n);
    n = grpc_message_read((struct assent_bytes){(uint8_t *)text, n}, again, sizeof again);
    assert(n <= bytes.size && memcmp(again, bytes.base, n) == 0);
    assert(grpc_message_read(bytes, again, sizeof again) < sizeof again);
}

static void check(struct codec_writer *w)
{
    struct codec_arena arena;
    struct command command;
    char why[DTM_WHY_MAX] = "";
    codec_arena_init(&arena);
    int status = command_decode(&arena, codec_written(w), false, false, &command, why, sizeof why);
    assert(status == ASSENT_OK || why[0] != 0);
    assert(status != ASSENT_MALFORMED); /* we wrote it */
    codec_arena_close(&arena);
}

static void txn(struct codec_writer *w, json_t *object)
{
    struct dtm_txn t;
    char why[DTM_WHY_MAX] = "";
    if (dtm_txn_take(&t, object, why) != ASSENT_OK)
        assert(why[0] != 0);
    else if (t.type != DTM_TYPE_NR && dtm_begin(w, &defaults, &t, false, why) == ASSENT_OK)
        check(w);
    dtm_txn_close(&t);
}

static void branch(struct codec_writer *w, json_t *object)
{
    struct dtm_branch b;
    char why[DTM_WHY_MAX] = "";
    if (dtm_branch_take(&b, object, why) != ASSENT_OK)
        assert(why[0] != 0);
    else if (dtm_register(w, &defaults, &b, why) == ASSENT_OK)
        check(w);
    dtm_branch_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    const struct assent_bytes bytes = {data + 1, size - 1};
    char why[DTM_WHY_MAX] = "";
    if (data[0] % 3 == 0) {
        words(bytes);
        return 0;
    }
    json_t *object = dtm_grpc_object(bytes, data[0] % 3 == 2, why);
    if (object == NULL) {
        assert(why[0] != 0);
        return 0;
    }
    struct codec_writer w;
    codec_writer_init(&w);
    (data[0] % 3 == 2 ? branch : txn)(&w, object);
    codec_writer_close(&w);
    json_decref(object);
    return 0;
}
