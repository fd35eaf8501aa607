/* What viewers and the log are not shown. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/conceal.h"

static void every_value_of_a_query_is_masked(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"https://pay/debit?card=4111&code=12", "https://pay/debit?card=***&code=**"},
        {"https://pay/debit?4111111&&a=&b", "https://pay/debit?***&&a=&*"},
        {"https://pay/?next=https://b/?c=\"d\";e#f", "https://pay/?next=***"},
        {"url http://a/?k=1234 -> http://b/?k=5678; why?", "url http://a/?k=*** -> http://b/?k=*** why?"},
        {"jdbc:mysql://db/shop?user=anna^^^stock^^^1", "jdbc:mysql://db/shop?user=***^^^stock^^^1"},
        {"is it?a=1 http://pay/a=1&b=2", "is it?a=1 http://pay/a=1&b=2"},
        {"http://pay/?", "http://pay/?"},
        {"", ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[128];
        (void)snprintf(text, sizeof text, "%s", rows[i][0]);
        for (int pass = 0; pass < 2; pass++) {
            text[conceal_queries(bytes_of(text), text).size] = 0;
            assert_string_equal(text, rows[i][1]);
        }
    }
}

static void an_error_ends_before_the_response_that_it_quotes(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"HTTP 500: {\"card\":\"4111\"}", "HTTP 500"},
        {"step 01 failed: HTTP 409: HTTP 200: no", "step 01 failed: HTTP 409"},
        {"gRPC 10 ABORTED: card 4111", "gRPC 10 ABORTED"},
        {"the resource manager answered Unknown: card 4111", "the resource manager answered Unknown"},
        {"HTTP 404", "HTTP 404"},
        {"HTTP proxy: connection refused", "HTTP proxy: connection refused"},
        {"", ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (!bytes_equal(conceal_response(bytes_of(rows[i][0])), bytes_of(rows[i][1])))
            fail_msg("%s", rows[i][0]);
}

static void only_known_errors_are_shown(void **state)
{
    (void)state;
    static const char *const rows[][3] = {
        /* the text, as an error, as a reason */
        {"UniqueViolation: Key (card)=(4111)", "***", "UniqueViolation: Key (card)=(4111)"},
        {"card 4111 got HTTP 500: no", "***", "card 4111 got HTTP 500"},
        {"no", "**", "no"},
        {"HTTP 500: 4111", "HTTP 500", "HTTP 500"},
        {"Failed to connect to pay port 80: refused", "Failed to connect to pay port 80: refused",
         "Failed to connect to pay port 80: refused"},
        {"step pay: card 4111", "***", "step pay"},
        {"step pay: HTTP 409: 4111", "***", "step pay: HTTP 409"},
        {"step pay: no acknowledgement within 5 ms", "***", "step pay: no acknowledgement within 5 ms"},
        {"compensate of pay failed once: card 4111", "***", "compensate of pay failed once"},
        {"try pay: Duplicate entry '4111'", "***", "try pay"},
        {"url:http://pay return failed: calls to 4111 FAILURE", "***", "url:http://pay return failed"},
        {"", "", ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct assent_bytes text = bytes_of(rows[i][0]), reason = conceal_reason(text);
        if (!bytes_equal(conceal_error(text), bytes_of(rows[i][1])) ||
            !bytes_equal(reason, bytes_of(rows[i][2])) ||
            (reason.size < text.size && !conceal_may_have_changed(reason)))
            fail_msg("%s", rows[i][0]);
    }
}

static void only_the_number_of_a_key_stays_of_a_payload(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"{\"sealedWithKey\":12}", "{\"sealedWithKey\":12}"},
        {"{\"sealedWithKey\":1,\"card\":4111}", "\"***\""},
        {"{\"card\":4111}", "\"***\""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct codec_writer result;
        struct codec_arena arena;
        codec_writer_init(&result);
        codec_arena_init(&arena);
        codec_map(&result, 1);
        codec_cstr(&result, "payload");
        codec_json(&result, bytes_of(rows[i][0]));
        const struct codec_node *tree = codec_parse(&arena, codec_written(&result));
        conceal_tree(&arena, tree);
        assert_true(bytes_equal(codec_as_bytes(codec_value_at(tree, 0)), bytes_of(rows[i][1])));
        codec_arena_close(&arena);
        codec_writer_close(&result);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_value_of_a_query_is_masked),
                                       cmocka_unit_test(an_error_ends_before_the_response_that_it_quotes),
                                       cmocka_unit_test(only_known_errors_are_shown),
                                       cmocka_unit_test(only_the_number_of_a_key_stays_of_a_payload)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
