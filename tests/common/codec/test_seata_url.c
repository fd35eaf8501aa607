/* Addresses of branches at resource managers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/seata_url.h"

static void an_address_is_read_as_it_was_written(void **state)
{
    (void)state;
    static const struct {
        enum seata_url_type type;
        const char *application, *resource, *client, *url;
    } rows[] = {
        {SEATA_URL_AT, "stock", "jdbc:mysql://h:3306/db", "", "seata://stock/AT/jdbc:mysql://h:3306/db"},
        {SEATA_URL_TCC, "a/b c", "pay?now#1", "10.0.0.7:4123",
         "seata://a%2Fb%20c/TCC/pay%3Fnow%231?client=10.0.0.7:4123"},
        {SEATA_URL_XA, "100%", "/", "[::1]:1", "seata://100%25/XA//?client=[::1]:1"},
        {SEATA_URL_SAGA, "订单", "a#g", "", "seata://订单/SAGA/a%23g"},
        {SEATA_URL_SAGA_ANNOTATION, "a", "AT/x", "", "seata://a/SAGA_ANNOTATION/AT/x"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[ASSENT_URL_BYTES_MAX];
        struct seata_url url = {.type = rows[i].type,
                                .application = bytes_of(rows[i].application),
                                .resource = bytes_of(rows[i].resource),
                                .client = bytes_of(rows[i].client)},
                         back;
        size_t size = seata_url_write(text, &url);
        assert_int_equal(size, strlen(rows[i].url));
        assert_memory_equal(text, rows[i].url, size);
        assert_true(seata_url_read(&back, (struct assent_bytes){(const uint8_t *)text, size}));
        assert_int_equal(back.type, url.type);
        assert_true(bytes_equal(back.application, url.application));
        assert_true(bytes_equal(back.resource, url.resource));
        assert_true(bytes_equal(back.client, url.client));
    }
}

static void what_would_be_no_url_is_not_written(void **state)
{
    (void)state;
    char text[ASSENT_URL_BYTES_MAX], *longest = malloc(ASSENT_URL_BYTES_MAX);
    assert_non_null(longest);
    memset(longest, 'x', ASSENT_URL_BYTES_MAX);
    const size_t fits = ASSENT_URL_BYTES_MAX - strlen("seata://a/AT/");
    struct seata_url url = {.application = bytes_of("a"), .resource = {(uint8_t *)longest, fits}};
    assert_int_equal(seata_url_write(text, &url), ASSENT_URL_BYTES_MAX);
    url.resource.size = fits + 1;
    assert_int_equal(seata_url_write(text, &url), 0);
    url.resource.size = 0;
    assert_int_equal(seata_url_write(text, &url), 0);
    url = (struct seata_url){
        .type = SEATA_URL_TYPE_NR, .application = bytes_of("a"), .resource = bytes_of("b")};
    assert_int_equal(seata_url_write(text, &url), 0);
    free(longest);
}

static void anything_else_is_refused(void **state)
{
    (void)state;
    static const char *const bad[] = {
        "",
        "seata://",
        "seata://a",
        "seata://a/AT",
        "seata://a/AT/",
        "seata:///AT/r",
        "seata://a/at/r",
        "seata://a/XX/r",
        "seata://a/AT/r?",
        "seata://a/AT/r?x=1",
        "seata://a/AT/r?client=",
        "seata://a/AT/r?client=1?",
        "seata://a/AT/r s",
        "seata://a/AT/r%",
        "seata://a/AT/r%2",
        "seata://a/AT/r%2f",
        "seata://a/AT/%41",
        "Seata://a/AT/r",
        "http://a/AT/r",
    };
    struct seata_url url;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        if (seata_url_read(&url, bytes_of(bad[i])))
            fail_msg("taken: %s", bad[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_address_is_read_as_it_was_written),
        cmocka_unit_test(what_would_be_no_url_is_not_written),
        cmocka_unit_test(anything_else_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
