/* What a node that is full still does: connections, bodies, the state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "node/api/http/http_private.h"
#include "node/api/http/routes.h"
#include "node/api/rpc/rpc.h"
#include "nodes.h"

#define TICK        "/api/v1/lamport/tick"
#define CONNECTIONS 16

const struct nodes nodes = {.n = 1,
                            .options = {"--http-read-s", "600", "--http-idle-s", "600", "--http-connections",
                                        "16", "--http-body-mb", "8"}};

static struct http_metrics metrics(void)
{
    struct http_metrics m;
    http_metrics(h.node[0].http, &m);
    return m;
}

/* An orchestrator restarts a node that does not answer. */
static void health_checks_are_answered_when_all_connections_are_taken(void **state)
{
    struct client idle[CONNECTIONS];
    (void)state;
    for (int i = 0; i < CONNECTIONS; i++)
        client_open(&idle[i], &h, 0, false);
    harness_until(&h, metrics().connections >= CONNECTIONS);
    static const struct {
        const char *method, *path, *body;
        int status;
    } cases[] = {{"GET", "/livez", NULL, 200},
                 {"GET", "/readyz", NULL, 200},
                 {"POST", TICK, "{}", 503},
                 {"GET", "/livez?verbose", NULL, 200}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        reply_expect(http_call(&h, 0, cases[i].method, cases[i].path, NULL, cases[i].body), cases[i].status,
                     NULL);
    for (int i = 0; i < CONNECTIONS; i++)
        client_close(&idle[i]);
    harness_until(&h, metrics().connections == 0);
    reply_expect(http_call(&h, 0, "POST", TICK, NULL, "{}"), 200, NULL);
}

/* Begin a body of 5 MB and send all but its end. */
static void begin_upload(struct client *c)
{
    static const char head[] = "POST " TICK " HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5000000\r\n\r\n";
    static char spaces[4999998];
    memset(spaces, ' ', sizeof spaces);
    client_open(c, &h, 0, false);
    client_send(c, head, strlen(head));
    client_send(c, spaces, sizeof spaces);
}

static void unfinished_uploads_have_a_total(void **state)
{
    struct client first, second;
    struct reply r;
    (void)state;
    begin_upload(&first);
    harness_until(&h, metrics().bodies_bytes > 4999998 - 8192); /* a pool counts in steps of 8 KiB */
    static const char head[] = "POST " TICK " HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5000000\r\n\r\n";
    client_open(&second, &h, 0, false);
    client_send(&second, head, strlen(head));
    client_wait(&second, &r);
    reply_expect(r, 503, "BUSY");
    client_close(&second);
    reply_expect(http_call(&h, 0, "POST", TICK, NULL, "{}"), 200, NULL); /* small ones always find room */
    client_send(&first, "{}", 2);
    client_wait(&first, &r);
    reply_expect(r, 200, NULL);
    client_close(&first);
    harness_until(&h, metrics().bodies_bytes == 0);
}

/* Whoever asks for much and does not take it.  New connections inherit a small send buffer from the listener,
 * because the kernel would otherwise take a whole answer, and the total would fall again. */
static void answers_nobody_takes_have_a_total(void **state)
{
    enum { BRANCHES = 3, PAYLOAD = 1000000, SLOW = 2 };
    static char body[PAYLOAD + 200];
    struct client slow[SLOW];
    const int small = 131072;
    (void)state;
    assert_int_equal(setsockopt(h.node[0].http->listener[0].fd, SOL_SOCKET, SO_SNDBUF, &small, sizeof small),
                     0);
    reply_expect(http_call(&h, 0, "POST", "/api/v1/transaction/begin", NULL, "{\"xid\":\"large\"}"), 200,
                 NULL);
    for (int i = 0; i < BRANCHES; i++) {
        int n = snprintf(
            body, sizeof body,
            "{\"xid\":\"large\",\"branch\":\"b%d\",\"confirmUrl\":\"\",\"cancelUrl\":\"\",\"payload\":\"", i);
        memset(body + n, 'x', PAYLOAD);
        snprintf(body + n + PAYLOAD, sizeof body - (size_t)n - PAYLOAD, "\"}");
        reply_expect(http_call(&h, 0, "POST", "/api/v1/transaction/branch", NULL, body), 200, NULL);
    }
    char *ask = http_text("GET", "/api/v1/transaction/large", NULL, NULL);
    for (int i = 0; i < SLOW; i++) {
        client_open(&slow[i], &h, 0, false);
        setsockopt(slow[i].fd, SOL_SOCKET, SO_RCVBUF, &small, sizeof small);
        client_send(&slow[i], ask, strlen(ask));
    }
    harness_until(&h, metrics().bodies_bytes >= SLOW * BRANCHES * PAYLOAD);
    reply_expect(http_call(&h, 0, "GET", "/api/v1/transaction/large", NULL, NULL), 503, "http-body-mb");
    for (int i = 0; i < SLOW; i++)
        client_close(&slow[i]); /* without having read */
    harness_until(&h, metrics().bodies_bytes == 0);
    struct reply r = http_call(&h, 0, "GET", "/api/v1/transaction/large", NULL, NULL);
    assert_int_equal(r.status, 200);
    assert_true(strlen(r.body) > BRANCHES * PAYLOAD);
    reply_free(&r);
    free(ask);
}

/* The same at the native port: frames that never end. */
static void unfinished_frames_have_a_total(void **state)
{
    static const uint8_t length[4] = {0, 0x4c, 0x4b, 0x40}; /* 5000000 */
    static char zeros[4999999];
    struct client c[2];
    struct rpc_metrics m;
    (void)state;
    for (int i = 0; i < 2; i++) {
        client_open(&c[i], &h, 0, true);
        client_send(&c[i], length, sizeof length);
        for (size_t sent = 0; sent < sizeof zeros && !c[i].closed;) {
            const ssize_t n = send(c[i].fd, zeros, sizeof zeros - sent, MSG_NOSIGNAL);
            sent += n > 0 ? (size_t)n : 0;
            harness_step(&h);
            rpc_metrics(h.node[0].rpc, &m);
            c[i].closed = m.crowded_out > 0;
        }
        harness_settle(&h);
        assert_int_equal(c[i].closed, i == 1);
    }
    client_close(&c[0]);
    client_close(&c[1]);
    harness_until(&h, (rpc_metrics(h.node[0].rpc, &m), m.connections == 0));
}

static int ask_full(enum room_level level, const char *path, const char *body)
{
    struct node *node = &h.node[0];
    node->room.level = level;
    node->room.next_ms = uv_now(node->loop) + 3600000; /* nobody looks again */
    struct reply r = http_call(&h, 0, "POST", path, NULL, body);
    int status = r.status;
    if (status == 507)
        assert_has(r.body, "NO_SPACE");
    reply_free(&r);
    return status;
}

static void a_full_state_begins_nothing_and_ends_what_there_is(void **state)
{
    static const char begin[] = "/api/v1/transaction/begin", commit[] = "/api/v1/transaction/commit";
    (void)state;
    assert_int_equal(ask_full(ROOM_SCARCE, begin, "{\"xid\":\"a\"}"), 200);
    assert_int_equal(ask_full(ROOM_SCARCE, begin, "{\"xid\":\"b\"}"), 200);
    assert_int_equal(ask_full(ROOM_NONE, begin, "{\"xid\":\"c\"}"), 507);
    assert_int_equal(ask_full(ROOM_NONE, TICK, "{}"), 507);
    assert_int_equal(ask_full(ROOM_NONE, commit, "{\"xid\":\"a\"}"), 200);
    assert_int_equal(ask_full(ROOM_OVER, commit, "{\"xid\":\"b\"}"), 507);
    assert_int_equal(ask_full(ROOM_FREE, commit, "{\"xid\":\"b\"}"), 200);
}

static int check_type(struct node *node, uint32_t type)
{
    const struct command_session none = {.kind = SESSION_NONE};
    struct codec_writer w;
    const char *why;
    codec_writer_init(&w);
    command_begin(&w, type, &none, 0);
    const int status = room_check(node, codec_written(&w), &why);
    codec_writer_close(&w);
    return status;
}

/* Whoever has to make room, or to shut somebody out, needs no room for it. */
static void a_full_state_takes_what_removes_and_mends(void **state)
{
    struct node *node = &h.node[0];
    uint32_t removals = 0;
    (void)state;
    node->room.level = ROOM_OVER;
    for (uint32_t i = 0; i < routes_n; i++) {
        const struct route *r = &routes[i];
        if (r->kind != ROUTE_COMMAND || strcmp(r->method, "DELETE") != 0)
            continue;
        removals++;
        if (check_type(node, r->type) != ASSENT_OK)
            fail_msg("DELETE %s is refused when the state is full", r->pattern);
    }
    assert_true(removals > 5);
    node->room.level = ROOM_NONE;
    static const uint32_t mends[] = {COMMAND_SESSION_OPEN, COMMAND_TXN_COMMIT, COMMAND_TXN_ACT,
                                     COMMAND_TXN_CORRECT, COMMAND_IDENTITY_PUT};
    for (size_t i = 0; i < sizeof mends / sizeof mends[0]; i++)
        if (check_type(node, mends[i]) != ASSENT_OK)
            fail_msg("%s is refused when the state is full", command_schema(mends[i])->name);
    node->room.level = ROOM_FREE;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(health_checks_are_answered_when_all_connections_are_taken),
        cmocka_unit_test(unfinished_uploads_have_a_total),
        cmocka_unit_test(answers_nobody_takes_have_a_total),
        cmocka_unit_test(unfinished_frames_have_a_total),
        cmocka_unit_test(a_full_state_begins_nothing_and_ends_what_there_is),
        cmocka_unit_test(a_full_state_takes_what_removes_and_mends),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
