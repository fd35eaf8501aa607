/* Claims about the gRPC door: framing, statuses, limits, logins, health and reflection. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "grpc_client.h"
#include "health.pb-c.h"
#include "node/api/grpc/grpc.h"
#include "node/base/grpc_wire.h"
#include "nodes.h"
#include "reflection_v1.pb-c.h"
#include "text_file.h"

#define NEW_GID "/dtmgimp.Dtm/NewGid"
#define REFLECT "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
#define TOKEN   "a token that only the test knows"

const struct nodes nodes = {.n = 1,
                            .options = {"--dtm-grpc", "127.0.0.1:0", "--http-read-s", "1", "--http-idle-s",
                                        "1", "--drain-ms", "200"}};

static void open_client(struct grpc_client *g)
{
    grpc_client_open(g, &h, grpc_address_at(h.node[0].grpc, 0));
}

static void expect(const struct grpc_try *t, int status, const char *part)
{
    if (t->status != status || strstr(t->message, part) == NULL)
        fail_msg("%d %s, not %d %s", t->status, t->message, status, part);
}

static void a_call_is_answered_with_a_message_and_a_status(void **state)
{
    struct grpc_client g;
    struct grpc_try t;
    (void)state;
    open_client(&g);
    for (int i = 0; i < 3; i++) { /* the connection serves many */
        grpc_client_call(&g, &t, NEW_GID, "", 0);
        expect(&t, GRPC_OK, "");
        assert_int_equal(t.http, 200);
        assert_int_equal(grpc_try_message(&t).size, 2 + 22);
    }
    grpc_client_close(&g);
}

static void what_makes_no_sense_has_a_status_and_a_sentence(void **state)
{
    static const struct {
        const char *path;
        const char *frames;
        size_t size;
        int status;
        const char *message;
    } rows[] = {
        {"/dtmgimp.Dtm/Nothing", "\0\0\0\0", 5, GRPC_UNIMPLEMENTED, "no such method"},
        {"/shop.Stock/Take", "\0\0\0\0", 5, GRPC_UNIMPLEMENTED, "no such service"},
        {NEW_GID, "\1\0\0\0", 5, GRPC_UNIMPLEMENTED, "compressed"},
        {NEW_GID, "\7\0\0\0", 5, GRPC_INTERNAL, "no message of gRPC"},
        {NEW_GID, "\0\0\0", 3, GRPC_INTERNAL, "within its message"},
        {NEW_GID, "", 0, GRPC_INTERNAL, "within its message"},
        {NEW_GID, "\0\0\0\0\0\0\0\0\0", 10, GRPC_INTERNAL, "more than one"},
        {NEW_GID, "\0\x7f\0\0", 5, GRPC_RESOURCE_EXHAUSTED, "are the most"},
        {"/dtmgimp.Dtm/Submit", "\0\0\0\0\1\x0a", 6, GRPC_INVALID_ARGUMENT, "DtmRequest"},
        {"/dtmgimp.Dtm/Submit", "\0\0\0\0\3\x0a\1\xff", 8, GRPC_INVALID_ARGUMENT, "'gid' is not UTF-8"},
        {"/dtmgimp.Dtm/Submit", "\0\0\0\0", 5, GRPC_UNKNOWN, "gid is empty"},
    };
    struct grpc_client g;
    (void)state;
    open_client(&g);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct grpc_try t;
        grpc_client_start(&g, &t, rows[i].path, rows[i].frames, rows[i].size, false);
        grpc_client_wait(&t);
        expect(&t, rows[i].status, rows[i].message);
    }
    g.headers[0] = "x-large";
    char *large = malloc(20001);
    memset(large, 'x', 20000);
    large[20000] = 0;
    g.headers[1] = large;
    struct grpc_try t;
    grpc_client_call(&g, &t, NEW_GID, "", 0);
    expect(&t, GRPC_RESOURCE_EXHAUSTED, "headers");
    free(large);
    grpc_client_close(&g);
}

static void a_message_that_does_not_come_is_not_waited_for(void **state)
{
    struct grpc_client g;
    struct grpc_try t;
    (void)state;
    open_client(&g);
    grpc_client_start(&g, &t, NEW_GID, "\0\0", 2, true);
    grpc_client_wait(&t);
    expect(&t, GRPC_DEADLINE_EXCEEDED, "http-read-s");
    g.headers[0] = "grpc-timeout";
    g.headers[1] = "30m";
    grpc_client_start(&g, &t, NEW_GID, "\0\0", 2, true);
    grpc_client_wait(&t);
    expect(&t, GRPC_DEADLINE_EXCEEDED, "grpc-timeout");
    grpc_client_close(&g);
}

/* With a message that says so: the client knows that no call of its own was lost. */
static void an_idle_connection_is_left(void **state)
{
    struct grpc_client g;
    struct grpc_try t;
    (void)state;
    open_client(&g);
    grpc_client_call(&g, &t, NEW_GID, "", 0);
    while (grpc_client_turn(&g))
        ;
    assert_true(g.c.closed);
    assert_int_equal(nghttp2_session_get_last_proc_stream_id(g.session), 0);
    assert_false(nghttp2_session_check_request_allowed(g.session));
    grpc_client_close(&g);
}

static void who_speaks_no_http2_is_closed(void **state)
{
    static const char *const words[] = {"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
                                        "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 a handshake of TLS"};
    struct grpc_metrics m;
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct client c;
        client_open_at(&c, &h, grpc_address_at(h.node[0].grpc, 0));
        client_send(&c, words[i], strlen(words[i]));
        while (client_more(&c))
            ;
        assert_true(c.closed);
        client_close(&c);
    }
    grpc_metrics(h.node[0].grpc, &m);
    assert_int_equal(m.malformed, 2);
}

/* A client that goes away leaves nothing behind. */
static void calls_that_are_given_up_end(void **state)
{
    struct grpc_client g;
    struct grpc_try t[40];
    struct grpc_metrics m;
    (void)state;
    open_client(&g);
    for (int i = 0; i < 40; i++)
        grpc_client_start(&g, &t[i], NEW_GID, "\0\0\0\0", i % 2 == 0 ? 5 : 3, i % 2 != 0);
    (void)grpc_client_turn(&g);
    grpc_client_close(&g);
    harness_settle(&h);
    grpc_metrics(h.node[0].grpc, &m);
    assert_int_equal(m.in_flight, 0);
}

/* ---- the services of the door itself ---- */

static int health(struct grpc_client *g, const char *service, struct grpc_try *t)
{
    Grpc__Health__V1__HealthCheckRequest request = GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
    request.service = (char *)(uintptr_t)service;
    grpc_client_ask(g, t, "/grpc.health.v1.Health/Check", &request.base);
    return t->status == GRPC_OK ? grpc_try_message(t).base[1] : -1;
}

static void health_is_that_of_the_node(void **state)
{
    struct grpc_client g;
    struct grpc_try t;
    (void)state;
    open_client(&g);
    assert_int_equal(health(&g, "", &t), 1);
    assert_int_equal(health(&g, "dtmgimp.Dtm", &t), 1);
    assert_int_equal(health(&g, "shop.Stock", &t), -1);
    expect(&t, GRPC_NOT_FOUND, "no such service");
    struct grpc_try watch;
    grpc_client_start(&g, &watch, "/grpc.health.v1.Health/Watch", "\0\0\0\0", 5, false);
    while (watch.in_size < 7 && grpc_client_turn(&g))
        ;
    assert_int_equal(watch.in[6], 1);
    fake_lose();
    while (watch.in_size < 14 && grpc_client_turn(&g))
        ;
    assert_int_equal(watch.in[13], 2);
    assert_false(watch.over);
    assert_int_equal(health(&g, "", &t), 2);
    fake_lead(h.node[0].log, 3, true);
    grpc_client_close(&g);
}

static void reflection_tells_the_services(void **state)
{
    Grpc__Reflection__V1__ServerReflectionRequest ask = GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__INIT;
    struct grpc_client g;
    struct grpc_try t;
    (void)state;
    open_client(&g);
    ask.message_request_case = GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_LIST_SERVICES;
    ask.list_services = (char[]){""};
    grpc_client_ask(&g, &t, REFLECT, &ask.base);
    expect(&t, GRPC_OK, "");
    struct assent_bytes m = grpc_try_message(&t);
    assert_non_null(memmem(m.base, m.size, "dtmgimp.Dtm", 11));
    assert_non_null(memmem(m.base, m.size, "grpc.health.v1.Health", 21));
    ask.message_request_case =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_FILE_CONTAINING_SYMBOL;
    static const char *const symbols[] = {"dtmgimp.Dtm", "dtmgimp.DtmRequest", "dtmgimp.Dtm.Submit"};
    for (size_t i = 0; i < 3; i++) {
        ask.file_containing_symbol = (char *)(uintptr_t)symbols[i];
        grpc_client_ask(&g, &t, REFLECT, &ask.base);
        m = grpc_try_message(&t);
        assert_non_null(memmem(m.base, m.size, "DtmProgressesReply", 18));
    }
    ask.file_containing_symbol = (char[]){"shop.Stock"};
    grpc_client_ask(&g, &t, REFLECT, &ask.base);
    m = grpc_try_message(&t);
    assert_non_null(memmem(m.base, m.size, "no such file or symbol", 22));
    grpc_client_close(&g);
}

/* ---- who asks ---- */

static void logins_and_quotas_hold(void **state)
{
    char token[] = "/tmp/assent-token-XXXXXX";
    struct grpc_client g;
    struct grpc_try t;
    (void)state;
    text_file(token, TOKEN);
    harness_start(&h, 1,
                  (const char *const[]){"--dtm-grpc", "127.0.0.1:0", "--admin-token-file", token,
                                        "--identity-requests-per-s", "2", "--drain-ms", "200", NULL});
    h.config[0].insecure = false;
    open_client(&g);
    grpc_client_call(&g, &t, NEW_GID, "", 0);
    expect(&t, GRPC_UNAUTHENTICATED, "log in first");
    assert_int_equal(health(&g, "", &t), 1); /* everybody may ask */
    g.headers[0] = "authorization";
    g.headers[1] = "Bearer wrong";
    grpc_client_call(&g, &t, NEW_GID, "", 0);
    expect(&t, GRPC_UNAUTHENTICATED, "");
    g.headers[1] = "Bearer " TOKEN;
    grpc_client_call(&g, &t, NEW_GID, "", 0);
    expect(&t, GRPC_OK, "");
    for (int i = 0; i < 5 && t.status == GRPC_OK; i++)
        grpc_client_call(&g, &t, NEW_GID, "", 0);
    expect(&t, GRPC_RESOURCE_EXHAUSTED, "identity-requests-per-s");
    grpc_client_close(&g);
    harness_stop(&h);
    unlink(token);
}

/* Clients make their next calls elsewhere, and who waits for news does not hold up the stop. */
static void a_node_that_stops_sends_its_clients_away(void **state)
{
    struct grpc_client g;
    struct grpc_try watch;
    nodes_start(state);
    open_client(&g);
    grpc_client_start(&g, &watch, "/grpc.health.v1.Health/Watch", "\0\0\0\0", 5, false);
    while (watch.in_size < 7 && grpc_client_turn(&g))
        ;
    node_stop(&h.node[0]);
    grpc_client_wait(&watch);
    expect(&watch, GRPC_UNAVAILABLE, "stops");
    assert_false(nghttp2_session_check_request_allowed(g.session));
    grpc_client_close(&g);
    nodes_stop(state);
}

/* ---- words on the wire ---- */

static void time_limits_are_read_and_written(void **state)
{
    static const struct {
        const char *text;
        int64_t ms; /* -1: it is none */
    } rows[] = {{"100m", 100},      {"1S", 1000}, {"2M", 120000},
                {"1H", 3600000},    {"1u", 1},    {"1500u", 2},
                {"1n", 1},          {"0n", 0},    {"99999999m", 99999999},
                {"123456789m", -1}, {"m", -1},    {"5", -1},
                {"", -1},           {"-1m", -1},  {"1x", -1}};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint64_t ms = 0;
        bool read = grpc_timeout_read(bytes_of(rows[i].text), &ms);
        if (read != (rows[i].ms >= 0) || (read && ms != (uint64_t)rows[i].ms))
            fail_msg("%s: %llu", rows[i].text, (unsigned long long)ms);
    }
    char text[GRPC_TIMEOUT_BYTES];
    grpc_timeout_write(3000, text);
    assert_string_equal(text, "3000m");
    grpc_timeout_write(UINT64_MAX, text);
    assert_string_equal(text, "99999999S");
}

static void messages_survive_their_header(void **state)
{
    char header[64], back[64];
    const char *text = "caf\xc3\xa9 100%\n";
    (void)state;
    size_t n = grpc_message_write(bytes_of(text), header, sizeof header);
    assert_string_equal(header, "caf%C3%A9 100%25%0A");
    assert_int_equal(grpc_message_read((struct assent_bytes){(uint8_t *)header, n}, back, sizeof back),
                     strlen(text));
    assert_string_equal(back, text);
    assert_int_equal(grpc_message_write(bytes_of(text), header, 6), 3);
    (void)grpc_message_read((struct assent_bytes){(const uint8_t *)"%4", 2}, back, sizeof back);
    assert_string_equal(back, "%4");
}

int main(void)
{
    const struct CMUnitTest words[] = {
        cmocka_unit_test(time_limits_are_read_and_written),
        cmocka_unit_test(messages_survive_their_header),
    };
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_call_is_answered_with_a_message_and_a_status),
        cmocka_unit_test(what_makes_no_sense_has_a_status_and_a_sentence),
        cmocka_unit_test(a_message_that_does_not_come_is_not_waited_for),
        cmocka_unit_test(an_idle_connection_is_left),
        cmocka_unit_test(who_speaks_no_http2_is_closed),
        cmocka_unit_test(calls_that_are_given_up_end),
        cmocka_unit_test(health_is_that_of_the_node),
        cmocka_unit_test(reflection_tells_the_services),
    };
    const struct CMUnitTest alone[] = {
        cmocka_unit_test(logins_and_quotas_hold),
        cmocka_unit_test(a_node_that_stops_sends_its_clients_away),
    };
    int failed = cmocka_run_group_tests(words, NULL, NULL);
    failed += cmocka_run_group_tests(tests, nodes_start, nodes_stop);
    return failed + cmocka_run_group_tests(alone, NULL, NULL);
}
