/* The record of acts is a chain: what its hashes are made of, and that it goes on when rows expire,
 * in each namespace for itself. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/chain.h"
#include "sm_harness.h"

#define DAY_MS (24ll * 3600 * 1000)

static const char *hex(const struct chain_hash *hash)
{
    static char text[CHAIN_TEXT_BYTES + 1];
    chain_text(hash, text);
    return text;
}

/* Made by another program from the words of chain.h. */
static void a_hash_is_what_its_description_says(void **state)
{
    (void)state;
    const struct chain_row first = {.link = 1,
                                    .ns = bytes_of("shop"),
                                    .position = 4096,
                                    .time_us = 1700000000000001,
                                    .act = bytes_of("force"),
                                    .by = bytes_of("ann"),
                                    .reason = bytes_of("ticket 7"),
                                    .xid = bytes_of("t1"),
                                    .before = bytes_of("ACTIVE"),
                                    .after = bytes_of("STOPPED")};
    struct chain_hash hash = chain_hash(&first);
    assert_string_equal(hex(&hash), "fa77473db88e8e1ef5769f25fb4deeb74dc897dbbe9321b1063bb81f18f5e4c8");
    const struct chain_row second = {.previous = hash,
                                     .link = 2,
                                     .position = 8192,
                                     .time_us = -1,
                                     .act = bytes_of("settings"),
                                     .reason = bytes_of("Grün"),
                                     .subject = bytes_of("s")};
    hash = chain_hash(&second);
    assert_string_equal(hex(&hash), "a1869270b8db8e631f8fc04a52e366bc54accc7ac521faea2a046b18c9b0931a");
}

static void only_whole_hashes_are_read(void **state)
{
    (void)state;
    struct chain_hash hash;
    char text[CHAIN_TEXT_BYTES + 2];
    memset(text, 'a', sizeof text - 1);
    text[sizeof text - 1] = 0;
    assert_false(chain_read(bytes_of(text), &hash));
    text[CHAIN_TEXT_BYTES] = 0;
    assert_true(chain_read(bytes_of(text), &hash));
    assert_string_equal(hex(&hash), text);
    text[5] = 'A';
    assert_false(chain_read(bytes_of(text), &hash));
    assert_false(chain_read(bytes_of(""), &hash));
}

static void settings(struct sm_harness *h, const char *reason)
{
    char args[128];
    snprintf(args, sizeof args, "{'by':'ann','reason':'%s','auditRetentionMs':86400000}", reason);
    assert_int_equal(sm_run(h, COMMAND_SETTINGS_PUT, args), ASSENT_OK);
}

static struct assent_bytes text_at(struct sm_harness *h, int row, const char *name)
{
    char path[64];
    snprintf(path, sizeof path, "acts.%d.%s", row, name);
    return codec_as_bytes(sm_node(h, path));
}

static int64_t number_at(struct sm_harness *h, int row, const char *name)
{
    char path[64];
    snprintf(path, sizeof path, "acts.%d.%s", row, name);
    return sm_int(h, path);
}

/* Of the last answer, the newest first: every hash is that of its row, and the one the next row names.  How
 * many are in the chain. */
static int check(struct sm_harness *h, const char *ns)
{
    int n = 0;
    for (; n < (int)sm_count(h, "acts") && number_at(h, n, "link") > 0; n++) {
        struct chain_row row = {.link = (uint64_t)number_at(h, n, "link"),
                                .position = (uint64_t)number_at(h, n, "position"),
                                .time_us = number_at(h, n, "timeUs"),
                                .ns = bytes_of(ns),
                                .act = text_at(h, n, "act"),
                                .by = text_at(h, n, "by"),
                                .reason = text_at(h, n, "reason"),
                                .xid = text_at(h, n, "xid"),
                                .branch = text_at(h, n, "branch"),
                                .subject = text_at(h, n, "subject"),
                                .before = text_at(h, n, "before"),
                                .after = text_at(h, n, "after")};
        assert_true(chain_read(text_at(h, n, "previous"), &row.previous));
        struct chain_hash hash = chain_hash(&row);
        assert_true(bytes_equal(text_at(h, n, "hash"), bytes_of(hex(&hash))));
        if (n > 0) {
            assert_int_equal(row.link + 1, number_at(h, n - 1, "link"));
            assert_true(bytes_equal(text_at(h, n - 1, "previous"), text_at(h, n, "hash")));
        }
    }
    return n;
}

static void rows_are_linked_from_their_level_on(void **state)
{
    struct sm_harness *h = *state;
    settings(h, "old");
    assert_int_equal(sm_run(h, COMMAND_FEATURE_LEVEL, "{'level':4}"), ASSENT_OK);
    settings(h, "a");
    h->walled = true;
    h->apart_us = 77000000;
    assert_int_equal(sm_run(h, COMMAND_TXN_BEGIN, "{'xid':'t'}"), ASSENT_OK);
    assert_int_equal(sm_run(h, COMMAND_TXN_ACT, "{'xid':'t','act':'force','by':'bob','reason':'r'}"),
                     ASSENT_OK);
    settings(h, "b");
    assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "acts"), 4);
    assert_int_equal(check(h, ""), 3);
    assert_string_equal(sm_text(h, "acts.3.hash"), "");
    assert_int_equal(sm_uint(h, "acts.2.link"), 1);
    sm_reincarnate(h);
    settings(h, "c");
    assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
    assert_int_equal(check(h, ""), 4);
}

static void the_chain_goes_on_when_its_rows_are_gone(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(sm_run(h, COMMAND_FEATURE_LEVEL, "{'level':4}"), ASSENT_OK);
    settings(h, "a");
    settings(h, "b");
    assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
    char last[CHAIN_TEXT_BYTES + 1];
    snprintf(last, sizeof last, "%s", sm_text(h, "acts.0.hash"));
    for (int i = 0; i < 3; i++) { /* the timer for the removal of what came after nothing */
        sm_advance(h, 2 * DAY_MS);
        for (int k = 0; k < 3; k++)
            assert_int_equal(sm_run(h, COMMAND_TICK, "{}"), ASSENT_OK);
        assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
        assert_int_equal(sm_count(h, "acts"), 0);
        settings(h, "c");
        assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
        assert_int_equal(check(h, ""), 1);
        assert_int_equal(sm_uint(h, "acts.0.link"), 3 + i);
        assert_string_equal(sm_text(h, "acts.0.previous"), last);
        snprintf(last, sizeof last, "%s", sm_text(h, "acts.0.hash"));
    }
}

static void each_namespace_has_its_own(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(sm_run(h, COMMAND_FEATURE_LEVEL, "{'level':4}"), ASSENT_OK);
    for (int i = 0; i < 3; i++) {
        settings(h, "mine");
        h->session.ns = bytes_of("shop");
        assert_int_equal(sm_run(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://a/b'}"), ASSENT_OK);
        assert_int_equal(sm_run(h, COMMAND_TOPIC_REMOVE, "{'topic':'t','by':'ann'}"), ASSENT_OK);
        assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
        assert_int_equal(check(h, "shop"), 2 * (i + 1));
        h->session.ns = bytes_of("");
        assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
        assert_int_equal(check(h, ""), i + 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_hash_is_what_its_description_says),
        cmocka_unit_test(only_whole_hashes_are_read),
        cmocka_unit_test_setup_teardown(rows_are_linked_from_their_level_on, sm_harness_setup,
                                        sm_harness_teardown),
        cmocka_unit_test_setup_teardown(the_chain_goes_on_when_its_rows_are_gone, sm_harness_setup,
                                        sm_harness_teardown),
        cmocka_unit_test_setup_teardown(each_namespace_has_its_own, sm_harness_setup, sm_harness_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
