/* The record of the steps whose outbox rows were discarded since the last message of their key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "statemachine/discards.h"
#include "statemachine/shared/sm.h"
#include "txn_case.h"

#define MESSAGE(key) "{'orderingKey':'" key "','steps':[{'actionUrl':'http://p/a'}]}"

static int set_up(void **state)
{
    const int rv = sm_harness_setup(state);
    ok(*state, COMMAND_FEATURE_LEVEL, "{'level':30,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    return rv;
}

static void discard(struct sm_harness *h, const char *ns, const char *parent, const char *branch)
{
    struct codec_writer w;
    struct codec_arena arena;
    struct command c;
    char args[96];
    codec_writer_init(&w);
    codec_arena_init(&arena);
    sm_discard_write_command(
        &(struct sm_discard){bytes_of(ns), bytes_of("k"), bytes_of(parent), bytes_of(branch)}, &w);
    assert_int_equal(command_decode_committed(&arena, codec_written(&w), &c, args, sizeof args), ASSENT_OK);
    (void)snprintf(args, sizeof args, "{'key':%llu,'step':%llu}",
                   (unsigned long long)arg_uint(&c, MESSAGE_DISCARD_KEY, 0),
                   (unsigned long long)arg_uint(&c, MESSAGE_DISCARD_STEP, 0));
    codec_arena_close(&arena);
    codec_writer_close(&w);
    ok(h, COMMAND_MESSAGE_DISCARD, args);
}

static bool has_step(struct sm_harness *h, const char *parent, const char *branch)
{
    char undo[ASSENT_NAME_BYTES_MAX + 1];
    (void)snprintf(undo, sizeof undo, SM_UNDO_PREFIX "%.122s", branch);
    return sm_discard_has_step(
        h->sm, &(struct sm_discard){bytes_of(""), bytes_of("k"), bytes_of(parent), bytes_of(undo)});
}

static void a_later_message_of_the_key_ends_the_record(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("k"));
    discard(h, "", "t", "1");
    discard(h, "", "u", "1");
    discard(h, "other", "v", "1");
    ok(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("other"));
    sm_reincarnate(h);
    assert_true(has_step(h, "t", "1") && has_step(h, "u", "1"));
    assert_false(has_step(h, "t", "2") || has_step(h, "v", "1"));
    ok(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("k"));
    discard(h, "", "t", "2");
    assert_false(has_step(h, "t", "1") || has_step(h, "u", "1"));
    assert_true(has_step(h, "t", "2"));
}

static void a_record_is_bounded_and_ends_with_the_retention(void **state)
{
    struct sm_harness *h = *state;
    char branch[ASSENT_NAME_BYTES_MAX + 1];
    const uint64_t timers = store_count(sm_read(h->sm), STORE_TIMERS);
    discard(h, "", "oldest", "1");
    for (int i = 0; i < 1024; i++) {
        (void)snprintf(branch, sizeof branch, "%-128d", i);
        discard(h, "", "t", branch);
    }
    assert_true(has_step(h, "t", branch));
    assert_false(has_step(h, "oldest", "1"));
    assert_int_equal(store_count(sm_read(h->sm), STORE_TIMERS), timers + 1);
    sm_advance(h, INT64_C(30) * 86400000);
    ok(h, COMMAND_TICK, "{}");
    assert_false(has_step(h, "t", branch));
}

static void a_record_from_a_backup_does_not_count(void **state)
{
    struct sm_harness *h = *state;
    discard(h, "", "t", "1");
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':30,'draw':10,'cluster':8,'incarnation':2}");
    sm_advance(h, 1);
    discard(h, "", "u", "1");
    assert_false(has_step(h, "t", "1"));
    assert_true(has_step(h, "u", "1"));
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        CASE(a_later_message_of_the_key_ends_the_record),
        CASE(a_record_is_bounded_and_ends_with_the_retention),
        CASE(a_record_from_a_backup_does_not_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
