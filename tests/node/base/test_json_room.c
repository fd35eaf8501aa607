/* JSON in a room: the same documents as elsewhere, whether they fit or not, and nothing is left behind. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/base/json_room.h"

static struct json_room room;

/* A list of `n` objects. */
static char *document_of(int n)
{
    char *text = malloc((size_t)n * 64 + 8), *at = text;
    *at++ = '[';
    for (int i = 0; i < n; i++)
        at += sprintf(at, "%s{\"number\": %d, \"text\": \"the same text %d\"}", i > 0 ? ", " : "", i, i);
    at[0] = ']';
    at[1] = '\0';
    return text;
}

static void documents_are_the_same_in_a_room(void **state)
{
    (void)state;
    static const int sizes[] = {0, 1, 5, 20, 100, 1000, 3};
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        char *text = document_of(sizes[i]);
        json_t *here = json_room_load(&room, text, strlen(text), 0, NULL);
        json_t *there = json_loads(text, 0, NULL);
        assert_int_equal(room.whole, sizes[i] <= 5);
        assert_true(json_equal(here, there));
        char *written = json_dumps(here, 0);
        assert_string_equal(written, text);
        free(written); /* as the C library's: it was made outside */
        free(text);
        json_decref(there);
        json_room_drop(&room, here);
    }
}

static void what_is_no_json_leaves_nothing(void **state)
{
    (void)state;
    json_error_t error;
    char *text = document_of(500);
    assert_null(json_room_load(&room, text, strlen(text) - 3, 0, &error));
    json_room_drop(&room, NULL);
    assert_null(json_room_load(&room, "{\"a\":", 5, 0, &error));
    json_room_drop(&room, NULL);
    free(text);
}

static void what_is_added_goes_too(void **state)
{
    (void)state;
    static const char text[] = "{\"headers\": {\"a\": \"b\"}}";
    json_t *document = json_room_load(&room, text, strlen(text), 0, NULL);
    json_t *headers = json_copy(json_object_get(document, "headers"));
    assert_true(room.whole);
    json_room_added(&room);
    json_object_set_new(headers, "c", json_string("d"));
    json_object_set_new(document, "more", headers);
    assert_string_equal(json_string_value(json_object_get(json_object_get(document, "more"), "a")), "b");
    json_room_drop(&room, document);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(documents_are_the_same_in_a_room),
        cmocka_unit_test(what_is_no_json_leaves_nothing),
        cmocka_unit_test(what_is_added_goes_too),
    };
    json_room_install();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
