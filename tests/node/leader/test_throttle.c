/* New transactions wait while the leader is overloaded, and accepted ones pass them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/leader/checks/throttle.h"
#include "node/leader/outbox/relay_private.h"
#include "nodes.h"

#define BEHIND "the state store is behind"

const struct nodes nodes = {.n = 2};

static bool behind; /* the store of the first node */

bool __wrap_sm_is_behind(struct sm *sm);
bool __wrap_sm_is_behind(struct sm *sm)
{
    return behind && sm == h.node[0].sm;
}

static int start_nodes(void **state)
{
    const int status = nodes_start(state);
    behind = false;
    harness_until(&h, sm_level(h.node[0].sm) == LEVEL_NEWEST);
    return status;
}

static void send_begin(struct client *c, int node, const char *xid)
{
    char body[64];
    snprintf(body, sizeof body, "{\"xid\":\"%s\"}", xid);
    client_open(c, &h, node, false);
    client_ask(c, "POST", "/api/v1/transaction/begin", NULL, body);
}

static void queue_begin(struct client *c, int node, const char *xid)
{
    const uint32_t waiting = h.node[0].throttle->waiting;
    send_begin(c, node, xid);
    harness_until(&h, h.node[0].throttle->waiting == waiting + 1);
}

static void expect_reply(struct client *c, int status, const char *part)
{
    struct reply reply;
    client_wait(c, &reply);
    if (status == 503)
        assert_has(reply.head, "Retry-After: 1");
    reply_expect(reply, status, part);
    client_close(c);
}

static void post(const char *path, const char *body, const char *part)
{
    reply_expect(http_call(&h, 0, "POST", path, NULL, body), 200, part);
}

static void accepted_transactions_pass_the_new_ones(void **state)
{
    struct client first, forwarded;
    (void)state;
    post("/api/v1/transaction/begin", "{\"xid\":\"accepted\"}", NULL);
    behind = true;
    queue_begin(&first, 0, "first");
    queue_begin(&forwarded, 1, "forwarded");
    post("/api/v1/transaction/begin", "{\"xid\":\"accepted\"}", NULL);
    post("/api/v1/transaction/begin", "{\"xid\":\"child\",\"parent\":\"accepted\"}", NULL);
    post("/api/v1/transaction/rollback", "{\"xid\":\"accepted\"}", NULL);
    post("/api/v1/lamport/tick", "{}", NULL);
    reply_expect(http_call(&h, 0, "GET", "/metrics", NULL, NULL), 200, "\nassent_admission_waiting 2\n");
    behind = false;
    expect_reply(&first, 200, "first");
    expect_reply(&forwarded, 200, "forwarded");
    assert_int_equal(h.node[0].throttle->refused, 0);
}

static void a_long_queue_refuses_without_effect(void **state)
{
    struct client first, late;
    (void)state;
    behind = true;
    queue_begin(&first, 0, "first");
    const uint64_t queued_ms = uv_now(&h.loop);
    harness_until(&h, uv_now(&h.loop) - queued_ms >= h.config[0].request_timeout_ms / 4);
    send_begin(&late, 0, "late");
    expect_reply(&late, 503, BEHIND);
    assert_int_equal(h.node[0].throttle->waiting, 1);
    expect_reply(&first, 503, BEHIND);
    behind = false;
    reply_expect(http_call(&h, 0, "GET", "/api/v1/transaction/first", NULL, NULL), 404, NULL);
    reply_expect(http_call(&h, 0, "GET", "/metrics", NULL, NULL), 200,
                 "\nassent_admission_refused_total 2\n");
    post("/api/v1/transaction/begin", "{\"xid\":\"first\"}", NULL);
}

static void the_queue_is_bounded_in_bytes(void **state)
{
    static char body[60100];
    struct client waiting[18], late;
    (void)state;
    h.config[0].queue_mb = 1;
    behind = true;
    snprintf(body, sizeof body, "{\"customData\":\"%060000d\"}", 0);
    for (uint32_t i = 0; i < 18; i++) {
        client_open(&waiting[i], &h, 0, false);
        client_ask(&waiting[i], "POST", "/api/v1/transaction/begin", NULL, body);
    }
    harness_until(&h, h.node[0].throttle->waiting == 18);
    send_begin(&late, 0, "late");
    expect_reply(&late, 503, BEHIND);
    behind = false;
    h.node[0].throttle->admitted += THROTTLE_LIFTED;
    send_begin(&late, 0, "late");
    expect_reply(&late, 503, "the leader is overloaded");
    h.node[0].throttle->admitted -= THROTTLE_LIFTED;
    for (uint32_t i = 0; i < 18; i++)
        expect_reply(&waiting[i], 200, NULL);
}

static void the_limit_bounds_what_is_proposed(void **state)
{
    struct throttle *t = h.node[0].throttle;
    struct client clients[3];
    (void)state;
    fake_hold(h.node[0].log);
    behind = true;
    queue_begin(&clients[0], 0, "a");
    queue_begin(&clients[1], 0, "b");
    queue_begin(&clients[2], 0, "c");
    t->limit = 0; /* it grows by one at a time */
    behind = false;
    harness_until(&h, t->waiting < 3);
    assert_int_equal(t->waiting, 3 - t->limit);
    harness_until(&h, t->waiting == 0);
    fake_release(h.node[0].log, 0);
    for (int i = 0; i < 3; i++)
        expect_reply(&clients[i], 200, NULL);
    assert_int_equal(t->admitted, 0);
}

static void a_message_counts_with_its_copies(void **state)
{
    static char body[300100];
    struct client clients[3];
    (void)state;
    for (int i = 0; i < 16; i++) {
        snprintf(body, sizeof body, "{\"url\":\"http://127.0.0.1:1/%d\"}", i);
        post("/api/v1/topics/t", body, NULL);
    }
    snprintf(body, sizeof body,
             "{\"delayMs\":900000,\"steps\":[{\"actionUrl\":\"topic://t\",\"payload\":\"%0300000d\"}]}", 0);
    fake_hold(h.node[0].log);
    for (int i = 0; i < 3; i++) {
        client_open(&clients[i], &h, 0, false);
        client_ask(&clients[i], "POST", "/api/v1/transaction/message", NULL, body);
    }
    harness_until(&h, h.node[0].throttle->waiting == 2);
    assert_int_equal(h.node[0].throttle->admitted, 1);
    fake_release(h.node[0].log, 0);
    for (int i = 0; i < 3; i++)
        expect_reply(&clients[i], 200, NULL);
    assert_int_equal(h.node[0].throttle->expansion_bytes, 0);
}

static void waiting_transactions_go_to_the_next_leader(void **state)
{
    struct client first;
    (void)state;
    behind = true;
    queue_begin(&first, 0, "first");
    fake_lead(h.node[1].log, 2, true);
    expect_reply(&first, 200, "first");
}

static void a_stop_ends_the_waiting_ones(void **state)
{
    struct client first;
    behind = true;
    h.config[0].drain_ms = 0;
    queue_begin(&first, 0, "first");
    assert_int_equal(nodes_stop(state), 0);
    client_close(&first);
}

/* Two rows of one key, as the relay has fetched them. */
static void submit_rows(struct relay_table *t)
{
    enum { COLUMNS = OUTBOX_MARK + 1 };
    struct assent_bytes cells[2 * COLUMNS] = {{NULL, 0}};
    for (size_t row = 0; row < 2; row++) {
        cells[row * COLUMNS + OUTBOX_XID] = bytes_of(row == 0 ? "first" : "second");
        cells[row * COLUMNS + OUTBOX_URL] = bytes_of("http://127.0.0.1:1/events");
        cells[row * COLUMNS + OUTBOX_KEY] = bytes_of("k");
        cells[row * COLUMNS + OUTBOX_OPTIONS] = bytes_of("{\"delayMs\":3600000}");
    }
    batch_submit(t, &(struct databases_answer){.rows = 2, .columns = COLUMNS, .cells = cells});
}

static void rows_of_an_outbox_wait_too_and_are_not_parked(void **state)
{
    struct relay_table t = {.relay = h.node[0].relay, .table.stored.resource = "shop"};
    (void)state;
    behind = true;
    submit_rows(&t);
    assert_int_equal(h.node[0].throttle->waiting, 2);
    harness_until(&h, t.callbacks == 0);
    assert_has(t.error, BEHIND);
    assert_int_equal(t.n_changes, 0);
    submit_rows(&t);
    behind = false;
    harness_until(&h, t.callbacks == 0);
    assert_string_equal(t.error, "");
    assert_int_equal(t.n_changes, 2);
    assert_string_equal(t.changes[1].xid, "second");
    assert_int_equal(t.changes[1].to, OUTBOX_SUBMITTED);
    free(t.changes);
}

static void the_limit_follows_the_loop_and_level_0(void **state)
{
    uint32_t limit = THROTTLE_LIFTED;
    (void)state;
    for (int i = 0; i < 20; i++)
        limit = throttle_choose_limit(limit, 100, 0);
    assert_int_equal(limit, 64);
    for (int i = 0; i < 40; i++)
        limit = throttle_choose_limit(limit, 80, 14);
    assert_int_equal(limit, THROTTLE_LIFTED);
    for (uint64_t files = 15; files <= 22; files++)
        assert_int_equal(throttle_choose_limit(limit, 0, files), 1u << (22 - files));
    assert_int_equal(throttle_choose_limit(1, 100, 1000), 1);
}

int main(void)
{
#define CASE(f) cmocka_unit_test_setup_teardown(f, start_nodes, nodes_stop)
    static const struct CMUnitTest tests[] = {
        CASE(accepted_transactions_pass_the_new_ones),
        CASE(a_long_queue_refuses_without_effect),
        CASE(the_queue_is_bounded_in_bytes),
        CASE(the_limit_bounds_what_is_proposed),
        CASE(a_message_counts_with_its_copies),
        CASE(waiting_transactions_go_to_the_next_leader),
        CASE(rows_of_an_outbox_wait_too_and_are_not_parked),
        cmocka_unit_test_setup(a_stop_ends_the_waiting_ones, start_nodes),
        cmocka_unit_test(the_limit_follows_the_loop_and_level_0),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
