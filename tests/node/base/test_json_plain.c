/* Claims about the reader of plain JSON: what it takes, which jansson reads in the same way, and what it
 * leaves to jansson. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/base/json_plain.h"

static void same_values(const char *text, size_t flags)
{
    json_t *plain = json_plain_load(text, strlen(text), flags), *whole = json_loads(text, flags, NULL);
    if (plain == NULL || whole == NULL)
        fail_msg("not taken: %s", text);
    char *here = json_dumps(plain, 0), *there = json_dumps(whole, 0);
    assert_string_equal(here, there);
    free(here);
    free(there);
    json_decref(plain);
    json_decref(whole);
}

static void plain_texts_give_what_jansson_gives(void **state)
{
    (void)state;
    static const char *const texts[] = {
        "{}",
        " [\t\r\n] ",
        "{\"gid\":\"a\",\"wait\":true,\"steps\":[{\"action\":\"u\"},{}],\"none\":null,\"no\":false}",
        "{\"b\":1,\"a\":2,\"b\":[]}", /* the place of the first, the value of the last */
        "[\"{\\\"amount\\\":30}\",\"\\\\\\/\\b\\f\\n\\r\\t\",\"\\n\",\"\"]",
        "{\"\xe5\xbc\xa0\":\"\xc3\xa4 \xe2\x82\xac \xf0\x9d\x84\x9e \x7f\"}",
        "[0,-0,7,-7,999999999999999999,-999999999999999999]",
        "[0.1,0.5,-0.0,12.50,-12.5,0.30000000000000,123456.789012345,9.99999999999999]",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        same_values(texts[i], 0);
}

static void all_else_is_left_to_jansson(void **state)
{
    (void)state;
    static const char *const texts[] = {
        "",
        " ",
        "7",
        "\"text\"",
        "{",
        "[",
        "{\"a\"",
        "{\"a\":",
        "{\"a\":1",
        "[1",
        "[1,",
        "[1,]",
        "{\"a\":1,}",
        "{}x",
        "[]]",
        "[}",
        "{]",
        "{1:1}",
        "{a:1}",
        "[tru]",
        "[nul",
        "[truex]",
        "[\"",
        "[\"a",
        "[\"\\",
        "[\"a\\n",
        "[\"\n\"]",
        "[\"\x01\"]",
        "[\"\\x\"]",
        "[\"\\u0041\"]",
        "{\"\\n\":1}",
        "['a']",
        "[+1]",
        "[-]",
        "[.5]",
        "[1.]",
        "[01]",
        "[-01]",
        "[1e2]",
        "[1.5e2]",
        "[1x]",
        "[1000000000000000000]",
        "[0.1234567890123456]",
        "[1 2]",
        "[\"\x80\"]",
        "[\"\xc3\"]",
        "[\"\xc0\xaf\"]",
        "[\"\xed\xa0\x80\"]",
        "[\"\xf4\x90\x80\x80\"]",
        "[\"\xe2\x82\"]",
        "[\"\\n\xff\"]",
        "\xef\xbb\xbf[]",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (json_plain_load(texts[i], strlen(texts[i]), 0) != NULL)
            fail_msg("taken: %s", texts[i]);
    static const char twice[] = "{\"a\":1,\"b\":2,\"a\":3}", whole[] = "[7]";
    assert_null(json_plain_load(twice, strlen(twice), JSON_REJECT_DUPLICATES));
    assert_null(json_plain_load(whole, strlen(whole), JSON_DECODE_INT_AS_REAL));
    assert_null(json_plain_load("[]\0", 3, 0));
}

static void depth_and_escapes_have_limits(void **state)
{
    (void)state;
    char text[9000];
    for (size_t deep = 32; deep <= 33; deep++) {
        memset(text, '[', deep);
        memset(text + deep, ']', deep);
        json_t *value = json_plain_load(text, 2 * deep, 0);
        assert_int_equal(value != NULL, deep == 32);
        json_decref(value);
    }
    for (size_t size = 8180; size < 8200; size++) { /* with and without an escape in it */
        snprintf(text, sizeof text, "[\"%0*d\\n\"]", (int)size - 1, 0);
        json_t *value = json_plain_load(text, strlen(text), 0);
        assert_int_equal(value != NULL, size < 8192);
        assert_int_equal(json_string_length(json_array_get(value, 0)), value != NULL ? size : 0);
        json_decref(value);
        snprintf(text, sizeof text, "[\"%0*d\"]", (int)size, 0);
        same_values(text, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plain_texts_give_what_jansson_gives),
        cmocka_unit_test(all_else_is_left_to_jansson),
        cmocka_unit_test(depth_and_escapes_have_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
