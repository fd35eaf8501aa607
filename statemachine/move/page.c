/* Encodes pages and cursors, and converts the times in rows. */
#include "statemachine/move/page.h"

#include <nettle/base64.h>
#include <stdlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "statemachine/clocks/object.h"
#include "statemachine/shared/session.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/delivery/topic.h"
#include "statemachine/transactions/kind.h"

#define CHECKSUM_BYTES sizeof(uint64_t)

static uint64_t compute_checksum(struct assent_bytes bytes, struct assent_bytes ns, uint64_t id)
{
    return htobe64(store_hash(bytes, store_hash(ns, id)));
}

void page_encode(struct assent_bytes bytes, struct assent_bytes ns, uint64_t id, struct codec_writer *out)
{
    const size_t bound = ZSTD_compressBound(bytes.size);
    uint8_t *packed = malloc(bound + CHECKSUM_BYTES);
    char *text = malloc(BASE64_ENCODE_RAW_LENGTH(bound + CHECKSUM_BYTES));
    assert(packed != NULL && text != NULL);
    const size_t size = ZSTD_compress(packed, bound, bytes.base, bytes.size, 1);
    assert(!ZSTD_isError(size));
    const uint64_t checksum = compute_checksum((struct assent_bytes){packed, size}, ns, id);
    memcpy(packed + size, &checksum, CHECKSUM_BYTES);
    base64_encode_raw(text, size + CHECKSUM_BYTES, packed);
    codec_text(out,
               (struct assent_bytes){(const uint8_t *)text, BASE64_ENCODE_RAW_LENGTH(size + CHECKSUM_BYTES)});
    free(text);
    free(packed);
}

static const struct codec_node *unpack_page(struct assent_bytes packed, struct codec_arena *arena,
                                            void **memory)
{
    const unsigned long long size = ZSTD_getFrameContentSize(packed.base, packed.size);
    if (size > MOVE_PAGE_BYTES_MAX) /* or an error */
        return NULL;
    *memory = malloc(size + 1);
    assert(*memory != NULL);
    const size_t written = ZSTD_decompress(*memory, size, packed.base, packed.size);
    if (ZSTD_getErrorCode(written) == ZSTD_error_memory_allocation) /* another replica may have enough */
        store_give_up("out of memory");
    return written == size ? codec_parse(arena, (struct assent_bytes){*memory, size}) : NULL;
}

const struct codec_node *page_decode(struct assent_bytes text, struct assent_bytes ns, uint64_t id,
                                     struct codec_arena *arena, void **memory)
{
    struct base64_decode_ctx decoder;
    const struct codec_node *page = NULL;
    size_t size = BASE64_DECODE_LENGTH(text.size);
    uint8_t *bytes = malloc(size + 1);
    assert(bytes != NULL);
    base64_decode_init(&decoder);
    if (base64_decode_update(&decoder, &size, bytes, text.size, (const char *)text.base) &&
        base64_decode_final(&decoder) && size > CHECKSUM_BYTES) {
        const struct assent_bytes packed = {bytes, size - CHECKSUM_BYTES};
        const uint64_t checksum = compute_checksum(packed, ns, id);
        if (memcmp(&checksum, bytes + packed.size, CHECKSUM_BYTES) == 0)
            page = unpack_page(packed, arena, memory);
    }
    free(bytes);
    return page;
}

/* ---- cursors: the numbers, then the keys ---- */

enum { CURSOR_NUMBERS = 6, CURSOR_KEYS = 4 };
#define LIST_NUMBERS(c)                                                                                      \
    {&(c)->stage, &(c)->response_us, &(c)->part, &(c)->head_hash, &(c)->offset, &(c)->row_hash}
#define LIST_KEYS(c) {&(c)->key, &(c)->change, &(c)->xid, &(c)->row}

void page_write_cursor(const struct page_cursor *cursor, struct assent_bytes ns, uint64_t id,
                       struct codec_writer *out)
{
    const uint64_t *const numbers[CURSOR_NUMBERS] = LIST_NUMBERS(cursor);
    const struct store_key *const keys[CURSOR_KEYS] = LIST_KEYS(cursor);
    struct codec_writer w;
    codec_writer_init(&w);
    codec_list(&w, CURSOR_NUMBERS + CURSOR_KEYS);
    for (size_t i = 0; i < CURSOR_NUMBERS; i++)
        codec_uint(&w, *numbers[i]);
    for (size_t i = 0; i < CURSOR_KEYS; i++)
        codec_bin(&w, key_bytes(keys[i]));
    page_encode(codec_written(&w), ns, id, out);
    codec_writer_close(&w);
}

bool page_read_cursor(struct assent_bytes text, struct assent_bytes ns, uint64_t id,
                      struct page_cursor *cursor)
{
    uint64_t *const numbers[CURSOR_NUMBERS] = LIST_NUMBERS(cursor);
    struct store_key *const keys[CURSOR_KEYS] = LIST_KEYS(cursor);
    struct codec_arena arena;
    void *memory = NULL;
    *cursor = (struct page_cursor){.stage = 0};
    if (text.size == 0)
        return true;
    codec_arena_init(&arena);
    const struct codec_node *list = page_decode(text, ns, id, &arena, &memory);
    bool valid = codec_kind(list) == CODEC_LIST && codec_size(list) == CURSOR_NUMBERS + CURSOR_KEYS;
    for (uint32_t i = 0; valid && i < CURSOR_NUMBERS; i++) {
        valid = codec_kind(codec_at(list, i)) == CODEC_UINT;
        *numbers[i] = valid ? codec_as_uint(codec_at(list, i)) : 0;
    }
    for (uint32_t i = 0; valid && i < CURSOR_KEYS; i++) {
        const struct codec_node *key = codec_at(list, CURSOR_NUMBERS + i);
        valid = codec_kind(key) == CODEC_BIN && codec_as_bytes(key).size < STORE_KEY_MAX;
        if (valid)
            key_tail(keys[i], codec_as_bytes(key));
    }
    codec_arena_close(&arena);
    free(memory);
    return valid && cursor->xid.size <= STORED_XID_BYTES_MAX &&
           memchr(cursor->xid.bytes, 0, cursor->xid.size) == NULL;
}

/* ---- times ---- */

static void convert_head(struct assent_bytes value, const struct wall *wall, wall_convert_fn convert,
                         struct codec_writer *out)
{
    struct txn t;
    uint8_t buffer[sizeof t.raw];
    txn_decode(&t, value);
    t.created_us = convert(wall, t.created_us);
    t.deadline_us = convert(wall, t.deadline_us);
    t.decided_us = convert(wall, t.decided_us);
    t.finished_us = convert(wall, t.finished_us);
    if (txn_get_traits(&t)->has_calls) /* its run is planned again */
        t.whole_due_us = 0;
    codec_raw(out, txn_encode(&t, buffer, sizeof buffer));
}

/* The position of the first time in a row after position `after`; 0: there is none. */
static size_t find_next_time(enum record_kind kind, struct assent_bytes key, struct assent_bytes value,
                             size_t after)
{
    struct assent_bytes xid;
    if (kind == RECORD_TOPIC)
        return topic_find_next_time(value, after);
    if (after == 0 && kind == RECORD_RESPONSE)
        return SESSION_KEY_TIME_AT;
    if (after == 0 && kind == RECORD_VERSION_HISTORY)
        return key.base[key.size - 1] == 0 ? OBJECT_RECORD_TIME_AT : 0;
    if (kind != RECORD_BRANCH_ROW || !key_take_text(&key, &xid))
        return 0;
    const uint8_t row = row_take_u8(&key);
    if (after > 0)
        return row == BRANCH_KEY_PROGRESS && after == BRANCH_PROGRESS_TIME_AT
                   ? branch_find_history_time(value)
                   : 0;
    return row == BRANCH_KEY_PLAN       ? BRANCH_PLAN_TIME_AT
           : row == BRANCH_KEY_PROGRESS ? BRANCH_PROGRESS_TIME_AT
                                        : 0;
}

void page_convert_times(enum record_kind kind, struct assent_bytes key, struct assent_bytes value,
                        const struct wall *wall, wall_convert_fn convert, struct codec_writer *out)
{
    struct assent_bytes rest = value, suffix = key, xid;
    codec_writer_reset(out);
    if (kind == RECORD_TXN_ROW && txn_find_head(key).size > 0) {
        convert_head(value, wall, convert, out);
        return;
    }
    const struct txn_own_state *owner = NULL;
    if (kind == RECORD_BRANCH_ROW && key_take_text(&suffix, &xid))
        owner = txn_find_row_owner(row_take_u8(&suffix));
    if (owner != NULL) {
        owner->convert_times(suffix, value, wall, convert, out);
        return;
    }
    for (size_t at = 0; (at = find_next_time(kind, key, value, at)) != 0;) {
        codec_raw(out, row_take(&rest, at - codec_written(out).size));
        const uint64_t time = htobe64((uint64_t)convert(wall, (int64_t)row_take_u64(&rest)));
        codec_raw(out, (struct assent_bytes){(const uint8_t *)&time, sizeof time});
    }
    codec_raw(out, rest);
}
