/* Names of prepared branches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/prepared.h"
#include "identity_vectors.h"

#define TAG 0x1f3a9c04b2d7u

static const char long_44[] = "12345678901234567890123456789012345678901234";
static const char long_64[] = "1234567890123456789012345678901234567890123456789012345678901234";

static void a_name_says_cluster_transaction_and_branch(void **state)
{
    (void)state;
    static const struct {
        const char *ns, *xid, *branch, *gid; /* gid NULL: too long */
    } rows[] = {
        {"", "order-17", "debit", "assent:1f3a9c04b2d7:order-17:debit"},
        {"shop", "order-17", "debit", "assent:1f3a9c04b2d7:shop@order-17:debit"},
        {"", "a:b@c%d'e", "é", "assent:1f3a9c04b2d7:a%3Ab%40c%25d%27e:%C3%A9"},
        {"", long_44, long_64, NULL}, /* as long as it may be */
        {"", "123456789012345678901234567890123456789012345", "b", NULL},
        {"n", "1234567890123456789012345678901234567890123", "b", NULL},
        {long_64, "x", "b", NULL},
        {"", "x", "12345678901234567890123456789012345678901234567890123456789012345", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct prepared_name name;
        struct prepared_branch back;
        bool fits =
            prepared_write(&name, TAG | UINT64_C(0xabcd) << 48, bytes_of(rows[i].ns), bytes_of(rows[i].xid),
                           (struct incarnation){0, 0}, bytes_of(rows[i].branch));
        assert_int_equal(fits, rows[i].gid != NULL || rows[i].xid == long_44);
        if (!fits)
            continue;
        if (rows[i].gid != NULL)
            assert_string_equal(name.gid, rows[i].gid);
        assert_int_equal(name.size, strlen(name.gid));
        assert_int_equal(name.gid[name.gtrid_size], ':');
        assert_true(prepared_read(&back, bytes_of(name.gid)));
        assert_true(back.tag == TAG);
        assert_true(
            bytes_equal((struct assent_bytes){(uint8_t *)back.ns, back.ns_size}, bytes_of(rows[i].ns)));
        assert_true(
            bytes_equal((struct assent_bytes){(uint8_t *)back.xid, back.xid_size}, bytes_of(rows[i].xid)));
        assert_true(bytes_equal((struct assent_bytes){(uint8_t *)back.branch, back.branch_size},
                                bytes_of(rows[i].branch)));
    }
}

/* Somebody else's prepared transactions must never be taken for ours. */
static void other_names_are_nobodys_branch(void **state)
{
    (void)state;
    static const char *const rows[] = {
        "",
        "assent:",
        "assent:1f3a9c04b2d7",
        "assent:1f3a9c04b2d7:",
        "assent:1f3a9c04b2d7:x",
        "assent:1f3a9c04b2d7:x:",
        "assent:1f3a9c04b2d7::b",
        "assent:1f3a9c04b2d7:@x:b",
        "assent:1f3a9c04b2d7:n@:b",
        "assent:1f3a9c04b2d7:n@m@x:b",
        "assent:1f3a9c04b2d7:x:b:c",
        "assent:1F3A9C04B2D7:x:b",
        "assent:1f3a9c04b2dx:x:b",
        "assent:1f3a9c04b2d7:x y:b",
        "assent:1f3a9c04b2d7:x%4:b",
        "assent:1f3a9c04b2d7:x%3a:b",
        "assent:1f3a9c04b2d7:%78:b", /* an x needs no encoding: one name has one form */
        "Assent:1f3a9c04b2d7:x:b",
        "order-17-debit",
        "assent:1f3a9c04b2d7:123456789012345678901234567890123456789012345:b",
        "assent:1f3a9c04b2d7:x/:b",
        "assent:1f3a9c04b2d7:x/000010000000001:b",
        "assent:1f3a9c04b2d7:x/000010000000000w:b",
        "assent:1f3a9c04b2d7:x/0000100000000000:b", /* no token is 0 */
        "assent:1f3a9c04b2d7:x/0000100000000001",
        "assent:1f3a9c04b2d7:n@/0000100000000001:b",
        "assent:1f3a9c04b2d7:123456789012345678901/0000100000000001:b",
        "1634956148_",
        "1634956148__",
        "1634956149_YXNzZW50OjFmM2E5YzA0YjJkNzpvcmRlci0xNw==_ZGViaXQ=",
        "1634956148_YXNzZW50OjFmM2E5YzA0YjJkNzpvcmRlci0xNw_ZGViaXQ",
        "1634956148_YXNzZW50OjFmM2E5YzA0YjJkNw==_eDpi", /* divided at another colon */
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct prepared_branch back;
        assert_false(prepared_read(&back, bytes_of(rows[i])));
    }
}

/* Whatever bytes stand in a database: what is read as ours is written in the same way. */
static size_t draw(uint64_t *seed)
{
    *seed ^= *seed << 13; /* xorshift64 */
    *seed ^= *seed >> 7;
    *seed ^= *seed << 17;
    return (size_t)(*seed >> 16);
}

static void what_is_read_is_written_the_same(void **state)
{
    (void)state;
    static const char some[] = "ab0-%:@3A2F ";
    uint32_t read = 0;
    uint64_t seed = 7;
    for (int round = 0; round < 200000; round++) {
        char gid[64] = "assent:1f3a9c04b2d7:";
        size_t size = strlen(gid), end = size + draw(&seed) % 9;
        while (size < end)
            gid[size++] = some[draw(&seed) % (sizeof some - 1)];
        struct assent_bytes in = {(const uint8_t *)gid, size};
        struct prepared_branch back;
        struct prepared_name name;
        if (!prepared_read(&back, in))
            continue;
        read++;
        assert_true(prepared_write(&name, back.tag, (struct assent_bytes){(uint8_t *)back.ns, back.ns_size},
                                   (struct assent_bytes){(uint8_t *)back.xid, back.xid_size},
                                   back.incarnation,
                                   (struct assent_bytes){(uint8_t *)back.branch, back.branch_size}));
        assert_true(bytes_equal((struct assent_bytes){(uint8_t *)name.gid, name.size}, in));
    }
    assert_true(read > 1000);
}

static struct incarnation incarnation_of(const char *text)
{
    struct incarnation incarnation;
    assert_int_equal(incarnation_read(&incarnation, text, strlen(text)), *text != '\0');
    return incarnation;
}

static void check_id(const char *const *column)
{
    const struct incarnation incarnation = incarnation_of(column[3]);
    char base64[PREPARED_LISTED_BYTES_MAX + 1];
    struct prepared_name name;
    assert_true(prepared_write(&name, TAG, bytes_of(column[1]), bytes_of(column[2]), incarnation,
                               bytes_of(column[4])));
    assert_string_equal(name.gid, column[5]);
    assert_true(name.gtrid_size <= 64 && strrchr(name.gid, ':') == name.gid + name.gtrid_size);
    assert_int_equal(prepared_write_base64(base64, &name), strlen(column[6]));
    assert_string_equal(base64, column[6]);
    for (int i = 5; i <= 6; i++) {
        struct prepared_branch back;
        const bool shown = strstr(column[5], ":/") == NULL;
        assert_true(prepared_read(&back, bytes_of(column[i])));
        assert_true(back.tag == TAG && incarnation_equal(back.incarnation, incarnation));
        assert_true(bytes_equal((struct assent_bytes){(uint8_t *)back.ns, back.ns_size},
                                bytes_of(shown ? column[1] : "")));
        assert_true(bytes_equal((struct assent_bytes){(uint8_t *)back.xid, back.xid_size},
                                bytes_of(shown ? column[2] : "")));
        assert_true(bytes_equal((struct assent_bytes){(uint8_t *)back.branch, back.branch_size},
                                bytes_of(column[4])));
    }
}

static void the_published_vectors_hold(void **state)
{
    struct vectors v = {.file = NULL};
    char scope[INCARNATION_SCOPE_BYTES], key[INCARNATION_KEY_BYTES];
    int checked = 0;
    (void)state;
    while (vectors_next(&v)) {
        if (vectors_is(&v, "incarnation")) {
            const struct incarnation incarnation = incarnation_of(v.column[1]);
            assert_int_equal(incarnation.cluster, strtoull(v.column[2], NULL, 10));
            assert_int_equal(incarnation.token, strtoull(v.column[3], NULL, 10));
            assert_string_equal(incarnation_write(scope, incarnation), v.column[1]);
        } else if (vectors_is(&v, "id")) {
            check_id(v.column);
        } else if (vectors_is(&v, "key")) {
            incarnation_write_scope(scope, incarnation_of(v.column[3]), bytes_of(v.column[1]),
                                    bytes_of(v.column[2]));
            incarnation_write_key(key, bytes_of(v.column[2]), scope);
            assert_string_equal(key, v.column[4]);
        } else {
            continue;
        }
        checked++;
    }
    assert_true(checked >= 25);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_says_cluster_transaction_and_branch),
        cmocka_unit_test(other_names_are_nobodys_branch),
        cmocka_unit_test(what_is_read_is_written_the_same),
        cmocka_unit_test(the_published_vectors_hold),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
