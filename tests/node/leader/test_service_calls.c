/* What the leader does for the libraries of services: probes, the age of guard rows, and missing rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/leader/resources/pruning.h"
#include "nodes.h"
#include "participant.h"
#include "virtual_clock.h"

static struct participant service;

const struct nodes nodes = {.n = 2, .participants = {&service}};

static int start_nodes(void **state)
{
    const int status = nodes_start(state);
    harness_until(&h, sm_level(h.node[0].sm) == LEVEL_NEWEST && sm_level(h.node[1].sm) == LEVEL_NEWEST);
    return status;
}

/* Through the follower. */
static struct reply probe(const char *scheme, const char *path)
{
    char body[128];
    snprintf(body, sizeof body, "{\"url\":\"%s://127.0.0.1:%u%s\"}", scheme, service.port, path);
    return http_call(&h, 1, "POST", "/api/v1/service/probe", NULL, body);
}

static void a_probe_reports_only_the_name_of_the_service(void **state)
{
    (void)state;
    service.say.body = "{\"service\":\"3f2a\",\"secret\":\"s\"}";
    reply_expect(probe("http", "/say"), 200, "{\"service\":\"3f2a\",\"error\":\"\"}");
    service.say.body = "{\"secret\":\"s\"}";
    reply_expect(probe("http", "/say"), 200, "with the status 200, is not that of a service with steps\"");
    reply_expect(probe("http", "/down"), 200, "with the status 503, is not that of a service with steps\"");
    reply_expect(probe("http", "/say?path="), 400, "have no query");
    reply_expect(probe("file", "/say"), 400, "must begin with http://");
}

static void a_probe_ends_when_the_node_stops(void **state)
{
    (void)state;
    struct client c;
    char body[128];
    snprintf(body, sizeof body, "{\"url\":\"http://127.0.0.1:%u/hold\"}", service.port);
    client_open(&c, &h, 0, false);
    client_ask(&c, "POST", "/api/v1/service/probe", NULL, body);
    harness_until(&h, service.requests == 1);
    client_close(&c); /* the sanitizers find what the stop leaves */
}

static void the_age_of_guard_rows_follows_the_retention(void **state)
{
    (void)state;
    const char *const path = "/api/v1/service/prune-age";
    reply_expect(http_call(&h, 1, "GET", path, NULL, NULL), 200, "\"olderThanMs\":2592000000}");
    reply_expect(http_call(&h, 0, "POST", "/api/v1/settings", NULL,
                           "{\"retentionMs\":3456000000,\"by\":\"ann\",\"reason\":\"test\"}"),
                 200, NULL);
    reply_expect(http_call(&h, 1, "GET", path, NULL, NULL), 200, "\"olderThanMs\":3628800000}");
}

/* A transaction that waits for an operator has no timer, so no command may come for weeks. */
static void the_age_of_guard_rows_grows_while_the_cluster_is_idle(void **state)
{
    (void)state;
    const uint64_t day_s = 24 * UINT64_C(3600);
    struct prune_order before, after;
    const char *why;
    struct node *node = &h.node[0];
    assert_int_equal(pruning_plan_order(node, 0, &before, &why), ASSENT_OK);
    virtual_clock_advance_us(50 * day_s * 1000000);
    assert_int_equal(pruning_plan_order(node, 0, &after, &why), ASSENT_OK);
    assert_int_equal(after.age_s - before.age_s, 50 * day_s);
}

static struct reply submit_saga(const char *xid, const char *action, const char *compensation)
{
    char body[512];
    snprintf(body, sizeof body,
             "{\"xid\":\"%s\",\"steps\":[{\"actionUrl\":\"http://127.0.0.1:%u/%s\",\"retryLimit\":1,"
             "\"compensateUrl\":\"http://127.0.0.1:%u/%s\"},"
             "{\"actionUrl\":\"http://127.0.0.1:%u/refuse\"}]}",
             xid, service.port, action, service.port, compensation, service.port);
    return http_call(&h, 0, "POST", "/api/v1/transaction/saga?waitMs=3000", NULL, body);
}

static void a_compensation_without_the_row_of_its_action_is_flagged(void **state)
{
    (void)state;
    reply_expect(submit_saga("paid", "ok", "status/410"), 200, "\"status\":\"ROLLED_BACK\"");
    reply_expect(http_call(&h, 0, "GET", "/api/v1/transaction/paid", NULL, NULL), 200,
                 "\"outcome\":\"HEURISTIC\"");
    struct reply unpaid = submit_saga("unpaid", "fail", "status/410");
    assert_null(strstr(unpaid.body, "ROLLED_BACK")); /* without a success of the action, 410 is an error */
    reply_expect(unpaid, 200, NULL);
}

static void a_compensation_that_finds_no_work_after_a_success_is_flagged(void **)
{
    service.say.headers = "Assent-Work: none\r\n";
    reply_expect(submit_saga("paid", "ok", "say"), 200, "\"outcome\":\"HEURISTIC\"");
    reply_expect(http_call(&h, 0, "GET", "/api/v1/transaction/paid", NULL, NULL), 200, "nothing to undo");
    struct reply unpaid = submit_saga("unpaid", "refuse", "say");
    assert_null(strstr(unpaid.body, "HEURISTIC"));
    reply_expect(unpaid, 200, "\"status\":\"ROLLED_BACK\"");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, start_nodes, nodes_stop)
    const struct CMUnitTest tests[] = {
        T(a_probe_reports_only_the_name_of_the_service),
        T(a_probe_ends_when_the_node_stops),
        T(the_age_of_guard_rows_follows_the_retention),
        T(the_age_of_guard_rows_grows_while_the_cluster_is_idle),
        T(a_compensation_without_the_row_of_its_action_is_flagged),
        T(a_compensation_that_finds_no_work_after_a_success_is_flagged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
