/* Compressed bodies: what Java's libraries wrote is read, and what lies is refused.  That Java reads what is
 * written here is tried by tests/seata/. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/api/seata/seata_pack.h"

#define LINE_MAX_BYTES 16384

static const uint8_t packings[] = {SEATA_GZIP, SEATA_DEFLATER, SEATA_LZ4, SEATA_LZ4_STREAM, SEATA_ZSTD};

/* "account:0;account:1;..." */
static struct assent_bytes many_keys(void)
{
    static char text[8192];
    size_t size = 0;
    for (int i = 0; i < 300; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "account:%d;", i);
    return (struct assent_bytes){(const uint8_t *)text, size};
}

static size_t from_hex(const char *hex, uint8_t *out)
{
    size_t n = 0;
    unsigned byte;
    for (; sscanf(hex + 2 * n, "%2x", &byte) == 1; n++)
        out[n] = (uint8_t)byte;
    return n;
}

static void what_java_writes_is_read(void **state)
{
    (void)state;
    static char line[LINE_MAX_BYTES];
    static uint8_t packed[LINE_MAX_BYTES / 2], out[8192];
    const struct assent_bytes small = {(const uint8_t *)"\0e\0\0051.8.0\0\3app\0\1g\0\3x=1", 22};
    char what[32], size[16];
    uint32_t number, rows = 0;
    int at;
    FILE *file = fopen(PACKED, "r");
    assert_non_null(file);
    while (fgets(line, sizeof line, file) != NULL) {
        if (line[0] == '#' || sscanf(line, "%31s %u %15s %n", what, &number, size, &at) < 3)
            continue;
        const struct assent_bytes body = {packed, from_hex(line + at, packed)};
        const struct assent_bytes plain = strcmp(size, "small") == 0 ? small : many_keys();
        const int64_t n = seata_unpack(seata_packing_of((uint8_t)number, body), body, out, sizeof out);
        if (n != (int64_t)plain.size || memcmp(out, plain.base, plain.size) != 0)
            fail_msg("%s %s: %lld", what, size, (long long)n);
        rows++;
    }
    fclose(file);
    assert_int_equal(rows, 10);
}

static void what_is_packed_is_unpacked(void **state)
{
    (void)state;
    static uint8_t plain[SEATA_PACK_BYTES_MAX], packed[SEATA_PACKED_BYTES_MAX], out[SEATA_PACK_BYTES_MAX];
    static const size_t sizes[] = {1, 20, 300, 5000, 16384, sizeof plain};
    uint32_t x = 1;
    for (size_t i = 0; i < sizeof plain; i++) /* half of it cannot be compressed */
        plain[i] = i % 2048 < 1024 ? (uint8_t)((x = x * 1664525 + 1013904223) >> 24) : (uint8_t)'a';
    for (size_t i = 0; i < sizeof packings; i++) {
        for (size_t k = 0; k < sizeof sizes / sizeof sizes[0]; k++) {
            const size_t size = sizes[k];
            const struct assent_bytes body = {
                packed, seata_pack(packings[i], (struct assent_bytes){plain, size}, packed)};
            assert_true(body.size > 0);
            assert_int_equal(seata_packing_of(seata_packing_number(packings[i]), body), packings[i]);
            assert_int_equal(seata_unpack(packings[i], body, out, size), size);
            assert_memory_equal(out, plain, size);
            assert_int_equal(seata_unpack(packings[i], body, out, size - 1), SEATA_UNPACK_LARGE);
        }
        assert_int_equal(seata_pack(packings[i], (struct assent_bytes){plain, sizeof plain + 1}, packed), 0);
    }
}

static void what_is_cut_or_damaged_is_refused(void **state)
{
    (void)state;
    static uint8_t packed[SEATA_PACKED_BYTES_MAX], out[8192];
    const struct assent_bytes plain = many_keys();
    for (size_t i = 0; i < sizeof packings; i++) {
        const size_t size = seata_pack(packings[i], plain, packed);
        for (size_t cut = 1; cut < size; cut++)
            assert_int_equal(seata_unpack(packings[i], (struct assent_bytes){packed, cut}, out, sizeof out),
                             SEATA_UNPACK_BAD);
        for (size_t at = 0; at < size; at++) { /* whatever comes of it, it stays in its room */
            packed[at] ^= 0x55;
            assert_true(seata_unpack(packings[i], (struct assent_bytes){packed, size}, out, sizeof out) <=
                        (int64_t)sizeof out);
            packed[at] ^= 0x55;
        }
    }
}

static void others_are_known_by_name(void **state)
{
    (void)state;
    uint8_t out[16];
    static const uint8_t foreign[] = {SEATA_PLAIN, SEATA_ZIP, SEATA_SEVENZ, SEATA_BZIP2, 9, 255};
    for (size_t i = 0; i < sizeof foreign; i++) {
        assert_int_equal(seata_unpack(foreign[i], bytes_of("x"), out, sizeof out), SEATA_UNPACK_BAD);
        assert_int_equal(seata_pack(foreign[i], bytes_of("x"), out), 0);
    }
    assert_string_equal(seata_packing_name(SEATA_SEVENZ), "sevenz");
    assert_string_equal(seata_packing_name(seata_packing_of(SEATA_LZ4_STREAM, bytes_of("x"))), "unknown");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_java_writes_is_read),
        cmocka_unit_test(what_is_packed_is_unpacked),
        cmocka_unit_test(what_is_cut_or_damaged_is_refused),
        cmocka_unit_test(others_are_known_by_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
