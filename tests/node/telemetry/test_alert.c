/* Alerts: what is told, by whom, and how it is tried again, lost and counted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/node_app.h"
#include "node/telemetry/alert.h"
#include "nodes.h"
#include "participant.h"

static struct participant hook, branch;

const struct nodes nodes = {
    .n = 2, .options = {"--alert-after", "3", "--drain-ms", "0"}, .participants = {&hook, &branch}};

/* The hook's path, as a participant of tests understands it. */
static void alerts_to(const char *path)
{
    for (int i = 0; i < h.n; i++) {
        char url[64];
        snprintf(url, sizeof url, "http://127.0.0.1:%u%s", hook.port, path);
        alerts_close(h.node[i].alerts);
        harness_settle(&h); /* until its handles are gone */
        free(h.config[i].alert_url);
        h.config[i].alert_url = strdup(url);
        const struct caller_config caller = node_app_caller(&h.node[i]);
        assert_int_equal(alerts_open(h.node[i].alerts, &h.node[i], &caller), ASSENT_OK);
    }
}

static int start(void **state)
{
    nodes_start(state);
    alerts_to("/ok");
    return 0;
}

static void post(const char *path, const char *body)
{
    reply_expect(http_call(&h, 0, "POST", path, "X-Assent-Namespace: team\r\n", body), 200, NULL);
}

/* A transaction whose confirm is answered as the branch's path says. */
static void commit(const char *xid, const char *path)
{
    char body[512];
    snprintf(body, sizeof body,
             "{\"xid\":\"%s\",\"businessType\":\"pay\",\"retryBaseMs\":1,\"retryCapMs\":1,\"branches\":[{"
             "\"branch\":\"b\",\"confirmUrl\":\"http://127.0.0.1:%u%s\",\"cancelUrl\":\"http://h/c\"}]}",
             xid, branch.port, path);
    post("/api/v1/transaction/begin", body);
    snprintf(body, sizeof body, "{\"xid\":\"%s\"}", xid);
    post("/api/v1/transaction/commit", body);
}

static bool stands(const char *xid, const char *status)
{
    char path[64];
    snprintf(path, sizeof path, "/api/v1/transaction/%s", xid);
    struct reply r = http_call(&h, 0, "GET", path, "X-Assent-Namespace: team\r\n", NULL);
    bool there = r.status == 200 && strstr(r.body, status) != NULL;
    reply_free(&r);
    return there;
}

static void the_third_failure_in_a_row_is_the_first_alert(void **state)
{
    (void)state;
    struct alerts *al = h.node[0].alerts;
    alerts_to("/hold"); /* the next alert waits for this one's response */
    commit("x", "/fail");
    harness_until(&h, hook.held == 1);
    assert_has(hook.last, "POST /hold");
    assert_has(hook.last, "Content-Type: application/json");
    assert_has(hook.last, "{\"gid\":\"x\",\"status\":\"submitted\",\"branch\":\"http://127.0.0.1:");
    assert_has(hook.last, "/fail\",\"error\":\"");
    assert_has(hook.last, "no stock");
    assert_has(hook.last, "\"retry_count\":3,\"alert\":\"failing\"");
    assert_has(hook.last,
               "\"namespace\":\"team\",\"branchName\":\"b\",\"mode\":\"TCC\",\"businessType\":\"pay\"");
    participant_release(&hook);
    hook.releasing = false;
    harness_until(&h, al->sent == 1 && hook.held == 1);
    assert_has(hook.last, "\"retry_count\":4");
    assert_int_equal(h.node[1].alerts->sent, 0); /* it does not lead */
    assert_int_equal(h.node[1].alerts->queued, 0);
}

static void two_failures_and_a_wish_are_none(void **state)
{
    (void)state;
    commit("x", "/once"); /* one failure, then success */
    post("/api/v1/transaction/begin", "{\"xid\":\"y\"}");
    post("/api/v1/transaction/rollback", "{\"xid\":\"y\",\"reason\":\"the customer left\"}");
    harness_until(&h, stands("x", "\"COMMITTED"));
    harness_settle(&h);
    assert_int_equal(hook.requests, 0);
    assert_int_equal(h.node[0].alerts->queued, 0);
}

/* The transaction's calls may have failed before somebody asked it to turn back. */
static void a_wish_after_a_failure_is_no_final_failure(void **state)
{
    (void)state;
    struct alerts *al = h.node[0].alerts;
    char body[512];
    snprintf(
        body, sizeof body,
        "{\"xid\":\"s\",\"retryBaseMs\":1,\"retryCapMs\":1,\"steps\":[{\"actionUrl\":\"http://127.0.0.1:%u"
        "/fail\",\"compensateUrl\":\"http://127.0.0.1:%u/ok\"}]}",
        branch.port, branch.port);
    post("/api/v1/transaction/saga", body);
    harness_until(&h, al->sent >= 1); /* it fails again and again */
    assert_has(hook.last, "\"alert\":\"failing\"");
    post("/api/v1/transaction/rollback", "{\"xid\":\"s\",\"reason\":\"timeout of the customer\"}");
    harness_until(&h, stands("s", "ROLLED_BACK"));
    harness_until(&h, al->queued == 0); /* alerts are sent in order, so the last one has arrived */
    assert_null(strstr(hook.last, "rolled_back"));
    assert_int_equal(al->dropped + al->failed, 0);
}

/* Out of stock is no matter for an operator. */
static void a_refusal_is_business_as_usual(void **state)
{
    (void)state;
    char body[512];
    snprintf(body, sizeof body, "{\"xid\":\"s\",\"steps\":[{\"actionUrl\":\"http://127.0.0.1:%u/refuse\"}]}",
             branch.port);
    post("/api/v1/transaction/saga", body);
    harness_until(&h, stands("s", "ROLLED_BACK"));
    harness_settle(&h);
    assert_int_equal(hook.requests, 0);
    assert_int_equal(h.node[0].alerts->queued, 0);
}

static void final_failures_are_told(void **state)
{
    (void)state;
    struct alerts *al = h.node[0].alerts;
    char body[512];
    snprintf(
        body, sizeof body,
        "{\"xid\":\"s\",\"retryLimit\":1,\"retryBaseMs\":1,\"steps\":[{\"actionUrl\":\"http://127.0.0.1:%u/"
        "fail\"}]}",
        branch.port);
    post("/api/v1/transaction/saga", body);
    harness_until(&h, al->sent >= 1);
    assert_has(hook.last, "{\"gid\":\"s\",\"status\":\"failed\",\"branch\":\"\",\"error\":\"");
    assert_has(hook.last, "\"retry_count\":0,\"alert\":\"rolled_back\"");
    snprintf(body, sizeof body,
             "{\"xid\":\"w\",\"onFailure\":\"suspend\",\"steps\":[{\"actionUrl\":\"http://127.0.0.1:%u/"
             "refuse\"}]}",
             branch.port);
    post("/api/v1/transaction/saga", body);
    harness_until(&h, al->sent >= 2);
    assert_has(hook.last, "\"status\":\"suspended\"");
    assert_has(hook.last, "\"alert\":\"suspended\"");
    post("/api/v1/transaction/w/force", "{\"by\":\"me\",\"reason\":\"lost\"}");
    harness_until(&h, al->sent >= 3);
    assert_has(hook.last, "\"gid\":\"w\",\"status\":\"failed\"");
    assert_has(hook.last, "\"alert\":\"stopped\"");
    /* time over */
    post("/api/v1/transaction/begin", "{\"xid\":\"t\",\"timeoutMs\":1}");
    harness_until(&h, al->sent >= 4);
    assert_has(hook.last, "\"gid\":\"t\"");
    assert_has(hook.last, "\"reason\":\"timeout");
}

static void what_is_not_taken_is_tried_again_and_given_up_in_the_end(void **state)
{
    (void)state;
    struct alerts *al = h.node[0].alerts;
    alerts_to("/flip"); /* 503 and 200 in turn */
    post("/api/v1/transaction/begin", "{\"xid\":\"t\",\"timeoutMs\":1}");
    harness_until(&h, al->sent >= 1);
    assert_int_equal(hook.requests, 2);
    alerts_to("/status/404");
    post("/api/v1/transaction/begin", "{\"xid\":\"u\",\"timeoutMs\":1}");
    post("/api/v1/transaction/begin", "{\"xid\":\"v\",\"timeoutMs\":1}");
    harness_until(&h, al->failed >= 2);
    assert_int_equal(hook.requests, 2 + 2 * ALERT_TRIES);
    assert_int_equal(al->queued, 0);
}

static void a_full_queue_loses_and_counts(void **state)
{
    (void)state;
    struct alerts *al = h.node[0].alerts;
    alerts_to("/hold");
    for (int i = 0; i < ALERT_QUEUE_MAX + 2; i++) {
        char body[128];
        snprintf(body, sizeof body,
                 "{\"xid\":\"q%d\",\"onFailure\":\"suspend\",\"steps\":[{\"actionUrl\":\"http://127.0.0.1:%u/"
                 "refuse\"}]}",
                 i, branch.port);
        post("/api/v1/transaction/saga", body);
    }
    harness_until(&h, al->dropped >= 2);
    assert_int_equal(al->queued, ALERT_QUEUE_MAX);
    participant_release(&hook);
    harness_until(&h, al->sent >= ALERT_QUEUE_MAX);
    assert_int_equal(al->dropped, 2);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_third_failure_in_a_row_is_the_first_alert, start, nodes_stop),
        cmocka_unit_test_setup_teardown(two_failures_and_a_wish_are_none, start, nodes_stop),
        cmocka_unit_test_setup_teardown(a_wish_after_a_failure_is_no_final_failure, start, nodes_stop),
        cmocka_unit_test_setup_teardown(a_refusal_is_business_as_usual, start, nodes_stop),
        cmocka_unit_test_setup_teardown(final_failures_are_told, start, nodes_stop),
        cmocka_unit_test_setup_teardown(what_is_not_taken_is_tried_again_and_given_up_in_the_end, start,
                                        nodes_stop),
        cmocka_unit_test_setup_teardown(a_full_queue_loses_and_counts, start, nodes_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
