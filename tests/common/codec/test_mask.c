/* Credentials in texts, and in what apply stores. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/mask.h"
#include "sm_harness.h"

static void credentials_are_masked_in_any_text(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"https://ann:s3cret@h:1/a?b=c", "https://ann:***@h:1/a?b=c"},
        {"http://ann:p@s:s@h/a@b", "http://ann:***@h/a@b"},
        {"http://t0ken@h http://a:b@h", "http://***@h http://a:*@h"},
        {"url:http://a:s3cret@h/x return failed", "url:http://a:***@h/x return failed"},
        {"root:p@s/s:w@tcp(h:3306)/db^^^t^^^1 is held", "root:***@tcp(h:3306)/db^^^t^^^1 is held"},
        {"seata://app/AT/root:s3cret@tcp(h:1)/db?client=c:2",
         "seata://app/AT/root:***@tcp(h:1)/db?client=c:2"},
        {"seata://app/XA/root:s3cret@/db", "seata://app/XA/root:***@/db"},
        {"seata://app/AT/postgres://u:s3cret@h/db", "seata://app/AT/postgres://u:***@h/db"},
        {"seata://a/XA/jdbc:mysql://h/db%3Fpassword=s3cret?client=c:2",
         "seata://a/XA/jdbc:mysql://h/db%3Fpassword=***?client=c:2"},
        {"jdbc:sqlserver://h;PWD=s3cret^^^t^^^1", "jdbc:sqlserver://h;PWD=***^^^t^^^1"},
        {"jdbc:oracle:thin:scott/tiger@//h:1521/x", "jdbc:oracle:thin:scott/***@//h:1521/x"},
        {"http://h/?access_token=s3cret&a=1&Secret=other", "http://h/?access_token=***&a=1&Secret=***"},
        {"jdbc:oracle:thin:@//h:1521/x", NULL},
        {"seata://app/AT/root@tcp(h:1)/db?client=c:2", NULL},
        {"http://h:80/@/ann@example.org?key=7&token=", NULL},
        {"{\"u\":\"http://h\",\"mail\":\"a@b\"}", NULL},
        {"etcd:///h:1?key=pay/a.B/C token=7", NULL},
        {"", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *expected = rows[i][1] != NULL ? rows[i][1] : rows[i][0];
        char text[128];
        snprintf(text, sizeof text, "%s", rows[i][0]);
        assert_int_equal(mask_finds_secret(bytes_of(text)), rows[i][1] != NULL);
        assert_false(mask_finds_placeholder(bytes_of(text)));
        text[mask_credentials(bytes_of(text), text).size] = 0;
        assert_string_equal(text, expected);
        assert_false(mask_finds_secret(bytes_of(text)));
        assert_int_equal(mask_finds_placeholder(bytes_of(text)), rows[i][1] != NULL);
    }
}

static void encoded_results_are_masked(void **state)
{
    (void)state;
    struct codec_writer plain, masked;
    codec_writer_init(&plain);
    codec_writer_init(&masked);
    codec_list(&plain, 3);
    codec_uint(&plain, 0);
    codec_map(&plain, 2);
    codec_pair_cstr(&plain, "cancelUrl", "http://a:s3cret@h");
    codec_pair_cstr(&plain, "payload", "http://a:data@h");
    codec_cstr(&plain, "a:s3cret@tcp(h) is held");
    assert_true(mask_result(codec_written(&plain), &masked));
    const struct assent_bytes out = codec_written(&masked);
    assert_null(memmem(out.base, out.size, "s3cret", 6));
    assert_non_null(memmem(out.base, out.size, "a:data@h", 8));
    codec_writer_close(&plain);
    codec_writer_close(&masked);
}

static int lock_row(struct sm_harness *h, const char *xid, int row)
{
    char args[256];
    snprintf(args, sizeof args,
             "{'xid':'%s','branch':'%d','confirmUrl':'','cancelUrl':'seata://a/AT/u:s3cret@tcp(h)/db',"
             "'locks':'t:%d'}",
             xid, row, row);
    return sm_run(h, COMMAND_TXN_BRANCH, args);
}

static void row_locks_hold_across_the_level(void **state)
{
    (void)state;
    struct sm_harness h;
    sm_harness_open(&h);
    assert_int_equal(sm_run(&h, COMMAND_FEATURE_LEVEL, "{'level':11}"), ASSENT_OK);
    assert_int_equal(sm_run(&h, COMMAND_TXN_BEGIN, "{'xid':'old'}"), ASSENT_OK);
    assert_int_equal(sm_run(&h, COMMAND_TXN_BEGIN, "{'xid':'new'}"), ASSENT_OK);
    assert_int_equal(lock_row(&h, "old", 1), ASSENT_OK);
    assert_int_equal(lock_row(&h, "new", 1), ASSENT_FROZEN);
    assert_string_equal(sm_detail(&h), "u:s3cret@tcp(h)/db^^^t^^^1 is held by old");
    assert_int_equal(sm_run(&h, COMMAND_FEATURE_LEVEL, "{'level':12}"), ASSENT_OK);
    assert_int_equal(lock_row(&h, "new", 1), ASSENT_FROZEN);
    assert_int_equal(lock_row(&h, "new", 2), ASSENT_OK);
    assert_int_equal(lock_row(&h, "old", 2), ASSENT_FROZEN);
    assert_string_equal(sm_detail(&h), "u:***@tcp(h)/db^^^t^^^2 is held by new");
    assert_int_equal(sm_run(&h, COMMAND_FREEZE, "{'xid':'old','resource':'u:***@tcp(h)/db^^^t^^^2'}"),
                     ASSENT_FROZEN);
    assert_int_equal(sm_run(&h, COMMAND_FREEZE, "{'xid':'old','resource':'u:s3cret@tcp(h)/db^^^t^^^2'}"),
                     ASSENT_INVALID);
    sm_harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(credentials_are_masked_in_any_text),
        cmocka_unit_test(encoded_results_are_masked),
        cmocka_unit_test(row_locks_hold_across_the_level),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
