/* Claims about addresses that serve a part only. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/frame.h"
#include "node/api/http/http.h"
#include "node/api/http/routes.h"
#include "node/api/rpc/rpc.h"
#include "node/config/serves.h"
#include "nodes.h"

/* In the order of the flags below; the harness has one address before them, which says nothing. */
enum { ALL, PUBLIC, OPERATOR, METRICS, DTM, TWO, DOORS, ADDRESSES };

const struct nodes nodes = {.n = 1,
                            .options = {"--http", "127.0.0.1:0=public", "--http", "127.0.0.1:0=operator",
                                        "--http", "127.0.0.1:0=metrics", "--http", "127.0.0.1:0=dtm",
                                        "--http", "127.0.0.1:0=metrics,public", "--dtm-http", "127.0.0.1:0",
                                        "--rpc", "127.0.0.1:0=public"}};

static void each_address_serves_what_it_says(void **state)
{
    static const struct {
        const char *method, *path, *body;
        bool served[ADDRESSES];
    } rows[] = {
        {"POST", "/api/v1/lamport/tick", "{}", {[ALL] = true, [PUBLIC] = true, [TWO] = true}},
        {"GET", "/api/v1/cluster", NULL, {[ALL] = true, [PUBLIC] = true, [TWO] = true}},
        {"GET", "/api/v1/transactions", NULL, {[ALL] = true, [PUBLIC] = true, [TWO] = true}},
        {"POST",
         "/api/v1/settings",
         "{\"by\":\"a\",\"reason\":\"b\",\"retentionMs\":86400000}",
         {[ALL] = true, [OPERATOR] = true}},
        {"GET", "/api/v1/resources", NULL, {[ALL] = true, [OPERATOR] = true}},
        {"GET", "/metrics", NULL, {[ALL] = true, [METRICS] = true, [TWO] = true}},
        {"GET", "/api/dtmsvr/newGid", NULL, {[ALL] = true, [DTM] = true, [DOORS] = true}},
        {"GET",
         "/readyz",
         NULL,
         {[ALL] = true, [PUBLIC] = true, [OPERATOR] = true, [METRICS] = true, [DTM] = true, [TWO] = true}},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (uint32_t k = 0; k < ADDRESSES; k++) {
            const char *address = http_address_at(h.node[0].http, k);
            struct reply r = http_call_at(&h, address, rows[i].method, rows[i].path, NULL, rows[i].body);
            if (r.status != (rows[i].served[k] ? 200 : 404))
                fail_msg("%s at address %u: %d %s", rows[i].path, k, r.status, r.body);
            if (r.status == 404)
                assert_has(r.body, "this address");
            reply_free(&r);
        }
    }
}

static void others_are_told_an_address_for_applications(void **state)
{
    struct config_list list = {.n = 3, .serves = {SERVES_METRICS, SERVES_OPERATOR | SERVES_PUBLIC, 0}};
    (void)state;
    assert_int_equal(serves_first(&list), 1);
    list.serves[1] = SERVES_OPERATOR;
    assert_int_equal(serves_first(&list), 2);
    list.n = 2;
    assert_int_equal(serves_first(&list), 0);
}

/* Send a command without arguments; the code of the answer, 0: a result. */
static uint64_t native(uint32_t listener, uint32_t type)
{
    struct client c;
    struct codec_writer w, inner;
    struct codec_arena arena;
    struct command_session none = {.kind = SESSION_NONE};
    struct assent_bytes body;
    const struct codec_node *list = NULL;
    enum frame_kind kind = FRAME_WELCOME;
    uint64_t id = 0;
    codec_writer_init(&w);
    codec_writer_init(&inner);
    codec_arena_init(&arena);
    size_t mark = frame_open(&w, FRAME_HELLO, 1, 3);
    codec_cstr(&w, "assent");
    codec_uint(&w, FRAME_VERSION);
    codec_cstr(&w, "test");
    frame_close(&w, mark);
    command_begin(&inner, type, &none, type == COMMAND_TOPIC_REMOVE);
    if (type == COMMAND_TOPIC_REMOVE)
        codec_cstr(&inner, "t");
    mark = frame_open(&w, FRAME_COMMAND, 2, 1);
    codec_bin(&w, codec_written(&inner));
    frame_close(&w, mark);
    client_open_at(&c, &h, rpc_address_at(h.node[0].rpc, listener));
    client_send(&c, codec_written(&w).base, codec_written(&w).size);
    for (size_t at = 0; kind == FRAME_WELCOME;) {
        int64_t size = frame_next((struct assent_bytes){(uint8_t *)c.in + at, c.size - at}, &body);
        if (size > 0)
            assert_true(frame_decode(&arena, body, &kind, &id, &list));
        else
            assert_true(client_more(&c));
        at += (size_t)size;
    }
    const uint64_t code = kind == FRAME_FAILED ? codec_as_uint(codec_at(list, 2)) : 0;
    client_close(&c);
    codec_writer_close(&w);
    codec_writer_close(&inner);
    codec_arena_close(&arena);
    return code;
}

static void a_native_address_may_take_no_commands_of_operators(void **state)
{
    (void)state;
    assert_int_equal(native(0, COMMAND_LAMPORT_TICK), 0);
    assert_int_equal(native(1, COMMAND_LAMPORT_TICK), 0);
    assert_int_equal(native(0, COMMAND_TOPIC_REMOVE), 0);
    assert_int_equal(native(1, COMMAND_TOPIC_REMOVE), ASSENT_FORBIDDEN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_address_serves_what_it_says),
        cmocka_unit_test(others_are_told_an_address_for_applications),
        cmocka_unit_test(a_native_address_may_take_no_commands_of_operators),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
