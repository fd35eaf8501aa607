/* The leader raises the feature level once every member supports the next, and not before. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "harness.h"

static struct harness h;

static int stop(void **state)
{
    (void)state;
    harness_stop(&h);
    fake_old(0, 0);
    return 0;
}

/* May a command that the previous release lacks be proposed at node `i`? */
static int check(int i)
{
    static const struct command_session none = {.kind = SESSION_NONE};
    struct codec_writer w;
    codec_writer_init(&w);
    struct command_fields fields = {&w, 0, TXN_STEP_CLAIMS + 1};
    command_begin(&w, COMMAND_TXN_STEP, &none, fields.n);
    command_field_text(&fields, TXN_STEP_XID, bytes_of("x"));
    command_field_text(&fields, TXN_STEP_BRANCH, bytes_of("b"));
    command_field_text(&fields, TXN_STEP_CLAIMS, bytes_of("c"));
    int status = upgrade_check(&h.node[i].upgrade, codec_written(&w));
    codec_writer_close(&w);
    return status;
}

static void shows(const char *path, const char *text)
{
    reply_expect(http_call(&h, 1, "GET", path, NULL, NULL), 200, text);
}

static void a_new_cluster_begins_at_the_newest_level(void **state)
{
    (void)state;
    harness_start(&h, 2, (const char *const[]){"--drain-ms", "0", NULL});
    assert_int_equal(h.node[1].upgrade.holds, LEVEL_NEWEST);
    assert_int_equal(check(0), ASSENT_OK);
    char text[64];
    snprintf(text, sizeof text, "\"featureLevel\":%d", LEVEL_NEWEST);
    shows("/api/v1/cluster", text);
    snprintf(text, sizeof text, "assent_feature_level %d", LEVEL_NEWEST);
    shows("/metrics", text);
}

static void a_new_cluster_begins_at_the_level_of_its_oldest_member(void **state)
{
    (void)state;
    fake_old(2, LEVEL_PREVIOUS_RELEASE);
    harness_start(&h, 2, (const char *const[]){"--drain-ms", "0", NULL});
    harness_until(&h, h.node[0].upgrade.waiting == 2 || h.node[0].upgrade.holds == LEVEL_NEWEST);
    assert_int_equal(upgrade_level(&h.node[0].upgrade), LEVEL_PREVIOUS_RELEASE);
}

static void an_older_member_keeps_the_level_down(void **state)
{
    (void)state;
    fake_old(2, LEVEL_PREVIOUS_RELEASE);
    harness_start(&h, 2, (const char *const[]){"--drain-ms", "0", NULL});
    for (int i = 0; i < 2; i++) {
        assert_int_equal(h.node[i].upgrade.holds, LEVEL_PREVIOUS_RELEASE);
        assert_int_equal(check(i), ASSENT_UPGRADE_PENDING);
    }
    reply_expect(http_call(&h, 0, "POST", "/api/v1/lamport/tick", NULL, "{}"), 200, NULL);
    reply_expect(http_call(&h, 1, "POST", "/api/dtmsvr/submit", NULL,
                           "{\"gid\":\"a\",\"trans_type\":\"saga\",\"steps\":[{}],\"payloads\":[\"\"]}"),
                 200, NULL);
    reply_expect(
        http_call(&h, 1, "POST", "/api/dtmsvr/prepare", NULL, "{\"gid\":\"b\",\"trans_type\":\"tcc\"}"), 200,
        NULL);
    reply_expect(http_call(&h, 1, "POST", "/api/dtmsvr/registerBranch", NULL,
                           "{\"gid\":\"b\",\"trans_type\":\"tcc\",\"branch_id\":\"01\",\"data\":\"{}\","
                           "\"confirm\":\"\",\"cancel\":\"\"}"),
                 200, NULL);
    reply_expect(
        http_call(&h, 1, "POST", "/api/dtmsvr/submit", NULL, "{\"gid\":\"b\",\"trans_type\":\"tcc\"}"), 200,
        NULL);
    fake_old(0, 0); /* it was restarted with the new version */
    harness_until(&h, h.node[1].upgrade.holds >= LEVEL_NEWEST);
    assert_int_equal(h.node[1].upgrade.holds, LEVEL_NEWEST);
    assert_int_equal(check(1), ASSENT_OK);
}

/* What another node forwards, byte by byte: one CALL of the command. */
static void forward(struct assent_bytes command)
{
    uint8_t message[512] = {1}, *at = message + 1;
    const uint32_t size = 1 + 8 + 4 + (uint32_t)command.size;
    for (int i = 0; i < 4; i++)
        *at++ = (uint8_t)(size >> (24 - 8 * i));
    *at++ = 1; /* CALL */
    at += 8;   /* its id is 0: nobody waits for it */
    at += 4;   /* no special */
    assert_true((size_t)(at - message) + command.size <= sizeof message);
    memcpy(at, command.base, command.size);
    at += command.size;
    assert_int_equal(raftlog_post(h.node[1].log, 1, (struct assent_bytes){message, (size_t)(at - message)}),
                     ASSENT_OK);
    harness_settle(&h);
}

/* What no replica can read must not get into the log, whoever took it. */
static void what_others_took_is_checked_before_it_is_proposed(void **state)
{
    (void)state;
    static const struct command_session none = {.kind = SESSION_NONE};
    static const struct {
        uint32_t type, arguments;
        uint64_t value;
        bool proposed;
    } rows[] = {
        {COMMAND_NR + 9, 0, 0, false},                /* of a later version */
        {COMMAND_LAMPORT_TICK, 1, 7, false},          /* a number where a name belongs */
        {COMMAND_TSO_WINDOW, 1, 7, false},            /* the leader's own */
        {COMMAND_SESSION_OPEN, 1, 70000, true},       /* good */
        {COMMAND_SESSION_OPEN, 2, 70000, false},      /* a field more than there is */
        {COMMAND_SESSION_OPEN, 1, UINT64_MAX, false}, /* too large */
    };
    struct codec_writer w;
    codec_writer_init(&w);
    harness_start(&h, 2, (const char *const[]){"--drain-ms", "0", NULL});
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const uint64_t before = fake_proposed(h.node[0].log);
        codec_writer_reset(&w);
        command_begin(&w, rows[i].type, &none, rows[i].arguments);
        for (uint32_t k = 0; k < rows[i].arguments; k++)
            codec_uint(&w, rows[i].value);
        forward(codec_written(&w));
        print_message("row %zu\n", i);
        assert_int_equal(fake_proposed(h.node[0].log) - before, rows[i].proposed);
    }
    forward((struct assent_bytes){(const uint8_t *)"\x01garbage", 8});
    codec_writer_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_new_cluster_begins_at_the_newest_level, stop),
        cmocka_unit_test_teardown(a_new_cluster_begins_at_the_level_of_its_oldest_member, stop),
        cmocka_unit_test_teardown(what_others_took_is_checked_before_it_is_proposed, stop),
        cmocka_unit_test_teardown(an_older_member_keeps_the_level_down, stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
